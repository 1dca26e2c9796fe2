"""Sends one request to Consul and to us, and makes the responses comparable.

Session ids and indexes differ between the two. So a request names them with placeholders, and in a response an id is
replaced by its placeholder, and an index by its rank among the indexes of the same key or session.

    <session N>   the id of the Nth session that was created, from 0
    <index N>     the Nth newest index that was seen of the request's key, from 0
"""

import json
import re
from collections import defaultdict
from dataclasses import dataclass
from typing import Any

from client import Client, Response

UNKNOWN_SESSION = "00000000-1111-2222-3333-444444444444"
# Clients read indexes as doubles.
MAX_INDEX = 2**53
# Consul's Go client parses these.
READ_HEADERS = ("X-Consul-Index", "X-Consul-KnownLeader", "X-Consul-LastContact")


@dataclass(frozen=True)
class Request:
    line: str
    body: object = b""
    key: str = ""


@dataclass(frozen=True)
class Outcome:
    status: int
    body: Any
    read_headers: list[str]


class Side:
    """One system, with the sessions and indexes that it has issued."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.sessions: list[str] = []
        self.indexes: defaultdict[str, set[int]] = defaultdict(set)

    def run(self, request: Request) -> Outcome:
        return self.outcome(request, self.call(request))

    def call(self, request: Request) -> Response:
        body = request.body
        if not isinstance(body, bytes):
            body = self.fill(json.dumps(body), request.key).encode()
        response = self.client.call(self.fill(request.line, request.key), body)
        if "/session/create" in request.line and response.status == 200:
            self.sessions.append(response.json()["ID"])
        return response

    def fill(self, text: str, key: str) -> str:
        sessions, indexes = dict(enumerate(self.sessions)), dict(enumerate(sorted(self.indexes[key], reverse=True)))
        text = re.sub(r"<session (\d+)>", lambda found: sessions.get(int(found[1]), UNKNOWN_SESSION), text)
        return re.sub(r'"?<index (\d+)>"?', lambda found: str(indexes.get(int(found[1]), 1)), text)

    def outcome(self, request: Request, response: Response) -> Outcome:
        body: Any = response.body
        for number, session in enumerate(self.sessions):
            body = body.replace(session.encode(), f"<session {number}>".encode())
        if body and response.headers.get_content_type() == "application/json":
            body = json.loads(re.sub(rb"modify index \d+ != \d+", b"modify index differs", body), object_hook=self.rank)
        if re.search("/session/(list|node)", request.line) and response.status == 200:
            body.sort(key=lambda session: session["ID"])
        is_read = request.line.startswith("GET") and response.status in (200, 404)
        return Outcome(response.status, body, [name for name in READ_HEADERS if is_read and name in response.headers])

    def rank(self, item: dict[str, Any]) -> dict[str, Any]:
        if "ModifyIndex" not in item:
            return item
        seen = self.indexes[item.get("Key") or item.get("ID", "")]
        own = {name: item[name] for name in ("CreateIndex", "ModifyIndex")}
        assert all(0 <= index < MAX_INDEX for index in own.values()), item
        seen.update(filter(None, own.values()))
        return item | {name: sum(other <= index for other in seen) for name, index in own.items()}

    def clear(self) -> None:
        for session in self.client.call("GET /v1/session/list").json():
            assert self.client.call(f"PUT /v1/session/destroy/{session['ID']}").json()
        assert self.client.call("DELETE /v1/kv/?recurse").json()


def transaction(verb: str, key: str, **fields: object) -> Request:
    return Request("PUT /v1/txn", [{"KV": {"Verb": verb, "Key": key, **fields}}], key)


def new_session(**fields: object) -> Request:
    """Without Consul's default health check, which we lack."""
    return Request("PUT /v1/session/create", {"NodeChecks": [], **fields})
