"""Every route of every server, with every role."""

import concurrent.futures
import re

from installation import PATIENCE_SEC, wait_for

ROLES = {"customer": "customer", "viewer": "viewer", "operator": "operator", "drone": "drone:x", "kv": "kv:x", "reader": "kv-read:x", "metrics": "metrics", "admin": "admin"}
PUBLIC, NOBODY, ANY = "public", "nobody", " ".join(ROLES)
STAFF = "viewer operator"

# Who passes besides admin; the first pattern that fits counts. This is written from docs/operations/security.md, not from the code.
# Each part of a path is tried as `x`, which the role kv:x may use and the role drone:x may not.
COMMON = [
    (r"GET (/api/v1(/workflows)?)?/(health|ready|health/live|health/ready|openapi.json)|POST /session", PUBLIC),
    (r"GET (/api/v1)?/(metrics|health/detailed)", "metrics"),
    (r"(GET|DELETE) /session", ANY),
    (r"\w+ /keys.*|GET /audit|GET /rights", ""),
    (r"\w+ /api/v1/(distribution|workflows)/backup.*", ""),
]
TABLES = {
    "gateway": [
        (r"GET /(|dashboard.*|track/x|docs)", PUBLIC),
        (r"GET /(zones|deliveries/x|deliveries/x/route|drones/x)", f"customer drone {STAFF}"),
        (r"GET /(deliveries|events)", f"customer {STAFF}"),
        (r"POST /deliveries", "customer"),
        (r"POST /drones/x/report", "drone"),
        (r"DELETE /drones/x", "operator"),
        (r"DELETE /deliveries/x", "customer operator"),
        (r"GET /zones/status", STAFF),
        (r"(PUT|DELETE) /zones", ""),
        (r"GET /(drones|stats|slo|playback|cluster.*|chaos)", STAFF),
        (r"GET /alerts(/x)?", STAFF),
        (r"GET /scenarios|POST /scenarios/run", STAFF),
        (r"POST /alerts/x/acknowledge", "operator"),
        (r"POST /chaos/(x/x|kv)", "operator"),
        (r"GET /((fleet|drones/x)/out-of-service|deliveries/x/assignment)", STAFF),
        (r"GET /fleet/kind", STAFF),
        (r"PUT /fleet/kind", "operator"),
        (r"(PUT|DELETE) /deliveries/x/assignment", "operator"),
        (r"(PUT|DELETE) /(fleet|drones/x)/out-of-service|(POST|DELETE) /drones/x/recall|POST /deliveries/x/end", "operator"),
    ],
    "kvfront": [
        (r"GET /(cluster|ring|ring/change)", STAFF),
        (r"PUT /ring|POST /ring/preview|DELETE /ring/change|GET /damage|POST /damage/rescue", ""),
        (r"(GET|PUT|DELETE) /kv/(cas|incr|batch)", ""),
        (r"GET /lock/(acquire|release|renew)/x", ""),  # reads a lock named `acquire/x`, outside the prefix
        (r"GET /(count|export|kv|kv/.+|lock/.+|locks|locks/watch|explain/x|watch)|POST /kv/batch", "kv reader"),  # the batch only reads
        (r"\w+ /(kv|lock)/", "kv reader drone"),  # refused as an empty key
        (r"\w+ /(kv|kv/.+|lock/.+)", "kv"),
    ],
    "kvstore_a": [(r"GET /ready/voting", PUBLIC), (r"POST /internal/.*", NOBODY), (r"\w+ /(kv|lock|status).*", "")],
    "distributor": [
        (r"GET /api/v1/(tenants|event-types).*", f"customer {STAFF}"),
        (r"\w+ /api/v1/tenants/x", NOBODY),  # only admins of the tenant `default`
        (r"GET /api/v1/data-types.*", STAFF),
        (r"\w+ /api/v1/data-types.*", "operator"),
        (r"GET /api/v1/distribution/without-creator", STAFF),
        (r"GET /api/v1/distribution/callback-secret", "operator"),
        (r"GET /api/v1/(distribution|destinations|reporting)/.*", f"customer {STAFF}"),
        (r"POST /api/v1/distribution/(export|erase)", ""),
        (r"GET /api/v1/messages.*", f"customer {STAFF}"),
        (r"POST /api/v1/messages/x/(resend|cancel)", "customer operator"),
        (r"\w+ /api/v1/distribution/.*|POST /api/v1/reporting/files", "operator"),
        (r"\w+ /api/v1/(destinations|reporting)/.*", "customer operator"),
    ],
    "workflow": [
        (r"POST /api/v1/workflows/callbacks/x/x|GET /api/v1/workflows/schema.json", PUBLIC),
        (r"GET /api/v1/.*|POST /api/v1/workflows/(bulk/status|validate)", STAFF),
        (r"POST .*/decide", "customer operator"),
        (r"\w+ .*/(workflow-definitions.*|services/x|cleanup|webhooks|export|erase)|DELETE /api/v1/workflows/x", ""),
        (r"POST /api/v1/(workflows.*|events)", "operator"),
    ],
    "dispatcher": [],
    "drone": [],
    "lb": [],
}
# The KV checks keys once it has understood the request.
KV_BODY = {"value": 1, "key": "x", "old": None, "new": 1, "ops": [{"op": "get", "key": "x"}]}
FOREIGN_PAGE = {"Origin": "https://foreign.example", "Sec-Fetch-Site": "cross-site"}


def routes_of(system, server):
    """The server's own table. lb answers two paths itself."""
    if server == "lb":
        return ["GET /ready", "GET /metrics"]
    table = system.call(server, "GET /rights", system.admin).body["items"]
    return ["GET /rights", *(f"{route['method']} {re.sub('{.*?}', 'x', route['path'])}" for route in table)]


def check_routes(checks, system):
    keys = {name: system.key(role, tenant="walk") for name, role in ROLES.items()}
    revoked = system.key("admin")
    system.revoke(revoked)

    def faults(server, route):
        allowed = next((who for pattern, who in COMMON + TABLES[server] if re.fullmatch(pattern, route)), None)
        if allowed is None:
            return [f"{route} is not in this test's table"]
        is_change = not route.startswith("GET")
        line, body = (f"{route}?prefix=x&token=x", KV_BODY) if server == "kvfront" and "session" not in route else (route, [[]])
        without_key = None if allowed == PUBLIC and route != "POST /session" else 401
        cases = [("no key", None, {}, without_key), ("a revoked key", revoked, {}, without_key)]
        for role, key in keys.items():
            passes = allowed != NOBODY and (allowed == PUBLIC or role in ["admin", *allowed.split()])
            cases.append((role, key, {}, None if passes else 403))
        if is_change:
            cases.append(("a foreign page", system.admin, FOREIGN_PAGE, 403))
        found = []
        for who, key, headers, refusal in cases:
            status = system.call(server, line, key, body if is_change else None, headers).status
            if status != refusal if refusal else status in (0, 401, 403, 429) or status >= 500:
                found.append(f"{route} with {who}: {status}")
        if not is_change and without_key and system.call(server, line.replace("GET", "HEAD")).status != 401:
            found.append(f"HEAD for {route}")
        return found

    for server in TABLES:
        wait_for(lambda: system.call(server, "GET /metrics", revoked).status == 401, PATIENCE_SEC, 0.05)
        routes = routes_of(system, server)
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            wrong = sum(pool.map(faults, [server] * len(routes), routes), [])
        checks.check(f"{server}: {len(routes)} routes let in exactly who they should", not wrong, wrong)
        shown = ["checks" in system.call(server, "GET /ready", key).body for key in (None, keys["viewer"], keys["metrics"])]
        checks.check(f"{server}: the details of /ready need the role metrics", shown == [False, False, True], shown)
    resumed = system.call("gateway", "DELETE /fleet/out-of-service", system.admin)
    checks.check("the fleet, which even an invalid body has stopped, resumes", resumed.status in (200, 204), resumed)
    odd = ["//deliveries", "/deliveries/", "/dashboard/../deliveries/x", "/health/../stats", "/%64eliveries", "/nothing"]
    answers = {path: system.call("lb", f"GET {path}").status for path in odd}
    checks.check("other spellings of a path need a key too", set(answers.values()) == {401}, answers)


def changes(key, value):
    """Every way to change a key or its lock."""
    ops = [{"op": op, "key": key, "value": value, "old": None, "new": value} for op in ("put", "cas", "delete", "lock", "unlock")]
    return [
        (f"PUT /kv/{key}", {"value": value}), ("POST /kv/cas", ops[1]), (f"DELETE /kv/{key.replace(':', '%3A')}", None),
        *((f"POST /lock/{verb}/{key}?token=t", None) for verb in ("acquire", "renew", "release")),
        *(("POST /kv/batch", {"ops": [op]}) for op in ops),
    ]


def increments(key):
    return [("POST /kv/incr", {"key": key}), ("POST /kv/batch", {"ops": [{"op": "incr", "key": key}]})]


def check_kv(checks, system):
    def statuses(key, requests, server="kvfront"):
        return {system.call(server, line, key, body).status for line, body in requests}

    drone = system.key("drone:own-1")
    checks.check("a drone changes its own record in every way", statuses(drone, changes("drone:own-1", {"id": "own-1"})) == {200})
    for other in ("drone:own-10", "drone:drone-2", "drone:own-1/../drone:drone-2", "fleet_kind", "zones_config", "zones_fallback", "zones_geometry:a:0", "delivery:d", "auth:key:0"):
        got = statuses(drone, changes(other, {"id": "own-1"}))
        checks.check(f"it changes {other} in none", got == {403}, got)
    checks.check("nor anything at a kvstore", statuses(drone, changes("drone:own-1", 1), "kvstore_a") == {403})
    checks.check("its record cannot name another drone", statuses(drone, changes("drone:own-1", {"id": "drone-2"})[:2]) == {403})
    checks.check("nor become a counter", statuses(drone, increments("drone:own-1") + increments("drone:drone-2")) == {403})
    mixed = {"ops": [{"op": "put", "key": f"drone:{name}", "value": {}} for name in ("own-1", "drone-2")]}
    got = [system.call("kvfront", "POST /kv/batch", drone, mixed).status, system.call("kvfront", "GET /kv/drone:own-1", drone).status]
    checks.check("a batch with one foreign key does nothing", got == [403, 404], got)
    report = {"pos": {"lat": 41.9, "lon": 12.5}, "battery": 80}
    senders = [(drone, "own-1"), (drone, "own-10"), (system.key("kv:drone:own-"), "own-1"), (system.key("kv:drone:other-"), "own-1")]
    got = [system.call("lb", f"POST /drones/{name}/report", key, report).status for key, name in senders]
    got.append(system.call("lb", "DELETE /drones/own-1", system.admin).status)
    checks.check("only a key that may write a drone's record reports for it", got == [200, 403, 200, 403, 204], got)
    for order, flown_by in (("mine", "own-1"), ("other", "own-10")):
        system.call("kvfront", f"PUT /kv/delivery:{order}", system.admin, {"value": {"drone_id": flown_by}})
    reads = ["kv/zones_config", "kv/delivery:mine", "kv/delivery:other", "kv/drone:drone-2", "kv?prefix=drone:own-1", "watch?prefix=drone:own-1"]
    got = [system.call("kvfront", f"GET /{path}", drone).status for path in reads]
    got += [system.call("lb", f"GET /deliveries/{order}", drone).status for order in ("mine", "other")]
    checks.check("it reads the zones and its own order, and no more", got == [200, 200, 404, 403, 403, 403, 200, 404], got)
    got = [system.call("kvfront", f"GET /kv/{key}", drone).status for key in ("zones_fallback", "zones_geometry:a:0", "zones_other")]
    checks.check("it may read the city's other keys", got == [200, 404, 403], got)
    statuses(system.admin, [(f"DELETE /kv/delivery:{order}", None) for order in ("mine", "other")])

    app, wide = system.key("kv:app:"), system.key("kv:")
    lists = lambda prefix: [(f"GET /{call}?prefix={prefix}", None) for call in ("kv", "watch", "count", "export", "locks", "locks/watch")] + [(f"DELETE /kv?prefix={prefix}", None)] * bool(prefix)  # noqa: E731
    checks.check("kv:PREFIX uses all below its prefix", statuses(app, changes("app:1", 1) + lists("app:")) == {200})
    checks.check("and nothing beside it", statuses(app, changes("apple", 1) + lists("app") + lists("")) == {403})
    checks.check("it increments below its prefix", statuses(app, increments("app:count")) == {200})
    checks.check("and nowhere else", statuses(app, increments("apple")) | statuses(wide, increments("auth:count") + increments("audit:0")) == {403})
    checks.check("no prefix reaches keys or the audit log", statuses(wide, changes("auth:key:0", 1) + changes("audit:0", 1) + lists("a")) == {403})

    reader, (*listings, delete_all) = system.key("kv-read:app:", "kv:app:own:"), lists("app:")
    checks.check("kv-read:PREFIX reads below its prefix", statuses(reader, [("GET /kv/app:count", None), *listings]) == {200})
    checks.check("it changes nothing there", statuses(reader, [*changes("app:1", 1), *increments("app:count"), delete_all]) == {403})
    checks.check("a second role still writes", statuses(reader, changes("app:own:1", 1) + lists("app:own:")) == {200})
    outside = [("GET /kv/apple", None), ("PUT /kv/%00app:1", {"value": 1}), *lists("app")]
    got = statuses(reader, outside) | statuses(system.key("kv-read:"), [("GET /kv/auth:key:0", None), *lists("a")])
    checks.check("it reaches no other keys, and no API keys", got == {403}, got)


def check_prefix_backup(checks, system):
    """An application saves, deletes and restores its keys with its own key, while the installation runs."""
    app = system.key("kv:saved:")
    run = lambda line, key=app: system.run(f"dronedispatch {line} --url {system.url('kvfront')}", API_KEY=key)  # noqa: E731
    export = lambda: system.call("kvfront", "GET /export?prefix=saved", system.admin).body["items"]  # noqa: E731
    for key, options in (("saved:a:1", {"fence": 7}), ("saved:b", {"ttl_sec": 900}), ("savedbeside", {})):
        system.call("kvfront", f"PUT /kv/{key}", system.admin, {"value": key, **options})
    saved = run("backup saved.jsonl --prefix saved:")
    checks.check("kv:PREFIX saves its prefix", saved.returncode == 0 and saved.stdout.startswith("saved 2 keys"), saved)
    system.call("kvfront", "PUT /kv/saved:a:1", app, {"value": "later", "fence": 9})
    for line, said in [
        ("backup other.jsonl --prefix saved", "kv:PREFIX"),
        ("backup other.jsonl --prefix saved:c", "no key has the prefix"),
        ("restore saved.jsonl", "expected an empty one"),
        ("restore saved.jsonl --prefix saved", "does not cover"),
        ("restore saved.jsonl --prefix saved:c", "it has no key"),
        ("restore saved.jsonl --parts kv,workflow", "no data of the workflow service"),
    ]:
        got = run(line)
        checks.check(f"`{line}` fails and says why", got.returncode == 1 and said in got.stderr, got)
    whole = run("backup whole.jsonl --parts kv", system.admin)
    for line, value in (("restore saved.jsonl", "saved:a:1"), ("restore whole.jsonl --prefix saved:", "later")):
        deleted = system.call("kvfront", "DELETE /kv?prefix=saved:", app).body
        got, items = run(line), export()
        found = [(item["key"], item.get("fence"), "expires_at_ms" in item) for item in items]
        expected = [("saved:a:1", 9, False), ("saved:b", None, True), ("savedbeside", None, False)]
        is_right = found == expected and items[0]["value"] == value
        checks.check(f"`{line}` restores the prefix with expiry and fences", deleted["deleted"] == 2 and is_right, (whole, got, items))
