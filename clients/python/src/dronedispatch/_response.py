"""A complete response, and what its status and warnings mean."""

import inspect
import json
import warnings
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from .errors import BadResponse, Conflict, Forbidden, NotFound, OutcomeUnknown, Rejected, ServerWarning, Unauthorized

# The longest part of a server's text that an error or warning quotes, in characters.
MAX_DETAIL_CHARS = 1000

_REJECTIONS = {401: Unauthorized, 403: Forbidden, 404: NotFound, 409: Conflict, 412: Conflict}


@dataclass(frozen=True)
class Response:
    """`what` names the request in errors. Header names are case-insensitive."""

    what: str
    is_write: bool
    status: int
    headers: Mapping[str, str] = field(repr=False)
    data: bytes = field(repr=False)

    def json(self) -> Any:
        """The parsed body, or None if it is empty."""
        try:
            return json.loads(self.data) if self.data else None
        except ValueError:
            raise self.unexpected("is not JSON") from None

    def unexpected(self, problem: str) -> BadResponse | OutcomeUnknown:
        """The error for a response that cannot be understood."""
        message = f"{self.what}: the response ({self.status}) {problem}; is this the right URL?"
        return OutcomeUnknown(message) if self.is_write else BadResponse(message)

    def error_body(self) -> dict[str, Any]:
        """The body if it is a JSON object, else an empty one."""
        try:
            body = json.loads(self.data)
        except ValueError:
            return {}
        return body if isinstance(body, dict) else {}

    def describe(self) -> str:
        """The request, the status and the server's explanation. A proxy's page is left out: it may quote secrets."""
        detail = self.error_body().get("detail", "")
        if 300 <= self.status < 400:
            detail = "redirects are not followed; use the server's own URL"
        return f"{self.what}: {self.status} {printable(str(detail))}".rstrip()

    def retry_after(self) -> float | None:
        text = self.headers.get("Retry-After", "")
        return float(text) if text.isdecimal() else None

    def rejection(self) -> Rejected:
        return rejection(self.describe(), self.status, self.error_body())


def rejection(message: str, status: int, body: Mapping[str, Any]) -> Rejected:
    return _REJECTIONS.get(status, Rejected)(message, status, body)


def printable(text: str) -> str:
    """`text` shortened, and with control characters escaped, so that it is safe in logs and terminals."""
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text[:MAX_DETAIL_CHARS])


def warn(text: str) -> None:
    """Issues a `ServerWarning` at the first caller outside this package."""
    level, frame = 1, inspect.currentframe()
    while frame and frame.f_globals.get("__name__", "").partition(".")[0] == __package__:
        level, frame = level + 1, frame.f_back
    warnings.warn(printable(text), ServerWarning, stacklevel=level)
