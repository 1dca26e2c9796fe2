"""Requests name the service that they are meant for, because another program may have taken its address."""

from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus

FOR_HEADER = "Dronedispatch-For"
# A server's own name.
SERVICE_HEADER = "Dronedispatch-Service"
# How long a connection is reused whose peer may be a wrong one. The next one resolves the name again.
DOUBTFUL_LIFETIME_SEC = 5.0


@dataclass(frozen=True)
class Addressee:
    """The services that may carry out a request."""

    services: tuple[str, ...]

    def wrong_peer(self, status: int, headers: Mapping[str, str]) -> str | None:
        """The service that has rejected a request as not meant for it."""
        service = headers.get(SERVICE_HEADER)
        return service if status == HTTPStatus.MISDIRECTED_REQUEST and service not in self.services else None

    def keeps_connection(self, status: int, headers: Mapping[str, str], age: float) -> bool:
        if SERVICE_HEADER in headers:
            return not self.wrong_peer(status, headers)
        # An overloaded server needs no further handshakes.
        is_doubtful = status >= 400 and status not in (429, 503)
        return not is_doubtful or age < DOUBTFUL_LIFETIME_SEC


KVFRONT = Addressee(("kvfront",))
BEHIND_LB = Addressee(("gateway", "distributor", "workflow"))
