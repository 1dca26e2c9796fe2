"""The cluster with members of etcd in place of kvstores."""

import contextlib
import socket
import subprocess
from pathlib import Path

from cluster import Cluster, Program
from wire import HOST

QUOTA_BYTES = 8 << 30


def free_ports(count: int) -> list[int]:
    """Members must know each other's ports before they start."""
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


def member_flags(name: str, client_port: int, peers: dict[str, str]) -> dict[str, str]:
    return {
        "name": name,
        "initial-cluster": ",".join(f"{other}={url}" for other, url in peers.items()),
        "listen-client-urls": f"http://{HOST}:{client_port}",
        "advertise-client-urls": f"http://{HOST}:{client_port}",
        "listen-peer-urls": peers[name],
        "initial-advertise-peer-urls": peers[name],
        "quota-backend-bytes": str(QUOTA_BYTES),
        "pre-vote": "true",
    }


class EtcdCluster(Cluster):
    """Members a, b and c, and two fronts."""

    async def start(self) -> None:
        ports = free_ports(6)
        peers = {name: f"http://{HOST}:{port}" for name, port in zip("abc", ports[3:], strict=True)}
        for name, port in zip(peers, ports[:3], strict=True):
            flags = member_flags(name, port, peers)
            member = self.stores[name] = Program(Path("etcd"), self.folder / f"{name}.log", {})
            member.client.port = port
            with member.log.open("ab") as log:
                command = ["etcd", *(f"--{flag}={value}" for flag, value in flags.items())]
                member.process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)
        for _ in range(2):
            await self.start_front("etcd://" + ",".join(f"{HOST}:{port}" for port in ports[:3]))
        await self.ready()

    async def dispensable_node(self) -> Program:
        nodes = (await self.api.expect("GET", "/cluster"))["nodes"]
        follower = next(node["url"] for node in nodes if not node["leader"])
        return next(member for member in self.stores.values() if follower.endswith(f":{member.client.port}"))
