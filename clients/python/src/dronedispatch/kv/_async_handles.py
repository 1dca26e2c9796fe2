"""The locks, registrations and watches that `AsyncKV` returns, and what a cancellation does to them.

Work that must not stop halfway runs in a task of its own. A cancellation ends only the caller's wait for that task.
"""

import asyncio
import contextlib
from collections.abc import Coroutine
from typing import Any, Generic, Self, TypeVar

from .._runtime import Flag
from .._tasks import start
from ..errors import Error, OutcomeUnknown
from ._lease import Lease, log
from ._lock import LockLease
from ._registration import KeyLease
from ._watch import Feed

T = TypeVar("T")
L = TypeVar("L", bound="_AsyncLease")


class Cleanups:
    """The releases that a client has to finish before it closes."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = start(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def finish(self) -> None:
        while self._tasks:
            await asyncio.wait(self._tasks)


class _AsyncLease(Lease):
    _cleanups: Cleanups

    async def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until it is lost or released. Returns False if `timeout` seconds pass first."""
        return await self._wait_lost(timeout)

    async def release(self) -> None:
        """Gives it up, even if the caller is cancelled meanwhile, and raises `Lost` if it was lost before.

        Later calls do nothing. If the store cannot be reached, that is logged, and it expires by itself.
        """
        await self.__aexit__(None, None, None)

    async def __aenter__(self) -> Self:
        self.check()
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if self._stop():
            await asyncio.shield(self._cleanups.start(self._abandon()))
            self._report_loss(error)


class AsyncLock(LockLease, _AsyncLease):
    """Like `Lock`, but a task renews it, so code that blocks the event loop for its ttl loses it."""


class AsyncRegistration(KeyLease, _AsyncLease):
    """Like `Registration`, but a task renews it."""


async def obtain(acquisition: asyncio.Task[L], abandoned: Flag, cleanups: Cleanups) -> L:
    """Waits for a lease. After a cancellation, a grant that still arrives is released.

    Closing the connection would not do: the store may have granted it already, and only the response has the token.
    """
    try:
        await asyncio.wait([acquisition])
    except asyncio.CancelledError:
        abandoned.set()
        cleanups.start(_release_late_grant(acquisition))
        raise
    lease = acquisition.result()
    lease._cleanups = cleanups
    return lease


async def _release_late_grant(acquisition: asyncio.Task[L]) -> None:
    try:
        lease = await acquisition
    except OutcomeUnknown as error:
        log.warning("a cancelled acquisition may have succeeded, and then expires within its ttl: %s", error)
    except Error as error:
        log.debug("a cancelled acquisition ended without a grant: %s", error)
    else:
        lease._stop()
        await lease._abandon()


class AsyncWatch(Generic[T]):
    """Like `Watch`. A cancelled `anext` loses nothing: the next call returns the item that it was waiting for."""

    def __init__(self, feed: Feed[T]) -> None:
        self._feed = feed
        self._loop = asyncio.get_running_loop()
        self._reading: asyncio.Task[T] | None = None
        self._position_before = feed.position
        self._has_reader = False

    @property
    def position(self) -> str | None:
        """Pass it as `after` to `watch` or `watch_locks` to continue behind the last event, in any process."""
        is_undelivered = self._reading is not None and self._reading.done()
        return self._position_before if is_undelivered else self._feed.position

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        if self._has_reader:
            raise RuntimeError("another task is already waiting for this watch; expected one reader at a time")
        if self._reading is None:
            self._position_before, self._reading = self._feed.position, start(self._feed.next())
        reading, self._has_reader = self._reading, True
        try:
            await asyncio.wait([reading])
        finally:
            self._has_reader = False
        if reading.cancelled() or (self._feed.is_closed and not reading.exception()):
            raise StopAsyncIteration
        self._reading = None
        return reading.result()

    async def aclose(self) -> None:
        """Ends the watch, and frees its slot on the kvfront. Another task may call it."""
        _close(self._feed, self._reading)
        if self._reading:
            await asyncio.wait([self._reading])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def __del__(self) -> None:
        # The garbage collector can run in any thread, and after the loop was closed.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(_close, self._feed, self._reading)


def _close(feed: Feed[T], reading: asyncio.Task[T] | None) -> None:
    feed.close()
    if reading:
        reading.cancel()
