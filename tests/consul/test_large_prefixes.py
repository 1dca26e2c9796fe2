"""Lists of thousands of keys."""

import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from client import until
from servers import Cluster, Processes

KEYS, BATCH = 20_000, 100

pytestmark = pytest.mark.slow


def copy_record(cluster: Cluster, source: str, names: list[str]) -> None:
    """Uses the KV's own batches, which are much faster than one request for each key."""
    native = cluster.first.native
    record = native.call(f"GET /kv/consul:kv/{source}").json()["value"]
    for start in range(0, len(names), BATCH):
        puts = [{"op": "put", "key": f"consul:kv/{name}", "value": record} for name in names[start : start + BATCH]]
        native.call("POST /kv/batch", {"ops": puts}).json()


def test_a_busy_value_does_not_fail_an_export(cluster: Cluster, processes: Processes, consul_program: Path) -> None:
    reader, writer, done = cluster.first.consul, cluster.second.consul, threading.Event()
    assert writer.put("busy")
    copy_record(cluster, "busy", [str(number) for number in range(KEYS)])

    def rewrite() -> None:
        numbers = itertools.count()
        while not done.wait(0.1):
            assert writer.put("busy", b"%d" % next(numbers))

    def list_warning() -> str | None:
        response = reader.call("GET /v1/kv/?recurse")
        assert len(response.json()) == KEYS + 1
        return response.headers.get("X-Warning")

    with ThreadPoolExecutor() as pool:
        rewriting = pool.submit(rewrite)
        try:
            warning = until("a list has mixed values", list_warning)
            export = processes.start([consul_program, "kv", "export"], {"CONSUL_HTTP_ADDR": reader.address}).finish()
        finally:
            done.set()
        rewriting.result()
    assert len(json.loads(export)) == KEYS + 1
    assert "the other values are not" in warning
    assert list_warning() is None


def test_the_size_limit_counts_the_response(processes: Processes) -> None:
    cluster = Cluster(processes, SERVICE_MEMORY="128m")
    # The names exceed the limit of 4 MiB.
    client, names = cluster.first.consul, [f"app/{number % 2}/{number:01000}" for number in range(4_300)]
    assert client.put("source")
    copy_record(cluster, "source", names)
    assert client.call("GET /v1/kv/app/?keys").status == 413
    assert client.call("GET /v1/kv/app/?keys&separator=/").json() == ["app/0/", "app/1/"]

    # Copies of a delete marker do not expire, so they are still there on a slow machine.
    assert client.call("DELETE /v1/kv/source").json()
    copy_record(cluster, "source", names)
    assert client.call("GET /v1/kv/app/?recurse").status == 404
