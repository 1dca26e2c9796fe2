"""Drones that misbehave, or are switched off, as the report API sees them."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from one_process import wait_for
from scripted_drone import BATTERY_PER_KM, Drone, Town, place_of, point
from small_system import WAIT_SEC, running

SETTINGS = {
    "AUTOSCALE_DISABLED": "1",
    "BATTERY_PER_KM": str(BATTERY_PER_KM),
    "DRONE_SILENT_SEC": "5",
    "TIME_SCALE": "28",
}
# Faults are found, and busy drones are lost, after 4 s.
IMPATIENT = pytest.mark.parametrize("town", [{"TIME_SCALE": "100", "DRONE_LOST_SEC": "4"}], indirect=True)


@pytest.fixture
def town(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Town]:
    settings = SETTINGS | getattr(request, "param", {})
    with running(tmp_path / "data", request.node.name, "--drones", "0", **settings) as system:
        town = Town(system)
        town.build(chargers=[0, 5])
        yield town


def report_until(condition: Callable[[], object], *drones: Drone) -> None:
    """The drones report without moving."""
    assert wait_for(lambda: all(drone.report() for drone in drones) and condition(), WAIT_SEC, 0.05), drones


def report_with(drone: Drone, **fields: Any) -> Any:
    body = {"pos": point(drone.place), "battery": drone.battery} | fields
    return drone.town.system.call("POST", f"/drones/{drone.id}/report", body)


def loaded(drone: Drone, destination: float) -> Callable[[], Any]:
    order = drone.town.order(drone.place, destination)
    report_until(lambda: drone.goal["action"] == "deliver", drone)
    return order


def interruptions(town: Town) -> list[tuple[str, str]]:
    alerts = town.system.call("GET", "/alerts?kind=mission_interrupted")["items"]
    return [(alert["drone_id"], alert["detail"]) for alert in alerts]


@IMPATIENT
def test_a_drone_that_does_not_move_alerts_and_gives_way(town: Town) -> None:
    stuck, spare = Drone(town, "stuck"), Drone(town, "spare", 5)
    order = town.order(1, 2)
    report_until(lambda: order()["drone_id"] == "stuck", stuck)
    report_until(lambda: order()["drone_id"] == "spare", stuck, spare)
    spare.fly_until(lambda: stuck.report() and order()["status"] == "delivered")
    report_until(lambda: interruptions(town) == [("stuck", "not_moving")], stuck, spare)
    town.system.call("DELETE", "/drones/stuck/out-of-service")
    order = town.order(-1, -2)
    stuck.fly_until(lambda: spare.report() and order()["status"] == "delivered")
    report_until(lambda: not interruptions(town), stuck, spare)


def test_a_silent_drone_does_not_win_an_order(town: Town) -> None:
    silent, other = Drone(town, "silent"), Drone(town, "other", 5)
    silent.report()
    report_until(lambda: silent.record().get("silent"), other)
    order = town.order(1, 2)
    report_until(lambda: order()["drone_id"], other)
    assert order()["drone_id"] == "other"


@IMPATIENT
def test_a_battery_that_stops_at_92_percent_alerts_and_flies(town: Town) -> None:
    drone = Drone(town, "worn", battery=20)
    report_until(lambda: drone.goal["action"] == "charge", drone)
    drone.battery = 92
    # An earlier order would end the charge before it is found to stall.
    report_until(lambda: drone.goal["action"] != "charge", drone)
    order = town.order(1, 2)
    report_until(lambda: drone.goal["action"] == "pick_up", drone)
    drone.fly_until(lambda: order()["status"] == "delivered")
    assert drone.wait_for_alert("mission_interrupted")["message"] == "worn does not charge beyond 92%."


def test_a_far_position_counts_only_when_it_is_repeated(town: Town) -> None:
    drone = Drone(town, "glitch", 1)
    order = loaded(drone, destination=8)
    response = report_with(drone, pos=point(4001))
    assert response["goal"] == drone.goal
    assert "4000 km from the last position" in response["warnings"][0]
    drone.fly_until(lambda: order()["status"] == "delivered")
    for _ in range(3):
        report_with(drone, pos=point(4001))
    assert place_of(drone.record()["pos"]) == pytest.approx(4001)


@pytest.mark.parametrize("town", [{"REPOSITION": "1"}], indirect=True)
def test_without_orders_a_drone_stays_at_its_charger_after_one_trip(town: Town) -> None:
    town.build(chargers=[10, -10])
    drone, witness = Drone(town, "hovers", 10), Drone(town, "witness", -10)
    drone.fly_until(lambda: abs(drone.place - 10) > 1)
    drone.battery = 70
    drone.fly_until(lambda: drone.may_charge and drone.goal["action"] == "stay")
    # Its waiting place shows that the dispatcher has planned since.
    report_until(lambda: witness.goal["waypoints"], drone, witness)
    assert drone.report()["waypoints"] == []


@IMPATIENT
def test_a_battery_swap_loses_neither_drone_nor_parcel(town: Town) -> None:
    orders = []
    at_charger, in_field = Drone(town, "at-charger", 1), Drone(town, "in-field", 1)
    for drone, place, battery, action in ((at_charger, 0, 12, "charge"), (in_field, -3, 2, "hold")):
        orders.append(loaded(drone, destination=-10))
        drone.place, drone.battery = place, battery
        assert drone.report()["action"] == action
    town.system.call("PUT", "/drones/in-field/out-of-service", {"reason": "battery swap"})
    in_field.report()
    # It falls silent later, so its loss shows that the limit has passed.
    witness = Drone(town, "witness", 4)
    witness.report()
    report_until(lambda: witness.record()["status"] == "lost", Drone(town, "other", 5))
    assert [drone.record()["status"] for drone in (at_charger, in_field)].count("lost") == 0
    assert not in_field.record().get("silent")
    at_charger.battery = in_field.battery = 100
    at_charger.fly_until(lambda: orders[0]()["status"] == "delivered")
    town.system.call("DELETE", "/drones/in-field/out-of-service")
    in_field.fly_until(lambda: orders[1]()["status"] == "delivered")


@IMPATIENT
@pytest.mark.parametrize("loads_in_silence", [False, True])
def test_a_lost_drone_gets_no_order_until_its_old_parcel_is_unloaded(town: Town, loads_in_silence: bool) -> None:
    drone, other, old = Drone(town, "back", 1), Drone(town, "other", 5), town.order(1, 2)
    report_with(drone, confirms=True)
    report_until(lambda: drone.goal.get("confirm"), drone)
    other.report()
    town.system.call("PUT", "/drones/other/out-of-service", {})
    if not loads_in_silence:
        report_with(drone, loaded=old()["id"])
    report_until(lambda: old()["status"] == ("pending" if loads_in_silence else "failed"), other)
    if loads_in_silence:
        report_with(drone, loaded=old()["id"])
    order = town.order(2, 3)
    report_until(lambda: interruptions(town) == [("back", "old_parcel")] and order().get("waits_for"), drone)
    assert (drone.goal["action"], order()["status"]) == ("stay", "pending")
    report_with(drone, unloaded=old()["id"])
    report_until(lambda: drone.goal["action"] == "pick_up", drone)
