"""docs/kv/kv-rules.md matches the code's `Rule:` comments. With UPDATE_GOLDEN=1, the test rewrites the page."""

import os
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
QUORUM = "libs/kv/register/src/paxos/quorum.rs"


def generate(root: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, root / "scripts/kv-rules"], capture_output=True, text=True, check=False)


def generate_from(root: Path, file: str, source: str) -> subprocess.CompletedProcess[str]:
    (root / "scripts").mkdir()
    shutil.copy(ROOT / "scripts/kv-rules", root / "scripts")
    (root / file).parent.mkdir(parents=True)
    (root / file).write_text(source)
    return generate(root)


def test_the_page_is_current() -> None:
    generated, page = generate(ROOT), ROOT / "docs/kv/kv-rules.md"
    assert generated.returncode == 0, generated.stderr
    if os.environ.get("UPDATE_GOLDEN"):
        page.write_text(generated.stdout)
    assert page.read_text() == generated.stdout, "renew it with `scripts/kv-rules > docs/kv/kv-rules.md`"


def test_each_listed_mutant_of_the_simulator_exists_and_has_one_rule() -> None:
    simulator = (ROOT / "libs/kv-proof/simulator/src/mutants.rs").read_text()
    page = generate(ROOT).stdout
    for name in runpy.run_path(str(ROOT / "scripts/kv-rules"))["SIMULATED_MUTANTS"].values():
        assert f"Self::{name}," in simulator
        assert page.count(f"`{name}`") == 1, f"correct the place of {name} in scripts/kv-rules"


def test_a_rule_is_one_paragraph_with_the_mutants_of_its_item(tmp_path: Path) -> None:
    source = """\
/// Rule: a [`Quorum`] is a majority.
/// Otherwise two need not overlap.
///
/// Returns its size.
fn majority() {
    Mutant::SmallQuorum.is_active();
    // Rule: count once. Otherwise one node is two.
}

fn other() { Mutant::Unrelated.is_active() }
"""
    link = f"  [register: paxos/quorum.rs](../../{QUORUM})"
    assert generate_from(tmp_path, QUORUM, source).stdout.splitlines()[-4:] == [
        "- A `Quorum` is a majority. Otherwise two need not overlap.",
        f"{link} · `SmallQuorum`",
        "- Count once. Otherwise one node is two.",
        link,
    ]


@pytest.mark.parametrize(
    ("file", "source", "complaint"),
    [
        (QUORUM, "/// Rule: be safe.\n", '"Otherwise"'),
        (QUORUM, "/// Rule: be safe.\n///\n/// Otherwise data is lost.\n", '"Otherwise"'),
        ("kvstore/src/new.rs", "// Rule: be safe. Otherwise data is lost.\n", "belongs to no section"),
    ],
)
def test_a_rule_needs_a_reason_and_a_section(tmp_path: Path, file: str, source: str, complaint: str) -> None:
    generated = generate_from(tmp_path, file, source)
    assert generated.returncode == 1
    assert file in generated.stderr
    assert complaint in generated.stderr
