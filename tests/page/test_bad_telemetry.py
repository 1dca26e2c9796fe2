"""The page with drone records that are invalid."""

from playwright.sync_api import Page, expect
from small_system import System

VALID = {"id": "own", "type": "light", "status": "charging", "speed": 0.4, "self_reporting": True}
VALID |= {"battery": 50, "pos": {"lat": 41.9, "lon": 12.5}}


def test_the_card_says_what_is_wrong_and_shows_no_invalid_value(page: Page, system: System) -> None:
    system.put_key("drone:own", VALID)
    system.put_key("drone:empty", {})
    system.put_key("drone:text", "?")
    page.goto(f"{system.lb}/dashboard#live?drone=own")
    card = page.locator("#detail")
    expect(card).to_contain_text("41.9000")
    for field, value, error in (
        ("battery", None, "battery: got null"),
        ("battery", "<b>full</b>", 'battery: got "<b>full</b>"'),
        ("status", 7, "status: got 7"),
        ("charge_at", "here", 'charge_at: got "here"'),
        ("pos", {"lat": 0, "lon": 0}, "GPS fix"),
    ):
        system.put_key("drone:own", VALID | {field: value})
        expect(card).to_contain_text(error)
    expect(card).not_to_contain_text("0.0000")
    system.put_key("drone:own", VALID)
    expect(card).not_to_contain_text("Invalid report")
