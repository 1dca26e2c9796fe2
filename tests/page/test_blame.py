"""The diagram under every fault: a box is green only if requests through it succeed, and the failed part is blamed."""

import re
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from diagram import LAPTOP, PHONE, part
from one_process import LOGS, wait_for
from people import serious_faults
from playwright.sync_api import Page, expect
from small_system import WAIT_SEC, System, request, running

SETTINGS = {
    "CHAOS": "1",
    "GATEWAYS": "3",
    "DRONE_SILENT_SEC": "3",
    "SLO_FILE": str(Path(__file__).with_name("no-time-limits.json")),
}
NODES = ("kvstore_a", "kvstore_b", "kvstore_c")
KVFRONTS = ("kvfront", "kvfront_2")
GATEWAYS = ("gateway_1", "gateway_2", "gateway_3")
PARTS = {"lb", *GATEWAYS, "bus", "dispatcher", "drones", *KVFRONTS, *NODES}
TRIP = {"origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.891, "lon": 12.491}, "weight": 1}
# One service of each kind.
SERVICES = ("kvstore_b", "kvfront", "gateway_2", "bus", "dispatcher", "drones")
ACTIONS = ("stop", "pause", "isolate", "slow")
FAULTS = [(service, action) for service in SERVICES for action in ACTIONS] + [("drone-1", "pause")]
READ_DIAGRAM = """() => {
  const parts = [...document.querySelectorAll("[data-testid=part]")].map(({ dataset }) => dataset);
  return {
    orders: document.getElementById("diagnosis").dataset.orders,
    blamed: Object.fromEntries(parts.filter(({ cause }) => cause === "true").map(({ part, state }) => [part, state])),
    green: parts.filter(({ state }) => state === "up").map(({ part }) => part),
  };
}"""


@dataclass
class Shown:
    """The verdict on orders, the states of the blamed parts, and the green parts."""

    orders: str
    blamed: dict[str, str]
    green: set[str]


HEALTHY = Shown("work", {}, PARTS)


def expect_shown(page: Page, expected: Shown) -> None:
    seen: list[Shown] = []

    def is_shown() -> bool:
        read = page.evaluate(READ_DIAGRAM)
        seen[:] = [Shown(read["orders"], read["blamed"], set(read["green"]))]
        return seen == [expected]

    wait_for(is_shown, WAIT_SEC)
    assert seen == [expected], page.get_by_test_id("diagnosis").inner_text()


def order_status(system: System) -> int:
    """Cancels an accepted order, so that no drone is needed."""
    response = request("POST", f"{system.lb}/deliveries", TRIP, {"Idempotency-Key": str(uuid.uuid4())})
    if response.status == 201:
        request("DELETE", f"{system.lb}/deliveries/{response.json()['id']}")
    return response.status


def inject(system: System, action: str, *services: str) -> None:
    for service in services:
        system.call("POST", f"/chaos/{service}/{action}")


@pytest.fixture
def view(page: Page, system: System) -> Iterator[Page]:
    """A healthy diagram, before the test and after *End all faults*."""
    page.set_viewport_size(LAPTOP)
    page.goto(f"{system.lb}/dashboard#cluster")
    expect_shown(page, HEALTHY)
    yield page
    page.get_by_role("button", name="End all faults").click(force=True)
    expect_shown(page, HEALTHY)


def test_the_list_has_every_kind_of_fault(system: System) -> None:
    services = system.call("GET", "/chaos")["services"]
    kinds = {service["name"]: service["kind"] for service in services}
    offered = {(service["kind"], action) for service in services for action in service["actions"] if action != "start"}
    assert offered == {(kinds[service], action) for service, action in FAULTS} | {("kvstore", "wipe")}


@pytest.mark.parametrize(("service", "action"), FAULTS)
def test_one_fault_is_blamed_alone(view: Page, system: System, service: str, action: str) -> None:
    inject(system, action, service)
    name, state = ("drones", "suspected") if service == "drone-1" else (service, "slow" if action == "slow" else "down")
    orders = "wait" if name in ("dispatcher", "drones") and state == "down" else "work"
    expect_shown(view, Shown(orders, {name: state}, PARTS - {name}))
    expect(view.get_by_test_id("diagnosis")).to_contain_text(f"At fault: {name} (")
    assert [order_status(system) for _ in GATEWAYS] == [201] * len(GATEWAYS)


@pytest.mark.parametrize("action", ["stop", "pause"])
def test_two_nodes_are_blamed_for_every_failure(view: Page, system: System, action: str) -> None:
    inject(system, action, "kvstore_b", "kvstore_c")
    failing = Shown("fail", {"kvstore_b": "down", "kvstore_c": "down"}, {"bus"})
    expect_shown(view, failing)
    assert order_status(system) == 503
    expect(part(view, "lb")).to_contain_text("100 % fail")
    expect(part(view, "kvstore_a")).to_have_text(re.compile(r"kvstore_a[\s\d]*(hints?)?\s*no quorum\s*$"))
    expect(view.locator("[data-edge='gateway kvfront'][data-condition=failing]")).to_contain_text("✕")
    expect(view.get_by_test_id("cluster-orders")).to_have_text("0.0/s")
    # By now the fleet's reports are overdue too, which is not the fleet's fault.
    expect_shown(view, failing)
    view.screenshot(path=LOGS / "blame-two-nodes.png")
    view.set_viewport_size(PHONE)
    view.screenshot(path=LOGS / "blame-two-nodes-phone.png", full_page=True)
    assert not serious_faults(view)


def wipe(system: System, node: str) -> None:
    """Waits until the node has stopped."""
    url = f"{system.lb}/chaos/{node}/wipe"
    assert wait_for(lambda: request("POST", url, None, {"X-Chaos": "1"}).status == 200, WAIT_SEC)


def test_two_wiped_nodes_are_no_recovery(page: Page, tmp_path: Path) -> None:
    with running(tmp_path, "blame-wiped", **SETTINGS) as system:
        page.goto(f"{system.lb}/dashboard#cluster")
        inject(system, "stop", "kvstore_a", "kvstore_c")
        wipe(system, "kvstore_a")
        wipe(system, "kvstore_c")
        inject(system, "start", "kvstore_a", "kvstore_c")
        expect(page.get_by_test_id("diagnosis")).to_contain_text("Restore a backup")
        expect_shown(page, Shown("fail", {"kvstore_a": "down", "kvstore_c": "down"}, {"bus"}))
        expect(page.get_by_test_id("trouble")).to_contain_text("only 1 of 3 KV nodes can vote")


def test_a_wiped_node_is_blamed_while_it_cannot_vote(view: Page, system: System) -> None:
    inject(system, "stop", "kvstore_a", "kvstore_b")
    wipe(system, "kvstore_a")
    inject(system, "start", "kvstore_a")
    expect_shown(view, Shown("fail", {"kvstore_a": "filling", "kvstore_b": "down"}, {"bus"}))
    assert order_status(system) == 503


@pytest.mark.parametrize("action", ["stop", "pause"])
def test_all_kvfronts_are_blamed(view: Page, system: System, action: str) -> None:
    inject(system, action, *KVFRONTS)
    expect_shown(view, Shown("fail", dict.fromkeys(KVFRONTS, "down"), {"bus"}))


@pytest.mark.parametrize("action", ["stop", "pause"])
def test_all_gateways_are_blamed_and_lb_is_not(view: Page, system: System, action: str) -> None:
    inject(system, action, *GATEWAYS)
    expect_shown(view, Shown("fail", dict.fromkeys(GATEWAYS, "down"), set()))
    expect(part(view, "lb")).to_contain_text("no gateway")


def test_lb_is_blamed_and_the_gateways_are_not(page: Page, tmp_path: Path) -> None:
    with running(tmp_path, "blame-lb", **SETTINGS) as system:
        page.goto(f"{system.lb}/dashboard#cluster")
        expect_shown(page, HEALTHY)
    # For the page, the end of the whole process looks the same as that of lb.
    expect_shown(page, Shown("fail", {"lb": "down"}, set()))
    expect(page.get_by_test_id("trouble")).to_contain_text("lb does not respond")
    page.screenshot(path=LOGS / "blame-lb.png")


def test_the_pages_own_requests_are_no_orders(view: Page, system: System) -> None:
    orders = view.get_by_test_id("cluster-orders")
    expect(orders).to_have_text("0.0/s")
    expect(part(view, "gateway_1")).to_contain_text(re.compile(r"[1-9][\d.]* req/s.*\d\sms"))
    assert order_status(system) == 201
    expect(orders).not_to_have_text("0.0/s")
    expect(part(view, "lb")).to_contain_text(re.compile(r"orders/s.*\d\sms"))
    for edge in ("lb gateway_1", "bus gateway", "gateway kvfront", "kvfront kvstore_a"):
        expect(view.locator(f"[data-edge='{edge}']")).to_contain_text(re.compile(r"\d ms"))
