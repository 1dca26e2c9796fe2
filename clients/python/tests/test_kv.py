"""The KV against three real nodes and two kvfronts."""

import ast
import inspect
import multiprocessing
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from pathlib import Path

import pytest
import scripted
from kv_cluster import Cluster, running_cluster
from one_process import ROOT, wait_for

import dronedispatch
from dronedispatch import (
    KV,
    BatchFailed,
    Change,
    Conflict,
    Entry,
    FenceRejected,
    LockChange,
    Lost,
    NotAcquired,
    OutcomeUnknown,
    Rejected,
    ServerWarning,
    WrongServer,
)

WAIT_SEC = 60
# No busy machine lets this expire.
LONG_TTL_SEC = 600
ODD_NAMES = ["cas", "batch", "incr", "watch", "acquire/x", "a/../b", "../x", "/a//", "%2F %", "a?b#c&d=+", "ü😀\n"]


@pytest.fixture(scope="module")
def cluster(both_clients: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Each form of the client gets an empty one."""
    with running_cluster(tmp_path_factory.mktemp("kv")) as started:
        yield started


@pytest.fixture
def kv(cluster: Cluster) -> Iterator[KV]:
    with KV(cluster.urls, timeout=WAIT_SEC, attempt_timeout=WAIT_SEC) as client:
        yield client


@pytest.mark.parametrize("name", ODD_NAMES)
def test_any_text_is_a_key_and_a_lock(kv: KV, name: str) -> None:
    version = kv.put(name, 1)
    assert kv.entry(name) == next(kv.scan(name)) == Entry(name, 1, version)
    assert kv.incr(name) == 2
    with kv.lock(name, owner=name, ttl=LONG_TTL_SEC) as lock:
        holder = kv.holder(name)
        assert holder
        assert (holder.name, holder.owner, holder.fence) == (name, name, lock.fence)
    assert kv.delete(name)
    assert (kv.entry(name), kv.holder(name)) == (None, None)


def test_values_are_exact_and_null_differs_from_missing(kv: KV) -> None:
    value = {"big": 2**70, "small": 0.1, "list": [None, False, "ü"]}
    kv.put("exact/value", value)
    kv.put("exact/null", None)
    assert [kv.get(f"exact/{key}", "missing") for key in ("value", "null", "none")] == [value, None, "missing"]
    assert kv.cas("exact/null", 1, version=None) is None
    assert kv.update("exact/null", lambda old: [old], default="missing") == [None]


def test_conditions(kv: KV) -> None:
    first = kv.cas("conditions", "a", version=None)
    second = kv.cas("conditions", "b", old="a")
    assert first
    assert second
    assert kv.cas("conditions", "c", version=first) is None
    assert not kv.delete("conditions", version=first)
    assert kv.delete("conditions", version=second)


def test_threads_share_a_client(kv: KV) -> None:
    with ThreadPoolExecutor(4) as threads:
        updated = threads.map(lambda _: kv.update("threads/a", lambda old: old + 1, default=0), range(20))
        assert sorted(updated) == sorted(threads.map(kv.incr, ["threads/b"] * 20)) == list(range(1, 21))


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_forked_processes_do_not_share_connections(cluster: Cluster) -> None:
    kv = dronedispatch.KV(cluster.urls, timeout=WAIT_SEC, attempt_timeout=WAIT_SEC)

    def use(key: str) -> None:
        assert all(kv.put(key, number) and kv.get(key) == number for number in range(10))

    use("fork/parent")
    children = [multiprocessing.get_context("fork").Process(target=use, args=(f"fork/{at}",)) for at in range(2)]
    for child in children:
        child.start()
    for child in children:
        child.join(WAIT_SEC)
        child.kill()
    assert [child.exitcode for child in children] == [0, 0]


def test_a_counter_rejects_what_it_cannot_count(kv: KV) -> None:
    assert kv.incr("counter", 2**63 - 1) == 2**63 - 1
    with pytest.raises(Conflict):
        kv.incr("counter")
    assert kv.incr("counter", -(2**63)) == -1


def test_every_write_raises_on_a_low_fence(kv: KV) -> None:
    version = kv.put("fenced", 1, fence=5)
    for write in (
        lambda: kv.put("fenced", 2, fence=4),
        lambda: kv.cas("fenced", 2, version=version, fence=4),
        lambda: kv.update("fenced", str, fence=4),
        lambda: kv.incr("fenced", fence=4),
        lambda: kv.delete("fenced", fence=4),
    ):
        with pytest.raises(FenceRejected) as raised:
            write()
        assert (raised.value.key, raised.value.fence_seen) == ("fenced", 5)
    with pytest.raises(BatchFailed, match=r"index 1: .* higher fence") as failed:
        kv.batch([{"op": "get", "key": "fenced"}, {"op": "put", "key": "fenced", "value": 2, "fence": 4}])
    assert failed.value.results[0]["value"] == kv.get("fenced") == 1


def test_a_prefix_is_scanned_counted_and_deleted_across_pages(kv: KV, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dronedispatch.kv._wire.MAX_PAGE_ITEMS", 3)
    keys = [f"many/{number}" for number in range(10)]
    kv.batch({"op": "put", "key": key, "value": 0} for key in [*keys, "many0"])
    assert [entry.key for entry in kv.scan("many/")] == keys
    assert [entry.key for entry in kv.scan("many/", reverse=True, after="many/8", limit=4)] == keys[7:3:-1]
    assert (kv.count("many/"), kv.delete_prefix("many/"), kv.count("many")) == (10, 10, 1)


def test_a_batch_returns_missing_keys_and_passes_on_warnings(kv: KV) -> None:
    with pytest.warns(ServerWarning, match="colour"):
        results = kv.batch([{"op": "incr", "key": "batch/n"}, {"op": "get", "key": "batch/none", "colour": 1}])
    assert [(result["status"], result.get("value")) for result in results] == [(200, 1), (404, None)]


def test_a_watch_continues_on_another_kvfront_and_from_a_position(kv: KV, cluster: Cluster) -> None:
    with kv.watch("watch/") as watch:
        first = kv.put("watch/a", None)
        assert next(watch) == Change("watch/a", None, first, deleted=False)
        position = watch.position
        with cluster.fronts[0].killed():
            kv.put("watch/b", 2)
            assert next(event for event in watch if isinstance(event, Change) and event.key == "watch/b").value == 2
    cluster.wait_until_serving()
    with kv.watch("watch/", after=position) as watch:
        assert any(isinstance(event, Change) and event.key == "watch/b" for event in watch)


def test_another_thread_ends_a_watch(kv: KV) -> None:
    watch = kv.follow("quiet/")
    assert next(watch) == {}
    with ThreadPoolExecutor(1) as threads:
        rest = threads.submit(list, watch)
        assert wait_for(rest.running, WAIT_SEC, 0.01)
        watch.close()
        assert rest.result(WAIT_SEC) == []


def test_a_watch_that_is_dropped_is_closed(cluster: Cluster) -> None:
    kv = dronedispatch.KV(cluster.urls, timeout=WAIT_SEC, attempt_timeout=WAIT_SEC)
    watch = kv.follow("quiet/")
    feed = watch._feed
    assert next(watch) == {}
    del watch
    assert feed.is_closed


def test_a_held_lock_is_visible_and_passes_to_a_waiter(kv: KV) -> None:
    with kv.watch_locks("pass/") as changes, ThreadPoolExecutor(1) as threads:
        with kv.lock("pass/on", owner="ann", ttl=LONG_TTL_SEC) as first:
            acquired = next(changes)
            assert isinstance(acquired, LockChange)
            assert (acquired.held, acquired.owner, acquired.fence) == (True, "ann", first.fence)
            waiter = threads.submit(kv.lock, "pass/on", ttl=LONG_TTL_SEC, wait=WAIT_SEC)
            for wait in (0, 0.05):
                with pytest.raises(NotAcquired, match="held by 'ann'"):
                    kv.lock("pass/on", wait=wait)
            assert [(holder.name, holder.owner) for holder in kv.locks("pass/")] == [("pass/on", "ann")]
        with waiter.result() as second:
            assert second.fence > first.fence
            assert second.owner.endswith(f":{os.getpid()}")
    assert first.wait_lost()
    with pytest.raises(Lost, match="was released"), first:
        pytest.fail("a released lock was entered")


def test_a_leader_is_renewed_and_observed(kv: KV, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dronedispatch.kv._lease.RENEWALS_PER_TTL", LONG_TTL_SEC * 10)
    with kv.follow_leader("vote") as leaders, kv.watch_locks("vote") as changes:
        assert next(leaders) is None
        with kv.elect("vote", "ann", ttl=LONG_TTL_SEC) as leader:
            seen = next(leaders)
            assert seen
            assert (seen.owner, seen.fence) == ("ann", leader.fence)
            assert {change.fence for change in islice(changes, 3) if isinstance(change, LockChange)} == {leader.fence}
        with kv.elect("vote2", "somebody else"):
            assert next(leaders) is None


def test_a_registration_is_renewed_quietly_restored_and_removed(kv: KV, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dronedispatch.kv._lease.RENEWALS_PER_TTL", LONG_TTL_SEC * 10)
    with kv.register("services/a", {"port": 80}, ttl=LONG_TTL_SEC) as registration:
        with kv.follow("services/") as services, kv.watch("services/") as changes:
            assert next(services) == {"services/a": {"port": 80}}
            assert len(list(islice(changes, 2))) == 2
            kv.put("services/b", None)
            assert next(services) == {"services/a": {"port": 80}, "services/b": None}
        with pytest.raises(NotAcquired):
            kv.register("services/a", {"port": 80}, wait=0)
        kv.delete("services/a")
        assert wait_for(lambda: kv.entry("services/a") and registration.held, WAIT_SEC, 0.02)
    assert kv.entry("services/a") is None


def test_a_registration_takes_over_a_copy_of_its_key(kv: KV, monkeypatch: pytest.MonkeyPatch) -> None:
    with kv.register("copied", "mine", ttl=LONG_TTL_SEC):
        kv.put("copied", "mine", ttl=LONG_TTL_SEC)
    assert kv.entry("copied") is None
    monkeypatch.setattr("dronedispatch.kv._lease.RENEWALS_PER_TTL", LONG_TTL_SEC * 10)
    registration = kv.register("copied", "mine", ttl=LONG_TTL_SEC)
    kv.put("copied", "mine", ttl=LONG_TTL_SEC)
    copy = kv.entry("copied")
    assert wait_for(lambda: kv.entry("copied") != copy, WAIT_SEC, 0.02)
    # A restored copy always expires.
    kv.put("copied", "mine")
    assert registration.wait_lost(WAIT_SEC)


def test_a_registration_waits_for_its_predecessor_and_yields_to_another_writer(kv: KV) -> None:
    kv.put("taken", "crashed", ttl=0.2)
    registration = kv.register("taken", "mine", ttl=0.6, wait=WAIT_SEC)
    kv.put("taken", "theirs")
    assert registration.wait_lost(WAIT_SEC)
    with pytest.raises(Lost, match="another writer"):
        registration.release()
    assert kv.get("taken") == "theirs"


def test_the_example_runs(cluster: Cluster) -> None:
    command = [sys.executable, str(ROOT / "docs/examples/kv.py"), cluster.urls[0]]
    settings = {"PYTHONPATH": str(Path(dronedispatch.__file__).parents[1])}
    printed = subprocess.run(command, env=settings, stdout=subprocess.PIPE, text=True, check=True, timeout=WAIT_SEC)
    assert printed.stdout.splitlines() == [
        "lock: written by the second holder",
        "leader: ann",
        "registry: example/services/a",
        "registry: example/services/a example/services/b",
        "counter: 40",
        "configuration: {'example/config/speed': 10}",
        "configuration: {'example/config/speed': 20}",
        "deleted: 3",
    ]


def test_the_recipes_call_methods_as_they_are() -> None:
    """Most recipes run forever, so only their calls are checked."""
    blocks = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "docs/kv/kv-alone.md").read_text())
    assert blocks
    for node in ast.walk(ast.parse("\n".join(blocks))):
        match node:
            case ast.Call(ast.Attribute(ast.Name("kv"), method), arguments, keywords):
                named = {str(keyword.arg): None for keyword in keywords}
                inspect.signature(getattr(dronedispatch.KV, method)).bind(None, *arguments, **named)


def test_a_forked_child_neither_holds_nor_releases_its_parents_leases(cluster: Cluster) -> None:
    program = f"""
import os, sys
from dronedispatch import KV
kv = KV({cluster.urls!r}, timeout={WAIT_SEC}, attempt_timeout={WAIT_SEC})
with kv.lock("forked", ttl={LONG_TTL_SEC}) as lock, kv.register("forked", 1, ttl={LONG_TTL_SEC}) as registration:
    if os.fork() == 0:
        sys.exit(lock.held or registration.held)
    assert os.wait()[1] == 0
    assert lock.held and kv.holder("forked").fence == lock.fence and kv.get("forked") == 1
"""
    environment = os.environ | {"PYTHONPATH": str(Path(dronedispatch.__file__).parents[1])}
    subprocess.run([sys.executable, "-c", program], env=environment, check=True, timeout=2 * WAIT_SEC)


def test_a_delete_on_the_version_none_is_rejected(kv: KV) -> None:
    kv.put("kept", 1)
    with pytest.raises(TypeError, match="version"):
        kv.delete("kept", version=None)  # type: ignore[arg-type]
    assert kv.get("kept") == 1


def test_a_url_that_ends_in_the_route_of_keys_is_rejected(cluster: Cluster) -> None:
    with pytest.raises(ValueError, match="without /kv"):
        KV(f"{cluster.urls[0]}/kv/")


def test_a_kvstore_is_rejected_before_it_reads_or_writes(kv: KV, cluster: Cluster) -> None:
    with kv.lock("direct", ttl=LONG_TTL_SEC) as lock:
        for node in cluster.nodes:
            direct = KV(node.url, timeout=WAIT_SEC)
            with pytest.raises(WrongServer, match=f"got {node.url}, which is a kvstore; expected a kvfront"):
                direct.lock("direct", wait=0)
            for method in ("get", "delete", "elect", "incr", "holder", "locks", "watch_locks", "follow_leader"):
                with pytest.raises(WrongServer):
                    getattr(direct, method)("direct")
            with pytest.raises(NotAcquired):
                KV([node.url, *cluster.urls], timeout=WAIT_SEC).lock("direct", wait=0)
        assert [holder.fence for holder in kv.locks("direct")] == [lock.fence]


def test_a_retry_that_a_busy_counter_cannot_resolve_fails_at_once(kv: KV, cluster: Cluster) -> None:
    def die_while_others_count(_: scripted.Request) -> scripted.Reply:
        # More changes than a key remembers.
        for _change in range(33):
            kv.incr("busy")
        return scripted.HANG_UP

    with (
        scripted.serving(die_while_others_count, scripted.HANG_UP) as dying,
        pytest.raises(OutcomeUnknown, match="reach back"),
    ):
        KV([dying.url, cluster.urls[1]], timeout=WAIT_SEC, attempt_timeout=WAIT_SEC).incr("busy")
    assert (len(dying.requests), kv.get("busy")) == (1, 33)


def test_a_large_value_is_stored_and_a_larger_one_rejected(kv: KV) -> None:
    kv.put("large", "x" * 140_000)
    with pytest.raises(Rejected) as raised:
        kv.put("large", "y" * 1_100_000)
    assert (raised.value.status, kv.get("large")) == (413, "x" * 140_000)
