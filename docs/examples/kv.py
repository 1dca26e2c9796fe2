#!/usr/bin/env python3
"""Coordination with the KV: python3 kv.py [URL]. Install the package first: pip install ./clients/python"""

import sys
from concurrent.futures import ThreadPoolExecutor

from dronedispatch import KV, FenceRejected


def lock_with_fence(kv: KV) -> None:
    with kv.lock("example/report") as first:
        kv.put("example/report", "by the first holder", fence=first.fence)
    with kv.lock("example/report") as second:
        kv.put("example/report", "by the second holder", fence=second.fence)
    try:
        # The late writer: a holder that was paused, and does not know that its lock has ended.
        kv.put("example/report", "by the first holder, too late", fence=first.fence)
    except FenceRejected:
        print("lock: written", kv.get("example/report"))


def election(kv: KV) -> None:
    with kv.elect("example/scheduler", "ann"):
        leader = kv.leader("example/scheduler")
        print("leader:", leader and leader.owner)


def registry(kv: KV) -> None:
    with kv.register("example/services/a", "10.0.0.1:80"), kv.follow("example/services/") as services:
        print("registry:", *next(services))
        with kv.register("example/services/b", "10.0.0.2:80"):
            print("registry:", *next(services))


def counter(kv: KV) -> None:
    with ThreadPoolExecutor(4) as threads:
        print("counter:", max(threads.map(kv.incr, ["example/visits"] * 40)))


def configuration(kv: KV) -> None:
    kv.put("example/config/speed", 10)
    with kv.follow("example/config/") as config:
        print("configuration:", next(config))
        kv.update("example/config/speed", lambda speed: speed * 2)
        print("configuration:", next(config))


def main() -> None:
    with KV(sys.argv[1] if len(sys.argv) > 1 else None) as kv:
        for recipe in (lock_with_fence, election, registry, counter, configuration):
            recipe(kv)
        print("deleted:", kv.delete_prefix("example/"))


if __name__ == "__main__":
    main()
