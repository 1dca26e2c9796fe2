"""After `cargo run --release`, a build of all programs compiles no crate again."""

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
