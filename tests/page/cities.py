"""Made-up cities, in the form of `GET /zones`, and places on the page's map."""

import math
import random
from typing import Any

from playwright.sync_api import FloatRect, Page, Position

Json = dict[str, Any]
# The margin around the city at zoom 1, as in camera.js.
PADDING_PX = 16


def place(lat: float, lon: float) -> Json:
    return {"lat": lat, "lon": lon}


def rectangle(south: float, west: float, north: float, east: float) -> list[Json]:
    return [place(south, west), place(south, east), place(north, east), place(north, west)]


def grid(south: float, west: float, north: float, east: float) -> Json:
    """A city of one cell."""
    bounds = {"lat_min": south, "lat_max": north, "lon_min": west, "lon_max": east}
    middle = place((south + north) / 2, (west + east) / 2)
    cell = {"name": "zone 0", "row": 0, "col": 0, "bounds": bounds, "charge": middle, "neighbors": []}
    return {"bounds": bounds, "rows": 1, "cols": 1, "zones": [cell], "adjacency": {"zone 0": []}}


def bern(name: str = "Bern") -> Json:
    """An area without its north-east corner. Two zones overlap, one has a hole, and one applies only from 2100."""
    corners = [(46.90, 7.36), (46.90, 7.52), (46.96, 7.52), (47.00, 7.46), (47.00, 7.36)]
    nights = {"days": ["mon", "sat"], "start_sec": 22 * 3600, "duration_sec": 8 * 3600, "utc_offset_sec": 3600}
    return grid(46.90, 7.36, 47.00, 7.52) | {
        "name": name,
        "area": [{"vertices": [place(*corner) for corner in corners]}],
        "chargers": [
            {"name": "Depot <b>West</b>", "pos": place(46.95, 7.38), "slots": 4},
            {"name": "Station", "pos": place(46.95, 7.44), "slots": 0},
            {"pos": place(46.91, 7.50)},
        ],
        "no_fly": [
            {
                "name": "Airfield",
                "vertices": rectangle(46.92, 7.39, 46.98, 7.43),
                "holes": [rectangle(46.955, 7.40, 46.975, 7.42)],
            },
            {"name": "Heliport", "vertices": rectangle(46.91, 7.41, 46.93, 7.45)},
            {
                "name": "Festival",
                "vertices": rectangle(46.93, 7.47, 46.95, 7.50),
                "valid": [{"from": 4_102_488_000, "weekly": [nights]}],
            },
        ],
    }


def country() -> Json:
    """1,000 zones with 50,000 corners, and 200 chargers."""

    def zone(number: int) -> Json:
        lat, lon = 46.02 + number // 40 * 0.064, 6.04 + number % 40 * 0.1
        turns = [2 * math.pi * corner / 50 for corner in range(50)]
        ring = [place(lat + 0.02 * math.sin(turn), lon + 0.03 * math.cos(turn)) for turn in turns]
        return {"name": f"Zone {number}", "vertices": ring} | ({"valid": [{"until": 1}]} if number % 5 == 4 else {})

    chargers = [{"name": f"Pad {n}", "pos": place(46.052 + n // 20 * 0.128, 6.09 + n % 20 * 0.2)} for n in range(200)]
    return grid(46.0, 6.0, 47.6, 10.0) | {"name": "Midland", "chargers": chargers, "no_fly": [*map(zone, range(1000))]}


def crowded() -> Json:
    """Rome's bounds with 200 zones, many of which overlap. "Fire" closes the last of four chargers."""
    chance = random.Random(1)
    pads = {"North": (41.935, 12.4275), "East": (41.935, 12.5425), "West": (41.845, 12.4275), "Port": (41.845, 12.5425)}

    def circle(name: str, lat: float, lon: float, radius: float) -> Json:
        turns = [2 * math.pi * corner / 24 for corner in range(24)]
        ring = [place(lat + radius * math.sin(turn), lon + radius * math.cos(turn) / 0.744) for turn in turns]
        return {"name": name, "vertices": ring}

    zones = [circle("Fire <b>", *pads["Port"], 0.012), circle("Mast", 41.802, 12.373, 0.0001)]
    while len(zones) < 200:
        lat, lon = chance.gauss(41.89, 0.035), chance.gauss(12.485, 0.045)
        radius = 0.002 + 0.016 * chance.random() ** 6
        if all(math.hypot(lat - north, (lon - east) * 0.744) > radius + 0.013 for north, east in pads.values()):
            times = {"valid": [{"until": 1}]} if len(zones) % 7 == 0 else {}
            zones.append(circle(f"Restricted area {len(zones)}", lat, lon, radius) | times)
    chargers = [{"name": name, "pos": place(*at), "slots": 2} for name, at in pads.items()]
    return grid(41.80, 12.37, 41.98, 12.60) | {"chargers": chargers, "no_fly": zones}


def redness(page: Page, position: Position) -> int:
    """By how much red exceeds green in a pixel of the map's static layer."""
    pixel = "({x, y}) => [...document.getElementById('map-base').getContext('2d').getImageData(x, y, 1, 1).data]"
    red, green, *_ = page.evaluate(pixel, position)
    return int(red - green)


def on_map(page: Page, city: Json, lat: float, lon: float) -> Position:
    """Where a place is on the map while that shows the whole city."""
    box: FloatRect | None = page.get_by_test_id("map").bounding_box()
    assert box
    south, north, west, east = (city["bounds"][side] for side in ("lat_min", "lat_max", "lon_min", "lon_max"))
    squeeze = math.cos(math.radians((south + north) / 2))
    wide, high = box["width"] - 2 * PADDING_PX, box["height"] - 2 * PADDING_PX
    per_degree = min(wide / ((east - west) * squeeze), high / (north - south))
    return {
        "x": box["width"] / 2 + (lon - (west + east) / 2) * squeeze * per_degree,
        "y": box["height"] / 2 - (lat - (south + north) / 2) * per_degree,
    }
