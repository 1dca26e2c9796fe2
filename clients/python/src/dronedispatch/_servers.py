"""Several equivalent servers, and the choice of the one that gets the next request."""

import time
from collections.abc import Sequence

from ._settings import Address

# For this long, a silent server ranks behind those that fail quickly.
AVOID_SILENT_SEC = 5.0
# A server is identified again after this long, because another program may have taken its address.
IDENTIFIED_FOR_SEC = 2.0


class Servers:
    """Stays with one server until it fails, because changes of a key are cheapest through the same kvfront."""

    def __init__(self, addresses: Sequence[Address]) -> None:
        self.addresses = list(dict.fromkeys(addresses))
        self._failed_at = dict.fromkeys(self.addresses, float("-inf"))
        self._identified_at = dict.fromkeys(self.addresses, float("-inf"))

    def in_order(self) -> list[Address]:
        """Those that never failed in their given order, then the others by the age of their last failure."""
        return sorted(self.addresses, key=self._failed_at.__getitem__)

    def note_failure(self, address: Address, *, is_silent: bool = False) -> None:
        self._failed_at[address] = time.monotonic() + (AVOID_SILENT_SEC if is_silent else 0)

    def was_silent(self, address: Address) -> bool:
        return self._failed_at[address] > time.monotonic()

    def note_identified(self, address: Address) -> None:
        self._identified_at[address] = time.monotonic()

    def is_identified(self, address: Address) -> bool:
        return time.monotonic() - self._identified_at[address] < IDENTIFIED_FOR_SEC
