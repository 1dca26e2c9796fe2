"""The whole system in one process, small and on free ports, for the tests that pytest runs."""

import contextlib
import json
import os
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from email.message import Message
from pathlib import Path
from typing import Any

from one_process import LOGS, PROGRAM, find_kv_port, find_lb, wait_for

# Until the system serves or responds, on a busy machine.
WAIT_SEC = 60
SMALL = {"GATEWAYS": "1", "DRONE_POOL_MAX": "3", "ORDERS": "none"}


@dataclass
class Response:
    status: int
    headers: Message
    text: str

    def json(self) -> Any:
        return json.loads(self.text)


def request(method: str, url: str, body: object = None, headers: dict[str, str] | None = None) -> Response:
    """The response, whatever its status. A body is sent as JSON."""
    data = None if body is None else json.dumps(body).encode()
    sent = urllib.request.Request(url, data, {"Content-Type": "application/json"} | (headers or {}), method=method)
    try:
        with urllib.request.urlopen(sent, timeout=WAIT_SEC) as response:
            return Response(response.status, response.headers, response.read().decode())
    except urllib.error.HTTPError as error:
        return Response(error.code, error.headers, error.read().decode())


@dataclass
class System:
    lb: str
    kv: str
    log: Path

    def call(self, method: str, path: str, body: object = None) -> Any:
        """The JSON of a request to lb, which must succeed."""
        response = request(method, f"{self.lb}{path}", body, {"X-Chaos": "1"})
        assert response.status < 300, f"{method} {path}: {response.status} {response.text}"
        return response.json() if response.text else None

    def put_key(self, key: str, value: object) -> None:
        """Writes straight into the KV."""
        response = request("PUT", f"{self.kv}/kv/{key}", {"value": value})
        assert response.status == 200, response.text


@contextlib.contextmanager
def started(command: list[str | Path], log: Path, settings: dict[str, str]) -> Iterator["subprocess.Popen[bytes]"]:
    """A program that is killed at the end of the block."""
    log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("wb") as output:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=os.environ | settings
        )
    try:
        yield process
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def running(data: Path, name: str, *flags: str | Path, **settings: str) -> Iterator[System]:
    """`dronedispatch up` with one gateway, three drones and no synthetic orders, unless the settings differ."""
    log = LOGS / f"page-{name}.log"
    with started([PROGRAM, "up", "--data-dir", data, "--port-base", "0", *flags], log, SMALL | settings) as process:
        lb = find_lb(process, log, "/dashboard")
        assert wait_for(lambda: "Ctrl-C" in log.read_text(), WAIT_SEC), log.read_text()
        yield System(lb, f"http://127.0.0.1:{find_kv_port(log)}", log)
