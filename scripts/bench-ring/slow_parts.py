"""A link and a disk whose speed can change while programs use them."""

import asyncio
import contextlib
import math
import struct
import subprocess
import time
from pathlib import Path

from wire import HOST

# Connections take turns in chunks of this size.
CHUNK_BYTES = 8 << 10
# What one direction of a connection holds, besides the kernel's buffers.
CHUNKS_MAX = 64
# Unused time is made up for up to this, or late timers would lower the rate.
CREDIT_SEC = 0.02
LAUNCHER_SOURCE = Path(__file__).resolve().parents[2] / "tests/e2e/slow/slow_syncs.c"


async def sleep_until(moment: float) -> None:
    if (left := moment - time.monotonic()) > 0:
        await asyncio.sleep(left)


class Bottleneck:
    """One direction of a link, shared by all connections."""

    def __init__(self) -> None:
        self.bytes_per_sec = math.inf
        self.delay_sec = 0.0
        self.carried_bytes = 0
        self.free_at = 0.0

    async def carry(self, size: int, sent_at: float) -> None:
        await sleep_until(sent_at + self.delay_sec)
        self.free_at = max(self.free_at, time.monotonic() - CREDIT_SEC) + size / self.bytes_per_sec
        await sleep_until(self.free_at)
        self.carried_bytes += size


class Relay:
    """A proxy to one port. As in a kernel's buffers, bytes still cross the link after their sender has closed."""

    def __init__(self, target: int, requests: Bottleneck, responses: Bottleneck) -> None:
        self.target = target
        self.directions = [requests, responses]
        # The event loop keeps only weak references to tasks.
        self.connections: set[asyncio.Task[None]] = set()

    async def start(self) -> int:
        server = await asyncio.start_server(self.accept, HOST, 0)
        return int(server.sockets[0].getsockname()[1])

    def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self.serve(reader, writer))
        self.connections.add(task)
        task.add_done_callback(self.connections.remove)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            from_target, to_target = await asyncio.open_connection(HOST, self.target)
            await asyncio.gather(self.pump(reader, to_target, 0), self.pump(from_target, writer, 1))

    async def pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, direction: int) -> None:
        chunks: asyncio.Queue[tuple[bytes, float] | None] = asyncio.Queue(CHUNKS_MAX)

        async def receive() -> None:
            with contextlib.suppress(OSError):
                while chunk := await reader.read(CHUNK_BYTES):
                    await chunks.put((chunk, time.monotonic()))
            await chunks.put(None)

        receiving = asyncio.create_task(receive())
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while queued := await chunks.get():
                chunk, sent_at = queued
                await self.directions[direction].carry(len(chunk), sent_at)
                writer.write(chunk)
                await writer.drain()
        receiving.cancel()


class Link:
    """It has no limits at first."""

    def __init__(self) -> None:
        self.out, self.back = Bottleneck(), Bottleneck()

    def relay(self, target: int) -> Relay:
        return Relay(target, self.out, self.back)

    def limit(self, mbit_per_sec: float = math.inf, round_trip_sec: float = 0) -> None:
        for direction in (self.out, self.back):
            direction.bytes_per_sec = mbit_per_sec * 1e6 / 8
            direction.delay_sec = round_trip_sec / 2
            direction.carried_bytes = 0

    def carried_mb(self) -> float:
        """In both directions, since the limit was set."""
        return (self.out.carried_bytes + self.back.carried_bytes) / 1e6


def compile_launcher(folder: Path) -> Path:
    launcher = folder / "slow_syncs"
    subprocess.run(["cc", "-pthread", LAUNCHER_SOURCE, "-o", launcher], check=True)
    return launcher


class Disk:
    """Controls the syncs of one program that the launcher runs."""

    def __init__(self, control: Path) -> None:
        self.control = control
        control.touch()
        self.delay(0)

    def settings(self, program: Path) -> dict[str, str]:
        return {"PROGRAM": str(program), "SYNC_DELAY_FILE": str(self.control)}

    def delay(self, sec: float) -> None:
        # The launcher maps the file, so it must not be truncated.
        with self.control.open("r+b") as control:
            control.write(struct.pack("q", round(sec * 1e6)))
