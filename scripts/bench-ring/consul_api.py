"""Three kvstores and a kvfront beside three Consul servers, through Consul's API. A wrong response fails the run.

workloads:
  get          a linearizable read (?consistent) of a random key
  get-default  without ?consistent: Consul's leader then consults no quorum, whereas we still do
  put          a new value for a random key
  lock         acquire and release, as one operation; each client has its own session and key
  wake         one put ends all blocking queries of a key; each response is an operation
  wake-list    likewise for a list of 10 keys

Figures are medians of the rounds. A ratio above 1 means that ours is faster.
"""

import argparse
import asyncio
import base64
import contextlib
import http.client
import json
import resource
import select
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from dataclasses import astuple, dataclass, field
from pathlib import Path

from cluster import Cluster, Program, wait_for
from consul_cluster import ConsulCluster
from fan_out import cpu_ms
from wire import HOST, Client

WORKLOADS = ("get", "get-default", "put", "lock", "wake", "wake-list")
KEYS, LISTED_KEYS, VALUE_BYTES = 1000, 10, 256
WAKES_PER_ROUND = 3
TIMEOUT_SEC = 60
# Servers that use at most this much CPU time in this interval have finished their work.
IDLE_CPU_MS, IDLE_SEC = 20, 0.2


@dataclass
class Sample:
    per_sec: float
    p50_ms: float
    p99_ms: float
    server_cpu_ms: float
    client_cpu_ms: float


def median(samples: list[Sample]) -> Sample:
    return Sample(*map(statistics.median, zip(*map(astuple, samples), strict=True)))


def new_value() -> str:
    """Has VALUE_BYTES as JSON."""
    return uuid.uuid4().hex.ljust(VALUE_BYTES - 2, "x")


def children_cpu_ms() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1000 * (usage.ru_utime + usage.ru_stime)


@dataclass
class Target:
    """A system, with the server that gets all requests."""

    entry: Program
    programs: list[Program]
    sessions: list[str] = field(default_factory=list)

    async def prepare(self, clients: int) -> None:
        for prefix, count in (("keys", KEYS), ("watched", LISTED_KEYS)):
            for number in range(count):
                await self.entry.client.expect("PUT", f"/v1/kv/{prefix}/{number}", new_value())
        for _ in range(clients):
            self.sessions.append((await self.entry.client.expect("PUT", "/v1/session/create", {"TTL": "24h"}))["ID"])
        self.load("put", 1)

    def cpu_ms(self) -> float:
        return sum(map(cpu_ms, self.programs))

    async def settle(self) -> None:
        async def is_idle() -> bool:
            before = self.cpu_ms()
            await asyncio.sleep(IDLE_SEC)
            return self.cpu_ms() - before <= IDLE_CPU_MS

        await wait_for(f"{self.entry.path.name} is idle", TIMEOUT_SEC, is_idle)

    async def measure(self, work: str, options: argparse.Namespace) -> Sample:
        if work.startswith("wake"):
            path = "/v1/kv/watched/" + ("0?consistent" if work == "wake" else "?recurse&consistent")
            return await self.wake(path, options.queries)
        sample = self.load(work, options.seconds)
        # Work that was put off must not slow down the other system.
        await self.settle()
        return sample

    def load(self, work: str, seconds: int) -> Sample:
        clients = len(self.sessions)
        # wrk keeps state per thread, and a lock's client must know whether it holds the lock.
        threads, requests_per_operation = (clients, 2) if work == "lock" else (1, 1)
        script = Path(__file__).with_name("consul_load.lua")
        flags = [f"-t{threads}", f"-c{clients}", f"-d{seconds}", f"-s{script}", f"--timeout={seconds + 1}"]
        arguments = [work, uuid.uuid4().hex, str(KEYS), str(VALUE_BYTES), *self.sessions]
        server_before, client_before = self.cpu_ms(), children_cpu_ms()
        command = ["wrk", *flags, f"http://{HOST}:{self.entry.client.port}", "--", *arguments]
        output = subprocess.check_output(command, text=True, timeout=seconds + TIMEOUT_SEC)
        good, bad, duration_us, p50_us, p99_us = map(float, output.splitlines()[-1].split())
        if bad or not good:
            raise RuntimeError(f"{work} on {self.entry.path.name}: {bad:.0f} requests failed, {good:.0f} succeeded")
        count = good / requests_per_operation
        server, client = self.cpu_ms() - server_before, children_cpu_ms() - client_before
        return Sample(1e6 * count / duration_us, p50_us / 1000, p99_us / 1000, server / count, client / count)

    async def wake(self, path: str, queries: int) -> Sample:
        with contextlib.ExitStack() as stack:
            writer, *readers = (
                stack.enter_context(
                    contextlib.closing(http.client.HTTPConnection(HOST, self.entry.client.port, TIMEOUT_SEC))
                )
                for _ in range(queries + 1)
            )
            return median([await self.wake_once(path, writer, readers) for _ in range(WAKES_PER_ROUND)])

    async def wake_once(
        self, path: str, writer: http.client.HTTPConnection, readers: list[http.client.HTTPConnection]
    ) -> Sample:
        """While the clock runs, the client only notes which sockets become readable."""
        writer.request("GET", path)
        current = writer.getresponse()
        current.read()
        value, count = json.dumps(new_value()).encode(), len(readers)
        delays_ms: list[float] = []
        with select.epoll() as sockets:
            for reader in readers:
                reader.request("GET", f"{path}&index={current.headers['X-Consul-Index']}")
                sockets.register(reader.sock, select.EPOLLIN | select.EPOLLONESHOT)
            await self.settle()
            server_before, client_before, began = self.cpu_ms(), time.process_time(), time.monotonic()
            writer.request("PUT", "/v1/kv/watched/0", value)
            while len(delays_ms) < count:
                if not (ready := sockets.poll(TIMEOUT_SEC)):
                    raise RuntimeError(f"{count - len(delays_ms)} queries of {self.entry.path.name} did not wake")
                delays_ms += [1000 * (time.monotonic() - began)] * len(ready)
            client, server = 1000 * (time.process_time() - client_before), self.cpu_ms() - server_before
        writer.getresponse().read()
        for reader in readers:
            if base64.b64encode(value) not in (body := reader.getresponse().read()):
                raise RuntimeError(f"a query of {self.entry.path.name} lacks the new value: {body!r:.200}")
        p50_ms, p99_ms = delays_ms[count // 2], delays_ms[count * 99 // 100]
        return Sample(1000 * count / delays_ms[-1], p50_ms, p99_ms, server / count, client / count)


def row(work: str, ours: list[Sample], consul: list[Sample]) -> str:
    ratios = [our.per_sec / their.per_sec for our, their in zip(ours, consul, strict=True)]
    both = median(ours), median(consul)
    cells = [
        f"`{work}`",
        *(f"{sample.per_sec:,.0f}" for sample in both),
        f"{statistics.median(ratios):.2f} ({min(ratios):.2f}\N{EN DASH}{max(ratios):.2f})",
        *(f"{sample.p50_ms:.1f}, {sample.p99_ms:.1f}" for sample in both),
        *(f"{sample.server_cpu_ms:.3f}, {sample.client_cpu_ms:.3f}" for sample in both),
    ]
    return f"| {' | '.join(cells)} |"


async def compare(folder: Path, options: argparse.Namespace) -> None:
    cluster = Cluster(options.bin_dir.resolve(), folder, {"CONSUL_LISTEN": f"{HOST}:0"}, proxied=False)
    consul = ConsulCluster(options.consul, folder)
    try:
        leader = await consul.start()
        await cluster.start()
        cluster.fronts.pop().kill()
        [kvfront] = cluster.fronts
        port = kvfront.log.read_text().partition(f"[consul] listening on http://{HOST}:")[2]
        if not port:
            raise RuntimeError(f"{kvfront.path} does not serve Consul's API")
        kvfront.client = Client(int(port.split()[0]))
        targets = Target(kvfront, cluster.all_programs()), Target(leader, list(consul.servers.values()))
        for target in targets:
            await target.prepare(options.clients)
        print("| workload | ours, ops/s | Consul | ratio | ours, p50 and p99 ms | Consul ", end="")
        print("| ours, CPU ms/op of servers and client | Consul |\n" + "|---" * 8 + "|")
        for work in options.work:
            samples: tuple[list[Sample], list[Sample]] = [], []
            for number in range(options.rounds):
                for side in (1, 0) if number % 2 else (0, 1):
                    samples[side].append(await targets[side].measure(work, options))
            if await consul.leader() is not leader:
                raise RuntimeError("Consul changed its leader, so a follower was measured")
            print(row(work, *samples), flush=True)
    finally:
        for program in [*cluster.all_programs(), *consul.servers.values()]:
            program.kill()


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="scripts/bench consul", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--work", nargs="+", choices=WORKLOADS, default=WORKLOADS, help="[all]")
    parser.add_argument("--rounds", type=int, default=7, help="[7]")
    parser.add_argument("--seconds", type=int, default=2, help="of each workload on each system in a round [2]")
    parser.add_argument("--clients", type=int, default=32, help="[32]")
    parser.add_argument("--queries", type=int, default=1000, help="blocking queries [1000]")
    parser.add_argument("--consul", type=Path, required=True, help="Consul's program [conda-forge's]")
    parser.add_argument("--bin-dir", type=Path, required=True, help="the folder of kvstore and kvfront")
    parser.add_argument("--dir", type=Path, help="where the data goes")
    options = parser.parse_args()
    for flag in ("rounds", "seconds", "clients", "queries"):
        if getattr(options, flag) < 1:
            parser.error(f"--{flag} is {getattr(options, flag)}; expected at least 1")
    for program in ("wrk", options.consul, options.bin_dir.resolve() / "kvfront"):
        if not shutil.which(program):
            parser.error(f"{program} is missing")
    _, open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))
    # By default this signal would leave the servers running.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(subprocess.check_output([options.consul, "version"], text=True).splitlines()[0], end="\n\n", flush=True)
    folder = Path(tempfile.mkdtemp(prefix="consul-", dir=options.dir)).resolve()
    try:
        asyncio.run(compare(folder, options))
    except (RuntimeError, OSError, subprocess.SubprocessError, json.JSONDecodeError) as error:
        print(f"FAILED: {error}\nlogs and data are in {folder}", file=sys.stderr)
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
