"""Finds the controls of the Webhooks and Workflows views as a user does, and logs in."""

import subprocess
from pathlib import Path

from one_process import PROGRAM
from playwright.sync_api import Locator, Page
from small_system import WAIT_SEC, System


def button(within: Page | Locator, name: str) -> Locator:
    return within.get_by_role("button", name=name, exact=True)


def field(within: Page | Locator, label: str) -> Locator:
    return within.get_by_label(label, exact=True)


def dialog(page: Page) -> Locator:
    return page.get_by_role("dialog").last


def create_key(system: System, data: Path, name: str, role: str, tenant: str = "default") -> str:
    line: list[str | Path] = [PROGRAM, "key", "create", name, "--role", role, "--tenant", tenant]
    line += ["--url", system.lb, "--data-dir", data]
    return subprocess.run(line, capture_output=True, text=True, check=True, timeout=WAIT_SEC).stdout.strip()


def log_in(page: Page, secret: str) -> None:
    page.locator(".login input").fill(secret)
    page.keyboard.press("Enter")
