"""Definitions, services, lists, bulk routes, health and keys."""

import pytest
from common import await_checks, record_backup_and_restore, record_document, record_metrics, record_protocol_errors
from jsontext import AWKWARD, Raw
from peers import Reply
from scenario import Row, Scenario

DEFINITIONS = "/workflow-definitions"
CALL = {"id": "a", "service": "shop", "action": "a"}
TASK = {"id": "ask", "type": "human_task"}


def test_definitions(s: Scenario) -> None:
    s.get(DEFINITIONS)
    first = {"id": "ship", "description": "One step", "steps": [TASK]}
    second = {"id": "ship", "version": "2", "steps": [CALL | {"parameters": AWKWARD, "timout": 1}]}
    for document in (first, first, first | {"description": "Another"}, second):
        s.post(DEFINITIONS, document)
    s.post(DEFINITIONS, {"workflow": {"name": "wrapped", "version": 3, "steps": [CALL | {"service": "absent"}]}})
    s.get(DEFINITIONS)
    version = s.get(f"{DEFINITIONS}/ship")["versions"][1]["version"]
    s.get(f"{DEFINITIONS}/nothing")

    s.note("starts by name")
    named: Row = {"workflow_definition_id": "ship", "input": AWKWARD}
    s.post("/workflows", named, {"idempotency-key": "k"})
    s.sent()
    s.post("/workflows", named, {"idempotency-key": "k"})
    s.post("/workflows", named | {"input": 1}, {"idempotency-key": "k"})
    for status in ("draft", "deprecated", "archived"):
        s.put(f"{DEFINITIONS}/ship/2", {"status": status})
    s.post("/workflows", named | {"version": "2", "input": "{}", "note": 1})
    s.settle()
    s.post("/workflows", {"workflow_definition_id": "ship"})
    s.get(f"{DEFINITIONS}/ship")
    s.stored("workflow_definitions", "workflow_documents", "workflows")
    s.put(f"{DEFINITIONS}/ship/9", {"status": "active"})
    s.put(f"{DEFINITIONS}/ship/2", {"status": "retired"})
    s.malformed("PUT", f"{DEFINITIONS}/ship/2", {"status": "active"})
    named = {"workflow_definition_id": "ship", "version": version, "input": {}}
    s.malformed("POST", "/workflows", named, "input")
    s.variants("POST", "/workflows", named, ("version", "9"), ("workflow_definition_id", "nothing"), ("dry_run", True))
    s.variants(
        "POST",
        "/workflows",
        {"workflow_definition_id": "ship"},
        ("inputs", {}),
        ("verison", "2"),
        ("input", "i" * 262_144),
    )


def test_invalid_documents(s: Scenario) -> None:
    step = CALL | {"timeout": "5s", "retry": {"max_attempts": 2, "backoff": "fixed"}, "compensate": {"action": "undo"}}
    document = {
        "id": "d",
        "version": "1",
        "timeout": "1h",
        "trigger": {"event": "e", "condition": "true"},
        "steps": [step],
    }
    s.post(DEFINITIONS, document)
    s.malformed("POST", DEFINITIONS, document)
    s.variants(
        "POST",
        "/workflows",
        {"name": "d", "steps": [TASK, CALL | {"depends_on": ["ask"]}]},
        ("steps", []),
        ("trigger", {"event": "e"}),
        ("steps.0.id", "a"),
        ("steps.0.depends_on", ["a"]),
        ("steps.0.type", "person"),
        ("steps.0.role", "boss"),
        ("steps.0.options", ["reject", "approve"]),
        ("steps.0", {"id": "ask", "type": "wait", "at": "2099-01-01T00:00:00Z"}),
        ("steps.0", {"id": "ask", "type": "wait", "at": "tomorrow"}),
        ("steps.0", {"id": "ask", "type": "wait", "for": "60d"}),
        ("steps.0", {"id": "ask", "type": "event_wait", "event": "delivery_*"}),
        ("steps.0", {"id": "ask", "type": "event_wait", "event": "delivery_delivered", "key": "input.id"}),
        ("steps.1.depends_on", ["nothing"]),
        ("steps.1.if", "true"),
        ("steps.1.condition", "input >"),
        ("steps.1.condition", "steps.ask.status == 'complete'"),
        ("steps.1.parameters", "${steps.ask.reslt}"),
        ("steps.1.parameters", "{{ input }}"),
        ("steps.1.action", "fetch drones"),
        ("steps.1.action", "../a"),
        ("steps.1.every", "1s"),
        ("steps.1.join", "any"),
        ("steps.1.on_failure", "ignore"),
        ("steps.1.timeout", "400d"),
    )


def test_services(s: Scenario) -> None:
    s.get("/services")
    s.put("/services/pay", {"url": s.url("/pay"), "token_env": "PAY_TOKEN"})
    s.put("/services/shop", {"url": s.url("/other"), "token_env": None})
    s.get("/services")
    s.get("/services/pay")
    s.stored("services")
    for _ in range(2):
        s.call("DELETE", "/services/shop")
    s.get("/services/shop")
    s.get("/services/nothing")
    body = {"url": s.url("/pay"), "token_env": "PAY_TOKEN"}
    s.put("/services/a%20b", body)
    s.malformed("PUT", "/services/pay", body)
    s.variants("PUT", "/services/pay", body, ("url", "pay"), ("url", s.url("/pay?a")), ("token_env", "SECRET"))

    s.note("webhooks are registered at the distributor, which is the peer; nothing is sent to their URL")
    webhook = {"url": "https://shop.example/hook"}
    s.post("/webhooks", webhook)
    s.put("/services/distributor", {"url": f"http://{s.down}"})
    s.post("/webhooks", webhook)
    s.put("/services/distributor", {"url": s.url("/d")})
    s.url("/d/destinations/register", *[Reply(201, '{"secret":"s"}')] * 2, Reply(409, '{"message":"taken"}'))
    s.post("/webhooks", webhook)
    s.post("/workflows/webhooks", webhook | {"events": []})
    s.post("/webhooks", webhook | {"events": ["workflow_failed"]})
    s.sent()
    s.malformed("POST", "/webhooks", webhook | {"events": ["*"]})
    s.variants("POST", "/webhooks", webhook, ("event", "*"), ("filter", {}))


def test_many(s: Scenario) -> None:
    for path in ("/workflows", "/workflows/slow", "/metrics/performance"):
        s.get(path)
    s.url("/shop/a", Reply(400, "no"))
    s.post(DEFINITIONS, {"id": "ask", "steps": [TASK]})
    named = {"workflow_definition_id": "ask"}
    # Items start concurrently, so only one of each request is valid.
    items = [{"workflow_definition_id": "nothing"}, named | {"note": 1}, 7, {"steps": []}]
    for _ in range(2):
        done = s.post("/workflows/bulk/start", {"workflows": items}, {"idempotency-key": "k"})["results"][1][
            "workflow_id"
        ]
    s.post("/workflows/bulk/start", {"workflows": [7, named]}, {"idempotency-key": "k"})
    s.post(f"/workflows/{done}/steps/ask/decide", {"decision": "approve"})
    ids = [s.post("/workflows", body)["workflow_id"] for body in (named, named, {"name": "fails", "steps": [CALL]})]
    s.settle()
    s.post("/workflows/bulk/cancel", {"workflow_ids": [ids[0], done, "nothing"], "reason": "too late"})
    s.post("/workflows/bulk/status", {"workflow_ids": [done, *ids, "nothing"], "reason": "unused"})
    s.wait("/workflows/slow", lambda slow: slow["count"])
    for path in ("/workflows", "/workflows/slow", "/metrics/performance", "/workflows/metrics/performance"):
        s.get(path)
    for status in ("pending", "running", "completed", "failed", "cancelled", "stuck"):
        s.get(f"/workflows?status={status}")
    s.get(f"/workflows?definition=ask&limit=1&after={ids[1]}")
    s.queries(
        "/workflows",
        "limit=0",
        "limit=1001",
        "limit=many",
        "status=done",
        "status=",
        "after=x",
        "after=",
        "state=failed",
    )
    s.stored("workflows")

    cleanup = "/admin/workflows/cleanup"
    s.post(cleanup, {"older_than_days": 0, "dry_run": True})
    s.post(cleanup, {"older_than_days": 0.5})
    s.post(f"/workflows{cleanup}", {"older_than_days": 0, "status_filter": ["failed", "cancelled"]})
    s.stored("workflows", "workflow_log")
    body = {"older_than_days": 1, "status_filter": ["failed"], "dry_run": True}
    s.malformed("POST", cleanup, body)
    s.variants(
        "POST",
        cleanup,
        body,
        ("older_than_days", -1.5),
        ("status_filter", ["running"]),
        ("status_filter", ["done"]),
        ("definition", "ask"),
    )
    for route, field in [("start", "workflows"), ("status", "workflow_ids"), ("cancel", "workflow_ids")]:
        s.malformed("POST", f"/workflows/bulk/{route}", {field: ["nothing"]})
        s.variants(
            "POST", f"/workflows/bulk/{route}", {field: ["x"]}, (field, []), (field, ["x"] * 1001), ("dry_run", True)
        )
    for method, action in [
        ("GET", ""),
        ("GET", "/status"),
        ("POST", "/cancel"),
        ("POST", "/retry"),
        ("POST", "/steps/a/skip"),
    ]:
        s.call(method, f"/workflows/nothing{action}")


def test_approvals(s: Scenario) -> None:
    keys = {"business_key": "${input.order}", "data_subject": "${input.customer}"}
    s.post(DEFINITIONS, {"id": "heavy", "steps": [TASK | {"question": "Fly ${input.weight} kg?"}]} | keys)
    named: Row = {"workflow_definition_id": "heavy", "input": {"order": 1042, "customer": "c-7", "weight": 7}}
    first = s.post("/workflows", named)["workflow_id"]
    s.get("/workflows/approvals")
    s.queries("/workflows/approvals", "limit=0", "limit=101", "after=x")
    s.queries("/workflows", "business_key=1042", "business_key=7", "business_key=", "step=ask")
    s.variants("POST", "/workflows", named, ("business_key", []), ("data_subject", ""))

    s.note("deletion")
    s.call("DELETE", f"/workflows/{first}")
    s.post(f"/workflows/{first}/steps/ask/decide", {"decision": "approve"})
    s.settle()
    for _ in range(2):
        s.call("DELETE", f"/workflows/{first}")

    s.note("export and erasure")
    person: Row = {"data_subject": "c-7"}
    second = s.post("/workflows", named | {"business_key": "A-2"})["workflow_id"]
    s.post("/events", {"event": "moved", "id": "e1", "data": {"street": "Via Roma"}} | person)
    s.post("/workflows/export", person)
    s.post("/workflows/erase", person | {"dry_run": True})
    s.post(f"/workflows/{second}/cancel")
    s.settle()
    s.post("/workflows/erase", person)
    s.stored("workflows", "workflow_log", "events", "approvals")
    s.variants("POST", "/workflows/export", person, ("data_subject", ""), ("after", "x"))
    s.variants("POST", "/workflows/erase", person, ("data_subject", None), ("dryrun", True))


def test_operations(s: Scenario) -> None:
    await_checks(s)
    s.get("//health")
    s.get("//ready")
    for path in ("//openapi.json", "/workflows/openapi.json"):
        record_document(s, path)
    record_protocol_errors(s, "/workflows", {"name": "one", "steps": [CALL]})
    s.post("/workflows", {"name": "deep", "steps": [CALL], "input": Raw("[" * 200 + "]" * 200)})
    s.post("/workflows", {"name": "one", "steps": [CALL]})
    s.settle()
    record_metrics(s, "//metrics", 'status="completed"} 1')


@pytest.mark.closed
def test_keys(s: Scenario) -> None:
    s.get("/workflows")
    s.act_as("admin", "north")
    s.put("/services/pay", {"url": s.url("/pay")})
    s.post(
        DEFINITIONS,
        {
            "id": "ask",
            "steps": [TASK, TASK | {"id": "sign", "role": "customer"}, TASK | {"id": "boss", "role": "admin"}],
        },
    )
    path = f"/workflows/{s.post('/workflows', {'workflow_definition_id': 'ask'})['workflow_id']}"
    approve = {"decision": "approve"}
    s.act_as("admin")
    for read in ("/workflows", "/services", DEFINITIONS, path):
        s.get(read)
    s.post(f"{path}/cancel")
    s.post(f"{path}/retry")
    s.act_as("customer", "north")
    s.get(path)
    for step in ("ask", "nothing", "sign"):
        s.post(f"{path}/steps/{step}/decide", approve)
    s.act_as("workflow-step", "north")
    for step in ("boss", "ask"):
        s.post(f"{path}/steps/{step}/decide", approve)
    s.get(path)
    s.stored()


@pytest.mark.settings(FOR_RESTORE="1")
def test_backup_and_restore(s: Scenario) -> None:
    record_backup_and_restore(s)
