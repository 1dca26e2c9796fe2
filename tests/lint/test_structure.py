"""Rules about the Rust sources that the compiler does not enforce. Test code is exempt."""

import graphlib
import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

COMMENT_OR_LITERAL = re.compile(
    r"""//[^\n]*|/\*.*?\*/|'(?:\\.|[^\\'])'|(?P<string>\bb?r(?P<hashes>\#*)".*?"(?P=hashes)|"(?:\\.|[^\\"])*")""",
    re.DOTALL,
)
TEST_ITEM = re.compile(r"(?ms)^#\[cfg\((?:test|all\(test,[^\n]*)\)\]\n(?:#[^\n]*\n)*(?:[^\n]*[;}]$|.*?^[}\]];?$)")
USE = re.compile(r"(pub(?:\([^)]*\))?\s+)?\buse\s+([\w:{][^;]*);")
SQL = re.compile(
    r"\b(SELECT\s|INSERT INTO|UPDATE\s+\S+\s+SET|DELETE FROM|(CREATE|ALTER|DROP) (TABLE|INDEX|UNIQUE)"
    r"|WHERE\s|ORDER BY|IS (NOT )?NULL)"
)
ROOT = Path(__file__).parents[2]
CRATES = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["members"]
# Here, not even a module and its own submodules may import each other.
LAYERED = ["distributor/src", "workflow/src", "kvstore/src/storage", "libs/base/db/src", "libs/base/jobs/src"]

ModulePath = tuple[str, ...]


@dataclass
class Module:
    file: Path
    code: str
    strings: list[str]
    # What `use` brings into scope, by its local name.
    names: dict[str, ModulePath] = field(default_factory=dict)
    globs: list[ModulePath] = field(default_factory=list)
    # The paths in its code and its imports, without re-exports.
    used: list[ModulePath] = field(default_factory=list)


def expanded(tree: str) -> Iterator[str]:
    """The paths of a `use` tree."""
    innermost = re.search(r"((?:\w+::)*)\{([^{}]*)\}", tree)
    if not innermost:
        yield from filter(None, map(str.strip, tree.split(",")))
        return
    flat = ",".join(innermost[1] + path for path in expanded(innermost[2]))
    yield from expanded(tree[: innermost.start()] + flat + tree[innermost.end() :])


def parsed(file: Path) -> Module:
    source = TEST_ITEM.sub("", file.read_text())
    strings = [found["string"] for found in COMMENT_OR_LITERAL.finditer(source) if found["string"]]
    module = Module(file, COMMENT_OR_LITERAL.sub(" ", source), strings)
    body = USE.sub("", module.code)
    module.used = [tuple(path.split("::")) for path in re.findall(r"\b\w+(?:::\w+)+", body)]
    for is_public, tree in USE.findall(module.code):
        for item in expanded(tree):
            text, _, alias = item.partition(" as ")
            path = tuple(text.removesuffix("::self").split("::"))
            if path[-1] == "*":
                module.globs.append(path[:-1])
            else:
                module.names[alias or path[-1]] = path
            if not is_public or re.search(rf"\b{re.escape(alias or path[-1])}\b", body):
                module.used.append(path)
    return module


def modules_of(source: Path) -> dict[ModulePath, Module]:
    """The files that a crate's `lib.rs`, or else its `main.rs`, declares, directly or not."""
    modules = {}
    root = source / "lib.rs" if (source / "lib.rs").exists() else source / "main.rs"
    waiting: list[tuple[ModulePath, Path]] = [((), root)]
    while waiting:
        path, file = waiting.pop()
        modules[path] = parsed(file)
        for name in re.findall(r"\bmod (\w+);", modules[path].code):
            folder = source.joinpath(*path, name)
            if named := re.search(rf'path = "([^"]+)".*\n(?:#.*\n)*.*\bmod {name};', file.read_text()):
                child = file.parent / named[1]
            else:
                child = folder / "mod.rs" if (folder / "mod.rs").exists() else folder.with_suffix(".rs")
            waiting.append(((*path, name), child))
    return modules


def resolved(
    modules: dict[ModulePath, Module], at: ModulePath, path: ModulePath, *, is_start: bool
) -> ModulePath | None:
    """The module that defines the item at `path`, seen from the module `at`. None for modules and other crates."""
    if not path:
        return None
    module, first, rest = modules[at], path[0], path[1:]
    moved = {"crate": (), "self": at, "super": at[:-1]}.get(first, (*at, first))
    if moved in modules and (rest or first not in module.names):
        return resolved(modules, moved, rest, is_start=False)
    if first in module.names and module.names[first][0] != first:
        return resolved(modules, at, module.names[first] + rest, is_start=True)
    if is_start:
        return None
    if first == "*" or re.search(
        rf"\b(struct|enum|trait|type|fn|const|static|mod) {first}\b|! *[({{]\s*{first}\b", module.code
    ):
        return at
    through_globs = (resolved(modules, at, glob + path, is_start=True) for glob in module.globs if glob != ("super",))
    return next((found for found in through_globs if found is not None), None if module.globs else at)


def import_circle(source: Path, below: ModulePath = (), *, is_layered: bool = True) -> list[str]:
    """The files of one circle, each of which imports the next. Empty if there is none.

    Submodules are parts of their parent, so its imports from them count only if `is_layered`.
    """
    modules = modules_of(source)
    imports = {}
    for at, module in modules.items():
        if at[: len(below)] == below:
            targets = {resolved(modules, at, path, is_start=True) for path in module.used}
            others = (to for to in targets if to is not None and to != at)
            imports[module.file] = sorted(modules[to].file for to in others if is_layered or to[: len(at)] != at)
    try:
        graphlib.TopologicalSorter(imports).prepare()
    except graphlib.CycleError as error:
        return [str(file.relative_to(source)) for file in reversed(error.args[1])]
    return []


def sql_outside_store(source: Path) -> list[str]:
    return [
        f"{module.file.relative_to(source)}: {text[:60]}"
        for path, module in modules_of(source).items()
        for text in module.strings
        if path[:1] != ("store",) and SQL.search(text)
    ]


@pytest.mark.parametrize("service", ["distributor", "workflow"])
def test_all_sql_is_in_the_store(pytestconfig: pytest.Config, service: str) -> None:
    found = sql_outside_store(pytestconfig.rootpath / service / "src")
    assert not found, "\n".join(found)


def test_the_dispatchers_steps_do_not_see_the_engine_and_their_rules_do_no_io() -> None:
    for path, module in modules_of(ROOT / "dispatcher/src").items():
        if path[:1] in {("steps",), ("state",)}:
            assert not re.search(r"\bEngine\b", module.code), module.file
        if path[:1] == ("policy",) or path[-1:] == ("rule",):
            assert not re.search(r"\b(async|State|Clock)\b", module.code), module.file


@pytest.mark.parametrize("crate", CRATES)
def test_no_import_circles(crate: str) -> None:
    manifest = tomllib.loads((ROOT / crate / "Cargo.toml").read_text())
    library = ROOT / crate / manifest.get("lib", {}).get("path", "src/lib.rs")
    circle = import_circle(library.parent, is_layered=False)
    assert not circle, " imports ".join(circle)


@pytest.mark.parametrize("folder", LAYERED)
def test_no_import_circles_with_submodules(pytestconfig: pytest.Config, folder: str) -> None:
    crate, _, below = folder.partition("/src")
    circle = import_circle(pytestconfig.rootpath / crate / "src", tuple(below.split("/")[1:]))
    assert not circle, " imports ".join(circle)


@pytest.mark.parametrize(
    ("code", "has_circle", "has_sql"),
    [
        ("use crate::a::A;", True, False),
        ("use crate::{a::{self}, Other}; fn f() { a::g() }", True, False),
        ("fn f(_: super::Exported) {}", True, False),
        ("use super::Other; // crate::a::A", False, False),
        ('const Q: &str = "SELECT 1 FROM crate::a::A";', False, True),
        ('#[cfg(test)]\nmod tests {\n    use crate::a::A;\n    const Q: &str = "SELECT 1";\n}', False, False),
    ],
)
def test_the_rules_notice_violations(tmp_path: Path, code: str, has_circle: bool, has_sql: bool) -> None:
    (tmp_path / "lib.rs").write_text("mod a; mod b; mod store; pub use a::A as Exported; pub struct Other;")
    (tmp_path / "a.rs").write_text("use crate::b::B; pub struct A; pub fn g() {}")
    (tmp_path / "b.rs").write_text(f"pub struct B;\n{code}\n")
    (tmp_path / "store.rs").write_text('const Q: &str = "SELECT 1";')
    assert (bool(import_circle(tmp_path)), bool(sql_outside_store(tmp_path))) == (has_circle, has_sql)
    assert bool(import_circle(tmp_path, is_layered=False)) == has_circle


def test_a_circle_with_a_submodule_counts_only_in_layered_code(tmp_path: Path) -> None:
    (tmp_path / "main.rs").write_text("mod part; struct Whole(part::Part);")
    (tmp_path / "part.rs").write_text("use super::Whole; pub struct Part;")
    assert import_circle(tmp_path)
    assert not import_circle(tmp_path, is_layered=False)
