"""The keys, a steady load of gets and puts on them, and the verdict on all that was seen."""

import asyncio
import collections
import math
import random
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

from history import FIRST, Call, violation
from wire import Client

GETS_PER_SEC, PUTS_PER_SEC = 500, 200
VALUE_BYTES = 256
BATCH = 500
# Random keys of a million hardly ever meet, so a part of the load goes to a few.
HOT_KEYS, HOT_SHARE = 100, 0.2
CALL_TIMEOUT_SEC = 4
# No write has this number.
ABSENT = -1


def key_name(key: int) -> str:
    return f"k{key:08}"


def value_text(key: int, number: int) -> str:
    return f"{key} {number} ".ljust(VALUE_BYTES - 2, "x")


def value_number(key: int, text: str) -> int:
    number = int(text.split()[1])
    if text != value_text(key, number):
        raise RuntimeError(f"key {key} has a damaged value: {text!r}")
    return number


async def batches(client: Client, operations: list[dict[str, Any]]) -> None:
    for first in range(0, len(operations), BATCH):
        results = (await client.expect("POST", "/kv/batch", {"ops": operations[first : first + BATCH]}))["results"]
        if failed := [result for result in results if result["status"] != 200]:
            raise RuntimeError(f"{len(failed)} operations of a batch failed: {failed[0]}")


async def fill(client: Client, keys: int) -> None:
    async def part(offset: int) -> None:
        for first in range(offset * BATCH, keys, 2 * BATCH):
            some = range(first, min(first + BATCH, keys))
            await batches(client, [{"op": "put", "key": key_name(k), "value": value_text(k, FIRST)} for k in some])

    await asyncio.gather(part(0), part(1))


async def scan(client: Client, prefix: str) -> AsyncIterator[Any]:
    after = ""
    while True:
        page = await client.expect("GET", f"/kv?prefix={prefix}&limit=1000{after}")
        for item in page["items"]:
            yield item
        if page["next"] is None:
            return
        after = f"&after={page['next']}"


@dataclass(slots=True)
class Sample:
    is_put: bool
    seconds: float
    failure: str | None


@dataclass
class Figures:
    calls: int
    get_p99_ms: float
    put_p99_ms: float
    slowest_ms: float
    failures: list[str]

    def __str__(self) -> str:
        example = f" (first: {self.failures[0]})" if self.failures else ""
        return (
            f"{self.calls} calls, p99 get {self.get_p99_ms:.1f} ms, put {self.put_p99_ms:.1f} ms, "
            f"slowest {self.slowest_ms:.0f} ms, {len(self.failures)} failed{example}"
        )


class Load:
    """Open loop: a call begins when it is due, however slow the others are."""

    def __init__(self, fronts: list[Client], keys: int, seed: int) -> None:
        self.fronts, self.keys, self.random = fronts, keys, random.Random(seed)
        self.histories: dict[int, list[Call]] = collections.defaultdict(list)
        self.samples: list[Sample] = []
        self.writes = 0
        self.calls: set[asyncio.Task[None]] = set()
        self.pacing: asyncio.Task[None] | None = None

    def start(self) -> None:
        self.pacing = asyncio.create_task(self.pace())

    async def stop(self) -> None:
        if self.pacing:
            self.pacing.cancel()
        await asyncio.gather(*self.calls)

    async def pace(self) -> None:
        due, rate = time.monotonic(), GETS_PER_SEC + PUTS_PER_SEC
        while True:
            due += 1 / rate
            await asyncio.sleep(due - time.monotonic())
            is_hot = self.random.random() < HOT_SHARE
            key = self.random.randrange(HOT_KEYS if is_hot else self.keys)
            is_put = self.random.random() < PUTS_PER_SEC / rate
            # Puts of one key that meet from two kvfronts may have an unknown outcome, in any ring.
            front = self.fronts[key % len(self.fronts)] if is_put and is_hot else self.random.choice(self.fronts)
            task = asyncio.create_task(self.call(front, key, is_put))
            self.calls.add(task)
            task.add_done_callback(self.forget)

    def forget(self, task: asyncio.Task[None]) -> None:
        # A call that has raised an error stays, so that `stop` raises it.
        if not task.cancelled() and task.exception() is None:
            self.calls.discard(task)

    async def call(self, front: Client, key: int, is_put: bool) -> None:
        path, began = f"/kv/{key_name(key)}", time.monotonic()
        if is_put:
            self.writes += 1
            write = Call(True, self.writes, began, math.inf)
            self.histories[key].append(write)
            response = await front.call("PUT", path, {"value": value_text(key, write.value)}, CALL_TIMEOUT_SEC)
            if response.status == 200:
                write.ended = time.monotonic()
        else:
            response = await front.call("GET", path, timeout_sec=CALL_TIMEOUT_SEC)
            if response.status in (200, 404):
                number = value_number(key, response.body["value"]) if response.status == 200 else ABSENT
                self.histories[key].append(Call(False, number, began, time.monotonic()))
        failure = None if response.status == 200 else f"{response.status} {response.body}"
        self.samples.append(Sample(is_put, time.monotonic() - began, failure))

    def figures(self) -> Figures:
        """Of the calls that have ended since the last figures."""
        samples, self.samples = self.samples, []

        def p99_ms(is_put: bool) -> float:
            times = sorted(sample.seconds for sample in samples if sample.is_put == is_put)
            return times[len(times) * 99 // 100] * 1000 if times else math.nan

        slowest_ms = max((sample.seconds for sample in samples), default=math.nan) * 1000
        failures = [sample.failure for sample in samples if sample.failure]
        return Figures(len(samples), p99_ms(False), p99_ms(True), slowest_ms, failures)

    async def verify(self, front: Client) -> str:
        """Reads every key, and judges all histories with these reads at their end."""
        began, found = time.monotonic(), 0
        async for item in scan(front, "k"):
            if item["key"] != key_name(found):
                raise RuntimeError(f"{key_name(found)} is missing")
            read = Call(False, value_number(found, item["value"]), began, time.monotonic())
            if (found in self.histories or read.value != FIRST) and (
                wrong := violation([*self.histories[found], read])
            ):
                raise RuntimeError(f"{item['key']} is not linearizable: {wrong}")
            found += 1
        if found != self.keys:
            raise RuntimeError(f"{found} of {self.keys} keys are there")
        return f"all {found} keys read right, {sum(map(len, self.histories.values()))} calls are linearizable"
