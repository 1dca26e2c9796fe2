"""Five processes contend for one leadership and count up one number, while nodes, kvfronts and leaders fail.

`scripts/soak --clients` starts it; fault_judge.py says what must hold. The seed chooses the faults, but not the
processes' timing.
"""

import argparse
import contextlib
import json
import random
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from pathlib import Path

import fault_contender
import fault_judge
import urllib3
from fault_contender import COUNT, ELECTION, LEDGER, TTL_SEC
from kv_cluster import Cluster, Process, running_cluster
from one_process import wait_for

import dronedispatch
from dronedispatch import KV, Unavailable

CONTENDERS = 5
# Some faults outlast both the ttl and the client's timeout for one attempt.
FAULT_SEC = (0.5, 2 * TTL_SEC)
CALM_SEC = (0.5, 2.0)
# For anything that must happen, on a busy machine.
PATIENCE_SEC = 120


class Run:
    def __init__(self, cluster: Cluster, seconds: float, seed: int) -> None:
        self.cluster = cluster
        self.seconds = seconds
        self.seed = seed
        self.kv = KV(cluster.urls)
        self.faults: Counter[str] = Counter()
        self.aborted = threading.Event()
        self.contenders = {f"contender{at}": self.start_contender(at) for at in range(CONTENDERS)}
        self.end = time.monotonic() + seconds

    def start_contender(self, at: int) -> Process:
        name = f"contender{at}"
        # They start at different kvfronts.
        urls = self.cluster.urls[:: 1 if at % 2 else -1]
        journal = self.cluster.folder / f"{name}.journal"
        command = [sys.executable, fault_contender.__file__, name, ",".join(urls), str(journal)]
        return self.cluster.start(name, command, {"PYTHONPATH": str(Path(dronedispatch.__file__).parents[1])})

    def leader(self, _: random.Random) -> Process:
        def find() -> Process | None:
            with contextlib.suppress(Unavailable):
                leader = self.kv.leader(ELECTION)
                return self.contenders[str(leader.owner)] if leader else None
            return None

        found: Process | None = wait_for(find, PATIENCE_SEC)
        assert found, f"there was no leader for {PATIENCE_SEC} s"
        return found

    def disturb(self, what: str, choose: Callable[[random.Random], Process]) -> None:
        """Pauses and kills one process of a kind at a time, and does each at least once."""
        chance = random.Random(f"{self.seed} {what}")
        first = ["paused", "killed"]
        while (first or time.monotonic() < self.end) and not self.aborted.wait(chance.uniform(*CALM_SEC)):
            process = choose(chance)
            assert process.child.poll() is None, f"a process ended by itself; see {process.log}"
            fault = first.pop(0) if first else chance.choice(["paused", "killed"])
            with process.paused() if fault == "paused" else process.killed():
                # A paused leader is to wake up deposed.
                self.aborted.wait(
                    chance.uniform(*FAULT_SEC) + (TTL_SEC if (what, fault) == ("leaders", "paused") else 0)
                )
            self.faults[f"{what} {fault}"] += 1

    def change_ring(self) -> None:
        """Adds a fourth node after a quarter of the time."""
        if self.aborted.wait(self.seconds / 4):
            return
        body = {"nodes": ["a", "b", "c", f"d={self.cluster.start_kvstore('d').url}"]}

        def is_complete() -> bool:
            url = random.choice(self.cluster.urls)
            with contextlib.suppress(urllib3.exceptions.HTTPError):
                status = json.loads(urllib3.request("GET", f"{url}/ring/change", timeout=3, retries=False).data)
                if status.get("last_change") == "completed":
                    return True
                if status.get("phase") == "settled":
                    urllib3.request("PUT", f"{url}/ring", json=body, timeout=3, retries=False)
            return self.aborted.is_set()

        assert wait_for(is_complete, self.seconds + PATIENCE_SEC), "the ring change did not complete"
        self.faults["ring changes"] += 1

    def writes(self) -> list[fault_judge.Write]:
        return fault_judge.read(self.cluster.folder.glob("*.journal"))

    def finish(self) -> fault_judge.Verdict:
        self.cluster.wait_until_serving()
        wait_for(
            lambda: any(late.outcome == "rejected" for late in fault_judge.late_writes(self.writes())), PATIENCE_SEC
        )
        for process in [*self.cluster.nodes, *self.cluster.fronts, *self.contenders.values()]:
            assert process.child.poll() is None, f"a process ended by itself; see {process.log}"
        for contender in self.contenders.values():
            contender.kill()
        verdict = fault_judge.judge(self.writes(), {key: self.kv.get(key, 0) for key in (COUNT, LEDGER)})
        verdict.summary.insert(0, ", ".join(f"{what}: {times}" for what, times in sorted(self.faults.items())))
        return verdict


def run(
    folder: Path, seconds: float, seed: int, *, on_etcd: bool = False, ring_change: bool = False
) -> fault_judge.Verdict:
    """A node, a kvfront and a leader can all be failing at the same time."""
    with running_cluster(folder, on_etcd=on_etcd) as cluster, ThreadPoolExecutor(4) as threads:
        this = Run(cluster, seconds, seed)
        try:
            lanes = [
                threads.submit(this.disturb, "nodes", lambda chance: chance.choice(cluster.nodes)),
                threads.submit(this.disturb, "kvfronts", lambda chance: chance.choice(cluster.fronts)),
                threads.submit(this.disturb, "leaders", this.leader),
                *([threads.submit(this.change_ring)] if ring_change else []),
            ]
            for lane in wait(lanes, return_when=FIRST_EXCEPTION).done:
                lane.result()
            return this.finish()
        finally:
            this.aborted.set()
            this.kv.close()


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/soak --clients", description=__doc__)
    parser.add_argument("--minutes", type=float, default=5)
    parser.add_argument("--seed", type=int, default=1)
    engine = parser.add_mutually_exclusive_group()
    engine.add_argument("--etcd", action="store_true", help="three etcd members instead of kvstores")
    engine.add_argument("--ring-change", action="store_true", help="add a fourth kvstore meanwhile")
    args = parser.parse_args()
    if not 0 < args.minutes <= 24 * 60:
        parser.error(f"--minutes: got {args.minutes}; expected more than 0 and at most a day")
    # So that the child processes are stopped.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = Path(tempfile.mkdtemp(prefix="dronedispatch-clients-"))
    print(f"{args.minutes:g} minutes, seed {args.seed}; logs and journals stay in {folder} if it fails", flush=True)
    verdict = run(folder, args.minutes * 60, args.seed, on_etcd=args.etcd, ring_change=args.ring_change)
    print(*verdict.summary, *verdict.violations, "FAILED" if verdict.violations else "passed", sep="\n")
    if verdict.violations:
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
