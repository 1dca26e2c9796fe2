#!/usr/bin/env python3
"""Flies one drone through its record in the KV: python3 drone_kv.py [NAME] [KV_URL].

It flies straight, also through no-fly zones. drone.py, which must be in the same folder, gets waypoints instead.
"""

import json
import math
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from typing import Any

from drone import HEADERS, NAME, REPORT_EVERY_SEC, Craft, chargers_of

KV = sys.argv[2] if len(sys.argv) > 2 else "http://127.0.0.1:9000"
AT_CHARGE_DEG = 0.0005

Point = dict[str, float]


def get(key: str) -> Any:
    """The key's `value` and `version`; None if it does not exist."""
    request = urllib.request.Request(f"{KV}/kv/{urllib.parse.quote(key, safe=':')}", headers=HEADERS)
    try:
        with urllib.request.urlopen(request, timeout=5) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        if error.code == 404:
            return None
        raise


def write(version: str | None, record: dict[str, Any]) -> None:
    """Replaces the drone's record if it still has this version. If not, the next round sees what has changed."""
    body = json.dumps({"key": f"drone:{NAME}", "version": version, "new": record}).encode()
    urllib.request.urlopen(urllib.request.Request(f"{KV}/kv/cas", body, HEADERS), timeout=5).close()


def is_at(pos: Point, place: Point) -> bool:
    return all(abs(pos[axis] - place[axis]) <= AT_CHARGE_DEG for axis in ("lat", "lon"))


def is_stopped(drone: dict[str, Any]) -> bool:
    """Whether it must not take off. Only a recall that is dated no earlier than the stop allows that."""
    stop, recall = drone.get("out_of_service"), drone.get("recall")
    if stop is None or stop is False:
        return False
    return not (recall and isinstance(stop, dict) and recall["since"] >= stop.get("since", math.inf))


def goal(drone: dict[str, Any], pos: Point, chargers: list[Point]) -> Point | None:
    """Where the dispatcher wants the drone to be; None: where it is."""
    trouble = drone.get("trouble")
    if isinstance(trouble, dict) and trouble.get("action") == "hold":
        return None
    if is_stopped(drone) and any(is_at(pos, charger) for charger in chargers):  # where it is on the ground
        return None
    stop = drone.get("out_of_service")
    # A record from a backup may name an order that the drone has flown since.
    is_restored = is_stopped(drone) and isinstance(stop, dict) and stop.get("restored")
    if drone["status"] == "busy" and not is_restored:
        found = get("delivery:" + drone["current_delivery"])
        order = found["value"] if found else {}
        # The two records change one after the other: until both agree, the drone waits.
        if order.get("drone_id") == NAME:
            return {"to_origin": order["origin"], "to_destination": order["destination"]}.get(order["leg"])
    if drone["status"] in ("charging", "retiring"):
        here = pos["lat"], pos["lon"]
        return drone.get("charge_at") or min(chargers, key=lambda at: math.dist(here, (at["lat"], at["lon"])))
    return None


def step(craft: Craft, chargers: list[Point]) -> str:
    """Reads the record, acts on it, and reports. Returns the drone's task."""
    found = get(f"drone:{NAME}")
    # Without a record the drone is new, and joins the fleet with this one.
    drone = found["value"] if found else {"id": NAME, "type": "light", "speed": 0.4, "status": "idle"}
    place = goal(drone, craft.pos, chargers)
    if place:
        craft.fly_towards(place, REPORT_EVERY_SEC)
    at_charge = any(is_at(craft.pos, charger) for charger in chargers)
    if at_charge and drone["status"] != "busy":
        craft.charge(REPORT_EVERY_SEC)
    report = {
        "pos": craft.pos,
        "battery": craft.battery,
        "at_charge": at_charge,
        "seen_at": time.time(),
        "self_reporting": True,
    }
    write(found["version"] if found else None, {**drone, **report})
    return f"{drone['status']} {place}"


def main() -> None:
    city = get("zones_config") or sys.exit(f"{KV} has no zones_config; expected the KV of a running system")
    chargers = chargers_of(city["value"])
    craft, printed = Craft(chargers[-1], 100.0), None
    while True:
        try:
            line = step(craft, chargers)
        except OSError as error:
            line = f"the KV does not answer: {error}"
        if line != printed:
            printed = line
            print(line, flush=True)
        time.sleep(REPORT_EVERY_SEC)


if __name__ == "__main__":
    main()
