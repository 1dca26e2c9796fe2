"""Watches that outlast their connections, and views of the current state on top of them."""

import json
import logging
import threading
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Generic, Self, TypeVar

from .._sse import Event, EventStream
from .._transport import Transport, pauses
from ..errors import Rejected, Unavailable
from ._types import Change, Entry, Gap, Holder, LockChange
from ._values import Values

T = TypeVar("T")

# kvfront sends a heartbeat every 10 s.
SILENCE_SEC = 15.0

log = logging.getLogger("dronedispatch")


class _Closed(Exception):
    """The watch was closed."""


class Feed:
    """The events of a watch route. After a break it resumes at its position, on any kvfront."""

    def __init__(self, transport: Transport, path: str, prefix: str, after: str | None = None) -> None:
        """Returns once the watch has begun, so that no later change is missed."""
        self._read_up_to = after
        self._transport = transport
        self._path = path
        self._prefix = prefix
        self._closed = threading.Event()
        self._stream: EventStream | None = None
        self._first = self._open()
        # It never passes a change or a gap that the caller has not received.
        is_heartbeat = isinstance(self._first, Event) and self._first.event == "position"
        self.position = self._read_up_to if is_heartbeat else after

    def _open(self) -> Event | Gap:
        """Connects, and returns the first event."""
        try:
            query = {"prefix": self._prefix, "after": self._read_up_to}
            self._stream = self._transport.stream(self._path, query=query, silence=SILENCE_SEC)
        except Rejected as error:
            if self._read_up_to is None or error.status not in (400, 422):
                raise
            # The position is useless, for example after a change of the engine. The gap is reported only once the new
            # stream has begun, because the caller reads the state when it learns of the gap.
            position, self._read_up_to = self._read_up_to, None
            try:
                self._open()
            except BaseException:
                self._read_up_to = position
                raise
            return Gap(error.detail)
        if self._closed.is_set():
            self._stream.close()
        return self._read()

    def _read(self) -> Event:
        event = next(self._stream, None) if self._stream else None
        if event is None:
            raise Unavailable(f"GET {self._path}: the server ended the stream")
        self._read_up_to = event.id or self._read_up_to
        return event

    def events(self, decode: Callable[[Any], T]) -> Iterator[T | Gap]:
        event = self._first
        while True:
            self.position = self._read_up_to
            if isinstance(event, Gap):
                yield event
            elif event.event == "gap":
                yield Gap(event.json()["reason"])
            elif event.event == "change":
                yield decode(event.json())
            try:
                event = self._read()
            except Unavailable:
                if self._stream:
                    self._stream.close()
                self._closed.wait(next(pauses()))
                event = self.persist(self._open)

    def persist(self, read: Callable[[], T]) -> T:
        """Repeats `read` through an outage, until the watch is closed."""
        backoff = pauses()
        while not self._closed.is_set():
            try:
                return read()
            except Unavailable as error:
                if not self._closed.is_set():
                    log.warning("the watch of %r is interrupted, and will resume: %s", self._prefix, error)
                self._closed.wait(next(backoff))
        raise _Closed

    @property
    def is_closed(self) -> bool:
        return self._closed.is_set()

    def close(self) -> None:
        self._closed.set()
        if self._stream:
            self._stream.close()


class Watch(Generic[T]):
    """An endless iterator that waits through outages, which it logs. `close` ends it, also from another thread."""

    def __init__(self, feed: Feed, items: Iterator[T]) -> None:
        self._feed = feed
        self._items = items

    @property
    def position(self) -> str | None:
        """Pass it as `after` to `watch` or `watch_locks` to continue behind the last event, in any process."""
        return self._feed.position

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        if self._feed.is_closed:
            raise StopIteration
        try:
            return next(self._items)
        except BaseException as error:
            self.close()
            if isinstance(error, _Closed):
                raise StopIteration from None
            raise

    def close(self) -> None:
        """Ends the watch, and frees its slot on the kvfront."""
        self._feed.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __del__(self) -> None:
        # `break` in `for … in kv.watch(…)` must not keep one of the kvfront's few slots.
        self.close()


def states(kv: Values, prefix: str, feed: Feed, events: Iterator[Change | Gap]) -> Iterator[dict[str, Any]]:
    """The values under `prefix`, whenever they differ. `feed` began before the scan, so its events overlap with it."""

    def scan() -> dict[str, tuple[str, str]]:
        return {entry.key: stored(entry) for entry in kv.scan(prefix)}

    def stored(entry: Entry | Change) -> tuple[str, str]:
        # As text, the value is safe from changes by the caller, and true differs from 1.
        return entry.version, json.dumps(entry.value)

    def texts() -> dict[str, str]:
        return {key: text for key, (_, text) in known.items()}

    def state() -> dict[str, Any]:
        return {key: json.loads(known[key][1]) for key in sorted(known)}

    known = feed.persist(scan)
    yield state()
    for event in events:
        if isinstance(event, Gap):
            before, known = texts(), feed.persist(scan)
            differs = texts() != before
        elif event.key not in known:
            # An absence has no version to compare with, so only a read can tell a new key from one that is long gone.
            entry = None if event.deleted else feed.persist(partial(kv.entry, event.key))
            if entry:
                known[event.key] = stored(entry)
            differs = entry is not None
        elif event.version <= known[event.key][0]:
            differs = False
        else:
            _, text = known.pop(event.key)
            if not event.deleted:
                known[event.key] = stored(event)
            differs = event.deleted or known[event.key][1] != text
        if differs:
            yield state()


def leaders(
    name: str, read: Callable[[], Holder | None], feed: Feed, events: Iterator[LockChange | Gap]
) -> Iterator[Holder | None]:
    """The holder of the lock `name`, whenever it is another one. Events may be old, so they only prompt a read."""

    def fence(holder: Holder | None) -> int | None:
        return holder.fence if holder else None

    leader = feed.persist(read)
    yield leader
    for event in events:
        if isinstance(event, Gap) or (event.name == name and (event.fence if event.held else None) != fence(leader)):
            before, leader = leader, feed.persist(read)
            if fence(leader) != fence(before):
                yield leader
