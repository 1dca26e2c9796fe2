"""Submissions, batches, rules, and the lists and figures about them."""

import threading

from distributing import BULK, CALLBACK_SECRET, LONG_AGO, RULES, SUBMIT, register, submission, submit, submit_batch
from jsontext import AWKWARD, Raw
from peers import Reply
from processes import wait_for
from scenario import Row, Scenario


def complete(s: Scenario) -> Row:
    once = {"name": "once", "protocol": "REST", "endpoint": s.url("/once"), "method": "PATCH", "headers": {"X-A": "1"}}
    return {
        "tenant_id": "label",
        "data_type": "invoice",
        "priority": "critical",
        "payload": AWKWARD,
        "destinations": [once],
        "metadata": {"data_subject": "anna"},
        "options": {
            "callback_url": s.url("/callback"),
            "timeout_seconds": 3600,
            "max_retries": 0,
            "idempotency_key": "k",
        },
    }


def test_submissions(s: Scenario) -> None:
    s.get(CALLBACK_SECRET)
    register(s, "shop", s.url("/shop"), "invoice")
    sent = submit(s, complete(s), {"dronedispatch-chain": "1"})
    s.sent()
    s.get(f"{sent}/status")
    s.get(f"{sent}/attempts")
    s.note("a key counts once")
    s.post(SUBMIT, complete(s))
    s.post(SUBMIT, complete(s) | {"payload": 2})
    s.post(SUBMIT, complete(s), {"idempotency-key": "other"})
    for body in (submission(payload=None), submission(payload=None) | {"destinations": []}):
        s.post(SUBMIT, body, {"idempotency-key": "in-header"})
    s.sent()
    s.note("nobody wants it")
    sent = submit(s, {"data_type": "unwanted", "priority": "low", "payload": "text"})
    s.get(f"{sent}/status")
    s.get(f"{sent}/attempts")
    s.note("a webhook that has passed three others")
    sent = submit(s, submission("shop"), {"dronedispatch-chain": "3"})
    s.sent()
    s.get(f"{sent}/status")
    s.stored()


def test_statuses(s: Scenario) -> None:
    s.get(CALLBACK_SECRET)
    s.get("/distribution/list")
    s.get("/distribution/stats")
    release = threading.Event()
    register(s, "shop", s.url("/shop", Reply(release=release)))
    register(s, "broken", s.url("/broken", Reply(500, "first\0"), Reply(400, "second")))
    register(s, "closed", s.url("/closed"), status="maintenance")
    done = submit(s, submission("shop"))
    wait_for("it is under way", lambda: s.peer.requests)
    s.get(f"{done}/status")
    s.post(f"{done}/cancel")
    release.set()
    s.sent()
    s.post(f"{done}/replay")

    failed = submit(s, submission("shop", "broken", max_retries=1) | {"tenant_id": "label", "data_type": "letter"})
    s.sent()
    s.get(f"{failed}/status")
    cancelled = submit(s, submission("closed", callback_url=s.url("/callback")))
    s.settle()
    s.get(f"{cancelled}/status")
    pending = submit(s, submission("closed") | {"priority": "high"})
    s.get(f"{pending}/status")
    s.post(f"{cancelled}/cancel")
    s.sent()
    s.get(f"{cancelled}/status")
    expired = submit(s, submission("closed", timeout_seconds=1))
    s.settle()
    s.get(f"{expired}/status")

    s.get("/distribution/list")
    s.get("/distribution/stats?hours=720")
    for status in ("pending", "processing", "completed", "failed", "cancelled"):
        s.get(f"/distribution/list?status={status}&limit=1")
    for query in (
        "tenant_id=label",
        "data_type=invoice&offset=3",
        f"from_date={LONG_AGO}&to_date=2020-03-02T00:00:00Z",
    ):
        s.get(f"/distribution/list?{query}")
    s.stored("distribution_jobs", "distribution_deliveries", "jobs", "lanes")
    s.post(f"{failed}/replay")
    s.sent()
    s.get(f"{failed}/status")
    s.get("/distribution/audit?limit=4&offset=0")
    s.get(f"/distribution/audit?limit=1&offset=6&from_date={LONG_AGO}")
    s.get(f"/distribution/audit?to_date={LONG_AGO}")
    for method, action in [("GET", "status"), ("GET", "attempts"), ("POST", "cancel"), ("POST", "replay")]:
        s.call(method, f"/distribution/nothing/{action}")


def test_batches(s: Scenario) -> None:
    s.get(CALLBACK_SECRET)
    register(s, "shop", s.url("/shop"))
    register(s, "broken", s.url("/broken", Reply(500)))
    register(s, "closed", s.url("/closed"), status="maintenance")
    body = {
        "distributions": [submission("shop", payload=AWKWARD), submission() | {"tenant_id": "own"}],
        "tenant_id": "all",
    }
    batch = submit_batch(s, body, {"idempotency-key": "k"})
    s.sent()
    s.get(batch)
    s.post(BULK, body | {"options": {"idempotency_key": "k"}})
    s.post(BULK, body | {"options": {"idempotency_key": "k", "fail_fast": False}})

    s.note("the first failure cancels the rest")
    options = {"parallel_execution": False, "fail_fast": True, "callback_url": s.url("/callback")}
    batch = submit_batch(
        s, {"distributions": [submission("broken", max_retries=0), submission("shop")], "options": options}
    )
    s.sent()
    s.get(batch)

    s.note("one after the other")
    batch = submit_batch(
        s, {"distributions": [submission("closed"), submission("shop")], "options": {"parallel_execution": False}}
    )
    s.stored()
    first = s.get(batch)["distributions"][0]["distribution_id"]
    s.post(f"/distribution/{first}/cancel")
    s.sent()
    s.get(batch)
    s.get("/distribution/batch/nothing/status")


def test_rules(s: Scenario) -> None:
    s.get(RULES)
    register(s, "shop", s.url("/shop"), "invoice", "noise")
    extra = register(s, "extra", s.url("/extra"))
    rule = {
        "name": "route",
        "description": "Large ones",
        "priority": -5,
        "enabled": True,
        "conditions": {"events": ["inv*"], "when": "data.z > 1"},
        "actions": {"destinations": ["extra"], "priority": "high", "template": {"sum": "${data.z}", "fixed": AWKWARD}},
    }
    s.post(RULES, rule)
    s.post(RULES, {"name": "quiet", "priority": 9, "conditions": {"events": ["noise"]}, "actions": {"drop": True}})
    s.post(RULES, {"name": "off", "enabled": False, "actions": {"drop": True, "template": "{{ data }}"}})
    s.post(RULES, rule)
    s.put(RULES, rule | {"name": "nothing"})
    s.get(f"{submit(s, {'data_type': 'noise', 'payload': 1})}/status")
    sent = submit(s, submission(payload=AWKWARD))
    s.sent()
    s.get(f"{sent}/status")
    s.note("warnings of an evaluation are stored")
    s.put(extra, {"status": "deprecated"})
    submit(s, submission(payload={"z": "many"}))
    s.sent()
    s.get(RULES)
    s.stored("distribution_rules", "distribution_payloads")
    s.put(RULES, {"name": "route", "actions": {"priority": "low"}})
    s.get(RULES)
    s.stored("distribution_rules", "audit_log")

    s.put(extra, {"status": "active"})
    s.malformed("PUT", RULES, rule, "template")
    s.variants(
        "PUT",
        RULES,
        rule,
        ("name", ""),
        ("description", "d" * 2049),
        ("priority", 2**31),
        ("priority", 1.0),
        ("condition", {}),
        ("disabled", True),
        ("conditions.when", "data.z >"),
        ("conditions.when", "weight > 1"),
        ("conditions.events", ["delivery_done"]),
        ("actions", {}),
        ("actions.drop", "yes"),
        ("actions.priority", "urgent"),
        ("actions.destinations", ["nobody"]),
        ("actions.destinations", ["extra"] * 101),
        ("actions.template", "${"),
        ("actions.template", "t" * 16_384),
    )
    s.put(RULES, {"name": "route", "actions": {"drop": True}})


def test_privacy(s: Scenario) -> None:
    register(s, "shop", s.url("/shop", Reply(body="thanks, Anna")))
    register(s, "closed", s.url("/closed"), status="maintenance")
    anna = {"data_subject": "anna"}
    first = submit(s, submission("shop", payload=AWKWARD) | {"metadata": anna})
    s.settle()
    for payload in (None, Raw("[" * 200 + "]" * 200)):
        submit(s, submission("closed", payload=payload) | {"metadata": anna})
        s.settle()
    s.post("/distribution/export", anna)
    s.post("/distribution/export", anna | {"after": first.rpartition("/")[2]})
    s.post("/distribution/erase", anna | {"after": "anything"})
    s.post("/distribution/erase", anna | {"dry_run": True})
    s.post("/distribution/erase", anna)
    s.post("/distribution/erase", anna)
    s.post("/distribution/export", anna)
    s.get(f"{first}/attempts")
    s.stored()
    for path in ("/distribution/export", "/distribution/erase"):
        s.malformed("POST", path, anna | {"after": ""})
        s.variants("POST", path, anna, ("data_subject", ""))


def test_invalid_submissions(s: Scenario) -> None:
    register(s, "shop", s.url("/shop"))
    body = complete(s)
    del body["options"]["idempotency_key"]
    s.malformed("POST", SUBMIT, body)
    s.variants(
        "POST",
        SUBMIT,
        body,
        *(("data_type", label) for label in ("", "a\nb", "t" * 51)),
        ("tenant_id", ""),
        ("priority", "urgent"),
        ("metadata.data_subject", ""),
        ("destinations", [{"name": "shop"}] * 2),
        ("destinations", [{"name": "shop"}] * 101),
        ("destinations", [{"name": "shop", "protocol": "S3", "method": "PUT", "headers": {"a": "b"}}]),
        ("destinations.0.name", "a b"),
        *(("destinations.0.protocol", protocol) for protocol in ("FAX", "EMAIL", "AMQP", "S3", "SFTP")),
        ("destinations.0.method", "GET"),
        ("options.callback_url", "nowhere"),
        *(("options.timeout_seconds", seconds) for seconds in (0, -1, 1.5, 2_592_001)),
        ("options.max_retries", 101),
        *(("options.idempotency_key", key) for key in ("", 7, None)),
    )
    s.variants("POST", SUBMIT, submission(), ("to", "shop"), ("destination", []), ("metadata", {"to": "anna"}))
    s.attempt("a field twice", "POST", SUBMIT, Raw('{"data_type":"a","data_type":"b","payload":1}'))

    options = {"parallel_execution": True, "fail_fast": False, "callback_url": s.url("/callback")}
    batch = {"tenant_id": "label", "distributions": [submission("shop")], "options": options}
    s.malformed("POST", BULK, batch, "destinations")
    s.variants(
        "POST",
        BULK,
        batch,
        ("tenant_id", ""),
        ("distributions", []),
        ("distributions.0.destinations", [{"name": "nobody"}]),
        ("distributions.0.options", {"idempotency_key": "k"}),
        ("options.callback_url", "nowhere"),
        ("options.idempotency_key", ""),
    )
    paging = ("limit=0", "limit=1001", "limit=many", "limit=", "offset=-1", "from_date=yesterday", "to_date=2020-03-01")
    inverted = f"from_date={LONG_AGO}&to_date=2019-01-01T00:00:00Z"
    s.queries("/distribution/list", *paging, inverted, "status=success", "status=", "state=failed", "limit=0&status=x")
    s.queries("/distribution/audit", *paging, inverted, "data_type=invoice", "limit=0&from_date=x")
    s.queries("/distribution/stats", "hours=0", "hours=721", "hours=1.5", "days=1")
    s.queries(RULES, "name=route")


def test_workflow_progress(s: Scenario) -> None:
    path = "/distribution/workflow-progress"
    data = {"id": "w1", "workflow": "patrol", "step": "fly", "sequence": 2000}
    event = {"type": "workflow_step_completed", "timestamp_ms": 4_102_444_800_000, "data": data, "chain": "1"}

    def subscribe(name: str, events: list[str]) -> None:
        configuration = {"endpoint": s.url(f"/{name}"), "events": events}
        s.post("/destinations/register", {"name": name, "protocol": "REST", "configuration": configuration})

    s.note("general wildcards do not subscribe, and nothing is stored for them")
    subscribe("all", ["*", "workflow_*"])
    s.post(path, {"events": [event]})
    s.stored("distribution_batches", "distribution_jobs")

    s.note("a subscriber gets the events that it names, once")
    subscribe("steps", ["workflow_step_*"])
    for _ in range(2):
        s.post(path, {"events": [event | {"type": "workflow_started"}, event]})
    assert [request.path for request in s.sent()] == ["/steps"]
    s.post(path, {"events": [event | {"type": "invoice"}]})
    s.post(path, {"events": [event | {"data_subject": ""}]})
