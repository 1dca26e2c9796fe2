"""The key-value store: values, counters, watches, locks, elections and registrations."""

from ._client import KV
from ._lock import Lock
from ._registration import Registration
from ._types import Change, Entry, Gap, Holder, LockChange
from ._watch import Watch

__all__ = ["KV", "Change", "Entry", "Gap", "Holder", "Lock", "LockChange", "Registration", "Watch"]
