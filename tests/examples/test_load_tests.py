"""The load tests of docs/operations/slo.md, with less load."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from one_process import PROGRAM, ROOT, wait_for
from small_system import WAIT_SEC, System

SETTINGS: dict[str, str] = {}
PAGE = (ROOT / "docs/operations/slo.md").read_text(encoding="utf-8")
*LOADS, CANCEL = re.findall(r"```sh\n(.*?)```", PAGE.split("\n## Load tests\n")[1], re.S)
# Small pages make the cancelling loop follow `next`.
SMALLER = {"--duration 10": "--total 30", " 10s": " 2s", "-n 500": "-n 30", "-c 8": "-c 2", "limit=1000": "limit=20"}
SUCCESS = {
    "ordergen": r"verified: each of 30 accepted",
    "wrk": r"\d+ requests in",
    "ab": r"Complete requests: +30\nFailed requests: +0\n",
    "locust": r"GET +/deliveries/\{id\} +[1-9]\d* +0\(",
}


def run(system: System, block: str) -> str:
    for old, new in (SMALLER | {"http://127.0.0.1:8080": system.lb}).items():
        block = block.replace(old, new)
    path = os.pathsep.join([str(PROGRAM.parent), str(Path(sys.executable).parent), os.environ["PATH"]])
    environment = os.environ | {"PATH": path}
    done = subprocess.run(
        ["bash", "-ec", block], cwd=ROOT, env=environment, capture_output=True, text=True, timeout=2 * WAIT_SEC
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def count(system: System, status: str) -> int:
    return len(system.call("GET", f"/deliveries?status={status}&limit=1000")["items"])


@pytest.mark.parametrize("load", LOADS, ids=lambda block: block.split()[0])
def test_a_tool_places_orders_and_the_backlog_is_removed(system: System, load: str) -> None:
    tool = load.split()[0]
    output = run(system, load)
    assert re.search(SUCCESS[tool], output), output
    assert "Non-2xx" not in output
    placed = wait_for(lambda: count(system, "pending"), WAIT_SEC)
    assert placed
    statuses = run(system, CANCEL)
    assert re.fullmatch(r" *\d+ 200\n( *\d+ (409|503)\n)*", statuses), statuses
    # A random order may be out of range, and fail first.
    assert sum(map(int, statuses.split()[::2])) >= placed - count(system, "failed")
    # The requests that wrk abandoned may be stored late. Without a backlog, the command prints nothing.
    assert wait_for(lambda: not run(system, CANCEL), WAIT_SEC)
    assert count(system, "pending") == 0
