"""Three nodes and two kvfronts as separate programs, which can be killed, restarted and paused."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from one_process import PROGRAM, reserve_port, wait_for

from dronedispatch import KV, Error

# Until a cluster serves, on a busy machine.
START_SEC = 60


class Process:
    """A program that appends to `log`. `url` is where it listens, if it does."""

    def __init__(self, command: Sequence[str | Path], settings: dict[str, str], log: Path, url: str = "") -> None:
        self.command = command
        # The developer's own variables, such as API_KEY or SECURE, must not reach it.
        self.settings = {"PATH": os.environ["PATH"]} | settings
        self.log = log
        self.url = url
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as output:
            self.child = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=self.settings
            )

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()

    @contextlib.contextmanager
    def killed(self) -> Iterator[None]:
        self.kill()
        try:
            yield
        finally:
            self.start()

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.child.send_signal(signal.SIGSTOP)
        try:
            # The signal takes effect a moment later.
            os.waitid(os.P_PID, self.child.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            yield
        finally:
            self.child.send_signal(signal.SIGCONT)


@dataclass
class Cluster:
    folder: Path
    stack: contextlib.ExitStack
    nodes: list[Process]
    fronts: list[Process]

    @property
    def urls(self) -> list[str]:
        return [front.url for front in self.fronts]

    def start(self, name: str, command: Sequence[str | Path], settings: dict[str, str], url: str = "") -> Process:
        """Starts a program that is killed with the cluster."""
        process = Process(command, settings, self.folder / f"{name}.log", url)
        self.stack.callback(process.kill)
        return process

    def start_kvstore(self, name: str) -> Process:
        return self.start_server("kvstore", name, {"DB_FILE": str(self.folder / f"{name}.db")})

    def start_server(self, program: str, name: str, settings: dict[str, str]) -> Process:
        address = self._address()
        return self.start(name, [PROGRAM.with_name(program)], {"LISTEN": address} | settings, f"http://{address}")

    def _address(self) -> str:
        return f"127.0.0.1:{reserve_port(self.stack)}"

    def _start_kvstores(self) -> str:
        self.nodes = [self.start_kvstore(name) for name in "abc"]
        return ",".join(f"{name}={node.url}" for name, node in zip("abc", self.nodes, strict=True))

    def _start_etcd(self) -> str:
        peers = {name: f"http://{self._address()}" for name in "abc"}
        for name, peer in peers.items():
            url = f"http://{self._address()}"
            settings = {
                "ETCD_NAME": name,
                "ETCD_DATA_DIR": str(self.folder / name),
                "ETCD_LISTEN_CLIENT_URLS": url,
                "ETCD_ADVERTISE_CLIENT_URLS": url,
                "ETCD_LISTEN_PEER_URLS": peer,
                "ETCD_INITIAL_ADVERTISE_PEER_URLS": peer,
                "ETCD_INITIAL_CLUSTER": ",".join(f"{name}={peer}" for name, peer in peers.items()),
            }
            self.nodes.append(self.start(name, ["etcd"], settings, url))
        return "etcd://" + ",".join(node.url.removeprefix("http://") for node in self.nodes)

    def wait_until_serving(self) -> None:
        def serves(url: str) -> bool:
            with contextlib.suppress(Error), KV(url) as kv:
                return bool(kv.put("cluster/serves", True))
            return False

        assert wait_for(lambda: all(map(serves, self.urls)), START_SEC), f"no cluster; see the logs in {self.folder}"


@contextlib.contextmanager
def running_cluster(folder: Path, *, on_etcd: bool = False) -> Iterator[Cluster]:
    """A cluster with its data and logs in `folder`."""
    with contextlib.ExitStack() as stack:
        cluster = Cluster(folder, stack, [], [])
        backends = cluster._start_etcd() if on_etcd else cluster._start_kvstores()
        cluster.fronts = [cluster.start_server("kvfront", f"front{at}", {"BACKENDS": backends}) for at in (1, 2)]
        cluster.wait_until_serving()
        yield cluster
