"""Requests to one of several servers: failover, and the rules for what may be sent again."""

import contextlib
import enum
import json as jsonlib
import logging
import math
import os
import random
import ssl
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from http.client import IncompleteRead
from typing import Any, TypeVar
from urllib.parse import quote, urlencode

from ._addressee import FOR_HEADER
from ._request_id import RequestIds
from ._response import Response, printable, warn
from ._runtime import Flag, Incoming, NetworkError, NotConnected, Outgoing, Runtime
from ._servers import Servers
from ._settings import Address
from ._sse import EventStream
from .errors import BadResponse, Error, OutcomeUnknown, TlsError, Unavailable, WrongServer

# The longest time to connect while another server could be tried instead.
CONNECT_TIMEOUT_SEC = 2.0
# The pause after all servers have failed. It doubles up to the maximum, with 50 % of jitter.
FIRST_PAUSE_SEC = 0.05
MAX_PAUSE_SEC = 1.0
# An attempt with less time than this would only turn a clear failure into an unknown outcome.
MIN_ATTEMPT_SEC = 0.1
# A response that arrives at least this fast is read to its end, because another attempt would be no faster.
MIN_BYTES_PER_SEC = 100_000
# kvfront treats a first attempt at an increment as a possible retry once its id is 2 s old. The rest is for clock skew.
FIRST_INCREMENT_SEC = 2.9
# How kvfront ends its `detail` if a key's history no longer covers a `Request-Id`. The history only moves on, so every
# further retry would get the same response. No field tells this from a missing quorum, which is worth retrying.
ID_FORGOTTEN = (
    "what the key remembers does not reach back to it",
    "the key no longer remembers whether an earlier attempt took effect",
    "the key remembers an earlier attempt, but not the value that it returned",
)
# The statuses of a server or proxy that may recover.
_BUSY = (429, 502, 503, 504)

Query = Mapping[str, str | int | float | bool | None]
T = TypeVar("T")

log = logging.getLogger("dronedispatch")


class Effect(enum.Enum):
    """What a request does, which decides whether it is sent again after an attempt with an unknown outcome."""

    READ = enum.auto()
    """Changes nothing. It is repeated, and never raises `OutcomeUnknown`."""
    WRITE = enum.auto()
    """Repeated only while no attempt can have taken effect."""
    IDEMPOTENT = enum.auto()
    """A second attempt is harmless, for example because of an `Idempotency-Key`. It is repeated."""
    IDENTIFIED = enum.auto()
    """A change of the KV. The transport adds a `Request-Id`, and repeats it once the earlier attempt has ended.

    After a timeout it is not repeated: a paused kvfront may begin that attempt when the key has forgotten the id.
    """
    GUARDED = enum.auto()
    """Like `IDENTIFIED`, but repeated after a timeout too, because a version or token makes a late attempt harmless."""
    COUNTED = enum.auto()
    """An increment. Like `IDENTIFIED`, but repeated after a timeout of at least `FIRST_INCREMENT_SEC`."""

    @property
    def has_id(self) -> bool:
        return self in (Effect.IDENTIFIED, Effect.GUARDED, Effect.COUNTED)


def segment(name: str, text: str) -> str:
    """The argument `name` as one segment of a path."""
    if not isinstance(text, str):
        raise TypeError(f"{name}: got {text!r}; expected a str")
    if text in ("", ".", ".."):
        raise ValueError(f"{name}: got {text!r}; expected a text other than '', '.' and '..'")
    return quote(text, safe="")


def encode_json(value: object) -> bytes:
    """Raises `ValueError` or `TypeError` for what JSON cannot express, such as NaN."""
    return jsonlib.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode()


def pauses() -> Iterator[float]:
    """The pauses between attempts."""
    pause = FIRST_PAUSE_SEC
    while True:
        yield pause * random.uniform(0.5, 1.5)
        pause = min(2 * pause, MAX_PAUSE_SEC)


class _AddressTaken(WrongServer, Unavailable):
    """A wrong peer as an outage, which locks, registrations and watches wait out."""


@dataclass
class _Failure(Exception):
    """A failed attempt. `error` is what a read would raise."""

    error: Error
    may_have_effect: bool = False
    body: Mapping[str, Any] | None = None
    # The server may not even have begun the attempt.
    is_pending: bool = False


@dataclass
class _Call:
    """A request over all its attempts."""

    method: str
    target: str
    # Without the query, which may contain a token.
    what: str
    effect: Effect
    headers: dict[str, str]
    body: bytes | None = None
    # Set once any attempt may have taken effect.
    unknown: OutcomeUnknown | None = None
    unknown_attempts: int = 0
    max_unknown_attempts: float = math.inf
    id_made_at: float = 0.0
    abandoned: Flag | None = None

    def may_repeat_after(self, failure: _Failure) -> bool:
        if not failure.may_have_effect:
            # After an unknown outcome, only a retry tells the caller what it has to undo.
            return self.unknown is not None or not (self.abandoned and self.abandoned.is_set())
        if self.unknown_attempts >= self.max_unknown_attempts:
            return False
        if failure.is_pending and self.effect is Effect.COUNTED:
            return time.monotonic() - self.id_made_at >= FIRST_INCREMENT_SEC
        return not (self.effect is Effect.WRITE or (self.effect is Effect.IDENTIFIED and failure.is_pending))


class Transport:
    """Sends requests through its `runtime`."""

    def __init__(
        self,
        runtime: Runtime,
        servers: Servers,
        key: str | None,
        timeout: float,
        attempt_timeout: float,
        max_response_bytes: int,
    ) -> None:
        self.runtime = runtime
        self.servers = servers
        self.timeout = timeout
        self.attempt_timeout = attempt_timeout
        self._key = key
        self._max_bytes = max_response_bytes
        self._ids = RequestIds()

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Query | None = None,
        json: object = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        effect: Effect | None = None,
        accept: Collection[int] = (),
        timeout: float | None = None,
        attempt_timeout: float | None = None,
        max_unknown_attempts: float = math.inf,
        what: str | None = None,
        queued: bool = True,
        abandoned: Flag | None = None,
    ) -> Response:
        """Returns a response whose status is 2xx or in `accept`, and raises an `Error` otherwise.

        `path` is already percent-encoded; entries of `query` that are None are left out. `effect` defaults to `READ`
        for GET and to `WRITE` otherwise. `timeout` covers all attempts. `what` names the request in errors, for a
        path that contains a secret. A request that is not `queued` neither waits for others nor delays them. Once
        `abandoned` is set, a request that has changed nothing is not retried.
        """
        effect = effect or (Effect.READ if method == "GET" else Effect.WRITE)
        call = _Call(method, _target(path, query), what or f"{method} {path}", effect, dict(headers or {}), body)
        call.max_unknown_attempts = max_unknown_attempts
        call.abandoned = abandoned
        if json is not None:
            call.body = encode_json(json)
            call.headers.setdefault("Content-Type", "application/json")

        async def attempt(address: Address, limit: float) -> Response:
            response = await self._exchange(call, address, limit)
            if self._adopts_clock(call, response):
                response = await self._exchange(call, address, limit)
            if 200 <= response.status < 300 or response.status in accept:
                return response
            raise _failure(response)

        timeout = timeout or self.timeout
        async with self.runtime.turn(call.what, timeout) if queued else contextlib.nullcontext():
            return await self._with_failover(call, attempt, timeout, attempt_timeout or self.attempt_timeout)

    async def stream(
        self,
        path: str,
        *,
        silence: float,
        query: Query | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> EventStream:
        """Opens a stream of Server-Sent Events, which counts as broken after `silence` seconds without a byte."""
        all_headers = {"Accept": "text/event-stream", **(headers or {})}
        call = _Call("GET", _target(path, query), f"GET {path}", Effect.READ, all_headers)

        async def attempt(address: Address, limit: float) -> EventStream:
            deadline = time.monotonic() + limit
            raw = await self._send(call, address, limit)
            if raw.status != 200:
                raise _failure(await self._read(call, address, raw, deadline))
            if not raw.headers.get("Content-Type", "").startswith("text/event-stream"):
                raw.close()
                raise BadResponse(f"{call.what}: the response is not an event stream; is this the right URL?")
            _issue_warnings(call, raw)
            return EventStream(raw, call.what, silence, self._max_bytes, lambda: self.servers.note_failure(address))

        return await self._with_failover(call, attempt, timeout or self.timeout, self.attempt_timeout)

    async def _with_failover(
        self, call: _Call, attempt: Callable[[Address, float], Awaitable[T]], timeout: float, attempt_timeout: float
    ) -> T:
        deadline = time.monotonic() + timeout
        failures: dict[Address, Error] = {}
        backoff = pauses()
        while True:
            has_response = False
            for address in self.servers.in_order():
                left = deadline - time.monotonic()
                # A server that responds with 503 is a better bet than one that was silent a moment ago.
                if (failures and left < MIN_ATTEMPT_SEC) or (has_response and self.servers.was_silent(address)):
                    break
                try:
                    return await attempt(address, max(min(attempt_timeout, left), MIN_ATTEMPT_SEC))
                except _Failure as failure:
                    failures[address] = error = failure.error
                    if failure.may_have_effect and call.effect is not Effect.READ:
                        message = f"{error}; the change may or may not take effect"
                        earlier = call.unknown.body if call.unknown else None
                        call.unknown = OutcomeUnknown(message, failure.body or earlier)
                        call.unknown_attempts += 1
                    has_response |= failure.body is not None and not failure.is_pending
                    can_recover = isinstance(error, Unavailable | TlsError | WrongServer)
                    if can_recover:
                        self.servers.note_failure(address, is_silent=failure.is_pending)
                    is_final = not can_recover or not call.may_repeat_after(failure)
                if is_final:
                    # A rejection says nothing about an earlier attempt.
                    raise call.unknown or error
            outages = [error for error in failures.values() if isinstance(error, Unavailable)]
            if not outages:
                wrong = next((error for error in failures.values() if isinstance(error, WrongServer)), None)
                raise call.unknown or wrong or TlsError("; ".join(map(str, failures.values())))
            retry_after = min(error.retry_after or 0 for error in outages)
            pause = max(next(backoff), retry_after)
            if time.monotonic() + pause + MIN_ATTEMPT_SEC > deadline:
                message = "; ".join(dict.fromkeys(map(str, failures.values())))
                if all(isinstance(error, WrongServer) for error in outages):
                    raise call.unknown or outages[0]
                raise call.unknown or Unavailable(message, retry_after or None)
            await self.runtime.sleep(pause)

    def _wrong_peer(self, address: Address, service: str) -> _Failure:
        expected = " or ".join(self.servers.addressee.services)
        message = f"urls: got {address}, which is a {printable(service)}; expected a {expected}"
        if len(self.servers.addresses) > 1:
            log.warning("%s", message)
        kind = _AddressTaken if self.servers.have_served else WrongServer
        return _Failure(kind(message, HTTPStatus.MISDIRECTED_REQUEST, {"field": "urls"}))

    async def _exchange(self, call: _Call, address: Address, limit: float) -> Response:
        if call.effect.has_id:
            if call.unknown is None:
                # Nothing has happened yet, and the store can vouch for a fresh id longer than for an old one.
                call.headers |= {"Request-Id": self._ids.new(), "Request-Attempt": "1"}
                call.id_made_at = time.monotonic()
            else:
                call.headers["Request-Attempt"] = str(int(call.headers["Request-Attempt"]) + 1)
        deadline = time.monotonic() + limit
        raw = await self._send(call, address, limit)
        response = await self._read(call, address, raw, deadline)
        if response.status < 300:
            _issue_warnings(call, raw)
        return response

    def _adopts_clock(self, call: _Call, response: Response) -> bool:
        """Whether the request's id was rejected because this machine's clock is ahead, and the next will not be."""
        return (
            call.effect.has_id
            and call.unknown is None
            and response.status == 422
            and response.error_body().get("field") == "Request-Id"
            and self._ids.follow(response.headers.get("Date"))
        )

    async def _send(self, call: _Call, address: Address, limit: float) -> Incoming:
        key = address.key or self._key
        connect = min(limit, CONNECT_TIMEOUT_SEC) if len(self.servers.addresses) > 1 else limit
        headers = call.headers | ({"Authorization": f"Bearer {key}"} if key else {})
        target, addressee = address.path + call.target, self.servers.addressee
        headers[FOR_HEADER] = ",".join(addressee.services)
        request = Outgoing(address, call.method, target, headers, call.body, limit, connect, addressee)
        try:
            raw = await self.runtime.send(request)
        except NetworkError as error:
            raise _broken(call, address, error) from None
        if service := addressee.wrong_peer(raw.status, raw.headers):
            raw.close()
            raise self._wrong_peer(address, service)
        self.servers.have_served = True
        return raw

    async def _read(self, call: _Call, address: Address, raw: Incoming, deadline: float) -> Response:
        data = bytearray()
        try:
            while chunk := await raw.read(_time_until(deadline)):
                data += chunk
                if len(data) > self._max_bytes:
                    message = f"{call.what}: the response is larger than max_response_bytes ({self._max_bytes})"
                    raise _Failure(BadResponse(message), may_have_effect=True)
                earned = deadline + len(chunk) / MIN_BYTES_PER_SEC
                deadline = max(deadline, min(earned, time.monotonic() + self.attempt_timeout))
                if time.monotonic() > deadline and not raw.is_complete:
                    raise NetworkError from TimeoutError()
        except NetworkError as error:
            raise _broken(call, address, error) from None
        finally:
            raw.close()
        return Response(call.what, call.effect is not Effect.READ, raw.status, raw.headers, bytes(data))


def _target(path: str, query: Query | None) -> str:
    pairs = [
        (name, str(value).lower() if isinstance(value, bool) else value)
        for name, value in (query or {}).items()
        if value is not None
    ]
    return f"{path}?{urlencode(pairs, quote_via=quote)}" if pairs else path


def _time_until(deadline: float) -> float:
    return max(deadline - time.monotonic(), MIN_ATTEMPT_SEC)


def _issue_warnings(call: _Call, raw: Incoming) -> None:
    for text in raw.headers.getlist("X-Warning"):
        warn(f"{call.what}: {text}")


def _failure(response: Response) -> _Failure:
    """The meaning of an error status."""
    body = response.error_body()
    if response.status < 500 and response.status != 429:
        return _Failure(response.rejection())
    if response.status not in _BUSY or str(body.get("detail")).endswith(ID_FORGOTTEN):
        return _Failure(BadResponse(response.describe()), True, body)
    # Only this system's own 503 promises that nothing changed; a proxy may send one after forwarding the request.
    is_final = response.status == 429 or (response.status == 503 and "detail" in body)
    error = Unavailable(response.describe(), response.retry_after())
    return _Failure(error, not is_final or "outcome" in body, body, is_pending=not is_final)


def _broken(call: _Call, address: Address, error: BaseException) -> _Failure:
    """The meaning of a failed connection. Only the innermost error is quoted, because urllib3's own contain the URL."""
    was_sent = not isinstance(error, NotConnected)
    while inner := next((each for each in (error.__cause__, *error.args) if isinstance(each, Exception)), None):
        error = inner
    message = f"{call.what} at {address}: {_reason(error)}"
    if isinstance(error, ssl.SSLError) and not isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError):
        # With TLS 1.3, the server's verdict on the client's certificate arrives after the request has left.
        is_handshake = not was_sent or any(word in str(error) for word in ("CERTIFICATE", "UNKNOWN_CA"))
        if is_handshake:
            return _Failure(TlsError(message))
    has_ended = isinstance(error, ConnectionError | IncompleteRead | ssl.SSLEOFError | ssl.SSLZeroReturnError)
    return _Failure(Unavailable(message), was_sent, is_pending=not has_ended)


def _reason(error: BaseException) -> str:
    # asyncio's errors have no text for a timeout, and the same one for every failure to connect.
    if isinstance(error, TimeoutError):
        return "timed out"
    if isinstance(error, ConnectionError) and error.errno:
        return f"[Errno {error.errno}] {os.strerror(error.errno)}"
    return (printable(str(error)) if isinstance(error, OSError) else "") or type(error).__name__
