"""Runs each scenario on SQLite and on PostgreSQL, and compares both transcripts with one file in `expected/`."""

import base64
import contextlib
import difflib
import os
import socket
import sqlite3
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
from credentials import SECRET, VAULT_KEY
from peers import HttpHandler, MailHandler, serving
from processes import TIMEOUT_SEC, running, running_kv, running_postgres
from scenario import Scenario
from transcript import Transcript

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
# Ids are numbered as they appear, so the first differences are the ones that matter.
DIFF_LINES_MAX = 60


def pytest_addoption(parser: pytest.Parser) -> None:
    built = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug"
    parser.addoption(
        "--programs", type=Path, default=built, help="folder of distributor, workflow, kvstore and kvfront"
    )
    parser.addoption("--update", action="store_true", help="write the expected files from the runs on SQLite")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "closed: the service asks for keys")
    config.addinivalue_line("markers", "orders: the scenario writes to the KV, so it gets its own")
    config.addinivalue_line("markers", "settings(NAME=value): further variables of the service")


@pytest.fixture(scope="session")
def programs(pytestconfig: pytest.Config) -> Path:
    return Path(pytestconfig.getoption("--programs")).resolve()


@pytest.fixture(scope="session")
def empty_kv(programs: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with running_kv(programs, tmp_path_factory.mktemp("kv")) as address:
        yield address


@pytest.fixture(scope="session")
def postgres_url() -> Iterator[str]:
    installed = sorted(Path("/usr/lib/postgresql").glob("*/bin"))
    if not installed:
        assert "CI" not in os.environ, "PostgreSQL is not installed"
        pytest.skip("PostgreSQL is not installed")
    with running_postgres(installed[-1]) as url:
        yield url


@pytest.fixture(params=["sqlite", "postgresql"])
def s(request: pytest.FixtureRequest, programs: Path, empty_kv: str, tmp_path: Path) -> Iterator[Scenario]:
    """The service that the test's file is named after, with an empty database."""
    service, marker = request.path.stem.split("_")[1], request.node.get_closest_marker
    with contextlib.ExitStack() as stack:
        peer, mail = stack.enter_context(serving(HttpHandler)), stack.enter_context(serving(MailHandler))
        unused = stack.enter_context(socket.socket())
        unused.bind(("127.0.0.1", 0))
        kv = stack.enter_context(running_kv(programs, tmp_path)) if marker("orders") else empty_kv
        settings = {"DB_FILE": str(tmp_path / "service.db"), "KV_URL": f"http://{kv}"}
        database: sqlite3.Connection | psycopg.Connection[Any]
        if request.param == "sqlite":
            database = sqlite3.connect(settings["DB_FILE"], TIMEOUT_SEC, isolation_level=None)
        else:
            settings["DATABASE_URL"] = request.getfixturevalue("postgres_url")
            database = psycopg.connect(settings["DATABASE_URL"], autocommit=True)
            # A database for each scenario would cost hundreds of files.
            database.execute(f"DROP SCHEMA IF EXISTS {service} CASCADE; SET search_path = {service}")
        stack.callback(database.close)
        scenario = Scenario(service, Transcript(), peer, mail, f"127.0.0.1:{unused.getsockname()[1]}", kv, database)
        (tmp_path / "key").write_bytes(base64.b64encode(VAULT_KEY))
        if service == "distributor":
            settings |= {"SECRETS_KEY_FILE": str(tmp_path / "key"), "STAFF_NETS": "127.0.0.0/8"}
            settings |= {"SMTP_URL": f"smtp://{mail.address}?tls=none"}
        else:
            settings |= {"SERVICES": "shop=http://{peer}/shop"}
        if marker("closed"):
            settings |= {"SECURE": "1", "SECRET": SECRET}
        for further in request.node.iter_markers("settings"):
            settings |= further.kwargs
        settings = {name: value.format(peer=peer.address, down=scenario.down) for name, value in settings.items()}
        scenario.address = stack.enter_context(running(programs / service, tmp_path, settings))
        for name, address in {"peer": peer.address, "down": scenario.down, "self": scenario.address}.items():
            scenario.transcript.name(address, name)
        yield scenario


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> Generator[None, object, object]:
    """Compares a scenario's transcript as part of its test, so that a difference is a failure and not an error."""
    scenario = pyfuncitem.funcargs.get("s")
    if not isinstance(scenario, Scenario):
        return (yield)
    file = HERE / "expected" / scenario.service / f"{pyfuncitem.originalname.removeprefix('test_')}.txt"
    try:
        result = yield
    except Exception as error:
        # A scenario usually breaks because of an earlier response.
        error.add_note(difference(file, scenario.transcript.text(), pyfuncitem.name))
        raise
    if pyfuncitem.config.getoption("--update") and pyfuncitem.callspec.id == "sqlite":
        file.write_text(scenario.transcript.text())
    if found := difference(file, scenario.transcript.text(), pyfuncitem.name):
        pytest.fail(found, pytrace=False)
    return result


def difference(file: Path, actual: str, test: str) -> str:
    """The beginning of the diff; empty if there is none. A transcript that differs is kept among the logs."""
    expected = file.read_text() if file.exists() else ""
    if actual == expected:
        return ""
    kept = ROOT / "target" / "test-logs" / "recorded" / f"{file.parent.name}-{test}.txt"
    kept.parent.mkdir(parents=True, exist_ok=True)
    kept.write_text(actual)
    old, new = (str(path.relative_to(ROOT)) for path in (file, kept))
    diff = difflib.unified_diff(expected.splitlines(), actual.splitlines(), old, new, n=2, lineterm="")
    return "\n".join(list(diff)[:DIFF_LINES_MAX])
