"""The locks, registrations and watches that `KV` returns."""

from typing import Generic, Self, TypeVar

from .._threads import complete
from ._lease import Lease
from ._lock import LockLease
from ._registration import KeyLease
from ._watch import Feed

T = TypeVar("T")


class _BlockingLease(Lease):
    def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until it is lost or released. Returns False if `timeout` seconds pass first."""
        return complete(self._wait_lost(timeout))

    def release(self) -> None:
        """Gives it up, and raises `Lost` if it was lost before. Later calls do nothing.

        If the store cannot be reached, that is logged, and it expires by itself.
        """
        self.__exit__(None, None, None)

    def __enter__(self) -> Self:
        self.check()
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if self._stop():
            complete(self._abandon())
            self._report_loss(error)


class Lock(LockLease, _BlockingLease):
    """A lock or leadership that was acquired. A thread renews it until it is released or lost; a loss is final.

    Pass `fence` with every write that it protects, because a paused process can lose it between a check and a write.
    """


class Registration(KeyLease, _BlockingLease):
    """A key that a thread renews until it is released.

    If it expires during an outage, or is deleted, it is registered again; `held` is false during the outage. It is
    lost only when another writer has taken the key, or the store rejects the API key.
    """


class Watch(Generic[T]):
    """An endless iterator that waits through outages, which it logs. `close` ends it, also from another thread."""

    def __init__(self, feed: Feed[T]) -> None:
        self._feed = feed
        complete(feed.begin())

    @property
    def position(self) -> str | None:
        """Pass it as `after` to `watch` or `watch_locks` to continue behind the last event, in any process."""
        return self._feed.position

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            return complete(self._feed.next())
        except StopAsyncIteration:
            raise StopIteration from None

    def close(self) -> None:
        """Ends the watch, and frees its slot on the kvfront."""
        self._feed.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __del__(self) -> None:
        # `break` in `for … in kv.watch(…)` must not keep one of the kvfront's slots.
        self.close()
