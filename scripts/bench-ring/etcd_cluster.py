"""The cluster with members of etcd in place of kvstores."""

import contextlib
import socket
import subprocess
from pathlib import Path

from cluster import Cluster, Program
from wire import HOST

QUOTA_BYTES = 8 << 30


class EtcdCluster(Cluster):
    """Members a, b and c, and two fronts."""

    async def start(self) -> None:
        with contextlib.ExitStack() as stack:
            ports = [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(6)]
        peers = {name: f"http://{HOST}:{port}" for name, port in zip("abc", ports[3:], strict=True)}
        for (name, peer), port in zip(peers.items(), ports[:3], strict=True):
            flags = {
                "name": name,
                "initial-cluster": ",".join(f"{other}={url}" for other, url in peers.items()),
                "listen-client-urls": f"http://{HOST}:{port}",
                "advertise-client-urls": f"http://{HOST}:{port}",
                "listen-peer-urls": peer,
                "initial-advertise-peer-urls": peer,
                "quota-backend-bytes": str(QUOTA_BYTES),
                "pre-vote": "true",
            }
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
