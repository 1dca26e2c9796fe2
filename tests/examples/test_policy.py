"""docs/examples/policy.py, through lb."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from conftest import Example
from one_process import wait_for
from small_system import WAIT_SEC, request, running

ENDS = {"origin": {"lat": 41.9, "lon": 12.48}, "destination": {"lat": 41.91, "lon": 12.49}}


def test_it_flies_all_orders_and_goes_on_after_failures(tmp_path: Path, start: Callable[..., Example]) -> None:
    with running(tmp_path / "data", "policy", "--auto-assign", "0", CHAOS="1", TIME_SCALE="200") as system:

        def place(weight: float) -> str:
            return str(system.call("POST", "/deliveries", ENDS | {"weight": weight})["id"])

        def wait_until(order: str, field: str, value: str) -> Any:
            def matching() -> Any:
                record = request("GET", f"{system.lb}/deliveries/{order}").json()
                return record.get(field) == value and record

            record = wait_for(matching, WAIT_SEC)
            assert record, request("GET", f"{system.lb}/deliveries/{order}").text
            return record

        orders = [place(weight) for weight in (1, 5, 9, 9)]
        wait_until(orders[0], "waits_for", "automatic assignment is off, and no drone is requested")
        manual = system.call("PUT", f"/deliveries/{orders[0]}/assignment", {"drone_id": "drone-1"})
        assert (manual["state"], manual.get("detail")) == ("waiting", None)
        policy = start("policy.py", system.lb)
        for order in orders:
            record = wait_until(order, "status", "delivered")
            outcome = system.call("GET", f"/deliveries/{order}/assignment")
            assert (outcome["state"], outcome["drone_id"]) == ("assigned", record["drone_id"])

        system.call("POST", "/chaos/gateway_1/stop")
        policy.wait_for_line("retrying")
        system.call("POST", "/chaos/gateway_1/start")
        assert wait_for(lambda: request("GET", f"{system.lb}/drones").status == 200, WAIT_SEC)
        last = place(1)
        system.call("POST", "/chaos/kvstore_a/stop")
        wait_until(last, "status", "delivered")


def test_it_asks_for_no_rejected_drone_again(tmp_path: Path, start: Callable[..., Example]) -> None:
    with running(tmp_path / "data", "policy", AUTO_ASSIGN="0", POLICY="greedy", TIME_SCALE="200") as system:
        wait_for(lambda: system.call("GET", "/drones")["count"] >= 6, WAIT_SEC)
        # Only two drones are left, and they are too heavy for `greedy`.
        for drone in system.call("GET", "/drones")["items"]:
            if drone["id"] not in ("drone-2", "drone-3"):
                system.call("PUT", f"/drones/{drone['id']}/out-of-service", {})
        policy = start("policy.py", system.lb)
        light = system.call("POST", "/deliveries", ENDS | {"weight": 1})["id"]
        policy.wait_for_line("rejected: drone-")
        for _ in range(3):
            heavy = system.call("POST", "/deliveries", ENDS | {"weight": 9})["id"]
            assert wait_for(lambda id=heavy: system.call("GET", f"/deliveries/{id}")["status"] == "delivered", WAIT_SEC)
        assert system.call("GET", f"/deliveries/{light}/assignment")["revision"] <= 2


def test_it_exits_beside_automatic_assignment(tmp_path: Path, start: Callable[..., Example]) -> None:
    with running(tmp_path / "data", "policy", TIME_SCALE="200") as system:
        policy = start("policy.py", system.lb)

        def has_exited() -> bool:
            system.call("POST", "/deliveries", ENDS | {"weight": 1})
            return policy.process.poll() is not None

        assert wait_for(has_exited, WAIT_SEC, 0.5)
        policy.wait_for_line("AUTO_ASSIGN=0")
