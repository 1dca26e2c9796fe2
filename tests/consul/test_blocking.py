"""Blocking queries wake as Consul's do, and many of them fit into a kvfront's memory."""

import base64
import resource
import selectors
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

import pytest
from client import Response, until
from comparison import Request, Side, new_session
from servers import Cluster, Processes

QUERIES = 10_000
MEMORY_MIB = 256
WRITERS = 16
# Below the server's backlog, so that no connection waits for a retransmission.
CONNECTING = 500
DESTROY = "PUT /v1/session/destroy/<session 0>"


@pytest.mark.parametrize(
    ("query", "change"),
    [
        ("kv/w/held?", "PUT /v1/kv/w/held?flags=1"),
        ("kv/w/held?", "PUT /v1/kv/w/held?release=<session 0>"),
        ("kv/w/held?", DESTROY),
        ("kv/w/old?raw", "DELETE /v1/kv/w/old"),
        ("kv/w/new?", "PUT /v1/kv/w/new"),
        ("kv/w/?recurse", "DELETE /v1/kv/w/old"),
        ("kv/w/?recurse", "DELETE /v1/kv/w/o?recurse"),
        ("kv/w/?recurse", DESTROY),
        ("kv/w/?keys", "PUT /v1/kv/w/new"),
        ("kv/w/n?recurse", "PUT /v1/kv/w/new"),
        ("session/info/<session 0>?", DESTROY),
        ("session/list?", DESTROY),
    ],
)
def test_a_change_through_another_kvfront_wakes_a_query(
    sides: tuple[Side, Side], ours: Cluster, query: str, change: str
) -> None:
    read, outcomes = Request(f"GET /v1/{query}"), []
    for side in sides:
        side.run(new_session(LockDelay="0s"))
        assert side.client.put("w/old")
        assert side.client.put(f"w/held?acquire={side.sessions[0]}")
        before = side.call(read)
        blocked = side.client.send(side.fill(f"{read.line}&index={before.index}", ""))
        if side.client is ours.first.consul:
            ours.first.wait_for_blocked(1)
            side.client = ours.second.consul
        assert side.call(Request(change)).json()
        after = Response.read(blocked)
        assert after.index > before.index
        outcomes.append((side.outcome(read, before), side.outcome(read, after)))
    assert outcomes[1] == outcomes[0]


@pytest.mark.parametrize("behavior", ["release", "delete"])
def test_an_expired_session_wakes_a_query_and_delays_its_lock(sides: tuple[Side, Side], behavior: str) -> None:
    key = f"expiry/{behavior}"

    def acquire(side: Side) -> Response | None:
        """On a slow machine, the session can end before it has the key."""
        session = side.client.create_session(TTL="1s", LockDelay="60s", Behavior=behavior)
        has_key = side.client.call(f"PUT /v1/kv/{key}?acquire={session}").status == 200
        return side.client.call(f"GET /v1/kv/{key}") if has_key else None

    outcomes = []
    for side, response in [(side, until("the key is held", partial(acquire, side))) for side in sides]:
        if b'"Session"' in response.body:
            response = side.client.call(f"GET /v1/kv/{key}?index={response.index}")
        outcomes.append(side.outcome(Request("GET"), response))
        side.run(new_session())
        assert not side.client.put(f"{key}?acquire={side.sessions[0]}")
    assert outcomes[1] == outcomes[0]


@pytest.mark.slow
@pytest.mark.parametrize(("keys", "option"), [(1, ""), (QUERIES, ""), (QUERIES, "recurse")])
def test_ten_thousand_queries_fit_into_memory(processes: Processes, keys: int, option: str) -> None:
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    assert max_files >= QUERIES + 2048, "raise ulimit -Hn"
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    cluster = Cluster(processes, SERVICE_MEMORY=f"{MEMORY_MIB}m")
    pool = processes.enter_context(ThreadPoolExecutor(WRITERS))
    reader, writer = cluster.first.consul, cluster.second.consul
    names, old, new = [f"many/{number}/" for number in range(keys)], b"o" * 256, b"n" * 256
    assert all(pool.map(partial(writer.put, value=old), names))
    reads = [f"GET /v1/kv/{name}?{option}" for name in names]
    lines = list(pool.map(lambda read: f"{read}&wait=10m&index={writer.call(read).index}", reads))
    blocked: list[HTTPConnection] = []
    sockets = processes.enter_context(selectors.DefaultSelector())

    def all_are_blocked() -> bool:
        for early, _ in sockets.select(0):
            pytest.fail(f"a query ended before any change: {Response.read(early.data)}")
        return cluster.first.metric("consul_blocking_queries") == len(blocked)

    for number in range(QUERIES):
        blocked.append(reader.send(lines[number % keys]))
        sockets.register(blocked[-1].sock, selectors.EVENT_READ, blocked[-1])
        if len(blocked) % CONNECTING == 0:
            until(f"{len(blocked)} queries are blocked", all_are_blocked)

    assert all(pool.map(partial(writer.put, value=new), names))
    for connection in blocked:
        assert base64.b64decode(Response.read(connection).json()[0]["Value"]) == new
    status = Path(f"/proc/{cluster.first.process.popen.pid}/status").read_text()
    peak_mib = int(status.partition("VmHWM:")[2].split()[0]) / 1024
    print(f"peak resident memory: {peak_mib:.0f} MiB")
    assert peak_mib < MEMORY_MIB
