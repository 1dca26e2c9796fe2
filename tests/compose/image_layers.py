"""The scripts of deploy/image: what reaches the compiler, and what it compiles again. Needs no image with Rust."""

import os
import re
import subprocess
import tempfile
from pathlib import Path

from harness import BUILD_SEC, ROOT, Failed, compose_commands
from one_process import Checks

PACKAGE = '[package]\nname = "{}"\nversion = "0.1.0"\nedition = "2024"\n[dependencies]\n'
WORKSPACE = {
    "Cargo.toml": '[workspace]\nresolver = "3"\nmembers = ["dronedispatch", "lb", "word"]\n',
    "dronedispatch/Cargo.toml": PACKAGE.format("dronedispatch") + 'word = { path = "../word" }\n',
    "dronedispatch/src/main.rs": 'fn main() { print!("{} {}", word::WORD, include_str!("../../dashboard/a.js")); }',
    "lb/Cargo.toml": PACKAGE.format("lb") + '[[bench]]\nname = "speed"\n',
    "lb/benches/speed.rs": "",
    "lb/src/main.rs": 'fn main() { print!(include_str!("../../docs/openapi.json")); }',
    "word/Cargo.toml": PACKAGE.format("word"),
    "word/src/lib.rs": 'pub const WORD: &str = "old";',
    "dashboard/a.js": "old",
    "docs/openapi.json": "old",
}


def run(folder: Path, *words: str | Path) -> str:
    """Both outputs of a command that must succeed."""
    environment = {name: value for name, value in os.environ.items() if name != "CARGO_TARGET_DIR"}
    environment |= {"PROFILE": "dev", "CARGO_TERM_COLOR": "never"}
    done = subprocess.run(words, cwd=folder, env=environment, capture_output=True, text=True, timeout=BUILD_SEC)
    if done.returncode != 0:
        raise Failed(f"{words} ended with {done.returncode}: {done.stderr}")
    return done.stdout + done.stderr


def write(folder: Path, files: dict[str, str]) -> None:
    """Writes files with a date before any build."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        os.utime(folder / name, (1, 1))


def contents(folder: Path) -> dict[Path, bytes | None]:
    """What Docker's cache goes by."""
    return {path.relative_to(folder): path.read_bytes() if path.is_file() else None for path in folder.rglob("*")}


def select(checkout: Path, scratch: Path) -> Path:
    selected = Path(tempfile.mkdtemp(dir=scratch))
    run(checkout, ROOT / "deploy/image/select-sources", selected)
    return selected


def check_our_sources(checks: Checks, scratch: Path, programs: Path) -> None:
    selected = select(ROOT, scratch)
    for stage in ("skeleton", "sources"):
        run(selected / stage, "cargo", "metadata", "--no-deps", "--offline", "--format-version=1")
    # Beside each program, cargo lists the files that went into it.
    names = (name for file in programs.glob("*.d") for name in re.findall(r"(?:\\ |\S)+", file.read_text())[1:])
    paths = {Path(name.replace("\\ ", " ")).resolve() for name in names}
    read = {path.relative_to(ROOT) for path in paths if path.is_relative_to(ROOT) and path.is_file()}
    needed = {path for path in read if path.parts[0] not in ("target", "clippy.toml")}
    sources = contents(selected / "sources")
    missing = [path for path in needed if sources.get(path) != (ROOT / path).read_bytes()]
    why = missing or f"no file {programs}/*.d names a source of this checkout"
    checks.check(f"the image's compiler gets the {len(needed)} files that it reads", bool(needed) and not missing, why)


def check_rebuilds(checks: Checks, scratch: Path) -> None:
    checkout, layer, programs = scratch / "checkout", scratch / "layer", scratch / "programs"
    write(checkout, WORKSPACE)
    run(checkout, "cargo", "generate-lockfile", "--offline")
    first = select(checkout, scratch)
    write(checkout, dict.fromkeys(["docs/kv/ring.md", "notes.txt", "lb/tests/new.rs", "lb/benches/speed.rs"], "// new"))
    (checkout / "lb/src/empty").mkdir()
    same = contents(first) == contents(select(checkout, scratch))
    checks.check("the manual, notes, tests and empty folders invalidate no layer", same)
    write(checkout, {"lb/src/new/mod.rs": ""})
    same = contents(first / "skeleton") == contents(select(checkout, scratch) / "skeleton")
    checks.check("a new module leaves the dependencies' layer alone", same)

    layer.mkdir()
    run(layer, ROOT / "deploy/image/compile", first / "skeleton", programs)
    for edited, crates, says in [
        ([], "dronedispatch lb word", "old old"),
        (["word/src/lib.rs"], "dronedispatch word", "new old"),
        (["dashboard/a.js"], "dronedispatch", "new new"),
        (["docs/openapi.json"], "lb", "new new"),
    ]:
        write(checkout, {name: WORKSPACE[name].replace("old", "new") for name in edited})
        log = run(layer, ROOT / "deploy/image/compile", select(checkout, scratch) / "sources", programs)
        found = " ".join(sorted(re.findall(r"Compiling (\S+)", log))), run(layer, programs / "dronedispatch")
        checks.check(f"{edited or 'the first build'} compiles exactly {crates}", found == (crates, says), found)


def check_quick_image(checks: Checks) -> None:
    def runtime(name: str, stage: str) -> list[str]:
        """The stage's instructions, without those that only one file needs."""
        text = (ROOT / "deploy" / name).read_text().split(f" AS {stage}\n")[1].split("\nFROM ")[0]
        return [line for line in text.splitlines() if line and not line.startswith(("#", "LABEL", "COPY"))]

    same = runtime("quick.Dockerfile", "runtime") == runtime("Dockerfile", "runtime-base")
    checks.check("the quick image runs its programs like the default one", same)
    texts = [(ROOT / "deploy" / name).read_text() for name in ("Dockerfile", "quick.Dockerfile")]
    default, quick = (re.findall(r"ARG \w+_IMAGE=.*", text) for text in texts)
    checks.check("and has the same base images", default == quick != [], quick)
    for compose in compose_commands():
        merged = run(ROOT, *compose, "-f", "compose.yml", "-f", "compose.quick.yml", "--profile", "chaos", "config")
        selected = merged.count("dockerfile: deploy/quick.Dockerfile") == 2  # kvstore_a and chaos
        checks.check(f"`{' '.join(compose)}` builds it with compose.quick.yml", selected)


def check_layers(checks: Checks, programs: Path) -> None:
    """`programs` is the folder in which cargo has built this checkout."""
    with tempfile.TemporaryDirectory() as scratch:
        check_our_sources(checks, Path(scratch), programs)
        check_rebuilds(checks, Path(scratch))
    check_quick_image(checks)
