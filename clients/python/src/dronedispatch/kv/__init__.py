"""The key-value store: values, counters, watches, locks, elections and registrations."""

from ._async_client import AsyncKV
from ._async_handles import AsyncLock, AsyncRegistration, AsyncWatch
from ._client import KV
from ._handles import Lock, Registration, Watch
from ._types import Change, Entry, Gap, Holder, LockChange

__all__ = [
    "KV",
    "AsyncKV",
    "AsyncLock",
    "AsyncRegistration",
    "AsyncWatch",
    "Change",
    "Entry",
    "Gap",
    "Holder",
    "Lock",
    "LockChange",
    "Registration",
    "Watch",
]
