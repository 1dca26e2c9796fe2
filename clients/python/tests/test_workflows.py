"""Workflows against the real service."""

import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from conftest import SecureSystem
from one_process import wait_for
from peers import Relay
from small_system import WAIT_SEC, System

import dronedispatch as dd

APPROVAL = {"id": "approval", "steps": [{"id": "ask", "type": "human_task", "question": "Fly ${input.kg} kg?"}]}


@pytest.fixture
def workflows(system: System) -> Iterator[dd.Workflows]:
    with dd.Workflows(system.lb) as client:
        yield client


def wait_for_step(workflows: dd.Workflows, run: str, step: str) -> None:
    assert wait_for(lambda: workflows.status(run)["steps"][step]["status"] == "running", WAIT_SEC, 0.02)


def test_a_definition_from_storing_to_deletion(workflows: dd.Workflows) -> None:
    text = "id: pause\nversion: '1.10'\noutput: ${input.city}\nsteps:\n  - {id: pause, type: wait, for: 1ms}\n"
    assert workflows.validate(text)["valid"]
    assert workflows.store(text) == workflows.store(text)
    with pytest.raises(dd.Conflict):
        workflows.store(text.replace("1ms", "2ms"))
    assert "pause" in [version["id"] for version in workflows.definitions()]
    assert workflows.versions("pause")[0]["document"]["output"] == "${input.city}"

    run = workflows.start("pause", {"city": "Zürich"}, version="1.10")["workflow_id"]
    assert workflows.wait(run)["output"] == "Zürich"
    assert workflows.set_definition_status("pause", "1.10", "archived")["status"] == "archived"
    workflows.delete_definition("pause", "1.10")
    with pytest.raises(dd.NotFound):
        workflows.versions("pause")
    workflows.delete(run)
    with pytest.raises(dd.NotFound):
        workflows.wait(run)


def test_mistakes_in_a_document_have_their_lines(workflows: dd.Workflows) -> None:
    text = "id: wrong\nsteps:\n  - {id: a, type: wait, for: 1s, depends_on: [b]}\n"
    assert [error.get("line") for error in workflows.validate(text)["errors"]] == [3]
    with pytest.raises(dd.Rejected, match="depends_on"):
        workflows.store(text)


def test_a_probable_mistake_is_a_warning(workflows: dd.Workflows) -> None:
    document = {"id": "misspelt", "steps": [{"id": "ask", "type": "human_task", "timout": "1h"}]}
    with pytest.warns(dd.ServerWarning, match="timout"):
        workflows.store(document)
    with pytest.warns(dd.ServerWarning, match="timout"):
        workflows.start(document)


def test_the_name_of_a_route_is_no_id(workflows: dd.Workflows) -> None:
    with pytest.raises(dd.NotFound):
        workflows.get("approvals")


def test_an_approval_is_rejected_retried_and_approved(workflows: dd.Workflows) -> None:
    run = workflows.start(APPROVAL, {"kg": 9})["workflow_id"]
    wait_for_step(workflows, run, "ask")
    assert [task["question"] for task in workflows.approvals() if task["workflow_id"] == run] == ["Fly 9 kg?"]
    with pytest.raises(dd.WaitTimeout):
        workflows.wait(run, timeout=0)
    with pytest.raises(dd.Conflict):
        workflows.skip(run, "ask")
    workflows.decide(run, "ask", "reject")
    assert workflows.wait(run)["status"] == "failed"
    workflows.retry(run, "ask")
    wait_for_step(workflows, run, "ask")
    workflows.decide(run, "ask", "approve", {"note": "fine"})
    assert workflows.wait(run)["steps"]["ask"]["result"]["data"] == {"note": "fine"}
    assert workflows.step(run, "ask")["status"] == "completed"


def test_a_run_is_cancelled_retried_and_gets_its_event(workflows: dd.Workflows) -> None:
    key = str(uuid.uuid4())
    document = {"id": "payment", "steps": [{"id": "paid", "type": "event_wait", "event": "paid", "key": key}]}
    run = workflows.start(document)["workflow_id"]
    workflows.cancel(run, "changed my mind")
    assert workflows.wait(run)["reason"] == "changed my mind"
    workflows.retry(run)
    wait_for_step(workflows, run, "paid")
    workflows.send_event("paid", key=key, data={"amount": 12})
    assert workflows.wait(run)["steps"]["paid"]["result"] == {"amount": 12}


@pytest.mark.parametrize("document", [APPROVAL | {"input": {"kg": 1}}, {"workflow": APPROVAL, "input": {"kg": 1}}])
def test_a_documents_own_input_is_the_default(workflows: dd.Workflows, document: Any) -> None:
    assert workflows.get(workflows.start(document)["workflow_id"])["input"] == {"kg": 1}
    assert workflows.get(workflows.start(document, {"kg": 2})["workflow_id"])["input"] == {"kg": 2}
    with pytest.raises(ValueError, match="version"):
        workflows.start(document, version="2")


def test_a_lost_response_starts_one_run(system: System, workflows: dd.Workflows, relay: Relay) -> None:
    relay.loses_responses, key = True, str(uuid.uuid4())
    run = dd.Workflows([relay.url, system.lb]).start(APPROVAL, {"kg": 1}, business_key=key)["workflow_id"]
    assert relay.lost == 1
    assert [found["workflow_id"] for found in workflows.list(business_key=key, definition="approval")] == [run]


def test_an_event_with_an_unknown_outcome_names_its_id(workflows: dd.Workflows, relay: Relay) -> None:
    relay.loses_responses = True
    with pytest.raises(dd.OutcomeUnknown, match="event_id=") as raised:
        dd.Workflows(relay.url, timeout=0.5).send_event("noted")
    event_id = raised.value.idempotency_key
    assert workflows.send_event("noted", event_id=event_id)["id"] == event_id


def test_keys_and_tls(secure: SecureSystem) -> None:
    operator = dd.Workflows(secure.url, key=secure.key("operator"), ca_file=secure.ca_file)
    assert operator.get(operator.start(APPROVAL, {"kg": 1})["workflow_id"])["log"][0]["actor"]
    with pytest.raises(dd.Forbidden):
        operator.store(APPROVAL)
