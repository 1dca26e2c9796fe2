"""The package as users get it: installed into an empty virtual environment, and the README's requests."""

import json
import re
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest
from one_process import ROOT
from small_system import System

PACKAGE = ROOT / "clients/python"
# For a command that may download from the package index.
TIMEOUT_SEC = 240
# The empty environment has no pip of its own, which would take longer to install than the package.
PIP = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]
PROGRAM = """
import json, sys
import dronedispatch

assert dronedispatch.__file__.startswith(sys.prefix), dronedispatch.__file__
with dronedispatch.Orders(sys.argv[1]) as orders:
    order = orders.place(**json.loads(sys.argv[2]))
    print(orders.wait(order["id"])["status"])
"""


def run(*command: str | Path, cwd: Path = ROOT) -> str:
    return subprocess.check_output(command, cwd=cwd, text=True, timeout=TIMEOUT_SEC)


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("wheel")
    run(*PIP, "wheel", "--no-deps", "--no-build-isolation", "--wheel-dir", folder, PACKAGE)
    return next(folder.glob("*.whl"))


@pytest.fixture
def git_url(tmp_path: Path) -> str:
    """A repository with the package's files as they are now.

    The checkout itself would not do: pip's partial clone of a shallow repository never ends.
    """
    repository = tmp_path / "repository"
    run("git", "init", "--quiet", repository)
    git = ["git", f"--git-dir={repository}/.git", f"--work-tree={ROOT}", "-c", "user.name=test", "-c", "user.email="]
    run(*git, "add", PACKAGE, *ROOT.glob("LICENSE-*"))
    run(*git, "commit", "--quiet", "--no-verify", "--no-gpg-sign", "--message", "The package")
    return f"git+{repository.as_uri()}#subdirectory=clients/python"


def test_the_wheel_has_the_workspaces_version_and_licences_and_its_types(wheel: Path) -> None:
    workspace = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
    with zipfile.ZipFile(wheel) as archive:
        assert wheel.name == f"dronedispatch-{workspace['version']}-py3-none-any.whl"
        info = f"dronedispatch-{workspace['version']}.dist-info"
        assert f"License-Expression: {workspace['license']}\n" in archive.read(f"{info}/METADATA").decode()
        for name in ("LICENSE-APACHE", "LICENSE-MIT"):
            assert archive.read(f"{info}/licenses/{name}") == (ROOT / name).read_bytes()
        assert "dronedispatch/py.typed" in archive.namelist()


@pytest.mark.parametrize("source", ["wheel", "git_url"])
def test_an_installation_delivers_the_readmes_order(
    request: pytest.FixtureRequest, system: System, tmp_path: Path, source: str
) -> None:
    found = re.search(r"/deliveries .*\n +-d '(.*)'", (ROOT / "README.md").read_text())
    assert found, "README.md has no order"
    python = tmp_path / "venv/bin/python"
    run(sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv")
    run(*PIP, "--python", python, "install", "--no-compile", request.getfixturevalue(source))
    assert run(python, "-I", "-c", PROGRAM, system.lb, found[1], cwd=tmp_path) == "delivered\n"


def test_the_readmes_get_returns_the_value_of_its_put(system: System) -> None:
    address = "127.0.0.1:9000"
    commands = re.findall(rf"(?m)^curl .* {re.escape(address)}/kv/.*", (ROOT / "README.md").read_text())
    assert len(commands) == 2, "README.md should have a put and a get"
    put, get = (json.loads(run("sh", "-c", command.replace(address, system.kv))) for command in commands)
    assert put["ok"], put
    assert get == {"key": "greeting", "value": {"text": "ciao"}, "version": put["version"]}
