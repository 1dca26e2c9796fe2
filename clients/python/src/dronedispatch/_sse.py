"""Server-Sent Events: the parser, and one open stream."""

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Self

from ._runtime import Incoming, NetworkError
from .errors import BadResponse, Unavailable

_LINE_END = re.compile(rb"\r\n|\n|\r")


@dataclass(frozen=True)
class Event:
    """One event. `id` is the last one that the stream has sent, with this event or earlier."""

    event: str
    data: str
    id: str | None

    def json(self) -> Any:
        try:
            return json.loads(self.data)
        except ValueError as error:
            raise BadResponse(f"the data of a {self.event!r} event is not JSON: {error}") from None


class Parser:
    """Finds the complete events in a stream's bytes. Comments are skipped.

    A frame with only an id, which advances the position, is a `message` without data.
    """

    def __init__(self, max_event_bytes: int) -> None:
        self._max_bytes = max_event_bytes
        self._line = bytearray()
        self._after_return = False
        self._last_id: str | None = None
        self._begin_event()

    def _begin_event(self) -> None:
        self._name, self._size, self._has_id = "", 0, False
        self._data: list[str] = []

    def feed(self, chunk: bytes) -> Iterator[Event]:
        """The events that `chunk` completes. All must be consumed before the next call."""
        # A CRLF can be split between two chunks.
        *ended, rest = _LINE_END.split(chunk.removeprefix(b"\n") if self._after_return else chunk)
        self._after_return = chunk.endswith(b"\r")
        for piece in ended:
            self._count(len(piece) + 1)
            text = (self._line + piece).decode(errors="replace")
            self._line.clear()
            field, _, value = text.partition(":")
            value = value.removeprefix(" ")
            if not text:
                if self._data or self._name or self._has_id:
                    yield Event(self._name or "message", "\n".join(self._data), self._last_id)
                self._begin_event()
            elif field == "event":
                self._name = value
            elif field == "data":
                self._data.append(value)
            elif field == "id":
                self._last_id, self._has_id = value, True
        self._count(len(rest))
        self._line += rest

    def _count(self, size: int) -> None:
        self._size += size
        if self._size > self._max_bytes:
            raise BadResponse(f"an event is larger than max_response_bytes ({self._max_bytes})")


class EventStream:
    """The events of one connection. It does not reconnect.

    Iteration ends when the server ends the stream or `close` is called, and raises `Unavailable` when the connection
    breaks or stays silent.
    """

    def __init__(
        self, response: Incoming, what: str, silence: float, max_bytes: int, on_failure: Callable[[], None]
    ) -> None:
        self._response = response
        self._what = what
        self._on_failure = on_failure
        self._is_closed = False
        self._is_reading = False
        self._silence = silence
        self._parser = Parser(max_bytes)
        self._events: Iterator[Event] = iter(())

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        self._is_reading = True
        try:
            if self._is_closed:
                raise StopAsyncIteration
            while (event := next(self._events, None)) is None:
                if not (chunk := await self._response.read(self._silence)):
                    raise StopAsyncIteration
                self._events = self._parser.feed(chunk)
            return event
        except NetworkError as error:
            if self._is_closed:
                raise StopAsyncIteration from None
            self._is_closed = True
            self._on_failure()
            cause = type(error.__cause__).__name__
            raise Unavailable(f"{self._what}: the stream broke or fell silent ({cause})") from None
        except BaseException:
            self._is_closed = True
            raise
        finally:
            self._is_reading = False
            if self._is_closed:
                self._response.close()

    def close(self) -> None:
        """Ends the stream. Another thread may call it to wake up the reader."""
        self._is_closed = True
        self._response.interrupt()
        if not self._is_reading:
            self._response.close()
