"""With 200 zones and a full table, the page still shows what matters."""

import re
from collections.abc import Iterator

import pytest
from checks import new_page
from cities import Json, crowded, on_map, place
from layout import each_layout
from one_process import wait_for
from played import painted
from playwright.sync_api import Browser, Page, expect
from replay import Gateway, World
from small_system import WAIT_SEC

CITY = crowded()
FIRE, MAST = (41.838, 12.5425), (41.803, 12.374)
REFERENCE = "<i>A-1042</i>"


@pytest.fixture
def gateway() -> Iterator[Gateway]:
    world = World(drones=40, waiting=0, busy_of_ten=2)
    world.zones = CITY
    started = Gateway(0, world, is_still=True)
    yield started
    started.shutdown()


def open_map(page: Page, gateway: Gateway) -> None:
    page.goto(f"{gateway.url}/dashboard")
    expect(page.locator("#map-box")).to_have_attribute("data-state", "full")
    expect(page.get_by_test_id("slo-assign")).to_be_visible()


def alert(kind: str, severity: str, drone: int, **more: str) -> Json:
    return {"id": f"{kind}-{drone}", "kind": kind, "severity": severity, "drone_id": f"drone-{drone}"} | more


def send_alerts(gateway: Gateway, *alerts: Json, **counts: int) -> None:
    kinds = [one["kind"] for one in alerts]
    gateway.send("cluster", alerts={"counts": {kind: kinds.count(kind) for kind in kinds} | counts, "items": alerts})


def test_zones_are_named_on_demand_and_parked_drones_are_counted(page: Page, gateway: Gateway) -> None:
    open_map(page, gateway)
    chart, tip, card = (page.get_by_test_id(name) for name in ("map", "zone-tip", "detail"))
    assert wait_for(lambda: painted(page, "map-orders", "text")["count"] > 400, WAIT_SEC), "the counts' plates"
    assert not painted(page, "map-base", "failed")["count"]
    for spot, words in ((FIRE, "Fire <b> · in force"), (MAST, "Mast · in force")):
        chart.hover(position=on_map(page, CITY, *spot))
        expect(tip).to_have_text(words)
    for status in ("busy", "retiring"):
        page.locator(f"[data-filter={status}]").click()
    expect(tip).to_be_empty()
    assert wait_for(lambda: not painted(page, "map", "map-halo")["count"], WAIT_SEC), "no parked drone is drawn"

    chart.click(position=on_map(page, CITY, **CITY["chargers"][3]["pos"]))
    expect(card).to_contain_text(re.compile("Closed by the no-fly zone “Fire <b>”.*Charging: 2.*Parked: 6"))
    chart.press("c")
    expect(card).not_to_contain_text("Closed")
    card.get_by_role("button", name="drone-4 ·").click()
    assert wait_for(lambda: painted(page, "map")["count"], WAIT_SEC), "the selected one is"


def test_a_customer_names_zones_by_finger_and_keyboard(browser: Browser, gateway: Gateway) -> None:
    drone = gateway.world.drones["drone-1"]
    order = gateway.world.orders[drone["current_delivery"]]
    drone |= {"pos": place(41.845, 12.52), "trouble": {"action": "hold", "reason": "no_route"}}
    order |= {"origin": drone["pos"], "destination": place(41.845, 12.565), "leg": "to_destination"}
    with new_page(browser, viewport={"width": 360, "height": 740}, locale="it", has_touch=True) as page:
        page.goto(f"{gateway.url}/track/{order['id']}")
        chart, tip = page.get_by_test_id("map"), page.get_by_test_id("zone-tip")
        expect(chart).to_have_attribute("data-view", re.compile("41.84500 12.54250"))
        expect(page.locator("#headline")).to_contain_text("in ritardo")
        chart.tap()
        expect(tip).to_have_text("Fire <b> · in vigore")
        chart.press("z")
        expect(tip).to_contain_text("Restricted area")
        expect(tip).to_be_in_viewport(ratio=0.99)
        chart.press("Escape")
        expect(tip).to_be_empty()


def test_trouble_comes_first_with_its_reason_and_severity(page: Page, gateway: Gateway) -> None:
    max(gateway.world.orders.values(), key=lambda order: order["timestamp"])["reference"] = REFERENCE
    open_map(page, gateway)
    expect(page.get_by_test_id("order-row").first.locator("[lang=und]")).to_have_text(REFERENCE)
    rows, banner = page.get_by_test_id("drone-row"), page.get_by_test_id("trouble")
    holds = {"id": "drone-31", "battery": 11, "trouble": {"action": "hold", "reason": "no_route"}}
    gateway.send("drones", items=[holds])
    warnings = alert("mission_interrupted", "warning", 31), alert("drone_outside_area", "warning", 32)
    send_alerts(gateway, *warnings)
    expect(banner.get_by_role("link").first).to_have_accessible_name("Warning drone-31 holds: no open route.")
    expect(banner).to_have_attribute("data-severity", "warning")
    expect(rows.nth(1)).to_contain_text(re.compile("drone-32.*outside the area"))
    assert wait_for(lambda: painted(page, "map", "warning")["count"] > 100, WAIT_SEC)

    # The stream names only the newest alerts of a kind.
    inside = [alert("drone_in_no_fly_zone", "critical", drone, no_fly_zone="Fire") for drone in (39, 35)]
    page.route("**/alerts?*", lambda route: route.fulfill(json={"items": inside}))
    send_alerts(gateway, *warnings, inside[0], drone_in_no_fly_zone=2)
    expect(banner.get_by_role("link").first).to_have_accessible_name(re.compile("^Critical .*drone-39"))
    expect(rows.first).to_contain_text(re.compile("drone-35.*inside the zone “Fire”"))
    for _, language in each_layout(page, "crowded"):
        words = {"en": "holds.*no open route", "it": "resta fermo.*nessun percorso"}[language]
        expect(rows.nth(2)).to_contain_text(re.compile(f"drone-31.*{words}.*11 %"))

    grounded = {"id": "drone-35", "trouble": {"action": "stay_on_ground", "reason": "no_fly_zone"}}
    gateway.send("drones", items=[grounded])
    expect(rows.nth(3)).to_contain_text(re.compile("drone-35.*is grounded"))

    gateway.send("drones", items=[drone | {"trouble": None} for drone in (holds, grounded)])
    send_alerts(gateway, *(alert("of_a_later_release", "warning", drone, message=f"Ice {drone}") for drone in (1, 2)))
    expect(banner).to_have_text("Ice 1, Ice 2")
    expect(rows.first.get_by_role("button")).to_have_text("drone-1")


def test_a_drone_with_a_report_interval_glides_between_its_reports(page: Page, gateway: Gateway) -> None:
    open_map(page, gateway)
    latitudes = page.evaluate("""async () => {
      const store = new (await import("/dashboard/store.js")).Store();
      store.patchDrone({ id: "a", report_sec: 5, pos: { lat: 41, lon: 12 } }, 100);
      store.patchDrone({ id: "a", pos: { lat: 41.1, lon: 12 } }, 105);
      return [106.6, 109.6].map((now) => store.tracks.advance(now) && store.tracks.lat[0]);
    }""")
    assert latitudes == pytest.approx([41.02, 41.08])
