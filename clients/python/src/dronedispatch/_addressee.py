"""Requests name the service that they are meant for, because another program may have taken its address."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus

from ._response import Response

FOR_HEADER = "Dronedispatch-For"
# A server's own name. Earlier releases do not send it, and ignore `FOR_HEADER`.
SERVICE_HEADER = "Dronedispatch-Service"
# How long a connection is reused whose peer may be a wrong one. The next one resolves the name again.
DOUBTFUL_LIFETIME_SEC = 5.0

# Requests a path over one particular connection.
Get = Callable[[str], Awaitable[Response]]


@dataclass(frozen=True)
class Addressee:
    """`needs_probe`: an earlier release of another service would carry out the requests."""

    services: tuple[str, ...]
    needs_probe: bool = False

    def wrong_peer(self, status: int, headers: Mapping[str, str]) -> str | None:
        """The service that has rejected a request as not meant for it."""
        service = headers.get(SERVICE_HEADER)
        return service if status == HTTPStatus.MISDIRECTED_REQUEST and service not in self.services else None

    def keeps_connection(self, status: int, headers: Mapping[str, str], age: float) -> bool:
        if SERVICE_HEADER in headers:
            return not self.wrong_peer(status, headers)
        # An overloaded server needs no further handshakes.
        is_doubtful = self.needs_probe or (status >= 400 and status not in (429, 503))
        return not is_doubtful or age < DOUBTFUL_LIFETIME_SEC


KVFRONT = Addressee(("kvfront",), needs_probe=True)
BEHIND_LB = Addressee(("gateway", "distributor", "workflow"))


async def is_kvstore(get: Get) -> bool:
    """A kvstore has kvfront's routes, but serves them from its own copy. A write would show that too late."""
    health = await get("/health")
    if SERVICE_HEADER in health.headers:
        return health.headers[SERVICE_HEADER] == "kvstore"
    # kvfront's health has more fields. A proxy may report its own, so a route that only a kvstore has decides.
    return bare_status(health) == "ok" and bare_status(await get("/ready/voting")) not in (None, "ok")


def bare_status(response: Response) -> object:
    """The `status` of a health report that has no other field, else None."""
    body = response.error_body()
    return body["status"] if body.keys() == {"status"} and response.status in (200, 503) else None
