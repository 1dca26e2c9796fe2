"""A key that exists for as long as its process lives."""

import json
import math
from typing import Any, Self

from .._runtime import Flag
from .._settings import seconds
from .._transport import Effect, Transport, pauses, segment
from ..errors import NotAcquired, OutcomeUnknown, Rejected, Unavailable
from . import _wire
from ._lease import MIN_TTL_SEC, Lease, Wait, deadline_after, log, now

# The default wait exceeds the ttl by this, for clocks that differ.
WAIT_MARGIN_SEC = 1.0
# Most renewals in a row that take over a restored copy. A value that keeps coming back is another process's.
TAKEOVERS_MAX = 3


class KeyLease(Lease):
    """A key with a ttl, which is created again if it has expired or was deleted."""

    def __init__(self, transport: Transport, key: str, value: Any, ttl: float) -> None:
        super().__init__(
            transport, f"registration {key!r}", seconds("ttl", ttl, least=MIN_TTL_SEC, most=_wire.MAX_TTL_SEC)
        )
        self.key = key
        self._path = f"/kv/{segment('key', key)}"
        # A copy, so that the caller's later changes do not reach the store.
        self._value = json.loads(json.dumps(_wire.checked_value(key, value)))
        self._version: str | None = None
        # Whether a write with an unknown outcome may have made a version that this process never saw.
        self._is_in_doubt = False
        self._takeovers = 0

    async def _begin(self, wait: float | None, abandoned: Flag) -> Self:
        deadline = deadline_after("wait", self._ttl + WAIT_MARGIN_SEC if wait is None else wait)
        try:
            await self._create(deadline, abandoned)
        except BaseException:
            await self._abandon()
            raise
        self._start_renewing()
        return self

    async def _create(self, deadline: float, abandoned: Flag) -> None:
        waiting, backoff = Wait(self._what, deadline, abandoned), pauses()
        while True:
            try:
                if await self._write(abandoned):
                    return
                waiting.note_response()
                if now() >= deadline:
                    raise NotAcquired(f"{self.key!r} cannot be registered: the key exists, and did not expire in time")
            except (Unavailable, OutcomeUnknown) as error:
                waiting.endure(error)
            await waiting.pause(min(next(backoff), deadline - now()))

    async def _write(self, abandoned: Flag) -> bool:
        """Creates or renews the key. Returns False if it is somebody else's."""
        takeovers = self._takeovers
        while True:
            sent_at = now()
            body = {"key": self.key, "version": self._version, "new": self._value, "ttl_sec": self._ttl}
            result = await self._request("POST", "/kv/cas", json=body, abandoned=abandoned)
            if result["ok"]:
                self._version, self._is_in_doubt = result["version"], False
                self._valid_until = sent_at + self._ttl
                if self._takeovers == takeovers:
                    self._takeovers = 0
                return True
            if result.get("version") is None and self._version is not None:
                log.warning("%s had expired or was deleted, and is registered again", self._what)
                self._version, self._valid_until = None, -math.inf
            elif not (self._adopts(result) or await self._takes_over(result)):
                return False

    def _adopts(self, mismatch: dict[str, Any]) -> bool:
        """Takes the key's version as its own if a write with an unknown outcome explains it."""
        if not (self._is_in_doubt and mismatch.get("version") and mismatch.get("current") == self._value):
            return False
        self._version, self._is_in_doubt = mismatch["version"], False
        return True

    async def _takes_over(self, mismatch: dict[str, Any]) -> bool:
        """Takes the version of a restored copy, which has the same value and cannot outlive the last own write."""
        if self._takeovers >= TAKEOVERS_MAX or now() >= self._valid_until or mismatch.get("current") != self._value:
            return False
        # Only an export shows the expiry.
        page = await self._transport.request("GET", "/export", query={"prefix": self.key}, queued=False)
        items = _wire.body_of(page, "items")["items"]
        if any(item["key"] == self.key and "expires_at_ms" not in item for item in items):
            return False
        self._version = mismatch["version"]
        self._takeovers += 1
        return True

    async def _request(self, method: str, path: str, **content: Any) -> dict[str, Any]:
        timeout, attempt_timeout = self._timeouts()
        try:
            response = await self._transport.request(
                method,
                path,
                effect=Effect.GUARDED,
                timeout=timeout,
                attempt_timeout=attempt_timeout,
                queued=False,
                **content,
            )
            return _wire.body_of(response, "ok")
        except BaseException as error:
            # A renewal is cancelled when its event loop shuts down, and may have arrived all the same.
            is_cancelled_renewal = self._version is not None and not isinstance(error, Exception)
            self._is_in_doubt |= isinstance(error, OutcomeUnknown) or is_cancelled_renewal
            raise

    async def _renew(self) -> None:
        try:
            if not await self._write(self._ended):
                self._lose("another writer has taken the key")
        except Unavailable:
            # It may be a `WrongServer` too, which a later renewal can get past.
            raise
        except Rejected as error:
            self._lose(str(error))

    async def _give_up(self) -> None:
        # A renewal that is under way changes the version, or would register the key again.
        if self._join_renewer:
            await self._join_renewer()
        if self._version is None and self._is_in_doubt:
            # The write that was to create the key may have done so.
            found = (await self._transport.request("GET", self._path, accept=(404,), queued=False)).error_body()
            self._adopts({"version": found.get("version"), "current": found.get("value")})
        while self._version is not None and not self._loss:
            result = await self._request("DELETE", self._path, query={"version": self._version})
            if result["ok"] or result.get("version") is None:
                return
            if not (self._adopts(result) or await self._takes_over(result)):
                self._lose("another writer has taken the key")

    def _final_expiry(self) -> float:
        return math.inf
