"""Health, metrics, keys and tenants."""

import json

import pytest
from common import await_checks, record_backup_and_restore, record_document, record_metrics, record_protocol_errors
from distributing import (
    BULK,
    LONG_AGO,
    REGISTER,
    RULES,
    SUBMIT,
    SUBSCRIBE,
    place_order,
    register,
    submission,
    submit,
    subscription,
)
from peers import Reply
from processes import wait_for
from scenario import Scenario


def test_operations(s: Scenario) -> None:
    await_checks(s)
    for path in ("//health", "//ready", "//health/live", "//health/ready", "/health/live", "/health/ready"):
        s.get(path)
    s.transcript.name(json.dumps(s.peek("/health/detailed")["version"]), "version")
    for prefix in ("/", ""):
        s.get(f"{prefix}/health/detailed")
        record_document(s, f"{prefix}/openapi.json")
    record_protocol_errors(s, SUBMIT, submission())
    record_metrics(s, "//metrics")
    register(s, "shop", s.url("/shop", Reply(), Reply(500)))
    for _ in range(2):
        submit(s, submission("shop", max_retries=0))
        s.settle()
    record_metrics(s, "/metrics", '{result="failed"} 1')


@pytest.mark.closed
@pytest.mark.orders
@pytest.mark.settings(ALLOW_HOSTS="{peer}")
def test_customers(s: Scenario) -> None:
    s.get("/destinations/list")
    s.act_as("admin")
    staff = register(s, "staff", s.url("/staff"), "invoice")
    register(s, "given", s.url("/given"), creator="customer")
    s.post(RULES, {"name": "urgent", "actions": {"priority": "high"}})
    s.post(SUBSCRIBE, subscription("staffs", ["GENERATED_REPORT"], {"DASHBOARD_NOTIFICATION": ""}))
    s.post(SUBMIT, submission() | {"tenant_id": "other"})
    s.post(BULK, {"tenant_id": "other", "distributions": [submission()]})

    s.act_as("customer")
    configuration = {"endpoint": s.url("/shop"), "events": ["*", "invoice"], "headers": {"X-Key": "k"}}
    body = {"name": "shop", "protocol": "REST", "configuration": configuration}
    shop = f"/destinations/{s.post(REGISTER, body)['destination_id']}"
    s.variants(
        "PUT",
        shop,
        body,
        ("creator", "staff"),
        ("name", "staff"),
        ("configuration.endpoint", f"http://{s.down}/"),
        ("configuration", {"endpoint": s.url("/moved", Reply(500))}),
    )
    s.put(staff, {})
    s.post(f"{shop}/test")
    s.settle()
    s.post(f"{shop}/replay", {"from": LONG_AGO})
    s.sent()
    place_order(s, "pending")
    wait_for("the event arrives", lambda: s.peer.requests)
    s.sent()
    own = subscription(
        "own",
        ["COMPLIANCE_REPORT", "PERFORMANCE_REPORT"],
        {"API_WEBHOOK": s.url("/own")},
        subscription_type="ON_DEMAND",
    )
    s.post(SUBSCRIBE, own)
    s.variants(
        "POST",
        SUBSCRIBE,
        own,
        ("subscription_id", "staffs"),
        ("delivery_preferences.notification_settings.API_WEBHOOK", "staff"),
    )
    s.put(shop, {"configuration": {"events": []}})
    s.post("/reporting/deliver", {"subscription_id": "own", "report_type": "COMPLIANCE_REPORT"})
    s.sent()

    s.act_as("admin")
    sent = submit(s, submission())
    s.sent()
    lists = ("/destinations/list", "/distribution/list", "/distribution/stats", "/distribution/audit", RULES)
    for name, tenant in [("admin", "default"), ("customer", "default"), ("admin", "other")]:
        s.act_as(name, tenant)
        for path in (*lists, "/reporting/subscriptions/ops", "/distribution/without-creator"):
            s.get(path)
        for method, path in [("GET", f"{sent}/status"), ("GET", f"{sent}/attempts"), ("POST", f"{sent}/cancel")]:
            s.attempt(f"{method} {path}", method, path)
    submit(s, submission())
    s.stored()
    s.act_as("customer")
    s.post(SUBMIT, submission())
    s.post("/distribution/erase", {"data_subject": "anna"})


@pytest.mark.closed
def test_quota(s: Scenario) -> None:
    s.act_as("admin", "other")
    for number in range(100):
        s.peek(REGISTER, {"name": f"d{number}", "protocol": "REST", "configuration": {"endpoint": s.url("/")}})
    s.post(REGISTER, {"name": "last", "protocol": "REST", "configuration": {"endpoint": s.url("/")}})


def test_rows_of_an_earlier_release(s: Scenario) -> None:
    register(s, "old", s.url("/old"))
    s.post(RULES, {"name": "old", "actions": {"priority": "high"}})
    s.post(SUBSCRIBE, subscription("old", ["GENERATED_REPORT"], {"API_WEBHOOK": "old"}))
    for table in ("destinations", "distribution_rules", "report_subscriptions"):
        s.execute(f"UPDATE {table} SET creator = NULL")
    for path in ("/distribution/without-creator", "/destinations/list", "/reporting/subscriptions/ops", RULES):
        s.get(path)
    submit(s, {"data_type": "GENERATED_REPORT", "payload": 1})
    s.stored("distribution_deliveries")


@pytest.mark.settings(FOR_RESTORE="1")
def test_backup_and_restore(s: Scenario) -> None:
    record_backup_and_restore(s)
