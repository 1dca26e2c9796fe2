"""Watches, locks, registrations and paging under failures that scripted servers produce."""

from collections.abc import Iterator
from itertools import islice
from types import SimpleNamespace
from typing import Any

import pytest
from dronedispatch.kv import _lease, _lock, _registration
from one_process import wait_for
from scripted import BUSY, HANG_UP, SILENCE, UNKNOWN, Reply, Request, events, serving

from dronedispatch import KV, Change, Gap, Lost, OutcomeUnknown, Unavailable

pytestmark = pytest.mark.usefixtures("both_clients")

WAIT_SEC = 60
OK = Reply({"ok": True})
BEGUN: tuple[str, str, object] = ("0", "position", {})


def change(at: str, key: str, value: object, version: str) -> tuple[str, str, object]:
    return at, "change", {"key": key, "value": value, "version": version, "deleted": value is None}


def page(**entries: tuple[object, str]) -> Reply:
    items = [{"key": key, "value": value, "version": version} for key, (value, version) in entries.items()]
    return Reply({"items": items, "next": None})


def granted(expires_in_sec: float = 60, **more: float) -> Reply:
    return Reply({"ok": True, "token": "t0ken", "fence": 7, "expires_in_sec": expires_in_sec, **more})


class Clock:
    """The leases' clock, which moves only when a test says so."""

    seconds = 1000.0

    def pass_time(self, seconds: float, reply: Reply) -> Reply:
        self.seconds += seconds
        return reply


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Iterator[Clock]:
    clock = Clock()
    for module in (_lease, _lock, _registration):
        monkeypatch.setattr(module, "now", lambda: clock.seconds)
    monkeypatch.setattr(_lease, "MAX_SLEEP_SEC", 0.01)
    yield clock
    clock.seconds += 1e6


@pytest.mark.parametrize(("platform", "running"), [("linux", "boot"), ("darwin", "monotonic")])
def test_leases_use_the_clock_that_runs_in_sleep(monkeypatch: pytest.MonkeyPatch, platform: str, running: str) -> None:
    after_sleep = SimpleNamespace(
        CLOCK_BOOTTIME="boot",
        CLOCK_MONOTONIC="monotonic",
        clock_gettime=lambda name: 60 if name == running else 0,
        monotonic=lambda: 0,
    )
    monkeypatch.setattr(_lease, "sys", SimpleNamespace(platform=platform))
    monkeypatch.setattr(_lease, "time", after_sleep)
    assert _lease.now() == 60


def test_a_watch_resumes_and_reports_a_useless_position_as_a_gap() -> None:
    useless = Reply({"detail": "after: unknown"}, 422)
    steps = events(BEGUN, change("1", "a", 1, "1")), BUSY, useless, events(BEGUN, ("2", "gap", {"reason": "slow"}))
    with serving(*steps) as server, KV(server.url).watch("a") as watch:
        assert list(islice(watch, 3)) == [Change("a", 1, "1", False), Gap("after: unknown"), Gap("slow")]
    assert [request.query.get("after") for request in server.requests] == [None, "1", "1", None]


def test_a_watch_resumes_on_another_kvfront_when_its_own_has_no_quorum() -> None:
    with (
        serving(events(BEGUN), BUSY) as cut_off,
        serving(events(BEGUN, change("1", "a", 1, "1"))) as other,
        KV([cut_off.url, other.url]).watch("a") as watch,
    ):
        assert next(watch) == Change("a", 1, "1", False)
    assert [request.query.get("after") for request in other.requests] == ["0"]


def test_a_quiet_watch_outlasts_the_attempt_timeout_behind_a_proxy_that_closes_connections() -> None:
    quiet = events(BEGUN)
    quiet.headers["Connection"] = "close"
    quiet.late, quiet.late_sec = events(change("1", "a", 1, "1")).body, 0.6

    def respond(request: Request) -> Reply:
        return events(("1", "gap", {"reason": "it has reconnected"})) if "after" in request.query else quiet

    with serving(respond) as server, KV(server.url, attempt_timeout=0.3).watch("a") as watch:
        assert next(watch) == Change("a", 1, "1", False)


def test_follow_never_goes_back_and_reads_again_after_a_gap() -> None:
    stream = events(
        BEGUN,
        change("1", "a", "older than the scan", "1"),
        change("2", "gone", "deleted before the scan", "1"),
        change("3", "gone", None, "2"),
        change("4", "a", 1, "3"),
        ("5", "gap", {"reason": "nothing was missed"}),
        change("6", "a", True, "4"),
        ("7", "gap", {"reason": "a delete was missed"}),
        change("8", "b", None, "6"),
    )
    missing = Reply({"detail": "Key not found"}, 404)
    steps = stream, page(a=(1, "2")), missing, page(a=(1, "3")), BUSY, page(b=(2, "5"))
    with serving(*steps) as server, KV(server.url).follow("") as states:
        assert repr(list(islice(states, 4))) == repr([{"a": 1}, {"a": True}, {"b": 2}, {}])


def test_pages_are_added_up_and_an_interrupted_delete_says_how_far_it_got() -> None:
    first = Reply({"count": 2, "deleted": 2, "complete": False, "next": "p2"})
    last = Reply({"count": 3, "deleted": 3, "complete": True, "next": None})
    with serving(first, last, first, last, first, Reply({"detail": "revoked"}, 401)) as server:
        kv = KV(server.url)
        assert (kv.count("p"), kv.delete_prefix("p")) == (5, 5)
        with pytest.raises(OutcomeUnknown, match="at least 2 keys") as raised:
            kv.delete_prefix("p")
    assert raised.value.body == {"deleted": 2}
    assert [request.query.get("after") for request in server.requests] == [None, "p2"] * 3


def test_a_lock_is_counted_from_before_its_request(clock: Clock) -> None:
    slow = lambda _: clock.pass_time(14, granted(waited_sec=4))  # noqa: E731
    with serving(slow, OK) as server, KV(server.url).lock("l", ttl=60) as lock:
        assert lock.remaining == 50
        assert "t0ken" not in repr(lock)


def test_a_grant_that_arrives_late_is_confirmed_or_dropped(clock: Clock) -> None:
    steps = (lambda _: clock.pass_time(61, granted())), Reply({"ok": False}), granted(), OK
    with serving(*steps) as server, KV(server.url).lock("l", ttl=60) as lock:
        assert lock.held
    assert [request.path.split("/")[2] for request in server.requests] == ["acquire", "renew", "acquire", "release"]


def test_a_loss_is_final_even_if_the_renewal_then_succeeds(clock: Clock) -> None:
    with serving(granted(), lambda _: clock.pass_time(40, OK), OK) as server:
        lock = KV(server.url).lock("l", ttl=60)
        clock.seconds += 21
        assert lock.wait_lost(WAIT_SEC)
        assert not lock.held
        with pytest.raises(Lost, match="not renewed within its ttl of 60 s"):
            lock.release()
    assert server.requests[-1].path == "/lock/release/l"


@pytest.mark.parametrize("failure", [None, KeyError("of the block")])
def test_leaving_the_block_reports_a_loss_without_hiding_another_error(clock: Clock, failure: Exception | None) -> None:
    def work(kv: KV) -> None:
        with kv.lock("l", ttl=60) as lock:
            clock.seconds += 21
            assert lock.wait_lost(WAIT_SEC)
            if failure:
                raise failure

    with serving(granted(), Reply({"ok": False})) as server, pytest.raises(KeyError if failure else Lost) as raised:
        work(KV(server.url))
    assert raised.match("lock 'l' was lost: the store rejected its renewal")


def test_a_renewal_leaves_a_silent_kvfront_in_time(clock: Clock) -> None:
    with serving(granted(1.5), SILENCE) as paused, serving(OK) as other:
        with KV([paused.url, other.url], timeout=600, attempt_timeout=600).lock("l", ttl=1.5) as lock:
            clock.seconds += 0.75
            assert wait_for(lambda: lock.remaining == 1.5, WAIT_SEC, 0.01)
        assert other.requests[0].body == {"token": "t0ken", "ttl_sec": 1.5}


def test_a_candidate_waits_in_short_steps_and_through_an_outage() -> None:
    held, outage = Reply({"ok": False, "owner": "ann", "fence": 3}), Reply(BUSY.body, 503, {"Retry-After": "600"})
    with serving(held, outage, granted(600), OK) as server, KV(server.url).elect("l", ttl=600) as leader:
        assert leader.fence == 7
    assert [request.query["wait_sec"] for request in server.requests[:3]] == ["5.0"] * 3
    with serving(outage) as server, pytest.raises(Unavailable):
        KV(server.url).elect("l")


def test_a_candidate_drops_an_id_that_the_store_has_forgotten() -> None:
    with serving(HANG_UP, UNKNOWN, granted(600), OK) as server, KV(server.url).elect("l", ttl=600):
        first, retry, fresh = (request.headers["Request-Id"] for request in server.requests)
    assert first == retry != fresh


def test_a_registration_recognises_its_own_write_whose_response_was_lost(clock: Clock) -> None:
    def swapped(version: str) -> Reply:
        return Reply({"ok": True, "version": version})

    def mismatch(request: Request) -> Reply:
        return Reply({"ok": False, "version": "2", "current": request.body["new"]})

    gives_up = Reply(BUSY.body, 503, {"Retry-After": "600"})
    with serving(swapped("1"), HANG_UP, gives_up, mismatch, swapped("3"), OK) as server:
        with KV(server.url).register("k", {"port": 80}, ttl=60) as registration:

            def is_renewed() -> bool:
                if len(server.requests) < 4:
                    clock.seconds += 1
                return len(server.requests) == 5 and registration.held

            assert wait_for(is_renewed, WAIT_SEC, 0.005)
        sent: list[Any] = [(request.body or request.query)["version"] for request in server.requests]
        assert sent == [None, "1", "1", "1", "2", "3"]


def test_a_registration_that_fails_removes_the_key_that_it_may_have_created() -> None:
    steps = HANG_UP, Reply(BUSY.body, 503, {"Retry-After": "600"}), Reply({"value": "mine", "version": "1"}), OK
    with serving(*steps) as server, pytest.raises(OutcomeUnknown):
        KV(server.url).register("k", "mine", wait=0)
    assert (server.requests[-1].method, server.requests[-1].query) == ("DELETE", {"version": "1"})


def test_a_grant_that_cannot_be_confirmed_is_released(clock: Clock) -> None:
    steps = (lambda _: clock.pass_time(30, granted())), Reply(BUSY.body, 503, {"Retry-After": "600"}), OK
    with serving(*steps) as server, pytest.raises(Unavailable):
        KV(server.url).lock("l", ttl=60, wait=0)
    assert server.requests[-1].path == "/lock/release/l"


@pytest.mark.parametrize("method", ["elect", "register"])
def test_an_outage_neither_hides_an_unknown_outcome_nor_ends_the_wait(clock: Clock, method: str) -> None:
    outage = Reply(BUSY.body, 503, {"Retry-After": "600"})
    steps = HANG_UP, outage, outage, lambda _: clock.pass_time(100, outage)
    with serving(*steps) as server, pytest.raises(OutcomeUnknown):
        getattr(KV(server.url), method)("name", "value", wait=50)
    assert len(server.requests) >= 4
