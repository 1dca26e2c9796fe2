"""What the benchmarks in Python share: programs that end with the benchmark, and a receiver that counts."""

import contextlib
import http.client
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import time

READY_SEC = 60

NGINX = """
worker_processes 1; daemon off; pid {folder}/nginx.pid; error_log {folder}/nginx.log;
events {{ worker_connections 1000; }}
http {{
  access_log off; keepalive_requests 1000000; client_body_temp_path {folder}/body;
  proxy_temp_path {folder}/a; fastcgi_temp_path {folder}/b; uwsgi_temp_path {folder}/c; scgi_temp_path {folder}/d;
  server {{ listen 127.0.0.1:{port}; location / {{ return 204; }} }}
  server {{ listen 127.0.0.1:{count_port}; location / {{ stub_status; }} }}
}}
"""


def start(programs, folder, name, command, environment=None):
    """A program that ends with the benchmark."""
    # By default these signals end Python without any clean-up, and they do not reach a program in a session of its own.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) == signal.SIG_DFL:
            signal.signal(number, lambda *_: sys.exit("interrupted"))
    log = programs.enter_context(open(os.path.join(folder, f"{name}.log"), "wb"))  # noqa: SIM115
    program = subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=folder, env=os.environ | (environment or {}), start_new_session=True
    )

    def stop():
        with contextlib.suppress(ProcessLookupError):
            os.killpg(program.pid, signal.SIGTERM)
        try:
            program.wait(20)
        except subprocess.TimeoutExpired:
            os.killpg(program.pid, signal.SIGKILL)

    programs.callback(stop)
    return program


def wait_for(what, condition):
    """The first true value of the condition."""
    deadline = time.monotonic() + READY_SEC
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, http.client.HTTPException):
            if value := condition():
                return value
        time.sleep(0.1)
    sys.exit(f"{what} did not start within {READY_SEC} s")


def free_port():
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return listener.getsockname()[1]


def connects(port):
    socket.create_connection(("127.0.0.1", port), timeout=1).close()
    return True


class Receiver:
    """nginx, which counts."""

    def __init__(self, programs, folder):
        port, self.count_port = free_port(), free_port()
        self.url = f"http://127.0.0.1:{port}/hook"
        config = pathlib.Path(folder, "nginx.conf")
        config.write_text(NGINX.format(folder=folder, port=port, count_port=self.count_port), encoding="utf-8")
        start(programs, folder, "nginx", ["nginx", "-c", config])
        wait_for("nginx", lambda: connects(port))
        self.looks = 0

    def count(self):
        """Requests so far, without those that ask for the count."""
        connection = http.client.HTTPConnection("127.0.0.1", self.count_port, timeout=5)
        connection.request("GET", "/")
        text = connection.getresponse().read().decode()
        connection.close()
        self.looks += 1
        return int(re.search(r"\n ?\d+ \d+ (\d+)", text)[1]) - self.looks


class Postgres:
    """A server of its own that keeps what it has committed. PostgreSQL refuses to run as root."""

    def __init__(self, programs, folder):
        binaries = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), default=None)
        if not binaries:
            sys.exit("PostgreSQL is missing (Debian's package `postgresql`)")
        self.user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.getuid() == 0 else []
        port, data = free_port(), f"{folder}/postgres"
        os.mkdir(data)
        if self.user:
            shutil.chown(data, "postgres", "postgres")
        subprocess.run([*self.user, binaries / "initdb", "--auth=trust", "--username=bench", "-D", data], check=True, stdout=subprocess.DEVNULL)
        settings = [f"-cport={port}", "-clisten_addresses=127.0.0.1", "-cunix_socket_directories=", "-cmax_connections=300"]
        start(programs, folder, "postgres-server", [*self.user, binaries / "postgres", "-D", data, *settings])
        self.url = f"postgres://bench@127.0.0.1:{port}"
        self.psql = [binaries / "psql", f"{self.url}/postgres", "-c"]
        wait_for("PostgreSQL", lambda: subprocess.run([*self.psql, "SELECT 1"], check=False, capture_output=True).returncode == 0)

    def new(self, name):
        """The URL of a new database."""
        subprocess.run([*self.psql, f"CREATE DATABASE {name}"], check=True, stdout=subprocess.DEVNULL)
        return f"{self.url}/{name}"
