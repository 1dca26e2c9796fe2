"""A town with coordinates in km, and a drone that obeys the report API there, one step per report."""

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from one_process import wait_for
from small_system import WAIT_SEC, System

# East is the real part, and north the imaginary one.
Place = complex
# The south-western and north-eastern corners.
Box = tuple[Place, Place]

KM_PER_DEG = 111.195
# On the equator, degrees are equally long on both axes.
ORIGIN_LON = 30
STEP_KM = 3
# Places of each step that are checked.
SAMPLES = 100
BATTERY_PER_KM = 2


def point(place: Place) -> dict[str, float]:
    return {"lat": place.imag / KM_PER_DEG, "lon": ORIGIN_LON + place.real / KM_PER_DEG}


def place_of(pos: dict[str, float]) -> Place:
    return complex(pos["lon"] - ORIGIN_LON, pos["lat"]) * KM_PER_DEG


def corners(box: Box) -> list[Place]:
    low, high = box
    return [low, complex(high.real, low.imag), high, complex(low.real, high.imag)]


def is_inside(place: Place, box: Box) -> bool:
    low, high = box
    return low.real < place.real < high.real and low.imag < place.imag < high.imag


@dataclass
class Town:
    system: System
    zones: tuple[Box, ...] = ()

    def build(self, chargers: list[Place], area: list[Place] | None = None, *, stay_in_area: bool = False) -> None:
        city = {
            "area": [{"vertices": [point(corner) for corner in area or corners((-25 - 25j, 25 + 25j))]}],
            "chargers": [{"pos": point(charger)} for charger in chargers],
            "no_fly": [],
            "stay_in_area": stay_in_area,
        }
        self.system.call("PUT", "/zones", city)

    def set_zones(self, *zones: Box) -> list[str]:
        """Replaces the zones by permanent ones. Returns the kinds of the response's notes."""
        self.zones = zones
        no_fly = [{"vertices": [point(corner) for corner in corners(zone)]} for zone in zones]
        return [note["kind"] for note in self.system.call("PUT", "/zones", {"no_fly": no_fly})["notes"]]

    def order(self, origin: Place, destination: Place) -> Callable[[], Any]:
        """Places an order. Returns a function that reads its record."""
        body = {"origin": point(origin), "destination": point(destination), "weight": 1}
        path = "/deliveries/" + self.system.call("POST", "/deliveries", body)["id"]
        return lambda: self.system.call("GET", path)


@dataclass
class Drone:
    town: Town
    id: str
    place: Place = 0
    battery: float = 100
    goal: dict[str, Any] = field(default_factory=dict)
    may_charge: bool = False
    track: list[Place] = field(default_factory=list)

    def report(self) -> dict[str, Any]:
        body = {"pos": point(self.place), "battery": self.battery}
        response = self.town.system.call("POST", f"/drones/{self.id}/report", body)
        self.goal, self.may_charge = response["goal"], response["may_charge"]
        return self.goal

    def step(self) -> None:
        """Follows its goal blindly. Fails if that empties its battery or leads into a zone."""
        for waypoint in self.report()["waypoints"][:1]:
            ahead = place_of(waypoint) - self.place
            move = ahead / max(1, math.ceil(abs(ahead) / STEP_KM))
            passed = [self.place + move * (sample + 1) / SAMPLES for sample in range(SAMPLES)]
            for zone in self.town.zones:
                assert is_inside(self.place, zone) or not any(is_inside(at, zone) for at in passed), self.goal
            self.place += move
            self.battery -= abs(move) * BATTERY_PER_KM
            self.track += passed
        assert self.battery > 0, self.goal
        if self.may_charge:
            self.battery = 100

    def fly_until(self, condition: Callable[[], object]) -> None:
        def stepped() -> object:
            self.step()
            return condition()

        assert wait_for(stepped, WAIT_SEC, 0.02), (self.goal, self.record())

    def wait_for_alert(self, kind: str) -> Any:
        """Reports without moving until it has an alert of this kind, and returns that."""

        def found() -> Any:
            self.report()
            alerts = self.town.system.call("GET", f"/alerts?kind={kind}")["items"]
            return next((alert for alert in alerts if alert["drone_id"] == self.id), None)

        alert = wait_for(found, WAIT_SEC, 0.05)
        assert alert, (self.goal, self.record())
        return alert

    def record(self) -> Any:
        return self.town.system.call("GET", f"/drones/{self.id}")
