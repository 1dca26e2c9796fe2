"""docs/examples/drone_kv.py, through the KV."""

import time
from collections.abc import Callable

from conftest import Example
from one_process import wait_for
from small_system import WAIT_SEC, System

SETTINGS = {"AUTOSCALE_DISABLED": "1", "TIME_SCALE": "28"}
ORDER = {"origin": {"lat": 41.85, "lon": 12.55}, "destination": {"lat": 41.85, "lon": 12.57}, "weight": 1}


def test_it_obeys_an_unreadable_hold_until_it_is_resumed(system: System, start: Callable[..., Example]) -> None:
    drone = {"id": "held", "type": "light", "speed": 0.4, "status": "idle", "pos": ORDER["origin"], "battery": 100}
    hold = {"trouble": {"action": "hold", "reason": "icing"}, "self_reporting": True, "seen_at": time.time()}
    system.put_key("drone:held", drone | hold)
    start("drone_kv.py", "held", system.kv).wait_for_line("idle")
    order = system.call("POST", "/deliveries", ORDER)["id"]
    positions = {}

    def has_reported() -> bool:
        record = system.call("GET", "/drones/held")
        if record["seen_at"] != hold["seen_at"]:
            positions[record["seen_at"]] = (record["pos"]["lat"], record["pos"]["lon"])
        return len(positions) >= 5

    assert wait_for(has_reported, WAIT_SEC, 0.05)
    assert len(set(positions.values())) == 1
    assert system.call("GET", f"/deliveries/{order}")["status"] == "pending"

    assert "trouble" not in system.call("DELETE", "/drones/held/out-of-service")
    assert wait_for(lambda: system.call("GET", f"/deliveries/{order}")["status"] == "delivered", WAIT_SEC)
