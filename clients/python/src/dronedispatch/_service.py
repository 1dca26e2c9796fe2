"""What the clients for orders, webhooks and workflows share: JSON calls, idempotency keys, paging and polling."""

import itertools
import re
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from typing import Any

from ._client import Client
from ._response import Response
from ._settings import seconds
from ._threads import complete
from ._transport import Effect, Query, pauses
from .errors import NotFound, OutcomeUnknown, Unavailable, WaitTimeout

# Items per request when a list is read without a limit. All lists accept this many.
PAGE_ITEMS = 100
# The servers' limit.
MAX_IDEMPOTENCY_KEY_BYTES = 255
# The default for waiting until an order or workflow ends.
WAIT_SEC = 600.0
# The least time that one poll gets, so that even `timeout=0` reads the state once.
MIN_POLL_SEC = 2.0


class Service(Client):
    """A client of an API behind lb."""

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Query | None = None,
        json: object = None,
        headers: Mapping[str, str] | None = None,
        idempotent: bool = False,
    ) -> Any:
        """Calls any route, with the failover and the errors of the other methods.

        Args:
            method: The HTTP method.
            path: The whole path, percent-encoded, such as `/api/v1/event-types`.
            query: Its parameters. Those that are None are left out.
            json: The body.
            headers: Further headers.
            idempotent: Whether the change may be sent again after an attempt with an unknown outcome.

        Returns:
            The parsed body if it is JSON, None if it is empty, and otherwise its bytes.
        """
        if not re.fullmatch(r"/[^?#\s]*", path):
            raise ValueError(f"path: got {path!r}; expected a percent-encoded path that starts with /, without a query")
        method = method.upper()
        effect = Effect.IDEMPOTENT if idempotent else Effect.WRITE
        if method in ("GET", "HEAD", "OPTIONS"):
            effect = Effect.READ
        response = complete(
            self._transport.request(method, path, query=query, json=json, headers=headers, effect=effect)
        )
        is_json = response.headers.get("Content-Type", "").startswith("application/json")
        return response.json() if is_json else response.data or None

    def _get(self, path: str, query: Query | None = None, timeout: float | None = None) -> Any:
        return json_object(complete(self._transport.request("GET", path, query=query, timeout=timeout)))

    def _get_record(self, path: str, id_field: str) -> Any:
        """One record, where a word in the place of its id, such as `list`, would name another route."""
        record = self._get(path)
        if id_field not in record:
            raise NotFound(f"GET {path}: no record has this {id_field}", 404)
        return record

    def _change(self, method: str, path: str, json: object = None, effect: Effect = Effect.WRITE) -> Any:
        return json_object(complete(self._transport.request(method, path, json=json, effect=effect)))

    def _post_once(self, path: str, json: object, idempotency_key: str | None) -> Any:
        """A POST that takes effect once, however often it is sent."""
        key = str(uuid.uuid4()) if idempotency_key is None else _checked_key(idempotency_key)
        # The HTTP library writes headers as Latin-1, and the servers read UTF-8.
        headers = {"Idempotency-Key": key.encode().decode("latin-1")}
        try:
            response = complete(
                self._transport.request("POST", path, json=json, headers=headers, effect=Effect.IDEMPOTENT)
            )
            return json_object(response)
        except OutcomeUnknown as error:
            raise with_key(error, "idempotency_key", key) from None

    def _items(
        self, path: str, query: Query, limit: int | None, *, field: str = "items", cursor: str = "after"
    ) -> Iterator[Any]:
        """Up to `limit` items of a list whose pages have `next`. Pages are read as they are needed."""
        if limit is not None and (not isinstance(limit, int) or limit < 0):
            raise ValueError(f"limit: got {limit!r}; expected None or a whole number from 0")
        size = min(limit or PAGE_ITEMS, PAGE_ITEMS)

        def all_items() -> Iterator[Any]:
            position = None
            while True:
                page = self._get(path, {**query, "limit": size, cursor: position})
                yield from page[field]
                if (position := page["next"]) is None:
                    return

        return itertools.islice(all_items(), limit)

    def _poll(self, path: str, has_ended: Callable[[Any], bool], timeout: float) -> Iterator[Any]:
        """The states of a resource, up to the first in which it has ended. An outage only delays them."""
        deadline = time.monotonic() + seconds("timeout", timeout, least=0)
        state, backoff = None, pauses()
        while True:
            left = max(deadline - time.monotonic(), MIN_POLL_SEC)
            outage = None
            try:
                state = self._get(path, timeout=min(left, self._transport.timeout))
            except Unavailable as error:
                outage = error
            else:
                yield state
                if has_ended(state):
                    return
            left = deadline - time.monotonic()
            if left <= 0:
                seen = outage or f"its status is {state and state['status']!r}"
                raise WaitTimeout(f"GET {path}: no end within {timeout:g} s; {seen}", state) from outage
            time.sleep(min(max(next(backoff), (outage and outage.retry_after) or 0), left))


def json_object(response: Response) -> Any:
    """The body, which is an object in every route that has a method of its own."""
    body = response.json()
    if not isinstance(body, dict):
        raise response.unexpected("is not a JSON object")
    return body


def with_key(error: OutcomeUnknown, argument: str, key: str) -> OutcomeUnknown:
    """The same error, with the key that makes it safe to repeat the call."""
    keyed = OutcomeUnknown(f"{error}; to find out, repeat the call with {argument}={key!r}", error.body)
    keyed.idempotency_key = key
    return keyed


def given(**fields: object) -> dict[str, object]:
    """The fields that are not None."""
    return {name: value for name, value in fields.items() if value is not None}


def with_zone(name: str, moment: datetime) -> datetime:
    """Rejects a time without a zone, which would depend on this machine's settings."""
    if moment.utcoffset() is None:
        raise ValueError(f"{name}: got {moment.isoformat()}; expected a datetime with a time zone")
    return moment


def _checked_key(key: str) -> str:
    if not isinstance(key, str):
        raise TypeError(f"idempotency_key: got {key!r}; expected a str")
    # HTTP drops spaces around a header's value, which would make different keys equal.
    if not key.isprintable() or key != key.strip() or not 1 <= len(key.encode()) <= MAX_IDEMPOTENCY_KEY_BYTES:
        expected = f"1 to {MAX_IDEMPOTENCY_KEY_BYTES} bytes of printable text, without spaces at its ends"
        raise ValueError(f"idempotency_key: got {key[:MAX_IDEMPOTENCY_KEY_BYTES]!r}; expected {expected}")
    return key
