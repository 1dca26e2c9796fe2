"""Measures the delay from the expiry of a value or lock to a watcher's event, among many other keys."""

import argparse
import asyncio
import contextlib
import random
import shutil
import signal
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from cluster import Cluster, wait_for
from etcd_cluster import EtcdCluster
from load import BATCH, batches
from watcher import Watcher
from wire import Client

SCENARIOS = {
    "idle": "nothing else happens",
    "node-paused": "one kvstore, or a follower of etcd, is paused",
    "front-paused": "the other kvfront is paused",
    "mass": "--mass keys expire at once, while a client writes",
    "ring-change": "a fourth kvstore joins (not on etcd)",
    "node-down": "one kvstore, or a follower of etcd, is killed",
}
# How the other keys are written.
OTHERS = ("far TTL", "lasting", "tombstone", "fenced tombstone")
FAR_TTL_SEC = 86_400
PROBE_EVERY_SEC = 0.1
EVENT_TIMEOUT_SEC = 60
MASS_TIMEOUT_SEC = 1200
# etcd cannot take larger batches within an operation's deadline.
ETCD_BATCH = 100
WRITE_RETRIES = 5


async def write(client: Client, operations: list[dict[str, Any]]) -> None:
    """Retries, so that one slow batch does not end a long run."""
    for _ in range(WRITE_RETRIES):
        with contextlib.suppress(RuntimeError):
            await batches(client, operations)
            return
    await batches(client, operations)


async def fill(client: Client, keys: int, size: int) -> None:
    for first in range(0, keys, size):
        kind = OTHERS[first // size % len(OTHERS)]
        names = [f"other:{number:08}" for number in range(first, min(first + size, keys))]
        extras: dict[str, dict[str, int]] = {"far TTL": {"ttl_sec": FAR_TTL_SEC}, "fenced tombstone": {"fence": 1}}
        await write(client, [{"op": "put", "key": name, "value": 1, **extras.get(kind, {})} for name in names])
        if "tombstone" in kind:
            await write(client, [{"op": "delete", "key": name} for name in names])


def summary(seconds: list[float]) -> str:
    return f"p50 {statistics.median(seconds) * 1000:.0f} ms, max {max(seconds) * 1000:.0f} ms of {len(seconds)}"


class Bench:
    """Writes and watches through the first kvfront."""

    def __init__(self, cluster: Cluster, options: argparse.Namespace) -> None:
        self.cluster, self.options = cluster, options
        self.batch = ETCD_BATCH if options.etcd else BATCH
        self.values, self.locks = Watcher("key"), Watcher("name")
        self.dice = random.Random(1)

    async def start(self) -> float:
        """Returns how many keys a second were written."""
        await self.cluster.start()
        began = time.monotonic()
        await fill(self.cluster.api, self.options.keys, self.batch)
        rate = float(self.options.keys / (time.monotonic() - began))
        await self.values.open(self.cluster.api.port, "/watch?prefix=probe:")
        await self.locks.open(self.cluster.api.port, "/locks/watch?prefix=probe:")
        return rate

    async def probe(self, number: int, scenario: str) -> float:
        """The delay of a value or, for odd numbers, a lock. A value's includes the time until its put began."""
        name, ttl_sec = f"probe:{scenario}:{number}", round(self.dice.uniform(0.5, 1.5), 3)
        await asyncio.sleep(number * PROBE_EVERY_SEC)
        expires_at = time.time() + ttl_sec
        if number % 2:
            lock = await self.cluster.api.expect("POST", f"/lock/acquire/{name}?ttl_sec={ttl_sec}")
            return await self.locks.ended(name, EVENT_TIMEOUT_SEC) - float(lock["expires_at"])
        await self.cluster.api.expect("PUT", f"/kv/{name}", {"value": 1, "ttl_sec": ttl_sec})
        return await self.values.ended(name, EVENT_TIMEOUT_SEC) - expires_at

    async def probes(self, scenario: str) -> str:
        delays = await asyncio.gather(*(self.probe(number, scenario) for number in range(self.options.probes)))
        return f"values {summary(delays[::2])}; locks {summary(delays[1::2])}"

    async def mass(self, writes_per_sec: float) -> str:
        watcher, count = Watcher("key"), self.options.mass
        await watcher.open(self.cluster.api.port, "/watch?prefix=mass:")
        expires_at = time.time() + 2 + 2 * count / writes_per_sec
        for first in range(0, count, self.batch):
            put: dict[str, Any] = {"op": "put", "value": 1, "ttl_sec": round(expires_at - time.time(), 3)}
            if put["ttl_sec"] <= 0:
                raise RuntimeError("the keys could not be written before their expiry; the machine is too busy")
            numbers = range(first, min(first + self.batch, count))
            await write(self.cluster.api, [{**put, "key": f"mass:{number:08}"} for number in numbers])
        await asyncio.sleep(expires_at - time.time())
        puts: list[float] = []

        async def is_done() -> bool:
            began = time.monotonic()
            await self.cluster.api.expect("PUT", "/kv/client", {"value": 1})
            puts.append(time.monotonic() - began)
            return bool(watcher.count() == count)

        probes, took = await asyncio.gather(self.probes("mass"), wait_for("all expire", MASS_TIMEOUT_SEC, is_done))
        watcher.close()
        return f"{probes}; {count} keys in {took:.1f} s ({count / took:.0f}/s); puts meanwhile {summary(puts)}"

    async def play(self, scenario: str, writes_per_sec: float) -> str:
        if scenario == "mass":
            return await self.mass(writes_per_sec)
        if scenario == "ring-change":
            await self.cluster.add("d")
            result = await self.probes(scenario)
            return f"{result}; then {(await self.cluster.status())['phase']}"
        if scenario == "idle":
            return await self.probes(scenario)
        victim = self.cluster.fronts[1] if scenario == "front-paused" else await self.cluster.dispensable_node()
        victim.signal(signal.SIGKILL if scenario == "node-down" else signal.SIGSTOP)
        result = await self.probes(scenario)
        victim.signal(signal.SIGCONT)
        await self.cluster.ready()
        return result


async def run(options: argparse.Namespace) -> int:
    folder = Path(tempfile.mkdtemp(prefix="expiry-", dir=options.dir)).resolve()
    cluster = (EtcdCluster if options.etcd else Cluster)(options.bin_dir.resolve(), folder, {}, proxied=False)
    bench = Bench(cluster, options)
    try:
        writes_per_sec = await bench.start()
        print(f"{options.keys} other keys, in equal parts: {', '.join(OTHERS)}", flush=True)
        for name in SCENARIOS:
            if name in (options.scenarios or SCENARIOS) and not (options.etcd and name == "ring-change"):
                print(f"{name}: {await bench.play(name, writes_per_sec)}", flush=True)
    except RuntimeError as error:
        print(f"FAILED: {error}\nlogs and data are in {folder}", flush=True)
        return 1
    finally:
        for program in cluster.all_programs():
            program.kill()
    shutil.rmtree(folder)
    return 0


def main() -> int:
    listing = "\n".join(f"  {name:15}{text}" for name, text in SCENARIOS.items())
    parser = argparse.ArgumentParser(
        prog="scripts/bench expiry",
        description=__doc__,
        epilog=f"scenarios, played in this order on one cluster:\n{listing}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="all by default")
    parser.add_argument("--keys", type=int, default=1_000_000, help=f"other keys: {', '.join(OTHERS)} [1000000]")
    parser.add_argument("--probes", type=int, default=100, help="expiries per scenario, ten a second [100]")
    parser.add_argument("--mass", type=int, default=50_000, help="keys that expire at once in `mass` [50000]")
    parser.add_argument("--etcd", action="store_true", help="three members of etcd instead of three kvstores")
    parser.add_argument("--bin-dir", type=Path, required=True, help="the folder of kvstore and kvfront")
    parser.add_argument("--dir", type=Path, help="where the data goes")
    options = parser.parse_args()
    if unknown := [name for name in options.scenarios if name not in SCENARIOS]:
        parser.error(f"{unknown[0]!r} is no scenario; expected one of {', '.join(SCENARIOS)}")
    for flag, least in (("keys", 1), ("probes", 2), ("mass", 1)):
        if getattr(options, flag) < least:
            parser.error(f"--{flag} is {getattr(options, flag)}; expected at least {least}")
    if options.etcd and "ring-change" in options.scenarios:
        parser.error("'ring-change' is not possible with --etcd")
    if options.etcd and not shutil.which("etcd"):
        parser.error("--etcd needs the program etcd")
    return asyncio.run(run(options))


if __name__ == "__main__":
    sys.exit(main())
