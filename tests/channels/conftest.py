"""Gives each test a distributor, once on SQLite and once on PostgreSQL."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from credentials import SECRET
from processes import running, running_kv, running_postgres

from distributor import Distributor, Start

ROOT = Path(__file__).parents[2]


def pytest_addoption(parser: pytest.Parser) -> None:
    built = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug"
    parser.addoption("--programs", type=Path, default=built, help="folder of distributor, kvstore and kvfront")


def require(is_installed: object, name: str) -> None:
    if not is_installed:
        assert "CI" not in os.environ, f"{name} is not installed"
        pytest.skip(f"{name} is not installed")


@pytest.fixture(scope="session")
def programs(pytestconfig: pytest.Config) -> Path:
    return Path(pytestconfig.getoption("--programs")).resolve()


@pytest.fixture(scope="session")
def conda_programs() -> Path:
    """The folder with the programs of `conda.txt`."""
    require(shutil.which("micromamba"), "micromamba")
    prefix = subprocess.check_output([ROOT / "tests/conda", ROOT / "tests/channels/conda.txt"], text=True)
    return Path(prefix.strip()) / "bin"


@pytest.fixture(scope="session")
def postgres_programs() -> Path:
    installed = sorted(Path("/usr/lib/postgresql").glob("*/bin"))
    require(installed, "PostgreSQL")
    return installed[-1]


@pytest.fixture(scope="session")
def pgbouncer() -> str:
    program = shutil.which("pgbouncer") or shutil.which("/usr/sbin/pgbouncer")
    require(program, "PgBouncer")
    return str(program)


@pytest.fixture(scope="session")
def postgres_url(postgres_programs: Path) -> Iterator[str]:
    with running_postgres(postgres_programs) as url:
        yield url


@pytest.fixture(params=["sqlite", "postgresql"])
def start(request: pytest.FixtureRequest, programs: Path, tmp_path: Path) -> Iterator[Start]:
    """Starts a distributor with further settings. All that a test starts share an empty database and an empty KV.

    Staff may reach loopback addresses. With `SECURE="1"`, requests carry the admin's key.
    """
    with contextlib.ExitStack() as stack:
        kv = stack.enter_context(running_kv(programs, tmp_path))
        defaults = {"DB_FILE": str(tmp_path / "distributor.db"), "SECRETS_KEY_FILE": str(tmp_path / "key")}
        defaults |= {"KV_URL": f"http://{kv}", "STAFF_NETS": "127.0.0.0/8"}
        if request.param == "postgresql":
            defaults["DATABASE_URL"] = request.getfixturevalue("postgres_url")
            with psycopg.connect(defaults["DATABASE_URL"], autocommit=True) as database:
                database.execute("DROP SCHEMA IF EXISTS distributor CASCADE")

        def started(**settings: str) -> Distributor:
            is_closed = "SECURE" in settings
            settings = defaults | ({"SECRET": SECRET} if is_closed else {}) | settings
            address = stack.enter_context(running(programs / "distributor", tmp_path, settings))
            distributor = Distributor(address, kv, tmp_path / "distributor.log")
            return distributor.acting_as("admin") if is_closed else distributor

        yield started


@pytest.fixture
def distributor(start: Start) -> Distributor:
    """A distributor that asks for no keys."""
    return start()
