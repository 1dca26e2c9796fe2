"""Checks of arguments and responses that the KV's operations share."""

from collections.abc import Iterator
from typing import Any

from .._response import Response
from .._settings import seconds
from .._transport import Query, Transport, encode_json
from ..errors import FenceRejected

# The store's limits.
MAX_TTL_SEC = 315_360_000
MAX_PAGE_ITEMS = 1000
# kvfront works on a page for up to 3 s, and then finishes the operations that it has begun.
PAGE_WORK_SEC = 7.0


def text(name: str, value: str) -> str:
    # None would vanish from the query, and widen the request to all keys.
    if not isinstance(value, str):
        raise TypeError(f"{name}: got {value!r}; expected a str")
    return value


def checked_value(key: str, value: Any) -> Any:
    try:
        encode_json(value)
    except (ValueError, TypeError) as error:
        kind = TypeError if isinstance(error, TypeError) else ValueError
        raise kind(f"value of {key!r}: {error}; expected what JSON can express") from None
    return value


def write_options(ttl: float | None, fence: int | None) -> dict[str, Any]:
    options: dict[str, Any] = {} if fence is None else {"fence": integer("fence", fence)}
    if ttl is not None:
        options["ttl_sec"] = seconds("ttl", ttl, most=MAX_TTL_SEC)
    return options


def integer(name: str, value: int) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name}: got {value!r}; expected an int")
    return value


def body_of(response: Response, *fields: str) -> dict[str, Any]:
    """The body, which must be an object with `fields`."""
    body = response.json()
    if not isinstance(body, dict) or not all(field in body for field in fields):
        raise response.unexpected(f"lacks the fields {', '.join(fields)}")
    return body


def write_result(response: Response, key: str) -> dict[str, Any]:
    """The body of a write's response, unless its fence was too low."""
    body = body_of(response, "ok")
    if (seen := body.get("fence_seen")) is not None:
        raise FenceRejected(f"{key!r} was not changed: it has seen the higher fence {seen}", key, seen)
    return body


def slow_page(transport: Transport, method: str, path: str, query: Query, *fields: str) -> dict[str, Any]:
    """One step of a count or a delete by prefix."""
    timeout, attempt_timeout = transport.timeout + PAGE_WORK_SEC, transport.attempt_timeout + PAGE_WORK_SEC
    response = transport.request(method, path, query=query, timeout=timeout, attempt_timeout=attempt_timeout)
    return body_of(response, "next", *fields)


def items(transport: Transport, path: str, query: Query, limit: int | None = None) -> Iterator[dict[str, Any]]:
    """The items of all pages, or the first `limit`. Even a short page may have a successor."""
    while limit is None or limit > 0:
        size = min(limit or MAX_PAGE_ITEMS, MAX_PAGE_ITEMS)
        body = body_of(transport.request("GET", path, query={**query, "limit": size}), "items", "next")
        yield from body["items"]
        if body["next"] is None:
            return
        query = {**query, "after": body["next"]}
        if limit is not None:
            limit -= len(body["items"])
