"""A receiver of webhooks for the page's tests. A request's path chooses the response: `/410` gets 410."""

import contextlib
import http.server
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from email.message import Message

# The body of its error responses. It must stay text on the page.
ERROR_PAGE = "<h1>Shop closed</h1>"


@dataclass
class Shop:
    url: str = ""
    # The headers of the requests that it has accepted.
    accepted: list[Message] = field(default_factory=list)


@contextlib.contextmanager
def running_shop() -> Iterator[Shop]:
    shop = Shop()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            status = int(self.path[1:4])
            body = b"" if status < 300 else ERROR_PAGE.encode()
            if status < 300:
                shop.accepted.append(self.headers)
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Logs nothing."""

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        shop.url = f"http://127.0.0.1:{server.server_port}"
        yield shop
        server.shutdown()
