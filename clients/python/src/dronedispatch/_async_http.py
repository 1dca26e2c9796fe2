"""HTTP/1.1 on asyncio, which neither the standard library nor urllib3 offers.

It has only what the transport uses: no redirects, compression, proxies or retries.
"""

import asyncio
import re
import time
from collections.abc import Callable
from http.client import BadStatusLine, HTTPException, IncompleteRead, RemoteDisconnected
from typing import Self
from urllib.parse import quote

from urllib3 import HTTPHeaderDict
from urllib3.util import wait_for_read

from ._runtime import CHUNK_BYTES, TARGET_CHARS, NetworkError, NotConnected, Outgoing
from ._tls import Tls

# The limits of `http.client`.
MAX_HEADERS = 100
MAX_LINE_BYTES = 64 * 1024

_FAILURES = (OSError, HTTPException, asyncio.LimitOverrunError)


class InvalidFraming(HTTPException):
    """The headers or chunks of a response are malformed."""


class _Protocol(asyncio.StreamReaderProtocol):
    def connection_lost(self, exc: Exception | None) -> None:
        # An error would discard the buffer, and a server that rejects a large body responds and then resets.
        super().connection_lost(None if isinstance(exc, ConnectionError) else exc)


class Connection:
    """Carries one request at a time."""

    def __init__(self, transport: asyncio.Transport, reader: asyncio.StreamReader) -> None:
        self._transport = transport
        self.reader = reader
        self._opened_at = time.monotonic()

    @classmethod
    async def open(cls, request: Outgoing, tls: Tls | None) -> Self:
        address, reader = request.address, asyncio.StreamReader(MAX_LINE_BYTES)
        context = tls.context() if tls and address.scheme == "https" else None
        try:
            async with asyncio.timeout(request.connect_timeout):
                transport, _ = await asyncio.get_running_loop().create_connection(
                    lambda: _Protocol(reader),
                    address.host,
                    address.port,
                    ssl=context,
                    server_hostname=address.host if context else None,
                )
        except (OSError, UnicodeError) as error:
            raise NotConnected from error
        return cls(transport, reader)

    @property
    def is_reusable(self) -> bool:
        """Asks the socket, because a busy loop may not have seen yet that the server has closed it."""
        if self._transport.is_closing() or self._transport.get_write_buffer_size():
            return False
        sock = self._transport.get_extra_info("socket")
        return sock is not None and sock.fileno() >= 0 and not wait_for_read(sock, timeout=0)

    async def send(self, request: Outgoing, deadline: float, reuse: Callable[["Connection"], None]) -> "Incoming":
        """Returns when the headers have arrived. `reuse` gets the connection back after a complete response."""
        try:
            async with asyncio.timeout_at(deadline):
                self._transport.write(_head(request) + (request.body or b""))
                while True:
                    if not (start := re.fullmatch(r"HTTP/1\.([01]) ([1-9][0-9]{2})( .*)?", await self.line())):
                        raise BadStatusLine("")
                    status, headers = int(start[2]), await self.headers()
                    if status >= 200:
                        break
            stays_open = start[1] == "1" and "close" not in headers.get("Connection", "").lower()
            stays_open &= request.addressee.keeps_connection(status, headers, time.monotonic() - self._opened_at)
            return Incoming(self, status, headers, reuse if stays_open else Connection.close)
        except BaseException as error:
            self.close()
            if isinstance(error, _FAILURES):
                raise NetworkError from error
            raise

    async def line(self) -> str:
        try:
            return (await self.reader.readuntil(b"\n")).decode("latin-1").rstrip("\r\n")
        except asyncio.IncompleteReadError:
            raise RemoteDisconnected("the server closed the connection") from None

    async def headers(self) -> HTTPHeaderDict:
        headers = HTTPHeaderDict()
        for _ in range(MAX_HEADERS + 1):
            if not (line := await self.line()):
                return headers
            name, _colon, value = line.partition(":")
            headers.add(name, value.strip(" \t"))
        raise InvalidFraming

    def close(self) -> None:
        # An orderly close would still send the rest of a request that was given up.
        if not self._transport.is_closing():
            self._transport.abort()


class Incoming:
    """A response whose body has a length, comes in chunks, or ends with the connection."""

    def __init__(
        self, connection: Connection, status: int, headers: HTTPHeaderDict, reuse: Callable[[Connection], None]
    ) -> None:
        self.status = status
        self.headers = headers
        self._connection = connection
        self._reuse = reuse
        self._is_closed = False
        self._has_more_chunks = False
        self._is_first_chunk = True
        # The unread bytes of the body or of the current chunk, if that is known.
        self._left: int | None = None
        if status in (204, 304):
            self._left = 0
        elif headers.get("Transfer-Encoding", "").lower() == "chunked":
            self._left, self._has_more_chunks = 0, True
        elif "Content-Length" in headers:
            self._left = _size(headers["Content-Length"], "[0-9]", 10)

    @property
    def is_complete(self) -> bool:
        return self._left == 0 and not self._has_more_chunks

    async def read(self, timeout: float) -> bytes:
        if self.is_complete:
            return b""
        try:
            async with asyncio.timeout(timeout):
                if self._left is None:
                    return await self._connection.reader.read(CHUNK_BYTES)
                left = self._left or await self._next_chunk()
                data = await self._connection.reader.read(min(left, CHUNK_BYTES))
                if left and not data:
                    raise IncompleteRead(b"", left)
                self._left = left - len(data)
                return data
        except _FAILURES as error:
            raise NetworkError from error

    async def _next_chunk(self) -> int:
        if not self._is_first_chunk and await self._connection.line():
            raise InvalidFraming
        self._is_first_chunk = False
        size = _size((await self._connection.line()).partition(";")[0].strip(), "[0-9a-fA-F]", 16)
        if not size:
            await self._connection.headers()
            self._has_more_chunks = False
        return size

    def interrupt(self) -> None:
        if not self._is_closed:
            self._connection.close()

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            (self._reuse if self.is_complete else Connection.close)(self._connection)


def _size(text: str, digit: str, base: int) -> int:
    # `int` alone would accept signs and underscores.
    if not re.fullmatch(digit + "{1,16}", text):
        raise InvalidFraming
    return int(text, base)


def _head(request: Outgoing) -> bytes:
    address = request.address
    host = f"[{address.host}]" if ":" in address.host else address.host.encode("idna").decode()
    if (address.scheme, address.port) not in (("http", 80), ("https", 443)):
        host += f":{address.port}"
    headers = {"Host": host, "Accept-Encoding": "identity", **request.headers}
    if request.method != "GET":
        headers["Content-Length"] = str(len(request.body or b""))
    # Only the path of the server's URL may still need encoding.
    target = quote(request.target, safe=TARGET_CHARS)
    lines = [f"{request.method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
    return "\r\n".join(lines).encode("ascii")
