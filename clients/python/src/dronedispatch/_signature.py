"""The receiver's side of webhooks: signatures as the Standard Webhooks specification defines them."""

import base64
import hmac
import json
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Protocol

from ._settings import seconds
from .errors import InvalidSignature

# How far a message's timestamp may be from this machine's clock. It limits the replay of a recorded request.
TOLERANCE_SEC = 300.0


class Headers(Protocol):
    """A dict, or the headers of `http.server`, Flask, Django, Starlette and others."""

    def items(self) -> Iterable[tuple[str, Any]]: ...


@dataclass(frozen=True)
class ReceivedWebhook:
    """A genuine message. It can arrive more than once, always with the same `id`. `timestamp` is in Unix seconds."""

    id: str
    timestamp: int
    body: bytes

    def json(self) -> Any:
        """The parsed body: `type`, `data` and more, unless the destination has a template."""
        return json.loads(self.body)


def verify_webhook(secret: str, headers: Headers, body: bytes, *, tolerance: float = TOLERANCE_SEC) -> ReceivedWebhook:
    """Checks a received webhook or callback, and raises `InvalidSignature` unless it is genuine and recent.

    Args:
        secret: The destination's secret, `whsec_…`.
        headers: The request's headers, in any case.
        body: The request's body exactly as it arrived. JSON that was parsed and written again does not match.
        tolerance: Seconds by which the time of sending may differ from this machine's clock.
    """
    key = _key(secret)
    seconds("tolerance", tolerance, least=0)
    if not isinstance(body, bytes | bytearray):
        raise TypeError(f"body: got a {type(body).__name__}; expected the bytes of the request")
    values = {name.lower(): str(value) for name, value in headers.items()}
    message_id = _header(values, "webhook-id", r"[!-~]+", "an id")
    timestamp = _header(values, "webhook-timestamp", r"[0-9]{1,12}", "Unix seconds")
    signatures = _header(values, "webhook-signature", r"[ -~]+", "signatures")
    digest = hmac.digest(key, f"{message_id}.{timestamp}.".encode() + body, "sha256")
    expected = "v1," + base64.b64encode(digest).decode()
    # There are several while an old secret still signs beside a new one.
    if not any(hmac.compare_digest(expected, signature) for signature in signatures.split()):
        raise InvalidSignature("webhook-signature: no signature matches this secret and body")
    distance = abs(time.time() - int(timestamp))
    if distance > tolerance:
        raise InvalidSignature(f"webhook-timestamp: {distance:.0f} s from now; expected at most {tolerance:g} s")
    return ReceivedWebhook(message_id, int(timestamp), bytes(body))


def _key(secret: str) -> bytes:
    try:
        key = base64.b64decode(secret.strip().removeprefix("whsec_"), validate=True)
    except ValueError:
        key = b""
    # Anybody could sign with an empty key.
    if not key:
        raise ValueError("secret: expected whsec_ followed by base64, as the registration returned it")
    return key


def _header(values: dict[str, str], name: str, pattern: str, meaning: str) -> str:
    value = values.get(name, "")
    if not re.fullmatch(pattern, value):
        raise InvalidSignature(f"{name}: the header is missing or malformed; expected {meaning}")
    return value
