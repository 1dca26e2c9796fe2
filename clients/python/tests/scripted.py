"""An HTTP server on loopback whose responses a test chooses, for failures that real servers rarely produce on cue."""

import contextlib
import json
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit


@dataclass
class Request:
    method: str
    path: str
    query: dict[str, str]
    headers: Message
    body: Any


@dataclass
class Reply:
    """`body` is sent as JSON unless it is bytes. `late` ends it, after a silence of `late_sec`."""

    body: Any = None
    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)
    late: bytes = b""
    late_sec: float = 0


# Instead of a reply: close the connection, or keep it open without a word.
HANG_UP, SILENCE = Reply(status=0), Reply(status=-1)
BUSY = Reply({"detail": "no quorum"}, 503)
UNKNOWN = Reply({"detail": "the deadline has passed", "outcome": "unknown"}, 503)

Step = Reply | Callable[[Request], Reply]


def events(*frames: tuple[str, str, object]) -> Reply:
    """A stream of (id, event, data) that then ends."""
    text = "".join(f"id: {id}\nevent: {event}\ndata: {json.dumps(data)}\n\n" for id, event, data in frames)
    return Reply(text.encode(), headers={"Content-Type": "text/event-stream"})


class Server(ThreadingHTTPServer):
    """Responds with its steps in order, and repeats the last one. The paths in `fixed` take no step."""

    def __init__(self, steps: tuple[Step, ...]) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.steps = steps
        self.fixed: dict[str, Reply] = {}
        self.connections = 0
        self.requests: list[Request] = []
        self.stopped = threading.Event()


class _Handler(BaseHTTPRequestHandler):
    server: Server

    def setup(self) -> None:
        super().setup()
        self.server.connections += 1

    def respond(self) -> None:
        url, data = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = Request(self.command, url.path, dict(parse_qsl(url.query)), self.headers, json.loads(data or "null"))
        step: Step | None = self.server.fixed.get(url.path)
        if step is None:
            self.server.requests.append(request)
            step = self.server.steps[min(len(self.server.requests), len(self.server.steps)) - 1]
        reply = step if isinstance(step, Reply) else step(request)
        if reply is SILENCE:
            self.server.stopped.wait()
        if reply.status <= 0:
            return
        body = reply.body if isinstance(reply.body, bytes) else json.dumps(reply.body).encode()
        self.send_response_only(reply.status)
        for name, value in ({"Content-Length": str(len(body + reply.late))} | reply.headers).items():
            self.send_header(name, value)
        with contextlib.suppress(ConnectionError):
            self.end_headers()
            self.wfile.write(body)
            if reply.late and not self.server.stopped.wait(reply.late_sec):
                self.wfile.write(reply.late)

    do_GET = do_PUT = do_POST = do_DELETE = respond


@contextlib.contextmanager
def serving(*steps: Step) -> Iterator[Server]:
    with Server(steps) as server:
        threading.Thread(target=server.serve_forever, args=(0.005,), daemon=True).start()
        try:
            yield server
        finally:
            server.stopped.set()
            server.shutdown()
