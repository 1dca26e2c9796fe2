"""What only `AsyncKV` has: cancellation and many tasks. The other tests of the KV cover it through `both_clients`."""

import asyncio
import contextlib
import functools
import gc
import inspect
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any, ParamSpec

import pytest
from dronedispatch._tasks import Tasks
from kv_cluster import Cluster, running_cluster
from scripted import BUSY, HANG_UP, SILENCE, Reply, Request, serving

from dronedispatch import KV, AsyncKV, Change, NotAcquired, Unavailable

P = ParamSpec("P")

WAIT_SEC = 60
# No busy machine lets this expire.
LONG_TTL_SEC = 600
GRANTED = Reply({"ok": True, "token": "t0ken", "fence": 7, "expires_in_sec": LONG_TTL_SEC, "version": "1"})


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("kv")) as started:
        yield started


def in_loop(test: Callable[P, Awaitable[None]]) -> Callable[P, None]:
    """Runs a test, which must leave no task and no unhandled exception behind."""

    @functools.wraps(test)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        unhandled: list[object] = []

        async def checked() -> None:
            asyncio.get_running_loop().set_exception_handler(lambda _, context: unhandled.append(context))
            async with asyncio.timeout(WAIT_SEC):
                await test(*args, **kwargs)
                await until(lambda: len(asyncio.all_tasks()) == 1)
            gc.collect()

        asyncio.run(checked())
        assert unhandled == []

    return run


async def until(condition: Callable[[], object]) -> None:
    while not condition():
        await asyncio.sleep(0.005)


async def cancel(task: asyncio.Task[Any]) -> None:
    task.cancel()
    await asyncio.wait([task])
    assert task.cancelled()


def client(urls: str | list[str]) -> AsyncKV:
    return AsyncKV(urls, timeout=WAIT_SEC, attempt_timeout=WAIT_SEC)


class Delayed(threading.Event):
    """A step that replies once it is set."""

    def __init__(self, reply: Reply) -> None:
        super().__init__()
        self._reply = reply

    def __call__(self, _: Request) -> Reply:
        self.wait(WAIT_SEC)
        return self._reply


def test_both_clients_have_the_same_methods() -> None:
    def methods(kind: type) -> dict[str, object]:
        names = {name for name in dir(kind) if not name.startswith("_")} - {"close", "aclose"}
        return {name: inspect.signature(getattr(kind, name)).parameters for name in names}

    assert methods(AsyncKV) == methods(KV)


@in_loop
async def test_a_wait_that_timed_out_does_not_keep_the_lock(cluster: Cluster) -> None:
    async with client(cluster.urls) as kv, kv.lock("late", ttl=LONG_TTL_SEC):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(kv.lock("late", ttl=LONG_TTL_SEC), 0.1)
    # The synchronous client works inside a running loop too.
    assert KV(cluster.urls, timeout=WAIT_SEC).holder("late") is None


@pytest.mark.parametrize(("method", "undo"), [("elect", "POST /lock/release/n"), ("register", "DELETE /kv/n")])
@pytest.mark.parametrize("first", [GRANTED, HANG_UP])
@in_loop
async def test_a_grant_after_the_cancellation_is_released(method: str, undo: str, first: Reply) -> None:
    with serving(late := Delayed(first), GRANTED) as server:
        async with client(server.url) as kv:
            waiter = asyncio.create_task(getattr(kv, method)("n", "me", ttl=LONG_TTL_SEC))
            await until(lambda: server.requests)
            await cancel(waiter)
            late.set()
    assert f"{server.requests[-1].method} {server.requests[-1].path}" == undo


@pytest.mark.parametrize("method", ["elect", "register"])
@pytest.mark.parametrize("reply", [Reply({"ok": False, "version": "1"}), BUSY])
@in_loop
async def test_a_cancelled_wait_makes_no_further_attempt(method: str, reply: Reply) -> None:
    with serving(late := Delayed(reply)) as server:
        async with client(server.url) as kv:
            waiter = asyncio.create_task(getattr(kv, method)("n", "me"))
            await until(lambda: server.requests)
            await cancel(waiter)
            late.set()
    assert len(server.requests) == 1


@pytest.mark.parametrize("method", ["elect", "register"])
@in_loop
async def test_a_cancellation_at_any_step_leaves_nothing_held(cluster: Cluster, method: str) -> None:
    async def use() -> None:
        async with getattr(kv, method)("steps", "me", ttl=LONG_TTL_SEC, wait=0):
            await asyncio.sleep(0)

    kv = client(cluster.urls)
    # Counted from the grant, at which the renewing task starts, into the release.
    for steps in range(8):
        async with kv:
            user = asyncio.create_task(use())
            while not user.done() and not any("'steps'" in task.get_name() for task in asyncio.all_tasks()):
                await asyncio.sleep(0)
            for _ in range(steps):
                await asyncio.sleep(0)
            while user.cancel():
                await asyncio.sleep(0)
        async with kv:
            assert (await kv.holder("steps"), await kv.entry("steps")) == (None, None)


def test_the_end_of_a_loop_releases_and_the_client_serves_the_next_loop(cluster: Cluster) -> None:
    kv, holds = client(cluster.urls), asyncio.Event()

    async def hold() -> None:
        async with kv.lock("loops", ttl=LONG_TTL_SEC) as lock, kv.register("loops", 1, ttl=LONG_TTL_SEC):
            holds.set()
            await lock.wait_lost()

    async def leave_running() -> asyncio.Task[None]:
        holder = asyncio.create_task(hold())
        await asyncio.wait_for(holds.wait(), WAIT_SEC)
        return holder

    assert asyncio.run(leave_running()).cancelled()
    assert (asyncio.run(kv.holder("loops")), asyncio.run(kv.entry("loops"))) == (None, None)


@in_loop
async def test_a_cancelled_read_of_a_watch_loses_nothing(cluster: Cluster) -> None:
    async with client(cluster.urls) as kv, kv.watch("patient/") as watch:
        position = watch.position
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(watch), 0.01)
        version = await kv.put("patient/a", 1)
        await until(lambda: len(asyncio.all_tasks()) == 1)
        assert watch.position == position
        assert await anext(watch) == Change("patient/a", 1, version, deleted=False)
        assert watch.position != position


@in_loop
async def test_a_watch_that_is_dropped_is_closed(cluster: Cluster) -> None:
    async with client(cluster.urls) as kv:
        watch = await kv.watch("dropped/")
        feed = watch._feed
        del watch
        await until(lambda: feed.is_closed)
        async for state in kv.follow("dropped/"):
            assert state == {}
            break


@in_loop
async def test_waits_and_watches_delay_nothing_else(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dronedispatch._tasks.MAX_REQUESTS", 2)
    # More than the threads of any default executor.
    many, threads = 40, set(threading.enumerate())

    async def take_turn() -> None:
        async with kv.lock("crowd", ttl=LONG_TTL_SEC):
            await kv.put("crowd-count", await kv.get("crowd-count", 0) + 1)

    async with client(cluster.urls) as kv, contextlib.AsyncExitStack() as stack:
        watches = [await stack.enter_async_context(kv.watch("crowd/")) for _ in range(many)]
        changes = asyncio.gather(*map(anext, watches))
        async with kv.lock("crowd", ttl=LONG_TTL_SEC):
            waiters = asyncio.gather(*(take_turn() for _ in range(many)))
            assert await asyncio.gather(*(kv.get("crowd/a") for _ in range(many))) == [None] * many
            version = await kv.put("crowd/a", 1)
            assert await changes == [Change("crowd/a", 1, version, deleted=False)] * many
            assert set(threading.enumerate()) <= threads
        await waiters
        assert await kv.get("crowd-count") == many


@in_loop
async def test_tasks_wait_for_one_lock_with_one_request() -> None:
    held = Reply({"ok": False, "owner": "ann"})
    with serving(first := Delayed(held), held) as server:
        server.fixed["/lock/l"] = Reply({"held": False})
        async with client(server.url) as kv:
            waiters = [asyncio.create_task(kv.lock("l")) for _ in range(4)]
            await until(lambda: server.requests)
            with pytest.raises(NotAcquired, match="held by 'ann'"):
                await kv.lock("l", wait=0.05)
            for waiter in waiters:
                await cancel(waiter)
            first.set()
    assert [request.query.get("wait_sec") for request in server.requests] == ["5.0", None]


@in_loop
async def test_requests_queue_but_leases_do_not(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dronedispatch._tasks.MAX_REQUESTS", 1)
    with serving(SILENCE, GRANTED) as server:
        async with client(server.url) as kv:
            stuck, queued = (asyncio.create_task(kv.put(key, 1)) for key in ("stuck", "queued"))
            await until(lambda: server.requests)
            async with kv.lock("l", ttl=LONG_TTL_SEC):
                with pytest.raises(Unavailable, match="not sent"):
                    await kv._transport.request("GET", "/kv/impatient", timeout=0.01)
            await cancel(stuck)
            await queued
    paths = ["/kv/stuck", "/lock/acquire/l", "/lock/release/l", "/kv/queued"]
    assert [request.path for request in server.requests] == paths


@in_loop
async def test_a_queue_that_moves_does_not_time_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dronedispatch._tasks.MAX_REQUESTS", 1)
    loop, runtime = asyncio.get_running_loop(), Tasks(None)
    clock = [loop.time()]

    async def request() -> None:
        async with runtime.turn("GET", timeout=3):
            await asyncio.sleep(0)
            clock[0] += 1

    with monkeypatch.context() as patch:
        patch.setattr(loop, "time", lambda: clock[0])
        await asyncio.gather(*(request() for _ in range(10)))


@contextlib.asynccontextmanager
async def sending(response: bytes) -> AsyncIterator[str]:
    """A server that sends `response` byte by byte, and then closes the connection."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(ConnectionError, EOFError):
            await reader.readuntil(b"\r\n\r\n")
            for byte in response:
                writer.write(bytes([byte]))
                await writer.drain()
                await asyncio.sleep(0)

    async with await asyncio.start_server(respond, "127.0.0.1", 0) as server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"


CHUNKED = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n"


@pytest.mark.parametrize(
    "response",
    [
        CHUNKED + b'A;x=y\r\n{"held":fa\r\n4\r\nlse}\r\n0\r\nTrailer: 1\r\n\r\n',
        b'HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200\r\nContent-Length: 14\r\n\r\n{"held":false}',
        b'HTTP/1.0 200 OK\n\n{"held":false}',
    ],
)
@in_loop
async def test_every_framing_of_a_body_is_read(response: bytes) -> None:
    async with sending(response) as url, client(url) as kv:
        assert await kv.holder("l") is None


@pytest.mark.parametrize(
    "response",
    [
        b"SSH-2.0\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n{}",
        b"HTTP/1.1 200 OK\r\n" + b"a:\n" * 101 + b"\n{}",
        CHUNKED + b"2\r\n{}\r\n",
        CHUNKED + b"1\r\n{}\r\n0\r\n\r\n",
    ],
)
@in_loop
async def test_a_malformed_response_is_a_failed_attempt(response: bytes) -> None:
    async with sending(response) as url, AsyncKV(url, timeout=0.12) as kv:
        with pytest.raises(Unavailable):
            await kv.get("k")
