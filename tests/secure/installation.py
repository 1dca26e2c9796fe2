"""All servers as processes of their own, and a client for them."""

import collections
import contextlib
import http.client
import http.server
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from one_process import JUDGES_SPEED, LOGS, PATIENCE_SEC, PROGRAM, Checks, promised, reserve_port, reserve_port_base, wait_for  # noqa: E402, F401

STORES = ["kvstore_a", "kvstore_b", "kvstore_c"]
SERVERS = [*STORES, "kvfront", "gateway", "gateway_2", "dispatcher", "drone", "distributor", "workflow", "lb"]
ORDER = {"origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.9, "lon": 12.48}, "weight": 1.5}
BROKER_PASSWORD = "not-the-default-password"
LOAD_CALLS = 10  # of each client at least, however slow the machine is

Answer = collections.namedtuple("Answer", "status body headers")


class Installation(contextlib.ExitStack):
    """`secrets` has every key, cookie and password that was used, to look for them later."""

    def __init__(self):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="dronedispatch-secure-")))
        self.ports = {name: reserve_port(self) for name in [*SERVERS, "broker"]}
        self.processes, self.settings, self.secrets = {}, {}, {BROKER_PASSWORD}
        self.tls = self.admin = None
        self.callback(self.stop)
        LOGS.mkdir(parents=True, exist_ok=True)

    def url(self, name):
        return f"http://127.0.0.1:{self.ports[name]}"

    @staticmethod
    def log(name):
        return LOGS / f"secure-{name}.log"

    @staticmethod
    def program(name):
        return PROGRAM.with_name({"drone": "drone-sim"}.get(name, name.split("_")[0]))

    def environment(self, name):
        """Nothing listens at the broker's port; the services work without it."""
        url = self.url
        return os.environ | {
            "LISTEN": f"127.0.0.1:{self.ports[name]}", "KV_URL": url("kvfront"), "DB_FILE": f"{name}.db", "SECRETS_KEY_FILE": "vault",
            "BACKENDS": ",".join(map(url, STORES)), "TARGET_URL": f"{url('gateway')},{url('gateway_2')}", "LB_STATUS_URL": url("lb"),
            "ROUTES": f"/api/v1={url('distributor')},/api/v1/workflows={url('workflow')},/api/v1/metrics/performance={url('workflow')}",
            "ALLOW_NETS": "127.0.0.1/32",
            "SERVICES": f"gateway={url('lb')},distributor={url('distributor')}/api/v1",
            "RABBIT_URL": f"amqp://127.0.0.1:{self.ports['broker']}", "RABBIT_PASS": BROKER_PASSWORD,
            "DRONE_POOL_MAX": "6", "BASE_ACTIVE": "6", "DRONE_TICK_SEC": "0.2", "TIME_SCALE": "300", "BATTERY_PER_KM": "0.1",
        } | {variable: value.replace("{name}", name.removesuffix("_2")) for variable, value in self.settings.items()}

    def start(self, names=SERVERS, **more):
        """Starts servers, or starts them anew, and waits until they are ready."""
        self.stop(names)
        for name in names:
            with self.log(name).open("wb" if names is SERVERS else "ab") as log:
                self.processes[name] = subprocess.Popen(
                    [self.program(name)], cwd=self.folder, env=self.environment(name) | more, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        for name, path in [*((name, "/ready") for name in names), ("lb", "/health")]:
            if not wait_for(lambda: self.call(name, f"GET {path}").status == 200, PATIENCE_SEC, 0.05):
                raise SystemExit(f"{name} is not ready: {self.call(name, 'GET /ready')}\n{self.log(name).read_text()[-2000:]}")

    def stop(self, names=SERVERS):
        for process in [self.processes.pop(name) for name in names if name in self.processes]:
            process.kill()
            process.wait()

    def close(self, settings):
        """Restarts everything with SECURE=1. The secret is raw bytes, as `head -c 32 /dev/urandom` gives them."""
        secret = b"\xff" + os.urandom(31)
        (self.folder / "secret").write_bytes(secret)
        self.secrets.add(secret.hex())
        self.settings = {"SECURE": "1", "SECRET_FILE": "secret"} | settings
        self.start()
        made = self.run("dronedispatch key create root --role admin", SECRET_FILE="secret")
        assert made.returncode == 0, made.stderr
        self.admin = made.stdout.strip()
        self.secrets.add(self.admin)

    def run(self, line, **settings):
        """Runs a command in the installation's folder, with our programs on its path."""
        own = {"PATH": f"{PROGRAM.parent}:{os.environ['PATH']}", "LB_URL": self.url("lb"), "KVFRONT_URL": self.url("kvfront"), "no_proxy": "*"}
        return subprocess.run(line.split(), cwd=self.folder, env=os.environ | settings | own, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=PATIENCE_SEC, check=False)

    def key(self, *roles, tenant="default", name="test"):
        made = self.call("kvfront", "POST /keys", self.admin, {"name": name, "roles": roles, "tenant": tenant})
        assert made.status == 201, made
        self.secrets.add(made.body["key"])
        return made.body["key"]

    def revoke(self, key):
        answer = self.call("gateway", f"DELETE /keys/{key.split('_')[1]}", self.admin)
        assert answer.status == 200, answer.body

    def connect(self, name):
        address = ("127.0.0.1", self.ports[name])
        if self.tls:
            return http.client.HTTPSConnection(*address, timeout=PATIENCE_SEC, context=self.tls)
        return http.client.HTTPConnection(*address, timeout=PATIENCE_SEC)

    def open(self, name, line, key=None, body=None, headers=None):
        """Sends `METHOD /path`. Returns the answer with its body unread."""
        connection = self.connect(name)
        headers = ({"Authorization": f"Bearer {key}"} if key else {}) | (headers or {})
        connection.request(*line.split(), None if body is None else json.dumps(body), headers)
        return connection.getresponse()

    def call(self, *request, **more):
        """The same with the body, unless it is a stream. The status is 0 if there was no answer."""
        try:
            with self.open(*request, **more) as answer:
                kind = answer.headers.get("Content-Type", "")
                text = "" if "event-stream" in kind else answer.read().decode()
                return Answer(answer.status, json.loads(text) if "json" in kind and text else text, answer.headers)
        except (OSError, http.client.HTTPException) as error:
            return Answer(0, repr(error), {})

    def order(self, key, idempotency_key=None, order=ORDER):
        return self.call("lb", "POST /deliveries", key, order, {"Idempotency-Key": idempotency_key} if idempotency_key else {})

    def is_delivered(self, key, order):
        return wait_for(lambda: self.call("lb", f"GET /deliveries/{order}", key).body.get("status") == "delivered", PATIENCE_SEC)


class Receiver(http.server.ThreadingHTTPServer):
    """Keeps the path, headers and body of each request, and answers with `answer`."""

    def __init__(self):
        self.requests, self.answer = [], {}
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        """Senders are killed in the middle of their requests."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):  # noqa: N802 (its name is given)
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.server.requests.append((self.path, str(self.headers), body.decode()))
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(self.server.answer).encode())

        do_POST = do_GET  # noqa: N815

        def log_message(self, *_):
            """Logs nothing."""


def chunks(stream):
    """What a stream sends until it ends. Its heartbeats would keep the socket's own timeout from ever running out."""
    deadline = time.monotonic() + PATIENCE_SEC
    while chunk := (stream.fp if stream.status == 101 else stream).read1(65536):
        yield chunk
        if time.monotonic() > deadline:
            raise TimeoutError(f"the stream is still open after {PATIENCE_SEC} s")


@contextlib.contextmanager
def load(*clients):
    """Calls each function again and again in a thread of its own. Yields a list for each, of when a call began and what it returned.

    The pauses grow with the time that calls take, so that about one is under way at any time. Without them, the clients would overload a
    slow machine, where servers are right to refuse requests.
    """
    ended, results = threading.Event(), [[] for _ in clients]

    def repeat(client, own):
        while not ended.is_set():
            begun = time.monotonic()
            try:
                own.append((begun, client()))
            except (OSError, http.client.HTTPException) as error:
                own.append((begun, repr(error)))
            ended.wait(0 if JUDGES_SPEED else min(1, (time.monotonic() - begun) * (len(clients) - 1)))

    threads = [threading.Thread(target=repeat, args=pair) for pair in zip(clients, results)]
    for thread in threads:
        thread.start()
    try:
        assert wait_for(lambda: all(results), PATIENCE_SEC, 0.05), results
        yield results
        assert wait_for(lambda: min(map(len, results)) >= LOAD_CALLS, PATIENCE_SEC, 0.05), results
    finally:
        ended.set()
        for thread in threads:
            thread.join()
