"""The servers that the programs send to: an HTTP server for receivers and services, and a mail server."""

import contextlib
import socketserver
import threading
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from typing import Any

from processes import POLL_SEC, TIMEOUT_SEC


@dataclass
class Request:
    method: str
    path: str
    headers: dict[str, str]
    body: str


@dataclass
class Reply:
    status: int = 200
    body: str = '{"ok":true}'
    headers: dict[str, str] = field(default_factory=dict)
    # The reply waits until this is set.
    release: threading.Event | None = None


class Peer(socketserver.ThreadingTCPServer):
    """Keeps what it receives. A path gets its queued replies first, and then 200."""

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, handler: type[socketserver.BaseRequestHandler]) -> None:
        super().__init__(("127.0.0.1", 0), handler)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.requests: list[Request] = []
        self.mails: list[tuple[str, bytes]] = []
        self.replies: dict[str, list[Reply]] = defaultdict(list)


class HttpHandler(BaseHTTPRequestHandler):
    server: Peer

    def respond(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        headers = {name.lower(): value for name, value in self.headers.items()}
        queued = self.server.replies[self.path.partition("?")[0]]
        reply = queued.pop(0) if queued else Reply()
        # How the starts and steps of workflows fall into batches depends on timing.
        if not self.path.endswith("/distribution/workflow-progress"):
            self.server.requests.append(Request(self.command, self.path, headers, body))
        if reply.release:
            reply.release.wait(TIMEOUT_SEC)
        self.send_response(reply.status)
        for name, value in ({"content-length": str(len(reply.body.encode()))} | reply.headers).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(reply.body.encode())

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = respond

    def log_message(self, format: str, *args: Any) -> None:
        """The transcript shows the requests."""


class MailHandler(socketserver.StreamRequestHandler):
    server: Peer

    def handle(self) -> None:
        envelope = []
        self.wfile.write(b"220 ready\r\n")
        for line in self.rfile:
            if line.startswith((b"MAIL", b"RCPT")):
                envelope.append(line.decode().strip())
            elif line.startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                # Clients double a dot that begins a line.
                lines = (sent.removeprefix(b".") for sent in iter(self.rfile.readline, b".\r\n"))
                self.server.mails.append((" ".join(envelope), b"".join(lines)))
            self.wfile.write(b"550 no such user\r\n" if line.startswith(b"RCPT TO:<nobody@") else b"250 ok\r\n")


@contextlib.contextmanager
def serving(handler: type[socketserver.BaseRequestHandler]) -> Iterator[Peer]:
    with Peer(handler) as peer:
        threading.Thread(target=peer.serve_forever, args=[POLL_SEC], daemon=True).start()
        try:
            yield peer
        finally:
            peer.shutdown()
