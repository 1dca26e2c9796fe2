"""Values for the `Request-Id` header, with which the KV applies a repeated change once."""

import secrets
import time
import uuid
from email.utils import parsedate_to_datetime


class RequestIds:
    """Makes UUIDs of version 7. kvfront rejects one from its future, so they can follow the server's clock."""

    def __init__(self) -> None:
        self._offset_sec = 0.0

    def new(self) -> str:
        milliseconds = int((time.time() + self._offset_sec) * 1000)
        version, variant = 0x7 << 76, 0b10 << 62
        random = secrets.randbits(12) << 64 | secrets.randbits(62)
        return str(uuid.UUID(int=milliseconds << 80 | version | variant | random))

    def follow(self, date: str | None) -> bool:
        """Adopts the time of a `Date` header, and returns whether it was valid.

        The header is rounded down. That is the safe side: an id that is too old only widens the search for an
        earlier attempt.
        """
        try:
            self._offset_sec = parsedate_to_datetime(date or "").timestamp() - time.time()
        except ValueError:
            return False
        return True
