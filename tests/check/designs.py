"""Coordinators for the tests of `dronedispatch check`: python3 designs.py abd|lease|paxos [VARIANT...].

Without a variant, `abd` and `lease` are correct up to stage 3, and `paxos` in all. They use the starter's server.
"""

import contextlib
import functools
import hashlib
import itertools
import os
import random
import runpy
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from http.server import HTTPServer, ThreadingHTTPServer
from pathlib import Path
from typing import Any

STARTER = runpy.run_path(str(Path(__file__).parents[2] / "docs/examples/coordinator.py"))
NODES, call, Handler = STARTER["NODES"], STARTER["call"], STARTER["Handler"]
DESIGN, *VARIANTS = sys.argv[1:]
Record = dict[str, Any]
EMPTY: Record = {"promised": [0, 0], "version": [0, 0], "value": None}
COUNTER = itertools.count(1)
KEY_NUMBERS: dict[str, int] = {}
LOCAL_LOCK = threading.Lock()


def quorum(ask: Callable[[str], Any], needed: int = 2) -> list[Any]:
    """The first results of `ask(node)`. It raises OSError for a node that does not count."""
    pool = ThreadPoolExecutor(len(NODES))
    results = []
    asked = [pool.submit(ask, node) for node in NODES]
    pool.shutdown(wait="waits-for-all" in VARIANTS)
    for done in as_completed(asked):
        if not isinstance(done.exception(), OSError):
            results.append(done.result())
        if len(results) == needed:
            return results
    raise OSError("no quorum")


def name(key: str) -> str:
    return hashlib.sha256(key.encode()).hexdigest() if "hashed-keys" in VARIANTS else key


def read(node: str, key: str) -> Any:
    reply = call(node, "GET", f"/kv/{name(key)}")
    return reply and reply["value"]["data"]


def update(node: str, key: str, change: Callable[[Record], Record | None]) -> Record:
    """Applies `change` to the node's record, and returns the record from before."""
    record = read(node, key)
    while (new := change(record or EMPTY)) is not None:
        if "plain-put" in VARIANTS:
            call(node, "PUT", f"/kv/{name(key)}", {"value": new})
            break
        reply = call(node, "POST", "/kv/cas", {"key": name(key), "old": record, "new": new})
        if reply["ok"] or "ignores-rejection" in VARIANTS:
            break
        record = reply["current"]
    return record or EMPTY


def newest(records: list[Record | None]) -> Record:
    return max((record or EMPTY for record in records), key=lambda record: record["version"])


def store(key: str, new: Record) -> None:
    quorum(lambda node: update(node, key, lambda old: new if old["version"] < new["version"] else None))


def abd_get(key: str) -> Any:
    if "reads-one" in VARIANTS:
        return newest(quorum(lambda node: read(node, key), needed=1))["value"]
    if "gives-up" in VARIANTS and 6 <= KEY_NUMBERS.setdefault(key, len(KEY_NUMBERS)) < 14:
        raise OSError("not this key")
    record = newest(quorum(lambda node: read(node, key)))
    if "repairs-later" in VARIANTS:
        ThreadPoolExecutor(1).submit(store, key, record)
    elif "no-write-back" not in VARIANTS:
        store(key, record)
    return record["value"]


def abd_put(key: str, value: Any) -> None:
    number = newest(quorum(lambda node: read(node, key)))["version"][0] + 1
    writer = 0 if "equal-versions" in VARIANTS else os.getpid() if "copy-in-version" in VARIANTS else None
    store(key, {"version": [number, random.getrandbits(48) if writer is None else writer], "value": value})


def abd_cas(key: str, old: Any, new: Any) -> Record:
    with LOCAL_LOCK:
        record = newest(quorum(lambda node: read(node, key)))
        if record["value"] != old:
            store(key, record)
            return {"ok": False, "current": record["value"]}
        # The earlier of two rivals wins a tie, so that its late write shows in every run.
        store(key, {"version": [record["version"][0] + 1, -(time.time_ns() // 1000)], "value": new})
        return {"ok": True}


def with_lease(operation: Callable[..., Any]) -> Callable[..., Any]:
    """Runs the operation under the nodes' locks. A lost release blocks the key until they expire."""
    ttl_sec = 600 if "long-lease" in VARIANTS else 1

    def locked(key: str, *values: Any) -> Any:
        tokens = {}
        for node in NODES:
            with contextlib.suppress(OSError):
                tokens[node] = call(node, "POST", f"/lock/acquire/{key}?ttl_sec={ttl_sec}").get("token")
        try:
            if sum(map(bool, tokens.values())) < 2:
                raise OSError("locked")
            return operation(key, *values)
        finally:
            for node in filter(tokens.get, NODES):
                with contextlib.suppress(OSError):
                    call(node, "POST", f"/lock/release/{key}?token={tokens[node]}")

    return locked


def new_ballot() -> list[int]:
    return [time.time_ns() // 1000, os.getpid() << 20 | next(COUNTER)]


def vote(key: str, ballot: list[int], fields: Record, node: str, barrier: str = "promised") -> Record:
    """A prepare, or with `fields` an accept."""

    def keep_promise(record: Record) -> Record:
        if record["version" if fields and "no-promise" in VARIANTS else barrier] > ballot:
            raise OSError("outbid")
        return {**record, "promised": max(ballot, record["promised"]), **fields}

    return update(node, key, keep_promise)


def propose(key: str, change: Callable[[Any], Any], may_retry: bool) -> Any:
    """One CASPaxos change. Returns the value from before it."""
    deadline = time.monotonic() + (2 if "until-deadline" in VARIANTS else 0)
    for attempt in itertools.count(1):
        ballot = new_ballot()
        has_written = False
        try:
            before = newest(quorum(functools.partial(vote, key, ballot, {})))["value"]
            has_written = change(before) != before
            quorum(functools.partial(vote, key, ballot, {"version": ballot, "value": change(before)}))
            return before
        except OSError:
            if (has_written and not may_retry) or (attempt >= 3 and time.monotonic() > deadline):
                raise
            time.sleep(random.random() * 0.02 * attempt)


def paxos_get(key: str) -> Any:
    return propose(key, lambda value: value, True)


def paxos_put(key: str, value: Any) -> None:
    if "blind-put" in VARIANTS:
        ballot = new_ballot()
        quorum(functools.partial(vote, key, ballot, {"version": ballot, "value": value}, barrier="version"))
    else:
        propose(key, lambda _: value, "retries-put" in VARIANTS)


def paxos_cas(key: str, old: Any, new: Any) -> Record:
    before = propose(key, lambda value: new if value == old else value, "retries-cas" in VARIANTS)
    return {"ok": True} if before == old else {"ok": False, "current": before}


OPERATIONS: dict[str, dict[str, Callable[..., Any]]] = {
    "abd": {"get": abd_get, "put": abd_put, "cas": abd_cas},
    "lease": {"get": with_lease(abd_get), "put": with_lease(abd_put), "cas": with_lease(abd_cas)},
    "paxos": {"get": paxos_get, "put": paxos_put, "cas": paxos_cas},
}
Handler.route.__globals__.update(OPERATIONS[DESIGN])
host, port = os.environ["LISTEN"].rsplit(":", 1)
(HTTPServer if "one-thread" in VARIANTS else ThreadingHTTPServer)((host, int(port)), Handler).serve_forever()
