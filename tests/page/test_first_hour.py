"""The dashboard with default settings: the way to the experiments, legible badges, and exports that can be replayed."""

import subprocess
from pathlib import Path
from typing import Literal

import pytest
from one_process import LOGS, PROGRAM, wait_for
from people import serious_faults
from playwright.sync_api import Page, expect
from small_system import WAIT_SEC, System, running

TRIP = {"origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.91, "lon": 12.46}, "weight": 1.125}
REFERENCES = ["007", "=1+1", "'quoted'", "#12", 'Caffè; "Roma", 1.5']
SHOW_EVERY_BADGE = """async () => {
  const { DRONE_STATUSES, ORDER_STATUSES } = await import("/dashboard/store.js");
  const { el } = await import("/dashboard/dom.js");
  const badge = (tone) => el("span", { class: "badge", "data-tone": tone }, tone);
  const row = el("tr", { id: "badges" }, el("td", {}, ...[...DRONE_STATUSES, ...ORDER_STATUSES].map(badge)));
  document.body.prepend(el("div", { class: "panel" }, el("table", {}, el("tbody", {}, row))));
  row.closest(".panel").style.minHeight = "3rem";
}"""


def test_the_cluster_view_says_how_to_get_the_experiments(page: Page, system: System) -> None:
    page.goto(f"{system.lb}/dashboard#cluster")
    pointer = page.get_by_test_id("experiments-off")
    expect(pointer).to_be_in_viewport()
    for command in ("cargo quick --chaos", "docker compose --profile chaos up -d chaos"):
        expect(pointer.get_by_text(command)).to_be_visible()
    page.screenshot(path=LOGS / "cluster-experiments-off.png")


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_every_badge_has_contrast(page: Page, system: System, scheme: Literal["light", "dark"]) -> None:
    page.emulate_media(color_scheme=scheme)
    page.goto(f"{system.lb}/dashboard")
    page.evaluate(SHOW_EVERY_BADGE)
    # A row under the pointer has the least contrast.
    page.locator("#badges").hover()
    page.screenshot(path=LOGS / f"badges-{scheme}.png")
    assert not serious_faults(page)


def test_exported_orders_are_replayed_unchanged(page: Page, system: System, tmp_path: Path) -> None:
    terms = {"priority": "high", "not_before": 4_000_000_000, "deadline": 4_000_000_600.5}
    orders = [TRIP | terms | {"reference": reference} for reference in REFERENCES]
    for order in orders:
        system.call("POST", "/deliveries", order)
    page.goto(f"{system.lb}/dashboard")
    expect(page.get_by_test_id("order-row")).to_have_count(len(orders))
    exports = [("English", "Save as CSV"), ("English", "Save as JSON"), ("Italiano", "Salva come CSV")]
    with running(tmp_path, "replayed") as other:
        for language, button in exports:
            page.get_by_role("button", name=language).click()
            with page.expect_download() as download:
                page.get_by_role("button", name=button).first.click()
            file = download.value.path()
            replay = [PROGRAM.with_name("ordergen"), "--lb-url", other.lb, "--replay", "-"]
            subprocess.run(list(map(str, replay)), input=Path(file).read_bytes(), timeout=WAIT_SEC, check=True)
            subprocess.run([PROGRAM, "simulate", "--orders", file], timeout=WAIT_SEC, check=True)
        wait_for(lambda: other.call("GET", "/deliveries")["count"] == len(exports) * len(orders), WAIT_SEC)
        replayed = [{name: item[name] for name in orders[0]} for item in other.call("GET", "/deliveries")["items"]]
    assert [replayed.count(order) for order in orders] == [len(exports)] * len(orders), replayed
