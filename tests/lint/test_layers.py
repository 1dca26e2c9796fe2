"""Imports between crates point downward, by the table of layers in ARCHITECTURE.md."""

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
WORKSPACE = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]
LAYERS = {
    folder: int(number)
    for number, folders in re.findall(r"(?m)^\| (\d+) \|([^|]+)", (ROOT / "ARCHITECTURE.md").read_text())
    for folder in re.findall(r"`([^`]+)`", folders)
}


def layer(crate: str) -> int:
    found = [number for folder, number in LAYERS.items() if Path(crate).is_relative_to(folder)]
    assert len(found) == 1, f"{crate}: is in the layers {found} of ARCHITECTURE.md; expected exactly one"
    return found[0]


def imports(crate: str) -> Iterator[tuple[str, str]]:
    """The folder of each of our crates that `crate` depends on, with the manifest's section."""
    manifest = tomllib.loads((ROOT / crate / "Cargo.toml").read_text())
    for platform in [manifest, *manifest.get("target", {}).values()]:
        for section in ["dependencies", "build-dependencies", "dev-dependencies"]:
            for name, own in platform.get(section, {}).items():
                base, entry = (ROOT, WORKSPACE["dependencies"][name]) if "workspace" in own else (ROOT / crate, own)
                if isinstance(entry, dict) and "path" in entry:
                    yield (base / entry["path"]).resolve().relative_to(ROOT.resolve()).as_posix(), section


def may_import(crate: str, other: str, section: str) -> bool:
    if section == "dev-dependencies" or other.startswith("libs/"):
        return layer(other) <= layer(crate)
    return crate == "dronedispatch" and layer(other) < layer(crate)


@pytest.mark.parametrize("crate", WORKSPACE["members"])
def test_imports_point_downward(crate: str) -> None:
    own = layer(crate)
    wrong = [other for other, section in imports(crate) if not may_import(crate, other, section)]
    assert not wrong, f"{crate} imports {wrong}; expected only libraries up to layer {own} of ARCHITECTURE.md"


@pytest.mark.parametrize(
    ("crate", "other", "section"),
    [
        ("libs/base/service", "libs/kv/kv-client", "dev-dependencies"),
        ("kvfront", "libs/fleet/domain", "dependencies"),
        ("gateway", "libs/tools/kv-bench", "build-dependencies"),
        ("gateway", "kvfront", "dependencies"),
    ],
)
def test_the_rule_notices_violations(crate: str, other: str, section: str) -> None:
    assert not may_import(crate, other, section)


def test_both_forms_of_a_dependency_are_read() -> None:
    assert ("kvstore", "dev-dependencies") in imports("kvfront")
    assert ("libs/kv-proof/linearizability", "dependencies") in imports("libs/kv-proof/simulator")
