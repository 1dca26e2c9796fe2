#!/usr/bin/env python3
"""Passes only stage 1 of docs/learn/coordinator.md: it writes to all nodes, and reads from the first."""

import json
import os
import traceback
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

NODES = [entry.split("=", 1)[1] for entry in os.environ["BACKENDS"].split(",")]


def call(node: str, method: str, path: str, body: object = None) -> Any:
    """A node's reply, or None for status 404. Raises OSError if the node is down or does not reply."""
    data = None if body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(urllib.request.Request(node + path, data, method=method), timeout=1) as reply:
            return json.load(reply)
    except urllib.error.HTTPError as error:
        if error.code == 404:
            return None
        raise


def get(key: str) -> Any:
    """The key's value, or None if it is absent."""
    reply = call(NODES[0], "GET", f"/kv/{key}")
    return None if reply is None else reply["value"]["data"]


def put(key: str, value: Any) -> None:
    for node in NODES:
        call(node, "PUT", f"/kv/{key}", {"value": value})


def cas(key: str, old: Any, new: Any) -> dict[str, Any]:
    """Not atomic: another write can come between the get and the put."""
    current = get(key)
    if current != old:
        return {"ok": False, "current": current}
    put(key, new)
    return {"ok": True}


class Handler(BaseHTTPRequestHandler):
    def route(self) -> tuple[int, object]:
        key = self.path.removeprefix("/kv/")
        if self.command == "GET":
            value = get(key)
            return (404, {"detail": "no such key"}) if value is None else (200, {"value": value})
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.command == "PUT":
            put(key, body["value"])
            return 200, {"ok": True}
        return 200, cas(body["key"], body.get("old"), body["new"])

    def respond(self) -> None:
        try:
            status, body = self.route()
        except Exception as error:
            if not isinstance(error, OSError):
                traceback.print_exc()
            status, body = 503, {"detail": repr(error)}  # the client learns that the outcome is unknown
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    do_GET = do_PUT = do_POST = respond

    def log_message(self, format: str, *args: Any) -> None:
        """A line for each request would hide your own output."""


if __name__ == "__main__":
    host, port = os.environ["LISTEN"].rsplit(":", 1)
    ThreadingHTTPServer.request_queue_size = 64
    ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
