"""scripts/check-docs finds the commands that cannot be pasted into a shell."""

import shutil
import subprocess
from pathlib import Path

import pytest


@pytest.mark.parametrize(
    ("language", "commands", "complaint"),
    [
        ("sh", "ls    # Ann's files", "2: a comment"),
        ("bash", "ls\n# next\nls", "3: a comment"),
        ("", "ls;# next", "2: a comment"),
        ("sh", "echo '{\n}' # done", "3: a comment"),
        ("sh", "cat <<END\nit's\nEND\nls # it's", "5: a comment"),
        ("sh", "cat <<END # text\nEND", "2: a comment"),
        ("sh", "curl host/orders?limit=1", "2: an unquoted"),
        ("sh", "pip install psycopg[binary]", "2: an unquoted"),
        ("sh", "jq .items[]", "2: an unquoted"),
        ("sh", 'echo "done!now"', "2: a !"),
        ("sh", """echo 'a # b?!c' "a # [b]" \\# page#part $# $? $! ${name#a} ${list[1]}""", None),
        ("sh", "[ 1 != 2 ] && [[ -e a ]] && ! false", None),
        ("sh", "cat > file <<'END'\n# why?\nEND", None),
        ("python", "rows[0]  # the first", None),
    ],
)
def test_commands(
    pytestconfig: pytest.Config, tmp_path: Path, language: str, commands: str, complaint: str | None
) -> None:
    (tmp_path / "scripts").mkdir()
    script = shutil.copy(pytestconfig.rootpath / "scripts/check-docs", tmp_path / "scripts")
    (tmp_path / "page.md").write_text(f"```{language}\n{commands}\n```\n\n# Why?\n\n```sh\nls\n```\n")
    subprocess.run(["sh", "-c", "git init --quiet && git add page.md"], cwd=tmp_path, check=True)
    done = subprocess.run([script], capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout.startswith(f"page.md:{complaint}" if complaint else "1 passed, 0 failed")
    assert done.returncode == bool(complaint)
