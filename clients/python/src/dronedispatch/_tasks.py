"""The runtime of the asyncio client. It uses no threads, so a wait costs only a task and a connection."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from typing import Any, TypeVar

from ._async_http import Connection
from ._runtime import Flag, Incoming, Outgoing
from ._settings import Address
from ._tls import Tls
from .errors import Unavailable

T = TypeVar("T")

# Concurrent short requests, and idle connections per server. Without a limit, a large `gather` would use up the file
# descriptors that renewals need.
MAX_REQUESTS = 64

# The loop keeps only weak references to its tasks.
_running: set[asyncio.Task[Any]] = set()


def start(work: Coroutine[Any, Any, T], name: str | None = None) -> asyncio.Task[T]:
    """A task that runs even if nobody waits for it."""
    task = asyncio.create_task(work, name=name)
    _running.add(task)
    task.add_done_callback(_running.discard)
    return task


class Tasks:
    """A `Runtime` for one event loop at a time."""

    def __init__(self, tls: Tls | None) -> None:
        self._tls = tls
        self._loop: asyncio.AbstractEventLoop | None = None
        self._idle: dict[Address, list[Connection]] = {}
        self._served_at = float("-inf")
        self._turns = asyncio.Semaphore(MAX_REQUESTS)

    def _enter_loop(self) -> asyncio.AbstractEventLoop:
        loop = asyncio.get_running_loop()
        if loop is not self._loop:
            if self._loop and self._loop.is_running():
                raise RuntimeError("this client is in use in another event loop; expected one client for each loop")
            self._loop, self._idle, self._turns = loop, {}, asyncio.Semaphore(MAX_REQUESTS)
        return loop

    async def send(self, request: Outgoing) -> Incoming:
        deadline = self._enter_loop().time() + request.timeout
        idle = self._idle.setdefault(request.address, [])

        def reuse(connection: Connection) -> None:
            if self._idle.get(request.address) is idle and len(idle) < MAX_REQUESTS:
                idle.append(connection)
            else:
                connection.close()

        while idle and not idle[-1].is_reusable:
            idle.pop().close()
        connection = idle.pop() if idle else await Connection.open(request, self._tls)
        return await connection.send(request, deadline, reuse)

    @contextlib.asynccontextmanager
    async def turn(self, what: str, timeout: float) -> AsyncIterator[None]:
        loop, turns = self._enter_loop(), self._turns
        timer: asyncio.TimerHandle

        def check_progress() -> None:
            # A long queue is no failure as long as the servers respond.
            nonlocal timer
            if (due := self._served_at + timeout) > loop.time():
                timer = loop.call_at(due, check_progress)
            else:
                limit.reschedule(due)

        timer = loop.call_later(timeout, check_progress)
        try:
            async with asyncio.timeout(None) as limit:
                await turns.acquire()
        except TimeoutError:
            raise Unavailable(f"{what}: not sent, because no request ahead of it succeeded for {timeout:g} s") from None
        finally:
            timer.cancel()
        try:
            yield
            self._served_at = loop.time()
        finally:
            turns.release()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def flag(self) -> Flag:
        return _Flag()

    def spawn(self, name: str, work: Coroutine[Any, Any, None]) -> Callable[[], Awaitable[object]]:
        task = start(work, name)
        return lambda: asyncio.wait([task])

    def close(self) -> None:
        self._enter_loop()
        pools, self._idle = self._idle, {}
        for idle in pools.values():
            while idle:
                idle.pop().close()


class _Flag:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    async def wait(self, timeout: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._event.wait()
