"""An HTTP/1.1 client that is small enough to leave the cores to the servers, and a TCP proxy that can be cut."""

import asyncio
import contextlib
import json
import time
from dataclasses import dataclass
from typing import Any

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]
HOST = "127.0.0.1"
# Servers close idle connections, and a request that crosses the close would count as failed.
IDLE_SEC = 2


@dataclass
class Response:
    """Status 0 means that no response came."""

    status: int
    body: Any


class Client:
    """Keeps idle connections to one port."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.idle: list[tuple[Connection, float]] = []

    async def call(
        self,
        method: str,
        path: str,
        body: object = None,
        timeout_sec: float = 10,
        headers: dict[str, str] | None = None,
    ) -> Response:
        payload = b"" if body is None else json.dumps(body).encode()
        head = f"{method} {path} HTTP/1.1\r\nhost: {HOST}\r\ncontent-type: application/json\r\n"
        head += "".join(f"{name}: {value}\r\n" for name, value in (headers or {}).items())
        request = f"{head}content-length: {len(payload)}\r\n\r\n".encode() + payload
        connection = None
        try:
            async with asyncio.timeout(timeout_sec):
                connection = await self.connect()
                connection[1].write(request)
                response = await read_response(connection[0])
        except (OSError, EOFError) as error:
            if connection:
                connection[1].close()
            return Response(0, repr(error))
        self.idle.append((connection, time.monotonic()))
        return response

    async def expect(self, method: str, path: str, body: object = None, timeout_sec: float = 30) -> Any:
        """The body of a successful response."""
        response = await self.call(method, path, body, timeout_sec)
        if not 200 <= response.status < 300:
            raise RuntimeError(f"{method} {path}: {response.status} {response.body}")
        return response.body

    async def connect(self) -> Connection:
        while self.idle:
            (reader, writer), since = self.idle.pop()
            if time.monotonic() - since < IDLE_SEC and not reader.at_eof() and not writer.is_closing():
                return reader, writer
            writer.close()
        return await asyncio.open_connection(HOST, self.port)


async def read_response(reader: asyncio.StreamReader) -> Response:
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().lower().strip().split("\r\n")
    headers = dict(line.split(": ", 1) for line in lines)
    length = headers.get("content-length")
    body = await (reader.readexactly(int(length)) if length else read_chunks(reader))
    return Response(int(first.split()[1]), json.loads(body))


async def read_chunks(reader: asyncio.StreamReader) -> bytes:
    chunks = []
    while size := int(await reader.readuntil(b"\r\n"), 16):
        chunks.append((await reader.readexactly(size + 2))[:size])
    # Trailers end with an empty line.
    while await reader.readuntil(b"\r\n") != b"\r\n":
        pass
    return b"".join(chunks)


class Proxy:
    """While it is cut, bytes wait in it and arrive later, as in a real partition."""

    def __init__(self, target: int) -> None:
        self.target = target
        self.whole = asyncio.Event()
        self.whole.set()

    async def start(self) -> int:
        server = await asyncio.start_server(self.serve, HOST, 0)
        return int(server.sockets[0].getsockname()[1])

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            from_target, to_target = await asyncio.open_connection(HOST, self.target)
            await asyncio.gather(self.pump(reader, to_target), self.pump(from_target, writer))

    async def pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while chunk := await reader.read(1 << 16):
                await self.whole.wait()
                writer.write(chunk)
                await writer.drain()
