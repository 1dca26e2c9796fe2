"""A watch that notes when each value or lock ends."""

import asyncio
import json
import time

from cluster import wait_for
from wire import HOST


class Watcher:
    """`field` is the one that names the key or lock in an event."""

    def __init__(self, field: str) -> None:
        self.field = field
        self.ends: dict[str, float] = {}
        self.task: asyncio.Task[None] | None = None

    async def open(self, port: int, path: str) -> None:
        reader, writer = await asyncio.open_connection(HOST, port)
        # With HTTP/1.0 the body is not chunked.
        writer.write(f"GET {path} HTTP/1.0\r\nhost: {HOST}\r\n\r\n".encode())
        status = (await reader.readline()).decode().strip()
        if " 200 " not in status:
            raise RuntimeError(f"GET {path}: {status}")
        await reader.readuntil(b"event: position")
        self.task = asyncio.create_task(self.read(reader))
        self.task.add_done_callback(lambda _: writer.close())

    async def read(self, reader: asyncio.StreamReader) -> None:
        async for line in reader:
            if line.startswith(b"event: gap"):
                return
            if line.startswith(b"data: "):
                data = json.loads(line.removeprefix(b"data: "))
                if data.get("deleted") or data.get("held") is False:
                    self.ends.setdefault(data[self.field], time.time())

    def count(self) -> int:
        """How many have ended."""
        if self.task and self.task.done():
            raise RuntimeError("a watch has ended or reported a gap")
        return len(self.ends)

    async def ended(self, name: str, within_sec: float) -> float:
        """Waits for the event, and returns its Unix time."""

        async def has_ended() -> bool:
            return self.count() > 0 and name in self.ends

        await wait_for(f"the end of {name} is reported", within_sec, has_ended)
        return self.ends[name]

    def close(self) -> None:
        if self.task:
            self.task.cancel()
