"""No drone that obeys the report API is flown empty, into a zone or out of the area. `Drone.step` checks each move."""

import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from one_process import wait_for
from scripted_drone import BATTERY_PER_KM, Drone, Town, is_inside, place_of
from small_system import WAIT_SEC, System, request, running

SETTINGS = {"AUTOSCALE_DISABLED": "1", "BATTERY_PER_KM": str(BATTERY_PER_KM), "TIME_SCALE": "28"}
OVER_DEPOT = (-0.5 - 0.5j, 0.5 + 0.5j)
# A U that is open to the north, and the gap between its arms.
HORSESHOE = [-1 - 4j, 5 - 4j, 5 + 1j, 3 + 1j, 3 - 2j, 1 - 2j, 1 + 1j, -1 + 1j]
GAP = (1 - 2j, 3 + 99j)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[System]:
    with running(tmp_path_factory.mktemp("flights") / "data", "flights", "--drones", "0", **SETTINGS) as system:
        yield system


@pytest.fixture
def town(shared: System) -> Town:
    town = Town(shared)
    town.build(chargers=[0])
    return town


@pytest.fixture
def drone(town: Town) -> Iterator[Drone]:
    """The only drone, at the depot. It has not reported yet."""
    drone, lb = Drone(town, f"test-{uuid.uuid4()}"), town.system.lb
    yield drone
    for order in town.system.call("GET", "/deliveries")["items"]:
        if order["status"] in ("pending", "assigned", "in_flight"):
            request("DELETE", f"{lb}/deliveries/{order['id']}")
            request("POST", f"{lb}/deliveries/{order['id']}/end", {"reason": "the test is over"})
    assert wait_for(lambda: request("DELETE", f"{lb}/drones/{drone.id}").status != 409, WAIT_SEC)


@pytest.fixture
def order(town: Town, drone: Drone) -> Callable[[], Any]:
    """An order on board the drone, which has the charger 1 km behind it and 9.5 km to go."""
    order = town.order(1, 10.5)
    drone.place = 1
    assert wait_for(lambda: drone.report()["action"] == "deliver", WAIT_SEC, 0.02), order()
    return order


def test_a_low_battery_is_charged_with_the_parcel_on_board(drone: Drone, order: Callable[[], Any]) -> None:
    drone.battery = 12
    assert drone.report()["action"] == "charge"
    alert = drone.wait_for_alert("mission_interrupted")
    assert (alert["severity"], alert["detail"], alert["delivery_id"]) == ("warning", "low_battery", order()["id"])
    drone.fly_until(lambda: order()["status"] == "delivered")
    assert "trouble" not in drone.record()


def test_a_handover_counts_after_a_diversion(town: Town, drone: Drone, order: Callable[[], Any]) -> None:
    def report(**fields: Any) -> Any:
        body = {"pos": order()["destination"], "battery": 22, "confirms": True}
        return town.system.call("POST", f"/drones/{drone.id}/report", body | fields)

    assert report()["goal"]["action"] == "charge"
    response = report(unloaded=order()["id"])
    assert (response["confirmation"], response["goal"]["action"]) == ("accepted", "charge")
    assert wait_for(lambda: order()["status"] == "delivered", WAIT_SEC), order()


def test_a_detour_beyond_the_battery_begins_at_a_charger(town: Town, drone: Drone, order: Callable[[], Any]) -> None:
    town.build(chargers=[0, 11])
    drone.battery = 32
    assert drone.report()["action"] == "deliver"
    town.set_zones((5 - 7j, 6 + 7j))
    assert drone.report()["action"] == "charge"
    drone.fly_until(lambda: order()["status"] == "delivered")


def test_a_parcel_that_no_battery_delivers_is_returned(town: Town, drone: Drone, order: Callable[[], Any]) -> None:
    town.set_zones((5 - 24j, 6 + 24j))
    assert drone.wait_for_alert("mission_interrupted")["detail"] == "out_of_range"
    drone.fly_until(lambda: order()["status"] == "failed")
    assert order()["reason"] == "out_of_range"
    assert abs(drone.place) < 0.1


def test_a_holding_drone_alerts_and_leaves_in_time(town: Town, drone: Drone, order: Callable[[], Any]) -> None:
    drone.fly_until(lambda: drone.place.real > 4)
    town.set_zones((10 - 1j, 12 + 1j))
    assert drone.wait_for_alert("mission_interrupted")["detail"] == "no_fly_zone"
    assert drone.goal["action"] == "hold"
    assert request("GET", f"{town.system.lb}/deliveries/{order()['id']}/route").status == 409
    while drone.goal["action"] == "hold":
        drone.battery -= 5
        drone.step()
    drone.fly_until(lambda: drone.may_charge)
    drone.fly_until(lambda: order().get("waits_for"))
    town.set_zones()
    drone.fly_until(lambda: order()["status"] == "delivered")


def test_a_parked_drone_stays_on_the_ground_in_a_zone(town: Town, drone: Drone) -> None:
    town.build(chargers=[0, 3])
    drone.report()
    town.set_zones(OVER_DEPOT)
    order = town.order(1, 2)
    drone.fly_until(lambda: order().get("waits_for"))
    drone.battery = 20
    drone.wait_for_alert("mission_interrupted")
    assert drone.record()["trouble"]["action"] == "stay_on_ground"
    assert (drone.track, drone.goal["waypoints"]) == ([], [])
    town.set_zones()
    drone.fly_until(lambda: order()["status"] == "delivered")


def test_a_drone_stays_parked_in_a_zone_when_its_charger_is_removed(town: Town, drone: Drone) -> None:
    drone.report()
    town.build(chargers=[3])
    town.set_zones(OVER_DEPOT)
    for jitter_km in (0.002, -0.003):
        drone.place = jitter_km
        assert drone.report()["waypoints"] == []
    drone.place = 0.2
    assert drone.report()["waypoints"]


def test_a_permanent_zone_closes_a_charger(town: Town, drone: Drone) -> None:
    town.build(chargers=[0, 5])
    drone.place, drone.battery = 2, 25
    assert wait_for(lambda: drone.report()["action"] == "charge", WAIT_SEC, 0.05)
    assert "charger_closed" in town.set_zones(OVER_DEPOT)
    drone.fly_until(lambda: drone.may_charge)
    assert abs(drone.place - 5) < 0.1


def test_a_permanent_zone_may_close_the_last_charger(town: Town, drone: Drone) -> None:
    assert "charger_closed" in town.set_zones(OVER_DEPOT)
    drone.place, drone.battery = 2, 25
    assert drone.wait_for_alert("drone_stranded")["severity"] == "critical"
    assert drone.goal["waypoints"] == []
    town.set_zones()
    drone.fly_until(lambda: drone.may_charge)


def test_a_flight_keeps_inside_a_concave_area_and_returns_to_it(town: Town, drone: Drone) -> None:
    town.build(chargers=[0], area=HORSESHOE, stay_in_area=True)
    order = town.order(0, 4)
    drone.fly_until(lambda: drone.place.real > 1.5)
    drone.place = 2 - 1.7j
    assert drone.wait_for_alert("drone_outside_area")["severity"] == "warning"
    drone.place = place_of(drone.goal["waypoints"][0])
    assert abs(drone.place - (2 - 2j)) < 0.05
    drone.fly_until(lambda: order()["status"] == "delivered")
    assert not any(is_inside(place, GAP) for place in drone.track)


def test_a_simulated_drone_holds_like_a_real_one(tmp_path: Path) -> None:
    with running(tmp_path / "data", "simulated-flight", "--drones", "1", BASE_ACTIVE="1") as system:
        town, zone = Town(system), (19 - 1j, 21 + 1j)
        town.build(chargers=[0])
        order = town.order(0, 20)
        assert wait_for(lambda: order().get("picked_up_at"), WAIT_SEC, 0.05), order()
        town.set_zones(zone)
        positions = {}

        def has_stopped() -> bool:
            record = system.call("GET", "/drones/drone-1")
            assert not is_inside(place_of(record["pos"]), zone)
            if record.get("trouble", {}).get("action") == "hold":
                positions[record["seen_at"]] = place_of(record["pos"])
            return len(set(positions.values())) < len(positions)

        assert wait_for(has_stopped, WAIT_SEC, 0.1), positions
