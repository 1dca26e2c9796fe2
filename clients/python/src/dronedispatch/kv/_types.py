"""What reads and watches return."""

from dataclasses import dataclass
from typing import Any

from ..models import kv as models


@dataclass(frozen=True)
class Entry:
    """A key that exists. A `value` of None is a stored null."""

    key: str
    value: Any
    version: str


@dataclass(frozen=True)
class Change:
    """A key was written, or it was `deleted` or has expired. With `conflated`, earlier values may have been skipped."""

    key: str
    value: Any
    version: str
    deleted: bool
    conflated: bool = False


@dataclass(frozen=True)
class Gap:
    """Changes may have been missed. Read again what you need; the watch continues."""

    reason: str


@dataclass(frozen=True)
class Holder:
    """Who holds a lock, or leads an election. `expires_in` is in seconds, and `expires_at` in Unix seconds."""

    name: str
    owner: str | None
    fence: int
    expires_at: float
    expires_in: float


@dataclass(frozen=True)
class LockChange:
    """A lock was acquired or renewed, or, if it is not `held`, released or has expired. A renewal keeps the `fence`."""

    name: str
    held: bool
    owner: str | None
    fence: int | None
    expires_at: float | None
    version: str
    conflated: bool = False


def entry_of(item: dict[str, Any]) -> Entry:
    return Entry(item["key"], item["value"], item["version"])


def change_of(data: models.WatchChange) -> Change:
    return Change(data["key"], data["value"], data["version"], data["deleted"], data.get("conflated", False))


def holder_of(status: dict[str, Any]) -> Holder:
    return Holder(status["name"], status.get("owner"), status["fence"], status["expires_at"], status["expires_in_sec"])


def lock_change_of(data: dict[str, Any]) -> LockChange:
    owner, fence, expires_at = data.get("owner"), data.get("fence"), data.get("expires_at")
    return LockChange(data["name"], data["held"], owner, fence, expires_at, data["version"], "conflated" in data)
