"""scripts/lint, in a repository without history."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

SETUP = [
    "scripts/lint",
    "tests/venv",
    "tests/requirements.txt",
    "tests/lint/exempt.txt",
    "ruff.toml",
    "mypy.ini",
    "biome.json",
]
SHEBANG = "#!/usr/bin/env python3\n"
TIMEOUT_SEC = 300


@pytest.fixture(scope="module")
def repository(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """One for all tests, so that they share mypy's cache."""
    folder = tmp_path_factory.mktemp("repository")
    for name in [*SETUP, ".gitignore"]:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(pytestconfig.rootpath / name, folder / name)
    subprocess.run(["git", "init", "--quiet"], cwd=folder, check=True)
    return folder


@pytest.mark.parametrize(
    ("name", "content", "complaint"),
    [
        ("good.py", "LIMIT = 1\n", None),
        ("unused.py", "import os\n", "F401"),
        ("tests/test_unformatted.py", "LIMIT=1\n", "would be reformatted"),
        ("mistyped.py", 'LIMIT: int = "1"\n', "[assignment]"),
        ("scripts/unused-import", f"{SHEBANG}import os\n", "F401"),
        ("scripts/no-types", f"{SHEBANG}def double(number):\n    return 2 * number\n", "[no-untyped-def]"),
        ("good.js", "export const title = document.body?.title;\n", None),
        ("undeclared.js", "export const title = documnet.title;\n", "noUndeclaredVariables"),
        ("tests/one_process.py", "import os\n", None),
        ("scripts/check-docs", f"{SHEBANG}import os\n", None),
        ("dashboard/app.js", "debugger;\n", None),
    ],
    ids=lambda value: value if value and "\n" not in value else "",
)
def test_only_bad_files_that_are_not_exempt_fail(
    repository: Path, name: str, content: str, complaint: str | None
) -> None:
    if name.endswith(".js") and not shutil.which("micromamba") and "CI" not in os.environ:
        pytest.skip("micromamba is not installed")
    file = repository / name
    file.parent.mkdir(exist_ok=True)
    file.write_text(content)
    try:
        run = subprocess.run([repository / "scripts/lint"], capture_output=True, text=True, timeout=TIMEOUT_SEC)
    finally:
        file.unlink()
    assert run.returncode == (1 if complaint else 0), run.stdout + run.stderr
    assert (complaint or "") in run.stdout + run.stderr
