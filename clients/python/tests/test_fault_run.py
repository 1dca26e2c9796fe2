"""A short fault run, and that its judge notices what it should."""

import dataclasses
from pathlib import Path
from typing import Any

import fault_run
import pytest
from fault_judge import Write, judge

GOOD = [
    Write("n", began=0, ended=1, fence=1, held=True, outcome="acknowledged", value=1),
    Write("n", began=2, ended=3, fence=2, held=True, outcome="acknowledged", value=2),
    Write("n", began=4, ended=5, fence=1, outcome="rejected"),
    Write("n", began=6, fence=2, held=True),
]


def test_five_processes_lead_and_count_under_faults(tmp_path: Path) -> None:
    verdict = fault_run.run(tmp_path, seconds=6, seed=1)
    assert verdict.violations == [], verdict.summary


@pytest.mark.parametrize("count", [2, 3])
def test_an_unknown_increment_may_or_may_not_count(count: int) -> None:
    assert judge(GOOD, {"n": count}).violations == []


@pytest.mark.parametrize(
    ("at", "change", "count", "violation"),
    [
        (0, {}, 1, "expected 2 to 3"),
        (0, {}, 4, "expected 2 to 3"),
        (1, {"value": 1}, 2, "2 increments returned 1"),
        (2, {"outcome": "acknowledged", "value": 3}, 3, "was accepted"),
        (2, {"outcome": "acknowledged", "value": 3, "began": 1.5}, 3, "was applied after"),
        (2, {"held": True}, 2, "two processes"),
        (2, {"began": 1.5}, 2, "shows nothing"),
    ],
)
def test_the_judge_finds_violations(at: int, change: dict[str, Any], count: int, violation: str) -> None:
    writes = [dataclasses.replace(write, **change) if index == at else write for index, write in enumerate(GOOD)]
    assert violation in "\n".join(judge(writes, {"n": count}).violations)
