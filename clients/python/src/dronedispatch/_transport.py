"""Requests to one of several servers: failover, and the rules for what may be sent again."""

import enum
import json as jsonlib
import math
import random
import ssl
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from http.client import IncompleteRead
from typing import Any, TypeVar
from urllib.parse import quote, urlencode

from urllib3 import BaseHTTPResponse, Timeout
from urllib3.exceptions import HTTPError

from ._request_id import RequestIds
from ._response import Response, printable, warn
from ._servers import NotConnected, Servers
from ._settings import Address
from ._sse import CHUNK_BYTES, EventStream
from .errors import BadResponse, Error, OutcomeUnknown, TlsError, Unavailable

# The longest time to connect while another server could be tried instead.
CONNECT_TIMEOUT_SEC = 2.0
# The pause after all servers have failed. It doubles up to the maximum, with 50 % of jitter.
FIRST_PAUSE_SEC = 0.05
MAX_PAUSE_SEC = 1.0
# An attempt with less time than this would only turn a clear failure into an unknown outcome.
MIN_ATTEMPT_SEC = 0.1
# kvfront treats a first attempt at an increment as a possible retry once its id is 2 s old. The rest is for clock skew.
FIRST_INCREMENT_SEC = 2.9

Query = Mapping[str, str | int | float | bool | None]
T = TypeVar("T")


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

    def may_repeat_after(self, failure: _Failure) -> bool:
        if not failure.may_have_effect:
            return True
        if self.unknown_attempts >= self.max_unknown_attempts:
            return False
        if failure.is_pending and self.effect is Effect.COUNTED:
            return time.monotonic() - self.id_made_at >= FIRST_INCREMENT_SEC
        return not (self.effect is Effect.WRITE or (self.effect is Effect.IDENTIFIED and failure.is_pending))


class Transport:
    """Sends requests. Threads can share it."""

    def __init__(
        self, servers: Servers, key: str | None, timeout: float, attempt_timeout: float, max_response_bytes: int
    ) -> None:
        self.servers = servers
        self.timeout = timeout
        self.attempt_timeout = attempt_timeout
        self._key = key
        self._max_bytes = max_response_bytes
        self._ids = RequestIds()

    def request(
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
    ) -> Response:
        """Returns a response whose status is 2xx or in `accept`, and raises an `Error` otherwise.

        `path` is already percent-encoded; entries of `query` that are None are left out. `effect` defaults to `READ`
        for GET and to `WRITE` otherwise. `timeout` covers all attempts. `what` names the request in errors, for a
        path that contains a secret.
        """
        effect = effect or (Effect.READ if method == "GET" else Effect.WRITE)
        call = _Call(method, _target(path, query), what or f"{method} {path}", effect, dict(headers or {}), body)
        call.max_unknown_attempts = max_unknown_attempts
        if json is not None:
            call.body = encode_json(json)
            call.headers.setdefault("Content-Type", "application/json")

        def attempt(address: Address, limit: float) -> Response:
            response = self._exchange(call, address, limit)
            if self._adopts_clock(call, response):
                response = self._exchange(call, address, limit)
            if 200 <= response.status < 300 or response.status in accept:
                return response
            raise _failure(response)

        return self._with_failover(call, attempt, timeout or self.timeout, attempt_timeout or self.attempt_timeout)

    def stream(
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

        def attempt(address: Address, limit: float) -> EventStream:
            deadline = time.monotonic() + limit
            raw = self._send(call, address, limit)
            if raw.status != 200:
                raise _failure(self._read(call, address, raw, deadline))
            if not raw.headers.get("Content-Type", "").startswith("text/event-stream"):
                raw.close()
                raise BadResponse(f"{call.what}: the response is not an event stream; is this the right URL?")
            _set_read_timeout(raw, silence)
            _issue_warnings(call, raw)
            return EventStream(raw, call.what, self._max_bytes, lambda: self.servers.note_failure(address))

        return self._with_failover(call, attempt, timeout or self.timeout, self.attempt_timeout)

    def _with_failover(
        self, call: _Call, attempt: Callable[[Address, float], T], timeout: float, attempt_timeout: float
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
                    return attempt(address, min(attempt_timeout, max(left, MIN_ATTEMPT_SEC)))
                except _Failure as failure:
                    failures[address] = error = failure.error
                    if failure.may_have_effect and call.effect is not Effect.READ:
                        message = f"{error}; the change may or may not take effect"
                        earlier = call.unknown.body if call.unknown else None
                        call.unknown = OutcomeUnknown(message, failure.body or earlier)
                        call.unknown_attempts += 1
                    has_response |= failure.body is not None and not failure.is_pending
                    can_recover = isinstance(error, Unavailable | TlsError)
                    if can_recover:
                        self.servers.note_failure(address, is_silent=failure.is_pending)
                    is_final = not can_recover or not call.may_repeat_after(failure)
                if is_final:
                    # A rejection says nothing about an earlier attempt.
                    raise call.unknown or error
            outages = [error for error in failures.values() if isinstance(error, Unavailable)]
            if not outages:
                raise call.unknown or TlsError("; ".join(map(str, failures.values())))
            retry_after = min(error.retry_after or 0 for error in outages)
            pause = max(next(backoff), retry_after)
            if time.monotonic() + pause + MIN_ATTEMPT_SEC > deadline:
                message = "; ".join(dict.fromkeys(map(str, failures.values())))
                raise call.unknown or Unavailable(message, retry_after or None)
            time.sleep(pause)

    def _exchange(self, call: _Call, address: Address, limit: float) -> Response:
        if call.effect.has_id:
            if call.unknown is None:
                # Nothing has happened yet, and the store can vouch for a fresh id longer than for an old one.
                call.headers |= {"Request-Id": self._ids.new(), "Request-Attempt": "1"}
                call.id_made_at = time.monotonic()
            else:
                call.headers["Request-Attempt"] = str(int(call.headers["Request-Attempt"]) + 1)
        deadline = time.monotonic() + limit
        raw = self._send(call, address, limit)
        response = self._read(call, address, raw, deadline)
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

    def _send(self, call: _Call, address: Address, limit: float) -> BaseHTTPResponse:
        key = address.key or self._key
        connect = min(limit, CONNECT_TIMEOUT_SEC) if len(self.servers.addresses) > 1 else limit
        try:
            return self.servers.pool(address).urlopen(
                call.method,
                address.path + call.target,
                body=call.body,
                headers=call.headers | ({"Authorization": f"Bearer {key}"} if key else {}),
                # urllib3 applies the connect timeout to sending too.
                timeout=Timeout(total=limit, connect=limit if len(call.body or b"") > CHUNK_BYTES else connect),
                retries=False,
                redirect=False,
                preload_content=False,
            )
        except (NotConnected, HTTPError, OSError) as error:
            raise _broken(call, address, error) from None

    def _read(self, call: _Call, address: Address, raw: BaseHTTPResponse, deadline: float) -> Response:
        data = bytearray()
        try:
            while True:
                _set_read_timeout(raw, max(deadline - time.monotonic(), MIN_ATTEMPT_SEC))
                if not (chunk := raw.read1(CHUNK_BYTES)):
                    break
                data += chunk
                if len(data) > self._max_bytes:
                    message = f"{call.what}: the response is larger than max_response_bytes ({self._max_bytes})"
                    raise _Failure(BadResponse(message), may_have_effect=True)
                if time.monotonic() > deadline and not raw.closed:
                    raise TimeoutError("timed out")
        except BaseException as error:
            raw.close()
            if isinstance(error, HTTPError | OSError):
                raise _broken(call, address, error) from None
            raise
        finally:
            raw.release_conn()
        return Response(call.what, call.effect is not Effect.READ, raw.status, raw.headers, bytes(data))


def _target(path: str, query: Query | None) -> str:
    pairs = [
        (name, str(value).lower() if isinstance(value, bool) else value)
        for name, value in (query or {}).items()
        if value is not None
    ]
    return f"{path}?{urlencode(pairs, quote_via=quote)}" if pairs else path


def _set_read_timeout(raw: BaseHTTPResponse, timeout: float) -> None:
    if sock := getattr(raw.connection, "sock", None):
        sock.settimeout(timeout)


def _issue_warnings(call: _Call, raw: BaseHTTPResponse) -> None:
    for text in raw.headers.getlist("X-Warning"):
        warn(f"{call.what}: {text}")


def _failure(response: Response) -> _Failure:
    """The meaning of an error status."""
    body = response.error_body()
    if response.status < 500 and response.status != 429:
        return _Failure(response.rejection())
    if response.status not in (429, 502, 503, 504):
        return _Failure(BadResponse(response.describe()), True, body)
    # Only this system's own 503 promises that nothing changed; a proxy may send one after forwarding the request.
    is_final = response.status == 429 or (response.status == 503 and "detail" in body)
    error = Unavailable(response.describe(), response.retry_after())
    return _Failure(error, not is_final or "outcome" in body, body, is_pending=not is_final)


def _broken(call: _Call, address: Address, error: BaseException) -> _Failure:
    """The meaning of a failed connection. Only the innermost error is quoted, because urllib3's own contain the URL."""
    was_sent = not isinstance(error, NotConnected)
    while inner := error.__cause__ or next((arg for arg in error.args if isinstance(arg, BaseException)), None):
        error = inner
    reason = printable(str(error)) if isinstance(error, OSError) else type(error).__name__
    message = f"{call.what} at {address}: {reason}"
    if isinstance(error, ssl.SSLError) and not isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError):
        # With TLS 1.3, the server's verdict on the client's certificate arrives after the request has left.
        is_handshake = not was_sent or any(word in str(error) for word in ("CERTIFICATE", "UNKNOWN_CA"))
        if is_handshake:
            return _Failure(TlsError(message))
    has_ended = isinstance(error, ConnectionError | IncompleteRead | ssl.SSLEOFError | ssl.SSLZeroReturnError)
    return _Failure(Unavailable(message), was_sent, is_pending=not has_ended)
