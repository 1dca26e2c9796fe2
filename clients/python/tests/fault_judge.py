"""Judges the journals of a fault run.

A fence protects a key once the successor has written to that key. Until then the store cannot know that the earlier
leader is deposed, and accepts its writes. So this is what must hold:

- In the order in which the store applied the leaders' writes, which is that of their sums, fences never decrease.
- No write is accepted that began after a write with a higher fence was acknowledged. There must be such attempts.
- No process considers itself the leader after a successor's term has begun.
- For each counter: acknowledged <= count <= acknowledged + unknown, and no two increments return the same sum.

All processes run on one machine, so their monotonic clocks are the same.
"""

import json
import math
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any


@dataclass
class Write:
    """An increment. That of a killed process keeps the default outcome."""

    key: str
    began: float
    fence: int = 0
    held: bool = False
    outcome: str = "unknown"
    value: int = 0
    ended: float = math.inf


@dataclass
class Verdict:
    summary: list[str] = field(default_factory=list)
    violations: list[str] = field(default_factory=list)


def read(journals: Iterable[Path]) -> list[Write]:
    writes: dict[tuple[Path, str], dict[str, Any]] = defaultdict(dict)
    for journal in journals:
        # The last piece is empty, or still being written.
        for line in journal.read_text().split("\n")[:-1]:
            fields = json.loads(line)
            writes[journal, fields.pop("id")] |= {name: value for name, value in fields.items() if value is not None}
    return [Write(**fields) for fields in writes.values()]


def late_writes(writes: list[Write]) -> list[Write]:
    """The fenced writes that began after a write with a higher fence was acknowledged."""
    first_acknowledged = {write.fence: math.inf for write in writes if write.fence}
    for write in writes:
        if write.fence and write.outcome == "acknowledged":
            first_acknowledged[write.fence] = min(first_acknowledged[write.fence], write.ended)
    superseded_at = _earliest_of_successors(first_acknowledged)
    return [write for write in writes if write.fence and write.began > superseded_at[write.fence]]


def _earliest_of_successors(times: dict[int, float]) -> dict[int, float]:
    earliest, result = math.inf, {}
    for fence in sorted(times, reverse=True):
        result[fence], earliest = earliest, min(earliest, times[fence])
    return result


def judge(writes: list[Write], counts: dict[str, int]) -> Verdict:
    """`counts` has each key's value after the run."""
    verdict = Verdict()
    for key, count in counts.items():
        _judge_counter(verdict, key, count, [write for write in writes if write.key == key])
    _judge_leaders(verdict, [write for write in writes if write.fence])
    return verdict


def _judge_counter(verdict: Verdict, key: str, count: int, writes: list[Write]) -> None:
    outcomes = Counter(write.outcome for write in writes)
    acknowledged, unknown = outcomes["acknowledged"], outcomes["unknown"]
    verdict.summary.append(
        f"{key} = {count}: {acknowledged} increments acknowledged, {unknown} unknown, "
        f"{outcomes['failed']} failed, {outcomes['rejected']} rejected"
    )
    if not 0 < acknowledged <= count <= acknowledged + unknown:
        verdict.violations.append(f"{key} is {count}; expected {acknowledged} to {acknowledged + unknown}, and above 0")
    sums = Counter(write.value for write in writes if write.outcome == "acknowledged")
    verdict.violations += [f"{key}: {times} increments returned {sum}" for sum, times in sums.items() if times > 1]
    verdict.violations += [f"{key}: an increment returned {sum}, above the count" for sum in sums if sum > count]


def _judge_leaders(verdict: Verdict, writes: list[Write]) -> None:
    accepted = sorted((write for write in writes if write.outcome == "acknowledged"), key=lambda write: write.value)
    verdict.violations += [f"{b} was applied after {a}" for a, b in pairwise(accepted) if b.fence < a.fence]

    late = late_writes(writes)
    outcomes = Counter(write.outcome for write in late)
    verdict.violations += [
        f"a deposed leader's {write} was accepted" for write in late if write.outcome == "acknowledged"
    ]
    if not outcomes["rejected"]:
        verdict.violations.append("no late write of a deposed leader was rejected, so the run shows nothing")

    term_began: dict[int, float] = {}
    for write in writes:
        term_began[write.fence] = min(term_began.get(write.fence, math.inf), write.began)
    succeeded_at = _earliest_of_successors(term_began)
    overlaps = [write for write in writes if write.held and write.began > succeeded_at[write.fence]]
    verdict.violations += [f"two processes considered themselves the leader at {write}" for write in overlaps]

    verdict.summary += [
        f"{len(term_began)} terms; {len(overlaps)} moments with two leaders",
        f"deposed leaders' writes after a successor's first: {len(late)} tried, {outcomes['rejected']} rejected, "
        f"{outcomes['acknowledged']} accepted, {outcomes['unknown']} unknown, {outcomes['failed']} failed",
        f"writes after the end of a term, but before a successor's first write: "
        f"{sum(not write.held for write in accepted) - outcomes['acknowledged']} accepted, as fences allow",
    ]
