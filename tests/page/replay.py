"""A gateway that plays a synthesised stream: the dashboard's files, `/events`, `/stats`, `/zones`, `/playback`, from one seed.

For looks at the page that need what a demo has not: a thousand drones, a break on command, an empty system.

    tests/page/replay.py --drones 1000 --port 21900
"""

import argparse
import http.server
import json
import math
import pathlib
import random
import sys
import threading
import time
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parents[2]
DASHBOARD = ROOT / "dashboard"
MEDIA = {".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8",
         ".svg": "image/svg+xml"}
POLICY = ("default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; object-src 'none'; "
          "require-trusted-types-for 'script'; trusted-types 'none'")
BOUNDS = {"lat_min": 41.80, "lat_max": 41.98, "lon_min": 12.37, "lon_max": 12.60}
ROWS = COLS = 2
SLOTS = 2  # of each charge point
TICK_SEC = 0.1  # time between frames of the stream
KEPT_FRAMES = 600
RECORDED_DRONES_MAX = 100  # a larger fleet has no playback here
STEP_KM = 0.06  # per tick
KM_PER_DEGREE = 111.195

# The page times its own requests. With a usual limit, a busy machine would raise the banner.
SLO = {"long_sec": 3600, "short_sec": 300, "burn_limit": 2, "risk_budget_percent": 25, "min_events": 20, "objectives": [
    {"name": "within 60 s", "of": "requests", "max_ms": 60_000, "target_percent": 95},
    {"name": "assigned in 40 s", "of": "orders", "until": "assigned", "max_ms": 40_000, "target_percent": 95},
    {"name": "delivered in 180 s", "of": "orders", "until": "delivered", "max_ms": 180_000, "target_percent": 95}]}


def zones() -> dict:
    """The answer of `GET /zones` for two by two zones over Rome."""
    high = (BOUNDS["lat_max"] - BOUNDS["lat_min"]) / ROWS
    wide = (BOUNDS["lon_max"] - BOUNDS["lon_min"]) / COLS
    out = []
    for row in range(ROWS):
        for col in range(COLS):
            lat_max, lon_min = BOUNDS["lat_max"] - row * high, BOUNDS["lon_min"] + col * wide
            bounds = {"lat_min": lat_max - high, "lat_max": lat_max, "lon_min": lon_min, "lon_max": lon_min + wide}
            charge = {"lat": lat_max - high / 2, "lon": lon_min + wide / 2}
            out.append({"name": f"zone {row * COLS + col}", "row": row, "col": col, "bounds": bounds, "charge": charge,
                        "neighbors": []})
    return {"bounds": BOUNDS, "rows": ROWS, "cols": COLS, "zones": out, "adjacency": {}}


class World:
    """Drones that deliver orders for ever. The same seed gives the same flights."""

    def __init__(self, drones: int, waiting: int, seed: int = 7, busy_of_ten: int = 7) -> None:
        self.chance = random.Random(seed)
        self.now = time.time()
        self.made = 0
        self.busy_of_ten = busy_of_ten
        self.drones: dict[str, dict] = {}
        self.orders: dict[str, dict] = {}
        self.delivered = 0
        self.zones = zones()
        for number in range(1, drones + 1):
            self.drones[f"drone-{number}"] = self._drone(number)
        for _ in range(waiting):
            self._order(self.now - self.chance.random() * 60)
        for number, drone in enumerate(self.drones.values()):
            if number % 10 < busy_of_ten:
                self._assign(drone, self._order(self.now - self.chance.random() * 90))
        for age in range(0, 3000, 12) if drones else ():
            self._past(self.now - 30 - age)

    def _place(self) -> dict:
        part = self.chance.random
        return {"lat": BOUNDS["lat_min"] + 0.18 * (0.06 + 0.88 * part()), "lon": BOUNDS["lon_min"] + 0.23 * (0.06 + 0.88 * part())}

    def _drone(self, number: int) -> dict:
        status = (["busy"] * self.busy_of_ten + ["idle"] * (8 - self.busy_of_ten) + ["charging", "retiring"])[(number - 1) % 10]
        zone = self.zones["zones"][number % 4]
        at_charge = status in ("charging", "idle")
        kind = ("light", "medium", "heavy")[number % 3]
        charging = {}
        if status == "charging":
            before = sum(one["status"] == "charging" and one["zone"] == zone["name"] for one in self.drones.values())
            charging = {"charge_queue": max(0, before + 1 - SLOTS), "charge_since": self.now - 60 + number}
        return charging | {"id": f"drone-{number}", "type": kind, "status": "idle" if status == "busy" else status,
                "battery": 20 + self.chance.random() * 80, "pos": dict(zone["charge"]) if at_charge else self._place(),
                "speed": 0.25, "current_delivery": None, "at_charge": at_charge, "zone": zone["name"]}

    def _order(self, at: float) -> dict:
        self.made += 1
        stamp = f"{int(at * 1000):012x}"
        one = {"id": f"{stamp[:8]}-{stamp[8:]}-7{self.made % 4096:03x}-8000-{self.made:012x}", "status": "pending", "drone_id": None,
               "origin": self._place(), "destination": self._place(), "weight": round(0.3 + self.chance.random() * 9, 2),
               "origin_zone": "zone 0", "destination_zone": "zone 3", "timestamp": at, "leg": None,
               "history": [{"at": at, "status": "pending"}], "delivery_eta": at + 120}
        self.orders[one["id"]] = one
        return one

    def _past(self, at: float) -> None:
        one = self._order(at)
        assigned, picked = at + 2 + self.chance.random() * 30, at + 40 + self.chance.random() * 30
        done = picked + 20 + self.chance.random() * 80
        one.pop("delivery_eta")
        one |= {"status": "delivered", "drone_id": f"drone-{self.chance.randint(1, len(self.drones))}", "assigned_at": assigned,
                "picked_up_at": picked, "delivered_at": done}
        one["history"] += [{"at": assigned, "status": "assigned", "leg": "to_origin", "drone_id": one["drone_id"]},
                           {"at": picked, "status": "in_flight", "leg": "to_destination", "drone_id": one["drone_id"]},
                           {"at": done, "status": "delivered"}]
        self.delivered += 1

    def _assign(self, drone: dict, one: dict) -> None:
        at = self.now
        one |= {"status": "in_flight", "drone_id": drone["id"], "leg": "to_origin", "assigned_at": at, "delivery_eta": at + 60}
        one["history"].append({"at": at, "status": "assigned", "leg": "to_origin", "drone_id": drone["id"]})
        drone |= {"status": "busy", "current_delivery": one["id"], "at_charge": False}

    def step(self, now: float) -> tuple[list, list]:
        """The changes: patches of drones, and complete orders."""
        self.now = now
        patches, changed = [], []
        for drone in self.drones.values():
            if drone["status"] != "busy":
                continue
            one = self.orders[drone["current_delivery"]]
            target = one["origin"] if one["leg"] == "to_origin" else one["destination"]
            if self._fly(drone, target):
                self._arrived(drone, one, changed)
            drone["battery"] = drone["battery"] - 0.05 if drone["battery"] > 15 else 100.0
            patches.append({"id": drone["id"], "pos": dict(drone["pos"]), "battery": drone["battery"],
                            "status": drone["status"], "current_delivery": drone["current_delivery"]})
        return patches, changed

    @staticmethod
    def _fly(drone: dict, target: dict) -> bool:
        north = target["lat"] - drone["pos"]["lat"]
        east = target["lon"] - drone["pos"]["lon"]
        km = math.hypot(north, east * 0.744) * KM_PER_DEGREE
        part = min(1.0, STEP_KM / km) if km else 1.0
        drone["pos"] = {"lat": drone["pos"]["lat"] + north * part, "lon": drone["pos"]["lon"] + east * part}
        return part >= 1

    def _arrived(self, drone: dict, one: dict, changed: list) -> None:
        changed.append(one)
        if one["leg"] == "to_origin":
            one |= {"leg": "to_destination", "picked_up_at": self.now}
            one["history"].append({"at": self.now, "status": "in_flight", "leg": "to_destination", "drone_id": drone["id"]})
            return
        one |= {"status": "delivered", "leg": None, "delivered_at": self.now}
        one.pop("delivery_eta", None)
        one["history"].append({"at": self.now, "status": "delivered"})
        self.delivered += 1
        following = self._order(self.now)
        self._assign(drone, following)
        changed.append(following)

    def stats(self) -> dict:
        """The answer of `GET /stats`."""
        count = {status: 0 for status in ("pending", "assigned", "in_flight", "delivered", "cancelled", "failed")}
        for one in self.orders.values():
            count[one["status"]] += 1
        figures = {"count": 200, "p50_sec": 12.4, "p95_sec": 28.1, "p99_sec": 31.9, "max_sec": 33.0}
        if not self.drones:
            figures = {"count": 0, "p50_sec": None, "p95_sec": None, "p99_sec": None, "max_sec": None}
        bound = {"count": 200, "mean_sec": 54.0, "lower_bound_sec": 40.0, "gap": 0.35} if self.drones else {"count": 0, "mean_sec": None,
                 "lower_bound_sec": None, "gap": None}
        slow = {key: value and (value if key == "count" else value * 4) for key, value in figures.items()}
        return {"now": time.time(), "deliveries": count | {"total": sum(count.values()), "complete": True},
                "latency": {"window_sec": 900.0, "assign": figures, "pick_up": figures, "deliver": slow, "bound": bound},
                "fleet": {}, "recent_events": []}


class Gateway(http.server.ThreadingHTTPServer):
    """Serves one world. With `answers` False it accepts nothing, like a dead gateway. `drop()` ends all streams."""

    daemon_threads = True
    # A page requests some forty files at once. With the default backlog of five, a busy machine would lose connections, which are retried seconds later.
    request_queue_size = 128

    def __init__(self, port: int, world: World, is_still: bool = False) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.world = world
        self.answers = True
        self.opened = 0
        self.generation = 0
        self.head = 0
        self.frames: list[str] = []
        self.recording: dict[int, dict] = {}
        self.lock = threading.Condition()
        self.is_still = is_still
        threading.Thread(target=self.serve_forever, daemon=True).start()
        threading.Thread(target=self._play, daemon=True).start()

    @property
    def url(self) -> str:
        """Its address."""
        return f"http://127.0.0.1:{self.server_address[1]}"

    def handle_error(self, request, client_address) -> None:
        """A page that closes while it is answered is no error."""
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)

    def drop(self, epoch_too: bool = False) -> None:
        """Ends all streams. With `epoch_too`, another gateway answers from then on, which does not know the ids of the first."""
        with self.lock:
            self.generation += 1
            if epoch_too:
                self.frames.clear()
                self.head += 1
            self.lock.notify_all()

    def send(self, kind: str, **data: object) -> None:
        """Sends one event to all streams."""
        with self.lock:
            self.head += 1
            self.frames.append(f"event: {kind}\nid: {self.head}\ndata: {json.dumps({'at': time.time()} | data)}\n\n")
            self.lock.notify_all()

    def _play(self) -> None:
        due = time.monotonic()
        while True:
            # Missed ticks are not made up for: on a slow machine, requests would never get the lock.
            time.sleep(max(TICK_SEC / 2, due - time.monotonic()))
            due = time.monotonic() + TICK_SEC
            if self.is_still:
                continue
            with self.lock:
                drones, orders = self.world.step(time.time())
                self._push(drones, orders)
                self._record()

    def _record(self) -> None:
        world, at = self.world, int(self.world.now)
        if at not in self.recording and len(world.drones) <= RECORDED_DRONES_MAX:
            self.recording[at] = {"at": at, "every_sec": 1, "deliveries": world.stats()["deliveries"], "drones": [dict(one) for one in world.drones.values()]}
            self.recording.pop(at - 900, None)

    def _push(self, drones: list, orders: list) -> None:
        at = self.world.now
        self.head += 1
        text = ""
        for kind, items in (("drones", drones), ("deliveries", orders)):
            if items:
                text += f"event: {kind}\nid: {self.head}\ndata: {json.dumps({'at': at, 'items': items})}\n\n"
        self.frames.append(text)
        del self.frames[:-KEPT_FRAMES]
        self.lock.notify_all()

    def snapshot(self) -> str:
        """The event with the complete state."""
        body = {"at": time.time(), "drones": list(self.world.drones.values()), "deliveries": list(self.world.orders.values())[-1000:]}
        return f"retry: 1000\nevent: snapshot\nid: {self.head}\ndata: {json.dumps(body)}\n\n"


class Handler(http.server.BaseHTTPRequestHandler):
    """One request."""

    server: Gateway

    def log_message(self, *_args) -> None:
        """Logs nothing."""

    def do_GET(self) -> None:  # noqa: N802, the name is that of http.server
        """Answers like the gateway."""
        path = urllib.parse.urlsplit(self.path)
        if not self.server.answers:
            self.send_error(503)
        elif path.path in ("/dashboard", "/"):
            self._file("index.html")
        elif path.path.startswith("/dashboard/"):
            self._file(path.path.removeprefix("/dashboard/").replace("..", ""))
        elif path.path.startswith("/track/"):
            self._file("track.html")
        elif path.path.startswith("/drones/"):
            with self.server.lock:
                self._json(self.server.world.drones.get(path.path.split("/")[-1]))
        elif path.path == "/events":
            self._events(urllib.parse.parse_qs(path.query).get("after", [None])[0])
        elif path.path in ("/stats", "/zones"):
            with self.server.lock:
                self._json(self.server.world.stats() if path.path == "/stats" else self.server.world.zones)
        elif path.path == "/slo":
            self._json(SLO)
        elif path.path == "/playback":
            at = int(float(urllib.parse.parse_qs(path.query)["at"][0]))
            with self.server.lock:
                frames = list(self.server.recording.values())
                self._json({"frames": [frame for frame in frames if frame["at"] >= at] or frames[-1:]})
        elif path.path.startswith("/deliveries/"):
            with self.server.lock:
                self._json(self.server.world.orders.get(path.path.split("/")[-1]))
        else:
            self.send_error(404)

    def _json(self, body: object) -> None:
        self._send(200 if body is not None else 404, "application/json", json.dumps(body).encode())

    def _file(self, name: str) -> None:
        file = DASHBOARD / name
        if file.suffix not in MEDIA or not file.is_file():
            self.send_error(404)
            return
        self._send(200, MEDIA[file.suffix], file.read_bytes())

    def _send(self, status: int, media: str, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Type", media)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Security-Policy", POLICY)
        self.end_headers()
        self.wfile.write(body)

    def _events(self, after: str | None) -> None:
        server = self.server
        with server.lock:
            server.opened += 1
            generation = server.generation
            place = int(after) if after and after.isdigit() else -1
            first = server.head - len(server.frames)
            text = "".join(server.frames[place - first:]) if first <= place <= server.head else server.snapshot()
            place = server.head
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        try:
            while server.generation == generation and server.answers:
                self.wfile.write(text.encode())
                self.wfile.flush()
                with server.lock:
                    server.lock.wait_for(lambda: server.head != place or server.generation != generation, 10)
                    text = "".join(server.frames[len(server.frames) - (server.head - place):])
                    place = server.head
        except OSError:
            pass  # the viewer has disconnected


def main() -> None:
    """Plays until it is interrupted."""
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--drones", type=int, default=1000)
    arguments.add_argument("--waiting", type=int, default=20)
    arguments.add_argument("--port", type=int, default=0)
    options = arguments.parse_args()
    gateway = Gateway(options.port, World(options.drones, options.waiting))
    print(f"{gateway.url}/dashboard", flush=True)
    threading.Event().wait()


if __name__ == "__main__":
    main()
