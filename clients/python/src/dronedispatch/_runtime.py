"""The I/O that the clients need, so that their rules exist once, for threads and for asyncio.

The rules are coroutines that await nothing but a `Runtime`. That of `_threads` blocks instead of suspending, so its
coroutines run to their end without an event loop. They use no asynchronous generators, because a loop that happens to
run in the calling thread would adopt and close them.
"""

from collections.abc import Awaitable, Callable, Coroutine, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Any, Protocol

from urllib3 import HTTPHeaderDict

from ._addressee import Addressee
from ._settings import Address
from ._tls import Tls

# The most that one read returns.
CHUNK_BYTES = 64 * 1024
# Punctuation that a request's target may contain without encoding.
TARGET_CHARS = "%/?&=:@!$'()*+,;"


class NetworkError(Exception):
    """A connection broke, fell silent or did not carry HTTP. The cause says why."""


class NotConnected(NetworkError):
    """No connection was made, so no byte of the request was sent."""


@dataclass(frozen=True)
class Outgoing:
    """One HTTP request. `timeout` ends with the response's headers, and includes `connect_timeout`."""

    address: Address
    method: str
    target: str = field(repr=False)
    headers: Mapping[str, str] = field(repr=False)
    body: bytes | None = field(repr=False)
    timeout: float
    connect_timeout: float
    addressee: Addressee


class Incoming(Protocol):
    """A response whose body is still to be read."""

    status: int
    headers: HTTPHeaderDict

    @property
    def is_complete(self) -> bool:
        """Whether the whole body was read."""

    async def read(self, timeout: float) -> bytes:
        """The next part of the body, which is empty at its end. Raises `NetworkError`."""

    def interrupt(self) -> None:
        """Ends a `read` of another thread or task."""

    def close(self) -> None:
        """Frees the connection. It is reused only if the response is complete."""


class Flag(Protocol):
    """An event that happens once."""

    def set(self) -> None: ...

    def is_set(self) -> bool: ...

    async def wait(self, timeout: float) -> None:
        """Returns when it is set, or after `timeout`."""


class Runtime(Protocol):
    """Connections, timers and background work."""

    def __init__(self, tls: Tls | None) -> None: ...

    async def send(self, request: Outgoing) -> Incoming:
        """Sends the request once. Raises `NetworkError`."""

    def turn(self, what: str, timeout: float) -> AbstractAsyncContextManager[None]:
        """Limits the number of concurrent requests. Raises `Unavailable` if none succeeds for `timeout`."""

    async def sleep(self, seconds: float) -> None: ...

    def flag(self) -> Flag: ...

    def spawn(self, name: str, work: Coroutine[Any, Any, None]) -> Callable[[], Awaitable[object]]:
        """Starts `work` in the background. The result waits for its end."""

    def close(self) -> None:
        """Closes the idle connections. Later requests open new ones."""
