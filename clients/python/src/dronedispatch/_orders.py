"""Orders: place, read, follow and cancel deliveries."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import cast

from ._order_events import OrderEvents
from ._service import WAIT_SEC, Service, given, with_zone
from ._transport import Effect, segment
from .models.gateway import Delivery, DeliveryStatus, Ending, Point, Priority, Route

_ENDED: tuple[DeliveryStatus, ...] = ("delivered", "cancelled", "failed")


class Orders(Service):
    """The orders of the API key's tenant, or all orders for staff."""

    def place(
        self,
        origin: Point | tuple[float, float],
        destination: Point | tuple[float, float],
        weight: float,
        *,
        priority: Priority | int | None = None,
        deadline: float | str | datetime | None = None,
        not_before: float | str | datetime | None = None,
        reference: str | int | None = None,
        idempotency_key: str | None = None,
    ) -> Delivery:
        """Places one order, however many attempts that takes.

        Args:
            origin: `(lat, lon)` or `{"lat": …, "lon": …}`, in degrees.
            destination: Likewise.
            weight: Kilograms.
            priority: How urgent it is.
            deadline: When it should arrive, as Unix seconds, or as a datetime or ISO 8601 string with a time zone.
            not_before: No drone is assigned before this time.
            reference: Your own order number, by which `list` finds it.
            idempotency_key: For a day, the same key returns the same order. The default is random, which covers the
                attempts of this call; pass your own to cover a restart of your program too.

        Raises:
            OutcomeUnknown: The order may exist. Repeat the call with the error's `idempotency_key`.
        """
        order = given(
            origin=_point("origin", origin),
            destination=_point("destination", destination),
            weight=weight,
            priority=priority,
            deadline=_unix_time("deadline", deadline),
            not_before=_unix_time("not_before", not_before),
            reference=reference,
        )
        return cast(Delivery, self._post_once("/deliveries", order, idempotency_key))

    def get(self, order_id: str) -> Delivery:
        """The order's current record."""
        return cast(Delivery, self._get(_path(order_id)))

    def list(
        self, *, status: DeliveryStatus | None = None, reference: str | int | None = None, limit: int | None = None
    ) -> Iterator[Delivery]:
        """Up to `limit` orders, newest first."""
        return self._items("/deliveries", {"status": status, "reference": reference}, limit)

    def route(self, order_id: str) -> Route:
        """The path around the current no-fly zones."""
        return cast(Route, self._get(f"{_path(order_id)}/route"))

    def cancel(self, order_id: str) -> Delivery:
        """Cancels an order. Raises `Conflict` after pickup, or if it has ended otherwise."""
        return cast(Delivery, self._change("DELETE", _path(order_id), effect=Effect.IDEMPOTENT))

    def end(self, order_id: str, reason: str, *, status: Ending = "failed") -> Delivery:
        """Ends an order after its pickup, as an operator. The customer can read the `reason`."""
        body = {"reason": reason, "status": status}
        return cast(Delivery, self._change("POST", f"{_path(order_id)}/end", body, Effect.IDEMPOTENT))

    def follow(self, order_id: str, *, timeout: float = WAIT_SEC) -> Iterator[Delivery]:
        """The order's record now and whenever its status, leg or drone has changed, until it ends.

        It polls about once a second, so it can skip a short step, which the record's `history` still has. Raises
        `WaitTimeout` after `timeout` seconds.
        """
        last = None
        for order in self._poll(_path(order_id), lambda order: order["status"] in _ENDED, timeout):
            step = (order["status"], order.get("leg"), order.get("drone_id"))
            if step != last:
                last = step
                yield order

    def wait(self, order_id: str, *, timeout: float = WAIT_SEC) -> Delivery:
        """The order once it is `delivered`, `cancelled` or `failed`. Raises `WaitTimeout` after `timeout` seconds."""
        *_, last = self.follow(order_id, timeout=timeout)
        return last

    def events(self, *, after: str | None = None) -> OrderEvents:
        """Opens the stream of all orders' changes. It begins with a snapshot, or resumes `after` a `position`."""
        return OrderEvents(self._transport, after)


def _path(order_id: str) -> str:
    return f"/deliveries/{segment('order_id', order_id)}"


def _point(name: str, point: object) -> object:
    if isinstance(point, Mapping):
        return dict(point)
    if isinstance(point, Sequence) and not isinstance(point, str | bytes) and len(point) == 2:
        return {"lat": point[0], "lon": point[1]}
    raise TypeError(f"{name}: got {point!r}; expected (lat, lon) or a dict with lat and lon")


def _unix_time(name: str, moment: float | str | datetime | None) -> float | str | None:
    return with_zone(name, moment).timestamp() if isinstance(moment, datetime) else moment
