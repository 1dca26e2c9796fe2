"""A client of the workflow service that is being measured."""

import http.client
import json
import sys
import time
from collections.abc import Callable
from typing import Any

Json = dict[str, Any]

# Longest wait for a response, and for workflows to reach a state.
TIMEOUT_SEC = 300
POLL_SEC = 0.005
CALL = {"service": "shop", "action": "hook"}


def wait_until(what: str, condition: Callable[[], bool], pause_sec: float = POLL_SEC) -> None:
    deadline = time.monotonic() + TIMEOUT_SEC
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"{what}: not within {TIMEOUT_SEC} s")
        time.sleep(pause_sec)


class Service:
    def __init__(self, port: int, processor_sec: Callable[[], float]) -> None:
        self.port, self.processor_sec = port, processor_sec

    def request(self, path: str, body: Json | None = None) -> bytes:
        """Sends a GET, or a POST if there is a body. Any response but a success ends the benchmark."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_SEC)
        method, text = ("GET", None) if body is None else ("POST", json.dumps(body))
        connection.request(method, f"/api/v1/{path}", text, {"Content-Type": "application/json"})
        response = connection.getresponse()
        content = response.read()
        connection.close()
        if response.status >= 300:
            sys.exit(f"{method} {path}: {response.status} {content[:300]!r}")
        return content

    def call(self, path: str, body: Json | None = None) -> Json:
        response: Json = json.loads(self.request(path, body))
        return response

    def start(self, definition: str, workflow_input: Any) -> str:
        return str(
            self.call("workflows", {"workflow_definition_id": definition, "input": workflow_input})["workflow_id"]
        )

    def wait_for_completion(self, workflow: str) -> None:
        def is_completed() -> bool:
            progress = self.call(f"workflows/{workflow}/status")
            if progress["status"] in ("failed", "cancelled"):
                sys.exit(f"workflow {workflow} has not completed: {progress['reason']}")
            return bool(progress["status"] == "completed")

        wait_until(f"the end of workflow {workflow}", is_completed)
