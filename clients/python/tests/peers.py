"""Small servers beside the real system: a relay that loses responses, and a receiver of webhooks."""

import contextlib
import queue
import select
import socket
import socketserver
import threading
from collections.abc import Iterator
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TypeVar
from urllib.parse import urlsplit

Server = TypeVar("Server", bound=socketserver.TCPServer)


@contextlib.contextmanager
def serving(server: Server) -> Iterator[Server]:
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    with server:
        try:
            yield server
        finally:
            server.shutdown()


class Relay(socketserver.ThreadingTCPServer):
    """Passes connections on. While `loses_responses`, it closes one as soon as the server has begun to respond."""

    daemon_threads = True

    def __init__(self, target: str) -> None:
        super().__init__(("127.0.0.1", 0), _Relayed)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.target = ("127.0.0.1", urlsplit(target).port or 0)
        self.loses_responses = False
        self.lost = 0


class _Relayed(socketserver.BaseRequestHandler):
    server: Relay

    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(self.server.target) as upstream:
            other = {self.request: upstream, upstream: self.request}
            while True:
                source = select.select(other, [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                if source is upstream and self.server.loses_responses:
                    self.server.lost += 1
                    return
                other[source].sendall(data)


class Receiver(ThreadingHTTPServer):
    """Accepts every POST, and queues its headers and body."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Received)
        self.url = f"http://127.0.0.1:{self.server_port}/hook"
        self.requests: queue.Queue[tuple[Message, bytes]] = queue.Queue()


class _Received(BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        self.server.requests.put((self.headers, self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass
