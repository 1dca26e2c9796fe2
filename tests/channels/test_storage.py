"""The services' own database rejects an event, has another encoding than UTF-8, or limits the time of transactions."""

import contextlib
import json
import os
import shutil
import socket
import sqlite3
import subprocess
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from conftest import ROOT, require
from processes import TIMEOUT_SEC, running, running_kv, running_postgres, status_of, wait_for

from distributor import Distributor


@pytest.fixture
def kv(programs, tmp_path):
    with running_kv(programs, tmp_path) as address:
        yield address


@pytest.fixture
def nobody():
    """An address that accepts no connection."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def service(programs, tmp_path, kv):
    @contextlib.contextmanager
    def started(name, **settings):
        settings |= {"DB_FILE": str(tmp_path / "service.db"), "SECRETS_KEY_FILE": str(tmp_path / "key")}
        settings |= {"KV_URL": f"http://{kv}", "STAFF_NETS": "127.0.0.0/8"}
        with running(programs / name, tmp_path, settings) as address:
            yield Distributor(address, kv, tmp_path / f"{name}.log")

    return started


def sql(url, statement):
    with psycopg.connect(url, autocommit=True) as database:
        cursor = database.execute(statement)
        return cursor.fetchall() if cursor.description else None


def new_database(server, encoding="UTF8"):
    name = f"test_{uuid.uuid4().hex}"
    sql(server, f"CREATE DATABASE {name} ENCODING '{encoding}' LOCALE 'C' TEMPLATE template0")
    return f"{server.rpartition('/')[0]}/{name}"


def fetch(client, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{client.address}{path}", data, {"content-type": "application/json"})
    with urllib.request.urlopen(request, timeout=TIMEOUT_SEC) as response:
        return response.read().decode()


def check_error(client, name):
    return json.loads(fetch(client, "/ready"))["checks"][name]["error"] or ""


def wait_for_messages(client, references):
    client.wait(
        "/messages",
        lambda found: sorted(each.get("reference") or "" for each in found["messages"]) == references,
    )


@pytest.mark.parametrize("database", ["sqlite", "postgresql"])
def test_a_rejected_order_is_postponed_until_the_database_is_repaired(database, request, service, tmp_path, nobody):
    settings = {}
    if database == "postgresql":
        settings["DATABASE_URL"] = new_database(request.getfixturevalue("postgres_url"))

    def administer(on_sqlite, on_postgres):
        if settings:
            sql(settings["DATABASE_URL"], f"ALTER TABLE distributor.distribution_jobs {on_postgres}")
            return
        with contextlib.closing(sqlite3.connect(tmp_path / "service.db", timeout=TIMEOUT_SEC)) as file:
            file.executescript(on_sqlite)

    with service("distributor", **settings) as client:
        client.register("shop", "REST", f"http://{nobody}/", events=["delivery_*"])
        administer(
            """CREATE TRIGGER picky BEFORE INSERT ON distribution_jobs WHEN new.reference = 'bad'
               BEGIN SELECT raise(ABORT, 'picky'); END""",
            "ADD CONSTRAINT picky CHECK (reference <> 'bad')",
        )
        bad = client.place_order("pending", "cancelled", reference="bad")
        client.place_order("pending", reference="one")
        wait_for_messages(client, ["one"])
        assert client.log.read_text().count(bad) == 1

    # After a restart, the rejected order shares a page with this one.
    client.place_order("pending", reference="two")
    with service("distributor", **settings) as client:
        wait_for_messages(client, ["one", "two"])
        wait_for("/ready names the order", lambda: bad in check_error(client, "order events"))
        assert "distributor_records_postponed 1\n" in fetch(client, "/metrics")
        administer("DROP TRIGGER picky", "DROP CONSTRAINT picky")
        wait_for_messages(client, ["bad", "bad", "one", "two"])
        wait_for("/ready has no error", lambda: not check_error(client, "order events"))
        assert "distributor_records_postponed 0\n" in fetch(client, "/metrics")


def test_orders_and_alerts_outside_latin1_do_not_stop_the_others(service, postgres_url, kv, nobody):
    with service("distributor", DATABASE_URL=new_database(postgres_url, "LATIN1")) as client:
        client.register("shop", "REST", f"http://{nobody}/", events=["delivery_*", "alert_*"])
        for number, text in enumerate(["5 €", "Müller"]):
            client.place_order("pending", reference=text)
            alert = {"id": str(number), "kind": "drone_lost", "message": text, "since": time.time() + 100}
            body = json.dumps({"value": alert}, ensure_ascii=False).encode()
            assert status_of(kv, "PUT", f"/kv/alert:open:drone_lost:{number}", body) in (200, 201)
        wait_for_messages(client, ["", "Müller"])
        wait_for("/ready names the order", lambda: "LATIN1" in check_error(client, "order events"))
        wait_for("/ready names the alert", lambda: "LATIN1" in check_error(client, "alert events"))


@pytest.mark.parametrize("name", ["distributor", "workflow"])
def test_latin1_causes_a_warning_and_a_clear_rejection(name, service, postgres_url):
    def send(text):
        if name == "workflow":
            return client.request("POST", "/events", {"event": "paid", "key": text})
        return client.request("POST", "/distribution/submit", {"data_type": "paid", "payload": {"reference": text}})

    with service(name, DATABASE_URL=new_database(postgres_url, "LATIN1")) as client:
        status, found = send("5 €")
        assert status == 400, found
        assert "UTF8" in found["message"]
        assert send("Müller")[0] == 202
        assert "encoding is LATIN1" in client.log.read_text()


def test_the_archive_leaves_out_only_the_order_that_latin1_cannot_hold(service, postgres_url, nobody):
    url = new_database(postgres_url, "LATIN1")
    with service("gateway", ARCHIVE_URL=url, RABBIT_URL=f"amqp://{nobody}/%2f") as client:
        bad = client.place_order("pending", "delivered", timestamp=time.time(), reference="5 €")
        client.place_order("pending", "delivered", timestamp=time.time(), reference="Müller")

        def archived():
            with contextlib.suppress(psycopg.errors.UndefinedTable):
                return sql(url, "SELECT record->>'reference' FROM public.deliveries")

        assert wait_for("an order is archived", archived) == [("Müller",)]
        wait_for("the log names the other one", lambda: bad in client.log.read_text())


@pytest.fixture(scope="module")
def recent_postgres():
    """A server that has `transaction_timeout`."""
    require(shutil.which("micromamba"), "micromamba")
    # Under root the server runs as another user, who cannot read root's home.
    cache = {"XDG_CACHE_HOME": "/var/cache"} if os.getuid() == 0 else {}
    command = [ROOT / "tests/conda", ROOT / "tests/channels/postgres.txt"]
    prefix = subprocess.check_output(command, text=True, env=os.environ | cache)
    with running_postgres(Path(prefix.strip()) / "bin") as url:
        yield url


@pytest.mark.parametrize(
    ("name", "path", "table"),
    [("distributor", "distribution", "callback_secrets"), ("workflow", "workflows", "secrets")],
)
def test_a_backup_outlasts_the_timeouts_of_the_server(name, path, table, service, recent_postgres):
    url = new_database(recent_postgres)
    backup = f"/api/v1/{path}/backup"

    def wait_until_overdue(request):
        query = f"""SELECT 1 FROM pg_stat_activity WHERE application_name = '{name}' AND wait_event_type = 'Lock'
                    AND xact_start < now() - interval '1.5 s'"""
        wait_for("the timeouts have passed", lambda: request.done() or sql(recent_postgres, query))
        assert not request.done(), request.result()[-200:]

    with service(name, DATABASE_URL=url) as client, ThreadPoolExecutor() as threads, psycopg.connect(url) as blocker:
        for timeout in ["transaction", "lock", "statement", "idle_in_transaction_session", "idle_session"]:
            sql(recent_postgres, f"ALTER DATABASE {url.rpartition('/')[2]} SET {timeout}_timeout TO '1s'")
        blocker.execute(f"LOCK TABLE {name}.{table}")
        snapshot = threads.submit(fetch, client, f"{backup}/snapshot", {})
        wait_until_overdue(snapshot)
        blocker.rollback()
        assert "end" in json.loads(snapshot.result().splitlines()[-1])

        started = time.monotonic()
        fetch(client, f"{backup}/hold", {"timeout_sec": 2})
        assert time.monotonic() - started >= 2, "the hold ended early"
