"""What the checks and the soak share: the system of compose.yml as a project of its own, and small helpers.

Nothing here disturbs a demo that is already running: project, image and published ports are this process's own.
Needs the standard library only.
"""

import base64
import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
import uuid

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests"))

from one_process import Checks, wait_for  # noqa: E402, F401

LOG = ROOT / "target" / "test-logs" / "compose-system.log"
UNHARDENED = LOG.with_name("compose-unhardened.yml")
KEEP_NETWORK = LOG.with_name("compose-keep-network.yml")
PROJECT = f"ddtest{os.getpid()}"
NETWORK = f"{PROJECT}_default"
IMAGE = "dronedispatch:test"
GATEWAYS = 3
ACCEPTED = (201, 200)  # a new order with a key gets 200 if it was slow enough to be repeated inside the system
RABBIT_USER = "drone"
RABBIT_PASS = """p@ss/w?rd#1: %2f$HOME&"it's"+{}"""  # characters that are special in URLs, shells or YAML

BUILD_SEC = 600  # one command that may build images or compile
COMMAND_SEC = 120  # any other command
UP_SEC = 240  # until `up` has returned, which waits for every health check
DELIVERED_SEC = 120  # until a handful of orders is delivered
REQUEST_SEC = 5  # one HTTP request

# Published ports by the variable of compose.yml that moves them.
PORTS = [
    "LB_PORT", "LB_2_PORT", "KVFRONT_PORT", "KVSTORE_A_PORT", "KVSTORE_B_PORT", "KVSTORE_C_PORT", "KVSTORE_D_PORT",
    "RABBIT_PORT", "RABBIT_UI_PORT", "CHAOS_PORT",
]  # fmt: skip


class Failed(Exception):
    """The test cannot continue."""


def command(arguments, limit_sec=COMMAND_SEC, environment=None):
    """Runs a command and returns its standard output. Ends the test if it fails or takes too long."""
    arguments = [str(a) for a in arguments]
    try:
        done = subprocess.run(
            arguments, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True,
            timeout=limit_sec, check=False,
        )  # fmt: skip
    except subprocess.TimeoutExpired as error:
        raise Failed(f"`{' '.join(arguments)}` took more than {limit_sec} s") from error
    if done.returncode != 0:
        raise Failed(f"`{' '.join(arguments)}` ended with {done.returncode}:\n{(done.stdout + done.stderr)[-3000:]}")
    return done.stdout


def compose_commands():
    """The ways to call Compose that are installed here, the current plugin first."""
    found = []
    plugin = subprocess.run(["docker", "compose", "version"], capture_output=True, check=False)
    if plugin.returncode == 0:
        found.append(["docker", "compose"])
    if shutil.which("docker-compose"):
        found.append(["docker-compose"])
    if not found:
        raise Failed("neither `docker compose` nor `docker-compose` is there")
    return found


def containers_on(network):
    """The names of the containers that are attached to a network."""
    return command(["docker", "network", "inspect", "-f", "{{range .Containers}}{{.Name}} {{end}}", network]).split()


def free_ports(count):
    """Ports that are free at this moment."""
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.socket()) for _ in range(count)]
        for listener in listeners:
            listener.bind(("127.0.0.1", 0))
        return [listener.getsockname()[1] for listener in listeners]


def http(method, url, body=None, headers=None):
    """Status and JSON body (or text); (0, reason) if there was no answer."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json", **(headers or {})}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=REQUEST_SEC) as answer:
            status, raw = answer.status, answer.read()
    except urllib.error.HTTPError as error:
        status, raw = error.code, error.read()
    except (urllib.error.URLError, OSError) as error:
        return 0, str(error)
    try:
        return status, json.loads(raw)
    except ValueError:
        return status, raw.decode(errors="replace")


def id_of(answer):
    """The id in an answer of `http`; None if it has none."""
    return answer[1].get("id") if isinstance(answer[1], dict) else None


class System:
    """The containers of this run. `folder` has compose.yml and its .env."""

    def __init__(self, folder=ROOT):
        LOG.parent.mkdir(parents=True, exist_ok=True)
        LOG.write_text("", encoding="utf-8")
        self.compose_command = compose_commands()[0]
        self.environment = os.environ | {
            "COMPOSE_PROJECT_NAME": PROJECT,
            "IMAGE": IMAGE,
            "IMAGE_TARGET": "prebuilt",
            "RABBIT_USER": RABBIT_USER,
            "RABBIT_PASS": RABBIT_PASS,
            # Ten generated orders are enough to test the generator; more would keep the drones from the test's own orders.
            "TOTAL": "10",
            "LOW_RPS": "1",
            # Drones fly four times as fast as in the demo, because the test mostly waits for deliveries.
            "TIME_SCALE": os.environ.get("TIME_SCALE", "100"),
        }
        self.environment |= dict(zip(PORTS, map(str, free_ports(len(PORTS))), strict=True))
        self.lb = f"http://127.0.0.1:{self.environment['LB_PORT']}"
        self.kvfront = f"http://127.0.0.1:{self.environment['KVFRONT_PORT']}"
        self.statuses = set()  # of the answers to `orders`
        self.folder = folder
        self.file = "compose.yml"

    def compose(self, *arguments, limit_sec=COMMAND_SEC):
        """Runs Compose on this project."""
        project = ["--project-directory", self.folder, "-f", self.folder / self.file]
        return command([*self.compose_command, *project, *arguments], limit_sec, self.environment)

    @contextlib.contextmanager
    def unhardened(self):
        """Inside this block, containers have a writable file system and Docker's default rights."""
        text = (ROOT / "compose.yml").read_text(encoding="utf-8")
        text, count = re.subn(r"(?m)^(x-hardened: &hardened)\n(?:  .*\n)+", r"\1 {}\n", text)
        if count != 1:
            raise Failed("compose.yml has no block x-hardened")
        UNHARDENED.write_text(text, encoding="utf-8")
        self.file = UNHARDENED
        try:
            yield
        finally:
            self.file = "compose.yml"

    def up(self, *services, build=True):
        """Starts everything, as in the README, or some services and those they need."""
        begin = time.monotonic()
        options = ["-d", "--build"] if build else ["-d"]
        self.compose("up", *options, *services, limit_sec=UP_SEC)
        print(f"# up returned after {time.monotonic() - begin:.0f} s", flush=True)

    def broker(self, path):
        """The answer of RabbitMQ's management API to the services' user: status and body."""
        login = base64.b64encode(f"{RABBIT_USER}:{RABBIT_PASS}".encode()).decode()
        url = f"http://127.0.0.1:{self.environment['RABBIT_UI_PORT']}/api/{path}"
        return http("GET", url, headers={"Authorization": f"Basic {login}"})

    def down(self, *arguments):
        """Stops and removes the containers; returns the seconds it took."""
        begin = time.monotonic()
        try:
            self.compose("down", *arguments)
        except Failed as error:
            if "has active endpoints" not in str(error):
                raise
            if attached := containers_on(NETWORK):
                raise Failed(f"{error}\nstill on the network: {attached}") from error
            # Docker can miscount a network's endpoints until it restarts (https://github.com/moby/moby/issues/43286).
            # Compose then ends before it removes the volumes, unless the network is not its own.
            print(f"# Docker cannot remove the empty network {NETWORK}; it stays", flush=True)
            external = {"networks": {"default": {"external": True, "name": NETWORK}}}
            KEEP_NETWORK.write_text(json.dumps(external), encoding="utf-8")
            self.compose("-f", KEEP_NETWORK, "down", *arguments)
        return time.monotonic() - begin

    def containers(self, service):
        """The ids of a service's containers."""
        return self.compose("ps", "-q", service).split()

    def states(self):
        """For each container: its name, state, health and exit code."""
        ids = self.compose("ps", "-a", "-q").split()
        health = "{{if .State.Health}}{{.State.Health.Status}}{{else}}-{{end}}"
        form = f"{{{{.Name}}}} {{{{.State.Status}}}} {health} {{{{.State.ExitCode}}}}"
        return [line.split() for line in command(["docker", "inspect", "-f", form, *ids]).splitlines()]

    def keep_logs(self, title):
        """Appends the containers' logs so far to the log file."""
        with LOG.open("a", encoding="utf-8") as log:
            log.write(f"===== {title}\n{self.compose('logs', '--no-color')}")

    def order(self, key=None):
        """Posts one order of about 2 km; status and body."""
        order = {
            "origin": {"lat": 41.89, "lon": 12.48},
            "destination": {"lat": 41.90, "lon": 12.50},
            "weight": 1.5,
        }
        return http("POST", f"{self.lb}/deliveries", order, {"Idempotency-Key": key} if key else None)

    def orders(self, count):
        """Posts `count` orders, each with its own key. Returns the ids of the accepted ones."""
        ids = []
        for _ in range(count):
            status, body = self.order(str(uuid.uuid4()))
            self.statuses.add(status)
            if status in ACCEPTED:
                ids.append(body["id"])
            else:
                print(f"# POST /deliveries: {status} {body}", flush=True)
        return ids

    def status_of(self, order):
        """An order's status, or the answer that came instead."""
        status, body = http("GET", f"{self.lb}/deliveries/{order}")
        return body["status"] if status == 200 else f"{status} {body}"

    def undelivered(self, ids, limit_sec=DELIVERED_SEC):
        """The orders that are not delivered when the time is up, with their status; empty if all are delivered."""
        left = dict.fromkeys(ids, "?")

        def all_done():
            for order in list(left):
                left[order] = self.status_of(order)
                if left[order] == "delivered":
                    del left[order]
            return not left

        wait_for(all_done, limit_sec, every_sec=0.5)
        return left

    def clean_up(self, keep, show_states):
        """Saves the logs and removes everything that this run has created."""
        with contextlib.suppress(Failed, OSError):
            self.keep_logs("last life")
            if show_states:
                print(f"# containers at the end: {self.states()}\n# their logs: {LOG.relative_to(ROOT)}", flush=True)
        if keep:
            print(f"# running at {self.lb}; end it with: docker-compose -p {PROJECT} --profile four-nodes down -v", flush=True)
            return
        with contextlib.suppress(Failed):
            self.down("-v", "--remove-orphans", "-t", "2")
        subprocess.run(["docker", "rmi", "-f", IMAGE], capture_output=True, timeout=COMMAND_SEC, check=False)


def copy_project(folder):
    """Copies what Compose needs for the `prebuilt` image, so that a test can write .env without touching the user's."""
    shutil.copy(ROOT / "compose.yml", folder)
    for name in ("deploy", "scripts"):
        shutil.copytree(ROOT / name, folder / name)


def build(programs=None):
    """Makes sure that the base images exist, and stages the programs for the image: those of a folder, or newly compiled ones."""
    begin = time.monotonic()
    print(command(["scripts/base-images"], BUILD_SEC), end="", flush=True)
    command(["scripts/stage-programs", *(["--from", programs] if programs else [])], BUILD_SEC)
    print(f"# base images and programs ready after {time.monotonic() - begin:.0f} s", flush=True)
