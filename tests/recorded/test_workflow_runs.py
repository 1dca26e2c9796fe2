"""Workflows from their start to each of their ends."""

import hmac
import threading
from typing import Any

import pytest
from jsontext import AWKWARD, Raw
from peers import Reply
from processes import wait_for
from scenario import Row, Scenario

WITH_DISTRIBUTOR = pytest.mark.settings(SERVICES="shop=http://{peer}/shop,distributor=http://{peer}/distributor")


def call(name: str, *after: str, **fields: Any) -> Row:
    return {"id": name, "service": "shop", "action": name} | ({"depends_on": list(after)} if after else {}) | fields


def start(s: Scenario, *steps: Row, **fields: Any) -> str:
    """Returns the workflow's path."""
    return f"/workflows/{s.post('/workflows', {'name': 'test', 'steps': list(steps)} | fields)['workflow_id']}"


@WITH_DISTRIBUTOR
@pytest.mark.settings(PAY_TOKEN="t0ken")
def test_calls(s: Scenario) -> None:
    s.put("/services/pay", {"url": s.url("/pay"), "token_env": "PAY_TOKEN"})
    s.url("/shop/order", Reply(201, AWKWARD, {"x-warning": "mind the step"}))
    s.url("/pay/charge/1.10", Reply(200, "plain text"))
    s.url("/shop/empty", Reply(200, ""))
    s.url("/shop/broken", Reply(200, '{"a":'))
    s.url("/shop/poll", Reply(404, "not yet"), Reply(200, '{"ready":false}'), Reply(200, '{"ready":true}'))
    path = start(
        s,
        call("order", parameters={"all": "${input}", "fixed": Raw("2.50"), "text": "id ${workflow.id}"}),
        call("charge", "order", service="pay", action="put charge/${steps.order.result.z}", expect="result != ''"),
        call("empty", "charge", action="GET empty", parameters={"n": 1.5, "q": "a b&c", "none": None, "list": [1]}),
        call("broken", "empty", action="DELETE broken", timout="5s"),
        call("unneeded", "broken", condition="input.m.b < 1"),
        call("poll", "broken", action="GET poll", until="result.ready", every="100ms"),
        {"id": "pause", "type": "wait", "for": "10ms", "depends_on": ["poll"]},
        input=AWKWARD,
        version="2.0",
    )
    s.sent()
    s.get(f"{path}/status")
    s.get(path)
    for step in ("order", "empty", "poll", "pause", "nothing"):
        s.get(f"{path}/steps/{step}")
    s.stored()
    for action in (
        "cancel",
        "retry",
        "steps/order/retry",
        "steps/order/skip",
        "steps/nothing/skip",
        "steps/nothing/retry",
    ):
        s.post(f"{path}/{action}")
    s.post(f"{path}/steps/order/decide", {"decision": "approve"})


@WITH_DISTRIBUTOR
def test_failures(s: Scenario) -> None:
    s.url("/shop/ship", Reply(500, "first\0"), Reply(422, '{"why":"too heavy"}'))
    s.url("/shop/optional", Reply(400, "no"))
    release = threading.Event()
    s.url("/shop/refund", Reply(release=release))
    path = start(
        s,
        call("charge", compensate={"action": "refund", "parameters": {"of": "${result}"}}),
        call("note", "charge", compensate={"action": "never", "condition": "false"}),
        call("optional", "note", on_failure="continue"),
        call("ship", "optional", retry={"max_attempts": 2, "backoff": "fixed"}),
        call("thank", "ship"),
    )
    wait_for("the undo is under way", lambda: any(sent.path == "/shop/refund" for sent in s.peer.requests))
    s.get(f"{path}/status")
    s.get("/workflows?status=compensating")
    release.set()
    s.sent()
    s.get(path)
    s.stored("workflows", "events")
    s.post(f"{path}/steps/note/retry")
    s.post(f"{path}/retry")
    s.sent()
    s.get(f"{path}/status")
    s.stored("workflows")

    failing: list[tuple[Row, Row]] = [
        (call("check", expect="result.ok == false"), {}),
        (call("compute", parameters="${input.a + 'text'}"), {"input": {"a": 1}}),
        ({"id": "long", "type": "wait", "for": "1h"}, {"timeout": "50ms"}),
        ({"id": "never", "type": "event_wait", "event": "never", "timeout": "50ms"}, {}),
    ]
    for step, fields in failing:
        path = start(s, step, **fields)
        s.settle()
        s.get(path)


@WITH_DISTRIBUTOR
def test_decisions_about_failed_undos(s: Scenario) -> None:
    s.url("/shop/refund", Reply(400, "refused"), Reply(400, "refused again"))
    s.url("/shop/ship", Reply(400, "no"))
    path = start(s, call("charge", compensate={"action": "refund"}), call("ship", "charge"))
    s.sent()
    s.get(f"{path}/status")
    s.get("/workflows?status=needs_decision")
    s.get("/workflows?status=stuck")
    s.stored("workflows", "jobs")
    s.post(f"{path}/steps/charge/retry")
    s.sent()
    s.post(f"{path}/steps/charge/skip")
    s.sent()
    s.get(path)

    s.note("a call without a clear response is repeated before it is undone")
    s.url("/shop/unclear", Reply(504, "timeout"), Reply(503, "", {"retry-after": "600"}))
    path = start(s, call("unclear", retry={"max_attempts": 1}, compensate={"action": "undo"}))
    s.sent()
    s.get(path)
    s.stored("workflows", "jobs", "lanes")


@pytest.mark.settings(SERVICES="shop=http://{peer}/shop,distributor=http://{peer}/busy,slow=http://{peer}/slow")
def test_open_jobs(s: Scenario) -> None:
    """Each kind of job while it waits, because the next release has to read these rows."""
    pause = Reply(503, "later", {"retry-after": "1800"})
    s.url("/busy/distribution/submit", pause)
    s.url("/slow/order", pause)
    s.url("/shop/poll", Reply(404, "not yet"))
    for step in [
        call("order", service="slow", parameters="${input}", timeout="10m", retry={"backoff": "fixed"}),
        call("poll", action="GET poll", until="result.ready", every="1h", within="2h"),
        {"id": "pause", "type": "wait", "for": "1h"},
        {"id": "paid", "type": "event_wait", "event": "paid", "key": "${input.z}", "timeout": "2h"},
        {"id": "ask", "type": "human_task"},
    ]:
        path = start(s, step, input=AWKWARD, timeout="24h")
        s.sent()
        s.get(f"{path}/status")
    s.stored()

    s.note("the jobs of events, which end at once unless their lanes pause")
    s.post("/workflow-definitions", {"id": "thank", "trigger": {"event": "paid"}, "steps": [call("thank")]})
    for lane in ("start", "wake"):
        s.execute(f"INSERT INTO lanes VALUES ('{lane}', 1, 4102444800000)")
    s.post("/events", {"event": "paid", "id": "e1", "key": "1.10", "data": AWKWARD}, {"dronedispatch-chain": "1"})
    s.stored("jobs", "events", "events_taken", "event_waits")


@WITH_DISTRIBUTOR
def test_people(s: Scenario) -> None:
    steps = [
        {"id": "ask", "type": "human_task", "options": ["yes", "no"]},
        {"id": "ask_again", "type": "human_task", "depends_on": ["ask"]},
        {"id": "last", "type": "wait", "for": "1h", "depends_on": ["ask_again"]},
    ]
    path = start(s, *steps)
    s.sent()
    s.get(f"{path}/status")
    s.post(f"{path}/steps/ask_again/decide", {"decision": "approve"})
    s.post(f"{path}/steps/nothing/decide", {"decision": "approve"})
    s.malformed("POST", f"{path}/steps/ask/decide", {"decision": "maybe", "data": 1})
    s.post(f"{path}/steps/ask/decide", {"decision": "yes", "data": AWKWARD})
    s.post(f"{path}/steps/ask_again/decide", {"decision": "reject"})
    s.sent()
    s.get(path)
    s.post(f"{path}/steps/ask_again/retry")
    s.variants("POST", f"{path}/cancel", {}, ("reason", 7), ("reason", "r" * 1001), ("dry_run", True))
    s.post(f"{path}/cancel", Raw("{"))
    s.post(f"{path}/cancel", {"reason": "no longer needed", "by": "me"})
    s.sent()
    s.get(path)
    s.malformed("POST", f"{path}/cancel", {"reason": "again"})

    s.note("a race")
    first, second = ({"id": name, "type": "human_task"} for name in ("first", "second"))
    path = start(s, first, second, call("join", "first", "second", join="any"))
    s.post(f"{path}/steps/second/decide", {"decision": "approve"})
    s.settle()
    s.get(f"{path}/status")


def test_callbacks(s: Scenario) -> None:
    s.put("/services/workflow", {"url": f"http://{s.address}/api/v1"})
    secret = s.tables()["secrets"][0]["value"].encode()
    outcomes: list[Row] = [
        {"status": "completed", "result": AWKWARD, "error": "unused"},
        {"status": "failed", "error": "out of stock", "result": 1},
        {"status": "failed"},
        {"status": "completed"},
    ]
    for outcome in outcomes:
        s.url("/shop/print", Reply(202, ""))
        path = start(s, call("print", callback=True, timeout="1h"))
        name = f"{path.rpartition('/')[2]}.print.1"
        token = hmac.digest(secret, name.encode(), "sha256").hex()
        s.transcript.name(token, "token")
        s.sent()
        callback = f"/workflows/callbacks/{name}/{token}"
        if outcome is outcomes[0]:
            s.stored("jobs", "workflows")
        s.post(callback, outcome)
        s.get(path)
    s.post(f"/workflows/callbacks/{name}/00", {"status": "completed"})
    s.post(callback, {"status": "running"})
    s.malformed("POST", callback, {"status": "failed", "result": 1, "error": "late"})


def test_events(s: Scenario) -> None:
    wait = {"id": "paid", "type": "event_wait", "event": "paid", "key": "A-1"}
    path = start(s, wait, wait | {"id": "any", "key": None, "depends_on": ["paid"]})
    s.post("/events", {"event": "paid", "key": 7, "id": "early"})
    event = {"id": "e1", "event": "paid", "key": "A-1", "data": AWKWARD}
    s.post("/events", event)
    s.post("/events", event)
    s.post("/events", event | {"data": 1})
    s.settle()
    s.get(path)

    s.note("triggers")
    trigger = {"event": "delivery_failed", "condition": "input.data.weight + 1 > 5"}
    s.post(
        "/workflow-definitions", {"id": "sorry", "trigger": trigger, "steps": [call("sorry", parameters="${input}")]}
    )
    after = {"event": "workflow_completed", "condition": "input.data.workflow == 'sorry'"}
    s.post("/workflow-definitions", {"id": "after", "trigger": after, "steps": [call("after", parameters="${input}")]})
    for number, weight in enumerate([6, 1, "heavy"]):
        webhook = {
            "type": "delivery_failed",
            "timestamp": "2020-03-01T00:00:00Z",
            "data": {"id": "o1", "weight": weight},
        }
        s.post("/events", webhook, {"webhook-id": f"w{number}", "dronedispatch-chain": "1"})
        s.sent()
    s.get("/workflow-definitions/sorry/triggers")
    s.get("/workflow-definitions/nothing/triggers")
    for item in s.get("/workflows?limit=3")["items"]:
        s.get(f"/workflows/{item['workflow_id']}")
    s.post("/events", {"event": "bare", "type": "other"})
    s.stored("workflows", "events", "events_taken", "event_waits", "chains", "workflow_definitions")
    s.malformed("POST", "/events", {"id": "e2", "event": "other", "key": "k", "data": 1, "timestamp": "ignored"})
    s.variants("POST", "/events", event, ("id", ""), ("event", "a\nb"), ("key", "k" * 300), ("key", {}), ("type", 7))


def test_chains(s: Scenario) -> None:
    s.put("/services/workflow", {"url": f"http://{s.address}/api/v1"})
    again = {"workflow_definition_id": "loop", "input": {"left": "${input.left - 1}"}}
    step = call("again", service="workflow", action="workflows", parameters=again, condition="input.left > 0")
    s.post("/workflow-definitions", {"id": "loop", "steps": [step]})
    s.post("/workflows", {"workflow_definition_id": "loop", "input": {"left": 2}})
    s.settle()
    s.get("/workflows")
    s.stored("chains")
    s.post("/workflows", {"workflow_definition_id": "loop"}, {"dronedispatch-chain": "0.first.last" + ".0123abcd" * 20})
