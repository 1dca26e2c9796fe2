"""Real systems for the tests. Their programs come from `debug` in `CARGO_TARGET_DIR`, by default `target`."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from blocking import blocking_clients
from one_process import PROGRAM
from peers import Relay, serving
from small_system import WAIT_SEC, System, running


@pytest.fixture(scope="session")
def system(tmp_path_factory: pytest.TempPathFactory) -> Iterator[System]:
    """An open system that all tests share. Its drones are so fast that a delivery takes a moment."""
    with running(tmp_path_factory.mktemp("data"), "python", TIME_SCALE="1000") as started:
        yield started


@pytest.fixture(scope="module", params=["threads", "asyncio"])
def both_clients(request: pytest.FixtureRequest) -> Iterator[None]:
    """Runs a test twice. The second time, the name `KV` in its module makes an `AsyncKV`."""
    with contextlib.ExitStack() as stack, pytest.MonkeyPatch.context() as monkeypatch:
        if request.param == "asyncio":
            monkeypatch.setattr(request.module, "KV", stack.enter_context(blocking_clients()))
        yield


@dataclass
class SecureSystem:
    """`url` is lb's, with HTTPS. Its certificate comes from the CA in `ca_file`."""

    url: str
    ca_file: Path
    data: Path
    plain_url: str

    def key(self, role: str, tenant: str = "default") -> str:
        command = [PROGRAM, "key", "create", role, "--role", role, "--tenant", tenant, "--url", self.plain_url]
        settings = os.environ | {"SECRET_FILE": str(self.data / "secret")}
        return subprocess.check_output(command, env=settings, text=True, timeout=WAIT_SEC).strip()


@pytest.fixture(scope="session")
def secure(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureSystem]:
    """A system that requires keys, and serves HTTPS."""
    certs, data = tmp_path_factory.mktemp("certs"), tmp_path_factory.mktemp("secure")
    subprocess.run([PROGRAM, "certs", certs], check=True, capture_output=True, timeout=WAIT_SEC)
    tls = {"LB_CERT": str(certs / "lb/cert.pem"), "LB_KEY": str(certs / "lb/key.pem")}
    with running(data, "python-secure", "--secure", "--drones", "0", **tls) as started:
        yield SecureSystem(
            started.lb.replace("http://127.0.0.1", "https://localhost"), certs / "ca.pem", data, started.lb
        )


@pytest.fixture
def relay(system: System) -> Iterator[Relay]:
    """An unreliable way to the shared system."""
    with serving(Relay(system.lb)) as started:
        yield started


@pytest.fixture(scope="session", autouse=True)
def _no_settings_of_the_user() -> Iterator[None]:
    """Keeps the clients from using the key or the servers of a real installation."""
    with pytest.MonkeyPatch.context() as patch:
        for name in [*os.environ]:
            if name.startswith(("API_KEY", "TLS_")) or name in ("LB_URL", "KV_URL", "KVFRONT_URL", "PORT_BASE"):
                patch.delenv(name)
        yield
