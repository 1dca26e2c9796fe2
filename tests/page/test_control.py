"""An operator's actions on the page: out of service and back, the recall, and the end of an order after its pick-up."""

import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from layout import each_layout
from one_process import LOGS, PROGRAM, wait_for
from people import serious_faults
from playwright.sync_api import Locator, Page, expect
from small_system import WAIT_SEC, System, request, running

# In real time, a parcel stays on board for minutes.
SETTINGS = {"TIME_SCALE": "1", "AUTOSCALE_DISABLED": "1"}
HEAVY = "drone-3"  # the only one that carries the orders here
# The pixels of the drones' layer that have the colour of the prohibition sign.
SIGN_PIXELS = """() => {
  const canvas = document.getElementById("map");
  const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  return data.filter((red, at) => at % 4 === 0 && red > 170 && data[at + 1] < 45 && data[at + 2] < 45).length;
}"""


@pytest.fixture
def fleet(system: System) -> Iterator[System]:
    """The system with its drones. Afterwards all are in service again."""
    assert wait_for(lambda: system.call("GET", "/drones")["count"] == 3, WAIT_SEC)
    yield system
    for path in ("/fleet/out-of-service", f"/drones/{HEAVY}/out-of-service", f"/drones/{HEAVY}/recall"):
        system.call("DELETE", path)


def until(system: System, path: str, holds: Callable[[Any], object]) -> Any:
    assert wait_for(lambda: holds(system.call("GET", path)), WAIT_SEC), system.call("GET", path)
    return system.call("GET", path)


def order(system: System, *, loaded: bool) -> str:
    """An order that the heavy drone flies: with the parcel on board, or on its way to the pick-up."""
    at = system.call("GET", f"/drones/{HEAVY}")["pos"]
    origin = {"lat": at["lat"] + (0 if loaded else 0.02), "lon": at["lon"]}
    body = {"origin": origin, "destination": {"lat": 41.89, "lon": 12.49}, "weight": 9}
    placed: str = system.call("POST", "/deliveries", body)["id"]
    leg = "to_destination" if loaded else "to_origin"
    until(system, f"/deliveries/{placed}", lambda record: (record["status"], record["leg"]) == ("in_flight", leg))
    return placed


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def row(page: Page, drone: str) -> Locator:
    return page.get_by_test_id("drone-row").filter(has_text=drone)


def test_a_drone_goes_out_of_service_and_back(page: Page, fleet: System) -> None:
    page.goto(f"{fleet.lb}/dashboard#live?drone={HEAVY}")
    button(page, "Take out of service").click()
    page.keyboard.press("Escape")
    expect(button(page, "Take out of service")).to_be_focused()
    assert page.evaluate(SIGN_PIXELS) == 0
    page.keyboard.press("Enter")
    page.keyboard.type("<b>rotor</b>\n")
    expect(row(page, HEAVY)).to_contain_text("out of service")
    expect(page.get_by_test_id("detail")).to_contain_text("<b>rotor</b>")
    assert wait_for(lambda: page.evaluate(SIGN_PIXELS) > 50, WAIT_SEC)
    button(page, "Put back in service").click()
    expect(row(page, HEAVY)).to_contain_text("idle")
    assert "out_of_service" not in fleet.call("GET", f"/drones/{HEAVY}")


def test_the_fleet_stops_and_its_orders_say_why_they_wait(page: Page, fleet: System) -> None:
    waiting = order(fleet, loaded=False)
    page.goto(f"{fleet.lb}/dashboard#live?order={waiting}")
    button(page, "Take fleet out of service").click()
    page.get_by_role("dialog").get_by_label("Reason").fill("wind")
    button(page, "Yes, stop the fleet").click()
    expect(page.get_by_test_id("drone-row").filter(has_text="out of service")).to_have_count(3)
    expect(page.get_by_test_id("detail")).to_contain_text("the fleet is out of service")
    assert fleet.call("GET", "/fleet/out-of-service")["out_of_service"]["reason"] == "wind"
    button(page, "Put fleet back in service").click()
    expect(page.get_by_test_id("lifted-stops")).to_contain_text(": wind")
    fleet.call("PUT", "/fleet/out-of-service", {"reason": "hail"})
    button(page, "Yes, let it fly").click()
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("stopped again")
    button(page, "Go back").click()
    button(page, "Put fleet back in service").click()
    expect(page.get_by_test_id("lifted-stops")).to_contain_text(": hail")
    button(page, "Yes, let it fly").click()
    expect(row(page, HEAVY)).to_have_text(re.compile(r"busy(?!.*out of service)"))
    fleet.call("DELETE", f"/deliveries/{waiting}")


def test_a_recall_asks_what_happens_to_the_parcel(page: Page, fleet: System) -> None:
    carried = order(fleet, loaded=True)
    page.goto(f"{fleet.lb}/dashboard#live?drone={HEAVY}")
    dialog = page.get_by_role("dialog")
    for width, language in each_layout(page, "control"):
        page.locator("[data-i18n='recall.button']").click()
        page.screenshot(path=LOGS / f"control-recall-{width}-{language}.png")
        assert dialog.evaluate("(node) => node.scrollWidth <= node.clientWidth")
        page.keyboard.press("Escape")
    button(page, "Call back").click()
    assert not serious_faults(page)
    dialog.get_by_role("combobox").select_option(label="zone 0")
    button(page, "Yes, call it back").click()
    expect(dialog.get_by_label("Deliver it first")).to_be_focused()
    dialog.get_by_label("Bring it to the charger").check()
    button(page, "Yes, call it back").click()
    expect(row(page, HEAVY)).to_contain_text("recalled")
    expect(page.get_by_test_id("detail")).to_contain_text(f"has the parcel of order {carried}")
    assert fleet.call("GET", f"/drones/{HEAVY}")["charge_at"] == fleet.call("GET", "/zones")["zones"][0]["charge"]
    assert fleet.call("GET", f"/deliveries/{carried}")["reason"] == "drone_recalled"
    button(page, "Cancel recall").click()
    expect(row(page, HEAVY)).to_contain_text("out of service")


def test_an_order_is_ended_and_a_rejection_is_shown(page: Page, fleet: System) -> None:
    dialog = page.get_by_role("dialog")
    for is_late in (False, True):
        carried = order(fleet, loaded=True)
        page.goto(f"{fleet.lb}/dashboard#live?order={carried}")
        expect(page.get_by_test_id("order-id")).to_have_text(carried)
        button(page, "End order").click()
        dialog.get_by_label("handed over by hand").check()
        dialog.get_by_label("Reason").fill("at the gate")
        if is_late:
            fleet.call("POST", f"/deliveries/{carried}/end", {"reason": "dropped"})
        button(page, "Yes, end it").click()
        if is_late:
            expect(dialog.get_by_role("alert")).to_contain_text("has already ended as failed")
            page.screenshot(path=LOGS / "control-end.png")
            button(page, "Go back").click()
        shown = r"ended by an operator.*dropped" if is_late else r"delivered.*at the gate"
        expect(page.get_by_test_id("detail")).to_have_text(re.compile(shown))
        expect(row(page, HEAVY)).not_to_contain_text("busy")


def test_the_past_cannot_be_changed(page: Page, fleet: System) -> None:
    frames = until(fleet, "/playback?at=1e11", lambda body: body["frames"] and body["frames"][0]["drones"])["frames"]
    page.goto(f"{fleet.lb}/dashboard#live?drone={HEAVY}&at={frames[0]['at']}")
    expect(page.get_by_test_id("playback-badge")).to_be_visible()
    expect(page.get_by_test_id("detail")).to_contain_text("Battery")
    expect(button(page, "Take fleet out of service")).to_be_disabled()
    expect(button(page, "Call back")).to_be_hidden()


def test_only_operators_get_the_buttons_and_their_actions_are_audited(page: Page, tmp_path: Path) -> None:
    with running(tmp_path, "control-secure", "--secure", **SETTINGS) as system:

        def command(*words: str) -> str:
            line: list[str | Path] = [PROGRAM, *words, "--url", system.lb, "--data-dir", tmp_path]
            return subprocess.run(line, capture_output=True, text=True, check=True, timeout=WAIT_SEC).stdout.strip()

        page.goto(f"{system.lb}/dashboard#live?drone={HEAVY}")
        viewer = command("key", "create", "wall", "--role", "viewer")
        page.locator(".login input").fill(viewer)
        page.keyboard.press("Enter")
        expect(page.get_by_test_id("detail")).to_contain_text("Battery")
        expect(page.get_by_role("button", name=re.compile("out of service|Call back"))).to_have_count(0)
        assert request("PUT", f"{system.lb}/fleet/out-of-service", {}, {"X-API-Key": viewer}).status == 403

        button(page, "Log out").click()
        page.locator(".login input").fill(command("key", "create", "desk", "--role", "operator"))
        page.keyboard.press("Enter")
        button(page, "Take out of service").click()
        button(page, "Yes, take it out").click()
        audited = re.compile(f"change +desk .* 200 +PUT /drones/{HEAVY}/out-of-service")
        assert wait_for(lambda: audited.search(command("audit")), WAIT_SEC)
