"""Rows in a real PostgreSQL server that asks for a password and offers TLS."""

import datetime
import os
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

import psycopg
import pytest
from processes import running_postgres
from servers import free_ports, running_server, self_signed

from distributor import Distributor, Start

PASSWORD = "correct horse"
COLUMNS = "(webhook_id text PRIMARY KEY, type text NOT NULL, created_at timestamptz NOT NULL, body jsonb NOT NULL)"


@dataclass
class Warehouse:
    port: int
    certificate: Path
    owner: psycopg.Connection[Any]

    def url(self, table: str, options: str = "", host: str = "127.0.0.1") -> str:
        return f"jdbc:postgresql://{host}:{self.port}/postgres?user=shop&table={quote(table)}{options}"

    def create(self, columns: str = COLUMNS) -> str:
        table = f"t{uuid.uuid4().hex}"
        self.owner.execute(f"CREATE TABLE {table} {columns}")
        self.grant(table)
        return table

    def grant(self, table: str) -> None:
        """Only the privileges that the manual names."""
        self.owner.execute(f"GRANT INSERT, SELECT (webhook_id) ON {table} TO shop")

    def rows(self, query: str) -> list[Any]:
        return self.owner.execute(query).fetchall()


@pytest.fixture(scope="module")
def warehouse(postgres_programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Warehouse]:
    [port], (certificate, key) = free_ports(1), self_signed(tmp_path_factory.mktemp("warehouse"))
    files = {file.name: file.read_bytes() for file in (certificate, key)} | {
        "postgresql.auto.conf": b"ssl = on\n",
        "pg_hba.conf": b"local all all trust\nhost all all 127.0.0.1/32 scram-sha-256\n",
    }
    with running_postgres(postgres_programs, port, files) as url, psycopg.connect(url, autocommit=True) as owner:
        owner.execute(f"CREATE USER shop PASSWORD '{PASSWORD}'")
        yield Warehouse(port, certificate, owner)


@pytest.fixture
def distributor(start: Start, warehouse: Warehouse) -> Distributor:
    return start(CA_FILE=str(warehouse.certificate))


def deliver(distributor: Distributor, destination: str, payload: Any) -> Any:
    """The first attempt, which must succeed."""
    attempt = distributor.first_attempt(distributor.submit(destination, payload))
    assert attempt["error_message"] is None
    return attempt


def test_messages_become_rows_over_one_connection(distributor: Distributor, warehouse: Warehouse) -> None:
    table = warehouse.create(COLUMNS[:-1] + ", backend integer DEFAULT pg_backend_pid())")
    distributor.register("rows", "JDBC", warehouse.url(table), password=PASSWORD)
    texts = [f"{number}'); DROP TABLE {table}; -- è" for number in range(20)] + ["x" * 1_000_000]
    for sent in [distributor.submit("rows", {"note": text}) for text in texts]:
        assert distributor.ended(sent)["status"] == "completed"
    rows = warehouse.rows(f"SELECT type, created_at, body, backend FROM {table}")
    assert sorted(body["data"]["note"] for _, _, body, _ in rows) == sorted(texts)
    for kind, created_at, body, _ in rows:
        assert kind == body["type"] == "invoice"
        assert created_at.replace(microsecond=0) == datetime.datetime.fromisoformat(body["timestamp"])
    [backend] = {backend for *_, backend in rows}
    assert warehouse.rows(f"SELECT ssl FROM pg_stat_ssl WHERE pid = {backend}") == [(True,)]

    warehouse.owner.execute(f"SELECT pg_terminate_backend({backend}, 10000)")
    assert deliver(distributor, "rows", "after the connection was closed")["response_status"] == 201


@pytest.mark.parametrize(("mode", "limit"), [("transaction", "25s"), ("statement", "0")])
def test_other_clients_of_a_pooler_inherit_no_timeout(
    distributor: Distributor, warehouse: Warehouse, pgbouncer: str, mode: str, limit: str
) -> None:
    [port], folder = free_ports(1), distributor.log.parent
    (folder / "pgbouncer.ini").write_text(
        f"[databases]\npostgres = host=127.0.0.1 port={warehouse.port} user=shop password='{PASSWORD}'\n"
        f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n"
        f"auth_type = any\npool_mode = {mode}\ndefault_pool_size = 1\n"
    )
    # PgBouncer refuses to run as root.
    user = ["--user", "postgres"] if os.getuid() == 0 else []
    table = warehouse.create(COLUMNS[:-1] + ", timeout text DEFAULT current_setting('statement_timeout'))")
    with running_server([pgbouncer, *user, "pgbouncer.ini"], folder, port) as address:
        url = f"postgres://shop@{address}/postgres"
        distributor.register("rows", "JDBC", f"{url}?table={table}")
        # The lock fills the pipeline, in which a rejected row must roll back no other.
        with warehouse.owner.transaction():
            warehouse.owner.execute(f"LOCK {table}")
            sent = [distributor.submit("rows", text, options={"max_retries": 0}) for text in "ab\0cd"]
        assert [distributor.ended(one)["status"] == "completed" for one in sent] == [True, True, False, True, True]
        with psycopg.connect(url, autocommit=True) as other:
            assert other.execute("SHOW statement_timeout").fetchall() == [("0",)]
    rows = warehouse.rows(f"SELECT body->'data', timeout FROM {table}")
    assert sorted(rows) == [(text, limit) for text in "abcd"]


def test_a_row_that_fails_at_the_commit_is_not_delivered(distributor: Distributor, warehouse: Warehouse) -> None:
    table = warehouse.create(COLUMNS[:-1] + ", UNIQUE (type) INITIALLY DEFERRED)")
    distributor.register("rows", "JDBC", warehouse.url(table), password=PASSWORD)
    deliver(distributor, "rows", 1)
    assert "duplicate key" in distributor.first_error(distributor.submit("rows", 2))


def test_a_message_that_is_sent_again_adds_no_row(distributor: Distributor, warehouse: Warehouse) -> None:
    table = warehouse.create()
    url = f"postgres://shop@127.0.0.1:{warehouse.port}/postgres?table=public.{table}&sslmode=disable"
    distributor.register("rows", "JDBC", url, password=PASSWORD)
    sent = distributor.submit("rows", 1)
    assert distributor.ended(sent)["status"] == "completed"
    [(webhook_id,)] = warehouse.rows(f"SELECT webhook_id FROM {table}")
    distributor.post(f"/messages/{webhook_id}/resend")
    attempts = distributor.wait(f"{sent}/attempts", lambda found: len(found["attempts"]) == 2)["attempts"]
    assert {attempt["response_body"] for attempt in attempts} == {"row inserted", "the row already exists"}
    assert warehouse.rows(f"SELECT webhook_id FROM {table}") == [(webhook_id,)]


def test_messages_wait_for_the_table_that_the_error_describes(distributor: Distributor, warehouse: Warehouse) -> None:
    name = f'Odd "name"; {uuid.uuid4().hex}'
    distributor.register("rows", "JDBC", warehouse.url(name), password=PASSWORD)
    sent = distributor.submit("rows", 1, options={"max_retries": 0})
    statement = distributor.first_error(sent).partition("expected: ")[2]
    quoted = '"' + name.replace('"', '""') + '"'
    assert statement == f"CREATE TABLE {quoted} {COLUMNS}"
    warehouse.owner.execute(statement)
    warehouse.grant(quoted)
    assert distributor.ended(sent)["status"] == "completed"
    assert warehouse.rows(f"SELECT body->'data' FROM {quoted}") == [(1,)]

    for name, columns in [("narrow", "(webhook_id text PRIMARY KEY)"), ("keyless", COLUMNS.replace("PRIMARY KEY", ""))]:
        distributor.register(name, "JDBC", warehouse.url(warehouse.create(columns)), password=PASSWORD)
        assert "expected: CREATE TABLE" in distributor.first_error(distributor.submit(name, 1))


def test_a_rejected_row_holds_up_no_other(distributor: Distributor, warehouse: Warehouse) -> None:
    for name, columns in [("jsonb", COLUMNS), ("text", COLUMNS.replace("jsonb", "text"))]:
        distributor.register(name, "JDBC", warehouse.url(warehouse.create(columns)), password=PASSWORD)
    sent = distributor.submit("jsonb", "\0", options={"max_retries": 0})
    assert distributor.ended(sent)["status"] == "failed"
    assert "Unicode escape" in distributor.first_error(sent)
    deliver(distributor, "jsonb", 1)
    deliver(distributor, "text", "\0")


def test_messages_wait_for_a_login_and_a_valid_certificate(distributor: Distributor, warehouse: Warehouse) -> None:
    table = warehouse.create()
    distributor.register("right", "JDBC", warehouse.url(table), password=PASSWORD)
    deliver(distributor, "right", 1)
    wrong = distributor.register("wrong", "JDBC", warehouse.url(table), password="wrong horse")
    sent = distributor.submit("wrong", 1, options={"max_retries": 0})
    assert "password authentication failed" in distributor.first_error(sent)
    assert "horse" not in distributor.first_error(sent) + distributor.log.read_text()
    distributor.call("PUT", wrong, {"configuration": {"password": PASSWORD}})
    assert distributor.ended(sent)["status"] == "completed"

    distributor.register("misnamed", "JDBC", warehouse.url(table, "&sslmode=require", "localhost"), password=PASSWORD)
    error = distributor.first_error(distributor.submit("misnamed", 1))
    assert "certificate not valid for name" in error
    assert "CA_FILE" in error


def test_the_table_can_be_changed_without_the_password(distributor: Distributor, warehouse: Warehouse) -> None:
    old, new = warehouse.create(), warehouse.create()
    destination = distributor.register("rows", "JDBC", warehouse.url(old), password=PASSWORD)
    deliver(distributor, "rows", 1)
    shown = distributor.get(destination)["configuration"]
    assert (shown["endpoint"], shown["password"]) == (warehouse.url(old), "********")
    distributor.call("PATCH", destination, {"configuration": {"endpoint": warehouse.url(new)}})
    deliver(distributor, "rows", 2)
    assert [warehouse.rows(f"SELECT body->'data' FROM {table}") for table in (old, new)] == [[(1,)], [(2,)]]


def test_customers_reach_no_internal_server(start: Start, warehouse: Warehouse) -> None:
    staff, table = start(SECURE="1"), warehouse.create()
    customer = staff.acting_as("customer")
    assert "internal address" in customer.rejection("JDBC", warehouse.url(table))
    assert "without TLS" in customer.rejection("JDBC", warehouse.url(table, "&sslmode=disable", "localhost"))
    customer.register("named", "JDBC", warehouse.url(table, host="localhost"), password=PASSWORD)
    sent = staff.submit("named", 1)
    assert staff.ended(sent)["status"] == "failed"
    assert "localhost is an internal address" in staff.first_error(sent)
    assert warehouse.rows(f"SELECT 1 FROM {table}") == []


def test_unusable_endpoints_are_rejected(distributor: Distributor, warehouse: Warehouse, tmp_path: Path) -> None:
    server = f"127.0.0.1:{warehouse.port}"
    for endpoint, issue in [
        (f"jdbc:mysql://{server}/db?user=me&table=t", "not a URL of PostgreSQL"),
        (f"postgres://me:hunter2@{server}/db?table=t", "the field password"),
        (warehouse.url("t", "&password=hunter2"), "the field password"),
        (f"postgres://me@{quote(str(tmp_path), safe='')}/db?table=t", "the host"),
        (warehouse.url("t", "&hostaddr=127.0.0.1"), 'the option "hostaddr"'),
        (warehouse.url("t", "&table=u"), "given twice"),
        (warehouse.url("t", "&sslmode=allow"), "expected sslmode="),
        (warehouse.url("a.b.c"), "SCHEMA.TABLE"),
        (warehouse.url("t" * 64), "63 bytes"),
        (f"postgres://me@{server}/db", "no table"),
        (f"postgres://{server}/db?table=t", "no user"),
        (f"postgres://me@{server}?table=t", "no database"),
    ]:
        message = distributor.rejection("JDBC", endpoint)
        assert issue in message
        assert "hunter2" not in message
