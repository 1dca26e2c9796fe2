#!/usr/bin/env python3
"""Flies one drone for DroneDispatch: python3 drone.py [NAME] [URL]. Needs nothing but Python."""

import http.client
import json
import math
import os
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

NAME = sys.argv[1] if len(sys.argv) > 1 else "my-drone"
URL = sys.argv[2].rstrip("/") if len(sys.argv) > 2 else "http://127.0.0.1:8080"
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
        return sec - share * km / self.KM_PER_SEC

    def follow(self, waypoints, sec):
        for waypoint in waypoints:
            sec = self.fly_towards(waypoint, sec)
            if self.pos != waypoint:
                break

    def charge(self, sec):
        self.battery = min(100.0, self.battery + 10.0 * sec)


def call(path, body=None):
    """The response to a GET, or to a POST if there is a body."""
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(URL + path, data, HEADERS), timeout=5) as response:
        return json.load(response)


def chargers_of(city):
    return [charger["pos"] for charger in city.get("chargers", [])] or [zone["charge"] for zone in city["zones"]]


def starting_place():
    try:
        return chargers_of(call("/zones"))[-1]
    except urllib.error.HTTPError as error:
        if error.code != 404:
            raise
    print(URL, "is no gateway; trying it as the KV, which gives no waypoints around no-fly zones", flush=True)
    program = os.path.join(os.path.dirname(os.path.abspath(__file__)), "drone_kv.py")
    os.execv(sys.executable, [sys.executable, program, NAME, URL])


def step(craft, confirmation):
    """Reports, and acts on the response. Returns the response, and what the next report confirms."""
    report = {"pos": craft.pos, "battery": craft.battery, "confirms": True, **confirmation}
    response = call(f"/drones/{urllib.parse.quote(NAME, safe='')}/report", report)
    goal = response["goal"]
    if "confirm" in goal:  # a real drone loads or unloads here, and keeps reporting until that is done
        return response, {goal["confirm"]: goal["delivery_id"]}
    craft.follow(goal["waypoints"], REPORT_EVERY_SEC)
    if response["may_charge"]:
        craft.charge(REPORT_EVERY_SEC)
    return response, {}


def main():
    craft, confirmation, printed = None, {}, None
    while True:
        try:
            craft = craft or Craft(starting_place(), 100.0)
            response, confirmation = step(craft, confirmation)
            goal = response["goal"]
            line = [response["status"], goal.get("pos"), goal["action"], *response.get("warnings", [])]
        except urllib.error.HTTPError as error:
            line = ["rejected:", error.code, error.read().decode(errors="replace")]
        except (OSError, http.client.HTTPException) as error:
            line = ["no response, so the drone stays where it is:", str(error)]
        if line != printed:
            printed = line
            print(*line, flush=True)
        time.sleep(REPORT_EVERY_SEC)


if __name__ == "__main__":
    main()
