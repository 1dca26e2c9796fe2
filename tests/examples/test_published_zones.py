"""A published zone outside the area is avoided when a later change leads routes there."""

import json
import subprocess

import pytest
from one_process import PROGRAM
from scripted_drone import BATTERY_PER_KM, Drone, Town, corners, point
from small_system import WAIT_SEC, System

SETTINGS = {"AUTOSCALE_DISABLED": "1", "BATTERY_PER_KM": str(BATTERY_PER_KM), "TIME_SCALE": "28"}
PRISON = (3 - 4j, 4 - 3j)
AIRPORT = (-1.5 + 6.7j, 1.5 + 11j)
FIRE = (-1 + 0j, 1 + 7j)
HANGAR = 14j
ADD_FIRE = (["add", "-", "--name", "Fire"], {"no_fly": [{"vertices": [point(at) for at in corners(FIRE)]}]})
SET_HANGAR = (["set", "--chargers", "-"], {"chargers": [{"pos": point(HANGAR)}]})


@pytest.fixture
def town(system: System) -> Town:
    town = Town(system)
    town.build(chargers=[-3 + 4j], area=corners((-5 - 5j, 5 + 5j)))
    town.set_zones(PRISON, AIRPORT)
    return town


def city(town: Town, words: list[str], document: object) -> str:
    command = [str(PROGRAM), "city", *words, "--url", town.system.lb]
    return subprocess.check_output(command, input=json.dumps(document), text=True, timeout=WAIT_SEC)


def test_a_detour_around_an_added_zone_avoids_the_airport(town: Town) -> None:
    assert "Warning" not in city(town, *ADD_FIRE)
    town.zones += (FIRE,)
    drone = Drone(town, "a", -3 + 4j)
    drone.report()
    order = town.order(-2 + 4.8j, 2 + 4.8j)
    drone.fly_until(lambda: order()["status"] == "delivered")


def test_the_way_from_a_new_charger_avoids_the_airport(town: Town) -> None:
    assert "Warning" not in city(town, *SET_HANGAR)
    drone = Drone(town, "a", HANGAR)
    drone.report()
    order = town.order(4j, 3j)
    drone.fly_until(lambda: order()["status"] == "delivered")
    town.system.call("POST", "/drones/a/recall", {})
    drone.fly_until(lambda: abs(drone.place - HANGAR) < 0.1)


def test_a_city_that_lacks_the_airport_and_a_removal_get_warnings(town: Town) -> None:
    released = town.system.call("GET", "/zones")
    released.pop("no_fly_known_within", None)
    released["no_fly"] = released["no_fly"][:1]
    for change in (SET_HANGAR, ADD_FIRE):
        town.system.put_key("zones_config", released)
        assert "Warning: Routes can leave" in city(town, *change)
    assert town.system.call("PUT", "/zones", {"no_fly": released["no_fly"]})["no_fly_zones"] == 2
    warnings = town.system.call("PUT", "/zones", released)["warnings"]
    assert any('removed or changed ("Fire")' in warning for warning in warnings)
