"""The gateway's event stream, reduced to orders and resumed after a broken connection."""

import contextlib
import logging
import re
import threading
from dataclasses import dataclass
from typing import Self

from ._sse import Event, EventStream
from ._threads import complete, iterate
from ._transport import Transport, pauses
from .errors import BadResponse, Unavailable
from .models.gateway import Delivery

# Three of the gateway's default heartbeats.
SILENCE_SEC = 30.0

log = logging.getLogger("dronedispatch")


@dataclass(frozen=True)
class OrderEvent:
    """The current records of new or changed `orders`, and the ids of `deleted` ones.

    A snapshot instead has all orders with a drone and the newest 1,000 others. It comes first, and whenever the stream
    could not resume, in which case changes of other orders may have been missed. `Orders.events(after=position)`
    resumes after this event.
    """

    orders: list[Delivery]
    deleted: list[str]
    is_snapshot: bool
    position: str


class OrderEvents:
    """An endless iterator of `OrderEvent` that waits through outages, which it logs. An event can repeat after one."""

    def __init__(self, transport: Transport, after: str | None) -> None:
        if after is not None and not re.fullmatch(r"[!-~]+", after):
            raise ValueError(f"after: got {after!r}; expected the position of an event")
        self._transport = transport
        self._position = after
        self._closed = threading.Event()
        # Now, so that the caller misses nothing that it causes before it iterates.
        self._stream = self._open()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> OrderEvent:
        backoff = pauses()
        while True:
            with contextlib.suppress(Unavailable):
                for event in iterate(self._stream):
                    backoff = pauses()
                    self._position = event.id or self._position
                    if event.event in ("snapshot", "deliveries"):
                        return _order_event(event)
            if self._closed.wait(next(backoff)):
                raise StopIteration
            try:
                self._stream = self._open()
            except Unavailable as error:
                log.warning("the stream of orders is interrupted, and will resume: %s", error)
            # Another thread may have closed the previous stream while this one was being opened.
            if self._closed.is_set():
                self._stream.close()

    def close(self) -> None:
        """Ends the iteration. Another thread may call it."""
        self._closed.set()
        self._stream.close()

    def __del__(self) -> None:
        # `break` in `for … in orders.events()` must not keep one of the key's few streams.
        if hasattr(self, "_stream"):
            self.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _open(self) -> EventStream:
        return complete(self._transport.stream("/events", silence=SILENCE_SEC, query={"after": self._position}))


def _order_event(event: Event) -> OrderEvent:
    is_snapshot = event.event == "snapshot"
    data = event.json()
    records = data.get("deliveries" if is_snapshot else "items") if isinstance(data, dict) else None
    if not isinstance(records, list) or event.id is None:
        raise BadResponse(f"GET /events: a {event.event!r} event lacks its orders or its id; is this the right URL?")
    return OrderEvent(
        orders=[record for record in records if not record.get("deleted")],
        deleted=[record["id"] for record in records if record.get("deleted")],
        is_snapshot=is_snapshot,
        position=event.id,
    )
