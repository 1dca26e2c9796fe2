"""Webhooks against the real distributor, and the verification of their signatures."""

import uuid
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest
from conftest import SecureSystem
from dronedispatch.models.distributor import DestinationWithSecret, Submission
from one_process import wait_for
from peers import Receiver, Relay, serving
from small_system import WAIT_SEC, System

import dronedispatch as dd
from dronedispatch import _service

# The example of the specification's reference implementations.
SECRET, BODY = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", b'{"test": 2432232314}'
SIGNATURE = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
HEADERS = {
    "Webhook-Id": "msg_p5jXN8AQM9LWM0D4loKWxJek",
    "Webhook-Timestamp": "1614265330",
    "Webhook-Signature": SIGNATURE,
}


@pytest.fixture
def webhooks(system: System) -> Iterator[dd.Webhooks]:
    with dd.Webhooks(system.lb) as client:
        yield client


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    with serving(Receiver()) as started:
        yield started


@pytest.fixture
def destination(webhooks: dd.Webhooks, receiver: Receiver) -> Iterator[DestinationWithSecret]:
    """It gets only the messages that name it."""
    registered = webhooks.register(f"shop-{uuid.uuid4()}", receiver.url, [])
    yield registered
    webhooks.delete(registered["destination_id"])


def submission(destination: DestinationWithSecret) -> Submission:
    return {"data_type": "greeting", "payload": {"text": "ciao ü"}, "destinations": [{"name": destination["name"]}]}


def test_a_destination_from_registration_to_deletion(webhooks: dd.Webhooks, receiver: Receiver) -> None:
    name = f"shop-{uuid.uuid4()}"
    destination_id = webhooks.register(name, receiver.url, ["delivery_failed"])["destination_id"]
    with pytest.raises(dd.Conflict):
        webhooks.register(name, receiver.url, [])
    assert webhooks.update(destination_id, {"status": "maintenance", "filter": "data.weight > 5"})["filter"]
    assert not webhooks.update(destination_id, {"filter": None}).get("filter")
    assert webhooks.get(destination_id)["events"] == ["delivery_failed"]
    assert name in [listed["name"] for listed in webhooks.list(status="maintenance", protocol="REST")]
    assert name not in [listed["name"] for listed in webhooks.list(status="active")]
    webhooks.delete(destination_id)
    with pytest.raises(dd.NotFound):
        webhooks.get(destination_id)


def test_bad_arguments_name_their_field(webhooks: dd.Webhooks, receiver: Receiver) -> None:
    with pytest.raises(dd.Rejected) as raised:
        webhooks.register("no spaces", receiver.url, [])
    assert (raised.value.status, raised.value.field) == (400, "name")
    with pytest.raises(dd.NotFound):
        webhooks.get("list")
    with pytest.raises(TypeError, match="events"):
        webhooks.register("shop", receiver.url, "delivery_*")


def test_a_message_is_verified_inspected_and_resent(
    webhooks: dd.Webhooks, destination: DestinationWithSecret, receiver: Receiver
) -> None:
    webhooks.submit(submission(destination))
    received = dd.verify_webhook(destination["secret"], *receiver.requests.get(timeout=WAIT_SEC))
    assert received.json()["data"] == {"text": "ciao ü"}
    assert wait_for(lambda: webhooks.message(received.id)["status"] == "success", WAIT_SEC, 0.02)
    assert len(webhooks.message(received.id)["attempt_log"]) == 1

    rotated = webhooks.rotate_secret(destination["destination_id"])
    webhooks.resend(received.id)
    again = receiver.requests.get(timeout=WAIT_SEC)
    assert {dd.verify_webhook(known["secret"], *again).id for known in (destination, rotated)} == {received.id}


def test_failed_messages_are_listed_and_replayed(
    webhooks: dd.Webhooks, destination: DestinationWithSecret, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_service, "PAGE_ITEMS", 2)
    destination_id, yesterday = destination["destination_id"], datetime.now(UTC) - timedelta(days=1)
    webhooks.update(destination_id, {"status": "inactive"})
    for _ in range(3):
        webhooks.submit(submission(destination))

    def failed() -> set[str]:
        found = webhooks.messages(destination_id=destination_id, status="failed", from_date=yesterday)
        return {message["webhook_id"] for message in found}

    assert wait_for(lambda: len(failed()) == 3, WAIT_SEC, 0.02)
    assert not list(webhooks.messages(destination_id=destination_id, to_date=yesterday.date()))
    ids = failed()
    webhooks.update(destination_id, {"status": "active"})
    assert webhooks.replay(destination_id, yesterday.date())["replayed"] == 3
    assert {receiver.requests.get(timeout=WAIT_SEC)[0]["webhook-id"] for _ in ids} == ids


def test_after_a_lost_response_only_a_submission_is_repeated(
    system: System, webhooks: dd.Webhooks, destination: DestinationWithSecret, relay: Relay
) -> None:
    relay.loses_responses = True
    dd.Webhooks([relay.url, system.lb]).submit(submission(destination))
    with pytest.raises(dd.OutcomeUnknown):
        dd.Webhooks([relay.url, system.lb]).test(destination["destination_id"])
    assert (relay.lost, len(list(webhooks.messages(destination_id=destination["destination_id"])))) == (2, 2)


def test_keys_and_tls(secure: SecureSystem) -> None:
    assert not list(dd.Webhooks(secure.url, key=secure.key("customer", "shop"), ca_file=secure.ca_file).list())
    with pytest.raises(dd.Unauthorized):
        list(dd.Webhooks(secure.url, ca_file=secure.ca_file).list())


@pytest.mark.parametrize(("distance", "is_accepted"), [(0, True), (300, True), (301, False), (-301, False)])
def test_only_recent_messages_are_accepted(monkeypatch: pytest.MonkeyPatch, distance: int, is_accepted: bool) -> None:
    monkeypatch.setattr("time.time", lambda: 1614265330 + distance)
    if is_accepted:
        assert dd.verify_webhook(SECRET, HEADERS, BODY).json() == {"test": 2432232314}
    else:
        with pytest.raises(dd.InvalidSignature, match="webhook-timestamp"):
            dd.verify_webhook(SECRET, HEADERS, BODY)


@pytest.mark.parametrize(
    ("changed", "body", "named"),
    [
        ({}, BODY + b" ", "webhook-signature"),
        ({"Webhook-Id": "msg_other"}, BODY, "webhook-signature"),
        ({"Webhook-Id": ""}, BODY, "webhook-id"),
        ({"Webhook-Timestamp": "1614265331"}, BODY, "webhook-signature"),
        ({"Webhook-Timestamp": "9" * 5000}, BODY, "webhook-timestamp"),
        ({"Webhook-Signature": SIGNATURE.replace("v1", "v2")}, BODY, "webhook-signature"),
        ({"Webhook-Signature": "v1,ü"}, BODY, "webhook-signature"),
    ],
)
def test_a_changed_message_is_rejected(changed: dict[str, str], body: bytes, named: str) -> None:
    with pytest.raises(dd.InvalidSignature, match=named):
        dd.verify_webhook(SECRET, HEADERS | changed, body)


@pytest.mark.parametrize("secret", ["", "whsec_", "whsec_not base64", "whsec_ü"])
def test_an_unusable_secret_verifies_nothing(secret: str) -> None:
    with pytest.raises(ValueError, match="secret"):
        dd.verify_webhook(secret, HEADERS, BODY)
