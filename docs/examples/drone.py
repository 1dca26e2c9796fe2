#!/usr/bin/env python3
"""Flies one drone for DroneDispatch: python3 drone.py [NAME] [KV_URL]. Needs nothing but Python."""

import json
import math
import os
import sys
import time
import urllib.error
import urllib.request

NAME = sys.argv[1] if len(sys.argv) > 1 else "my-drone"
KV = sys.argv[2] if len(sys.argv) > 2 else "http://127.0.0.1:9000"
HEADERS = {"X-API-Key": os.environ.get("API_KEY", "")}  # with SECURE=1: a key with the role drone:NAME
REPORT_EVERY_SEC = 0.25


class Craft:
    """Stands for the real drone: put the calls of your autopilot here."""

    KM_PER_SEC = 120 * 28 / 3600  # as drone-sim: 120 km/h, 28 seconds of flight in one of the clock

    def __init__(self, pos, battery):
        self.pos, self.battery = pos, battery

    def fly_towards(self, place, sec):
        north, east = place["lat"] - self.pos["lat"], place["lon"] - self.pos["lon"]
        km = 111.2 * math.hypot(north, east * math.cos(math.radians(place["lat"])))
        share = min(1.0, self.KM_PER_SEC * sec / max(km, 1e-9))
        at = {"lat": self.pos["lat"] + share * north, "lon": self.pos["lon"] + share * east}
        self.pos = place if share == 1.0 else at
        self.battery = max(0.0, self.battery - 2.0 * share * km)

    def charge(self, sec):
        self.battery = min(100.0, self.battery + 10.0 * sec)


def call(method, path, body=None):
    """The answer of the KV; None for a key that is not there."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(KV + path, data, HEADERS, method=method)
    try:
        with urllib.request.urlopen(request, timeout=5) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as error:
        if error.code == 404:
            return None
        raise


def write(version, record):
    """Replaces the drone's record if it still has this version. If not, the next round sees what has changed."""
    call("POST", "/kv/cas", {"key": "drone:" + NAME, "version": version, "new": record})


def is_at(pos, place):
    return abs(pos["lat"] - place["lat"]) <= 0.0005 and abs(pos["lon"] - place["lon"]) <= 0.0005


def goal(drone, chargers):
    """Where the dispatcher wants the drone to be; None: where it is."""
    if drone["status"] == "busy":
        found = call("GET", "/kv/delivery:" + drone["current_delivery"])
        order = found["value"] if found else {}
        # The two records change one after the other: until both agree, the drone waits.
        if order.get("drone_id") == NAME:
            return {"to_origin": order["origin"], "to_destination": order["destination"]}.get(order["leg"])
    if drone["status"] in ("charging", "retiring"):
        here = drone["pos"]["lat"], drone["pos"]["lon"]
        return drone.get("charge_at") or min(chargers, key=lambda at: math.dist(here, (at["lat"], at["lon"])))
    return None


def main():
    zones = call("GET", "/kv/zones_config")["value"]
    chargers = [zone["charge"] for zone in zones["zones"]]
    craft, told = Craft(chargers[-1], 100.0), None
    while True:
        try:
            found = call("GET", "/kv/drone:" + NAME)
            # Without a record the drone is new, and joins the fleet with this one.
            drone = found["value"] if found else {"id": NAME, "type": "light", "speed": 0.4, "status": "idle"}
            place = goal(drone, chargers)
            if place and place != craft.pos:
                craft.fly_towards(place, REPORT_EVERY_SEC)
            at_charge = any(is_at(craft.pos, charger) for charger in chargers)
            if at_charge and drone["status"] != "busy":
                craft.charge(REPORT_EVERY_SEC)
            report = {
                "pos": craft.pos,
                "battery": craft.battery,
                "at_charge": at_charge,
                "seen_at": time.time(),
                "freeze_until": time.time() + 10,  # for drone-sim; leave it out where none runs
            }
            write(found["version"] if found else None, {**drone, **report})
            if (drone["status"], place) != told:
                told = (drone["status"], place)
                print(*told, flush=True)
        except OSError as error:
            print("the KV does not answer:", error, flush=True)
        time.sleep(REPORT_EVERY_SEC)


if __name__ == "__main__":
    main()
