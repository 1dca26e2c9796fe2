"""The system, and the example programs as a reader starts them."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from one_process import ROOT, wait_for
from small_system import WAIT_SEC, System, running


@dataclass
class Example:
    process: "subprocess.Popen[bytes]"
    log: Path
    read_chars: int = 0

    def wait_for_line(self, text: str) -> None:
        """Waits until it prints this text, after the last one that was waited for."""
        assert wait_for(lambda: text in self.log.read_text()[self.read_chars :], WAIT_SEC, 0.02), self.log.read_text()
        self.read_chars = self.log.read_text().index(text, self.read_chars) + len(text)

    def press_enter(self) -> None:
        assert self.process.stdin
        self.process.stdin.write(b"\n")


@pytest.fixture
def system(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[System]:
    """A system without a simulator, with the variables in the file's `SETTINGS`."""
    with running(tmp_path / "data", request.node.name, "--drones", "0", **request.module.SETTINGS) as started:
        yield started


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., Example]]:
    started: list[Example] = []

    def start_example(name: str, *arguments: str) -> Example:
        command, log = [sys.executable, "-B", str(ROOT / "docs/examples" / name), *arguments], tmp_path / f"{name}.log"
        with log.open("wb") as output:
            process = subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=output, stderr=output)
        started.append(Example(process, log))
        return started[-1]

    yield start_example
    for example in started:
        example.process.kill()
        example.process.communicate()
