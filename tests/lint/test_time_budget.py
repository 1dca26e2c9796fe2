"""The time budget of scripts/test, with steps that only record that they ran."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

REQUIRED = {"shell", "fmt", "lint", "clippy", "build", "unit", "e2e", "simulate", "servers"}
OPTIONAL = "secure terminal python examples consul outside compose recorded page check channels packages api demo"
TIMEOUT_SEC = 100
STAND_INS = """
for name in $(step_names); do eval "step_$name() { touch ran/$name; }"; done
missing() { :; }
install_missing() { :; }
fetch_ahead() { :; }
compile_ahead() { touch ran/ahead; }
needs_build() { false; }
sleep() { command sleep 0.05; }
"""


@pytest.fixture
def folder(pytestconfig: pytest.Config, tmp_path: Path) -> Path:
    shutil.copytree(pytestconfig.rootpath / "scripts/test-parts", tmp_path / "scripts/test-parts")
    shutil.copy(pytestconfig.rootpath / "scripts/test", tmp_path / "scripts")
    (tmp_path / "ran").mkdir()
    return tmp_path


def run(folder: Path, arguments: str, steps: str = "", **budget: str) -> tuple[int, str, set[str]]:
    """The exit code, the output, and what ran."""
    (folder / "scripts/test-parts/tools.sh").write_text(STAND_INS + steps)
    done = subprocess.run(
        ["bash", "scripts/test", *arguments.split()],
        cwd=folder,
        env={"PATH": os.environ["PATH"], "TMPDIR": str(folder), **budget},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SEC,
        check=False,
    )
    return done.returncode, done.stdout + done.stderr, {path.name for path in (folder / "ran").iterdir()}


def test_without_a_budget_everything_runs(folder: Path) -> None:
    code, output, ran = run(folder, "--all", "step_e2e() { until [ -e ran/ahead ]; do sleep; done; touch ran/e2e; }")
    assert (code, ran) == (0, {*REQUIRED, *OPTIONAL.split(), "ahead"})
    assert "NOT TESTED" not in output


def test_a_spent_budget_runs_the_required_steps_and_names_the_others(folder: Path) -> None:
    code, output, ran = run(folder, "--all", TEST_START_BY_SEC="0", TEST_STOP_AT_SEC="0")
    assert (code, ran) == (0, REQUIRED)
    assert output.endswith(f"run: scripts/test --all {OPTIONAL}\n9 passed, 0 failed\n")


@pytest.mark.parametrize(("progress", "failed"), [("...", 0), ("..F.", 1)])
def test_a_running_step_is_stopped_and_keeps_its_earlier_failures(folder: Path, progress: str, failed: int) -> None:
    step = f"step_page() {{ printf {progress}; command sleep 200 || echo not ok; }}"
    code, output, ran = run(folder, "--keep-going page api", step, TEST_STOP_AT_SEC="5")
    assert (code, ran) == (failed, set())
    assert "stopped by the time budget" in output
    assert output.endswith(f" api\n0 passed, {failed} failed\n")


def test_compiling_for_a_skipped_step_is_stopped(folder: Path) -> None:
    steps = """
    compile_ahead() { touch ran/ahead; command sleep 200 || touch ran/stopped; }
    step_e2e() { until [ -e ran/ahead ]; do sleep; done; }
    step_simulate() { until [ -e ran/stopped ]; do sleep; done; }
    """
    code, _, ran = run(folder, "e2e packages simulate", steps, TEST_STOP_AT_SEC="0")
    assert (code, ran) == (0, {"ahead", "stopped"})


def test_a_budget_that_is_no_number_is_rejected(folder: Path) -> None:
    code, output, _ = run(folder, "fmt", TEST_START_BY_SEC="55m")
    assert (code, output) == (2, "TEST_START_BY_SEC: got '55m'; expected a whole number of seconds\n")
