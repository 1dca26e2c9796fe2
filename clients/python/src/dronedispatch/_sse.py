"""Server-Sent Events: the parser, and one open stream."""

import contextlib
import json
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Self

from urllib3 import BaseHTTPResponse
from urllib3.exceptions import HTTPError

from .errors import BadResponse, Unavailable

CHUNK_BYTES = 64 * 1024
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


def parse(chunks: Iterable[bytes], max_event_bytes: int) -> Iterator[Event]:
    """The complete events in `chunks`. Comments are skipped, and an event that is cut off is dropped.

    A frame with only an id, which advances the position, is a `message` without data.
    """
    line, size, after_return = bytearray(), 0, False
    name, last_id, has_id = "", None, False
    data: list[str] = []
    for chunk in chunks:
        # A CRLF can be split between two chunks.
        *ended, rest = _LINE_END.split(chunk.removeprefix(b"\n") if after_return else chunk)
        after_return = chunk.endswith(b"\r")
        for piece in ended:
            text = (line + piece).decode(errors="replace")
            size += len(piece) + 1
            _check_size(size, max_event_bytes)
            line.clear()
            field, _, value = text.partition(":")
            value = value.removeprefix(" ")
            if not text:
                if data or name or has_id:
                    yield Event(name or "message", "\n".join(data), last_id)
                name, data, size, has_id = "", [], 0, False
            elif field == "event":
                name = value
            elif field == "data":
                data.append(value)
            elif field == "id":
                last_id, has_id = value, True
        line += rest
        size += len(rest)
        _check_size(size, max_event_bytes)


def _check_size(size: int, limit: int) -> None:
    if size > limit:
        raise BadResponse(f"an event is larger than max_response_bytes ({limit})")


class EventStream:
    """The events of one connection. It does not reconnect.

    Iteration ends when the server ends the stream or `close` is called, and raises `Unavailable` when the connection
    breaks or stays silent.
    """

    def __init__(self, response: BaseHTTPResponse, what: str, max_bytes: int, on_failure: Callable[[], None]) -> None:
        self._response = response
        self._what = what
        self._on_failure = on_failure
        self._is_closed = False
        self._is_reading = False
        self._events = parse(iter(lambda: response.read1(CHUNK_BYTES), b""), max_bytes)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        self._is_reading = True
        try:
            if self._is_closed:
                raise StopIteration
            return next(self._events)
        except (HTTPError, OSError) as error:
            if self._is_closed:
                raise StopIteration from None
            self._is_closed = True
            self._on_failure()
            raise Unavailable(f"{self._what}: the stream broke or fell silent ({type(error).__name__})") from None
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
        # These errors mean that the connection has ended already.
        with contextlib.suppress(OSError, ValueError, RuntimeError):
            self._response.shutdown()
        if not self._is_reading:
            self._response.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
