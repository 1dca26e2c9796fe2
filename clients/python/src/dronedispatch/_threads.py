"""The runtime of the synchronous clients: urllib3 and threads. Its coroutines block, and never suspend."""

import contextlib
import os
import ssl
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextvars import ContextVar
from typing import Any, TypeVar, cast

from urllib3 import BaseHTTPResponse, HTTPConnectionPool, HTTPSConnectionPool, Timeout
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.exceptions import HTTPError

from ._runtime import CHUNK_BYTES, Flag, Incoming, NetworkError, NotConnected, Outgoing
from ._settings import Address
from ._tls import Tls

T = TypeVar("T")

# Idle connections kept per server. More are opened when more threads need one.
MAX_IDLE_CONNECTIONS = 32

# urllib3 makes connections inside `urlopen`, and passes nothing of the request to them.
_sending_tls: ContextVar[Tls | None] = ContextVar("sending_tls")


def complete(work: Awaitable[T]) -> T:
    """Runs a coroutine that awaits only `Threads`."""
    try:
        next(work.__await__())
    except StopIteration as end:
        return cast("T", end.value)
    raise RuntimeError("a synchronous client awaited something that needs an event loop")


def iterate(items: AsyncIterator[T]) -> Iterator[T]:
    """Like `complete`, for an iterator."""
    with contextlib.suppress(StopAsyncIteration):
        while True:
            yield complete(anext(items))


class Threads:
    """A `Runtime` that threads can share."""

    def __init__(self, tls: Tls | None) -> None:
        self._tls = tls
        self._pools: dict[tuple[int, Address], HTTPConnectionPool] = {}

    async def send(self, request: Outgoing) -> Incoming:
        # urllib3 applies the connect timeout to sending too.
        connect = request.timeout if len(request.body or b"") > CHUNK_BYTES else request.connect_timeout
        sending = _sending_tls.set(self._tls)
        try:
            raw = self._pool(request.address).urlopen(
                request.method,
                request.target,
                body=request.body,
                headers=request.headers,
                timeout=Timeout(total=request.timeout, connect=connect),
                retries=False,
                redirect=False,
                preload_content=False,
            )
        except (HTTPError, OSError) as error:
            raise NetworkError from error
        finally:
            _sending_tls.reset(sending)
        if isinstance(connection := raw.connection, _Connection):
            age = time.monotonic() - connection.opened_at
            connection.is_retired = not request.addressee.keeps_connection(raw.status, raw.headers, age)
        return _Incoming(raw)

    def turn(self, what: str, timeout: float) -> contextlib.nullcontext[None]:
        # The number of threads is the limit.
        return contextlib.nullcontext()

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def flag(self) -> Flag:
        return _Flag()

    def spawn(self, name: str, work: Coroutine[Any, Any, None]) -> Callable[[], Awaitable[object]]:
        thread = threading.Thread(target=complete, args=(work,), name=name, daemon=True)
        thread.start()

        async def join() -> None:
            thread.join()

        return join

    def close(self) -> None:
        pools, self._pools = self._pools, {}
        for pool in list(pools.values()):
            pool.close()

    def _pool(self, address: Address) -> HTTPConnectionPool:
        # A forked process that shared its parent's sockets would read the parent's responses.
        name = (os.getpid(), address)
        if pool := self._pools.get(name):
            return pool
        if address.scheme == "https":
            pool = HTTPSConnectionPool(address.host, address.port, maxsize=MAX_IDLE_CONNECTIONS)
            pool.ConnectionCls = _TlsConnection
        else:
            pool = HTTPConnectionPool(address.host, address.port, maxsize=MAX_IDLE_CONNECTIONS)
            pool.ConnectionCls = _Connection
        return self._pools.setdefault(name, pool)


# urllib3 raises the same errors for a timeout or TLS failure before and after sending; these classes tell them apart.
class _Connection(HTTPConnection):
    is_retired = False
    # Only `_TlsConnection` uses it.
    ssl_context: ssl.SSLContext | None

    @property
    def is_connected(self) -> bool:
        """The pool replaces a connection for which this is false."""
        return not self.is_retired and super().is_connected

    def connect(self) -> None:
        tls = _sending_tls.get()
        self.ssl_context = tls.context() if tls else None
        self.opened_at, self.is_retired = time.monotonic(), False
        try:
            super().connect()
        except (OSError, HTTPError) as error:
            raise NotConnected from error
        # After `Connection: close`, http.client clears `sock` although the body is still read from it.
        self.response_sock = self.sock


class _TlsConnection(_Connection, HTTPSConnection):
    pass


class _Incoming:
    def __init__(self, raw: BaseHTTPResponse) -> None:
        self._raw = raw
        self.status = raw.status
        self.headers = raw.headers

    @property
    def is_complete(self) -> bool:
        return self._raw.closed

    async def read(self, timeout: float) -> bytes:
        try:
            if not self.is_complete and (sock := getattr(self._raw.connection, "response_sock", None)):
                sock.settimeout(timeout)
            return self._raw.read1(CHUNK_BYTES)
        except (HTTPError, OSError) as error:
            raise NetworkError from error

    def interrupt(self) -> None:
        # These errors mean that the connection has ended already.
        with contextlib.suppress(OSError, ValueError, RuntimeError):
            self._raw.shutdown()

    def close(self) -> None:
        # urllib3 has already taken back the connection of a complete response.
        self._raw.close()
        self._raw.release_conn()


class _Flag:
    """Unlike `threading.Event` it is reentrant, so a signal handler can set it while its thread waits."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._is_set = False

    def set(self) -> None:
        with self._changed:
            self._is_set = True
            self._changed.notify_all()

    def is_set(self) -> bool:
        return self._is_set

    async def wait(self, timeout: float) -> None:
        with self._changed:
            self._changed.wait_for(self.is_set, timeout)
