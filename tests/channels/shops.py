"""The shop of the manual's examples in several web frameworks, each with its default settings.

    shops.py FRAMEWORK PORT

Each request that reaches a handler is appended to `requests.jsonl`. `http.server` uses TLS, with `server.crt` and
`server.key`, and has the paths `/status/CODE,CODE…`, `/cut` and `/slow` too.
"""

import http.server
import json
import ssl
import sys
import threading
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Any

CHARGE = {"id": "ch_1", "coupon": None}
ROUTES = [("POST", "/hook"), ("POST", "/charges"), ("DELETE", "/charges/ch_1")]


def record(method: str, path: str, headers: Iterable[tuple[str, str]], body: bytes) -> None:
    named = {name.lower(): value for name, value in headers}
    with Path("requests.jsonl").open("a") as log:
        log.write(json.dumps({"line": f"{method} {path}", "headers": named, "body": body.decode()}) + "\n")


def serve_cherrypy(port: int) -> None:
    import cherrypy

    def handle(*_segments: str) -> Any:
        request = cherrypy.request
        if (request.method, request.path_info) not in ROUTES:
            raise cherrypy.NotFound
        body = request.body.read() if request.process_request_body else b""
        record(request.method, request.path_info, request.headers.items(), body)
        return CHARGE

    class Root:
        default = staticmethod(cherrypy.expose(cherrypy.tools.json_out()(handle)))

    cherrypy.quickstart(Root(), config={"global": {"server.socket_port": port}})


def serve_flask(port: int) -> None:
    from flask import Flask, request

    def handle() -> Any:
        # Like Fastify, this rejects an empty body that is announced as JSON.
        if request.is_json:
            request.get_json()
        record(request.method, request.path, request.headers.items(), request.get_data())
        return CHARGE

    app = Flask("shop")
    for method, path in ROUTES:
        app.add_url_rule(path, view_func=handle, methods=[method])
    app.run(port=port)


def serve_fastapi(port: int) -> None:
    import uvicorn
    from fastapi import FastAPI, Request

    async def handle(request: Request) -> Any:
        record(request.method, request.url.path, request.headers.items(), await request.body())
        return CHARGE

    app = FastAPI()
    for method, path in ROUTES:
        app.add_api_route(path, handle, methods=[method])
    uvicorn.run(app, port=port)


def serve_standard_library(port: int) -> None:
    attempts: Counter[str] = Counter()

    class Handler(http.server.BaseHTTPRequestHandler):
        """It sends no Content-Length, and closes without TLS's close_notify."""

        def do_POST(self) -> None:
            sent = self.rfile.read(int(self.headers.get("content-length", 0)))
            is_partial = self.path in ("/cut", "/slow")
            if self.path.startswith("/status/"):
                key = self.headers["webhook-id"] or self.headers["idempotency-key"]
                status = int(self.path.removeprefix("/status/").split(",")[attempts[key]])
                attempts[key] += 1
            elif is_partial or (self.command, self.path) in ROUTES:
                status = 200
            else:
                self.send_error(404)
                return
            record(self.command, self.path, self.headers.items(), sent)
            body = json.dumps(CHARGE).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Location", "/charges/ch_1")
            if is_partial:
                self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body[:5] if is_partial else body)
            if self.path == "/slow":
                threading.Event().wait()

        def do_DELETE(self) -> None:
            self.do_POST()

    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain("server.crt", "server.key")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


FRAMEWORKS = {
    "cherrypy": serve_cherrypy,
    "flask": serve_flask,
    "fastapi": serve_fastapi,
    "http.server": serve_standard_library,
}

if __name__ == "__main__":
    FRAMEWORKS[sys.argv[1]](int(sys.argv[2]))
