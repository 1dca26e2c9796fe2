"""Our KV and etcd behind one interface, each with three nodes on disks and a link that can be slowed."""

import base64
import os
import shutil
import subprocess
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Any

from cluster import START_SEC, Cluster, Program, wait_for
from etcd_cluster import free_ports, member_flags
from slow_parts import Disk, Link
from wire import HOST, Client, Response

NODES = "abc"
SERVICES = ("gateway", "dispatcher", "drone-sim")
# Longer than the deadline of either system.
TIMEOUT_SEC = 10
PAGE_ITEMS = 1000


class Target(Cluster, ABC):
    """Operations return whether they succeeded. With `proxied`, the nodes are behind the link."""

    def __init__(self, programs: Path, folder: Path, launcher: Path, proxied: bool, front_count: int) -> None:
        super().__init__(programs, folder, {}, proxied)
        self.launcher, self.front_count = launcher, front_count
        self.link = Link()
        self.disks = {name: Disk(folder / f"{name}.delay") for name in NODES}
        # The nodes that faults hit. Neither is a leader.
        self.victim, self.second_victim = NODES[0], NODES[1]

    def delay_syncs(self, sec: float) -> None:
        for disk in self.disks.values():
            disk.delay(sec)

    @abstractmethod
    async def put(self, key: str, value: str, timeout_sec: float = TIMEOUT_SEC) -> bool: ...

    @abstractmethod
    async def put_all(self, keys: list[str], value: str) -> bool: ...

    @abstractmethod
    async def get(self, key: str) -> bool: ...

    @abstractmethod
    async def cas(self, key: str, old: str, new: str) -> bool: ...

    @abstractmethod
    async def scan(self, prefix: str) -> int:
        """The number of items up to the end, or up to the first failure."""

    @abstractmethod
    async def acquire(self, name: str, ttl_sec: int) -> bool: ...

    @abstractmethod
    async def read_over_link(self) -> None:
        """Makes reads cross the link, as writes do."""

    @abstractmethod
    async def lose_victims_disk(self) -> None: ...

    @abstractmethod
    async def victim_state(self) -> str | None:
        """What the cluster's status says, if it has one."""

    @abstractmethod
    async def victim_keys(self, prefix: str) -> int: ...

    @abstractmethod
    async def is_repaired(self, prefix: str) -> bool: ...


class Ours(Target):
    services: tuple[Program, ...] = ()

    async def start(self) -> None:
        backends = []
        for name in NODES:
            settings = {"DB_FILE": str(self.folder / f"{name}.db")} | self.disks[name].settings(
                self.programs / "kvstore"
            )
            self.stores[name] = Program(self.launcher, self.folder / f"{name}.log", settings)
            await self.start_store(name)
            port = self.stores[name].client.port
            backends.append(f"{name}=http://{HOST}:{await self.link.relay(port).start() if self.proxied else port}")
        for _ in range(self.front_count):
            await self.start_front(",".join(backends))
        await self.ready()
        await wait_for("all nodes vote", START_SEC, lambda: self.is_repaired(""))

    async def start_store(self, name: str) -> None:
        await self.stores[name].start()

    async def start_services(self) -> Client:
        """Returns the gateway. The others keep the disks busy, as in a real system. All work without a broker."""
        settings = {"KV_URL": f"http://{HOST}:{self.api.port}", "RABBIT_URL": f"amqp://{HOST}:{free_ports(1)[0]}"}
        self.services = tuple(Program(self.programs / name, self.folder / f"{name}.log", settings) for name in SERVICES)
        for service in self.services:
            await service.start()
        return self.services[0].client

    def all_programs(self) -> list[Program]:
        return [*self.services, *super().all_programs()]

    async def put(self, key: str, value: str, timeout_sec: float = TIMEOUT_SEC) -> bool:
        return (await self.api.call("PUT", f"/kv/{key}", {"value": value}, timeout_sec)).status == 200

    async def put_all(self, keys: list[str], value: str) -> bool:
        ops = [{"op": "put", "key": key, "value": value} for key in keys]
        response = await self.api.call("POST", "/kv/batch", {"ops": ops})
        return has(response, "results") and all(result["status"] == 200 for result in response.body["results"])

    async def get(self, key: str) -> bool:
        return (await self.api.call("GET", f"/kv/{key}")).status == 200

    async def cas(self, key: str, old: str, new: str) -> bool:
        return has(await self.api.call("POST", "/kv/cas", {"key": key, "old": old, "new": new}), "ok")

    async def scan(self, prefix: str) -> int:
        return await count_items(self.api, prefix)

    async def acquire(self, name: str, ttl_sec: int) -> bool:
        return has(await self.api.call("POST", f"/lock/acquire/{name}?ttl_sec={ttl_sec}"), "ok")

    async def read_over_link(self) -> None:
        """They always do."""

    async def lose_victims_disk(self) -> None:
        store = self.stores[self.victim]
        self.destroy(self.victim)
        self.stores[self.victim] = store

    async def victim_state(self) -> str:
        nodes = (await self.api.expect("GET", "/cluster"))["nodes"]
        node = next(node for node in nodes if node["name"] == self.victim)
        return f"{node['state']} (slow {node['slow']})" if node.get("slow") else str(node["state"])

    async def victim_keys(self, prefix: str) -> int:
        return await count_items(self.stores[self.victim].client, prefix)

    async def is_repaired(self, prefix: str) -> bool:
        status = await self.api.expect("GET", "/cluster")
        return not status["hints_waiting"] and all(n["up"] and n["standing"] == "voting" for n in status["nodes"])


def has(response: Response, field: str) -> bool:
    return response.status == 200 and bool(response.body.get(field))


async def count_items(client: Client, prefix: str) -> int:
    count, after = 0, ""
    while (page := await client.call("GET", f"/kv?prefix={prefix}&limit={PAGE_ITEMS}{after}")).status == 200:
        count += len(page.body["items"])
        if not page.body.get("next"):
            break
        after = f"&after={page.body['next']}"
    return count


def encoded(**fields: str) -> dict[str, Any]:
    return {name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}


class Etcd(Target):
    """The client uses the JSON API of the first leader."""

    async def start(self) -> None:
        ports = free_ports(6)
        listening = dict(zip(NODES, ports[3:], strict=True))
        relays = {name: self.link.relay(port) for name, port in listening.items()}
        self.peers = {n: f"http://{HOST}:{await relays[n].start() if self.proxied else listening[n]}" for n in NODES}
        self.flags: dict[str, dict[str, str]] = {}
        for name, port in zip(NODES, ports[:3], strict=True):
            self.flags[name] = member_flags(name, port, self.peers) | {
                "listen-peer-urls": f"http://{HOST}:{listening[name]}",
                # Otherwise a young cluster refuses to replace a member.
                "strict-reconfig-check": "false",
            }
            settings = {"PATH": os.environ["PATH"]} | self.disks[name].settings(Path("etcd"))
            self.stores[name] = Program(self.launcher, self.folder / f"{name}.log", settings)
            self.stores[name].client.port = port
            await self.start_store(name)
        self.ids: dict[str, str] = {}
        await wait_for("etcd has a leader", START_SEC, self.find_leader)
        self.victim, self.second_victim = (name for name in NODES if name != self.leader)
        self.client = self.stores[self.leader].client
        # The leader is on the near side, so its responses go out.
        relays[self.leader].directions.reverse()

    async def find_leader(self) -> bool:
        self.leader = ""
        for name, member in self.stores.items():
            status = await member.client.call("POST", "/v3/maintenance/status", {})
            if not has(status, "leader"):
                return False
            self.ids[name] = status.body["header"]["member_id"]
            if self.ids[name] == status.body["leader"]:
                self.leader = name
        return bool(self.leader)

    async def start_store(self, name: str) -> None:
        member = self.stores[name]
        command = [str(member.path), *(f"--{flag}={value}" for flag, value in self.flags[name].items())]
        with member.log.open("ab") as log:
            member.process = subprocess.Popen(command, cwd=self.folder, env=member.settings, stdout=log, stderr=log)

    async def put(self, key: str, value: str, timeout_sec: float = TIMEOUT_SEC) -> bool:
        return (await self.client.call("POST", "/v3/kv/put", encoded(key=key, value=value), timeout_sec)).status == 200

    async def put_all(self, keys: list[str], value: str) -> bool:
        puts = [{"request_put": encoded(key=key, value=value)} for key in keys]
        return has(await self.client.call("POST", "/v3/kv/txn", {"success": puts}), "succeeded")

    async def get(self, key: str) -> bool:
        return has(await self.client.call("POST", "/v3/kv/range", encoded(key=key)), "kvs")

    async def cas(self, key: str, old: str, new: str) -> bool:
        compare, put = encoded(key=key, value=old) | {"target": "VALUE"}, {"request_put": encoded(key=key, value=new)}
        return has(await self.client.call("POST", "/v3/kv/txn", {"compare": [compare], "success": [put]}), "succeeded")

    async def scan(self, prefix: str) -> int:
        return await count_range(self.client, prefix)

    async def acquire(self, name: str, ttl_sec: int) -> bool:
        lease = await self.client.call("POST", "/v3/lease/grant", {"TTL": ttl_sec})
        if not has(lease, "ID"):
            return False
        return has(
            await self.client.call("POST", "/v3/lock/lock", encoded(name=name) | {"lease": lease.body["ID"]}), "key"
        )

    async def read_over_link(self) -> None:
        self.client = Client(await self.link.relay(self.client.port).start())

    async def lose_victims_disk(self) -> None:
        self.stores[self.victim].kill()
        shutil.rmtree(self.folder / f"{self.victim}.etcd")
        await self.client.expect("POST", "/v3/cluster/member/remove", {"ID": self.ids[self.victim]})
        await self.client.expect("POST", "/v3/cluster/member/add", {"peerURLs": [self.peers[self.victim]]})
        self.flags[self.victim]["initial-cluster-state"] = "existing"

    async def victim_state(self) -> None:
        return None

    async def victim_keys(self, prefix: str) -> int:
        return await count_range(self.stores[self.victim].client, prefix, serializable=True, count_only=True)

    async def is_repaired(self, prefix: str) -> bool:
        # A member serves a linearizable read once it has caught up. Counting many keys would slow it down.
        response = await self.stores[self.victim].client.call("POST", "/v3/kv/range", encoded(key=f"{prefix}0"), 1)
        return has(response, "kvs")


async def count_range(client: Client, prefix: str, **options: bool) -> int:
    response = await client.call("POST", "/v3/kv/range", encoded(key=prefix, range_end=prefix + "~") | options)
    return int(response.body["count"]) if has(response, "count") else 0
