"""Every route of every server that may change something, with parts that it does not know."""

import re
from typing import Any

# Written from docs/reference/api.md, not from the code. A route that matches none is an ordinary change.
BULK = (
    r"\w+ /(zones|ring|ring/change|damage/rescue)|DELETE (/fleet/out-of-service|/kv|.*/tenants/x|.*recurse)"
    r"|POST .*/(erase|cleanup|replay|bulk/cancel|distribution/x/cancel)"
)
STOP = r"PUT .*/out-of-service"
READ = r"POST .*/(export|validate|bulk/status|snapshot|scenarios/run)"
# Messages between our own servers, an empty key, and the parts of Consul's API that only return an error.
EXEMPT = r"GET .*|\w+ (/internal/.*|/kv/|/v1/x)"
# A value of Consul is any bytes, and `/chaos/kv` responds 404 before it reads its body.
WITHOUT_FIELDS = r"PUT /v1/kv/.*|POST /chaos/kv"

# The query and body of routes that look for unknown names only in an otherwise valid request.
VALID: dict[str, tuple[str, dict[str, object]]] = {
    r"PUT /zones": ("", {"no_fly": []}),
    r"PUT /kv/.+": ("", {"value": 1}),
    r"POST /kv/cas": ("", {"key": "x", "old": 1, "new": 2}),
    r"POST /(kv/incr|damage/rescue)": ("", {"key": "x"}),
    r"POST /kv/batch": ("", {"ops": [{"op": "delete", "key": "x"}]}),
    r"POST /lock/renew/x": ("token=x", {}),
    r"DELETE /kv": ("prefix=x", {}),
}
# No route supports these spellings.
RESTRICTIONS = [
    *((place, name) for place in ("query", "body") for name in ("dryRun", "if_revision")),
    ("header", "if-unmodified-since"),
    ("header", "x-dry-run"),
]
OTHERS = [("query", "colour"), ("body", "colour")]


def is_rejected(system: Any, server: str, route: str, place: str, name: str) -> bool:
    query, fields = next((valid for pattern, valid in VALID.items() if re.fullmatch(pattern, route)), ("", {}))
    line = f"{route}{'&' if '?' in route else '?'}{query}&{name if place == 'query' else ''}"
    fields = fields | ({name: True} if place == "body" else {})
    body = [fields] if route.endswith("/txn") else fields
    response = system.call(server, line, system.admin, body, {name: "1"} if place == "header" else {})
    detail = response.body.get("detail", "") if isinstance(response.body, dict) else str(response.body)
    return response.status in (400, 422) and name.lower() in detail.lower()


def cases(route: str) -> list[tuple[str, str, bool]]:
    """The place and name of an unknown part, and whether the route must reject it."""
    if re.fullmatch(f"{STOP}|{READ}", route):
        return [(place, name, False) for place, name in RESTRICTIONS + OTHERS]
    if re.fullmatch(BULK, route):
        return [(place, name, True) for place, name in RESTRICTIONS + OTHERS]
    has_fields = not re.fullmatch(WITHOUT_FIELDS, route)
    rejected = [(place, name, True) for place, name in RESTRICTIONS if has_fields or place != "body"]
    return [*rejected, ("query", "colour", False)]


def check_routes(checks: Any, system: Any) -> None:
    for server in ("gateway", "kvfront", "consul", "kvstore_a", "distributor", "workflow", "dispatcher", "drone"):
        table = system.call(server, "GET /rights", system.admin).body["items"]
        routes = [f"{route['method']} {re.sub('{.*?}', 'x', route['path'])}" for route in table]
        routes += [f"{route}?recurse" for route in routes if route.startswith("DELETE /v1/kv")]
        routes = [route for route in routes if not re.fullmatch(EXEMPT, route)]
        wrong = [
            f"{route} with {name} in its {place}"
            for route in routes
            for place, name, expected in cases(route)
            if is_rejected(system, server, route, place, name) != expected
        ]
        checks.check(f"{server}: {len(routes)} routes reject exactly what they must not ignore", not wrong, wrong)
    stop = system.call("gateway", "GET /fleet/out-of-service", system.admin).body
    checks.check("the fleet was stopped, and not resumed", stop["out_of_service"] is not None, stop)


def check_tenant(checks: Any, system: Any) -> None:
    shown = system.call("distributor", "GET /api/v1/tenants/y", system.admin).body
    bodies = [{"status": "suspended", "colour": 1}, {"status": "active", "colour": 1}, shown]
    got = [system.call("distributor", "PATCH /api/v1/tenants/y", system.admin, body).status for body in bodies]
    checks.check("resuming a tenant rejects an unknown field, but not what GET returns", got == [200, 400, 200], got)
