"""docs/examples/mavlink_bridge.py, between a scripted vehicle and the real system."""

import signal
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import pytest
from conftest import Example
from one_process import wait_for
from scripted_vehicle import SYSTEM, USE_POSITION, ScriptedVehicle, mavlink
from small_system import WAIT_SEC, System

SOUTH, NORTH, WEST, EAST = 41.8995, 41.9005, 12.501, 12.502
GROUND_STATION = 255
SETTINGS = {
    "NO_FLY_ZONES": f"{SOUTH},{WEST} {SOUTH},{EAST} {NORTH},{EAST} {NORTH},{WEST}",
    "CHAOS": "1",
    "TIME_SCALE": "28",
}
ORDER: Any = {"origin": {"lat": 41.9, "lon": 12.5}, "destination": {"lat": 41.9, "lon": 12.503}, "weight": 1}


@pytest.fixture
def vehicle() -> Iterator[ScriptedVehicle]:
    scripted = ScriptedVehicle(41.9, 12.499)
    yield scripted
    scripted.close()


@pytest.fixture
def start_bridge(system: System, vehicle: ScriptedVehicle, start: Callable[..., Example]) -> Callable[..., Example]:
    flags = "--altitude-m", "40", "--url", system.lb
    return partial(start, "mavlink_bridge.py", "copter", f"udpout:127.0.0.1:{vehicle.port}", *flags)


@pytest.fixture
def bridge(start_bridge: Callable[..., Example]) -> Example:
    return start_bridge("--timeout-sec", "1")


def wait_for_landed(system: System, landed: bool | None) -> None:
    assert wait_for(lambda: system.call("GET", "/drones/copter").get("landed") is landed, WAIT_SEC, 0.02)


def test_it_delivers_around_a_zone_when_the_crew_confirms(
    system: System, vehicle: ScriptedVehicle, bridge: Example
) -> None:
    path = f"/deliveries/{system.call('POST', '/deliveries', ORDER)['id']}"
    for step, leg in (("loaded", "to_origin"), ("unloaded", "to_destination")):
        bridge.wait_for_line(f"press Enter once the parcel is {step}")
        assert system.call("GET", path)["leg"] == leg
        goal = ORDER[leg.removeprefix("to_")]
        assert wait_for(partial(vehicle.stands_at, goal["lat"], goal["lon"]), WAIT_SEC, 0.02)
        bridge.press_enter()
    assert wait_for(lambda: system.call("GET", path)["status"] == "delivered", WAIT_SEC)

    beside = [lat for lat, lon in vehicle.track if WEST <= lon <= EAST]
    assert beside
    assert not [lat for lat in beside if SOUTH <= lat <= NORTH]
    targets = {(sent.coordinate_frame, sent.alt) for sent in vehicle.commands if sent.type_mask == USE_POSITION}
    assert targets == {(mavlink.MAV_FRAME_GLOBAL_RELATIVE_ALT_INT, 40)}
    assert system.call("GET", "/drones/copter")["battery"] == vehicle.battery
    assert GROUND_STATION not in vehicle.heartbeat_systems
    assert vehicle.heartbeat_systems[-1] == SYSTEM


def test_it_stops_the_vehicle_and_stays_silent_while_something_is_unknown(
    system: System, vehicle: ScriptedVehicle, bridge: Example
) -> None:
    def wait_for_stops(count: int) -> None:
        before = len(vehicle.commands)
        assert wait_for(lambda: len(vehicle.commands) >= before + count and not vehicle.target, WAIT_SEC, 0.02)

    def wait_for_flight() -> None:
        vehicle.target = None
        assert wait_for(lambda: vehicle.target, WAIT_SEC, 0.02), bridge.log.read_text()

    vehicle.moves, vehicle.mode = False, "LOITER"
    system.call("POST", "/deliveries", ORDER)
    bridge.wait_for_line("pick_up")
    bridge.wait_for_line("not steering")
    assert not [sent for sent in vehicle.commands if sent.type_mask == USE_POSITION]
    vehicle.mode = "GUIDED"
    wait_for_flight()

    for attribute, bad, line in (
        ("battery", -1, "the battery level is unknown"),
        ("fix_type", mavlink.GPS_FIX_TYPE_NO_FIX, "no GPS fix"),
        ("pos", (0, 0), "no GPS fix"),
        ("is_heard", False, "no link to the vehicle"),
    ):
        good = getattr(vehicle, attribute)
        setattr(vehicle, attribute, bad)
        bridge.wait_for_line(line)
        last = system.call("GET", "/drones/copter")
        if vehicle.is_heard:
            wait_for_stops(2)
        assert system.call("GET", "/drones/copter") == last
        setattr(vehicle, attribute, good)
        bridge.wait_for_line("pick_up")
        wait_for_flight()

    vehicle.landed_state = None
    wait_for_landed(system, None)
    wait_for_stops(1)
    vehicle.landed_state = mavlink.MAV_LANDED_STATE_IN_AIR
    wait_for_flight()

    system.call("POST", "/chaos/gateway_1/stop")
    wait_for_stops(1)
    system.call("POST", "/chaos/gateway_1/start")
    wait_for_flight()


def test_it_steers_only_after_the_take_off_and_stops_the_vehicle_when_it_is_ended(
    system: System, vehicle: ScriptedVehicle, start_bridge: Callable[..., Example]
) -> None:
    vehicle.moves = False
    system.call("POST", "/deliveries", ORDER)
    for state, ending in (
        (mavlink.MAV_LANDED_STATE_ON_GROUND, signal.SIGTERM),
        (mavlink.MAV_LANDED_STATE_TAKEOFF, signal.SIGHUP),
    ):
        vehicle.landed_state, vehicle.commands = state, []
        # If the tests run under nohup, the bridge would inherit that.
        inherited = signal.signal(ending, signal.SIG_DFL)
        bridge = start_bridge("--timeout-sec", str(WAIT_SEC))
        signal.signal(ending, inherited)
        bridge.wait_for_line("pick_up")
        wait_for_landed(system, state == mavlink.MAV_LANDED_STATE_ON_GROUND)
        assert vehicle.commands == []
        vehicle.landed_state = mavlink.MAV_LANDED_STATE_IN_AIR
        assert wait_for(lambda: vehicle.target, WAIT_SEC, 0.02)
        bridge.process.send_signal(ending)
        assert bridge.process.wait(WAIT_SEC) == 0, bridge.log.read_text()
        assert wait_for(lambda: not vehicle.target, WAIT_SEC, 0.02)
