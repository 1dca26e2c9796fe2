"""Finds the controls of the Protocol, Webhooks and Workflows views as a user does, and logs in."""

import subprocess
from pathlib import Path

from one_process import PROGRAM, wait_for
from playwright.sync_api import Locator, Page
from small_system import WAIT_SEC, System

# A click does nothing while the button is disabled, which it is during an attempt.
IS_LOGGED_IN_OR_RETRY = """() => {
  const submit = document.querySelector(".login button");
  submit?.click();
  return !submit;
}"""


def button(within: Page | Locator, name: str) -> Locator:
    return within.get_by_role("button", name=name, exact=True)


def field(within: Page | Locator, label: str) -> Locator:
    return within.get_by_label(label, exact=True)


def dialog(page: Page) -> Locator:
    return page.get_by_role("dialog").last


def create_key(system: System, data: Path, name: str, role: str, tenant: str = "default") -> str:
    line: list[str | Path] = [PROGRAM, "key", "create", name, "--role", role, "--tenant", tenant]
    line += ["--url", system.lb, "--data-dir", data]
    attempts: list[subprocess.CompletedProcess[str]] = []

    def is_created() -> bool:
        attempts.append(subprocess.run(line, capture_output=True, text=True, check=False, timeout=WAIT_SEC))
        return attempts[-1].returncode == 0

    # On an overloaded machine, the KV can miss a request's deadline.
    assert wait_for(is_created, WAIT_SEC), attempts[-1].stderr
    return attempts[-1].stdout.strip()


def log_in(page: Page, secret: str) -> None:
    """Logs in with a valid key, and tries again if an overloaded system is unavailable."""
    page.locator(".login input").fill(secret)
    page.keyboard.press("Enter")
    assert wait_for(lambda: page.evaluate(IS_LOGGED_IN_OR_RETRY), WAIT_SEC), page.locator(".login").inner_text()
