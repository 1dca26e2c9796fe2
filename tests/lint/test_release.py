"""A release has one version, and is tested before it is published."""

import json
import os
import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[2]
WORKSPACE = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]


def versions(root: Path) -> dict[str, str]:
    """The version in each file that states it."""
    readers = {
        "Cargo.toml": lambda text: tomllib.loads(text)["workspace"]["package"]["version"],
        "clients/python/pyproject.toml": lambda text: tomllib.loads(text)["project"]["version"],
        "deploy/Dockerfile": lambda text: re.findall(r"LABEL org.opencontainers.image.version=(.*)", text)[0],
        "deploy/kubernetes/kustomization.yaml": lambda text: yaml.safe_load(text)["images"][0]["newTag"],
        "docs/*openapi.json": lambda text: json.loads(text)["info"]["version"],
    }
    return {
        str(file.relative_to(root)): read(file.read_text())
        for pattern, read in readers.items()
        for file in root.glob(pattern)
    }


def test_all_files_state_one_version() -> None:
    found = versions(ROOT)
    assert found == dict.fromkeys(found, WORKSPACE["package"]["version"]), "scripts/version sets them"


def test_every_crate_inherits_it_and_every_program_prints_it() -> None:
    for crate in (ROOT / member for member in WORKSPACE["members"]):
        assert tomllib.loads((crate / "Cargo.toml").read_text())["package"]["version"] == {"workspace": True}, crate
        if (crate / "src/main.rs").exists():
            sources = "".join(file.read_text() for file in crate.glob("src/**/*.rs"))
            assert re.search(r"#\[command\([^)]*\bversion[,)]", sources), f"{crate} has no --version"


@pytest.mark.parametrize(
    ("argument", "is_valid"), [("10.0.23", True), ("v1.2.3", False), ("1.2", False), ("1.02.3", False), ("", False)]
)
def test_one_command_sets_it(tmp_path: Path, argument: str, is_valid: bool) -> None:
    before = versions(ROOT)
    for file in [*before, "scripts/version"]:
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / file, tmp_path / file)
    # The copy has no crates, so there is no lock file to update.
    (tmp_path / "cargo").symlink_to("/usr/bin/true")
    path = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    result = subprocess.run([tmp_path / "scripts/version", argument], env=path, timeout=60, check=False)
    assert (result.returncode, versions(tmp_path)) == (
        (0, dict.fromkeys(before, argument)) if is_valid else (2, before)
    )


def test_nothing_is_published_before_the_tests_pass() -> None:
    jobs = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]

    def is_tested(name: str) -> bool:
        job = jobs[name]
        runs_tests = "uses" in job and "scripts/test" in (ROOT / job["uses"]).read_text()
        return runs_tests or any(map(is_tested, job.get("needs", [])))

    publishing = [name for name, job in jobs.items() if "write" in job.get("permissions", {}).values()]
    assert publishing
    assert all(map(is_tested, publishing))
