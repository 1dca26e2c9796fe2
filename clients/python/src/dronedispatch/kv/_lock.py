"""Acquiring and holding a lock."""

import math
import os
import socket
from typing import Any, TypeVar

from .._settings import seconds
from .._transport import Effect, Transport, pauses, segment
from ..errors import NotAcquired, OutcomeUnknown, Unavailable
from . import _wire
from ._lease import MIN_TTL_SEC, Lease, Wait, deadline_after, now

# One request waits for a third of the ttl, within these bounds. kvfront would allow a minute, but a paused one looks
# just like one that waits, and would keep a candidate from a free lock for that long.
MIN_WAIT_STEP_SEC = 1.0
MAX_WAIT_STEP_SEC = 5.0


class LockLease(Lease):
    """A lock that was granted. A loss is final."""

    def __init__(self, transport: Transport, name: str, owner: str, ttl: float, token: str, fence: int) -> None:
        super().__init__(transport, f"lock {name!r}", ttl)
        self.name = name
        self.owner = owner
        self.fence = fence
        self._token = token

    async def _begin(self, valid_until: float) -> bool:
        """Starts renewing. Returns False if the lock has ended already."""
        self._valid_until = valid_until
        # After a failover or a pause, little may be left of the time that is certain.
        if now() >= self._renewal_due():
            self._valid_until, sent_at = -math.inf, now()
            try:
                if not await self._request("renew", Effect.IDEMPOTENT, ttl_sec=self._ttl):
                    return False
            except BaseException:
                await self._abandon()
                raise
            self._valid_until = sent_at + self._ttl
        if now() >= self._valid_until:
            await self._abandon()
            return False
        self._start_renewing()
        return True

    async def _request(self, action: str, effect: Effect, **fields: float) -> bool:
        timeout, attempt_timeout = self._timeouts()
        if self._loss:
            # The holder should learn of the loss soon, even if the store is still unreachable.
            timeout = attempt_timeout
        response = await self._transport.request(
            "POST",
            f"/lock/{action}/{segment('name', self.name)}",
            # In the body, the token stays out of the logs of proxies.
            json={"token": self._token, **fields},
            effect=effect,
            timeout=timeout,
            attempt_timeout=attempt_timeout,
            queued=False,
        )
        return bool(_wire.body_of(response, "ok")["ok"])

    async def _renew(self) -> None:
        sent_at = now()
        is_renewed = await self._request("renew", Effect.IDEMPOTENT, ttl_sec=self._ttl)
        with self._state:
            if self._has_ended():
                return
            if is_renewed:
                self._valid_until = sent_at + self._ttl
            else:
                self._lose("the store rejected its renewal")

    async def _give_up(self) -> None:
        # Also after a loss: a renewal whose response never came may have extended the lock.
        if not await self._request("release", Effect.GUARDED) and now() < self._valid_until:
            self._lose("somebody else holds it")

    def _final_expiry(self) -> float:
        return self._valid_until


L = TypeVar("L", bound=LockLease)


class Candidate:
    """One wait for a lock. Once that is abandoned, the request in progress is the last."""

    def __init__(self, transport: Transport, name: str, owner: str | None, ttl: float, wait: float) -> None:
        self.name = name
        self._transport = transport
        self._path = f"/lock/acquire/{segment('name', name)}"
        self._ttl = seconds("ttl", ttl, least=MIN_TTL_SEC, most=_wire.MAX_TTL_SEC)
        self.wait = Wait(f"lock {name!r}", deadline_after("wait", wait), transport.runtime.flag())
        self._owner = f"{socket.gethostname()}:{os.getpid()}" if owner is None else _wire.text("owner", owner)
        if not self._owner:
            raise ValueError("owner: got ''; expected a name, because anybody can release a lock that has no owner")

    async def acquire(self, kind: type[L]) -> L:
        name, ttl, backoff = self.name, self._ttl, pauses()
        step = min(max(ttl / 3, MIN_WAIT_STEP_SEC), MAX_WAIT_STEP_SEC)
        while True:
            sent_at = now()
            wait_sec = round(min(max(self.wait.deadline - sent_at, 0), step), 3)
            try:
                result = await self._request(wait_sec)
                self.wait.note_response()
                if result["ok"]:
                    lock = kind(self._transport, name, self._owner, ttl, result["token"], result["fence"])
                    if await lock._begin(sent_at + result.get("waited_sec", 0) + result["expires_in_sec"]):
                        return lock
                    raise Unavailable(f"lock {name!r} expired before its grant arrived; ttl={ttl:g} may be too short")
                if self.wait.is_over:
                    holder = result.get("owner")
                    raise NotAcquired(f"lock {name!r} is held by {repr(holder) if holder else 'somebody else'}", holder)
            except (Unavailable, OutcomeUnknown) as error:
                self.wait.endure(error)
            # Only after an error, or if the kvfront did not wait.
            await self.wait.pause(min(next(backoff), sent_at + wait_sec - now()))

    async def _request(self, wait_sec: float) -> dict[str, Any]:
        response = await self._transport.request(
            "POST",
            self._path,
            query={"owner": self._owner, "ttl_sec": self._ttl, "wait_sec": wait_sec or None},
            # A late attempt can at worst occupy the lock for one ttl, whether or not it was repeated.
            effect=Effect.GUARDED,
            # One retry fetches the token of a grant. If the store has forgotten the id, only a new one helps.
            max_unknown_attempts=2,
            timeout=self._transport.timeout + wait_sec,
            attempt_timeout=self._transport.attempt_timeout + wait_sec,
            queued=not wait_sec,
            abandoned=self.wait.abandoned,
        )
        return _wire.body_of(response, "ok")
