"""Several equivalent servers, and the choice of the one that gets the next request."""

import time
from collections.abc import Sequence

from ._addressee import Addressee
from ._settings import Address

# For this long, a silent server ranks behind those that fail quickly.
AVOID_SILENT_SEC = 5.0


class Servers:
    """Stays with one server until it fails, because changes of a key are cheapest through the same kvfront."""

    def __init__(self, addresses: Sequence[Address], addressee: Addressee) -> None:
        self.addressee = addressee
        self.addresses = list(dict.fromkeys(addresses))
        self._failed_at = dict.fromkeys(self.addresses, float("-inf"))
        # Once one has served a request, the URLs are right and a wrong peer is an outage.
        self.have_served = False

    def in_order(self) -> list[Address]:
        """Those that never failed in their given order, then the others by the age of their last failure."""
        return sorted(self.addresses, key=self._failed_at.__getitem__)

    def note_failure(self, address: Address, *, is_silent: bool = False) -> None:
        self._failed_at[address] = time.monotonic() + (AVOID_SILENT_SEC if is_silent else 0)

    def was_silent(self, address: Address) -> bool:
        return self._failed_at[address] > time.monotonic()
