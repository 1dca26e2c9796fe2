"""The life of API keys: settings, clients, revocation, the audit log, limits, and that none of them leaks."""

import base64
import concurrent.futures
import hashlib
import itertools
import json
import pathlib
import subprocess
import time
import zlib

from installation import PATIENCE_SEC, SERVERS, Receiver, chunks, load, promised, wait_for

REVOKED_SEC = promised(2)


def made_up(key_id):
    """A key with a right checksum that no server has made."""
    text = f"dd_{key_id}_{'0' * 64}"
    return f"{text}{zlib.crc32(text.encode()):08x}"


def forged(key, hmac):
    """An administrator's record for a key, as somebody who has read the code would write it."""
    record = {"id": key.split("_")[1], "name": "planted", "tenant": "default", "roles": ["admin"], "created_at": 1}
    return {"value": {"record": record | {"sha256": hashlib.sha256(key.encode()).hexdigest()}, "hmac": hmac}}


def plant(system):
    """Writes records below auth: and audit: while the store is open. Returns their keys."""
    planted = {"auth:key:01": made_up("01"), "auth:key:02": made_up("02"), "auth:session:session.03": made_up("session.03")}
    records = {name: forged(key, hmac) for (name, key), hmac in zip(planted.items(), ["", "0" * 64, None])}
    records |= {name: {"value": "planted"} for name in ("auth:key:04", "auth:jwks", "audit:9")}
    for name, record in records.items():
        assert system.call("kvfront", f"PUT /kv/{name}", None, record).status == 200
    return list(planted.values())


def check_planted(checks, system, planted):
    viewer = system.key("viewer")
    name = f"/kv/auth:key:{viewer.split('_')[1]}"
    real = system.call("kvfront", f"GET {name}", system.admin).body["value"]
    real["record"]["roles"] = ["admin"]
    system.call("kvfront", f"PUT {name}", system.admin, {"value": real})
    system.key("viewer")  # has the records read again
    listed = "".join(str(system.call("gateway", f"GET /{path}", system.admin).body["items"]) for path in ("keys", "audit"))
    got = [system.call("gateway", "GET /zones", key).status for key in [*planted, viewer, made_up("derived.admin.default")]]
    checks.check("planted and changed records give no right, and are not listed", set(got) == {401} and "planted" not in listed, got)


def check_settings(checks, system):
    closed = {"SECURE": "1", "SECRET": "s" * 32}
    for settings, word in [
        ({"SECURE": "1"}, "SECRET_FILE"), (closed | {"SECRET": "short"}, "32 random bytes"), ({"SECURE": "maybe"}, "SECURE"),
        (closed, "default password"), (closed | {"RABBIT_PASS": "drone"}, "default password"),
        (closed | {"JWT_ISSUER": system.url("broker")}, "JWT_AUDIENCE"), ({"TLS_CERT": "cert.pem"}, "TLS_KEY"), ({"TLS_CA": "missing"}, "TLS_CA"),
    ]:
        done = system.run("gateway", **system.environment("gateway") | {"LISTEN": "127.0.0.1:0", "RABBIT_PASS": ""} | settings)
        checks.check(f"a gateway with {' '.join(settings)} refuses to start: {word}", done.returncode and word in done.stderr, done.stderr)
    system.run("dronedispatch certs trusted")
    system.start(["gateway"], TLS_CA="trusted/ca.pem")
    (system.folder / "trusted/ca.pem").write_text("damaged")
    error = lambda: system.call("gateway", "GET /ready").body["checks"]["certificates"]["error"] or ""  # noqa: E731
    checks.check("a bad TLS_CA shows in /ready without a certificate too", wait_for(lambda: "TLS_CA" in error(), PATIENCE_SEC), error())
    system.start(["gateway"])
    warnings = [system.log("lb").read_text().count("SECURE=1")]
    for settings in ({"SECURE": "0"}, {}):
        system.start(["lb"], PUBLISHED="0.0.0.0:8080", **settings)
        warnings.append(system.log("lb").read_text().count("SECURE=1"))
    checks.check("only a server that others can reach warns, once, and not with SECURE=0", warnings == [0, 0, 1], warnings)


def check_clients(checks, system):
    admin = {"API_KEY": system.admin}
    key = system.run("dronedispatch key create shop --role customer --role kv:cli: --tenant shop --expires 90d", **admin).stdout.strip()
    system.secrets |= {key, base64.b64encode(f"key:{key}".encode()).decode()}
    (system.folder / "key").write_text(f"{key}\r\n")
    in_url = system.url("lb").replace("//", f"//key:{key}@")
    for what, line, settings in [
        ("curl with the key in its URL", f"curl -sf {in_url}/zones", {}),
        ("curl with X-API-Key", f"curl -sf -H X-API-Key:{key} {system.url('lb')}/zones", {}),
        ("ordergen with the key in its URL", f"ordergen --lb-url {in_url} --rate 20 --total 2 --verify", {}),
        ("ordergen with API_KEY_FILE", "ordergen --rate 20 --total 1 --verify", {"API_KEY_FILE": "key"}),
        ("kv put", "dronedispatch kv put cli:1 1", {"API_KEY_FILE": "key"}),
        ("kv explain", "dronedispatch kv explain cli:1", {"API_KEY": key}),
        ("kv lock", "dronedispatch kv lock cli:1 -- true", {"API_KEY": key}),
        ("top", "dronedispatch top --once", {"API_KEY": system.key("viewer", "metrics")}),
        ("workflow list", f"dronedispatch workflow list --url {system.url('lb')}", admin),
    ]:
        done = system.run(line, **settings)
        checks.check(f"{what} works, and shows no key", done.returncode == 0 and "dd_" not in done.stdout + done.stderr, done)
    for settings, word in [({}, "API_KEY"), ({"API_KEY_FILE": "missing"}, "API_KEY_FILE"), ({"API_KEY": key[:-1]}, "incomplete")]:
        done = system.run("dronedispatch kv get cli:1", **settings)
        checks.check(f"a command without a good key says why: {word}", done.returncode and word in done.stderr, done)
    status = lambda key: system.call("gateway", "GET /zones", key).status  # noqa: E731
    second = system.run("dronedispatch key rotate shop", **admin).stdout.strip()
    checks.check("after a rotation both keys count", [status(second), status(key)] == [200, 200])
    third = system.run("dronedispatch key rotate shop --overlap 0", **admin).stdout.strip()
    checks.check("without an overlap only the new one", [status(third), status(second), status(key)] == [200, 401, 401])
    listed = system.run("dronedispatch key list", **admin).stdout
    checks.check("`key list` shows it", key.split("_")[1] in listed and "customer,kv:cli:" in listed, listed)
    checks.check("`key revoke` does not guess among keys of one name", "several" in system.run("dronedispatch key revoke test", **admin).stderr)
    system.run("dronedispatch key revoke shop", **admin)
    checks.check("`key revoke` ends it", wait_for(lambda: status(third) == 401, PATIENCE_SEC))
    for field, value in [("name", "a\nb"), ("roles", []), ("roles", ["service"]), ("tenant", "a b"), ("expires_in_sec", 0), ("expires", 1)]:
        refused = system.call("lb", "POST /keys", system.admin, {"name": "n", "roles": ["viewer"], field: value})
        checks.check(f"a key with {field} {value!r} is refused", refused.status == 422 and field in refused.body["detail"], refused)


def log_in(system, key, **headers):
    """The header Set-Cookie, and the header that sends the cookie."""
    cookie = system.call("lb", "POST /session", None, {"key": key}, headers).headers["Set-Cookie"]
    system.secrets.add(cookie.split(";")[0].split("=")[1])
    return cookie, {"Cookie": cookie.split(";")[0]}


def end_of(stream):
    """When the server ends the stream."""
    for _ in chunks(stream):
        pass
    return time.monotonic()


def check_revocation(checks, system):
    victim, other = (system.key("viewer", "metrics", "kv:load:") for _ in range(2))
    local, session = log_in(system, victim)
    checks.check("the cookie lasts 12 hours, hidden from scripts", local.endswith("; Max-Age=43200; Path=/; HttpOnly; SameSite=Lax"), local)
    checks.check("under a public name it needs HTTPS", log_in(system, victim, Host="fleet.example")[0].endswith("; Secure"))
    other_port = {"Origin": "http://127.0.0.1:1", "Sec-Fetch-Site": "same-site"}
    checks.check("a page on another port cannot use it", system.call("lb", "GET /zones", headers=session | other_port).status == 401)

    websocket = {"Connection": "upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "a2V5"}
    streams = [system.open("lb", "GET /events", headers=session), system.open("kvfront", "GET /watch?prefix=load:", victim)]
    streams.append(system.open("lb", "GET /api/v1/reporting/stream", victim, None, websocket))
    client = lambda *request: lambda: system.call(*request).status  # noqa: E731
    victims = [client(server, "HEAD /metrics", victim) for server in SERVERS] + [client("lb", "GET /zones", None, None, session)]
    others = [client("lb", "GET /zones", other), client("kvfront", "PUT /kv/load:1", other, {"value": 1})]
    revision = lambda: system.call("kvfront", "GET /kv/auth:revision", system.admin).body["version"]  # noqa: E731
    old_revision = revision()
    with load(*others, *victims) as results, concurrent.futures.ThreadPoolExecutor() as pool:
        ends = [pool.submit(end_of, stream) for stream in streams]
        begun_at = time.monotonic()
        system.revoke(victim)
        revoked_at = time.monotonic()
        are_refused = wait_for(lambda: all(own[-1][1] == 401 for own in results[2:]), PATIENCE_SEC)
    last_sec = max(max(at for at, status in own if status == 200) for own in results[2:]) - revoked_at
    checks.check(f"under load, all servers refuse a revoked key after {last_sec:.2f} s", are_refused and last_sec < REVOKED_SEC)
    checks.check("the revocation is announced, so no server waits for its next full scan", revision() != old_revision)
    got = {server: [status for status, _ in itertools.groupby(status for _, status in own)] for server, own in zip(SERVERS, results[2:])}
    is_early = any(status != 200 for own in results[2:] for (_, status), (ended_by, _) in zip(own, own[1:]) if ended_by < begun_at)
    checks.check("each server accepts the key until then, and never after refusing it", not is_early and all(own == [200, 401] for own in got.values()), got)
    ends = [end.result() for end in ends]
    checks.check(f"its streams end after {max(ends) - revoked_at:.2f} s", begun_at < min(ends) and max(ends) < revoked_at + 2 * REVOKED_SEC)
    got = [status for own in results[:2] for _, status in own]
    checks.check(f"none of {len(got)} other requests fails", set(got) == {200}, set(got))


def check_audit(checks, system):
    headers = {"X-Request-Id": "audited-1", "X-Forwarded-For": "192.0.2.9", "X-DroneDispatch-Client": "guess 192.0.2.9"}
    operator = system.key("operator", name="night shift")
    for server in ("lb", "gateway"):
        system.call(server, "DELETE /deliveries/audited", operator, None, headers)
    system.start(["lb"], TRUSTED_PROXIES="127.0.0.1")
    for _ in range(6):
        system.call("lb", "GET /stats", headers={"X-Forwarded-For": "192.0.2.7"})
    system.call("kvfront", "DELETE /ring/change", system.admin, None, {"X-Request-Id": "audited-ring"})
    read = lambda: json.loads(system.run("dronedispatch audit --json --limit 5000", SECRET_FILE="secret").stdout)  # noqa: E731
    wait_for(lambda: "192.0.2.7" in (log := str(read())) and log.count("audited-1") == 2 and "audited-ring" in log, PATIENCE_SEC)
    entries = read()
    events = {entry["event"] for entry in entries}
    checks.check("the audit log has each kind of event", events == {"key_created", "key_rotated", "key_revoked", "login", "change", "refused", "backup"}, events)
    got = [(entry["who"], entry["from"], entry["what"], entry["status"]) for entry in entries if entry["request_id"] == "audited-1"]
    checks.check("an entry says who, what, and the true address", got == [("night shift", "127.0.0.1", "DELETE /deliveries/audited", 404)] * 2, got)
    got = [(entry["event"], entry["what"], entry["status"]) for entry in entries if entry["request_id"] == "audited-ring"]
    checks.check("a request to change the ring is audited", got == [("change", "DELETE /ring/change", 409)], got)
    got = [entry for entry in entries if entry["from"] == "192.0.2.7"]
    checks.check("six refusals at two gateways make one entry", len(got) == 1, got)
    checks.check("it has no addresses of customers", "41.89" not in str(entries))


def check_limits(checks, system):
    system.start(["lb"], TRUSTED_PROXIES="127.0.0.1", LB_MAX_REQUESTS="4", RL_CLIENT_RATE="0.01", RL_CLIENT_BURST="5")
    status = lambda key, host, path="/zones": system.call("lb", f"GET {path}", key, None, {"X-Forwarded-For": f"192.0.2.{host}"}).status  # noqa: E731
    got = [status(f"wrong-{number}", 1) for number in range(45)]
    checks.check("thirty wrong keys from one address bring 429", set(got[:30]) == {401} and 429 in got, got)
    key = system.key("viewer")
    checks.check("a valid key from there passes, and other addresses are not affected", [status(key, 1), status("wrong", 2)] == [200, 401])
    got = [status(key, host, "/drones") for host in range(10, 16)]
    checks.check("a key has one rate limit for all its addresses", got == [200] * 5 + [429], got)
    streams = [system.open("lb", "GET /events", system.admin) for _ in range(4)]
    got = [stream.status for stream in streams] + [status(key, 3)]
    checks.check("streams leave room for other requests", got == [200, 200, 200, 503, 200], got)


def collect_traces(system):
    """Returns the settings for that."""
    system.collector = system.enter_context(Receiver())
    return {"OTEL_EXPORTER_OTLP_ENDPOINT": system.collector.url}


def check_leaks(checks, system):
    token = system.call("kvfront", "POST /lock/acquire/leak", system.admin).body["token"]
    system.call("kvfront", f"POST /lock/release/leak?token={token}", system.admin, None, {"traceparent": f"00-{'1' * 32}-{'1' * 16}-01"})
    system.call("lb", f"POST /api/v1/workflows/callbacks/leak/{token}", None, {"status": "completed"}, {"X-Forwarded-For": "192.0.2.4"})
    metrics_key = system.run("dronedispatch key metrics", SECRET_FILE="secret").stdout.strip()
    secrets = {secret[-40:] for secret in system.secrets | {token, metrics_key}} | {"dd_derived"}
    everything = {"SECRET_FILE": "", "SECRET": system.admin, "API_KEY": system.admin}
    commands = [[system.program(name)] for name in [*SERVERS, "ordergen", "dronedispatch"]]
    commands += [[system.program("dronedispatch"), *words.split()] for words in ("key create", "audit", "kv get", "top")]
    helps = [subprocess.run([*command, "--help"], env=system.environment("lb") | everything, capture_output=True, timeout=PATIENCE_SEC, check=True) for command in commands]
    places = {
        "logs": ("callbacks/leak", lambda: [system.log(name).read_text() for name in SERVERS]),
        "metrics": ("kvstore_http_requests", lambda: [system.call(name, "GET /metrics", metrics_key).body for name in SERVERS]),
        "traces": ("1" * 32, lambda: system.collector.requests),
        "the KV": ("/lock/release/leak", lambda: system.call("kvfront", "GET /kv?prefix=au&limit=1000", system.admin).body),
        "ps": ("kvfront", lambda: [pathlib.Path(f"/proc/{process.pid}/cmdline").read_text() for process in system.processes.values()]),
        "--help": ("SECRET_FILE", lambda: [done.stdout for done in helps]),
    }
    for place, (expected, read) in places.items():
        is_complete, text = wait_for(lambda: expected in str(read()), PATIENCE_SEC), str(read())
        found = [secret for secret in secrets if secret in text]
        checks.check(f"no key, password, cookie or token is in {place}", is_complete and not found, found or f"{expected} is missing")
