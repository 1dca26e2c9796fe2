"""After `cargo run --release`, no build in the manual compiles a crate again."""

import re
import subprocess
from collections import defaultdict
from pathlib import Path

ROOT = Path(__file__).parents[2]


def features(*selection: str) -> dict[str, set[str]]:
    """Each crate's lists of features. It has two if build scripts or macros use it differently."""
    command = ["cargo", "tree", "--locked", "--edges=no-dev", "--prefix=none", "--format={p}|{f}|", *selection]
    found = defaultdict(set)
    for line in filter(None, subprocess.check_output(command, cwd=ROOT, text=True, timeout=300).splitlines()):
        crate, enabled, _ = line.split("|")
        found[crate].add(enabled)
    return found


def test_dronedispatch_and_the_workspace_enable_the_same_features() -> None:
    alone, together = features(), features("--workspace")
    assert alone
    assert alone == {crate: together[crate] for crate in alone}, (
        "enable the missing features in dronedispatch/Cargo.toml"
    )


def test_the_manual_builds_no_package_alone() -> None:
    """Alone, a package enables fewer features of its dependencies, so Cargo would compile most crates again."""
    pages = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]
    alone = re.compile(r"cargo (?:run|build) --release (?:-p|--package) .*")
    assert not [(page.name, command) for page in pages for command in alone.findall(page.read_text())]
