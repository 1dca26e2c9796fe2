"""What is repeated and what is not, against scripted servers; settings; the event parser."""

import contextlib
import itertools
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from email.utils import formatdate
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import blocking
import pytest
from dronedispatch._sse import Event, Parser
from dronedispatch._transport import ID_FORGOTTEN
from one_process import ROOT, reserve_port
from scripted import BUSY, HANG_UP, SILENCE, UNKNOWN, Reply, serving

from dronedispatch import KV, BadResponse, NotFound, OutcomeUnknown, Rejected, ServerWarning, Unavailable, WrongServer

pytestmark = pytest.mark.usefixtures("both_clients")

WRITTEN = Reply({"ok": True, "version": "v", "value": 1})
FOUND = Reply({"key": "k", "value": 1, "version": "v"})
# For an attempt that is meant to time out, but long enough for one that is not.
SHORT_SEC = 0.3


@pytest.fixture
def dead() -> Iterator[str]:
    with contextlib.ExitStack() as stack:
        yield f"http://127.0.0.1:{reserve_port(stack)}"


def test_a_write_moves_on_while_nothing_has_happened_and_then_stays(dead: str) -> None:
    with serving(BUSY) as busy, serving(WRITTEN) as good:
        kv = KV([dead, busy.url, good.url])
        assert (kv.incr("k"), kv.incr("k")) == (1, 1)
    assert len(busy.requests) == 1
    assert [request.headers["Request-Attempt"] for request in good.requests] == ["1", "1"]


@pytest.mark.parametrize("failure", [UNKNOWN, HANG_UP, Reply(b"{", headers={"Content-Length": "9"})])
def test_an_attempt_that_has_ended_is_repeated_with_its_id(failure: Reply) -> None:
    with serving(failure, BUSY, WRITTEN) as server:
        assert KV(server.url).incr("k") == 1
    (request_id,) = {request.headers["Request-Id"] for request in server.requests}
    assert uuid.UUID(request_id).version == 7
    assert [request.headers["Request-Attempt"] for request in server.requests] == ["1", "2", "3"]


@pytest.mark.parametrize("failure", [SILENCE, Reply(b"<html>", 504), Reply(b"upstream reset", 503), Reply({}, 500)])
def test_an_attempt_that_may_still_begin_is_not_repeated(failure: Reply) -> None:
    with serving(failure) as first, serving(WRITTEN) as second:
        with pytest.raises(OutcomeUnknown):
            KV([first.url, second.url], attempt_timeout=SHORT_SEC).put("k", 1)
        assert second.requests == []


def test_an_increment_is_repeated_once_kvfront_would_distrust_its_first_attempt(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with serving(Reply(b"", 504)) as first, serving(WRITTEN) as second:
        monkeypatch.setattr("dronedispatch._transport.FIRST_INCREMENT_SEC", 600)
        with pytest.raises(OutcomeUnknown):
            KV([first.url, second.url]).incr("k")
        monkeypatch.setattr("dronedispatch._transport.FIRST_INCREMENT_SEC", 0)
        assert KV([first.url, second.url]).incr("k") == 1
    assert [request.headers["Request-Id"] for request in second.requests] == [first.requests[1].headers["Request-Id"]]


def test_reads_and_writes_on_a_version_leave_a_silent_server() -> None:
    with serving(SILENCE) as silent, serving(FOUND) as reading, serving(WRITTEN) as writing:
        assert KV([silent.url, reading.url], attempt_timeout=SHORT_SEC).get("k") == 1
        assert KV([silent.url, writing.url], attempt_timeout=SHORT_SEC).cas("k", 2, version="u") == "v"


@pytest.mark.parametrize("later", [BUSY, Reply({"detail": "revoked"}, 401)])
def test_an_unknown_outcome_stays_unknown(later: Reply) -> None:
    with serving(UNKNOWN, later) as server, pytest.raises(OutcomeUnknown, match="may or may not"):
        KV(server.url, timeout=SHORT_SEC).put("k", 1)


@pytest.mark.parametrize("reason", ID_FORGOTTEN)
def test_an_id_that_the_key_has_forgotten_is_not_sent_again(reason: str) -> None:
    sources = (
        "kvfront/src/etcd/cells.rs",
        "libs/kv/register/src/command/answer.rs",
        "libs/kv/register/src/paxos/proposer/prepare.rs",
    )
    assert any(f'{reason}"' in (ROOT / source).read_text() for source in sources), "kvfront's wording has changed"
    forgotten = Reply({"detail": f"not known: {reason}", "outcome": "unknown"}, 503)
    with serving(HANG_UP, UNKNOWN, UNKNOWN, forgotten, WRITTEN) as server, pytest.raises(OutcomeUnknown, match=reason):
        KV(server.url).incr("k")


def test_a_kvstore_in_the_place_of_a_kvfront_is_an_outage(monkeypatch: pytest.MonkeyPatch) -> None:
    # No retry fits into the timeout.
    monkeypatch.setattr("dronedispatch._transport.FIRST_PAUSE_SEC", 600)
    with serving(WRITTEN, Reply({}, 421, {"Dronedispatch-Service": "kvstore"})) as server:
        kv = KV(server.url)
        assert kv.incr("k") == 1
        with pytest.raises(WrongServer):
            kv.incr("k")
        with pytest.raises(Unavailable, match="is a kvstore"):
            kv.put("k", 1)
    assert [request.headers["Dronedispatch-For"] for request in server.requests] == ["kvfront"] * 3


@pytest.mark.parametrize(("first", "connections"), [("kvfront", 1), ("kvstore", 2), (None, 2)])
def test_only_a_kvfront_keeps_its_connection(
    first: str | None, connections: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("scripted._Handler.protocol_version", "HTTP/1.1")
    monkeypatch.setattr("dronedispatch._addressee.DOUBTFUL_LIFETIME_SEC", 0)
    kvfront = Reply(WRITTEN.body, headers={"Dronedispatch-Service": "kvfront"})
    with serving(Reply({}, 421, {"Dronedispatch-Service": first} if first else {}), kvfront) as server:
        kv = KV(server.url)
        with pytest.raises(WrongServer if first == "kvstore" else Rejected):
            kv.put("k", 1)
        kv.put("k", 1)
    assert (server.connections, len(server.requests)) == (connections, 2)


def test_a_response_is_read_while_it_arrives_fast_enough(monkeypatch: pytest.MonkeyPatch) -> None:
    # Each look at the clock takes a second, so the chunks of this value outlast the timeout.
    value, clock = "x" * 4_000_000, SimpleNamespace(monotonic=itertools.count().__next__)
    monkeypatch.setattr("dronedispatch._transport.time", clock)
    with serving(Reply({"key": "k", "value": value, "version": "v"})) as server:
        kv = KV(server.url, timeout=30, attempt_timeout=30)
        with pytest.raises(Unavailable):
            kv.get("k")
        monkeypatch.setattr("dronedispatch._transport.MIN_BYTES_PER_SEC", 100)
        assert kv.get("k") is not None
    assert len(server.requests) == 2


def test_a_write_without_an_id_is_sent_once() -> None:
    with serving(HANG_UP, WRITTEN) as server, pytest.raises(OutcomeUnknown):
        KV(server.url).batch([{"op": "incr", "key": "k"}])
    assert len(server.requests) == 1


def test_an_outage_names_each_server(dead: str) -> None:
    with serving(Reply(BUSY.body, 503, {"Retry-After": "600"})) as busy:
        with pytest.raises(Unavailable, match="503 no quorum") as raised:
            KV(busy.url).put("k", 1)
        assert (raised.value.retry_after, len(busy.requests)) == (600, 1)
    with pytest.raises(Unavailable, match=f"PUT /kv/k at {dead}: .*refused"):
        KV(dead, timeout=SHORT_SEC).put("k", 1)


def test_a_clock_that_is_ahead_gives_way_to_the_servers() -> None:
    server_time = int(time.time()) - 3600
    ahead = Reply({"detail": "ahead", "field": "Request-Id"}, 422, {"Date": formatdate(server_time, usegmt=True)})
    with serving(ahead, WRITTEN) as server:
        KV(server.url).put("k", 1)
    id_time = (uuid.UUID(server.requests[1].headers["Request-Id"]).int >> 80) / 1000
    assert server_time - 1 <= id_time < server_time + 1800


def test_a_redirect_does_not_carry_the_key_away() -> None:
    with serving(FOUND) as other, serving(Reply(b"", 307, {"Location": other.url})) as server:
        with pytest.raises(Rejected, match="redirects are not followed"):
            KV(server.url, key="s3cret").get("k")
        assert (server.requests[0].headers["Authorization"], other.requests) == ("Bearer s3cret", [])


@pytest.mark.parametrize(
    ("reply", "error"),
    [
        (Reply({"key": "k", "version": "v", "value": "x" * 200}), BadResponse),
        (Reply(b"<html>"), BadResponse),
        (Reply([]), BadResponse),
        (Reply({"detail": "no such path"}, 404), NotFound),
    ],
)
def test_a_foreign_or_oversized_response_is_not_taken_for_a_result(reply: Reply, error: type[Exception]) -> None:
    with serving(reply) as server, pytest.raises(error):
        KV(server.url, max_response_bytes=100).get("k")


def test_the_servers_texts_are_made_printable() -> None:
    warned = Reply(WRITTEN.body, headers={"X-Warning": "ignored"})
    with serving(warned, Reply({"detail": "a\x1b[2J", "field": "key"}, 422)) as server:
        with pytest.warns(ServerWarning, match="PUT /kv/k: ignored") as caught:
            KV(server.url).put("k", 1)
        with pytest.raises(Rejected) as raised:
            KV(server.url).put("k", 1)
    assert caught[0].filename == (__file__ if isinstance(KV, type) else blocking.__file__)
    assert (str(raised.value), raised.value.field) == (r"PUT /kv/k: 422 a\x1b[2J", "key")


def test_settings_come_from_the_variables_of_the_commands(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    assert repr(KV()) == "KV('http://127.0.0.1:9000')"
    monkeypatch.setenv("PORT_BASE", "100")
    assert repr(KV()) == "KV('http://127.0.0.1:1100')"
    (tmp_path / "key").write_text("from-file\n")
    monkeypatch.setenv("API_KEY_FILE", str(tmp_path / "key"))
    with serving(FOUND) as server:
        monkeypatch.setenv("KVFRONT_URL", f" {server.url}/behind/proxy/ ,")
        KV().get("k")
    assert (server.requests[-1].path, server.requests[-1].headers["Authorization"]) == (
        "/behind/proxy/kv/k",
        "Bearer from-file",
    )


SECRET = "s3cret"


@pytest.mark.parametrize(
    ("settings", "complaint"),
    [
        ({"urls": "localhost:9000"}, "urls: got 'localhost:9000'"),
        ({"urls": []}, "no URL"),
        ({"urls": f"http://key:{SECRET}@localhost:x"}, "http://…@localhost:x"),
        ({"key": f"{SECRET}\nX: y"}, "key: "),
        ({"timeout": float("nan")}, "timeout: got nan"),
        ({"urls": "https://localhost", "ca_file": "missing.pem"}, "ca_file .*missing.pem"),
        ({"urls": "http://localhost", "ca_file": "ca.pem"}, "expected https://"),
    ],
)
def test_bad_settings_are_named_without_the_key(settings: dict[str, Any], complaint: str) -> None:
    with pytest.raises(ValueError, match=complaint) as raised:
        KV(**settings)
    assert SECRET not in "".join(traceback.format_exception(raised.value))


def test_a_key_in_a_url_is_sent_but_not_shown() -> None:
    with serving(FOUND) as server:
        kv = KV(server.url.replace("//", f"//key:{SECRET}@"))
        kv.get("k")
    assert (server.requests[0].headers["Authorization"], repr(kv)) == (f"Bearer {SECRET}", f"KV({server.url!r})")


@pytest.mark.parametrize(
    ("call", "complaint"),
    [
        (lambda kv: kv.put("k", {"a": [float("nan")]}), "value of 'k'"),
        (lambda kv: kv.put("k", {1}), "value of 'k'"),
        (lambda kv: kv.put("..", 1), "key: got '..'"),
        (lambda kv: kv.put("k", 1, ttl=0), "ttl: got 0"),
        (lambda kv: kv.get(7), "key: got 7"),
        (lambda kv: kv.cas("k", 1), "exactly one of"),
        (lambda kv: kv.incr("k", 1.5), "by: got 1.5"),
        (lambda kv: kv.scan(None), "prefix: got None"),
        (lambda kv: kv.delete_prefix(""), "prefix: got ''"),
        (lambda kv: kv.lock("l", wait=-1), "wait: got -1"),
        (lambda kv: kv.elect("l", ""), "owner: got ''"),
        (lambda kv: kv.register("k", 1, ttl=float("inf")), "ttl: got inf"),
    ],
)
def test_bad_arguments_are_named_before_any_request(dead: str, call: Callable[[KV], object], complaint: str) -> None:
    with pytest.raises((ValueError, TypeError), match=complaint):
        call(KV(dead))


@pytest.mark.parametrize("size", [1, 2, 3, 7, 1000])
def test_events_are_whole_however_their_bytes_arrive(size: int) -> None:
    data = ": hello\n\nid: 1\r\nevent: a\r\ndata: ü\u2028\r\ndata:b\r\n\r\nid: 2\n\ndata: c\r\rdata: cut off".encode()
    chunks = [data[at : at + size] for at in range(0, len(data), size)]

    def parse(parser: Parser) -> list[Event]:
        return [event for chunk in chunks for event in parser.feed(chunk)]

    assert parse(Parser(100)) == [
        Event("a", "ü\u2028\nb", "1"),
        Event("message", "", "2"),
        Event("message", "c", "2"),
    ]
    with pytest.raises(BadResponse):
        parse(Parser(20))
