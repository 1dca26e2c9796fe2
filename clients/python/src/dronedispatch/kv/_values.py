"""Reading and writing keys, and reading locks."""

import copy
import enum
import time
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from .._addressee import KVFRONT
from .._client import BaseClient
from .._response import printable
from .._settings import Address
from .._transport import Effect, Transport, pauses, segment
from ..errors import BatchFailed, Contended, Error, OutcomeUnknown
from ..models import kv as models
from . import _wire
from ._types import Entry, Holder, entry_of, holder_of

T = TypeVar("T")

# Tells a missing key from a missing route, which is a 404 too.
KEY_NOT_FOUND = "Key not found"
# An update that lost a race pauses for this share of the usual pause: the winner needs only milliseconds.
UPDATE_PAUSE_SHARE = 0.05


class _Omitted(enum.Enum):
    OMITTED = enum.auto()


class KvSettings(BaseClient):
    """The defaults of both KV clients."""

    _ADDRESSEE = KVFRONT
    _URL_VARIABLES = ("KVFRONT_URL", "KV_URL")
    _PORT_OFFSET = 1000
    _TIMEOUT_SEC = 10.0
    # Longer than kvfront's own 2 s, so that its exact response arrives before the client has to guess.
    _ATTEMPT_TIMEOUT_SEC = 3.0

    def _check_addresses(self, addresses: Sequence[Address]) -> None:
        # kvfront would take the rest of every path for a key: `put("a", …)` would write `kv/a`.
        for address in addresses:
            if address.path == "/kv":
                raise ValueError(f"urls: got {address}; expected kvfront's address without /kv")


class Values:
    """The operations that need no background work. `AsyncKV` inherits them, and `KV` runs them to their end."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    async def get(self, key: str, default: Any = None) -> Any:
        """The value, or `default` if the key is missing."""
        entry = await self.entry(key)
        return default if entry is None else entry.value

    async def entry(self, key: str) -> Entry | None:
        """The value with its version, or None if the key is missing."""
        response = await self._transport.request("GET", f"/kv/{segment('key', key)}", accept=(404,))
        if response.status != 404:
            return entry_of(_wire.body_of(response, "key", "value", "version"))
        if response.error_body().get("detail") != KEY_NOT_FOUND:
            raise response.rejection()
        return None

    async def put(self, key: str, value: Any, *, ttl: float | None = None, fence: int | None = None) -> str:
        """Writes any JSON value, and returns its version. The key expires after `ttl` seconds, or else never.

        Like every write with a `fence`, it raises `FenceRejected` if the key has seen a higher one.
        """
        path = f"/kv/{segment('key', key)}"
        body = {"value": _wire.checked_value(key, value), **_wire.write_options(ttl, fence)}
        response = await self._transport.request("PUT", path, json=body, effect=Effect.IDENTIFIED)
        return str(_wire.write_result(response, key)["version"])

    async def delete(self, key: str, *, version: str | _Omitted = _Omitted.OMITTED, fence: int | None = None) -> bool:
        """Deletes the key, which may be missing. With a `version`, returns False if the key does not have it."""
        # None is rejected: it is what a failed `cas` returns, and must not turn into an unconditional delete.
        expected = None if version is _Omitted.OMITTED else _wire.text("version", version)
        query = {"version": expected, **_wire.write_options(None, fence)}
        effect = Effect.IDENTIFIED if expected is None else Effect.GUARDED
        response = await self._transport.request("DELETE", f"/kv/{segment('key', key)}", query=query, effect=effect)
        return bool(_wire.write_result(response, key)["ok"])

    async def cas(
        self,
        key: str,
        new: Any,
        *,
        version: str | _Omitted | None = _Omitted.OMITTED,
        old: Any = _Omitted.OMITTED,
        ttl: float | None = None,
        fence: int | None = None,
    ) -> str | None:
        """Writes `new` if the key has `version` (None: is missing), or the value `old` (None: is missing or null).

        Returns the new version, or None if the condition failed.
        """
        if (version is _Omitted.OMITTED) == (old is _Omitted.OMITTED):
            raise TypeError("cas: expected exactly one of version= and old=; version=None creates a missing key")
        body = {"key": _wire.text("key", key), "new": _wire.checked_value(key, new), **_wire.write_options(ttl, fence)}
        body |= {"version": version} if old is _Omitted.OMITTED else {"old": _wire.checked_value(key, old)}
        # A value or an absence can return, but a version cannot.
        effect = Effect.GUARDED if isinstance(version, str) else Effect.IDENTIFIED
        result = _wire.write_result(await self._transport.request("POST", "/kv/cas", json=body, effect=effect), key)
        return str(result["version"]) if result["ok"] else None

    async def update(
        self,
        key: str,
        change: Callable[[Any], T],
        *,
        default: Any = None,
        ttl: float | None = None,
        fence: int | None = None,
    ) -> T:
        """Atomically replaces the value by `change(value)`, and returns that. A missing key counts as `default`.

        `change` is called again whenever another writer was faster, so it should have no side effects. Raises
        `Contended` if that goes on for the client's `timeout`.
        """
        deadline, backoff = time.monotonic() + self._transport.timeout, pauses()
        while True:
            entry = await self.entry(key)
            # `change` may modify its argument.
            new = change(entry.value if entry else copy.deepcopy(default))
            if await self.cas(key, new, version=entry.version if entry else None, ttl=ttl, fence=fence):
                return new
            if time.monotonic() > deadline:
                raise Contended(f"{key!r} was not updated: others were faster for {self._transport.timeout:g} s")
            await self._transport.runtime.sleep(next(backoff) * UPDATE_PAUSE_SHARE)

    async def incr(self, key: str, by: int = 1, *, ttl: float | None = None, fence: int | None = None) -> int:
        """Atomically adds `by`, and returns the sum. A missing key counts as 0, and only then does `ttl` apply.

        Raises `Conflict` if the value is not an integer, or the sum does not fit into 64 signed bits.
        """
        body = {"key": _wire.text("key", key), "by": _wire.integer("by", by), **_wire.write_options(ttl, fence)}
        response = await self._transport.request("POST", "/kv/incr", json=body, effect=Effect.COUNTED)
        return int(_wire.write_result(response, key)["value"])

    def scan(
        self, prefix: str = "", *, after: str | None = None, reverse: bool = False, limit: int | None = None
    ) -> AsyncIterator[Entry]:
        """The keys that start with `prefix`, in byte order. Pages are read as needed, so it is not a snapshot."""
        if limit is not None and _wire.integer("limit", limit) < 0:
            raise ValueError(f"limit: got {limit}; expected 0 or more")
        query = {"prefix": _wire.text("prefix", prefix), "after": after, "reverse": reverse or None}
        return _wire.Items(lambda page: self._transport.request("GET", "/kv", query=page), query, entry_of, limit)

    async def count(self, prefix: str = "") -> int:
        """The number of keys that start with `prefix`. It is not a snapshot."""
        total, query = 0, {"prefix": _wire.text("prefix", prefix)}
        while True:
            page = await _wire.slow_page(self._transport, "GET", "/count", query, "count", "complete")
            total += int(page["count"])
            if page["complete"]:
                return total
            query["after"] = page["next"]

    async def delete_prefix(self, prefix: str) -> int:
        """Deletes the keys that start with `prefix`, one by one, and returns their number.

        If it is interrupted, it raises `OutcomeUnknown`, whose `body["deleted"]` counts the keys known to be deleted.
        """
        if not _wire.text("prefix", prefix):
            raise ValueError("prefix: got ''; expected at least one character, so that not all keys are deleted")
        total, query = 0, {"prefix": prefix}
        while True:
            try:
                page = await _wire.slow_page(self._transport, "DELETE", "/kv", query, "deleted", "complete")
            except Error as error:
                if isinstance(error, OutcomeUnknown):
                    total += error.body.get("deleted", 0)
                elif not total:
                    raise
                message = f"at least {total} keys with the prefix {prefix!r} were deleted, and others may remain"
                raise OutcomeUnknown(f"{message}: {error}", {"deleted": total}) from error
            total += int(page["deleted"])
            if page["complete"]:
                return total
            query["after"] = page["next"]

    async def batch(
        self, operations: Iterable[models.Operation | Mapping[str, Any]], *, ordered: bool = False
    ) -> list[dict[str, Any]]:
        """Runs operations such as `{"op": "put", "key": "a", "value": 1}` in one request. It is not a transaction.

        Returns the HTTP API's result for each. A missing key (`status` 404), a failed condition (`ok` false) and an
        operation that `ordered` skipped (424) are results. Any other failure, including a fence that is too low,
        raises `BatchFailed` with all `results`, or `OutcomeUnknown` with them in `body["results"]`.
        """
        ops = [dict(operation) for operation in operations]
        if not ops:
            return []
        response = await self._transport.request(
            "POST",
            "/kv/batch",
            json={"ops": ops, "ordered": ordered},
            effect=Effect.READ if all(op.get("op") == "get" for op in ops) else Effect.WRITE,
            timeout=self._transport.timeout + _wire.PAGE_WORK_SEC,
            attempt_timeout=self._transport.attempt_timeout + _wire.PAGE_WORK_SEC,
        )
        results: list[dict[str, Any]] = _wire.body_of(response, "results")["results"]
        failed = [
            at for at, each in enumerate(results) if each["status"] not in (200, 404, 424) or "fence_seen" in each
        ]
        if not failed:
            return results
        detail = printable(results[failed[0]].get("detail", "the key has seen a higher fence"))
        message = f"{len(failed)} of {len(ops)} operations failed, first the one at index {failed[0]}: {detail}"
        if any("outcome" in result for result in results):
            raise OutcomeUnknown(message, {"results": results})
        raise BatchFailed(message, results)

    async def holder(self, name: str) -> Holder | None:
        """Who holds the lock, or None if it is free."""
        response = await self._transport.request("GET", f"/lock/{segment('name', name)}")
        status = _wire.body_of(response, "held")
        return holder_of(status) if status["held"] else None

    async def leader(self, name: str) -> Holder | None:
        """The leader, or None if there is none."""
        return await self.holder(name)

    async def locks(self, prefix: str = "") -> list[Holder]:
        """The held locks whose names start with `prefix`, in byte order."""
        holders = _wire.Items(
            lambda page: self._transport.request("GET", "/locks", query=page),
            {"prefix": _wire.text("prefix", prefix)},
            holder_of,
        )
        return [holder async for holder in holders]
