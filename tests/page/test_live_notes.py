"""What the Live view explains: an order's request for a drone, and the generator's pause."""

import re
from pathlib import Path

from layout import each_layout
from one_process import wait_for
from playwright.sync_api import Page, expect
from small_system import WAIT_SEC, running

HEAVY_ORDER = {"origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.91, "lon": 12.46}, "weight": 9}


def test_the_card_shows_the_request_and_its_outcome(page: Page, tmp_path: Path) -> None:
    with running(tmp_path, "request", AUTO_ASSIGN="0", AUTOSCALE_DISABLED="1", TIME_SCALE="1") as system:
        assert wait_for(lambda: system.call("GET", "/drones")["count"] == 3, WAIT_SEC)
        order = system.call("POST", "/deliveries", HEAVY_ORDER)["id"]
        page.goto(f"{system.lb}/dashboard#live?order={order}")
        card = page.get_by_test_id("detail")
        expect(card).to_contain_text("9 kg")
        expect(card).not_to_contain_text("Requested drone")

        assignment = f"/deliveries/{order}/assignment"
        system.call("PUT", assignment, {"drone_id": "drone-1"})
        expect(card).to_contain_text("Requested dronedrone-1 · rejected: its class does not carry this parcel")
        for _, language in each_layout(page, "request"):
            expect(card).to_contain_text({"en": "Requested drone", "it": "Drone richiesto"}[language])
        page.get_by_role("button", name="English").click()
        system.call("PUT", assignment, {"drone_id": "drone-3"})
        expect(card).to_contain_text("drone-3 · assigned")
        system.call("DELETE", assignment)
        expect(card).to_contain_text("drone-3 · withdrawn")


def test_the_map_says_when_the_next_wave_begins(page: Page, tmp_path: Path) -> None:
    wave = {"LOW1_SEC": "0", "PEAK_SEC": "1", "LOW2_SEC": "0", "SILENT_SEC": "600"}
    with running(tmp_path, "pause", ORDERS="bursty", **wave) as system:
        page.goto(f"{system.lb}/dashboard")
        note = page.get_by_test_id("generator-pause")
        for _, language in each_layout(page, "pause"):
            words = {"en": "generator pauses. Next wave in", "it": "Prossima ondata tra"}[language]
            expect(note).to_contain_text(re.compile(rf"{words} \d+ min"))
        system.call("POST", "/deliveries", HEAVY_ORDER)
        page.reload()
        expect(page.get_by_test_id("order-row")).to_have_count(system.call("GET", "/deliveries")["count"])
        expect(note).to_be_visible()

    with running(tmp_path / "quiet", "pause") as system:
        system.call("POST", "/deliveries", HEAVY_ORDER)
        page.goto(f"{system.lb}/dashboard")
        expect(page.get_by_test_id("order-row")).to_have_count(1)
        expect(note).to_be_hidden()
