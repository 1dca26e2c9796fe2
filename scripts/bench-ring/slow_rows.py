"""What each row of `scripts/bench slow` does to a fresh cluster, and what it reports."""

import asyncio
import itertools
import random
import signal
import statistics
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from functools import partial

from cluster import START_SEC, wait_for
from slow_parts import sleep_until
from slow_targets import Ours, Target

VALUE = "x" * 10_000
# With two copies, these use about half of 10 Mbit/s.
PUTS_PER_SEC = 35
# Of clients that retry. The timeout is kv-client's.
ATTEMPTS, ATTEMPT_SEC, RETRY_AFTER_SEC = 3, 3, 0.2
REPAIR_KEYS, REPAIR_MAX_SEC = 1000, 180
# A repair that has copied nothing by then is given up.
FIRST_KEY_SEC = 60
FOREVER_SEC = 3600
# A put among fast nodes that takes longer has waited for the slow one.
WAITED_SEC = 0.08

Operation = Callable[[int], Awaitable[bool]]


@dataclass
class Result:
    text: str
    # To be divided by etcd's.
    medians: dict[str, float] = field(default_factory=dict)


@dataclass
class Call:
    began: float
    sec: float
    ok: bool

    def __str__(self) -> str:
        return f"{'served' if self.ok else 'failed'} after {self.sec:.2f} s"


async def timed(operation: Awaitable[bool]) -> Call:
    began = time.monotonic()
    ok = await operation
    return Call(began, time.monotonic() - began, ok)


async def at_rate(per_sec: float, numbers: Iterable[int], operation: Operation) -> list[Call]:
    """Starts each call on time, whether or not earlier ones have ended."""
    began, calls = time.monotonic(), []
    for number in numbers:
        await sleep_until(began + number / per_sec)
        calls.append(asyncio.create_task(timed(operation(number))))
    return await asyncio.gather(*calls)


def median_ms(calls: list[Call]) -> float:
    return 1000 * statistics.median(call.sec for call in calls)


def served(calls: list[Call]) -> str:
    good = [call for call in calls if call.ok]
    return f"{len(good)} of {len(calls)}" + (f", median {median_ms(good):.0f} ms" if good else "")


async def fill(target: Target, keys: int, value: str) -> None:
    numbers = iter(range(keys))

    async def client() -> None:
        for number in numbers:
            await wait_for("a key is stored", START_SEC, partial(target.put, f"k{number}", value))

    await asyncio.gather(*(client() for _ in range(4)))


async def overload(target: Target, pause: bool) -> Result:
    before_sec, fault_sec, later_sec, window_sec = 3, 5, 20, 8
    failures: list[float] = []

    async def put(prefix: str, number: int) -> bool:
        for _ in range(ATTEMPTS):
            if await target.put(f"{prefix}{number}", VALUE, ATTEMPT_SEC):
                return True
            failures.append(time.monotonic())
            await asyncio.sleep(RETRY_AFTER_SEC)
        return False

    target.link.limit(10)
    puts = PUTS_PER_SEC * (before_sec + fault_sec + later_sec + window_sec)
    load = asyncio.create_task(at_rate(PUTS_PER_SEC, range(puts), partial(put, "k")))
    await asyncio.sleep(before_sec)
    fault_end = time.monotonic() + fault_sec
    if pause:
        for node in target.stores.values():
            node.signal(signal.SIGSTOP)
        await sleep_until(fault_end)
        for node in target.stores.values():
            node.signal(signal.SIGCONT)
    else:
        await at_rate(4 * PUTS_PER_SEC, range(4 * PUTS_PER_SEC * fault_sec), partial(put, "burst"))
    window = (await load)[-PUTS_PER_SEC * window_sec :]
    last_sec = max([fault_end, *failures]) - fault_end
    ending = "no recovery" if last_sec > later_sec + window_sec - 1 else f"no attempt fails after {last_sec:.1f} s"
    return Result(f"{later_sec} s later: {served(window)}; {ending}")


async def repair(target: Target, mbit_per_sec: int, lost_disk: bool) -> Result:
    async def is_noticed() -> bool:
        return await target.victim_state() != "up"

    async def put_and_get(number: int) -> bool:
        return await target.put(f"client{number}", "x") and await target.get(f"client{number}")

    async def watch() -> str:
        began, has_begun = time.monotonic(), False
        while not await target.is_repaired("k"):
            sec = time.monotonic() - began
            if sec > (REPAIR_MAX_SEC if has_begun else FIRST_KEY_SEC):
                keys = await target.victim_keys("k")
                if has_begun or not keys:
                    return f"unfinished after {sec:.0f} s, with {keys} keys"
                has_begun = True
            await asyncio.sleep(0.5)
        return f"done in {time.monotonic() - began:.0f} s, with {await target.victim_keys('k')} keys"

    if not lost_disk:
        target.stores[target.victim].kill()
    # A kvstore is a home of two keys in three, and a member of etcd holds all.
    await fill(target, REPAIR_KEYS * 3 // 2 if isinstance(target, Ours) else REPAIR_KEYS, VALUE)
    if lost_disk:
        await target.lose_victims_disk()
    await wait_for("the node is missed", START_SEC, is_noticed)
    target.link.limit(mbit_per_sec)
    await target.start_store(target.victim)
    watching = asyncio.create_task(watch())
    calls = await at_rate(5, itertools.takewhile(lambda _: not watching.done(), itertools.count()), put_and_get)
    return Result(f"{await watching}; {target.link.carried_mb():.0f} MB sent; put and get: {served(calls)}")


async def large_refill(target: Target) -> Result:
    # etcd takes up to 128 operations in a transaction.
    keys, at_once, value = 1_000_000, 125, "x" * 254
    starts, chance = iter(range(0, keys, at_once)), random.Random(1)

    async def write() -> None:
        for start in starts:
            batch = [f"k{number}" for number in range(start, start + at_once)]
            await wait_for("a batch is stored", START_SEC, partial(target.put_all, batch, value))

    async def is_noticed() -> bool:
        return await target.victim_state() != "up"

    async def put_and_get(_: int) -> bool:
        return await target.put(f"k{chance.randrange(keys)}", value) and await target.get(f"k{chance.randrange(keys)}")

    await asyncio.gather(*(write() for _ in range(8)))
    await target.lose_victims_disk()
    await wait_for("the node is missed", START_SEC, is_noticed)
    await target.start_store(target.victim)
    waiting = asyncio.create_task(wait_for("the refill ends", REPAIR_MAX_SEC, partial(target.is_repaired, "k")))
    calls = await at_rate(100, itertools.takewhile(lambda _: not waiting.done(), itertools.count()), put_and_get)
    done = f"done in {await waiting:.0f} s, with {await target.victim_keys('k'):,} keys"
    return Result(f"{done}; put and get: {served(calls)}, at most {1000 * max(call.sec for call in calls):.0f} ms")


async def large_put(target: Target) -> Result:
    target.link.limit(10)
    return Result(str(await timed(target.put("k", "x" * 1_000_000))))


async def large_get(target: Target) -> Result:
    await fill(target, 1, "x" * 1_000_000)
    await target.read_over_link()
    target.link.limit(10)
    return Result(str(await timed(target.get("k0"))))


async def scan(target: Target) -> Result:
    keys = 500
    await fill(target, keys, VALUE)
    await target.read_over_link()
    target.link.limit(10)
    began = time.monotonic()
    found = await target.scan("k")
    return Result(f"{found} of {keys} items after {time.monotonic() - began:.1f} s")


async def slow_cas(target: Target, sync_sec: float = 0, round_trip_sec: float = 0) -> Result:
    keys = 30
    await fill(target, keys, "old")
    target.delay_syncs(sync_sec)
    target.link.limit(round_trip_sec=round_trip_sec)
    return Result(served(await at_rate(1, range(keys), lambda number: target.cas(f"k{number}", "old", "new"))))


async def orders(target: Target) -> Result:
    assert isinstance(target, Ours)
    gateway = await target.start_services()
    body = {"origin": {"lat": 41.85, "lon": 12.45}, "destination": {"lat": 41.9, "lon": 12.5}, "weight": 1}

    async def order(number: int) -> bool:
        response = await gateway.call("POST", "/deliveries", body, 30, {"idempotency-key": f"order{number}"})
        return response.status in (200, 201)

    await wait_for("the gateway takes orders", START_SEC, partial(order, -1))
    target.delay_syncs(0.25)
    return Result(served(await at_rate(1, range(12), order)))


async def puts_beside(target: Target, fault: Callable[[], None]) -> Result:
    states: Counter[str | None] = Counter()

    async def look(_: int) -> bool:
        states.update([await target.victim_state()])
        return True

    before = await at_rate(20, range(40), lambda number: target.put(f"before{number}", "x"))
    fault()
    puts = at_rate(20, range(200), lambda number: target.put(f"k{number}", "x"))
    calls, _ = await asyncio.gather(puts, at_rate(2, range(1, 21), look))
    waited = [call for call in calls if call.sec > WAITED_SEC]
    parts = [
        f"{served(calls)} ({median_ms(before):.0f} before), at most {1000 * max(call.sec for call in calls):.0f} ms",
        f"{len(waited)} over {1000 * WAITED_SEC:.0f} ms"
        + (f", the last at {waited[-1].began - calls[0].began:.1f} s" if waited else ""),
        *(f"{state} in {count} of {states.total()} polls" for state, count in states.most_common() if state),
    ]
    return Result("; ".join(parts))


async def one_disk(target: Target, sync_sec: float) -> Result:
    return await puts_beside(target, lambda: target.disks[target.victim].delay(sync_sec))


async def hung_node(target: Target) -> Result:
    return await puts_beside(target, lambda: target.stores[target.victim].signal(signal.SIGSTOP))


async def no_quorum(target: Target) -> Result:
    await fill(target, 10, "x")
    for name in (target.victim, target.second_victim):
        target.stores[name].signal(signal.SIGSTOP)
    put, get = await asyncio.gather(timed(target.put("k0", "y")), timed(target.get("k1")))
    return Result(f"put {put}; get {get}")


async def expired_locks(target: Target) -> Result:
    # The shortest lease of etcd.
    ttl_sec = 2
    calls = []
    for number in range(10):
        target.delay_syncs(0)
        await wait_for("a free lock is granted", START_SEC, partial(target.acquire, f"job{number}", ttl_sec))
        target.delay_syncs(0.2)
        # By then the expiry has begun to remove the lock.
        await asyncio.sleep(ttl_sec + 0.3)
        calls.append(await timed(target.acquire(f"job{number}", FOREVER_SEC)))
    return Result(served(calls))


async def counter(target: Target) -> Result:
    async def increment(front: int, key: str) -> bool:
        return (await target.fronts[front].client.call("POST", "/kv/incr", {"key": key})).status == 200

    async def through(fronts: int) -> str:
        calls, end = [], time.monotonic() + 15

        async def client(number: int) -> None:
            while time.monotonic() < end:
                calls.append(await timed(increment(number % fronts, f"counter{fronts}")))

        await asyncio.gather(*map(client, range(8)))
        return served(calls)

    target.delay_syncs(0.05)
    return Result(f"through one: {await through(1)}; through two: {await through(2)}")


async def laptop(target: Target) -> Result:
    operations: dict[str, Operation] = {
        "put": lambda number: target.put(f"k{number}", "old"),
        "get": lambda number: target.get(f"k{number}"),
        "CAS": lambda number: target.cas(f"k{number}", "old", "new"),
    }
    target.delay_syncs(0.01)
    medians = {}
    for name, operation in operations.items():
        calls = [await timed(operation(number)) for number in range(200)]
        if not all(call.ok for call in calls):
            return Result(f"{name}: only {served(calls)}")
        medians[name] = median_ms(calls)
    return Result(", ".join(f"{name} {ms:.1f} ms" for name, ms in medians.items()), medians)


@dataclass
class Row:
    condition: str
    measure: Callable[[Target], Awaitable[Result]]
    link: bool = False
    fronts: int = 1
    on_etcd: bool = True


HALF_USED = f"10 Mbit/s, {PUTS_PER_SEC} puts/s of 10 kB with up to {ATTEMPTS} attempts"
ROWS = {
    "burst": Row(f"{HALF_USED}; five times the load for 5 s", partial(overload, pause=False), link=True),
    "pause": Row(f"{HALF_USED}; all nodes pause for 5 s", partial(overload, pause=True), link=True),
    **{
        f"{name}-{rate}": Row(
            f"{what} of 10 MB at {rate} Mbit/s", partial(repair, mbit_per_sec=rate, lost_disk=lost), link=True
        )
        for name, what, lost in [("refill", "refill", True), ("handoff", "hinted handoff", False)]
        for rate in (10, 25)
    },
    "large-refill": Row("refill among a million keys of 256 bytes, 100 puts and gets a second", large_refill),
    "large-put": Row("put of 1 MB at 10 Mbit/s", large_put, link=True),
    "large-get": Row("get of 1 MB at 10 Mbit/s", large_get, link=True),
    "scan": Row("scan of 5 MB at 10 Mbit/s", scan, link=True),
    "syncs": Row("one CAS a second, syncs of 400 ms", partial(slow_cas, sync_sec=0.4)),
    "round-trips": Row("one CAS a second, round trips of 400 ms", partial(slow_cas, round_trip_sec=0.4), link=True),
    "orders": Row("one order a second, syncs of 250 ms", orders, on_etcd=False),
    "hung-disk": Row("20 puts/s, one node's syncs hang", partial(one_disk, sync_sec=FOREVER_SEC)),
    "slow-disk": Row("20 puts/s, one node's syncs take 400 ms", partial(one_disk, sync_sec=0.4)),
    "lock": Row("acquiring an expired lock, syncs of 200 ms", expired_locks, fronts=2),
    "counter": Row("one counter, 8 clients for 15 s, two kvfronts, syncs of 50 ms", counter, fronts=2, on_etcd=False),
    "laptop": Row("medians of one client, syncs of 10 ms", laptop),
    "hung-node": Row("20 puts/s, one node is paused", hung_node),
    "no-quorum": Row("two nodes are paused", no_quorum),
}
