"""Programs that compiled against the last release still compile, as far as cargo-semver-checks can tell.

That tool would build each crate separately. Here, one build for each side describes all crates.
"""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
WORK = ROOT / "target/semver"
TIMEOUT_SEC = 3 * 3600
JSON_FLAGS = (
    "-Z unstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow"
)
# Rustdoc's JSON is unstable. No C code of this build ever runs.
ENVIRONMENT = os.environ | {
    "RUSTC_BOOTSTRAP": "1",
    "RUSTDOCFLAGS": JSON_FLAGS,
    "RUSTC_WORKSPACE_WRAPPER": "",
    "CFLAGS": "-O0",
}
# A release may add mutants, and arguments of benchmarks.
ALLOWED = re.compile(
    r"\S+ enum_variant_added: variant (Shell)?Mutant:\w+"
    r"|\S+ enum_no_repr_variant_discriminant_changed: variant (Shell)?Mutant::.*"
    r"|\w+-bench constructible_struct_adds_field: field \w*Args\.\w+"
)


def run(*command: str | Path, folder: Path = ROOT) -> str:
    return subprocess.check_output(command, cwd=folder, env=ENVIRONMENT, text=True, timeout=TIMEOUT_SEC).strip()


def check_out_release() -> Path:
    newest = re.findall(r"(?m)^## .*\((\w+)\)$", (ROOT / "CHANGELOG.md").read_text())[0]
    commit = run("git", "rev-parse", "--verify", os.environ.get("SEMVER_BASELINE", newest) + "^{commit}")
    folder = WORK / commit
    folder.mkdir(parents=True, exist_ok=True)
    run("git", "archive", "--output", WORK / "release.tar", commit)
    run("tar", "-xf", WORK / "release.tar", "-C", folder)
    return folder


def libraries(workspace: Path) -> dict[str, str]:
    """The version of each package that has a library."""
    packages = json.loads(run("cargo", "metadata", "--no-deps", "--format-version=1", folder=workspace))["packages"]
    return {
        package["name"]: package["version"]
        for package in packages
        if any("lib" in target["kind"] for target in package["targets"])
    }


RELEASE = check_out_release()
RELEASED = libraries(RELEASE)


def describe(workspace: Path, crates: list[str], output: Path) -> Path:
    """Fills `output` with rustdoc's JSON. Both sides share the dependencies' build."""
    versions = libraries(workspace)
    packages = [f"--package={crate}@{versions[crate]}" for crate in crates if crate in versions]
    for folder in (WORK / "doc", output):
        shutil.rmtree(folder, ignore_errors=True)
    run(
        "cargo",
        "doc",
        "--locked",
        "--lib",
        "--no-deps",
        "--all-features",
        "--target-dir",
        WORK,
        *packages,
        folder=workspace,
    )
    return (WORK / "doc").rename(output)


def unhide(description: Path) -> None:
    """The tool ignores hidden items. Our hidden re-exports are released paths, unlike modules named `internal`."""
    crate = json.loads(description.read_text())
    for item in crate["index"].values():
        if item["name"] == "internal" and "module" in item["inner"]:
            continue
        item["attrs"] = [attribute for attribute in item["attrs"] if attribute != {"other": "#[doc(hidden)]"}]
    description.write_text(json.dumps(crate, separators=(",", ":")))


def breaks(crate: str, old: Path, new: Path) -> list[str]:
    """A line `CRATE LINT: ITEM` for each breaking change."""
    before, after = (folder / f"{crate.replace('-', '_')}.json" for folder in (old, new))
    assert after.exists(), f"the released crate {crate} is missing"
    unhide(before)
    unhide(after)
    flags = ["--release-type=minor", "--color=never", f"--baseline-rustdoc={before}", f"--current-rustdoc={after}"]
    result = subprocess.run(
        ["cargo", "semver-checks", *flags], capture_output=True, text=True, timeout=TIMEOUT_SEC, check=False
    )
    failures = re.findall(r"(?s)--- failure (\w+):.*?Failed in:\n(.*?)(?:\n\n|$)", result.stdout)
    assert bool(failures) == (result.returncode != 0), result.stdout + result.stderr
    lines = {f"{crate} {lint}: {item.strip()}" for lint, items in failures for item in items.splitlines()}
    return sorted(re.sub(r" in \S+:\d+$", "", line) for line in lines)


@pytest.fixture(scope="module")
def descriptions(request: pytest.FixtureRequest) -> tuple[Path, Path]:
    # With equal versions, cargo would also take one side's build for the other's.
    assert run("scripts/version") not in RELEASED.values(), (
        "this version is released; set the next one with scripts/version"
    )
    crates = [crate for crate in RELEASED if any(test.name.endswith(f"[{crate}]") for test in request.session.items)]
    return describe(RELEASE, crates, WORK / "old"), describe(ROOT, crates, WORK / "new")


def test_an_added_field_is_found_behind_a_hidden_path(tmp_path: Path) -> None:
    sources = {
        "old": "pub struct Config { pub a: u8 }",
        "new": "pub mod moved { pub struct Config { pub a: u8, pub b: u8 } } #[doc(hidden)] pub use moved::Config;",
    }
    for side, source in sources.items():
        (tmp_path / "sample.rs").write_text(source)
        run("rustdoc", "sample.rs", "--out-dir", side, *JSON_FLAGS.split(), folder=tmp_path)
    [found] = breaks("sample", tmp_path / "old", tmp_path / "new")
    assert found == "sample constructible_struct_adds_field: field Config.b"
    assert not ALLOWED.fullmatch(found)


@pytest.mark.parametrize("crate", RELEASED)
def test_nothing_breaks(crate: str, descriptions: tuple[Path, Path]) -> None:
    found = [line for line in breaks(crate, *descriptions) if not ALLOWED.fullmatch(line)]
    assert not found, "\n".join(found)
