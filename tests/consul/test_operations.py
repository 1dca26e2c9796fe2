"""Tokens, roles, TLS, metrics, limits and backups."""

import secrets
import ssl
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from client import TOKEN, Response, until
from comparison import transaction
from one_process import PROGRAM
from servers import Cluster, Processes, with_new_token

APP_ROLE = "kv:consul:kv/app/"


def tls_files(name: str) -> dict[str, str]:
    return {f"TLS_{part.upper()}": f"certs/{name}/{part}.pem" for part in ("ca", "cert", "key")}


def dronedispatch(processes: Processes, arguments: str, **settings: str) -> str:
    return processes.start([PROGRAM.resolve(), *arguments.split()], settings).finish()


@pytest.fixture(scope="module")
def secure(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster with SECURE=1 and mutual TLS. `first.native` has an administrator's key."""
    with Processes(tmp_path_factory.mktemp("secure")) as processes:
        folder = processes.folder
        (folder / "secret").write_text(secrets.token_hex(32))
        dronedispatch(processes, "certs certs")
        tls = ssl.create_default_context(cafile=folder / "certs/ca.pem")
        tls.load_cert_chain(folder / "certs/client/cert.pem", folder / "certs/client/key.pem")
        cluster = Cluster(processes, tls, SECURE="1", SECRET_FILE="secret", **tls_files("{name}"))
        create = f"key create root --role admin --url http://{cluster.first.native.address}"
        output = dronedispatch(processes, create, SECRET_FILE="secret", **tls_files("client"))
        [key] = (line for line in output.splitlines() if line and " " not in line)
        cluster.first.native.headers["Authorization"] = f"Bearer {key}"
        yield cluster


def test_a_read_only_token_changes_nothing(secure: Cluster) -> None:
    app, reader = with_new_token(secure, APP_ROLE), with_new_token(secure, "kv-read:consul:kv/app/")
    assert app.put("app/read", b"kept")
    for path in ("kv/app/read?index=1&wait=1ms", "kv/app/?recurse", "kv/app/?keys", "agent/self"):
        assert reader.call(f"GET /v1/{path}").status == 200, path
    for line in (
        "PUT kv/app/read",
        "DELETE kv/app/read",
        "DELETE kv/app/?recurse",
        "PUT session/create",
        "GET kv/other",
    ):
        assert reader.call(line.replace(" ", " /v1/")).status == 403, line
    for verb, status in {"get": 200, "get-tree": 200, "set": 403, "cas": 403, "delete": 403, "delete-cas": 403}.items():
        assert reader.call("PUT /v1/txn", [{"KV": {"Verb": verb, "Key": "app/read"}}]).status == status, verb
    assert reader.value("app/read") == b"kept"


def test_a_token_is_an_api_key(secure: Cluster) -> None:
    anonymous, app = secure.first.consul, with_new_token(secure, APP_ROLE)
    token = app.headers[TOKEN]
    assert app.put("app/token", b"header")
    assert replace(anonymous, headers={"Authorization": f"Bearer {token}"}).put("app/token", b"bearer")
    assert anonymous.put(f"app/token?token={token}", b"parameter")
    lines = [f"{method} /v1/kv/app/token" for method in ("GET", "PUT", "DELETE")]
    strangers = anonymous, replace(app, headers={TOKEN: "wrong"}), with_new_token(secure, "kv:app/")
    for client in strangers:
        for line in (*lines, "GET /v1/kv/?keys", "PUT /v1/session/create", "GET /v1/session/list"):
            response = client.call(line)
            assert (response.status, response.body[:17]) == (403, b"Permission denied"), line
    assert app.value("app/token") == b"parameter"
    assert token not in secure.first.process.output()


def test_a_role_confines_a_token_to_its_prefix(secure: Cluster) -> None:
    app, everything = with_new_token(secure, APP_ROLE), with_new_token(secure, "kv:consul:")
    assert everything.put("apple", b"kept")
    assert app.put("app/own")
    assert "app/own" in app.call("GET /v1/kv/app/?keys").json()
    for line in (
        "GET /v1/kv/apple",
        "GET /v1/kv/apple?index=1",
        "PUT /v1/kv/apple",
        f"PUT /v1/kv/apple?acquire={app.create_session()}",
        "DELETE /v1/kv/apple",
        "DELETE /v1/kv/app?recurse",
    ):
        assert app.call(line).status == 403, line
    for verb in ("get", "set", "delete", "check-not-exists"):
        assert app.call("PUT /v1/txn", transaction(verb, "apple").body).status == 403, verb
    for path in ("app?recurse", "?keys"):
        listed = app.call(f"GET /v1/kv/{path}").body
        assert (b"app/own" in listed, b"apple" in listed) == (True, False), path
    assert app.call("PUT /v1/txn", transaction("get-tree", "apple").body).json()["Results"] == []
    assert everything.value("apple") == b"kept"


def test_a_session_belongs_to_its_api_key(secure: Cluster) -> None:
    owner, other = with_new_token(secure, APP_ROLE), with_new_token(secure, APP_ROLE)
    session = owner.create_session()
    assert owner.put(f"app/lock?acquire={session}")
    for path in ("session/renew/", "session/destroy/", "kv/app/lock?release=", "kv/app/other?acquire="):
        assert other.call(f"PUT /v1/{path}{session}").status == 403, path
    for verb in ("lock", "unlock"):
        assert other.call("PUT /v1/txn", transaction(verb, "app/lock", Session=session).body).status == 403, verb
    assert other.call("GET /v1/session/list").json() == []
    assert [own["ID"] for own in owner.call("GET /v1/session/list").json()] == [session]
    assert owner.pair("app/lock")["Session"] == session

    assert with_new_token(secure, "admin").call(f"PUT /v1/session/destroy/{session}").json()
    assert "Session" not in owner.pair("app/lock")


def test_a_query_whose_token_was_revoked_gets_no_value(secure: Cluster) -> None:
    reader, writer = with_new_token(secure, APP_ROLE), with_new_token(secure, APP_ROLE)
    line = "GET /v1/kv/app/revoked"
    blocked = reader.send(f"{line}?index={reader.call(line).index}")
    secure.first.wait_for_blocked(1)
    assert secure.first.native.call(f"DELETE /keys/{reader.headers[TOKEN].split('_')[1]}").status == 200
    until("the token is rejected", lambda: reader.call(line).status == 403)
    assert writer.put("app/revoked", b"new")
    assert Response.read(blocked).status == 403


def test_the_port_requires_mutual_tls(secure: Cluster, consul_program: Path) -> None:
    app = with_new_token(secure, APP_ROLE)
    settings = {
        "CONSUL_HTTP_ADDR": f"https://{app.address}",
        "CONSUL_HTTP_TOKEN": app.headers[TOKEN],
        "CONSUL_CACERT": "certs/ca.pem",
    }
    certificate = {"CONSUL_CLIENT_CERT": "certs/client/cert.pem", "CONSUL_CLIENT_KEY": "certs/client/key.pem"}
    put: list[str | Path] = [consul_program, "kv", "put", "app/tls"]
    secure.processes.start([*put, "mutual"], settings | certificate).finish()
    secure.processes.start([*put, "no certificate"], settings).finish(1)
    secure.processes.start([*put, "plain"], settings | {"CONSUL_HTTP_ADDR": f"http://{app.address}"}).finish(1)
    assert app.value("app/tls") == b"mutual"


def test_metrics_count_requests_by_route(secure: Cluster) -> None:
    app, series = with_new_token(secure, APP_ROLE), r'http_requests_total\{.*/v1/kv/.*"404".*\}'
    before = secure.first.metric(series)
    assert app.value("app/never-written") is None
    assert secure.first.metric(series) == before + 1
    assert secure.first.metric(".*never-written.*") == 0


def test_blocking_queries_are_limited(processes: Processes) -> None:
    kvfront = Cluster(processes, MAX_WATCHERS="2").first
    line = f"GET /v1/kv/key?raw&index={kvfront.consul.call('GET /v1/kv/key').index}"
    kept, abandoned = kvfront.consul.send(line), kvfront.consul.send(line)
    kvfront.wait_for_blocked(2)
    rejected = kvfront.consul.call(line)
    assert (rejected.status, b"MAX_WATCHERS" in rejected.body) == (503, True)
    abandoned.close()
    kvfront.wait_for_blocked(1)
    assert kvfront.consul.put("key", b"new")
    assert Response.read(kept).body == b"new"


def test_a_restore_keeps_keys_and_ends_sessions(cluster: Cluster, processes: Processes) -> None:
    old = cluster.first.consul
    assert old.put(f"plain?flags={2**64 - 1}", bytes(range(256)))
    sessions = {
        "released": old.create_session(LockDelay="0s"),
        "deleted": old.create_session(Behavior="delete", TTL="1h"),
    }
    assert all(old.put(f"{key}?acquire={session}", b"held") for key, session in sessions.items())
    dronedispatch(processes, f"backup all.jsonl --parts kv --url http://{cluster.first.native.address}")
    target = Cluster(processes)
    dronedispatch(processes, f"restore all.jsonl --parts kv --url http://{target.first.native.address}")

    new = target.second.consul
    assert new.pair("plain") == old.pair("plain")
    assert new.call("GET /v1/session/list").json() == []
    assert [new.call(f"PUT /v1/session/renew/{session}").status for session in sessions.values()] == [404, 404]
    assert (new.value("released"), new.value("deleted")) == (b"held", None)
    assert new.pair("released")["ModifyIndex"] > old.pair("released")["ModifyIndex"]
    assert new.put(f"released?acquire={new.create_session()}")


def test_an_emptied_prefix_does_not_replace_its_backup(cluster: Cluster, processes: Processes) -> None:
    consul = cluster.first.consul
    backup = f"backup emptied.jsonl --prefix consul:kv/emptied/ --url http://{cluster.first.native.address}"
    assert consul.put("emptied/a", b"1")
    dronedispatch(processes, backup)
    saved = (processes.folder / "emptied.jsonl").read_bytes()
    assert consul.call("DELETE /v1/kv/emptied/a").json()
    assert "no key has" in processes.start([PROGRAM.resolve(), *backup.split()], {}).finish(1)
    assert (processes.folder / "emptied.jsonl").read_bytes() == saved


def test_a_transaction_reads_and_deletes_an_odd_key_of_an_earlier_release(processes: Processes) -> None:
    kvfront = Cluster(processes).first
    assert kvfront.consul.put("usual", b"value")
    stored = kvfront.native.call("GET /kv/consul:kv%2Fusual").json()["value"]
    kvfront.native.call("PUT /kv/consul:kv%2Fa%0Ab", {"value": stored}).json()
    statuses = [
        kvfront.consul.call("PUT /v1/txn", [{"KV": {"Verb": verb, "Key": "a\nb"}}]).status
        for verb in ("get", "delete", "get")
    ]
    assert statuses == [200, 200, 409]
