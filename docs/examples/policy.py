#!/usr/bin/env python3
"""Gives each waiting order the nearest free drone: python3 policy.py [URL]. Start the system with AUTO_ASSIGN=0."""

import http.client
import json
import math
import os
import sys
import time
import urllib.request
from typing import Any

URL = sys.argv[1] if len(sys.argv) > 1 else os.environ.get("LB_URL", "http://127.0.0.1:8080")
URL = (URL if "://" in URL else f"http://{URL}").rstrip("/")
HEADERS = {"X-API-Key": os.environ.get("API_KEY", "")}  # with SECURE=1: a key with the role operator
MAX_KG = {"light": 3, "medium": 7, "heavy": math.inf}
RETRY_SEC = {"drone_unavailable": 60, "timeout": 60}  # no other rejection passes with time

barred: dict[tuple[str, str], float] = {}  # until when a drone is not requested again for an order


def call(method: str, path: str, body: object = None) -> Any:
    data = json.dumps(body).encode() if body else None
    with urllib.request.urlopen(urllib.request.Request(URL + path, data, HEADERS, method=method), timeout=10) as reply:
        return json.load(reply)


def km(a: dict[str, float], b: dict[str, float]) -> float:
    return 111.2 * math.hypot(a["lat"] - b["lat"], (a["lon"] - b["lon"]) * math.cos(math.radians(a["lat"])))


def assigned_automatically() -> set[str]:
    orders = call("GET", "/deliveries?limit=50")["items"]
    return {order["id"] for order in orders if order.get("drone_id") and "assignment_request" not in order}


def note_rejections(requests: dict[str, Any]) -> None:
    for pair in [pair for pair in barred if pair[0] not in requests]:
        del barred[pair]
    for order_id, request in requests.items():
        if request.get("state") == "rejected" and (order_id, request["drone_id"]) not in barred:
            barred[order_id, request["drone_id"]] = time.time() + RETRY_SEC.get(request["reason"], math.inf)
            print(order_id, "rejected:", request["detail"], flush=True)


def assign() -> None:
    orders = call("GET", "/deliveries?status=pending&limit=1000")["items"]
    requests = {order["id"]: order.get("assignment_request", {}) for order in orders}
    note_rejections(requests)
    taken = {request["drone_id"] for request in requests.values() if request.get("state") == "waiting"}
    drones = [d for d in call("GET", "/drones")["items"] if d.get("status") in ("idle", "charging", "inactive")]
    drones = [d for d in drones if not d.keys() & {"out_of_service", "recall", "stranded", "telemetry_error"}]
    for order in reversed(orders):  # oldest first
        if requests[order["id"]].get("state") == "waiting" or order.get("not_before", 0) > time.time():
            continue
        fit = [d for d in drones if d["id"] not in taken and order["weight"] <= MAX_KG[d["type"]]]
        fit = [d for d in fit if barred.get((order["id"], d["id"]), 0) < time.time()]
        if fit:
            drone = min(fit, key=lambda d: km(d["pos"], order["origin"]))  # the policy: the nearest drone
            taken.add(drone["id"])
            barred.pop((order["id"], drone["id"]), None)
            call("PUT", f"/deliveries/{order['id']}/assignment", {"drone_id": drone["id"]})
            print(order["id"], "->", drone["id"], flush=True)


at_start = None
while True:
    try:
        automatic = assigned_automatically()
        at_start = automatic if at_start is None else at_start
        if automatic - at_start:  # the results would be those of the built-in policy
            sys.exit("the dispatcher assigns orders by itself; start the system with AUTO_ASSIGN=0")
        assign()
    except (OSError, http.client.HTTPException) as error:  # the requests are on the server, so the next round goes on
        print(f"retrying {URL}: {error}", flush=True)
    time.sleep(0.25)
