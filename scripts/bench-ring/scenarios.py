"""Changes of the ring under load. Each begins with three filled nodes, prints its figures, and fails on wrong data."""

import asyncio
import collections
import functools
import itertools
import signal
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from cluster import Cluster, wait_for
from load import Load, batches, key_name, scan

FAULT_SEC = 30
DELETED_KEYS = 10_000
# The requests that a kvstore's writer has decided since its start, those that changed nothing included.
WRITES = "kvstore_commit_batch_requests_sum"


@dataclass
class Run:
    cluster: Cluster
    load: Load
    baseline_sec: float

    def say(self, text: str) -> None:
        print(f"  {text}", flush=True)

    async def completes(self, what: str) -> None:
        took = await self.cluster.settles()
        self.say(f"{what}: settled after {took:.1f} s; {self.load.figures()}")

    async def tidies(self) -> None:
        took = await self.cluster.tidies()
        self.say(f"tidy after {took:.1f} s more; {self.load.figures()}")

    async def verify(self) -> None:
        await self.load.stop()
        self.say(await self.load.verify(self.cluster.api))

    async def count_copies(self, copies: int) -> None:
        """Asks each node what it holds. Hints of the last writes may still be on their way home."""
        report = ""

        async def is_exact() -> bool:
            nonlocal report
            holders, shares = bytearray(self.load.keys), collections.Counter[str]()
            for name, store in self.cluster.stores.items():
                async for item in scan(store.client, "k"):
                    holders[int(item["key"][1:])] += 1
                    shares[name] += 1
            fair = self.load.keys * copies / len(self.cluster.stores)
            report = ", ".join(f"{name} {held / fair:.2f}" for name, held in sorted(shares.items()))
            return holders.count(copies) == self.load.keys

        await wait_for(f"each key is on exactly {copies} nodes", 60, is_exact)
        self.say(f"each key is on exactly {copies} nodes; of a fair share: {report}")


def require(holds: bool, what: str) -> None:
    if not holds:
        raise RuntimeError(f"expected: {what}")


async def grow(run: Run) -> None:
    """3 → 5 nodes, with the latencies before and meanwhile"""
    await asyncio.sleep(run.baseline_sec)
    run.say(f"{run.baseline_sec:.0f} s before: {run.load.figures()}")
    await run.cluster.add("de")
    await run.completes("3 → 5")
    await run.tidies()
    await run.verify()
    await run.count_copies(2)


async def fault(victim: str, how: str, run: Run) -> None:
    cluster = run.cluster
    await cluster.add("de")
    await cluster.reaches(0.5)
    if victim == "front":
        program, proxies = cluster.fronts[1], [proxy for (front, _), proxy in cluster.proxies.items() if front == 1]
        # Its clients' calls fail; the figures are those of the other front's clients.
        run.load.fronts = [cluster.api]
    else:
        program = cluster.stores[victim]
        proxies = [proxy for (_, name), proxy in cluster.proxies.items() if name == victim]
    if how == "kill":
        program.kill()
        await asyncio.sleep(FAULT_SEC)
        await program.start()
    elif how == "pause":
        program.signal(signal.SIGSTOP)
        await asyncio.sleep(FAULT_SEC)
        program.signal(signal.SIGCONT)
    else:
        for proxy in proxies:
            proxy.whole.clear()
        await asyncio.sleep(FAULT_SEC)
        for proxy in proxies:
            proxy.whole.set()
    run.say(f"up to the end of the fault: {run.load.figures()}")
    run.load.fronts = [front.client for front in cluster.fronts]
    await run.completes("then")
    await run.tidies()
    await run.verify()
    await run.count_copies(2)


async def crash_half_way(run: Run) -> None:
    await run.cluster.add("de")
    before = await run.cluster.reaches(0.5)
    run.say(f"kill -9 of everything with {before['keys_copied']} keys copied, {before['keys_left']} left")
    for program in run.cluster.all_programs():
        program.kill()
    for program in run.cluster.all_programs():
        await program.start()
    await run.cluster.ready()
    run.load.figures()


async def crash(run: Run) -> None:
    """kill -9 of everything half-way; the change goes on"""
    await crash_half_way(run)
    await run.completes("after the restart")
    written = [await counter(run.cluster.stores[name].client.port, WRITES) for name in "de"]
    held = [node["records"] for node in (await run.cluster.status())["nodes"] if node["name"] in "de"]
    run.say(f"the newcomers hold {sum(held)} records; since the restart they got {sum(written)} writes, the load's too")
    await run.verify()


async def counter(port: int, name: str) -> int:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(b"GET /metrics HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: close\r\n\r\n")
    lines = (await reader.read()).decode().splitlines()
    writer.close()
    values = [line.split()[1] for line in lines if line.startswith(f"{name} ")]
    require(len(values) == 1, f"the metric {name}")
    return int(float(values[0]))


async def crash_abandon(run: Run) -> None:
    """kill -9 of everything half-way; the change is abandoned"""
    await crash_half_way(run)
    await run.cluster.api.expect("DELETE", "/ring/change")
    await run.cluster.settles("abandoned")
    run.cluster.destroy("d")
    run.cluster.destroy("e")
    await run.tidies()
    await run.verify()
    await run.count_copies(2)


async def sleeper(run: Run) -> None:
    """a kvfront sleeps through two changes"""
    cluster, sleeping = run.cluster, run.cluster.fronts[1]
    run.load.fronts = [cluster.api]
    sleeping.signal(signal.SIGSTOP)
    await cluster.add("de")
    await run.completes("3 → 5")
    await cluster.api.expect("PUT", "/ring", {"nodes": list("cde")})
    await run.completes("5 → 3")
    cluster.destroy("a")
    cluster.destroy("b")
    # These calls wait in its sockets, so they are the first that it serves.
    woken = asyncio.gather(*(run.load.call(sleeping.client, key, is_put=False) for key in range(100)))
    await asyncio.sleep(0.5)
    began = time.monotonic()
    sleeping.signal(signal.SIGCONT)
    await woken

    async def serves() -> bool:
        return (await sleeping.client.call("GET", f"/kv/{key_name(0)}")).status == 200

    await wait_for("it serves", 30, serves)
    run.say(f"it serves {time.monotonic() - began:.2f} s after SIGCONT; {run.load.figures()}")
    run.load.fronts = [sleeping.client]
    await asyncio.sleep(3)
    await run.verify()


async def shrink(run: Run) -> None:
    """5 → 3 nodes; the disks of both are deleted at once"""
    await run.cluster.add("de")
    await run.completes("3 → 5")
    await run.cluster.api.expect("PUT", "/ring", {"nodes": list("bce")})
    await run.completes("5 → 3")
    run.cluster.destroy("a")
    run.cluster.destroy("d")
    await run.tidies()
    await run.verify()
    await run.count_copies(2)


async def replace(run: Run) -> None:
    """a dead node is replaced by an empty one"""
    cluster = run.cluster
    cluster.destroy("b")
    await cluster.start_store("d")
    newcomer = {"name": "d", "url": f"http://127.0.0.1:{cluster.stores['d'].client.port}", "replaces": "b"}
    await cluster.api.expect("PUT", "/ring", {"nodes": ["a", "c", newcomer]})
    await run.completes("b → d")
    await run.tidies()
    await run.verify()
    await run.count_copies(2)


async def more_copies(run: Run) -> None:
    """RF 2 → 3 on five nodes; then each pair of nodes dies"""
    cluster = run.cluster
    await cluster.add("de")
    await run.completes("3 → 5")
    await cluster.api.expect("PUT", "/ring", {"rf": 3})
    await run.completes("RF 2 → 3")
    await run.tidies()
    await run.verify()
    await run.count_copies(3)

    async def all_vote() -> bool:
        nodes = (await cluster.api.expect("GET", "/cluster"))["nodes"]
        return all(node["state"] == "up" and node["standing"] == "voting" for node in nodes)

    for pair in itertools.combinations(cluster.stores, 2):
        for name in pair:
            cluster.stores[name].kill()
        await asyncio.gather(*(run.load.call(cluster.api, key, is_put=True) for key in range(200)))
        failures = run.load.figures().failures
        run.say(
            f"without {' and '.join(pair)}: {len(failures)} of 200 puts failed; {await run.load.verify(cluster.api)}"
        )
        for name in pair:
            await cluster.stores[name].start()
        await wait_for("all nodes vote", 60, all_vote)


async def deletes(run: Run) -> None:
    """keys are deleted during a change, and a lock is held through it"""
    api, other = run.cluster.api, run.cluster.fronts[1].client
    names = [f"gone{number}" for number in range(DELETED_KEYS)]
    await batches(api, [{"op": "put", "key": name, "value": "old"} for name in names])
    held = await api.expect("POST", "/lock/acquire/job?ttl_sec=3000&owner=first")
    await run.cluster.add("de")
    await run.cluster.reaches(0.5)
    await batches(api, [{"op": "delete", "key": name} for name in names])
    attempts = 0
    while attempts == 0 or (await run.cluster.status())["phase"] != "settled":
        require(not (await other.expect("POST", "/lock/acquire/job"))["ok"], "a held lock excludes others")
        attempts += 1
        await asyncio.sleep(0.01)
    await run.completes("3 → 5")
    await run.tidies()
    await api.expect("PUT", "/ring", {"nodes": list("abc")})
    await run.completes("5 → 3")
    require(not (await other.expect("POST", "/lock/acquire/job"))["ok"], "a held lock excludes others")
    await api.expect("POST", f"/lock/release/job?token={held['token']}")
    next_holder = await other.expect("POST", "/lock/acquire/job")
    require(next_holder["ok"] and next_holder["fence"] > held["fence"], "the next fence is higher")
    run.say(f"the lock excluded {attempts + 1} attempts; fence {held['fence']} → {next_holder['fence']}")
    require(not [item async for item in scan(api, "gone")], "no deleted key is listed")
    for name in names:
        require((await api.call("GET", f"/kv/{name}")).status == 404, f"{name} stays deleted")
    run.say(f"all {DELETED_KEYS} deleted keys stay deleted")
    await run.verify()


async def newcomers_die(run: Run) -> None:
    """both newcomers die half-way; the change is abandoned"""
    await run.cluster.add("de")
    await run.cluster.reaches(0.5)
    run.cluster.destroy("d")
    run.cluster.destroy("e")
    await asyncio.sleep(10)
    run.say(f"it waits for: {(await run.cluster.status())['waiting_for']}")
    await run.cluster.api.expect("DELETE", "/ring/change")
    await run.cluster.settles("abandoned")
    await run.tidies()
    await run.verify()
    await run.count_copies(2)


@dataclass
class Scenario:
    summary: str
    play: Callable[[Run], Awaitable[None]]
    proxied: bool = False


SCENARIOS = {
    play.__name__.replace("_", "-"): Scenario(play.__doc__ or "", play)
    for play in (grow, crash, crash_abandon, sleeper, shrink, replace, more_copies, deletes, newcomers_die)
} | {
    f"{how}-{role}": Scenario(
        f"3 → 5 nodes; half-way, {how} {what} for {FAULT_SEC} s", functools.partial(fault, victim, how), how == "cut"
    )
    for how in ("kill", "pause", "cut")
    for role, victim, what in (("old", "b", "an old node"), ("new", "d", "a newcomer"), ("front", "front", "a kvfront"))
}
