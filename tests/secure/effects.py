"""Every route of every server that may change something, with parts that it does not know."""

import re
from typing import Any

from installation import Installation
from one_process import PATIENCE_SEC, wait_for

# Written from docs/reference/api.md, not from the code. A route that matches none is an ordinary change.
BULK = (
    r"\w+ /(zones|ring|ring/change|damage/rescue)|DELETE (/fleet/out-of-service|/kv|.*/tenants/x|.*recurse)"
    r"|PUT /fleet/kind"
    r"|POST .*/(erase|cleanup|replay|bulk/cancel|distribution/x/cancel)"
)
# A misspelt `overlap_sec` would change how long the old secret is valid.
STRICT_QUERY = "POST /keys/x/rotate"
SESSION = "00000000-0000-0000-0000-000000000000"
STOP = r"PUT .*/out-of-service"
READ = r"POST .*/(export|validate|bulk/status|snapshot|scenarios/run)"
# It changes nothing, but takes the body of `PUT /ring`, and rejects it alike.
STRICT_BODY = "POST /ring/preview"
# Messages between our own servers, an empty key, and the parts of Consul's API that only return an error.
EXEMPT = r"GET .*|\w+ (/internal/.*|/kv/|/v1/x)"
# A value of Consul is any bytes, and `/chaos/kv` responds 404 before it reads its body.
WITHOUT_FIELDS = r"PUT /v1/kv/.*|POST /chaos/kv"

# The query and body of routes that look for unknown names only in an otherwise valid request.
VALID: dict[str, tuple[str, dict[str, object]]] = {
    r"PUT /zones": ("", {"no_fly": []}),
    r"PUT /fleet/kind": ("", {"kind": "demo"}),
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


def call(system: Installation, server: str, line: str, *rest: object) -> Any:
    """Repeats a request that gets 503, as it does while a busy machine delays the check of its key."""

    def attempt() -> Any:
        response = system.call(server, line, system.admin, *rest)
        return response.status != 503 and response

    response = wait_for(attempt, PATIENCE_SEC)
    assert response, f"{server} stays unavailable for {line}"
    return response


def is_rejected(system: Installation, server: str, route: str, place: str, name: str) -> bool:
    query, fields = next((valid for pattern, valid in VALID.items() if re.fullmatch(pattern, route)), ("", {}))
    line = f"{route}{'&' if '?' in route else '?'}{query}&{name if place == 'query' else ''}"
    line = re.sub(r"(/v1/session/\w+)/x", rf"\1/{SESSION}", line)
    fields = fields | ({name: True} if place == "body" else {})
    body = [fields] if route.endswith("/txn") else fields
    response = call(system, server, line, body, {name: "1"} if place == "header" else {})
    detail = response.body.get("detail", "") if isinstance(response.body, dict) else str(response.body)
    return response.status in (400, 422) and name.lower() in detail.lower()


def cases(route: str) -> list[tuple[str, str, bool]]:
    """The place and name of an unknown part, and whether the route must reject it."""
    if re.fullmatch(f"{STOP}|{READ}", route):
        return [(place, name, False) for place, name in RESTRICTIONS + OTHERS]
    if route == STRICT_BODY:
        return [(place, name, place == "body") for place, name in RESTRICTIONS + OTHERS]
    if re.fullmatch(BULK, route):
        return [(place, name, True) for place, name in RESTRICTIONS + OTHERS]
    has_fields = not re.fullmatch(WITHOUT_FIELDS, route)
    rejected = [(place, name, True) for place, name in RESTRICTIONS if has_fields or place != "body"]
    return [*rejected, ("query", "colour", route == STRICT_QUERY)]


def check_routes(checks: Any, system: Installation) -> None:
    for server in ("gateway", "kvfront", "consul", "kvstore_a", "distributor", "workflow", "dispatcher", "drone"):
        table = call(system, server, "GET /rights").body["items"]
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
    stop = call(system, "gateway", "GET /fleet/out-of-service").body
    checks.check("the fleet was stopped, and not resumed", stop["out_of_service"] is not None, stop)


def check_tenant(checks: Any, system: Installation) -> None:
    shown = call(system, "distributor", "GET /api/v1/tenants/y").body
    bodies = [{"status": "suspended", "colour": 1}, {"status": "active", "colour": 1}, shown]
    got = [call(system, "distributor", "PATCH /api/v1/tenants/y", body).status for body in bodies]
    checks.check("resuming a tenant rejects an unknown field, but not what GET returns", got == [200, 400, 200], got)
