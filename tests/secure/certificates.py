"""TLS at the entrance, between services and to the broker, as curl, openssl and Python see it."""

import shutil
import socket
import ssl
import time

from installation import PATIENCE_SEC, Installation, load, promised, reserve_port_base, wait_for
from tenants import run_workflow

RELOAD_SEC = promised(10)
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


def files(folder):
    return {"TLS_CERT": f"{folder}/cert.pem", "TLS_KEY": f"{folder}/key.pem", "TLS_CA": "certs/{name}/ca.pem"}


def issue(system, folder, names, days=30):
    """A certificate of the installation's authority, made by openssl as a team's own PKI would."""
    (system.folder / folder).mkdir(exist_ok=True)
    for line in (
        f"req {NEW_KEY} -subj /CN={folder} -addext subjectAltName={names} -keyout {folder}/key.pem -out request",
        f"x509 -req -in request -copy_extensions copy -CA certs/ca.pem -CAkey certs/ca.key -days {days} -out {folder}/cert.pem",
    ):
        done = system.run(f"openssl {line}")
        assert done.returncode == 0, done.stderr


def context(system, folder, purpose=ssl.Purpose.SERVER_AUTH):
    tls = ssl.create_default_context(purpose, cafile=system.folder / "certs/ca.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.verify_flags |= ssl.VERIFY_X509_STRICT
    tls.load_cert_chain(system.folder / folder / "cert.pem", system.folder / folder / "key.pem")
    return tls


def curl(system, server, folder, path="/health", more=""):
    """The status, or 0 without an answer."""
    own = f"--cert {folder}/cert.pem --key {folder}/key.pem" if folder else ""
    return int(system.run(f"curl -s -o /dev/null -w %{{http_code}} --cacert certs/ca.pem {own} {more} https://localhost:{system.ports[server]}{path}").stdout)


def check(checks):
    with Installation() as system:
        for line in ("certs --host thief", "foreign"):
            assert system.run(f"dronedispatch certs {line}").returncode == 0
        issue(system, "public", "DNS:fleet.example,IP:127.0.0.1")
        issue(system, "expired", "DNS:kvfront", days=0)
        system.tls = context(system, "certs/client")
        system.tls.check_hostname = False  # curl checks the names
        broker = f"amqps://127.0.0.1:{system.ports['broker']}"
        system.close(files("certs/{name}") | {"LB_CERT": "public/cert.pem", "LB_KEY": "public/key.pem", "RABBIT_URL": broker})
        for part in (check_work, check_broker, check_entrance, check_clients, check_servers, check_doctor):
            part(checks, system)


def check_work(checks, system):
    checks.check("with TLS everywhere an order is delivered", system.is_delivered(system.admin, system.order(system.admin).body["id"]))
    checks.check("a workflow calls our services", run_workflow(system, system.admin))
    cluster = system.call("lb", "GET /cluster", system.admin).body
    checks.check("a gateway reads the figures of kvfront and lb", cluster["kv"]["says"] and cluster["lb"]["says"], cluster)
    got = [system.run(f"{system.program(name)} --check-health", **system.environment(name)).returncode for name in ("kvstore_a", "lb")]
    checks.check("--check-health works", got == [0, 0], got)
    done = system.run(f"ordergen --lb-url https://localhost:{system.ports['lb']} --rate 20 --total 1", TLS_CA="certs/ca.pem", API_KEY=system.admin)
    checks.check("ordergen needs only TLS_CA for https://", done.returncode == 0, done)

    flags = "--tls-ca certs/ca.pem --tls-cert certs/client/cert.pem --tls-key certs/client/key.pem"
    done = system.run(f"dronedispatch kv get zones_config {flags}", API_KEY=system.admin)
    checks.check("commands take a certificate", done.returncode == 0, done)

    system.start(["lb"], ROUTES=f"/kv={system.url('kvfront')},/api/v1={system.url('workflow')}")
    values = [str(number) * 900_000 for number in range(6)]
    # On a busy machine, the KV's deadline may pass. An error of lb is not retried.
    def served(line, body):
        for _ in range(10):
            answer = system.call("lb", line, system.admin, body)
            if "the deadline has passed" not in str(answer.body):
                break
        return answer

    got = [served(f"PUT /kv/large:{value[0]}", {"value": value}).status for value in values]
    read = served("POST /kv/batch", {"ops": [{"op": "get", "key": f"large:{value[0]}"} for value in values]})
    checks.check("megabytes pass lb with TLS on both sides", read.status == 200 and [result.get("value") for result in read.body["results"]] == values, (got, str(read)[:300]))


def check_broker(checks, system):
    """Only the beginning of AMQP. `tests/secure/guide` has a real RabbitMQ."""
    with socket.create_server(("127.0.0.1", system.ports["broker"])) as listener:
        listener.settimeout(PATIENCE_SEC)

        def greeting(folder):
            connection = listener.accept()[0]
            connection.settimeout(PATIENCE_SEC)
            try:
                with context(system, folder, ssl.Purpose.CLIENT_AUTH).wrap_socket(connection, server_side=True) as client:
                    return client.recv(4)
            except (ssl.SSLError, ConnectionError):
                return b""

        checks.check("amqps:// speaks AMQP inside TLS, with a client certificate", wait_for(lambda: greeting("certs/rabbitmq") == b"AMQP", PATIENCE_SEC))
        checks.check("and says nothing to a foreign broker", greeting("foreign/rabbitmq") == b"")


def check_entrance(checks, system):
    plain = system.run(f"curl -sf {system.url('lb')}/health").returncode
    checks.check("lb serves HTTP and HTTPS on one port, without a client certificate", (plain, curl(system, "lb", None)) == (0, 200))
    checks.check("a cookie that is set over HTTPS needs it", "Secure" in system.call("lb", "POST /session", system.admin).headers["Set-Cookie"])
    file, kept = system.folder / "public/cert.pem", system.connect("lb")
    shown = lambda: system.run(f"openssl s_client -servername fleet.example -connect 127.0.0.1:{system.ports['lb']}").stdout  # noqa: E731
    error = lambda: system.call("lb", "GET /ready", system.admin).body["checks"]["public certificate"]["error"]  # noqa: E731

    def on_kept_connection():
        kept.request("GET", "/health")
        answer = kept.getresponse()
        return answer.read() and answer.status

    with load(on_kept_connection, *[lambda: system.call("lb", "GET /zones", system.admin).status] * 2) as results:
        old = file.read_text()
        file.write_text(old[:200])
        checks.check("a bad file shows in /ready, and the old certificate stays", wait_for(error, RELOAD_SEC) and old in shown())
        shutil.copytree(system.folder / "expired", system.folder / "public", dirs_exist_ok=True)
        checks.check("so does an expired certificate", wait_for(lambda: "has expired" in (error() or ""), RELOAD_SEC) and old in shown())
        issue(system, "public", "DNS:fleet.example,IP:127.0.0.1")
        system.run("dronedispatch certs certs")
        begun = time.monotonic()
        is_new = wait_for(lambda: file.read_text() in shown(), RELOAD_SEC)
        checks.check(f"a new one is in use after {time.monotonic() - begun:.1f} s", is_new and wait_for(lambda: not error(), RELOAD_SEC))
    got = [status for own in results for _, status in own]
    checks.check(f"none of {len(got)} requests fails while all certificates change", set(got) == {200}, set(got))


def check_clients(checks, system):
    shutil.copytree(system.folder / "certs/thief", system.folder / "stolen")
    checks.check("a kvstore answers a client with a certificate", curl(system, "kvstore_a", "stolen") == 200)
    connection = socket.create_connection(("127.0.0.1", system.ports["kvstore_a"]), RELOAD_SEC)
    with context(system, "stolen").wrap_socket(connection, server_hostname="kvstore_a") as stolen:
        for line in ("", "--revoke thief"):
            system.run(f"dronedispatch certs certs {line}")
        checks.check("a revocation closes its open connection", stolen.recv(1) == b"")
    for what, folder in {"no": None, "an expired": "expired", "a foreign": "foreign/kvfront", "a revoked": "stolen"}.items():
        checks.check(f"a client with {what} certificate gets nothing", curl(system, "kvstore_a", folder) == 0)
    checks.check("nor does one without TLS", system.run(f"curl -s {system.url('kvstore_a')}/health").returncode != 0)
    checks.check("the certificate that replaces a revoked one counts", curl(system, "kvstore_a", "certs/thief") == 200)
    internal = lambda: [curl(system, "kvstore_c", f"certs/{name}", "/internal/exchange", "-d x") for name in ("gateway", "kvfront")]  # noqa: E731
    checks.check("/internal needs the name kvfront, and its key", internal() == [403, 401], internal())
    system.start(["kvstore_c"], SECURE="0")
    checks.check("without SECURE=1 it still needs the name", internal() == [403, 400], internal())


def check_servers(checks, system):
    issue(system, "elsewhere", "DNS:elsewhere.example")
    wrong = {"TLS_CERT": "elsewhere/cert.pem", "TLS_KEY": "elsewhere/key.pem"}
    system.start(["kvstore_c", "workflow"], **wrong)
    nodes = lambda: str(system.call("kvfront", "GET /cluster", system.admin).body["nodes"])  # noqa: E731
    checks.check("kvfront refuses a kvstore with a wrong name", wait_for(lambda: "not valid for name" in nodes(), PATIENCE_SEC), nodes())
    refused = system.call("lb", "GET /api/v1/workflows", system.admin)
    checks.check("so does lb", refused.status == 502 and "not valid for name" in refused.body["detail"], refused)
    done = system.run("workflow --check-health", **system.environment("workflow") | wrong)
    checks.check("--check-health needs no localhost in the certificate", done.returncode == 0, done.stderr)
    system.start(["lb"], LB_CERT="stolen/cert.pem", LB_KEY="stolen/key.pem")
    done = system.run(f"dronedispatch key list --url https://localhost:{system.ports['lb']}", TLS_CA="certs/ca.pem", API_KEY=system.admin)
    checks.check("a command refuses a server whose certificate is revoked", "Revoked" in done.stderr, done)


def check_doctor(checks, system):
    issue(system, "soon", "DNS:client", days=5)
    system.folder.chmod(0o755)
    (system.folder / "secret").chmod(0o644)
    settings = files("soon") | {"TLS_CA": "certs/ca.pem", "LB_CERT": "expired/cert.pem", "SECRET_FILE": "secret", "RABBIT_PASS": "guest"}
    said = system.run(f"env PATH= {system.program('dronedispatch')} doctor --port-base {reserve_port_base(system)}", **settings).stdout  # without Docker
    for finding in ("soon/cert.pem is valid for 4 days", "expired/cert.pem has expired", "secret is readable", "RABBIT_PASS has a default"):
        checks.check(f"doctor says: {finding}", finding in said, said)
