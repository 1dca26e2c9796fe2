"""`dronedispatch check` passes correct coordinators, explains wrong ones, and survives broken ones."""

import json
import shlex
import signal
import subprocess
import sys
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from one_process import PATIENCE_SEC, PROGRAM, ROOT, wait_for

STARTER = [sys.executable, str(ROOT / "docs/examples/coordinator.py")]
DESIGNS = [sys.executable, str(ROOT / "tests/check/designs.py")]
CHECK_SEC = 600
# Responds to each connection with the bytes of a Python expression.
RESPONDER = """
import os, socket, sys
server = socket.create_server(("127.0.0.1", int(os.environ["LISTEN"].split(":")[1])))
while True:
    client, _ = server.accept()
    if request := client.recv(65536):
        client.sendall(eval(sys.argv[1]))
    client.close()
"""


def run(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([PROGRAM, *words], capture_output=True, text=True, timeout=CHECK_SEC, check=False)


def check(command: Sequence[str], *flags: str) -> Any:
    done = run("check", "--json", *flags, "--", *command)
    report = json.loads(done.stdout)
    assert done.returncode == ["pass", "fail", "none"].index(report["verdict"])
    return report


def processes_with(word: str) -> list[str]:
    found = subprocess.run(["pgrep", "-f", word], capture_output=True, text=True, check=False)
    return found.stdout.split()


def starter_with(folder: Path, old: str, new: str) -> list[str]:
    source = Path(STARTER[1]).read_text()
    assert old in source
    (folder / "mine.py").write_text(source.replace(old, new))
    return [sys.executable, str(folder / "mine.py")]


@pytest.mark.parametrize(
    ("command", "stage"),
    [
        pytest.param([*DESIGNS, "paxos"], 5, id="paxos"),
        pytest.param([str(PROGRAM.with_name("kvfront"))], 5, id="kvfront"),
        pytest.param([*DESIGNS, "abd", "one-thread", "waits-for-all"], 3, id="abd"),
        pytest.param(STARTER, 1, id="starter"),
    ],
)
def test_a_correct_program_passes(command: list[str], stage: int, is_thorough: bool) -> None:
    report = check(command, "--stage", str(stage))
    assert (report["verdict"], report["passed"]) == ("pass", stage), json.dumps(report, indent=1)
    assert [passed["stage"] for passed in report["stages"]] == list(range(1, stage + 1))


@pytest.mark.parametrize(
    ("design", "stage", "schedule", "lesson", "advice"),
    [
        ("abd reads-one", 3, None, "quorum", "A write had succeeded"),
        ("abd no-write-back", 3, None, "write-back", "on only one node"),
        ("abd no-write-back hashed-keys", 3, None, "write-back", "on only one node"),
        ("abd repairs-later", 3, "partial-get:all-1-1:1", "write-back", "on only one node"),
        ("abd equal-versions", 3, "two-puts:all-1-1", "last-write-wins", "the same version"),
        ("abd copy-in-version", 3, "next-put:all-1-1", "last-write-wins", "the same version"),
        ("abd plain-put", 3, "late-put:2-all-all", "last-write-wins", "A delayed request"),
        ("abd ignores-rejection", 3, "crossed-puts:2-all-all", "quorum", "has changed nothing"),
        ("abd", 4, "two-cas:1-1", "racing-cas", "between the comparison and the write"),
        ("lease", 4, "slow-cas:2-2-all", "racing-cas", "between the comparison and the write"),
        ("paxos blind-put", 4, "put-and-cas:1-2", "racing-cas", "puts must respect those promises"),
        ("paxos no-promise", 4, "two-cas:2-2", "racing-cas", "between the comparison and the write"),
        ("paxos retries-cas", 4, "slow-cas:all-2-2", "lost-response", "its new value was read"),
        ("paxos retries-put", 5, "retried-put:4-4-4", "lost-response", "taken effect twice"),
    ],
)
def test_a_mistake_fails_with_its_lesson(
    design: str, stage: int, schedule: str | None, lesson: str, advice: str, is_thorough: bool
) -> None:
    """The stages before a late mistake take long, so only a thorough run goes through them."""
    is_whole = is_thorough or schedule is None
    report = check([*DESIGNS, *design.split()], *([] if is_whole else [f"--schedule={schedule}"]))
    failure = report["failure"]
    assert failure, report
    assert (failure["kind"], failure["lesson"]) == ("wrong_result", lesson), json.dumps(report, indent=1)
    assert advice in failure["advice"]
    assert sum(line.endswith("✗") for line in failure["operations"]) == 1
    if is_whole:
        assert report["passed"] == stage - 1
        assert len(failure["operations"]) <= 5


def test_a_lock_that_a_lost_request_leaves_behind_is_missing_progress() -> None:
    failure = check([*DESIGNS, "lease", "long-lease"], "--stage", "3")["failure"]
    assert (failure["kind"], failure["schedule"]) == ("no_progress", "interrupted-put")


def test_a_program_that_fails_too_often_to_be_wrong_gets_no_verdict() -> None:
    report = check([*DESIGNS, "abd", "gives-up"], "--stage", "3")
    assert (report["verdict"], report["passed"]) == ("none", 2)
    assert "kept failing although two nodes worked" in report["error"]


def test_the_starter_fails_stage_2_and_the_printed_commands_work(tmp_path: Path) -> None:
    folder = tmp_path / "Ann's lab"
    folder.mkdir()
    done = run("check", "--stage", "3", "--", *starter_with(folder, "timeout=1", "timeout=2"))
    assert done.returncode == 1
    for text in ["stage 1 passed", "stage 2 FAILED", "while requests to a are lost", "copy 1 → a  PUT /kv/key", "LOST"]:
        assert text in done.stdout
    lesson, repeat = (shlex.split(line)[2:] for line in done.stdout.splitlines()[-2:])
    assert (lesson, run(*lesson).returncode) == (["steps", "spare"], 0)
    again = run(*repeat)
    assert (again.returncode, again.stdout.splitlines()[0]) == (1, done.stdout.splitlines()[1])


@pytest.mark.parametrize(
    ("old", "new", "text"),
    [
        ('reply["value"]["data"]', 'reply["value"]', "No client has written this value"),
        ('reply["value"]["data"]', 'reply["data"]', "KeyError: 'data'"),
        (
            "    for node in NODES:",
            "    os._exit(7)\n    for node in NODES:",
            "ended by itself (copy 1, exit status: 7)",
        ),
        ("    for node in NODES:", "    __import__('time').sleep(600)\n    for node in NODES:", "within 10s"),
    ],
    ids=["envelope", "exception", "exit", "hang"],
)
def test_a_slip_is_explained(tmp_path: Path, old: str, new: str, text: str) -> None:
    done = run("check", "--", *starter_with(tmp_path, old, new))
    assert done.returncode == 1
    assert "stage 1 FAILED" in done.stdout
    assert text in done.stdout


@pytest.mark.parametrize(
    ("response", "text"),
    [
        ("b'hello'", "no valid HTTP response"),
        (r"b'HTTP/1.0 200 OK\r\n\r\n<p>' + b'x' * 100000", 'expected {"value": …}, or status 404'),
    ],
    ids=["no-http", "no-json"],
)
def test_an_invalid_response_is_explained(response: str, text: str) -> None:
    done = run("check", "--", sys.executable, "-c", RESPONDER, response)
    assert done.returncode == 1
    assert text in done.stdout
    assert len(done.stdout) < 3000


@pytest.mark.parametrize(
    ("command", "texts"),
    [
        (["no-such-program"], ['cannot run "no-such-program"']),
        ([sys.executable, "-c", "if"], ["exit status: 1", "SyntaxError"]),
        (["sh", "-c", "yes again | head -c 50000000; exec tail -f /dev/null"], ["within 20s", "50000000 bytes"]),
    ],
    ids=["missing", "syntax", "flood"],
)
def test_a_program_that_does_not_start_gets_no_verdict(command: list[str], texts: list[str]) -> None:
    report = check(command)
    assert (report["verdict"], report["passed"]) == ("none", 0)
    assert [text for text in texts if text not in report["error"]] == []
    assert len(report["error"]) < 1000


def test_settings_for_other_installations_are_ignored(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"SECURE": "1", "MAX_VALUE_BYTES": "0", "http_proxy": "http://127.0.0.1:1"}.items():
        monkeypatch.setenv(name, value)
    assert check(STARTER, "--stage", "1")["verdict"] == "pass"


@pytest.mark.parametrize("stop", [None, signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_no_process_outlives_the_check(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, stop: signal.Signals | None
) -> None:
    word, files = uuid.uuid4().hex, tmp_path / "files"
    files.mkdir()
    monkeypatch.setenv("TMPDIR", str(files))
    idle = shlex.join([sys.executable, "-c", "import signal; signal.pause()"])
    script = tmp_path / "start"
    script.write_text(f"set -- {word}; {idle} $1 & setsid {idle} $1 & exec {shlex.join(STARTER)} $1\n")
    # Stage 2 keeps the check busy until the signal arrives.
    with subprocess.Popen([PROGRAM, "check", "--", "sh", script], stdout=subprocess.DEVNULL) as checker:
        assert wait_for(lambda: len(processes_with(word)) == 6, PATIENCE_SEC, 0.02)
        if stop:
            checker.send_signal(stop)
        assert checker.wait(CHECK_SEC) == {None: 1, signal.SIGKILL: -signal.SIGKILL}.get(stop, 2)
    if stop == signal.SIGKILL:
        assert wait_for(lambda: not processes_with(word), PATIENCE_SEC)
    else:
        assert (processes_with(word), list(files.iterdir())) == ([], [])


@pytest.mark.parametrize(
    ("words", "texts"),
    [
        (["--stage", "6", "--", "true"], ["--stage", "6", "5"]),
        (["--schedule", "nope", "--", "true"], ["--schedule", "nope", "partial-put"]),
        (["--stage", "1"], ["COMMAND"]),
    ],
)
def test_wrong_usage_is_named(words: list[str], texts: list[str]) -> None:
    done = run("check", *words)
    assert done.returncode == 2
    assert [text for text in texts if text not in done.stderr] == []
