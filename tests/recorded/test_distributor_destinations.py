"""Destinations, and what each protocol sends."""

import pytest
from distributing import LONG_AGO, REGISTER, SUBMIT, register, submission, submit
from jsontext import AWKWARD, Raw, compact
from peers import Reply
from processes import wait_for
from scenario import Row, Scenario

HOST_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINdamAGCsQq31Uv+08lkBzoO4XLz2qYjJa8CGmj3B1Ea"


def complete(s: Scenario) -> Row:
    return {
        "name": "shop",
        "description": "The café",
        "protocol": "REST",
        "configuration": {
            "endpoint": s.url("/shop"),
            "method": "PUT",
            "headers": {"X-B": "2", "X-A": "1"},
            "events": ["invoice"],
        },
        "transform_config": {"field_mapping": {"data.z": "total.amount", "type": "kind"}},
        "health_check": {"endpoint": s.url("/health"), "interval_seconds": 3600, "timeout_seconds": 30},
        "tags": ["b", "a"],
        "status": "active",
        "creator": "staff",
    }


def test_destinations(s: Scenario) -> None:
    s.get("/destinations/list")
    shop = f"/destinations/{s.post(REGISTER, complete(s))['destination_id']}"
    plain = s.post(REGISTER, {"name": "plain", "protocol": "REST", "configuration": {"endpoint": s.url("/plain")}})
    plain = f"/destinations/{plain['destination_id']}"
    register(s, "sick", s.url("/sick"), health_check={"endpoint": s.url("/ill", Reply(500)), "interval_seconds": 600})
    s.post(REGISTER, complete(s))
    s.sent()
    s.stored()
    submit(s, submission("shop", "plain", payload=AWKWARD))
    s.sent()
    s.get("/destinations/list")

    s.note("old secrets sign too")
    s.post(f"{plain}/rotate-secret")
    s.post(f"{plain}/rotate-secret")
    s.post(f"{plain}/test")
    s.sent()
    s.post(f"{shop}/rotate-secret")
    s.sent()

    s.note("changes")
    s.put(shop, {"health_check": None, "transform_config": None, "tags": None, "description": None})
    s.put(shop, {})
    s.put(shop, {"name": "plain"})
    s.put(shop, {"name": "store", "configuration": {"method": "PATCH", "headers": {}}, "transform_config": {}})
    for status in ("maintenance", "inactive", "deprecated"):
        s.put(plain, {"status": status})
    s.post(SUBMIT, submission("plain"))
    for query in ("status=deprecated", "status=active&protocol=REST", "protocol=S3&limit=1"):
        s.get(f"/destinations/list?{query}")
    s.put("/destinations/nobody", {})
    for action in ("test", "rotate-secret"):
        s.post(f"/destinations/nobody/{action}")
    s.post("/destinations/nobody/replay", {"from": LONG_AGO})
    s.stored()
    s.get("/distribution/audit")


def test_protocols(s: Scenario) -> None:
    configurations: dict[str, Row] = {
        "SLACK": {"endpoint": s.url("/slack"), "headers": {"User-Agent": "mine"}},
        "EMAIL": {"endpoint": "ops@shop.example", "method": "PUT", "region": "unused"},
        "S3": {"endpoint": s.url("/bucket/a%20folder"), "region": "eu-south-1", "access_key": "AK", "secret_key": "SK"},
        "SFTP": {"endpoint": f"sftp://drop@{s.down}/inbox", "host_key": HOST_KEY, "password": "secret"},
    }
    for protocol, configuration in configurations.items():
        s.post(REGISTER, {"name": protocol.lower(), "protocol": protocol, "configuration": configuration})
    sent = submit(s, submission("slack", "email", "s3", payload=AWKWARD))
    s.sent()
    s.get(f"{sent}/status")

    s.note("addresses that are not registered")
    for protocol, endpoint in [("EMAIL", "nobody@shop.example"), ("SLACK", s.url("/once"))]:
        sent = submit(
            s, submission() | {"destinations": [{"name": "once", "protocol": protocol, "endpoint": endpoint}]}
        )
        s.sent()
        s.get(f"{sent}/attempts")
    s.get("/destinations/list")
    s.stored("destinations", "distribution_deliveries", "distribution_jobs", "jobs")

    for protocol, configuration in configurations.items():
        body = {"name": protocol.lower(), "protocol": protocol, "configuration": configuration}
        changes = [(f"configuration.{name}", value) for name in configuration for value in (..., 7)]
        s.variants(
            "POST", REGISTER, body, ("configuration.endpoint", "x"), ("configuration.private_key", "x"), *changes
        )
    s.post(REGISTER, {"name": "queue", "protocol": "AMQP", "configuration": {"endpoint": "ticks"}})


@pytest.mark.settings(AMQP_URL="amqp://guest:guest@{down}/")
def test_unreachable_receivers(s: Scenario) -> None:
    s.post(REGISTER, {"name": "wrong", "protocol": "AMQP", "configuration": {"endpoint": f"amqp://{s.down}/"}})
    s.post(REGISTER, {"name": "queue", "protocol": "AMQP", "configuration": {"endpoint": "fleet/ticks"}})
    s.stored("destinations")
    register(s, "rest", f"http://{s.down}/hook")
    sftp = {"endpoint": f"sftp://drop@{s.down}/inbox", "host_key": HOST_KEY, "password": "secret"}
    s.post(REGISTER, {"name": "sftp", "protocol": "SFTP", "configuration": sftp})
    for name in ("rest", "sftp"):
        # Further attempts follow at random times.
        first = s.wait(f"{submit(s, submission(name))}/attempts", lambda found: found["attempts"])["attempts"][0]
        s.transcript.add(compact(dict(sorted(first.items()))))


def test_outages(s: Scenario) -> None:
    s.note("a receiver that asks for a pause")
    busy = register(s, "busy", s.url("/busy", Reply(503, "later", {"retry-after": "1800"})))
    sent = submit(s, submission("busy"))
    s.sent()
    s.get(f"{sent}/status")
    s.stored("jobs", "lanes")
    s.transcript.add(compact({name: s.peek("/health/detailed")[name] for name in ("waiting_jobs", "paused_receivers")}))
    s.put(busy, {})
    s.sent()
    s.get(f"{sent}/attempts")

    s.note("a receiver that is gone, and comes back")
    gone = register(s, "gone", s.url("/gone", Reply(410, "")))
    for _ in range(2):
        sent = submit(s, submission("gone"))
        s.sent()
        s.get(f"{sent}/status")
    s.get("/destinations/list?status=inactive")
    s.put(gone, {"status": "active"})
    s.post(f"{gone}/replay", {"from": LONG_AGO, "to": "2020-03-02T00:00:00Z"})
    s.post(f"{gone}/replay", {"from": LONG_AGO})
    s.sent()
    # A periodic check notices the recovery, so it is no job that `sent` waits for.
    recoveries = "SELECT id FROM audit_log WHERE action = 'recover'"
    wait_for("the recovery is reported", lambda: s.database.execute(recoveries).fetchall())

    s.note("a payload whose fields cannot be renamed")
    register(s, "mapped", s.url("/mapped"), transform_config={"field_mapping": {"data": "body"}})
    sent = submit(s, submission("mapped", payload=Raw(r'"\ud800"')))
    s.sent()
    s.get(f"{sent}/status")

    s.note("a receiver that is not registered has a lane for its address")
    once = {"name": "once", "endpoint": s.url("/once", Reply(429, "", {"retry-after": "600"}))}
    submit(s, submission() | {"destinations": [once]})
    s.stored("jobs", "lanes", "distribution_attempts", "audit_log")


def test_invalid_destinations(s: Scenario) -> None:
    body = complete(s)
    path = f"/destinations/{s.post(REGISTER, body)['destination_id']}"
    s.malformed("PUT", path, body, "field_mapping")
    s.variants(
        "POST",
        REGISTER,
        body,
        *(
            (name, value)
            for name in ("name", "protocol", "configuration", "configuration.endpoint")
            for value in (..., None)
        ),
    )
    s.variants(
        "PUT",
        path,
        body,
        *(("name", name) for name in ("", "a b", "n" * 300)),
        ("description", "d" * 2049),
        ("protocol", "rest"),
        ("status", "paused"),
        *(("creator", creator) for creator in ("nobody", "unknown", "customer")),
        ("tags", [""]),
        ("tags", ["t"] * 101),
        ("configuration.endpoint", f"ftp://{s.down}/"),
        ("configuration.endpoint", s.url("/") + "p" * 2048),
        ("configuration.method", "GET"),
        ("configuration.headers", {"Host": "other"}),
        ("configuration.headers", {"a b": "c"}),
        ("configuration.events", ["delivery_delivered", "a|b", "Workflow_failed", "REPORT_DISTRIBUTED", "e" * 51]),
        ("configuration.password", "unused"),
        ("configuration.event", ["invoice"]),
        ("transform_config.field_mapping", {"a": "b", "b": "c", "d": "c"}),
        ("transform_config.field_mapping", {"a": ""}),
        ("transform_config.field_mapping", {"a": 7}),
        ("health_check.endpoint", "nowhere"),
        *(("health_check.interval_seconds", seconds) for seconds in (9, -1, 60.5, 2**32)),
        ("health_check.timeout_seconds", 61),
    )
    period = {"from": LONG_AGO, "to": "2020-03-02T00:00:00+01:00"}
    s.malformed("POST", f"{path}/replay", period)
    s.variants(
        "POST", f"{path}/replay", period, ("from", "yesterday"), ("from", "2020-03-01"), ("to", "2019-01-01T00:00:00Z")
    )
    s.variants("POST", f"{path}/replay", {"from": LONG_AGO}, ("until", LONG_AGO))
    s.queries(
        "/destinations/list", "status=gone", "protocol=rest", "status=", "staus=active", "status=active&status=inactive"
    )
