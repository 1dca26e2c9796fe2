"""How soon a waiting acquisition gets a lock. The holder uses one kvfront, and the waiters another.

release: from sending the release to receiving the grant, with one waiter.
expiry:  from the holder's `expires_at` to receiving the grant.
crowd:   like release, while many wait for the same lock.
"""

import argparse
import asyncio
import math
import resource
import shutil
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from cluster import Cluster
from etcd_cluster import EtcdCluster
from wire import Client

WAIT_SEC = 60
# Lets the waiters' requests arrive and be rejected before the release.
SETTLE_SEC = 0.03
SHORT_TTL_SEC = 0.1


async def acquire(client: Client, name: str, ttl_sec: float = 30) -> tuple[Any, float]:
    """The grant, and the Unix time at which it came."""
    response = await client.call(
        "POST", f"/lock/acquire/{name}?ttl_sec={ttl_sec}&wait_sec={WAIT_SEC}", timeout_sec=WAIT_SEC + 10
    )
    if response.status != 200 or not response.body["ok"]:
        raise RuntimeError(f"{name} was not granted: {response.status} {response.body}")
    return response.body, time.time()


async def release(client: Client, name: str, grant: Any) -> None:
    await client.expect("POST", f"/lock/release/{name}", {"token": grant["token"]})


async def after_releases(holder: Client, other: Client, waiters: int) -> list[float]:
    """Passes one lock through so many waiters."""
    grant, _ = await acquire(holder, "job")
    grants = asyncio.as_completed([asyncio.create_task(acquire(other, "job")) for _ in range(waiters)])
    await asyncio.sleep(SETTLE_SEC + waiters / 1000)
    times = []
    for granted in grants:
        sent_at = time.time()
        await release(holder, "job", grant)
        grant, granted_at = await granted
        times.append(granted_at - sent_at)
    await release(holder, "job", grant)
    return times


async def after_expiry(holder: Client, other: Client) -> float:
    held, _ = await acquire(holder, "job", SHORT_TTL_SEC)
    grant, granted_at = await acquire(other, "job")
    await release(other, "job", grant)
    return granted_at - float(held["expires_at"])


def report(engine: str, case: str, times: list[float]) -> None:
    ordered = sorted(times)
    p50, p99, worst = (1000 * ordered[math.ceil(share * len(ordered)) - 1] for share in (0.5, 0.99, 1))
    print(f"| {engine} | {case} | {len(times)} | {p50:.1f} | {p99:.1f} | {worst:.1f} |", flush=True)


async def measure(engine: str, folder: Path, options: argparse.Namespace) -> None:
    cluster = (EtcdCluster if engine == "etcd" else Cluster)(options.bin_dir.resolve(), folder, {}, proxied=False)
    try:
        await cluster.start()
        holder, other = (front.client for front in cluster.fronts)
        report(engine, "release", [(await after_releases(holder, other, 1))[0] for _ in range(options.rounds)])
        report(engine, "expiry", [await after_expiry(holder, other) for _ in range(options.rounds)])
        report(engine, "crowd", await after_releases(holder, other, options.waiters))
    finally:
        for program in cluster.all_programs():
            program.kill()


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="scripts/bench locks", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--engine", choices=["kvstore", "etcd"], help="both by default")
    parser.add_argument("--rounds", type=int, default=200, help="hand-overs after a release, and after an expiry [200]")
    parser.add_argument("--waiters", type=int, default=1000, help="of the crowd [1000]")
    parser.add_argument("--bin-dir", type=Path, required=True, help="the folder of kvstore and kvfront")
    parser.add_argument("--dir", type=Path, help="where the data goes")
    options = parser.parse_args()
    for flag in ("rounds", "waiters"):
        if getattr(options, flag) < 1:
            parser.error(f"--{flag} is {getattr(options, flag)}; expected at least 1")
    # Each waiter has a connection.
    _, open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))
    print("| engine | case | hand-overs | p50 ms | p99 ms | max ms |\n|---|---|---|---|---|---|")
    for engine in [options.engine] if options.engine else ["kvstore", "etcd"]:
        if engine == "etcd" and not shutil.which("etcd"):
            print("etcd is missing and left out", file=sys.stderr)
            continue
        folder = Path(tempfile.mkdtemp(prefix=f"locks-{engine}-", dir=options.dir)).resolve()
        try:
            asyncio.run(measure(engine, folder, options))
        except RuntimeError as error:
            print(f"FAILED: {error}\nlogs and data are in {folder}", file=sys.stderr)
            return 1
        shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
