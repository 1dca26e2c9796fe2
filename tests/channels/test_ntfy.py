"""Messages to a real ntfy server, read back through its API."""

import json
import urllib.request
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from processes import TIMEOUT_SEC
from servers import free_ports, running_server

from distributor import Distributor, Json


@pytest.fixture(scope="module")
def ntfy(conda_programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    [port] = free_ports(1)
    command = [str(conda_programs / "ntfy"), "serve", "--listen-http", f"127.0.0.1:{port}"]
    with running_server(command, tmp_path_factory.mktemp("ntfy"), port) as address:
        yield f"http://{address}"


def notifications(topic: str) -> list[Json]:
    with urllib.request.urlopen(f"{topic}/json?poll=1", timeout=TIMEOUT_SEC) as response:
        return [json.loads(line) for line in response]


def test_a_webhook_to_a_topic_arrives_as_json(distributor: Distributor, ntfy: str) -> None:
    topic = f"{ntfy}/{uuid.uuid4().hex}"
    distributor.register("phone", "REST", topic)
    sent = distributor.submit("phone", {"total": 7})
    assert distributor.ended(sent)["status"] == "completed"
    assert distributor.first_attempt(sent)["response_status"] == 200
    assert [json.loads(found["message"])["data"] for found in notifications(topic)] == [{"total": 7}]
