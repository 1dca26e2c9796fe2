"""What a scenario can do with a running service. Each step adds to its transcript.

In a transcript, `>` is a request, `<` its response, `sent` what the service sent to others, and `row` what it stored.
"""

import base64
import contextlib
import copy
import email
import email.policy
import hashlib
import http.client
import json
import re
import sqlite3
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

import psycopg
from credentials import derived_key, sha256, signature, unsealed
from jsontext import canonical, compact, readable
from peers import Peer, Reply, Request
from processes import TIMEOUT_SEC, status_of, wait_for
from transcript import RFC_3339, Transcript

API = "/api/v1"
BACKUP = {"distributor": "/distribution/backup", "workflow": "/workflows/backup"}
# Headers that belong to the connection or differ each time.
VOLATILE_HEADERS = {"date", "content-length", "connection", "host", "x-request-id", "traceparent"}
SEALED_COLUMNS = {"configuration", "secret", "old_secret", "health_check", "target", "callback_url"}
# A job that is due within this time is waited for. That covers the first retries.
SOON_MS = 5_000

Row = dict[str, Any]


@dataclass
class Scenario:
    service: str
    transcript: Transcript
    peer: Peer
    mail: Peer
    # An address that refuses connections.
    down: str
    kv: str
    database: sqlite3.Connection | psycopg.Connection[Any]
    address: str = ""
    # The name and the tenant of the key that requests carry.
    key: tuple[str, str] | None = None
    shown_rows: set[str] = field(default_factory=set)

    def note(self, text: str) -> None:
        self.transcript.add(f"\n# {text}")

    def act_as(self, name: str, tenant: str = "default") -> None:
        self.key = (name, tenant)
        self.note(f"as {name} of {tenant}")

    def url(self, path: str, *replies: Reply) -> str:
        """A URL of the peer, which gives these replies first."""
        self.peer.replies[path] += replies
        url = f"http://{self.peer.address}{path}"
        self.transcript.name(sha256(compact(url)), f"hash of the URL {path}")
        return url

    def put_in_kv(self, key: str, value: Any) -> None:
        assert status_of(self.kv, "PUT", f"/kv/{key}", compact({"value": value})) in (200, 201)

    def execute(self, statement: str) -> None:
        """Changes the database, for states that the API cannot produce."""
        self.note(statement)
        self.database.execute(statement)

    @contextlib.contextmanager
    def exchange(
        self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None
    ) -> Iterator[http.client.HTTPResponse]:
        """Sends a request without recording it. A path is below /api/v1 unless it begins with `//`."""
        defaults = {"authorization": f"Bearer {derived_key(*self.key)}"} if self.key else {}
        if body is not None:
            defaults["content-type"] = "application/json"
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_SEC)) as connection:
            sent = None if body is None else compact(body).encode()
            connection.request(method, full_path(path), sent, defaults | (headers or {}))
            with connection.getresponse() as response:
                yield response

    def peek(self, path: str, body: Any = None) -> Any:
        """A successful GET, or a POST if there is a body, that is not recorded."""
        with self.exchange("GET" if body is None else "POST", path, body) as response:
            text = response.read()
            assert response.status < 300, text
            return json.loads(text)

    @contextlib.contextmanager
    def opened(
        self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None
    ) -> Iterator[http.client.HTTPResponse]:
        """Records a request and the head of its response. The caller reads the body."""
        request = [method, full_path(path), shown_headers(headers or {}), "" if body is None else compact(body)]
        self.transcript.add("\n> " + " ".join(filter(None, map(abridged, request))))
        with self.exchange(method, path, body, headers) as response:
            self.transcript.add(f"< {head_of(response)}")
            yield response

    def call(self, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None) -> Any:
        with self.opened(method, path, body, headers) as response:
            text = response.read().decode()
        self.transcript.add(readable(canonical(text), self.transcript.length))
        return json.loads(text)

    def get(self, path: str) -> Any:
        return self.call("GET", path)

    def post(self, path: str, body: Any = None, headers: dict[str, str] | None = None) -> Any:
        return self.call("POST", path, body, headers)

    def put(self, path: str, body: Any) -> Any:
        return self.call("PUT", path, body)

    def attempt(self, label: str, method: str, path: str, body: Any = None) -> None:
        """Records a request in one line: its error, or else its status and warnings."""
        with self.exchange(method, path, body) as response:
            found = canonical(response.read().decode())
        outcome = shown_error(found) if response.status >= 300 else compact(found.get("warnings", []))
        self.transcript.add(f"{abridged(label)} -> {response.status} {abridged(outcome)}".removesuffix(" []"))

    def queries(self, path: str, *queries: str) -> None:
        self.note(f"GET {path}")
        for query in queries:
            self.attempt(f"?{query}", "GET", f"{path}?{query}")

    def variants(self, method: str, path: str, body: Row, *changes: tuple[str, Any]) -> None:
        """Tries a body with one field changed at a time. A field is named by its path, such as `steps.0.id`."""
        self.note(f"{method} {path} {compact(body)}")
        for name, value in changes:
            label = f"without {name}" if value is ... else f"{name} = {compact(value)}"
            self.attempt(label, method, path, changed(body, name, value))

    def malformed(self, method: str, path: str, body: Row, *opaque: str) -> None:
        """Tries a body with each field missing, null, of another type, and with an unknown field in each object."""
        self.variants(method, path, body, *damages(body, "", opaque))
        bodies: list[Any] = [[], "text", None]
        for wrong in bodies:
            self.attempt(f"the body {compact(wrong) if wrong is not None else 'is missing'}", method, path, wrong)

    def tables(self) -> dict[str, list[Row]]:
        key, self.key = self.key, self.key and ("admin", "default")
        with self.exchange("POST", f"{BACKUP[self.service]}/snapshot") as response:
            lines = [json.loads(line) for line in response.read().splitlines() if line]
        self.key = key
        assert "end" in lines[-1], lines[-1]
        tables: dict[str, list[Row]] = {}
        for page in (line["page"] for line in lines if "page" in line):
            tables.setdefault(page["table"], []).extend(
                dict(zip(page["columns"], row, strict=True)) for row in page["rows"]
            )
        # How the starts and steps of workflows fall into batches depends on timing.
        tables.pop("progress_outbox", None)
        for table in tables.keys() & {"jobs", "lanes"}:
            tables[table] = [row for row in tables[table] if not row["lane"].startswith("progress/")]
            if not tables[table]:
                del tables[table]
        return tables

    def settle(self) -> None:
        """Waits until no job runs or is about to."""

        def is_idle() -> bool:
            soon = int(time.time() * 1000) + SOON_MS
            paused = f"SELECT lane FROM lanes WHERE paused_until > {soon}"
            is_due = f"expires_at < {soon} OR (due_at < {soon} AND lane NOT IN ({paused}))"
            busy = f"SELECT id FROM jobs WHERE state = 'running' OR (state = 'waiting' AND ({is_due}))"
            return not self.database.execute(busy).fetchall()

        wait_for("no job is due", is_idle)

    def wait(self, path: str, holds: Callable[[Any], object]) -> Any:
        """Polls until the response meets a condition. Returns it."""
        return wait_for(f"{path} is as expected", lambda: found if holds(found := self.peek(path)) else None)

    def sent(self) -> list[Request]:
        """Settles, and records what the peers have received since the last call."""
        self.settle()
        return self.sent_so_far()

    def sent_so_far(self) -> list[Request]:
        requests = [self.peer.requests.pop(0) for _ in range(len(self.peer.requests))]
        mails = [self.mail.mails.pop(0) for _ in range(len(self.mail.mails))]
        self.transcript.add_unordered([*map(self._shown_request, requests), *(shown_mail(*mail) for mail in mails)])
        return requests

    def _shown_request(self, request: Request) -> str:
        headers = shown_headers(request.headers)
        if "webhook-signature" in request.headers:
            for secret in self.transcript.numbers["secret"]:
                headers = headers.replace(signature(secret, request.headers, request.body), f"signed({secret})")
        checksum = base64.b64encode(hashlib.md5(request.body.encode()).digest()).decode()
        headers = headers.replace(checksum, "<md5 of the body>")
        path = re.sub(r"(?<=X-Amz-Signature=)[0-9a-f]{64}", "<signature>", request.path)
        path = re.sub(r"(?<=X-Amz-Date=)\d{8}T\d{6}Z|(?<=%2F)\d{8}(?=%2F)", "<date>", path)
        return f"\nsent {request.method} {path} {headers}\n{request.body}".rstrip()

    def stored(self, *names: str) -> None:
        """Settles, and records the new and changed rows of these tables, or of all. Null columns are left out."""
        self.settle()
        self.note("stored: " + (", ".join(names) or "all tables"))
        for table, rows in sorted(self.tables().items()):
            # What the tables of the lists hold depends on the timing of a background task.
            is_hidden = table in ("workers", "secrets", "event_names") or table.startswith("list_")
            if table in names or not (names or is_hidden):
                texts = [shown_row(table, row) for row in rows]
                self.transcript.add_unordered(text for text in texts if text not in self.shown_rows)
                self.shown_rows.update(texts)
                self.transcript.add(f"{len(rows)} in {table}")


def full_path(path: str) -> str:
    return path[1:] if path.startswith("//") else API + path


def abridged(text: str) -> str:
    """Shortens the repetitions with which scenarios exceed limits."""
    return re.sub(r"(.{1,20}?)\1{19,}", lambda found: f"<{len(found[0]) // len(found[1])} times {found[1]}>", text)


def shown_headers(headers: dict[str, str]) -> str:
    return " ".join(f"[{name}: {headers[name]}]" for name in sorted(headers.keys() - VOLATILE_HEADERS))


def head_of(response: http.client.HTTPResponse) -> str:
    headers = {name.lower(): response.getheader(name, "") for name in response.headers}
    return f"{response.status} {shown_headers(headers)}"


def shown_error(body: Row) -> str:
    """Shortens an error that has the usual form. Any other is shown in full."""
    message, named = body.get("message"), body.get("details", {}).get("field")
    details = {"field": named, "issue": str(message).removeprefix(f"{named}: ")} if named else {}
    usual = {"detail": message, "details": details, "request_id": None}
    if not (usual.items() <= body.items() and RFC_3339.fullmatch(body.get("timestamp", ""))):
        return compact(body)
    rest = {name: value for name, value in body.items() if name not in (*usual, "timestamp", "error", "message")}
    return f"{body['error']}{f' in {named}' if named else ''} | {message} {compact(rest) if rest else ''}".strip()


def shown_mail(envelope: str, content: bytes) -> str:
    mail = email.message_from_bytes(content, policy=email.policy.default)
    lines = [f"\nsent {envelope}", *(f"{name}: {mail[name]}" for name in ("From", "To", "Subject", "Message-ID"))]
    for part in mail.walk():
        lines.append(f"[{part.get_content_type()} {part.get_filename('inline')}]")
        if not part.is_multipart():
            lines += str(part.get_content()).strip().splitlines()
    return "\n".join(lines)


def shown_row(table: str, row: Row) -> str:
    def shown(column: str, value: Any) -> str:
        if column in SEALED_COLUMNS or (table, column) == ("report_subscriptions", "body"):
            return f"sealed'{unsealed(value)}'"
        if (table, column) in {("workflows", "parts_sum"), ("workflow_parts", "token")}:
            return "<random>"
        return f"'{value}'" if isinstance(value, str) else str(value)

    return f"row {table} " + " ".join(
        f"{name}={shown(name, value)}" for name, value in row.items() if value is not None
    )


def changed(body: Row, name: str, value: Any) -> Row:
    """A copy with another value at a path. `...` removes the field."""
    body = copy.deepcopy(body)
    *parents, last = (int(part) if part.isdigit() else part for part in name.split("."))
    parent: Any = body
    for part in parents:
        parent = parent[part]
    if value is ...:
        del parent[last]
    else:
        parent[last] = value
    return body


def damages(value: Any, prefix: str, opaque: tuple[str, ...]) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        yield f"{prefix}surprise", 1
    for key, item in value.items() if isinstance(value, dict) else enumerate(value[:1]):
        name = f"{prefix}{key}"
        if isinstance(value, dict):
            yield from [(name, ...), (name, None)]
        # serde reads a struct from a list unless it is told not to.
        yield name, [] if isinstance(item, dict) else 7 if isinstance(item, str) else "text"
        if isinstance(item, dict | list) and key not in opaque:
            yield from damages(item, f"{name}.", opaque)
