"""A key that exists for as long as its process lives."""

import json
import math
import time
from typing import Any

from .._settings import seconds
from .._transport import Effect, Transport, pauses, segment
from ..errors import NotAcquired, OutcomeUnknown, Rejected, Unavailable
from . import _wire
from ._lease import MIN_TTL_SEC, Lease, Outages, deadline_after, log, now

# The default wait exceeds the ttl by this, for clocks that differ.
WAIT_MARGIN_SEC = 1.0


class Registration(Lease):
    """A key that a thread renews until it is released.

    If it expires during an outage, or is deleted, it is registered again; `held` is false during the outage. It is
    lost only when another writer has taken the key, or the store rejects the API key.
    """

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

    def _begin(self, wait: float | None) -> None:
        deadline = deadline_after("wait", self._ttl + WAIT_MARGIN_SEC if wait is None else wait)
        try:
            self._create(deadline)
        except BaseException:
            self._abandon()
            raise
        self._renewer.start()

    def _create(self, deadline: float) -> None:
        outages, backoff = Outages(self._what, deadline), pauses()
        while True:
            try:
                if self._write():
                    return
                outages.note_response()
                if now() >= deadline:
                    raise NotAcquired(f"{self.key!r} cannot be registered: the key exists, and did not expire in time")
            except (Unavailable, OutcomeUnknown) as error:
                outages.endure(error)
            time.sleep(max(min(next(backoff), deadline - now()), 0))

    def _write(self) -> bool:
        """Creates or renews the key. Returns False if it is somebody else's."""
        while True:
            sent_at = now()
            body = {"key": self.key, "version": self._version, "new": self._value, "ttl_sec": self._ttl}
            result = self._request("POST", "/kv/cas", json=body)
            if result["ok"]:
                self._version, self._is_in_doubt = result["version"], False
                self._valid_until = sent_at + self._ttl
                return True
            if result.get("version") is None and self._version is not None:
                log.warning("%s had expired or was deleted, and is registered again", self._what)
                self._version, self._valid_until = None, -math.inf
            elif not self._adopts(result):
                return False

    def _adopts(self, mismatch: dict[str, Any]) -> bool:
        """Takes the key's version as its own if a write with an unknown outcome explains it."""
        if not (self._is_in_doubt and mismatch.get("version") and mismatch.get("current") == self._value):
            return False
        self._version, self._is_in_doubt = mismatch["version"], False
        return True

    def _request(self, method: str, path: str, **content: Any) -> dict[str, Any]:
        timeout, attempt_timeout = self._timeouts()
        try:
            response = self._transport.request(
                method, path, effect=Effect.GUARDED, timeout=timeout, attempt_timeout=attempt_timeout, **content
            )
            return _wire.body_of(response, "ok")
        except OutcomeUnknown:
            self._is_in_doubt = True
            raise

    def _renew(self) -> None:
        try:
            if not self._write():
                self._lose("another writer has taken the key")
        except Rejected as error:
            self._lose(str(error))

    def _give_up(self) -> None:
        # A renewal that is under way changes the version, or would register the key again.
        if self._renewer.is_alive():
            self._renewer.join()
        if self._version is None and self._is_in_doubt:
            # The write that was to create the key may have done so.
            found = self._transport.request("GET", self._path, accept=(404,)).error_body()
            self._adopts({"version": found.get("version"), "current": found.get("value")})
        while self._version is not None and not self._loss:
            result = self._request("DELETE", self._path, query={"version": self._version})
            if result["ok"] or result.get("version") is None:
                return
            if not self._adopts(result):
                self._lose("another writer has taken the key")

    def _final_expiry(self) -> float:
        return math.inf
