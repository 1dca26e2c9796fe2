"""Acquiring and holding a lock."""

import math
import os
import socket
import time
from typing import Any

from .._settings import seconds
from .._transport import Effect, Transport, pauses, segment
from ..errors import NotAcquired, OutcomeUnknown, Unavailable
from . import _wire
from ._lease import MIN_TTL_SEC, Lease, Outages, deadline_after, now

# One request waits for a third of the ttl, within these bounds. kvfront would allow a minute, but a paused one looks
# just like one that waits, and would keep a candidate from a free lock for that long.
MIN_WAIT_STEP_SEC = 1.0
MAX_WAIT_STEP_SEC = 5.0


class Lock(Lease):
    """A lock or leadership that was acquired. A thread renews it until it is released or lost; a loss is final.

    Pass `fence` with every write that it protects, because a paused process can lose it between a check and a write.
    """

    def __init__(self, transport: Transport, name: str, owner: str, ttl: float, token: str, fence: int) -> None:
        super().__init__(transport, f"lock {name!r}", ttl)
        self.name = name
        self.owner = owner
        self.fence = fence
        self._token = token

    def _begin(self, valid_until: float) -> bool:
        """Starts renewing. Returns False if the lock has ended already."""
        self._valid_until = valid_until
        # After a failover or a pause, little may be left of the time that is certain.
        if now() >= self._renewal_due():
            self._valid_until, sent_at = -math.inf, now()
            try:
                if not self._request("renew", Effect.IDEMPOTENT, ttl_sec=self._ttl):
                    return False
            except BaseException:
                self._abandon()
                raise
            self._valid_until = sent_at + self._ttl
        if now() >= self._valid_until:
            self._abandon()
            return False
        self._renewer.start()
        return True

    def _request(self, action: str, effect: Effect, **fields: float) -> bool:
        timeout, attempt_timeout = self._timeouts()
        if self._loss:
            # The holder should learn of the loss soon, even if the store is still unreachable.
            timeout = attempt_timeout
        response = self._transport.request(
            "POST",
            f"/lock/{action}/{segment('name', self.name)}",
            # In the body, the token stays out of the logs of proxies.
            json={"token": self._token, **fields},
            effect=effect,
            timeout=timeout,
            attempt_timeout=attempt_timeout,
        )
        return bool(_wire.body_of(response, "ok")["ok"])

    def _renew(self) -> None:
        sent_at = now()
        is_renewed = self._request("renew", Effect.IDEMPOTENT, ttl_sec=self._ttl)
        with self._state:
            if self._has_ended():
                return
            if is_renewed:
                self._valid_until = sent_at + self._ttl
            else:
                self._lose("the store rejected its renewal")

    def _give_up(self) -> None:
        # Also after a loss: a renewal whose response never came may have extended the lock.
        if not self._request("release", Effect.GUARDED) and now() < self._valid_until:
            self._lose("somebody else holds it")

    def _final_expiry(self) -> float:
        return self._valid_until


def acquire(transport: Transport, name: str, owner: str | None, ttl: float, wait: float) -> Lock:
    """Waits for the lock."""
    path = f"/lock/acquire/{segment('name', name)}"
    seconds("ttl", ttl, least=MIN_TTL_SEC, most=_wire.MAX_TTL_SEC)
    deadline = deadline_after("wait", wait)
    if owner is None:
        owner = f"{socket.gethostname()}:{os.getpid()}"
    if not _wire.text("owner", owner):
        raise ValueError("owner: got ''; expected a name, because anybody can release a lock that has no owner")
    step = min(max(ttl / 3, MIN_WAIT_STEP_SEC), MAX_WAIT_STEP_SEC)
    outages, backoff = Outages(f"lock {name!r}", deadline), pauses()
    while True:
        sent_at = now()
        wait_sec = round(min(max(deadline - sent_at, 0), step), 3)
        try:
            result = _try_acquire(transport, path, owner, ttl, wait_sec)
            outages.note_response()
            if result["ok"]:
                lock = Lock(transport, name, owner, ttl, result["token"], result["fence"])
                if lock._begin(sent_at + result.get("waited_sec", 0) + result["expires_in_sec"]):
                    return lock
                raise Unavailable(f"lock {name!r} expired before its grant arrived; ttl={ttl:g} may be too short")
            if now() >= deadline:
                holder = result.get("owner")
                raise NotAcquired(f"lock {name!r} is held by {repr(holder) if holder else 'somebody else'}", holder)
        except (Unavailable, OutcomeUnknown) as error:
            outages.endure(error)
        # Only after an error, or if the kvfront did not wait.
        time.sleep(max(min(next(backoff), sent_at + wait_sec - now()), 0))


def _try_acquire(transport: Transport, path: str, owner: str, ttl: float, wait_sec: float) -> dict[str, Any]:
    response = transport.request(
        "POST",
        path,
        query={"owner": owner, "ttl_sec": ttl, "wait_sec": wait_sec or None},
        # A late attempt can at worst occupy the lock for one ttl, whether or not it was repeated.
        effect=Effect.GUARDED,
        # One retry fetches the token if the lock was granted. If the store has forgotten the id, only a new one helps.
        max_unknown_attempts=2,
        timeout=transport.timeout + wait_sec,
        attempt_timeout=transport.attempt_timeout + wait_sec,
    )
    return _wire.body_of(response, "ok")
