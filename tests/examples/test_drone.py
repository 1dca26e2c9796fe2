"""docs/examples/drone.py, through lb."""

import json
import urllib.request
from collections.abc import Callable

from conftest import Example
from one_process import wait_for
from small_system import WAIT_SEC, System

# A wall between the ends of the order. It is several reports wide.
SOUTH, NORTH, WEST, EAST = 41.845, 41.855, 12.555, 12.565
SETTINGS = {
    "NO_FLY_ZONES": f"{SOUTH},{WEST} {SOUTH},{EAST} {NORTH},{EAST} {NORTH},{WEST}",
    "CHARGER_SLOTS": "1",
    "CRITICAL_BATTERY": "98",
    "FULL_AFTER": "99",
    "TIME_SCALE": "28",
}
ORDER = {"origin": {"lat": 41.85, "lon": 12.55}, "destination": {"lat": 41.85, "lon": 12.57}, "weight": 1}


def test_it_delivers_around_a_zone_and_charges(system: System, start: Callable[..., Example]) -> None:
    records = []
    with urllib.request.urlopen(f"{system.kv}/watch?prefix=drone:", timeout=WAIT_SEC) as changes:
        start("drone.py", "my-drone", system.lb)
        order = system.call("POST", "/deliveries", ORDER)["id"]

        def is_charged_again() -> bool:
            line = changes.readline()
            if line.startswith(b"data:") and (record := json.loads(line[5:]).get("value")):
                records.append(record)
            return [record["status"] for record in records[-2:]] == ["charging", "idle"]

        assert wait_for(is_charged_again, WAIT_SEC, 0), records[-1:]

    assert system.call("GET", f"/deliveries/{order}")["status"] == "delivered"
    assert {record["id"] for record in records} == {"my-drone"}
    assert {record["confirmed"]["state"] for record in records if "confirmed" in record} == {"loaded", "unloaded"}
    beside = [record["pos"] for record in records if WEST <= record["pos"]["lon"] <= EAST]
    assert len(beside) >= 3
    assert not [pos for pos in beside if SOUTH <= pos["lat"] <= NORTH]
