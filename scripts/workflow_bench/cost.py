"""The cost of a step in small and large workflows, and of an item in short and long lists.

Workflows run one at a time, and the cases take turns, so that a busy machine affects all of them alike.
Progress is read from the receiver, because polling the service would add to its processor time.
"""

import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from .service import CALL, Json, Service, wait_until

# About 200 KiB, near the limit of an input.
LARGE_INPUT_PARCELS = 3_000
PARALLEL_ITEMS = 10


@dataclass
class Case:
    name: str
    document: Json
    input: Any
    # The calls of one run.
    calls: int
    # By round, for one call.
    processor_ms: list[float] = field(default_factory=list)
    elapsed_ms: list[float] = field(default_factory=list)

    def measure(self, service: Service, received: Callable[[], int], calls: int) -> None:
        """Makes about so many calls."""
        runs, workflow = max(1, calls // self.calls), ""
        processor, begun = service.processor_sec(), time.monotonic()
        for _ in range(runs):
            workflow = self.run(service, received)
        service.wait_for_completion(workflow)
        self.elapsed_ms.append((time.monotonic() - begun) * 1_000 / (runs * self.calls))
        self.processor_ms.append((service.processor_sec() - processor) * 1_000 / (runs * self.calls))

    def run(self, service: Service, received: Callable[[], int]) -> str:
        expected = received() + self.calls
        workflow = service.start(self.document["id"], self.input)
        wait_until(f"the calls of {self.name}", lambda: received() >= expected)
        return workflow


def parcels(count: int) -> Json:
    parcel = {"weight": 1.5, "to": {"lat": 41.91, "lon": 12.47}}
    return {"shop": "Rome", "parcels": [{"id": number} | parcel for number in range(count)]}


def chain(steps: int) -> Json:
    """Sequential steps. Each reads the input and the step before it."""

    def step(number: int) -> Json:
        before = [f"s{number - 1}"] if number else []
        parameters = {"shop": "${input.shop}"} | {name: f"${{steps.{name}.status}}" for name in before}
        return CALL | {"id": f"s{number}", "depends_on": before, "parameters": parameters}

    return {"id": f"chain-{steps}", "steps": [step(number) for number in range(steps)]}


def fan(steps: int) -> Json:
    """Parallel steps, and one that waits for them all."""
    ids = [f"s{number}" for number in range(steps - 1)]
    last = CALL | {"id": "last", "depends_on": ids}
    return {"id": f"fan-{steps}", "steps": [*(CALL | {"id": name} for name in ids), last]}


def for_each() -> Json:
    """One call for each parcel of the input."""
    parameters = {"shop": "${input.shop}", "parcel": "${item}"}
    step = CALL | {"id": "each", "for_each": "${input.parcels}", "max_parallel": PARALLEL_ITEMS}
    return {"id": "each", "steps": [step | {"parameters": parameters}]}


def measure(cases: list[Case], service: Service, received: Callable[[], int], calls: int, rounds: int) -> None:
    for case in cases:
        service.call("workflow-definitions", case.document)
    for _ in range(rounds):
        for case in cases:
            case.measure(service, received, calls)


def spread(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


def ratios(values: list[float], bases: list[float], factor: float = 1) -> str:
    return spread([factor * value / base for value, base in zip(values, bases, strict=True)])


def steps(service: Service, received: Callable[[], int], calls: int, rounds: int) -> None:
    cases = [
        Case("10 steps", chain(10), parcels(1), 10),
        Case("200 steps", chain(200), parcels(1), 200),
        Case("200 steps, large input", chain(200), parcels(LARGE_INPUT_PARCELS), 200),
        Case("200 parallel steps", fan(200), parcels(1), 200),
    ]
    measure(cases, service, received, calls, rounds)
    print("| workflow | processor ms/step | ratio to 10 steps |\n|---|---|---|")
    for case in cases:
        print(f"| {case.name} | {spread(case.processor_ms)} | {ratios(case.processor_ms, cases[0].processor_ms)} |")


def items(service: Service, received: Callable[[], int], calls: int, rounds: int) -> None:
    short, long = cases = [Case(f"{count:,} items", for_each(), parcels(count), count) for count in (100, 1_000)]
    measure(cases, service, received, calls, rounds)
    print("| list | seconds | processor ms/item |\n|---|---|---|")
    for case in cases:
        seconds = [ms * case.calls / 1_000 for ms in case.elapsed_ms]
        print(f"| {case.name} | {spread(seconds)} | {spread(case.processor_ms)} |")
    elapsed = ratios(long.elapsed_ms, short.elapsed_ms, factor=long.calls / short.calls)
    print(f"| ratio | {elapsed} | {ratios(long.processor_ms, short.processor_ms)} |")
