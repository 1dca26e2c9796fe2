"""One tenant learns nothing of another's orders, through any service."""

from installation import ORDER, PATIENCE_SEC, Receiver, chunks, wait_for


def order_while_open(checks, system):
    """Returns the id of an order from before the switch."""
    placed = system.order("meant for a proxy", "from-before")
    checks.check("an open installation ignores Authorization, and stores no tenant", placed.status == 201 and "tenant" not in placed.body, placed)
    checks.check("it has no keys, and says why", "SECURE=1" in system.call("lb", "GET /keys").body["detail"])
    return placed.body["id"]


def check_orders(checks, system, old_order):
    a, b, default = (system.key("customer", tenant=tenant) for tenant in ("a", "b", "default"))
    repeated, changed = system.order(a, "from-before"), system.order(b, "from-before", ORDER | {"weight": 2})
    checks.check("an order from before the switch does not fly twice", (repeated.status, repeated.body["id"]) == (200, old_order), repeated)
    checks.check("its idempotency key is free for other orders", changed.status == 201, changed)

    system.stop(["dispatcher"])
    early = system.order(a).body["id"]
    with system.open("lb", "GET /events", b) as events:
        placed = [system.order(key, "same", ORDER | {"tenant": "a"}) for key in (default, a, b)]
        of_default, of_a, of_b = (answer.body["id"] for answer in placed)
        heard, sent = "", chunks(events)
        while of_b not in heard:
            heard += next(sent).decode(errors="replace")
    got = [(answer.status, answer.body.get("tenant")) for answer in placed]
    checks.check("the same idempotency key and body make an order for each tenant", got == [(201, None), (201, "a"), (201, "b")], got)
    checks.check("and each repeats only its own", [system.order(key, "same").body["id"] for key in (default, a, b)] == [of_default, of_a, of_b])
    checks.check("b's events have no other orders and no fleet", not any(text in heard for text in (early, of_a, of_default, "battery")), heard)
    for line in ("GET /deliveries/{}", "GET /deliveries/{}/route", "DELETE /deliveries/{}"):
        got = [system.call("lb", line.format(order), b)[:2] for order in (of_a, of_default, "none")]
        checks.check(f"for b, {line.format('ID')} of others is like that of no order", got[0] == got[1] == got[2] and got[0][0] == 404, got)
    for query in ("", "?status=pending", "?limit=1", "?after=f"):
        items = system.call("lb", f"GET /deliveries{query}", b).body["items"]
        checks.check(f"b's list{query} has only its own", {item.get("tenant") for item in items} == {"b"}, items)
    named = [system.order(key, "named", ORDER | {"reference": "A-1"}).body["id"] for key in (a, default, b)]
    got = [[item["id"] for item in system.call("lb", "GET /deliveries?reference=A-1", key).body["items"]] for key in (a, default, b, system.admin)]
    checks.check("a reference finds each tenant's own order, and all of them for staff", got == [*([order] for order in named), named[::-1]], got)
    got = [
        system.call("lb", f"DELETE /deliveries/{order}", key).status
        for order, key in ((of_a, system.key("customer", "viewer", tenant="b")), (of_b, b), (early, system.key("operator")))
    ]
    checks.check("only an order's customer and operators cancel it", got == [403, 200, 200], got)
    system.call("kvfront", "PUT /kv/drone:carrier", system.admin, {"value": {"current_delivery": of_a}})
    got = [system.call("lb", "GET /drones/carrier", key).status for key in (a, b)]
    checks.check("a customer follows only the drone with its order", got == [200, 404], got)
    system.call("kvfront", "DELETE /kv/drone:carrier", system.admin)
    for name, order in {"thief": of_a, "vandal": "x" * 2000}.items():
        record = {"id": name, "type": "heavy", "status": "busy", "battery": 0, "speed": 0.1, "pos": ORDER["origin"], "current_delivery": order}
        assert system.call("kvfront", f"PUT /kv/drone:{name}", system.key(f"drone:{name}"), {"value": record}).status == 200
    system.start(["dispatcher"])
    checks.check("a's order is delivered, and stays a's", system.is_delivered(a, of_a))
    checks.check("a drone cannot take it by writing its own record", "thief" not in str(system.call("lb", f"GET /deliveries/{of_a}", a).body))
    is_freed = lambda: system.call("lb", "GET /drones/vandal", system.admin).body["status"] != "busy"  # noqa: E731
    checks.check("one that names an impossible order is freed, and stops nobody", wait_for(is_freed, PATIENCE_SEC))


def run_workflow(system, key, action="POST deliveries"):
    """Runs a workflow with one call of the gateway. Returns its id once it has completed."""
    document = {"id": action.split()[0].lower(), "steps": [{"id": "place", "service": "gateway", "action": action, "parameters": ORDER}]}
    started = system.call("lb", "POST /api/v1/workflows", key, document).body["workflow_id"]
    status = lambda: system.call("lb", f"GET /api/v1/workflows/{started}/status", key).body["status"]  # noqa: E731
    return wait_for(lambda: status() == "completed", PATIENCE_SEC) and started


def check_services(checks, system):
    keys = {tenant: system.key("customer", "operator", tenant=tenant) for tenant in "cd"}
    receiver = system.enter_context(Receiver())
    heard = lambda path: "".join(headers + body for at, headers, body in receiver.requests if at == path)  # noqa: E731
    destinations = {}
    for tenant, key in keys.items():
        destination = {"name": "shop", "protocol": "REST", "configuration": {"endpoint": f"{receiver.url}/{tenant}", "events": ["delivery_*"]}}
        destinations[tenant] = system.call("lb", "POST /api/v1/destinations/register", key, destination).body["destination_id"]
    workflow = run_workflow(system, keys["c"])
    own = system.call("lb", "GET /deliveries", system.key("customer", tenant="c")).body["items"]
    checks.check("a workflow orders for its tenant", workflow and len(own) == 1, own)
    of_c, of_d = own[0]["id"], system.order(keys["d"]).body["id"]
    arrived = wait_for(lambda: of_c in heard("/c") and of_d in heard("/d"), PATIENCE_SEC)
    checks.check("webhooks tell each tenant only of its own orders", arrived and of_c not in heard("/d") and of_d not in heard("/c"))

    channel = {"channels": ["API_WEBHOOK"], "notification_settings": {"API_WEBHOOK": f"{receiver.url}/report"}}
    subscription = {"subscription_id": "s", "subscriber_id": "d", "report_types": ["SCHEDULED_REPORT"], "delivery_preferences": channel}
    subscribed = system.call("lb", "POST /api/v1/reporting/subscribe", keys["d"], subscription)
    system.call("lb", "POST /api/v1/reporting/deliver", keys["d"], {"subscription_id": "s", "report_type": "SCHEDULED_REPORT"})
    report = subscribed.status == 201 and wait_for(lambda: heard("/report"), PATIENCE_SEC)
    checks.check("so do reports", report and of_d in report and of_c not in report, (subscribed, report))

    submission = {"data_type": "note", "payload": {}, "destinations": [{"name": "shop"}]}
    submitted = system.call("lb", "POST /api/v1/distribution/submit", keys["c"], submission | {"tenant_id": "c"})
    got = [
        system.call("lb", "POST /api/v1/distribution/submit", keys["d"], submission | {"tenant_id": "c"}).status,
        system.call("lb", "POST /api/v1/distribution/bulk-submit", keys["d"], {"tenant_id": "c", "distributions": [submission]}).status,
    ]
    checks.check("tenant_id must be the key's", submitted.status == 202 and got == [403, 403], (submitted, got))
    ids = {"distribution": submitted.body.get("distribution_id"), "destinations": destinations["c"], "workflows": workflow}
    stranger, got = system.key("admin", tenant="d"), {}
    for server in ("distributor", "workflow"):
        for route in system.call(server, "GET /rights", system.admin).body["items"]:
            kind = route["path"].partition("/{id}")[0].removeprefix("/api/v1/")
            if "{id}" in route["path"] and kind in ids:
                line = f"{route['method']} {route['path'].format(id=ids[kind], step='place')}"
                body = {"distribution": {}, "destinations": {"from": "2026-01-01"}, "workflows": {"decision": "approve"}}[kind]
                got[line] = system.call(server, line, stranger, body).status
    checks.check(f"{len(got)} routes answer 404 for the things of another tenant", set(got.values()) == {404}, got)

    listed = str(system.call("lb", f"GET /api/v1/workflows/{run_workflow(system, keys['c'], 'GET deliveries')}", keys["c"]).body)
    checks.check("a workflow sees only its tenant's orders", of_c in listed and of_d not in listed, listed)
    change = lambda **fields: system.call("lb", f"PUT /api/v1/destinations/{destinations['c']}", keys["c"], {"configuration": fields}).status  # noqa: E731
    got = [change(headers={"X-Secret": "1"}), change(endpoint=receiver.url), change(endpoint=receiver.url, headers={})]
    checks.check("a webhook's headers do not follow it to a new endpoint", got == [200, 400, 200], got)
    greedy = system.key("customer", tenant="greedy")
    got = [system.call("lb", "POST /api/v1/destinations/register", greedy, destination | {"name": f"n{n}"}).status for n in range(101)]
    got.append(len(system.call("lb", "GET /api/v1/destinations/list", greedy).body["destinations"]))
    checks.check("a tenant has at most 100 destinations", got == [201] * 100 + [409, 100], got)
    streams = [system.open("distributor", "GET /api/v1/reporting/stream", greedy) for _ in range(17)]
    checks.check("and its key 16 streams", [stream.status for stream in streams] == [200] * 16 + [429])
    streams[0].close()
    checks.check("a closed one makes room", wait_for(lambda: system.call("lb", "GET /api/v1/reporting/stream", greedy).status == 200, PATIENCE_SEC))

    system.call("workflow", "PUT /api/v1/services/gateway", stranger, {"url": receiver.url})
    is_called = run_workflow(system, stranger)
    checks.check("a registered service gets no key, even under one of our names", is_called and "dd_" not in heard("/deliveries"))
