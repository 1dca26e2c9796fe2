"""Three Consul servers on loopback."""

import contextlib
import json
import socket
import subprocess
from pathlib import Path

from cluster import START_SEC, Program, wait_for
from wire import HOST

# The default of 200 would reject most blocking queries, which all come from one address.
MAX_CONNECTIONS = 100_000


class ConsulCluster:
    def __init__(self, program: Path, folder: Path) -> None:
        self.servers = {name: Program(program, folder / f"consul-{name}.log", {}) for name in "abc"}

    async def start(self) -> Program:
        """Returns the leader, once all servers vote."""
        with contextlib.ExitStack() as stack:
            ports = {
                name: {
                    use: stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1]
                    for use in ("http", "server", "serf_lan")
                }
                for name in self.servers
            }
        for name, server in self.servers.items():
            config = {
                "server": True,
                "bootstrap_expect": len(self.servers),
                "node_name": name,
                "data_dir": str(server.log.with_suffix("")),
                "bind_addr": HOST,
                "client_addr": HOST,
                "ports": ports[name] | {"dns": -1, "grpc": -1, "serf_wan": -1},
                "retry_join": [f"{HOST}:{ports[other]['serf_lan']}" for other in ports if other != name],
                "retry_interval": "1s",
                "limits": {"http_max_conns_per_client": MAX_CONNECTIONS},
                "disable_update_check": True,
            }
            file = server.log.with_suffix(".json")
            file.write_text(json.dumps(config))
            server.client.port = ports[name]["http"]
            with server.log.open("ab") as log:
                command = [str(server.path), "agent", f"-config-file={file}"]
                server.process = subprocess.Popen(command, stdout=log, stderr=log)

        async def all_are_healthy() -> bool:
            # Until there is a leader, the response is an error in plain text.
            with contextlib.suppress(json.JSONDecodeError):
                checks = await self.servers["a"].client.call("GET", "/v1/health/state/passing")
                return checks.status == 200 and len(checks.body) == len(self.servers)
            return False

        await wait_for("Consul's servers are healthy", START_SEC, all_are_healthy)
        return await self.leader()

    async def leader(self) -> Program:
        peers = (await self.servers["a"].client.expect("GET", "/v1/operator/raft/configuration"))["Servers"]
        if sum(peer["Voter"] for peer in peers) != len(self.servers):
            raise RuntimeError(f"not all of Consul's servers vote: {peers}")
        return next(self.servers[peer["Node"]] for peer in peers if peer["Leader"])
