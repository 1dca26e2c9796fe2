"""Serves the dashboard with a ring that a test sets, for states that a real cluster passes too quickly."""

import contextlib
import http.server
import json
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from one_process import ROOT

Json = dict[str, Any]

PARTITIONS = 4096
RANGES = 64
RF = 2
BEGAN_MS = 1_800_000_000_000


@dataclass
class Ring:
    """What kvfront reports. `new` is the next ring, and is empty while settled."""

    old: list[str]
    new: list[str] = field(default_factory=list)
    number: int = 1
    phase: str = "settled"
    down: list[str] = field(default_factory=list)
    filling: list[str] = field(default_factory=list)
    rf: int = RF
    # The nodes of each availability zone, in the old and the new ring.
    zones: dict[str, list[str]] = field(default_factory=dict)
    next_zones: dict[str, list[str]] = field(default_factory=dict)
    quorum_share: float = 1
    disks: Json = field(default_factory=dict)
    memories: Json = field(default_factory=dict)
    damage: Json = field(default_factory=dict)
    # Further fields of the change's status.
    change: Json = field(default_factory=dict)

    @property
    def names(self) -> list[str]:
        return sorted({*self.old, *self.new})

    @property
    def list_len(self) -> int:
        return 2 * self.rf - 1

    def role(self, name: str) -> str:
        if name not in self.old:
            return "joining"
        return "leaving" if self.new and name not in self.new else "member"

    def zone(self, name: str) -> Json:
        zones = self.zones if name in self.old else self.next_zones
        return next(({"zone": zone} for zone, names in zones.items() if name in names), {})

    def status(self) -> Json:
        nodes = [
            {
                "name": name,
                "role": self.role(name),
                "up": name not in self.down,
                "records": 1234,
                "next_share": (name in self.new) / len(self.new) if self.new else None,
            }
            for name in self.names
        ]
        known = {"number": self.number, "phase": self.phase, "rf": self.rf, "next_rf": self.rf if self.new else None}
        zones = {"zones": self.zones, "next_zones": self.next_zones if self.new else None}
        return known | zones | {"nodes": nodes, "tidying": False} | self.change

    def cluster(self) -> Json:
        nodes = [
            {
                "name": name,
                "url": f"http://{name}:9000",
                "up": name not in self.down,
                "state": "down" if name in self.down else "up",
                "standing": "filling" if name in self.filling else "voting",
                "hints_waiting": 0,
                "disk": self.disks.get(name),
                "memory": self.memories.get(name),
                "damage": self.damage.get(name),
                "home_partitions": (name in self.old) * self.rf * PARTITIONS // len(self.old),
            }
            | self.zone(name)
            for name in self.names
        ]
        says = {
            "status": "serving",
            "epoch": str(self.number),
            "counters": {},
            "ring": {"partitions": PARTITIONS, "list": self.list_len},
            "rf": self.rf,
            "quorum_share": self.quorum_share,
            "engine": "kvstore",
            "nodes": nodes,
            "change": self.status(),
        }
        return {"kv": {"says": says}, "lb": {}, "rabbit": {}, "chaos": False}

    def table(self, ring: list[str]) -> Json:
        """Range N has the nodes from place N on."""
        places = [self.names.index(name) for name in ring]
        ranks = range(self.list_len)
        ranges = [
            {"from": n * PARTITIONS // RANGES, "nodes": [places[(n + rank) % len(ring)] for rank in ranks]}
            for n in range(RANGES)
        ]
        return {"rf": self.rf, "ranges": ranges}

    def drawing(self) -> Json:
        known = {"epoch": str(self.number), "partitions": PARTITIONS, "nodes": self.names} | self.table(self.old)
        return known | ({"next": self.table(self.new)} if self.new else {})


@dataclass
class Script:
    """The server's address, and what it responds."""

    url: str
    ring: Ring
    journey: Json = field(default_factory=dict)
    lb: Json = field(default_factory=dict)
    probes: Json = field(default_factory=lambda: {"kvfronts": []})

    def response(self, path: str) -> Json | None:
        if path.startswith("/cluster/keys/"):
            return self.journey
        cluster = self.ring.cluster() | {"lb": self.lb}
        return {"/cluster": cluster, "/cluster/ring": self.ring.drawing(), "/cluster/probes": self.probes}.get(path)


@contextlib.contextmanager
def serving(ring: Ring) -> Iterator[Script]:
    script = Script("", ring)

    class Handler(http.server.SimpleHTTPRequestHandler):
        def __init__(self, *args: Any) -> None:
            super().__init__(*args, directory=str(ROOT))

        def do_GET(self) -> None:
            response = script.response(self.path)
            if self.path.startswith("/dashboard/"):
                super().do_GET()
            elif response is None:
                self.send_error(404)
            else:
                self.send_response(200)
                self.end_headers()
                self.wfile.write(json.dumps(response).encode())

        def log_message(self, *_: object) -> None:
            """Logs nothing."""

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        script.url = f"http://127.0.0.1:{server.server_port}/dashboard/index.html"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield script
        server.shutdown()
