"""Orders against the real system."""

import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from conftest import SecureSystem
from dronedispatch.models.gateway import Delivery
from one_process import wait_for
from peers import Relay
from small_system import WAIT_SEC, System

import dronedispatch as dd
from dronedispatch import _service

ORIGIN, DESTINATION = (41.89, 12.49), (41.895, 12.485)
TOMORROW = datetime.now(UTC) + timedelta(days=1)


@pytest.fixture
def orders(system: System) -> Iterator[dd.Orders]:
    with dd.Orders(system.lb) as client:
        yield client


def place_for_later(orders: dd.Orders, **fields: Any) -> Delivery:
    """An order that stays pending."""
    return orders.place(ORIGIN, DESTINATION, 1, not_before=TOMORROW, **fields)


def event_about(events: dd.OrderEvents, order: Delivery) -> dd.OrderEvent:
    """The next event that shows the order in this status."""
    wanted = (order["id"], order["status"])
    return next(event for event in events if wanted in [(seen["id"], seen["status"]) for seen in event.orders])


def test_an_order_is_followed_to_its_end(orders: dd.Orders) -> None:
    order = orders.place(ORIGIN, {"lat": 41.895, "lon": 12.485}, 1.5, priority="high", reference=1042)
    assert (order["origin"], order["reference"]) == ({"lat": 41.89, "lon": 12.49}, "1042")
    steps = [(state["status"], state["leg"], state["drone_id"]) for state in orders.follow(order["id"])]
    assert steps[-1][0] == "delivered"
    assert len(set(steps)) == len(steps)
    assert orders.wait(order["id"], timeout=WAIT_SEC)["status"] == "delivered"
    assert orders.route(order["id"])["km"] > 0
    with pytest.raises(dd.Conflict):
        orders.cancel(order["id"])
    with pytest.raises(dd.Conflict):
        orders.end(order["id"], "too late")


def test_a_time_may_be_an_iso_string(orders: dd.Orders) -> None:
    order = orders.place(ORIGIN, DESTINATION, 1, not_before="2096-10-02T09:06:40+02:00")
    assert orders.cancel(order["id"])["not_before"] == 4e9


def test_a_wait_ends_at_its_timeout_or_with_the_order(orders: dd.Orders) -> None:
    order = place_for_later(orders)
    assert order["not_before"] == pytest.approx(TOMORROW.timestamp(), abs=0.01)
    with pytest.raises(dd.WaitTimeout) as raised:
        orders.wait(order["id"], timeout=0)
    assert raised.value.last is None or raised.value.last["status"] == "pending"
    assert orders.cancel(order["id"])["status"] == "cancelled"
    assert orders.wait(order["id"])["status"] == "cancelled"


def test_a_wait_outlasts_an_outage(orders: dd.Orders, relay: Relay) -> None:
    order = orders.cancel(place_for_later(orders)["id"])
    relay.loses_responses = True
    with ThreadPoolExecutor() as pool:
        # With this timeout, each request gives up after one attempt.
        waited = pool.submit(dd.Orders(relay.url, timeout=0.1).wait, order["id"], timeout=WAIT_SEC)
        assert wait_for(lambda: relay.lost >= 2, WAIT_SEC, 0.01)
        relay.loses_responses = False
        assert waited.result()["status"] == "cancelled"


def test_only_the_same_key_gives_the_same_order(orders: dd.Orders) -> None:
    assert place_for_later(orders)["id"] != place_for_later(orders)["id"]
    key = f"Bestellung für 東京 {uuid.uuid4()}"
    assert place_for_later(orders, idempotency_key=key)["id"] == place_for_later(orders, idempotency_key=key)["id"]
    with pytest.raises(dd.Rejected, match="Idempotency-Key"):
        place_for_later(orders, idempotency_key=key, priority="low")


def test_a_lost_response_fails_over_to_the_same_order(system: System, orders: dd.Orders, relay: Relay) -> None:
    relay.loses_responses, reference = True, str(uuid.uuid4())
    order = place_for_later(dd.Orders([relay.url, system.lb]), reference=reference)
    assert relay.lost == 1
    assert [found["id"] for found in orders.list(reference=reference)] == [order["id"]]


def test_an_unknown_outcome_names_the_key_that_resolves_it(orders: dd.Orders, relay: Relay) -> None:
    relay.loses_responses, reference = True, str(uuid.uuid4())
    with pytest.raises(dd.OutcomeUnknown, match="idempotency_key=") as raised:
        place_for_later(dd.Orders(relay.url, timeout=0.5), reference=reference)
    order = place_for_later(orders, reference=reference, idempotency_key=raised.value.idempotency_key)
    assert [found["id"] for found in orders.list(reference=reference)] == [order["id"]]


def test_lists_follow_their_pages(orders: dd.Orders, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_service, "PAGE_ITEMS", 2)
    reference = f"a&b=c #{uuid.uuid4()}+ü"
    ids = sorted((place_for_later(orders, reference=reference)["id"] for _ in range(5)), reverse=True)
    assert [order["id"] for order in orders.list(reference=reference)] == ids
    assert [order["id"] for order in orders.list(reference=reference, limit=3)] == ids[:3]
    assert not list(orders.list(reference=reference, status="failed"))
    assert not list(orders.list(limit=0))


@pytest.mark.parametrize(
    ("fields", "error", "named"),
    [
        ({"weight": -1}, dd.Rejected, "weight"),
        ({"origin": "41,12"}, TypeError, "origin"),
        ({"deadline": datetime(2030, 1, 1)}, ValueError, "deadline.*time zone"),
        ({"idempotency_key": ""}, ValueError, "idempotency_key"),
        ({"idempotency_key": "a\r\nb"}, ValueError, "idempotency_key"),
        ({"idempotency_key": "ü" * 128}, ValueError, "idempotency_key"),
    ],
)
def test_a_bad_order_names_its_field(orders: dd.Orders, fields: Any, error: type[Exception], named: str) -> None:
    with pytest.raises(error, match=named):
        orders.place(**{"origin": ORIGIN, "destination": DESTINATION, "weight": 1} | fields)


@pytest.mark.parametrize("order_id", ["../stats", "?limit=1", "a b#c"])
def test_an_id_stays_one_segment_of_the_path(orders: dd.Orders, order_id: str) -> None:
    with pytest.raises(dd.NotFound):
        orders.get(order_id)


def test_other_routes_are_reached_with_request(orders: dd.Orders) -> None:
    with pytest.warns(dd.ServerWarning, match="stauts"):
        assert "items" in orders.request("get", "/deliveries", query={"stauts": "failed", "after": None})
    assert orders.request("GET", "/docs").startswith(b"<!")
    with pytest.raises(ValueError, match="path"):
        orders.request("GET", "stats")


def test_events_resume_after_a_position(orders: dd.Orders) -> None:
    with orders.events() as events:
        assert next(events).is_snapshot
        order = place_for_later(orders)
        position = event_about(events, order).position
    assert not list(events)
    cancelled = orders.cancel(order["id"])
    with orders.events(after=position) as events:
        assert not event_about(events, cancelled).is_snapshot


def test_events_resume_after_a_broken_connection(system: System, orders: dd.Orders, relay: Relay) -> None:
    with dd.Orders([relay.url, system.lb]).events() as events:
        assert next(events).is_snapshot
        relay.loses_responses = True
        assert not event_about(events, place_for_later(orders)).is_snapshot
        assert relay.lost


def test_events_wait_through_an_outage(orders: dd.Orders, relay: Relay, caplog: pytest.LogCaptureFixture) -> None:
    client = dd.Orders(relay.url)
    with ThreadPoolExecutor() as pool, client.events() as events:
        client._transport.timeout = 0.5
        relay.loses_responses = True
        seen = pool.submit(event_about, events, place_for_later(orders))
        assert wait_for(lambda: "will resume" in caplog.text, WAIT_SEC, 0.01)
        client._transport.timeout = WAIT_SEC
        relay.loses_responses = False
        assert seen.exception(WAIT_SEC) is None


def test_another_thread_ends_the_events(orders: dd.Orders) -> None:
    with ThreadPoolExecutor() as pool, orders.events() as events:
        seen: list[dd.OrderEvent] = []
        reader = pool.submit(seen.extend, events)
        assert wait_for(lambda: seen, WAIT_SEC, 0.01)
        events.close()
        assert reader.exception(WAIT_SEC) is None


def test_keys_and_tls(secure: SecureSystem) -> None:
    def client(key: str) -> dd.Orders:
        return dd.Orders(secure.url, key=key, ca_file=secure.ca_file)

    shop, other = client(secure.key("customer", "shop")), client(secure.key("customer", "other"))
    with shop.events() as events:
        foreign, order = place_for_later(other), place_for_later(shop)
        assert {seen["id"] for seen in event_about(events, order).orders} == {order["id"]}
    with pytest.raises(dd.NotFound):
        shop.get(foreign["id"])
    with pytest.raises(dd.Forbidden):
        shop.end(order["id"], "not an operator")
    with pytest.raises(dd.Unauthorized):
        client("").events()
    with pytest.raises(dd.TlsError):
        place_for_later(dd.Orders(secure.url))
