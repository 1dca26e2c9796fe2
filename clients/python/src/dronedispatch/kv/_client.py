"""The KV's client: coordination on top of the operations on values."""

import math
from typing import Any

from .._transport import segment
from . import _wire
from ._lock import Lock, acquire
from ._registration import Registration
from ._types import Change, Gap, Holder, LockChange, change_of, holder_of, lock_change_of
from ._values import Values
from ._watch import Feed, Watch, leaders, states

# How long a crashed process keeps its lock, leadership or registration.
DEFAULT_TTL_SEC = 15.0


class KV(Values):
    """The key-value store, through one or more kvfronts. Threads can share it. All durations are in seconds.

    The default URLs are `KVFRONT_URL`, else `KV_URL`, else those of `dronedispatch` on this machine.
    """

    def watch(self, prefix: str = "", *, after: str | None = None) -> Watch[Change | Gap]:
        """Every change of the keys that start with `prefix`, from this call on, or `after` an earlier `position`.

        After a reconnect, the last change of a key may be repeated.
        """
        feed = Feed(self._transport, "/watch", _wire.text("prefix", prefix), after)
        return Watch(feed, feed.events(change_of))

    def follow(self, prefix: str) -> Watch[dict[str, Any]]:
        """All keys that start with `prefix`, with their values: at once, and again whenever they differ.

        It handles gaps itself, and is quiet when a value is written again unchanged, as by a registration's renewal.
        No key ever goes back to an older value, but short-lived values may be skipped.
        """
        feed = Feed(self._transport, "/watch", _wire.text("prefix", prefix))
        return Watch(feed, states(self, prefix, feed, feed.events(change_of)))

    def lock(
        self, name: str, *, ttl: float = DEFAULT_TTL_SEC, wait: float = math.inf, owner: str | None = None
    ) -> Lock:
        """Acquires the lock, or raises `NotAcquired` after `wait`. Use it in a `with` block, or call `release`.

        Leaving the block raises `Lost` if the lock ended earlier. Others can see `owner`, by default `host:pid`.
        Locks are not reentrant, and waiters are not served in order.
        """
        return acquire(self._transport, name, owner, ttl, wait)

    def holder(self, name: str) -> Holder | None:
        """Who holds the lock, or None if it is free."""
        status = _wire.body_of(self._transport.request("GET", f"/lock/{segment('name', name)}"), "held")
        return holder_of(status) if status["held"] else None

    def locks(self, prefix: str = "") -> list[Holder]:
        """The held locks whose names start with `prefix`, in byte order."""
        items = _wire.items(self._transport, "/locks", {"prefix": _wire.text("prefix", prefix)})
        return [holder_of(item) for item in items]

    def watch_locks(self, prefix: str = "", *, after: str | None = None) -> Watch[LockChange | Gap]:
        """Like `watch`, for locks. A renewal is a change too."""
        feed = Feed(self._transport, "/locks/watch", _wire.text("prefix", prefix), after)
        return Watch(feed, feed.events(lock_change_of))

    def elect(
        self, name: str, owner: str | None = None, *, ttl: float = DEFAULT_TTL_SEC, wait: float = math.inf
    ) -> Lock:
        """Waits until this process is the leader. Observers see `owner`, for example the leader's address.

        An election is the lock `name`, as for `dronedispatch kv elect`.
        """
        return self.lock(name, ttl=ttl, wait=wait, owner=owner)

    def leader(self, name: str) -> Holder | None:
        """The leader, or None if there is none."""
        return self.holder(name)

    def follow_leader(self, name: str) -> Watch[Holder | None]:
        """The leader, or None: at once, and again whenever that changes. Very short terms may be skipped."""
        segment("name", name)
        feed = Feed(self._transport, "/locks/watch", name)
        return Watch(feed, leaders(name, lambda: self.holder(name), feed, feed.events(lock_change_of)))

    def register(
        self, key: str, value: Any, *, ttl: float = DEFAULT_TTL_SEC, wait: float | None = None
    ) -> Registration:
        """Creates `key`, and keeps it until the `with` block ends, or for `ttl` after this process dies.

        If the key exists, it waits for `wait`, by default just long enough for a crashed predecessor's registration
        to expire, and then raises `NotAcquired`.
        """
        registration = Registration(self._transport, key, value, ttl)
        registration._begin(wait)
        return registration
