"""Webhooks and workflows against other people's web frameworks: the manual's examples, and the table of responses."""

import contextlib
import dataclasses
import json
import re
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from processes import running, running_kv, running_postgres
from servers import free_ports, running_server, self_signed
from shops import CHARGE, FRAMEWORKS

from distributor import Distributor, Json

ROOT = Path(__file__).parents[2]
# No shop has this path, so the steps before it are undone.
FAILING = {"id": "ship", "depends_on": ["charge"], "service": "payments", "action": "POST parcels", "parameters": {}}


@dataclasses.dataclass(frozen=True)
class Shop:
    url: str
    folder: Path

    def requests(self, mark: str) -> list[Json]:
        """The requests that contain this text."""
        lines = (self.folder / "requests.jsonl").read_text().splitlines()
        return [json.loads(line) for line in lines if mark in line]


@dataclasses.dataclass(frozen=True)
class System:
    shops: dict[str, Shop]
    distributor: Distributor
    # Only its general methods apply to the workflow service.
    workflow: Distributor

    def deliver(self, path: str, framework: str = "http.server") -> tuple[Json, list[Json], Json]:
        """Submits a message without retries. Returns its last attempt, the shop's requests, and the destination."""
        shop, name = self.shops[framework], uuid.uuid4().hex
        destination = self.distributor.register(name, "REST", shop.url + path)
        distribution = self.distributor.submit(name, {"for": name}, options={"max_retries": 0})
        self.distributor.ended(distribution)
        attempts = self.distributor.get(f"{distribution}/attempts")["attempts"]
        last = max(attempts, key=lambda attempt: attempt["attempt_number"])
        return last, shop.requests(name), self.distributor.get(destination)

    def run(self, document: Json, framework: str = "http.server") -> tuple[Json, list[Json]]:
        """Runs a workflow until it ends or needs a decision. Returns its step `charge`, and the shop's requests."""
        shop = self.shops[framework]
        for service in ("payments", "gateway"):
            self.workflow.call("PUT", f"/services/{service}", {"url": shop.url})
        given = {"order": "A-1042", "customer": "Müller", "amount": 12}
        run = self.workflow.post("/workflows", {"id": "pay", "input": given} | document)["workflow_id"]
        status = self.workflow.wait(
            f"/workflows/{run}/status",
            lambda found: found["status"] in ("completed", "failed") or found["steps"]["charge"].get("needs_decision"),
        )
        return status["steps"]["charge"], shop.requests(run)

    def undo(self, action: str, compensate: Json) -> tuple[Json, list[str]]:
        """Runs a step that then has to be undone. Returns it, and the shop's request lines."""
        charge = {"id": "charge", "service": "payments", "action": action, "retry": {"max_attempts": 1}}
        step, requests = self.run({"steps": [charge | {"compensate": compensate}, FAILING]})
        return step, [request["line"] for request in requests]


@pytest.fixture(scope="module")
def shops(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Shop]]:
    with contextlib.ExitStack() as stack:
        started = {}
        for name, port in zip(FRAMEWORKS, free_ports(len(FRAMEWORKS)), strict=True):
            folder = tmp_path_factory.mktemp(name)
            (folder / "requests.jsonl").touch()
            self_signed(folder)
            command = [sys.executable, str(ROOT / "tests/channels/shops.py"), name, str(port)]
            address = stack.enter_context(running_server(command, folder, port))
            started[name] = Shop(f"{'https' if name == 'http.server' else 'http'}://{address}", folder)
        yield started


@pytest.fixture(scope="module", params=["sqlite", "postgresql"])
def system(
    request: pytest.FixtureRequest, shops: dict[str, Shop], programs: Path, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[System]:
    folder = tmp_path_factory.mktemp(request.param)
    with contextlib.ExitStack() as stack:
        kv = stack.enter_context(running_kv(programs, folder))
        settings = {"KV_URL": f"http://{kv}", "STAFF_NETS": "127.0.0.0/8", "SECRETS_KEY_FILE": str(folder / "key")}
        settings["CA_FILE"] = str(shops["http.server"].folder / "server.crt")
        if request.param == "postgresql":
            postgres = running_postgres(request.getfixturevalue("postgres_programs"))
            settings["DATABASE_URL"] = stack.enter_context(postgres)

        def started(name: str) -> Distributor:
            program = running(programs / name, folder, settings | {"DB_FILE": str(folder / f"{name}.db")})
            return Distributor(stack.enter_context(program), kv, folder / f"{name}.log")

        yield System(shops, started("distributor"), started("workflow"))


def example(page: str, pattern: str) -> str:
    found = re.search(pattern, (ROOT / "docs" / page).read_text(), re.DOTALL)
    assert found, pattern
    return found[1]


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_the_manuals_webhook_arrives_once_and_is_genuine(system: System, framework: str) -> None:
    shop, distributor = system.shops[framework], system.distributor
    registration = example("webhooks/webhooks.md", r"""-d '(\{"name":"my-shop".*?)'""")
    registration = registration.replace("https://shop.example", shop.url).replace("my-shop", uuid.uuid4().hex)
    registered = distributor.post("/destinations/register", json.loads(registration))
    destination = f"/destinations/{registered['destination_id']}"
    order = distributor.place_order("pending", reference=framework)
    listed = distributor.wait(
        f"/messages?reference={framework}", lambda found: found["messages"] and found["messages"][0]["attempts"]
    )
    distributor.call("DELETE", destination)
    assert listed["messages"][0]["status"] == "success", listed
    (request,) = shop.requests(order)
    manual: dict[str, Any] = {}
    exec(example("webhooks/webhooks.md", r"```python\n(import base64.*?)```"), manual)
    assert manual["is_genuine"](registered["secret"], request["headers"], request["body"].encode())


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_the_manuals_charges_are_refunded(system: System, framework: str) -> None:
    paid_delivery = json.loads((ROOT / "workflow/examples/paid-delivery.json").read_text())
    without_parameters = yaml.safe_load(example("workflows/workflow-calls.md", r"```yaml\n(.*?)```"))
    for document in ({"steps": [*without_parameters, FAILING]}, paid_delivery):
        step, requests = system.run(document, framework)
        assert (step["status"], step.get("result")) == ("compensated", CHARGE), step
        assert [request["line"] for request in requests] == ["POST /charges", "DELETE /charges/ch_1"]
        for request in requests:
            assert bool(request["headers"].get("content-type")) == bool(request["body"]), request


@pytest.mark.parametrize("path", ["/cut", "/slow", "/status/303", "/status/521,200"])
def test_the_status_decides_a_webhook(system: System, path: str) -> None:
    attempt, requests, destination = system.deliver(path)
    assert (attempt["status"], len(requests)) == ("success", len(path.split(","))), attempt
    assert ("counts as delivered" in str(destination)) == ("303" in path), destination


def test_a_redirect_shows_its_location(system: System) -> None:
    url = system.shops["fastapi"].url
    attempt, _, _ = system.deliver("/hook/?token=secret", "fastapi")
    assert attempt["error_message"].endswith(f"307 Temporary Redirect (Location: {url}/hook?token=********)")
    step, _ = system.run({"steps": [{"id": "charge", "service": "payments", "action": "charges/"}]}, "fastapi")
    assert f"(Location: {url}/charges)" in step["error"]


@pytest.mark.parametrize("path", ["/cut", "/status/303", "/status/524,200"])
def test_an_effect_without_a_clear_result_is_undone(system: System, path: str) -> None:
    step, lines = system.undo(f"POST {path}", {"action": "DELETE charges/ch_1"})
    assert step["status"] == "compensated", step
    assert lines == [f"POST {path}"] * len(path.split(",")) + ["DELETE /charges/ch_1"]


@pytest.mark.parametrize(
    ("parameters", "reason"),
    [
        ({"charge": "${result.charge.id}"}, "result.charge.id is missing"),
        ({"charge": "${result.id}", "coupon": "${result.coupon}"}, "perhaps because result.coupon is empty"),
    ],
)
def test_an_undo_without_its_values_needs_a_decision(system: System, parameters: Json, reason: str) -> None:
    charge = {"id": "charge", "service": "payments", "action": "charges"}
    undo = {"action": "refunds", "parameters": parameters}
    step, _ = system.run({"steps": [charge | {"compensate": undo}, FAILING]}, "fastapi")
    assert reason in str(step.get("needs_decision")), step
