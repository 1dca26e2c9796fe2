"""The package's exceptions and its warning. No message contains an API key or a lock's token."""

from collections.abc import Mapping, Sequence
from typing import Any


class Error(Exception):
    """The base of all errors of this package. An invalid argument raises `ValueError` or `TypeError` instead."""


class OutcomeUnknown(Error):
    """The change may have taken effect, or may still do so. Treat it as neither a success nor a failure.

    `body` is the server's error body, if there was one. If `idempotency_key` is set, the call can be repeated with it.
    """

    idempotency_key: str | None = None

    def __init__(self, message: str, body: Mapping[str, Any] | None = None) -> None:
        super().__init__(message)
        self.body: Mapping[str, Any] = body or {}


class Unavailable(Error):
    """No server could serve the request in time. Nothing changed, so it can be repeated.

    `retry_after` is the server's `Retry-After` in seconds, if it sent one.
    """

    def __init__(self, message: str, retry_after: float | None = None) -> None:
        super().__init__(message)
        self.retry_after = retry_after


class TlsError(Error):
    """The TLS handshake failed, for example because a certificate is not trusted. Nothing changed."""


class BadResponse(Error):
    """The response to a read was too large, a server fault (500), or not what this API returns."""


class Rejected(Error):
    """The server rejected the request with a 3xx or 4xx `status`. Nothing changed.

    `body` is the error body, `detail` its explanation, and `field` the field at fault, if it names one.
    """

    def __init__(self, message: str, status: int = 400, body: Mapping[str, Any] | None = None) -> None:
        super().__init__(message)
        self.status = status
        self.body: Mapping[str, Any] = body or {}
        self.detail = str(self.body.get("detail", message))
        details = self.body.get("details")
        field = self.body.get("field", details.get("field") if isinstance(details, dict) else None)
        self.field = field if isinstance(field, str) else None


class Unauthorized(Rejected):
    """401: the API key is missing, invalid, expired or revoked."""


class Forbidden(Rejected):
    """403: the API key lacks a role."""


class NotFound(Rejected):
    """404: no such resource, or the server does not have this route."""


class Conflict(Rejected):
    """409 or 412: the request conflicts with the current state."""


class WrongServer(Rejected):
    """The URL leads to another service, such as a kvstore instead of a kvfront. Nothing changed.

    If the client has been served before, the error is also an `Unavailable`.
    """


class FenceRejected(Error):
    """The write changed nothing, because `key` has seen `fence_seen`, the higher fence of a later lock holder."""

    def __init__(self, message: str, key: str = "", fence_seen: int = 0) -> None:
        super().__init__(message)
        self.key = key
        self.fence_seen = fence_seen


class Contended(Error):
    """Other writers changed the key during every attempt of an `update`, until its timeout. Nothing changed."""


class BatchFailed(Error):
    """Some operations of a batch failed and changed nothing; others may have succeeded. See `results`."""

    def __init__(self, message: str, results: Sequence[Mapping[str, Any]] = ()) -> None:
        super().__init__(message)
        self.results = results


class NotAcquired(Error):
    """Somebody else still had the lock, leadership or key when the wait ended.

    `owner` is the owner of the lock, if it has one.
    """

    def __init__(self, message: str, owner: str | None = None) -> None:
        super().__init__(message)
        self.owner = owner


class Lost(Error):
    """A lock, leadership or registration ended before its holder released it."""


class WaitTimeout(Error):
    """An order or workflow had not ended when the wait did, and goes on. `last` is its last known state, or None."""

    def __init__(self, message: str, last: Mapping[str, Any] | None = None) -> None:
        super().__init__(message)
        self.last = last


class InvalidSignature(Error):
    """A received webhook is not genuine, or too old."""


class ServerWarning(UserWarning):
    """The server accepted a request with a warning, for example about a field that it ignored."""
