"""The Python blocks of the manual run, in their order and as one program."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from one_process import PROGRAM, ROOT
from small_system import WAIT_SEC, System

BLOCK = re.compile(r"(?ms)^```python\n(.*?)^```$")


@pytest.mark.parametrize("page", ["docs/reference/python.md", "clients/python/README.md"])
def test_the_examples_run(system: System, tmp_path: Path, page: str) -> None:
    program = tmp_path / "examples.py"
    program.write_text("\n".join(BLOCK.findall((ROOT / page).read_text(encoding="utf-8"))), encoding="utf-8")
    (tmp_path / "secrets").mkdir()
    subprocess.run([PROGRAM, "certs", "secrets/certs"], cwd=tmp_path, check=True, capture_output=True, timeout=WAIT_SEC)
    settings = {"LB_URL": system.lb, "KV_URL": system.kv, "PYTHONPATH": str(ROOT / "clients/python/src")}
    command = [sys.executable, "-W", "error::UserWarning", str(program)]
    printed = subprocess.check_output(command, cwd=tmp_path, env=os.environ | settings, text=True, timeout=2 * WAIT_SEC)
    assert printed.startswith("delivered\n")
