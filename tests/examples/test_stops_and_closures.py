"""A stop holds a drone on the ground, and a short closure ends no order and strands no drone."""

import time
from collections.abc import Callable
from typing import Any

import pytest
from one_process import wait_for
from scripted_drone import BATTERY_PER_KM, Drone, Place, Town, corners, point
from small_system import WAIT_SEC, System, request

# Without TIME_SCALE: the first report makes the data real, and closures are then judged in real time.
SETTINGS = {"AUTOSCALE_DISABLED": "1", "BATTERY_PER_KM": str(BATTERY_PER_KM)}


@pytest.fixture
def town(system: System) -> Town:
    town = Town(system)
    town.build(chargers=[0])
    return town


def report(drone: Drone, *, landed: bool) -> Any:
    body = {"pos": point(drone.place), "battery": drone.battery, "landed": landed}
    return drone.town.system.call("POST", f"/drones/{drone.id}/report", body)["goal"]


def loaded(town: Town) -> tuple[Drone, Callable[[], Any]]:
    drone, order = Drone(town, "a", place=2), town.order(2, 10)
    assert wait_for(lambda: drone.report()["action"] == "deliver", WAIT_SEC, 0.02), order()
    return drone, order


def stays_until_the_order_says_why(drone: Drone, order: Callable[[], Any]) -> None:
    def says_why() -> bool:
        goal = report(drone, landed=True)
        assert goal["action"] in ("stay", "charge")
        assert (goal["waypoints"], goal["delivery_id"], goal.get("reason")) == ([], order()["id"], None)
        return bool(order().get("waits_for") == "its drone is out of service")

    assert wait_for(says_why, WAIT_SEC, 0.05), order()


def announce_closure(town: Town) -> None:
    """A zone over the depot that begins in 25 minutes and lasts two."""
    begin, vertices = time.time() + 1500, [point(at) for at in corners((-0.15 - 0.15j, 0.15 + 0.15j))]
    zone = {"vertices": vertices, "valid": [{"from": begin, "until": begin + 120}]}
    town.system.call("PUT", "/zones", {"no_fly": [zone]})


def test_a_new_battery_starts_no_stopped_drone_but_a_recall_does(town: Town) -> None:
    drone, order = loaded(town)
    drone.battery = 2
    assert report(drone, landed=True)["reason"] == "low_battery"
    town.system.call("PUT", "/drones/a/out-of-service", {"reason": "crew on site"})
    drone.battery = 100
    stays_until_the_order_says_why(drone, order)
    # An autopilot that restarts after the swap may not report `landed` yet.
    assert drone.report()["action"] == "stay"
    town.system.call("POST", "/drones/a/recall", {"parcel": "deliver"})
    assert report(drone, landed=True)["action"] == "deliver"
    town.system.call("PUT", "/drones/a/out-of-service", {})
    stays_until_the_order_says_why(drone, order)
    town.system.call("POST", "/drones/a/recall", {"parcel": "return"})
    assert report(drone, landed=True)["waypoints"] == [point(0)]


def test_a_stop_of_the_fleet_holds_a_charging_drone_at_once_and_none_in_the_air(town: Town) -> None:
    drone, order = loaded(town)
    drone.place, drone.battery = 0.02, 12
    assert report(drone, landed=True)["action"] == "charge"
    town.system.call("PUT", "/fleet/out-of-service", {"reason": "storm"})
    drone.battery = 100
    stays_until_the_order_says_why(drone, order)
    town.system.call("DELETE", "/fleet/out-of-service")
    drone.fly_until(lambda: drone.place.real > 1)
    town.system.call("PUT", "/fleet/out-of-service", {"reason": "storm"})
    drone.fly_until(lambda: order()["status"] == "delivered")


@pytest.mark.parametrize("chargers", [[0], [0, -24 - 24j]])
def test_a_short_closure_of_the_depot_is_waited_for_there(town: Town, chargers: list[Place]) -> None:
    town.build(chargers=chargers)
    orders = [town.order(1 + north * 1j, 3) for north in range(6)]
    hovering, landed = Drone(town, "a", place=3j, battery=60), Drone(town, "b", place=0.4, battery=20)
    assert wait_for(lambda: hovering.report()["action"] == "pick_up", WAIT_SEC, 0.02)
    announce_closure(town)
    from_depot = {"origin": point(0), "destination": point(3), "weight": 1}
    assert "or a not_before after" in request("POST", f"{town.system.lb}/deliveries", from_depot).text
    assert report(landed, landed=True)["waypoints"] == [point(0)]
    assert report(hovering, landed=False)["waypoints"] == [point(0)]

    def all_wait() -> bool:
        for drone in (hovering, landed):
            assert drone.report()["waypoints"] == [point(0)]
            assert not drone.record().get("stranded")
        return all(order().get("waits_for") == "a temporary no-fly zone is in the way" for order in orders)

    assert wait_for(all_wait, WAIT_SEC, 0.05), [order() for order in orders]
    landed.fly_until(lambda: landed.may_charge)
    town.set_zones()
    town.system.call("PUT", "/drones/b/out-of-service", {})
    hovering.fly_until(lambda: all(order()["status"] == "delivered" for order in orders))


def test_a_stop_outlasts_an_earlier_recall_and_the_removal_of_its_drone(town: Town) -> None:
    drone, call = Drone(town, "a", place=2), town.system.call
    report(drone, landed=True)
    call("PUT", "/drones/a/out-of-service", {})
    call("POST", "/drones/a/recall", {})
    call("PUT", "/fleet/out-of-service", {})
    assert report(drone, landed=True)["waypoints"] == []
    call("DELETE", "/fleet/out-of-service")
    assert request("DELETE", f"{town.system.lb}/drones/a").status == 204
    order = town.order(2, 10)

    def waits() -> bool:
        assert report(drone, landed=True)["action"] == "stay"
        return bool(order().get("waits_for") == "no light drone in service")

    assert wait_for(waits, WAIT_SEC, 0.05), order()
    call("DELETE", "/drones/a/out-of-service")
    drone.fly_until(lambda: order()["status"] == "delivered")
