"""Fills a database quickly: the service runs a sample of workflows, and SQL multiplies their rows."""

import contextlib
import sqlite3
import subprocess
from dataclasses import dataclass

from .service import CALL, Json, Service, wait_until

DEFINITIONS = 10
# How many of the sample's runs take each course.
COURSES = {"completed": 80, "failed": 6, "cancelled": 3, "event": 5, "approval": 5, "decision": 1}
SAMPLE = sum(COURSES.values())
# The copies lie within this period before now, so the report on the last day has to cover all of them.
PERIOD_MS = 12 * 3_600_000
# Copies get their number as the first six digits of their ids.
COPIES_MAX = 899_999
# The tables that lists read.
TABLES = ["workflows", "approvals"]
ID_COLUMNS = {"id", "workflow_id"}
TIME_COLUMNS = {"started_at", "progressed_at", "ended_at", "since"}
UNIQUE_COLUMNS = {"idempotency_key", "business_key"}


@dataclass
class Database:
    """An SQLite file, or a PostgreSQL database that `psql` reaches."""

    location: str
    psql: str | None = None

    def run(self, sql: str) -> list[str]:
        """The first column of a statement's rows."""
        if self.psql:
            command = [self.psql, "-qAt", f"{self.location}?options=-csearch_path%3Dworkflow", "-c", sql]
            return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()
        with contextlib.closing(sqlite3.connect(self.location)) as connection, connection:
            return [str(row[0]) for row in connection.execute(sql)]

    def columns(self, table: str) -> list[str]:
        if self.psql:
            return self.run(f"SELECT column_name FROM information_schema.columns WHERE table_name = '{table}'")
        return self.run(f"SELECT name FROM pragma_table_info('{table}')")


def document(number: int) -> Json:
    """The input's `course` decides how it ends, or what it waits for."""
    # Without a result, the undo has no path, which a person has to resolve.
    undo = {"action": "hook/${result.id}", "condition": "input.course == 'decision'"}
    branches: list[tuple[Json, list[str]]] = [
        (CALL | {"id": "fail", "expect": "false"}, ["failed", "decision"]),
        ({"id": "paid", "type": "event_wait", "event": "paid"}, ["event", "cancelled"]),
        ({"id": "approve", "type": "human_task", "question": "Fly ${input.order}?"}, ["approval"]),
    ]
    later = [step | {"depends_on": ["order"], "condition": f"input.course in {courses}"} for step, courses in branches]
    steps = [CALL | {"id": "order", "compensate": undo}, *later]
    return {"id": f"flow-{number}", "business_key": "${input.order}", "steps": steps}


def run_sample(service: Service, database: Database) -> None:
    for number in range(DEFINITIONS):
        service.call("workflow-definitions", document(number))
    courses = [course for course, count in COURSES.items() for _ in range(count)]
    for number, course in enumerate(courses):
        workflow = service.start(f"flow-{number % DEFINITIONS}", {"course": course, "order": f"order-{number}"})
        if course == "cancelled":
            service.call(f"workflows/{workflow}/cancel", {})
    calls = "SELECT id FROM jobs WHERE kind = 'call' LIMIT 1"
    wait_until("the calls of the sample", lambda: not database.run(calls), pause_sec=0.2)


def copied(column: str, copies: int) -> str:
    """The value of a column in copy `n`. Ids grow with the time, like real ones, and stay below those."""
    prefix = "'00' || CAST(100000 + n AS TEXT)"
    if column in ID_COLUMNS:
        return f"{prefix} || substr({column}, 9)"
    if column in TIME_COLUMNS:
        return f"{column} - ({copies + 1} - n) * {PERIOD_MS // copies}"
    if column in UNIQUE_COLUMNS:
        return f"{column} || '-' || CAST(n AS TEXT)"
    if column == "state":
        return f"replace(state, id, {prefix} || substr(id, 9))"
    return column


def multiply(database: Database, runs: int) -> int:
    """Copies the sample up to about so many runs, and returns their number. The service must not be running."""
    copies = min(max(1, runs // SAMPLE - 1), COPIES_MAX)
    numbers = f"WITH RECURSIVE copies (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copies WHERE n < {copies})"
    for table in TABLES:
        columns = database.columns(table)
        values = ", ".join(copied(column, copies) for column in columns)
        database.run(
            f"{numbers} INSERT INTO {table} ({', '.join(columns)}) SELECT {values} FROM copies, {table} ORDER BY n"
        )
    if database.psql:
        # Autovacuum has long done this in a database that grew over hours.
        database.run("VACUUM ANALYZE")
    return int(database.run("SELECT count(*) FROM workflows")[0])
