"""Checks of arguments and responses that the KV's operations share."""

import math
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, TypeVar

from .._response import Response
from .._settings import seconds
from .._transport import Query, Transport, encode_json
from ..errors import FenceRejected

T = TypeVar("T")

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


async def slow_page(transport: Transport, method: str, path: str, query: Query, *fields: str) -> dict[str, Any]:
    """One step of a count or a delete by prefix."""
    timeout, attempt_timeout = transport.timeout + PAGE_WORK_SEC, transport.attempt_timeout + PAGE_WORK_SEC
    response = await transport.request(method, path, query=query, timeout=timeout, attempt_timeout=attempt_timeout)
    return body_of(response, "next", *fields)


class Items(AsyncIterator[T]):
    """The items of all pages, or the first `limit`. Even a short page may have a successor."""

    def __init__(
        self,
        read_page: Callable[[Query], Awaitable[Response]],
        query: Query,
        decode: Callable[[Any], T],
        limit: int | None = None,
    ) -> None:
        self._read_page = read_page
        self._query: Query | None = query
        self._decode = decode
        self._left = math.inf if limit is None else limit
        self._page: deque[Any] = deque()

    async def __anext__(self) -> T:
        while not self._page:
            if self._query is None or self._left <= 0:
                raise StopAsyncIteration
            response = await self._read_page({**self._query, "limit": min(self._left, MAX_PAGE_ITEMS)})
            body = body_of(response, "items", "next")
            self._page.extend(body["items"])
            self._left -= len(self._page)
            self._query = None if body["next"] is None else {**self._query, "after": body["next"]}
        return self._decode(self._page.popleft())
