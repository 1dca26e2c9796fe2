"""Notifications on a real ntfy server, read back through its API."""

import json
import urllib.request
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from processes import TIMEOUT_SEC, wait_for
from servers import free_ports, running_server

from distributor import Distributor, Json, Start

TOKEN = "tk_" + "a" * 29
# The server wants a bcrypt hash for each user. No test logs in with a password.
NO_PASSWORD = "$2a$10$" + "a" * 53


@pytest.fixture(scope="module")
def ntfy(conda_programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Everybody may read all topics, and write to all but `private`."""
    [port] = free_ports(1)
    settings = {
        "NTFY_LISTEN_HTTP": f"127.0.0.1:{port}",
        "NTFY_VISITOR_REQUEST_LIMIT_EXEMPT_HOSTS": "127.0.0.1",
        # With its cache in memory, reading during a write can fail.
        "NTFY_CACHE_FILE": "cache.db",
        "NTFY_AUTH_FILE": "users.db",
        "NTFY_AUTH_USERS": f"ops:{NO_PASSWORD}:admin",
        "NTFY_AUTH_TOKENS": f"ops:{TOKEN}",
        "NTFY_AUTH_ACCESS": "everyone:private*:read-only",
    }
    with running_server([conda_programs / "ntfy", "serve"], tmp_path_factory.mktemp("ntfy"), port, settings) as address:
        yield f"http://{address}"


@pytest.fixture
def topic(ntfy: str) -> str:
    return f"{ntfy}/{uuid.uuid4().hex}"


def notifications(topic: str, count: int) -> list[Json]:
    """Waits until the topic has at least `count`."""

    def enough() -> list[Json] | None:
        with urllib.request.urlopen(f"{topic}/json?poll=1", timeout=TIMEOUT_SEC) as response:
            found = [json.loads(line) for line in response]
        return found if len(found) >= count else None

    return list(wait_for(f"{topic} has {count} notifications", enough))


def test_notifications_have_title_text_and_priority(distributor: Distributor, topic: str) -> None:
    distributor.register("phone", "MOBILE_PUSH", topic)
    for priority in ["low", "normal", "high", "critical"]:
        distributor.ended(distributor.submit("phone", {"note": "più\ntardi"}, data_type="città 🚁", priority=priority))
    distributor.submit("phone", {}, data_type="ALERT_REPORT")
    *found, alert = notifications(topic, 5)
    assert [notification["priority"] for notification in [*found, alert]] == [2, 3, 4, 5, 4]
    assert "città 🚁" in found[0]["title"]
    assert r"note: più\ntardi" in found[0]["message"].splitlines()


def test_a_long_message_is_shortened_and_stays_text(distributor: Distributor, topic: str) -> None:
    distributor.register("phone", "MOBILE_PUSH", topic)
    distributor.submit("phone", {"note": "🚁" * 5_000})
    [found] = notifications(topic, 1)
    assert found["message"].endswith("🚁…")
    assert "attachment" not in found


def test_headers_log_in_and_replace_the_defaults(distributor: Distributor, ntfy: str) -> None:
    topic = f"{ntfy}/private-{uuid.uuid4().hex}"
    distributor.register("anonymous", "MOBILE_PUSH", topic)
    assert "403" in distributor.first_error(distributor.submit("anonymous", 1))
    headers = {"Authorization": f"Bearer {TOKEN}", "Title": "Rome", "Priority": "min", "Tags": "package"}
    destination = distributor.register("phone", "MOBILE_PUSH", topic, headers=headers)
    shown = json.dumps(distributor.get(destination))
    assert TOKEN not in shown
    assert topic not in shown
    distributor.submit("phone", 1)
    [found] = notifications(topic, 1)
    assert (found["title"], found["priority"], found["tags"]) == ("Rome", 1, ["package"])


def test_a_subscription_sends_its_reports(distributor: Distributor, topic: str) -> None:
    distributor.subscribe("MOBILE_PUSH", topic)
    distributor.post("/reporting/deliver", {"subscription_id": "ops", "report_type": "PERFORMANCE_REPORT"})
    [found] = notifications(topic, 1)
    assert "performance" in found["title"].lower()
    assert "placed" in found["message"].lower()
    assert topic not in json.dumps(distributor.get("/reporting/subscriptions/ops"))


def test_addresses_need_a_topic_and_pass_the_policy(start: Start, ntfy: str, topic: str) -> None:
    staff = start(SECURE="1")
    for endpoint in [ntfy, f"{topic}/", f"{topic}.json", f"{ntfy}/{'a' * 65}"]:
        assert "SERVER/TOPIC" in staff.rejection("MOBILE_PUSH", endpoint)
    customer, secure = staff.acting_as("customer"), topic.replace("http:", "https:")
    assert "internal address" in customer.rejection("MOBILE_PUSH", secure)
    customer.register("named", "MOBILE_PUSH", secure.replace("127.0.0.1", "localhost"))
    assert "localhost is an internal address" in staff.first_error(staff.submit("named", 1))
