"""Many watchers on one kvfront or one member of etcd, each with its own connection. A missed change fails the run.

cases:
  shared    all watch the same prefix
  distinct  each watches its own prefix
  large     10 watchers of values of 256 KiB
  stalled   like large, beside 10 watchers that read nothing

columns:
  p50, p99  from sending a put until a watcher has the event; one change at a time
  CPU       of the watched server, for a change that is watched and for one that is not
  resume    all disconnect, miss 20 changes, and resume at a second server; until all have caught up
  peak      resident memory of the first server, and of the second
"""

import argparse
import asyncio
import base64
import gc
import math
import os
import resource
import shutil
import sys
import tempfile
import time
from pathlib import Path

from cluster import Cluster, Program
from etcd_cluster import EtcdCluster
from streams import EventStream, GrpcStream, Stream, marked

TARGETS = ("ours", "on-etcd", "etcd")
CASES = ("shared", "distinct", "large", "stalled")
VALUE_BYTES, LARGE_BYTES = 256, 256 << 10
LARGE_WATCHERS = 10
MISSED_CHANGES = 20
WARM_UP_CHANGES = 5
# CPU time is counted in ticks of 10 ms, so cheap changes are repeated this many times more often.
CHEAP_FACTOR = 10
# Below the servers' backlog, so that no connection waits for a retransmission.
CONNECTING = 2000
TIMEOUT_SEC = 120
# What kvfront keeps for other connections.
RESERVED_FILES = 2048


def proc_file(program: Program, name: str) -> str:
    if not program.process or program.process.poll() is not None:
        raise RuntimeError(f"{program.path} does not run")
    return Path(f"/proc/{program.process.pid}/{name}").read_text()


def cpu_ms(program: Program) -> float:
    user, system = proc_file(program, "stat").rpartition(")")[2].split()[11:13]
    return 1000 * (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def peak_mib(program: Program) -> float:
    return int(proc_file(program, "status").partition("VmHWM:")[2].split()[0]) / 1024


async def open_all(streams: list[Stream], server: Program) -> None:
    turns = asyncio.Semaphore(CONNECTING)

    async def open_one(stream: Stream) -> None:
        async with turns:
            await stream.open(server.client.port)

    try:
        await asyncio.wait_for(asyncio.gather(*map(open_one, streams)), TIMEOUT_SEC)
    except TimeoutError:
        first = next((stream.buffer for stream in streams if not stream.started.is_set()), b"")
        raise RuntimeError(f"not all watches started; the first of them received {first!r}") from None


class Bench:
    """One case on one cluster. Writes go to the second server, so that the first only serves watchers."""

    def __init__(self, cluster: Cluster, target: str, case: str, watchers: int) -> None:
        self.is_etcd, self.case = target == "etcd", case
        self.first, self.second, *_ = cluster.stores.values() if self.is_etcd else cluster.fronts
        self.value_bytes = VALUE_BYTES
        if case in ("large", "stalled"):
            watchers, self.value_bytes = LARGE_WATCHERS, LARGE_BYTES
        kind = GrpcStream if self.is_etcd else EventStream
        self.prefixes = [f"w:{number}:" for number in range(watchers if case == "distinct" else 1)]
        self.streams: list[Stream] = [kind(self.prefix(number), self.on_change) for number in range(watchers)]
        self.stalled: list[Stream] = [kind(self.prefix(0), self.on_change) for _ in self.streams if case == "stalled"]
        self.sent_at: list[float] = []
        self.delays: list[float] = []
        self.missing = 0
        self.complete = asyncio.Event()
        self.revision = ""

    def prefix(self, number: int) -> str:
        return self.prefixes[number % len(self.prefixes)]

    def on_change(self, number: int, arrived_at: float) -> None:
        self.delays.append(arrived_at - self.sent_at[number])
        self.missing -= 1
        if not self.missing:
            self.complete.set()

    async def put(self, key: str, value: str) -> None:
        if self.is_etcd:
            body = {name: base64.b64encode(text.encode()).decode() for name, text in (("key", key), ("value", value))}
            self.revision = (await self.second.client.expect("POST", "/v3/kv/put", body))["header"]["revision"]
        else:
            await self.second.client.expect("PUT", f"/kv/{key}", {"value": value})

    async def change(self) -> None:
        number = len(self.sent_at)
        self.missing += len(self.streams) // len(self.prefixes)
        self.complete.clear()
        self.sent_at.append(time.monotonic())
        await self.put(f"{self.prefix(number)}{number}", marked(number, self.value_bytes))

    async def delivered(self) -> None:
        try:
            await asyncio.wait_for(self.complete.wait(), TIMEOUT_SEC)
        except TimeoutError:
            raise RuntimeError(f"{self.missing} events did not arrive within {TIMEOUT_SEC} s") from None

    async def watched_cpu_ms(self, changes: int) -> float:
        before = cpu_ms(self.first)
        for _ in range(changes):
            await self.change()
            await self.delivered()
        return (cpu_ms(self.first) - before) / changes

    async def unwatched_cpu_ms(self, changes: int) -> float:
        before = cpu_ms(self.first)
        for number in range(changes):
            await self.put(f"other:{number}", "x" * VALUE_BYTES)
        return (cpu_ms(self.first) - before) / changes

    async def resume_sec(self) -> float:
        for stream in self.streams:
            stream.transport.abort()
            if self.is_etcd:
                stream.position = self.revision
        for _ in range(MISSED_CHANGES):
            await self.change()
        began = time.monotonic()
        await open_all(self.streams, self.second)
        await self.delivered()
        return time.monotonic() - began

    async def row(self, changes: int) -> str:
        await open_all(self.streams + self.stalled, self.first)
        for stream in self.stalled:
            stream.transport.pause_reading()
        # The first changes wait for what is left of starting the watches.
        await self.watched_cpu_ms(WARM_UP_CHANGES)
        self.delays.clear()
        watched = await self.watched_cpu_ms(changes * (CHEAP_FACTOR if self.case == "distinct" else 1))
        delays = sorted(self.delays)
        p50, p99 = (1000 * delays[math.ceil(share * len(delays)) - 1] for share in (0.5, 0.99))
        unwatched = await self.unwatched_cpu_ms(changes * CHEAP_FACTOR)
        resume = await self.resume_sec()
        peaks = f"{peak_mib(self.first):.0f}, {peak_mib(self.second):.0f}"
        for stream in self.streams + self.stalled:
            stream.transport.abort()
        return f"{len(self.streams)} | {p50:.1f}, {p99:.1f} | {watched:.2f}, {unwatched:.2f} | {resume:.1f} | {peaks}"


async def measure(target: str, case: str, folder: Path, options: argparse.Namespace) -> None:
    settings = {"MAX_WATCHERS": str(max(options.watchers, 2 * LARGE_WATCHERS))}
    cluster = (Cluster if target == "ours" else EtcdCluster)(options.bin_dir.resolve(), folder, settings, proxied=False)
    try:
        await cluster.start()
        if target == "etcd":
            for front in cluster.fronts:
                front.kill()
        row = await Bench(cluster, target, case, options.watchers).row(options.changes)
        print(f"| {case} | {target} | {row} |", flush=True)
    finally:
        for program in cluster.all_programs():
            program.kill()


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="scripts/bench watch", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--targets", nargs="+", choices=TARGETS, default=TARGETS, help="on-etcd is kvfront on etcd [all]"
    )
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES, help="[all]")
    parser.add_argument("--watchers", type=int, default=10_000, help="of shared and distinct [10000]")
    parser.add_argument("--changes", type=int, default=60, help=f"{CHEAP_FACTOR} times as many of cheap ones [60]")
    parser.add_argument("--bin-dir", type=Path, required=True, help="the folder of kvstore and kvfront")
    parser.add_argument("--dir", type=Path, help="where the data goes")
    options = parser.parse_args()
    for flag in ("watchers", "changes"):
        if getattr(options, flag) < 1:
            parser.error(f"--{flag} is {getattr(options, flag)}; expected at least 1")
    _, open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    if options.watchers > open_files_max - RESERVED_FILES:
        parser.error(f"--watchers is {options.watchers}; expected {RESERVED_FILES} below ulimit -Hn ({open_files_max})")
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))
    targets = [target for target in options.targets if target == "ours" or shutil.which("etcd")]
    if len(targets) < len(options.targets):
        print("etcd is missing and left out", file=sys.stderr)
    # A collection among thousands of connections would show as latency.
    gc.disable()
    print("| case | target | watchers | p50, p99 ms | CPU ms: watched, unwatched | resume s | peak MiB |")
    print("|---|---|---|---|---|---|---|")
    for case in options.cases:
        for target in targets:
            folder = Path(tempfile.mkdtemp(prefix=f"watch-{target}-", dir=options.dir)).resolve()
            try:
                asyncio.run(measure(target, case, folder, options))
            except (RuntimeError, OSError) as error:
                print(f"FAILED: {error}\nlogs and data are in {folder}", file=sys.stderr)
                return 1
            shutil.rmtree(folder)
            gc.collect()
    return 0


if __name__ == "__main__":
    sys.exit(main())
