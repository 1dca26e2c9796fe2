"""The KV's client for asyncio."""

import asyncio
import contextlib
import math
from functools import cached_property
from typing import Any, Self
from weakref import WeakValueDictionary

from .._tasks import Tasks, start
from ._async_handles import AsyncLock, AsyncRegistration, Cleanups, obtain
from ._lease import DEFAULT_TTL_SEC, now
from ._lock import Candidate
from ._opening import Opening, OpeningWatch
from ._types import Change, Gap, Holder, LockChange
from ._values import KvSettings, Values
from ._watch import Changes, Leaders, LockChanges, States


class AsyncKV(KvSettings, Values):
    """`KV` for asyncio, with the same arguments, retries and errors. The tasks of one event loop can share it.

    A cancelled write is not sent again, but may still take effect.
    """

    _RUNTIME = Tasks

    @cached_property
    def _cleanups(self) -> Cleanups:
        return Cleanups()

    @cached_property
    def _lines(self) -> WeakValueDictionary[tuple[asyncio.AbstractEventLoop, str], asyncio.Lock]:
        """For each lock, the turn to wait at the server. A crowd there would delay the holder's renewals."""
        return WeakValueDictionary()

    def watch(self, prefix: str = "", *, after: str | None = None) -> OpeningWatch[Change | Gap]:
        """Every change of the keys that start with `prefix`, once it is awaited or entered. See `KV.watch`."""
        return OpeningWatch(Changes(self._transport, prefix, after))

    def follow(self, prefix: str) -> OpeningWatch[dict[str, Any]]:
        """All keys that start with `prefix`, with their values: at once, and whenever they differ. See `KV.follow`."""
        return OpeningWatch(States(self._transport, prefix))

    def watch_locks(self, prefix: str = "", *, after: str | None = None) -> OpeningWatch[LockChange | Gap]:
        """Like `watch`, for locks. A renewal is a change too."""
        return OpeningWatch(LockChanges(self._transport, prefix, after))

    def follow_leader(self, name: str) -> OpeningWatch[Holder | None]:
        """The leader, or None: at once, and again whenever that changes. Very short terms may be skipped."""
        return OpeningWatch(Leaders(self._transport, name))

    def lock(
        self, name: str, *, ttl: float = DEFAULT_TTL_SEC, wait: float = math.inf, owner: str | None = None
    ) -> Opening[AsyncLock]:
        """Acquires the lock like `KV.lock`. Use it in `async with`, or await it and later `release`.

        A cancellation takes effect at once, and a grant that still arrives is released in the background.
        """
        return Opening(self._acquire(name, owner, ttl, wait))

    async def _acquire(self, name: str, owner: str | None, ttl: float, wait: float) -> AsyncLock:
        candidate = Candidate(self._transport, name, owner, ttl, wait)
        line, has_turn = self._lines.setdefault((asyncio.get_running_loop(), name), asyncio.Lock()), False
        if line.locked() and wait:
            # Otherwise a wrong URL would fail the tasks in the line one by one, each after a whole timeout.
            await self.holder(name)
            candidate.wait.note_response()
        # A task whose time is up makes one attempt out of turn, which also tells it the holder.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(None if wait == math.inf else candidate.wait.deadline - now()):
                has_turn = await line.acquire()
        acquisition = start(candidate.acquire(AsyncLock))
        if has_turn:
            acquisition.add_done_callback(lambda _: line.release())
        return await obtain(acquisition, candidate.wait.abandoned, self._cleanups)

    def elect(
        self, name: str, owner: str | None = None, *, ttl: float = DEFAULT_TTL_SEC, wait: float = math.inf
    ) -> Opening[AsyncLock]:
        """Waits until this process is the leader, which is the holder of the lock `name`. Observers see `owner`."""
        return self.lock(name, ttl=ttl, wait=wait, owner=owner)

    def register(
        self, key: str, value: Any, *, ttl: float = DEFAULT_TTL_SEC, wait: float | None = None
    ) -> Opening[AsyncRegistration]:
        """Creates `key` and keeps it alive, like `KV.register`. A key that a cancelled call creates is deleted."""
        return Opening(self._create(AsyncRegistration(self._transport, key, value, ttl), wait))

    async def _create(self, registration: AsyncRegistration, wait: float | None) -> AsyncRegistration:
        abandoned = self._transport.runtime.flag()
        return await obtain(start(registration._begin(wait, abandoned)), abandoned, self._cleanups)

    async def aclose(self) -> None:
        """Waits until cancelled acquisitions and releases have ended, and closes the idle connections."""
        try:
            await self._cleanups.finish()
        finally:
            self._transport.runtime.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()
