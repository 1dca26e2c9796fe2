"""The cluster view's first screen: the diagram, a part's faults, and one experiment."""

import re
import subprocess
from collections.abc import Iterator

import pytest
from diagram import LAPTOP, PHONE, inject, part, start_experiment
from one_process import LOGS, ROOT, wait_for
from people import serious_faults
from playwright.sync_api import Page, ViewportSize, expect
from scripted_ring import Ring, Script, serving
from small_system import WAIT_SEC, System

SETTINGS = {"CHAOS": "1", "GATEWAYS": "3"}
NODES = ["kvstore_a", "kvstore_b", "kvstore_c"]
GATEWAYS = ["gateway_1", "gateway_2", "gateway_3"]
PARTS = ["lb", *GATEWAYS, "bus", "dispatcher", "drones", "kvfront", "kvfront_2", *NODES]
POSITIVE = re.compile(r"^[1-9]")
IS_UNCOVERED = """(box) => {
  const { x, width, top, bottom } = box.getBoundingClientRect();
  return [top + 2, bottom - 2].every((y) => box.contains(document.elementFromPoint(x + width / 2, y)));
}"""


@pytest.fixture(autouse=True)
def repaired(system: System) -> Iterator[None]:
    """A failed test leaves no fault to the next."""
    yield
    for service in system.call("GET", "/chaos")["services"]:
        system.call("POST", f"/chaos/{service['name']}/start")


def visit(page: Page, url: str) -> None:
    page.set_viewport_size(LAPTOP)
    page.goto(url)


def expect_healthy(page: Page) -> None:
    expect(page.locator("[data-testid=part][data-state=up][data-mode=running] strong")).to_have_text(PARTS)


def expect_one_screen(page: Page) -> None:
    for box in page.get_by_test_id("part").all():
        expect(box).to_be_in_viewport(ratio=0.99)
    expect(page.locator("#part-head")).to_be_in_viewport(ratio=0.99)
    assert page.evaluate("scrollY") == 0


@pytest.fixture
def compose(page: Page) -> Iterator[Script]:
    """Nine nodes and three gateways, as a gateway of Compose reports them."""
    with serving(Ring([f"kvstore_{letter}" for letter in "abcdefghi"], down=["kvstore_e"])) as script:
        backends = {f"172.18.0.{host}:8000": {"picks_total": 1, "healthy": int(host != 7)} for host in (5, 6, 7)}
        script.lb = {"says": {"backends": backends}}
        kvfronts = [{"address": "kvfront:9000", "operations": 1}, {"address": "kvfront_2:9000", "error": "no route"}]
        script.probes = {"compose": True, "bus_connected": False, "kvfronts": kvfronts}
        visit(page, f"{script.url}#cluster")
        yield script


def test_hints_rise_and_drain_without_scrolling(page: Page, system: System) -> None:
    visit(page, f"{system.lb}/dashboard#cluster")
    expect_healthy(page)
    for name, unit in {"lb": "orders/s", "gateway_1": "req/s", "kvfront": "ops/s", "kvstore_a": "commits/s"}.items():
        expect(part(page, name)).to_contain_text(unit)
    expect(part(page, "bus")).not_to_contain_text("/s")

    inject(page, "stop", "kvstore_b")
    expect(part(page, "kvstore_b")).to_contain_text(re.compile("stopped.*down"))
    for number in range(20):
        system.put_key(f"hinted-{number}", number)
    hints = page.get_by_test_id("cluster-hints")
    expect(hints).to_have_text(POSITIVE)
    expect(hints).to_be_in_viewport(ratio=0.99)
    expect(part(page, "kvstore_a").locator(".part-hints")).to_have_text(POSITIVE)
    expect_one_screen(page)
    page.screenshot(path=LOGS / "diagram-hints.png")

    inject(page, "start", "kvstore_b")
    expect(hints).to_have_text("0")
    expect(page.locator(".part-hints:visible")).to_have_count(0)
    expect_healthy(page)
    expect_one_screen(page)


@pytest.mark.parametrize("size", [LAPTOP, PHONE], ids=["laptop", "phone"])
def test_an_experiment_waits_after_each_step(page: Page, system: System, size: ViewportSize) -> None:
    page.set_viewport_size(size)
    page.goto(f"{system.lb}/dashboard#cluster")
    expect_healthy(page)
    card = start_experiment(page, "bus", "First step")
    for done in range(1, card.locator("li").count()):
        expect(card.get_by_role("status")).to_contain_text(f"step {done} of")
        expect(part(page, "bus")).to_have_attribute("data-state", "down" if done < 5 else "up")
        expect(card.locator("li[data-step=ok]").last).to_be_in_viewport(ratio=0.9)
        page.screenshot(path=LOGS / f"diagram-step-{done}-{size['width']}.png")
        for box in page.get_by_test_id("part").all():
            assert box.evaluate(IS_UNCOVERED), box.inner_text()
        page.get_by_role("button", name="Next step").click()
    expect(card).to_have_attribute("data-result", "ok")
    assert not serious_faults(page)


@pytest.mark.parametrize("way", ["cancel", "end", "reload", "another"])
def test_an_abandoned_experiment_leaves_no_fault(page: Page, system: System, way: str) -> None:
    visit(page, f"{system.lb}/dashboard#cluster")
    expect_healthy(page)
    card = start_experiment(page, "lww", "First step")
    expect(card.get_by_role("status")).to_contain_text("step 1 of")
    expect(page.locator(".part[data-mode=stopped]")).to_have_count(2)
    if way == "reload":
        page.reload()
    if way == "another":
        page.get_by_role("combobox", name="Experiment").select_option("cas")
    else:
        page.get_by_role("button", name="Cancel" if way == "cancel" else "End all faults").click()
    expect(card).to_have_attribute("data-result", "waiting")
    expect_healthy(page)
    expect(page.get_by_role("button", name="End all faults")).to_be_disabled()


def test_a_waiting_step_names_a_foreign_fault(page: Page, system: System) -> None:
    system.call("POST", "/chaos/kvstore_a/stop")
    visit(page, f"{system.lb}/dashboard#cluster")
    expect(part(page, "kvstore_a")).to_have_attribute("data-state", "down")
    card = start_experiment(page, "cas")
    expect(card).to_contain_text("does not expect: kvstore_a (stopped)")
    inject(page, "start", "kvstore_a")
    expect(card).to_have_attribute("data-result", "ok")


def test_an_experiment_runs_beside_the_diagram(page: Page, system: System) -> None:
    visit(page, f"{system.lb}/dashboard#cluster")
    expect_healthy(page)
    card = start_experiment(page, "handoff")
    expect(card).to_have_attribute("data-result", "ok")
    expect(page.locator("[data-testid=experiment]:visible")).to_have_count(1)
    expect(card.locator("li").last).to_be_in_viewport(ratio=0.9)
    expect_one_screen(page)
    page.screenshot(path=LOGS / "diagram-experiment.png")
    page.reload()
    expect(card).to_be_visible()
    expect_one_screen(page)

    page.goto(f"{system.lb}/dashboard#cluster?key=zones_config")
    expect(page.get_by_test_id("journey-row").last).to_be_in_viewport()


def test_the_keyboard_injects_a_fault_on_a_phone(page: Page, system: System) -> None:
    page.set_viewport_size(PHONE)
    page.goto(f"{system.lb}/dashboard#cluster")
    expect_healthy(page)
    part(page, "kvstore_b").focus()
    for key in ("Tab", "Enter", "Tab", "Enter"):
        page.keyboard.press(key)
    expect(part(page, "kvstore_c")).to_have_attribute("data-state", "down")
    expect(part(page, "kvstore_c")).to_be_in_viewport()
    expect(page.get_by_role("button", name="stop kvstore_c")).to_be_in_viewport()
    page.screenshot(path=LOGS / "diagram-phone.png", full_page=True)
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]
    assert not serious_faults(page)
    for key in ("Tab", "Enter", "Escape"):
        page.keyboard.press(key)
    expect(part(page, "kvstore_c")).to_be_focused()
    expect_healthy(page)


def test_the_manual_shows_slow_writes_when_a_node_hangs(system: System) -> None:
    manual = (ROOT / "docs/learn/break-it.md").read_text()
    [helper] = re.findall(r"(?m)^break_it\(\).*", manual)
    commands = manual.split("## A node hangs")[1].split("```")[1].removeprefix("sh")
    addresses = f"LB_ADDR={system.lb.removeprefix('http://')} KV_ADDR={system.kv.removeprefix('http://')}"

    def shows_slow_write() -> bool:
        script = "\n".join([addresses, helper, commands])
        output = subprocess.run(["bash", "-c", script], capture_output=True, text=True, timeout=WAIT_SEC, check=True)
        return re.search(r"200 in (?!0\.0)", output.stdout) is not None

    # On a busy machine, the fleet's requests may find the hung node first.
    assert wait_for(shows_slow_write, WAIT_SEC)


def test_nine_nodes_fit(page: Page, compose: Script) -> None:
    expect(page.locator("[data-kind=kvstore] .part")).to_have_count(len(compose.ring.names))
    down = ["172.18.0.7:8000", "bus", "kvfront_2", "kvstore_e"]
    expect(page.locator(".part[data-state=down] strong")).to_have_text(down)
    part(page, "kvstore_i").click()
    expect_one_screen(page)
    page.screenshot(path=LOGS / "diagram-nine.png")
    page.set_viewport_size(PHONE)
    page.screenshot(path=LOGS / "diagram-nine-phone.png", full_page=True)
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]


def test_compose_gets_commands_to_paste(page: Page, compose: Script) -> None:
    def expect_command(action: str, calls: str) -> None:
        page.get_by_role("button", name=action, exact=True).click()
        expect(page.locator("#compose-command")).to_have_text(f". scripts/compose-helpers && break_it {calls}")

    part(page, "kvstore_b").click()
    expect_command("wipe", "kvstore_b stop && break_it kvstore_b wipe")
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.get_by_role("button", name="Copy").click()
    expect(page.locator("#notice")).to_contain_text("copied")
    assert page.evaluate("navigator.clipboard.readText()") == page.locator("#compose-command").inner_text()
    part(page, "drones").click()
    expect_command("pause", "drone pause")
    gateway = part(page, "172.18.0.6:8000")
    gateway.click()
    expect_command("stop", "172.18.0.6 stop")
    del compose.lb["says"]["backends"]["172.18.0.6:8000"]
    expect(gateway).to_contain_text("no longer listed")
    expect_command("start", "gateways start")
    part(page, "drones").click()
    expect(page.get_by_test_id("diagnosis")).to_contain_text("172.18.0.6:8000 (no longer listed)")
    compose.lb["says"]["backends"]["172.18.0.9:8000"] = {"picks_total": 1, "healthy": 1}
    expect(gateway).to_have_count(0)

    compose.probes["compose"] = False
    expect(page.get_by_test_id("part-details")).to_contain_text("needs CHAOS=1")
    expect(page.locator("#compose")).to_be_hidden()
