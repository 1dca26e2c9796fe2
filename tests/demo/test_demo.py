"""The demo build delivers, names what it lacks, and leaves a full installation alone."""

import contextlib
import re
import subprocess
import sys
import urllib.error
from collections.abc import Iterator
from pathlib import Path

import pytest
from one_process import PROGRAM, ROOT, call, find_kv_port, find_lb, wait_for

DEMO = PROGRAM.parents[1] / "demo" / "debug" / "dronedispatch"
INCLUDED = {
    *("up", "ordergen", "kv", "ring", "steps", "check", "key", "alerts", "city", "fleet"),
    *("new-cluster-id", "completions", "help"),
}
ORDER = {"origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.91, "lon": 12.46}, "weight": 1.5}
UP = ["--port-base", "0", "--orders", "none"]


@pytest.fixture(autouse=True)
def _own_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TIME_SCALE", "100")


def run(*command: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


@contextlib.contextmanager
def running(program: Path, log: Path, *flags: str) -> Iterator[str]:
    with log.open("wb") as output, subprocess.Popen([program, *UP, *flags], stdout=output, stderr=output) as system:
        try:
            yield find_lb(system, log, "/dashboard")
        finally:
            system.kill()


def test_it_delivers_and_the_full_build_takes_over_its_data(tmp_path: Path) -> None:
    log = tmp_path / "log"
    with running(DEMO, log, "--chaos") as lb:
        order = "/deliveries/" + call(f"{lb}/deliveries", ORDER)["id"]
        assert wait_for(lambda: call(lb + order)["status"] == "delivered", 120)
        kv = f"http://127.0.0.1:{find_kv_port(log)}"
        assert run(DEMO, "kv", "--url", kv, "put", "a", "1").returncode == 0
        assert "kvstore_c" in run(DEMO, "ring", "--url", kv, "status").stdout
        assert (
            "each of 2 accepted"
            in run(DEMO, "ordergen", "--lb-url", lb, "--total", "2", "--rate", "9", "--verify").stdout
        )
        for path in ("destinations", "workflows"):
            with pytest.raises(urllib.error.HTTPError) as rejected:
                call(f"{lb}/api/v1/{path}")
            with rejected.value as response:
                assert response.code == 404
                assert b"cargo run --release" in response.read()
        assert "no webhooks, workflows" in log.read_text()
        assert "unfit for benchmarks" in log.read_text()
    with running(PROGRAM, log) as lb:
        assert call(lb + order)["status"] == "delivered"


def test_it_checks_a_coordinator() -> None:
    done = run(DEMO, "check", "--stage", "1", "--", sys.executable, ROOT / "docs/examples/coordinator.py")
    assert done.returncode == 0, done.stdout + done.stderr


def test_it_rejects_consul_listen(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CONSUL_LISTEN", "127.0.0.1:0")
    done = run(DEMO, *UP)
    assert done.returncode != 0
    assert "this demo build has no Consul API" in done.stderr


def test_it_rejects_the_folder_of_a_full_installation(tmp_path: Path) -> None:
    def files() -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in (tmp_path / "data").rglob("*") if path.is_file()}

    with running(PROGRAM, tmp_path / "log"):
        assert wait_for((tmp_path / "data" / "workflow.db").exists, 60)
    before = files()
    for flags in ([], ["--kv-only"]):
        done = run(DEMO, *UP, *flags)
        assert done.returncode == 1
        assert "--data-dir" in done.stderr
    assert files() == before


def test_it_rejects_the_database_of_a_full_installation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DATABASE_URL", "postgres://127.0.0.1:1/fleet")
    done = run(DEMO, *UP)
    assert done.returncode == 1
    assert "DATABASE_URL" in done.stderr


def test_each_omitted_command_names_the_full_build(tmp_path: Path) -> None:
    commands = set(re.findall(r"(?m)^  ([a-z][a-z-]*)  ", run(PROGRAM, "--help").stdout))
    assert commands > INCLUDED | {"backup", "restore"}
    assert set(re.findall(r"(?m)^  (\S+) +Not in this demo build", run(DEMO, "--help").stdout)) == commands - INCLUDED
    for command in commands - INCLUDED:
        for arguments in ([], ["--help"], ["file", "--json"]):
            done = run(DEMO, command, *(["kv"] if command == "bench" else []), *arguments)
            assert done.returncode == 2
            assert f"`{command}`; use the full build: cargo run --release" in " ".join(done.stderr.split())
    assert not list(tmp_path.iterdir())
