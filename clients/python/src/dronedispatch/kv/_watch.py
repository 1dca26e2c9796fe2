"""Watches that outlast their connections, and views of the current state on top of them."""

import abc
import json
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Generic, Self, TypeVar

from .._sse import Event, EventStream
from .._transport import Transport, pauses, segment
from ..errors import Rejected, Unavailable
from . import _wire
from ._types import Change, Entry, Gap, Holder, LockChange, change_of, lock_change_of
from ._values import Values

T = TypeVar("T")
R = TypeVar("R")

# kvfront sends a heartbeat every 10 s.
SILENCE_SEC = 15.0

KEYS_ROUTE = "/watch"
LOCKS_ROUTE = "/locks/watch"

log = logging.getLogger("dronedispatch")


class Feed(abc.ABC, Generic[T]):
    """Items made of the events of a watch route. After a break it resumes at its position, on any kvfront."""

    _path: str

    def __init__(self, transport: Transport, prefix: str, after: str | None = None) -> None:
        # It never passes a change or a gap that `next` has not returned.
        self.position = after
        self._read_up_to = after
        self._transport = transport
        self._prefix = _wire.text("prefix", prefix)
        self._closed = transport.runtime.flag()
        self._stream: EventStream | None = None
        self._first: Event | Gap | None = None

    async def begin(self) -> Self:
        """Returns once the watch has begun, so that no later change is missed."""
        self._first = await self._open()
        if isinstance(self._first, Event) and self._first.event == "position":
            self.position = self._read_up_to
        return self

    async def next(self) -> T:
        """Raises `StopAsyncIteration` once it is closed. Any error closes it."""
        if self.is_closed:
            raise StopAsyncIteration
        try:
            return await self._next_item()
        except BaseException:
            self.close()
            raise

    @abc.abstractmethod
    async def _next_item(self) -> T: ...

    async def _open(self) -> Event | Gap:
        """Connects, and returns the first event."""
        try:
            query = {"prefix": self._prefix, "after": self._read_up_to}
            self._stream = await self._transport.stream(self._path, query=query, silence=SILENCE_SEC)
        except Rejected as error:
            if self._read_up_to is None or error.status not in (400, 422):
                raise
            # The position is useless, for example after a change of the engine. The gap is reported only once the new
            # stream has begun, because the caller reads the state when it learns of the gap.
            position, self._read_up_to = self._read_up_to, None
            try:
                await self._open()
            except BaseException:
                self._read_up_to = position
                raise
            return Gap(error.detail)
        if self._closed.is_set():
            self._stream.close()
        return await self._read()

    async def _read(self) -> Event:
        event = await anext(self._stream, None) if self._stream else None
        if event is None:
            raise Unavailable(f"GET {self._path}: the server ended the stream")
        self._read_up_to = event.id or self._read_up_to
        return event

    async def _next_change(self, decode: Callable[[Any], R]) -> R | Gap:
        while True:
            event, self._first = self._first or await self._read_or_resume(), None
            self.position = self._read_up_to
            if isinstance(event, Gap):
                return event
            if event.event == "gap":
                return Gap(event.json()["reason"])
            if event.event == "change":
                return decode(event.json())

    async def _read_or_resume(self) -> Event | Gap:
        try:
            return await self._read()
        except Unavailable:
            await self._closed.wait(next(pauses()))
            return await self._persist(self._open)

    async def _persist(self, read: Callable[[], Awaitable[R]]) -> R:
        """Repeats `read` through an outage, until the watch is closed."""
        backoff = pauses()
        while not self._closed.is_set():
            try:
                return await read()
            except Unavailable as error:
                if not self._closed.is_set():
                    log.warning("the watch of %r is interrupted, and will resume: %s", self._prefix, error)
                await self._closed.wait(next(backoff))
        raise StopAsyncIteration

    @property
    def is_closed(self) -> bool:
        return self._closed.is_set()

    def close(self) -> None:
        self._closed.set()
        if self._stream:
            self._stream.close()


class Changes(Feed[Change | Gap]):
    """The changes of keys."""

    _path = KEYS_ROUTE

    async def _next_item(self) -> Change | Gap:
        return await self._next_change(change_of)


class LockChanges(Feed[LockChange | Gap]):
    """The changes of locks."""

    _path = LOCKS_ROUTE

    async def _next_item(self) -> LockChange | Gap:
        return await self._next_change(lock_change_of)


class States(Feed[dict[str, Any]]):
    """The values under a prefix, whenever they differ. The watch begins before the scan, so the two overlap."""

    _path = KEYS_ROUTE
    # Each key's version and value. As text, the value is safe from changes by the caller, and true differs from 1.
    _known: dict[str, tuple[str, str]] | None = None

    async def _next_item(self) -> dict[str, Any]:
        if self._known is None:
            self._known = await self._persist(self._scan)
        else:
            while not await self._apply(self._known, await self._next_change(change_of)):
                pass
        return {key: json.loads(text) for key, (_, text) in sorted(self._known.items())}

    async def _scan(self) -> dict[str, tuple[str, str]]:
        return {entry.key: _stored(entry) async for entry in Values(self._transport).scan(self._prefix)}

    async def _apply(self, known: dict[str, tuple[str, str]], event: Change | Gap) -> bool:
        """Returns whether the values differ afterwards."""
        if isinstance(event, Gap):
            self._known = await self._persist(self._scan)
            return _texts(self._known) != _texts(known)
        if event.key not in known:
            # An absence has no version to compare with, so only a read can tell a new key from one that is long gone.
            entry = None if event.deleted else await self._persist(partial(Values(self._transport).entry, event.key))
            if entry:
                known[event.key] = _stored(entry)
            return entry is not None
        if event.version <= known[event.key][0]:
            return False
        _, text = known.pop(event.key)
        if not event.deleted:
            known[event.key] = _stored(event)
        return event.deleted or known[event.key][1] != text


class Leaders(Feed[Holder | None]):
    """The holder of the lock `name`, whenever it is another one. Events may be old, so they only prompt a read."""

    _path = LOCKS_ROUTE

    def __init__(self, transport: Transport, name: str) -> None:
        segment("name", name)
        super().__init__(transport, name)
        self._is_first = True
        self._fence: int | None = None

    async def _next_item(self) -> Holder | None:
        while True:
            if self._is_first or self._is_news(await self._next_change(lock_change_of)):
                leader = await self._persist(partial(Values(self._transport).holder, self._prefix))
                fence = leader.fence if leader else None
                if self._is_first or fence != self._fence:
                    self._is_first, self._fence = False, fence
                    return leader

    def _is_news(self, event: LockChange | Gap) -> bool:
        if isinstance(event, Gap):
            return True
        return event.name == self._prefix and (event.fence if event.held else None) != self._fence


def _stored(entry: Entry | Change) -> tuple[str, str]:
    return entry.version, json.dumps(entry.value)


def _texts(known: dict[str, tuple[str, str]]) -> dict[str, str]:
    return {key: text for key, (_, text) in known.items()}
