"""What locks and registrations share: renewal in the background, and the judgement of whether they still hold."""

import abc
import logging
import math
import os
import sys
import threading
import time
import weakref
from collections.abc import Awaitable, Callable

from .._runtime import Flag
from .._settings import seconds
from .._transport import MIN_ATTEMPT_SEC, Transport, pauses
from ..errors import Error, Lost, NotAcquired, OutcomeUnknown, Unavailable

# How long a crashed process keeps its lock, leadership or registration.
DEFAULT_TTL_SEC = 15.0
# Two renewals can fail before a lease ends.
RENEWALS_PER_TTL = 3
# A shorter lease would be over before a renewal could arrive.
MIN_TTL_SEC = 0.1
# Timers stand still while the machine is suspended, so waits look at the clock this often.
MAX_SLEEP_SEC = 1.0

log = logging.getLogger("dronedispatch")


def now() -> float:
    """Monotonic seconds. On Linux and macOS they include the time for which the machine was suspended."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        # `time.monotonic` reads another clock there, which stops.
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    return time.monotonic()


def deadline_after(name: str, wait: float) -> float:
    return now() + seconds(name, wait, least=0, most=math.inf)


class Wait:
    """Decides when the wait for a lease ends."""

    def __init__(self, what: str, deadline: float, abandoned: Flag) -> None:
        self._what = what
        self.deadline = deadline
        self.abandoned = abandoned
        self._was_reached = False
        self._unknown: OutcomeUnknown | None = None

    @property
    def is_over(self) -> bool:
        return now() >= self.deadline or self.abandoned.is_set()

    async def pause(self, seconds: float) -> None:
        """Waits between two attempts, and raises if the caller has left."""
        await self.abandoned.wait(max(seconds, 0))
        if self.abandoned.is_set():
            raise self._unknown or NotAcquired(f"the wait for {self._what} was cancelled")

    def note_response(self) -> None:
        self._was_reached = True

    def endure(self, error: Unavailable | OutcomeUnknown) -> None:
        """Raises at the deadline, or if the store was never reached, which suggests a wrong URL."""
        if isinstance(error, OutcomeUnknown):
            self._was_reached, self._unknown = True, error
        if self.is_over or not self._was_reached:
            # `Unavailable` would claim that nothing has changed.
            raise self._unknown or error
        log.warning("still waiting for %s: %s", self._what, error)


class Lease(abc.ABC):
    """Something that is held until it is released, and that expires unless it is renewed.

    `_handles` and `_async_handles` add the methods that wait.
    """

    def __init__(self, transport: Transport, what: str, ttl: float) -> None:
        self._transport = transport
        self._what = what
        self._ttl = ttl
        self._ended = transport.runtime.flag()
        # Guards the fields below. It is never held across an `await`.
        self._state = threading.RLock()
        # Always counted from before a request, so it is never later than the expiry in the store.
        self._valid_until = -math.inf
        self._loss: str | None = None
        self._is_released = False
        self._last_error: Error | None = None
        self._join_renewer: Callable[[], Awaitable[object]] | None = None
        _leases.add(self)

    @property
    def remaining(self) -> float:
        """The seconds for which it is certain to last without another renewal."""
        with self._state:
            return 0.0 if self._has_ended() else max(self._valid_until - now(), 0.0)

    @property
    def held(self) -> bool:
        """Whether it is certain to be held at this moment. This makes no request."""
        return self.remaining > 0

    def check(self) -> None:
        """Raises `Lost` if it was lost or released."""
        with self._state:
            if self._has_ended():
                raise Lost(f"{self._what} was lost: {self._loss}" if self._loss else f"{self._what} was released")

    async def _wait_lost(self, timeout: float | None) -> bool:
        return await self._wait_until(math.inf if timeout is None else deadline_after("timeout", timeout))

    def _stop(self) -> bool:
        """Ends the renewals. Returns False if that was done before."""
        with self._state:
            if self._is_released:
                return False
            # An expiry that nobody has looked at yet counts too.
            self._has_ended()
            self._is_released = True
            self._ended.set()
            return True

    def _report_loss(self, error: BaseException | None) -> None:
        """Raises `Lost` if it was lost before its release, unless that would hide the `error` of a `with` block."""
        if self._loss and error is None:
            self.check()
        elif self._loss and error is not None and not isinstance(error, Lost):
            error.add_note(f"{self._what} was lost: {self._loss}")

    def __repr__(self) -> str:
        return f"<{self._what}, {'held' if self.held else 'not held'}>"

    @abc.abstractmethod
    async def _renew(self) -> None:
        """Extends `_valid_until`, or calls `_lose`. It is called again after an `Error`."""

    @abc.abstractmethod
    async def _give_up(self) -> None:
        """Removes it from the store."""

    @abc.abstractmethod
    def _final_expiry(self) -> float:
        """When it is lost for lack of a renewal."""

    def _leave_to_parent(self) -> None:
        """A forked child does not renew, and must not release what its parent still relies on."""
        # Another thread may have held the old locks at the fork.
        self._ended = self._transport.runtime.flag()
        self._state = threading.RLock()
        self._is_released = True
        self._loss = "it belongs to the parent of this forked process"

    async def _abandon(self) -> None:
        try:
            await self._give_up()
        except Error as error:
            log.warning("%s may not be released, but expires within %g s: %s", self._what, self._ttl, error)

    def _has_ended(self) -> bool:
        with self._state:
            if not self._is_released and now() >= self._final_expiry():
                cause = f": {self._last_error}" if self._last_error else ""
                self._lose(f"it was not renewed within its ttl of {self._ttl:g} s{cause}")
            return self._is_released or self._loss is not None

    def _lose(self, reason: str) -> None:
        with self._state:
            self._loss = self._loss or reason
            self._ended.set()

    async def _wait_until(self, deadline: float) -> bool:
        """Returns whether the lease ended first."""
        while not self._has_ended():
            if now() >= deadline:
                return False
            await self._ended.wait(min(min(deadline, self._final_expiry()) - now(), MAX_SLEEP_SEC))
        return True

    def _renewal_due(self) -> float:
        return self._valid_until - self._ttl * (1 - 1 / RENEWALS_PER_TTL)

    def _timeouts(self) -> tuple[float, float]:
        """For a request and for each attempt, so that each kvfront gets its turn in time, even if some are silent."""
        left = self._valid_until - now()
        if left <= 0:
            return self._transport.timeout, self._transport.attempt_timeout
        timeout = max(min(left, self._transport.timeout), MIN_ATTEMPT_SEC)
        share = max(timeout / len(self._transport.servers.addresses), MIN_ATTEMPT_SEC)
        return timeout, min(share, self._transport.attempt_timeout)

    def _start_renewing(self) -> None:
        self._join_renewer = self._transport.runtime.spawn(f"dronedispatch {self._what}", self._keep_renewing())

    async def _keep_renewing(self) -> None:
        due, backoff = self._renewal_due(), pauses()
        while not await self._wait_until(due):
            try:
                await self._renew()
                due, backoff, self._last_error = self._renewal_due(), pauses(), None
            except Error as error:
                if not self._is_released:
                    log.warning("%s was not renewed: %s", self._what, error)
                due, self._last_error = now() + next(backoff), error
            except Exception as error:
                self._lose(f"its renewal failed: {error!r}")


_leases: weakref.WeakSet[Lease] = weakref.WeakSet()


def _after_fork() -> None:
    for lease in _leases:
        lease._leave_to_parent()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_after_fork)
