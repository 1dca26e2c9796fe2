"""Subscriptions, reports, order events and streams."""

import datetime
import http.client
import socket
import time
from typing import Any

import pytest
from distributing import RULES, SUBSCRIBE, order_id, place_order, register, submission, submit, subscription
from jsontext import AWKWARD, Raw
from peers import Reply
from processes import TIMEOUT_SEC, wait_for
from scenario import Scenario

DELIVER = "/reporting/deliver"
STREAM = "/reporting/stream"
MADE_HERE = ["PERFORMANCE_REPORT", "RISK_REPORT", "COMPLIANCE_REPORT", "ALERT_REPORT", "SCHEDULED_REPORT"]
IN_2099 = "0 0 7 1 1 * 2099"


def store_past_orders(s: Scenario) -> None:
    """Orders of 10 March 2020: one in time, one late, one failed, one cancelled and one open."""
    at = datetime.datetime(2020, 3, 10, 12, tzinfo=datetime.UTC).timestamp()
    orders: list[dict[str, Any]] = [
        {"status": "delivered", "assigned_at": at + 60, "delivered_at": at + 600, "reference": "A-1", "weight": 6},
        {
            "status": "delivered",
            "assigned_at": at + 100,
            "delivered_at": at + 9000,
            "deadline": at + 900,
            "weight": "a lot",
        },
        {"status": "failed", "failed_at": at + 30, "reason": "=storm", "reference": "<b>A-3</b>", "weight": 1},
        {"status": "cancelled", "cancelled_at": at + 40, "weight": 1},
        {"status": "pending", "weight": 1},
    ]
    for number, order in enumerate(orders):
        key, history = order_id(at, number), [{"at": at + number, "status": order["status"]}]
        s.put_in_kv(f"delivery:{key}", {"id": key, "timestamp": at, "history": history} | order)
    for name, status in [("d1", "idle"), ("d2", "lost")]:
        s.put_in_kv(f"drone:{name}", {"id": name, "status": status})


def record_frames(s: Scenario, stream: http.client.HTTPResponse, count: int) -> None:
    for _ in range(count):
        s.transcript.add(b"".join(iter(stream.readline, b"\n")).decode().rstrip())


@pytest.mark.orders
def test_reports(s: Scenario) -> None:
    store_past_orders(s)
    on_demand = {"subscription_type": "ON_DEMAND"}
    hook = {"API_WEBHOOK": s.url("/reports")}
    s.post(SUBSCRIBE, subscription("all", MADE_HERE, hook, preferences={"timezone": "Europe/Rome"}, **on_demand))
    for period in ("2020-03", None):
        for kind in MADE_HERE:
            s.post(DELIVER, {"subscription_id": "all", "report_type": kind, "report_period": period})
            s.sent()
    s.post(DELIVER, {"subscription_id": "all", "report_type": "RISK_REPORT", "report_period": "2099-01-01"})
    s.sent()

    s.note("enough failures to miss the objectives")
    at = datetime.datetime(2020, 5, 1, tzinfo=datetime.UTC).timestamp()
    for number in range(30):
        key = order_id(at, number)
        s.put_in_kv(f"delivery:{key}", {"id": key, "timestamp": at, "status": "failed", "failed_at": at + 900})
    s.post(DELIVER, {"subscription_id": "all", "report_type": "ALERT_REPORT", "report_period": "2020-05"})
    assert '"missed":[{' in s.sent()[0].body

    s.note("a filter, and orders that were removed")
    filters = {"events": ["delivery_completed"], "when": "data.weight > 5"}
    s.post(SUBSCRIBE, subscription("heavy", MADE_HERE, hook, filters=filters, **on_demand))
    removed = {"delivered": 1, "failed": 0, "cancelled": 0, "through": "", "last_end": 1.6e9, "deleting": {}}
    s.put_in_kv("stats:deliveries:removed", removed)
    for kind in ("PERFORMANCE_REPORT", "SCHEDULED_REPORT"):
        s.post(DELIVER, {"subscription_id": "heavy", "report_type": kind, "report_period": "2020-03-10"})
        s.sent()


@pytest.mark.orders
def test_report_channels(s: Scenario) -> None:
    store_past_orders(s)
    register(s, "archive", s.url("/archive"))
    addresses = {
        "SLACK_INTEGRATION": s.url("/slack"),
        "EMAIL": "ops@shop.example",
        "SFTP": "archive",
        "DASHBOARD_NOTIFICATION": "",
    }
    formats = {"format_preferences": ["CSV", "TEXT", "HTML"]}
    s.post(
        SUBSCRIBE, subscription("risks", ["RISK_REPORT"], addresses, subscription_type="ON_DEMAND", preferences=formats)
    )
    register(s, "watcher", s.url("/watcher"), "report_distributed")
    demand = {"subscription_id": "risks", "report_type": "RISK_REPORT", "report_period": "2020-03"}
    accepted = s.post(DELIVER, demand)
    s.sent()
    s.get(f"/reporting/delivery/{accepted['delivery_id']}/status")
    s.get(f"/reporting/delivery/{accepted['report_id']}/status")
    with s.opened("GET", f"{STREAM}?subscription_id=risks&after=0") as stream:
        record_frames(s, stream, 2)
    s.stored(
        "distribution_jobs", "distribution_deliveries", "distribution_payloads", "report_subscriptions", "stream_events"
    )

    for addresses in (
        {"DASHBOARD_NOTIFICATION": ""},
        {"API_WEBHOOK": s.url("/busy", Reply(503, "", {"retry-after": "600"}))},
    ):
        s.post(SUBSCRIBE, subscription("risks", ["RISK_REPORT"], addresses, subscription_type="ON_DEMAND"))
        accepted = s.post(DELIVER, demand)
        s.settle()
    s.get(f"/reporting/delivery/{accepted['delivery_id']}/status")


def test_subscriptions(s: Scenario) -> None:
    s.get("/reporting/subscriptions/ops")
    shop = register(s, "shop", s.url("/shop"))
    hook = {"API_WEBHOOK": s.url("/hook")}
    s.post(SUBSCRIBE, subscription("live", ["GENERATED_REPORT", "ALERT_REPORT", "RISK_REPORT"], hook))
    s.post(
        SUBSCRIBE,
        subscription("yearly", MADE_HERE[:1], hook, preferences={"schedule": IN_2099, "timezone": "Asia/Tokyo"}),
    )
    paused = subscription("paused", MADE_HERE[:1], hook, preferences={"schedule": "0 7 * * *"}, status="paused")
    s.post(SUBSCRIBE, paused | {"subscription_type": "SCHEDULED"})
    filters = {"events": ["invoice"], "when": "data > 5"}
    picky = subscription("picky", ["GENERATED_REPORT"], {"API_WEBHOOK": "shop"}, filters=filters)
    s.post(SUBSCRIBE, picky | {"subscription_type": "REAL_TIME", "creator": "staff"})
    submit(s, {"data_type": "GENERATED_REPORT", "payload": 1})
    s.sent()
    submit(s, submission(payload=6))
    s.sent()
    s.put(shop, {"status": "deprecated"})
    submit(s, submission(payload="text"))
    s.get("/reporting/subscriptions/ops")
    s.stored("report_subscriptions", "jobs", "audit_log")
    s.post(DELIVER, {"subscription_id": "paused", "report_type": "PERFORMANCE_REPORT"})
    s.post(SUBSCRIBE, subscription("picky", ["GENERATED_REPORT"], hook, subscriber_id="other"))
    s.get("/reporting/subscriptions/other")


def test_reports_that_come_by_themselves(s: Scenario) -> None:
    hook = {"API_WEBHOOK": s.url("/triggered")}
    s.post(SUBSCRIBE, subscription("triggered", ["RISK_REPORT"], hook, subscription_type="TRIGGERED"))
    submit(s, submission(), {"dronedispatch-chain": "1"})
    s.stored("report_subscriptions")
    # Its warning names the next times, so its response is not recorded.
    soon = time.gmtime(time.time() + 6)
    schedule = {"schedule": time.strftime("%S %M %H %d %m * %Y", soon)}
    s.peek(SUBSCRIBE, subscription("once", ["RISK_REPORT"], {"API_WEBHOOK": s.url("/scheduled")}, preferences=schedule))
    wait_for("both reports arrive", lambda: len(s.peer.requests) == 2)
    s.sent()
    s.stored("jobs")


@pytest.mark.orders
def test_order_events(s: Scenario) -> None:
    register(s, "shop", s.url("/shop"), "delivery_*")
    s.post(
        RULES,
        {"name": "short", "actions": {"template": "${type} ${data.weight}"}, "conditions": {"when": "data.short"}},
    )
    place_order(
        s, "pending", "assigned", "in_flight", "in_flight:to_destination", "delivered", short=True, weight=Raw("1.50")
    )
    wait_for("five events arrive", lambda: len(s.peer.requests) == 5)
    s.sent()
    for status in ("failed", "cancelled"):
        place_order(s, status, chain="1", note={"z": Raw("1.10"), "a": None})
        wait_for("the event arrives", lambda: s.peer.requests)
        s.sent()
    s.stored("orders_followed", "distribution_jobs")


def test_streams(s: Scenario) -> None:
    s.post(SUBSCRIBE, subscription("board", ["GENERATED_REPORT"], {"DASHBOARD_NOTIFICATION": ""}))
    s.post(
        SUBSCRIBE, subscription("hook", ["RISK_REPORT"], {"API_WEBHOOK": s.url("/hook")}, subscription_type="ON_DEMAND")
    )
    with s.opened("GET", STREAM) as stream:
        record_frames(s, stream, 1)
        submit(s, submission(payload=AWKWARD) | {"metadata": {"data_subject": "anna"}})
        record_frames(s, stream, 1)
        submit(s, {"data_type": "GENERATED_REPORT", "payload": Raw('{\n"a": 1}')})
        record_frames(s, stream, 1)
    for query, headers, frames in [
        ("after=0&report_types=GEN*,delivery_done", {}, 2),
        ("after=0&report_types=", {"last-event-id": "1"}, 2),
        ("after=0&subscription_id=board", {}, 2),
        ("after=99", {}, 2),
    ]:
        with s.opened("GET", f"{STREAM}?{query}", None, headers) as stream:
            record_frames(s, stream, frames)
    s.stored("stream_events", "stream_head", "streams")
    s.queries(
        STREAM, "after=-1", "after=x", "subscription_id=nothing", "subscription_id=hook", "type=a", "subscription=board"
    )

    s.note("WebSocket")
    s.call("GET", STREAM, None, {"upgrade": "websocket", "connection": "upgrade"})
    host, port = s.address.split(":")
    with socket.create_connection((host, int(port)), TIMEOUT_SEC) as connection, connection.makefile("rb") as incoming:
        connection.sendall(
            f"GET /api/v1{STREAM}?after=0 HTTP/1.1\r\nhost: {s.address}\r\n"
            "upgrade: websocket\r\nconnection: upgrade\r\n"
            "sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n".encode()
        )
        head = [line.decode().strip() for line in iter(incoming.readline, b"\r\n")]
        s.transcript.add_unordered(line for line in head if line.startswith(("HTTP", "sec-", "upgrade")))
        assert incoming.read(2) == b"\x81\x7e", "expected a text frame with a length of two bytes"
        s.transcript.add(incoming.read(int.from_bytes(incoming.read(2))).decode())


def test_invalid_subscriptions(s: Scenario) -> None:
    preferences = {"schedule": IN_2099, "timezone": "Europe/Rome", "format_preferences": ["HTML"]}
    fields = {"subscription_type": "SCHEDULED", "status": "active", "creator": "staff", "preferences": preferences}
    filters = {"events": ["delivery_*"], "when": "true"}
    body = subscription("s", ["SCHEDULED_REPORT"], {"EMAIL": "ops@shop.example"}, filters=filters, **fields)
    s.post(SUBSCRIBE, body)
    demand = {"subscription_id": "s", "report_type": "SCHEDULED_REPORT", "report_period": "2020-03"}
    s.malformed("POST", DELIVER, demand)
    s.variants(
        "POST",
        DELIVER,
        demand,
        ("subscription_id", "nothing"),
        *(("report_type", kind) for kind in ("RISK_REPORT", "GENERATED_REPORT", "risk")),
        *(("report_period", period) for period in ("2020", "2020-13", "2020-02-30")),
    )
    # Without a schedule, the warning about its fields does not repeat in each line.
    del body["delivery_preferences"]["schedule"]
    body["subscription_type"] = "ON_DEMAND"
    s.malformed("POST", SUBSCRIBE, body)
    settings = "delivery_preferences.notification_settings"
    s.variants(
        "POST",
        SUBSCRIBE,
        body,
        ("subscription_id", "a b"),
        ("subscriber_id", ""),
        *(("subscription_type", kind) for kind in ("SCHEDULED", "WEEKLY")),
        ("status", "inactive"),
        ("paused", True),
        ("filter", {}),
        ("filters.when", "data >"),
        ("filters.events", ["invoice"]),
        *(("report_types", [kind]) for kind in ("GENERATED_REPORT", "COMPLIANCE_REPORT", "risk")),
        ("report_types", []),
        ("report_types", ["RISK_REPORT"] * 2),
        *(("delivery_preferences.channels", list(names)) for names in ([], ["FAX"], ["EMAIL"] * 2, ["SFTP"])),
        ("delivery_preferences.channels", ["DASHBOARD_NOTIFICATION"]),
        ("delivery_preferences.timezone", "Mars/Olympus"),
        ("delivery_preferences.format_preferences", ["PDF"]),
        *(("delivery_preferences.schedule", pattern) for pattern in (IN_2099, "daily", 7, None)),
        *((f"{settings}.EMAIL", address) for address in ("nobody", "a b@", "x/***", "a" * 2049)),
        (f"{settings}.DASHBOARD_NOTIFICATION", "unused"),
    )
    del body["subscription_type"]
    schedules = (("delivery_preferences.schedule", pattern) for pattern in ("0 */90 7 1 1 * 2099", "0 0 30 2 *"))
    s.variants("POST", SUBSCRIBE, body, ("delivery_preferences.cron", "0 7 * * *"), *schedules)
