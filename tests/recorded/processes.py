"""The programs under test and their PostgreSQL server, as child processes."""

import contextlib
import http.client
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar
from urllib.parse import quote

import psycopg

TIMEOUT_SEC = 40
POLL_SEC = 0.02

T = TypeVar("T")


def wait_for(what: str, condition: Callable[[], T | None]) -> T:
    """The first true value of `condition`."""
    deadline = time.monotonic() + TIMEOUT_SEC
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(POLL_SEC)
    return value


def status_of(address: str, method: str, path: str, body: str | None = None) -> int:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT_SEC)) as connection:
        connection.request(method, path, body, {"content-type": "application/json"})
        return connection.getresponse().status


@contextlib.contextmanager
def running(program: Path, folder: Path, settings: dict[str, str]) -> Iterator[str]:
    """Runs a program on a free port, with no other variables than `settings`. Yields its address once it is ready."""
    log = folder / f"{program.name}.log"
    with log.open("wb") as output:
        environment = {"LISTEN": "127.0.0.1:0"} | settings
        process = subprocess.Popen([program], stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment)

    def announced() -> re.Match[str] | None:
        assert process.poll() is None, log.read_text()
        return re.search(r"listening.*http://(127\.0\.0\.1:\d+)\s", log.read_text())

    try:
        address = wait_for(f"{program.name} listens", announced)[1]
        # A service that waits for a restore is never ready.
        probe = "/health" if "FOR_RESTORE" in settings else "/ready"
        wait_for(f"{program.name} is ready", lambda: status_of(address, "GET", probe) == 200)
        yield address
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def running_kv(programs: Path, folder: Path) -> Iterator[str]:
    """Runs a KV of one node. Yields the address of its kvfront."""
    with (
        running(programs / "kvstore", folder, {"DB_FILE": str(folder / "kv.db")}) as node,
        running(programs / "kvfront", folder, {"BACKENDS": f"a=http://{node}", "RF": "1"}) as front,
    ):
        yield front


@contextlib.contextmanager
def running_postgres(programs: Path, port: int | None = None, files: dict[str, bytes] | None = None) -> Iterator[str]:
    """Runs a server on a Unix socket, and on a loopback `port`. Yields the URL of a database.

    `files` go into its data folder.
    """
    # PostgreSQL refuses to run as root.
    user = "postgres" if os.getuid() == 0 else None
    with tempfile.TemporaryDirectory() as folder:
        if user:
            shutil.chown(folder, user)
        initdb = [str(programs / "initdb"), "--auth=trust", "--username=test", "--no-sync", "-E", "UTF8", "-D", "data"]
        subprocess.run(initdb, cwd=folder, user=user, check=True, stdout=subprocess.DEVNULL)
        for name, content in (files or {}).items():
            file = Path(folder, "data", name)
            file.write_bytes(content)
            file.chmod(0o600)
            if user:
                shutil.chown(file, user)
        # The services retry after a deadlock, which by default is detected only after a second.
        settings = ["--listen_addresses=", "--fsync=off", "--deadlock_timeout=20ms"]
        if port:
            settings += ["--listen_addresses=127.0.0.1", f"--port={port}"]
        postgres = [str(programs / "postgres"), "-k", folder, "-D", "data", *settings]
        server = subprocess.Popen(postgres, cwd=folder, user=user, stderr=subprocess.DEVNULL)
        url = f"postgres://test@{quote(folder, safe='')}{f':{port}' if port else ''}/postgres"

        def accepts_connections() -> bool:
            with contextlib.suppress(psycopg.OperationalError), psycopg.connect(url):
                return True
            return False

        try:
            wait_for("PostgreSQL is ready", accepts_connections)
            yield url
        finally:
            server.send_signal(signal.SIGQUIT)
            server.wait()
