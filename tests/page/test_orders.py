"""The order form with its optional terms, and the search by reference."""

import re
import time
from datetime import datetime
from pathlib import Path
from typing import Any

from layout import check_layouts
from people import serious_faults
from playwright.sync_api import Page, expect
from small_system import System, request, running

PLACE = {"lat": 41.89, "lon": 12.49}
# More than the page loads, so that it does not have the oldest.
OLD_ORDERS = 1_002
BATCH = 50
SOUGHT = "Box #7 & é"


def open_form(page: Page, system: System) -> None:
    page.goto(f"{system.lb}/dashboard")
    expect(page.locator("#map-box")).to_have_attribute("data-state", "full")
    page.get_by_role("button", name="New order").click()
    page.get_by_label("Pick-up").fill("41.89, 12.49")
    page.get_by_label("Destination").fill("41.91, 12.46")


def local(unix_sec: int) -> str:
    return datetime.fromtimestamp(unix_sec).astimezone().strftime("%Y-%m-%dT%H:%M")


def old_order(number: int) -> dict[str, Any]:
    order = {"id": f"01900000-{number:04x}-7000-8000-{number:012}", "status": "delivered"}
    order |= {"reference": SOUGHT} if number < 2 else {}
    return order | {"origin": PLACE, "destination": PLACE, "weight": 1, "timestamp": 1.7e9 + number}


def test_the_form_takes_the_terms_and_the_card_shows_them(page: Page, system: System) -> None:
    open_form(page, system)
    form, card = page.locator("#order-form"), page.get_by_test_id("detail")
    tomorrow = (int(time.time()) // 60 + 24 * 60) * 60
    form.get_by_label("Weight").fill("1500")
    form.get_by_label("Reference").fill("é" * 513)
    form.get_by_label("Priority").select_option("high")
    form.get_by_label("Not before").fill(local(tomorrow))
    form.get_by_label("Deadline").fill(local(tomorrow - 3_600))
    form.get_by_role("button", name="Place order").click()
    expect(form.get_by_role("alert")).to_contain_text("too long")
    form.get_by_label("Reference").fill("<b>A&1</b>")
    form.get_by_label("Reference").press("Enter")
    expect(form.get_by_role("alert")).to_contain_text("earlier than")
    expect(form.get_by_label("Deadline")).to_be_focused()
    check_layouts(page, "order-form")
    assert not serious_faults(page)

    form.get_by_label("Deadline").fill(local(tomorrow + 3_600))
    form.get_by_role("button", name="Place order").click()
    expect(form.get_by_role("alert")).to_contain_text("kilograms, not grams")
    form.get_by_label("Weight").fill("1.5")
    form.get_by_role("button", name="Place order").click()
    for text in ("<b>A&1</b>", "Priorityhigh", "Not before", "Deadline", "its scheduled time", "Arrival"):
        expect(card).to_contain_text(text)
    check_layouts(page, "order-card")
    (order,) = system.call("GET", "/deliveries?reference=%3Cb%3EA%261%3C/b%3E")["items"]
    terms = [order[name] for name in ("status", "priority", "not_before", "deadline")]
    assert terms == ["pending", "high", tomorrow, tomorrow + 3_600]

    page.goto(f"{system.lb}/track/{order['id']}")
    expect(page.locator("#headline")).to_have_text("Your order is scheduled for later")


def test_plots_and_promises_count_from_not_before(page: Page, system: System) -> None:
    page.goto(f"{system.lb}/track/none")
    now, placed = 1_800_000_000, {"timestamp": 1_800_000_000 - 3_000}
    orders = [
        placed | {"id": "flown", "status": "assigned", "not_before": now - 100, "assigned_at": now - 98},
        placed | {"id": "early", "status": "pending", "not_before": now + 100},
        placed | {"id": "cancelled", "status": "cancelled", "not_before": now + 100, "cancelled_at": now - 200},
    ]
    script = """async ([orders, now]) => {
        const { History } = await import("/dashboard/history.js");
        const { judge } = await import("/dashboard/slo.js");
        const history = new History();
        for (const order of orders) history.note(order);
        const { backlog, assign95 } = history.bins(now);
        const judged = [...history.facts.values()].map((fact) => judge(fact, { times: ["assigned"], maxSec: 40 }, now));
        return [[...new Set(backlog)], assign95.filter(Boolean), judged.map((one) => one?.good ?? null)];
    }"""
    assert page.evaluate(script, [orders, now]) == [[0], [2], [True, None, None]]


def test_empty_terms_are_not_sent(page: Page, system: System) -> None:
    open_form(page, system)
    with page.expect_request(lambda sent: sent.method == "POST") as sent:
        page.get_by_role("button", name="Place order").click()
    assert set(sent.value.post_data_json or {}) == {"origin", "destination", "weight"}
    expect(page.get_by_test_id("detail")).to_contain_text("1 kg")
    expect(page.locator(".order-warning")).to_have_count(0)


def test_a_reference_finds_orders_that_the_page_has_not_loaded(page: Page, tmp_path: Path) -> None:
    with running(tmp_path, "order-search") as system:
        orders = [old_order(number) for number in range(OLD_ORDERS)]
        puts = [{"op": "put", "key": f"delivery:{order['id']}", "value": order} for order in orders]
        for first in range(0, OLD_ORDERS, BATCH):
            results = request("POST", f"{system.kv}/kv/batch", {"ops": puts[first : first + BATCH]}).json()["results"]
            assert {result["status"] for result in results} == {200}
        page.goto(f"{system.lb}/dashboard")
        rows, note = page.get_by_test_id("order-row"), page.locator("#orders-search-note")
        expect(page.locator("#orders-partial")).to_be_visible()
        page.locator("#orders-search").fill(SOUGHT)
        expect(rows).to_have_count(2)
        expect(note).to_be_hidden()
        rows.first.get_by_role("button").click()
        expect(page.get_by_test_id("detail")).to_contain_text(SOUGHT)

        searches = re.compile(r"/deliveries\?reference=")
        page.route(searches, lambda route: route.fulfill(json={"items": [], "next": None, "complete": False}))
        page.locator("#orders-search").fill("B-3000")
        expect(note).to_contain_text("may be missing")
        check_layouts(page, "order-search")
        page.route(searches, lambda route: route.abort())
        page.locator("#orders-search").fill("B-4000")
        expect(note).to_contain_text("could not be searched")
