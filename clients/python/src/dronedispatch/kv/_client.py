"""The KV's synchronous client."""

import functools
import math
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, Concatenate, ParamSpec, TypeVar

from .._client import Client
from .._threads import complete, iterate
from ._handles import Lock, Registration, Watch
from ._lease import DEFAULT_TTL_SEC
from ._lock import Candidate
from ._types import Change, Entry, Gap, Holder, LockChange
from ._values import KvSettings, Values
from ._watch import Changes, Leaders, LockChanges, States

P = ParamSpec("P")
T = TypeVar("T")


def _blocking(method: Callable[Concatenate[Values, P], Awaitable[T]]) -> Callable[Concatenate["KV", P], T]:
    @functools.wraps(method)
    def call(self: "KV", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return complete(method(Values(self._transport), *args, **kwargs))

    return call


class KV(KvSettings, Client):
    """The key-value store, through one or more kvfronts. Threads can share it. All durations are in seconds.

    The default URLs are `KVFRONT_URL`, else `KV_URL`, else those of `dronedispatch` on this machine.
    """

    get = _blocking(Values.get)
    entry = _blocking(Values.entry)
    put = _blocking(Values.put)
    delete = _blocking(Values.delete)
    cas = _blocking(Values.cas)
    update = _blocking(Values.update)
    incr = _blocking(Values.incr)
    count = _blocking(Values.count)
    delete_prefix = _blocking(Values.delete_prefix)
    batch = _blocking(Values.batch)
    holder = _blocking(Values.holder)
    leader = _blocking(Values.leader)
    locks = _blocking(Values.locks)

    def scan(
        self, prefix: str = "", *, after: str | None = None, reverse: bool = False, limit: int | None = None
    ) -> Iterator[Entry]:
        """The keys that start with `prefix`, in byte order. Pages are read as needed, so it is not a snapshot."""
        return iterate(Values(self._transport).scan(prefix, after=after, reverse=reverse, limit=limit))

    def watch(self, prefix: str = "", *, after: str | None = None) -> Watch[Change | Gap]:
        """Every change of the keys that start with `prefix`, from this call on, or `after` an earlier `position`.

        After a reconnect, the last change of a key may be repeated.
        """
        return Watch(Changes(self._transport, prefix, after))

    def follow(self, prefix: str) -> Watch[dict[str, Any]]:
        """All keys that start with `prefix`, with their values: at once, and again whenever they differ.

        It handles gaps itself, and is quiet when a value is written again unchanged, as by a registration's renewal.
        No key ever goes back to an older value, but short-lived values may be skipped.
        """
        return Watch(States(self._transport, prefix))

    def lock(
        self, name: str, *, ttl: float = DEFAULT_TTL_SEC, wait: float = math.inf, owner: str | None = None
    ) -> Lock:
        """Acquires the lock, or raises `NotAcquired` after `wait`. Use it in a `with` block, or call `release`.

        Leaving the block raises `Lost` if the lock ended earlier. Others can see `owner`, by default `host:pid`.
        Locks are not reentrant, and waiters are not served in order.
        """
        return complete(Candidate(self._transport, name, owner, ttl, wait).acquire(Lock))

    def watch_locks(self, prefix: str = "", *, after: str | None = None) -> Watch[LockChange | Gap]:
        """Like `watch`, for locks. A renewal is a change too."""
        return Watch(LockChanges(self._transport, prefix, after))

    def elect(
        self, name: str, owner: str | None = None, *, ttl: float = DEFAULT_TTL_SEC, wait: float = math.inf
    ) -> Lock:
        """Waits until this process is the leader. Observers see `owner`, for example the leader's address.

        An election is the lock `name`, as for `dronedispatch kv elect`.
        """
        return self.lock(name, ttl=ttl, wait=wait, owner=owner)

    def follow_leader(self, name: str) -> Watch[Holder | None]:
        """The leader, or None: at once, and again whenever that changes. Very short terms may be skipped."""
        return Watch(Leaders(self._transport, name))

    def register(
        self, key: str, value: Any, *, ttl: float = DEFAULT_TTL_SEC, wait: float | None = None
    ) -> Registration:
        """Creates `key`, and keeps it until the `with` block ends, or for `ttl` after this process dies.

        If the key exists, it waits for `wait`, by default just long enough for a crashed predecessor's registration
        to expire, and then raises `NotAcquired`.
        """
        return complete(Registration(self._transport, key, value, ttl)._begin(wait, self._transport.runtime.flag()))
