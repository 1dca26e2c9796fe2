"""Watch clients that are cheap enough to run by the thousand: kvfront's event stream, and etcd's gRPC watch."""

import asyncio
import re
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from enum import IntEnum
from typing import cast

from wire import HOST

# A value ends with its number in this form, so that events need no decoding.
MARKER = re.compile(rb"<(\d{8})>")
MARKER_BYTES = 10
FRAME_HEADER_BYTES = 9
WINDOW_BYTES = 1 << 30
RETRY_SEC = 1
ACK, END_HEADERS = 1, 4


def marked(number: int, size: int) -> str:
    return f"<{number:08}>".rjust(size, "x")


class Stream(asyncio.Protocol, ABC):
    """One watch on a connection of its own. It reports each new number with its time of arrival."""

    def __init__(self, prefix: str, on_change: Callable[[int, float], None]) -> None:
        self.prefix, self.on_change = prefix, on_change
        self.position = ""
        self.seen: set[int] = set()
        self.buffer = b""
        self.started = asyncio.Event()
        self.transport: asyncio.Transport

    async def open(self, port: int) -> None:
        """Starts the watch, or resumes it after `position`."""
        self.buffer = b""
        self.started.clear()
        await asyncio.get_running_loop().create_connection(lambda: self, HOST, port)
        await self.started.wait()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self.transport.write(self.request())

    @abstractmethod
    def request(self) -> bytes: ...

    def report(self, events: bytes) -> None:
        self.started.set()
        for number in map(int, MARKER.findall(events)):
            if number not in self.seen:
                self.seen.add(number)
                self.on_change(number, time.monotonic())


class EventStream(Stream):
    """A chunk of the response holds whole events, so its framing never falls inside one."""

    def request(self) -> bytes:
        return f"GET /watch?prefix={self.prefix}&after={self.position} HTTP/1.1\r\nhost: {HOST}\r\n\r\n".encode()

    def data_received(self, data: bytes) -> None:
        if data.startswith(b"HTTP/1.1 503") and b"connection: close" not in data:
            # An overloaded kvfront asks for a retry. The wait counts towards the time to resume.
            asyncio.get_running_loop().call_later(RETRY_SEC, self.transport.write, self.request())
        events, _, self.buffer = (self.buffer + data).rpartition(b"\n\n")
        if events:
            self.position = events.rpartition(b"\nid: ")[2].partition(b"\n")[0].decode()
            self.report(events)


class Frame(IntEnum):
    """HTTP/2 frame types (RFC 9113)."""

    DATA = 0
    HEADERS = 1
    SETTINGS = 4
    PING = 6
    WINDOW_UPDATE = 8

    def encode(self, payload: bytes, flags: int = 0, stream: int = 0) -> bytes:
        return len(payload).to_bytes(3) + bytes([self, flags]) + stream.to_bytes(4) + payload


def varint(number: int) -> bytes:
    rest, low = divmod(number, 128)
    return bytes([low + 128]) + varint(rest) if rest else bytes([low])


def sized(data: bytes) -> bytes:
    """A string of Protocol Buffers, or of HPACK if it is shorter than 127 bytes."""
    return varint(len(data)) + data


class GrpcStream(Stream):
    """Its position is a revision, which the caller sets."""

    carry = b""

    def request(self) -> bytes:
        key = self.prefix.encode()
        start_revision = int(self.position) + 1 if self.position else 0
        # WatchRequest.create_request with key, range_end and start_revision.
        message = b"\x0a" + sized(
            b"\x0a" + sized(key) + b"\x12" + sized(key + b"\xff") + b"\x18" + varint(start_revision)
        )
        headers = {
            b":method": b"POST",
            b":scheme": b"http",
            b":path": b"/etcdserverpb.Watch/Watch",
            b":authority": HOST.encode(),
            b"content-type": b"application/grpc",
        }
        literals = b"".join(b"\0" + sized(name) + sized(value) for name, value in headers.items())
        initial_window_size = b"\0\x04" + WINDOW_BYTES.to_bytes(4)
        return (
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + Frame.SETTINGS.encode(initial_window_size)
            + Frame.WINDOW_UPDATE.encode(WINDOW_BYTES.to_bytes(4))
            + Frame.HEADERS.encode(literals, END_HEADERS, stream=1)
            + Frame.DATA.encode(b"\0" + len(message).to_bytes(4) + message, stream=1)
        )

    def data_received(self, data: bytes) -> None:
        self.buffer += data
        while len(self.buffer) >= (end := FRAME_HEADER_BYTES + int.from_bytes(self.buffer[:3])):
            kind, flags, payload = self.buffer[3], self.buffer[4], self.buffer[FRAME_HEADER_BYTES:end]
            self.buffer = self.buffer[end:]
            if kind == Frame.DATA:
                # A marker may span two frames.
                self.report(self.carry + payload)
                self.carry = payload[-MARKER_BYTES:]
            elif kind in (Frame.SETTINGS, Frame.PING) and not flags & ACK:
                self.transport.write(Frame(kind).encode(payload if kind == Frame.PING else b"", ACK))
