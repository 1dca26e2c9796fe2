"""The browser and the system for the tests that pytest runs."""

from collections.abc import Iterator

import pytest
from checks import CHROMIUM_ARGUMENTS, chromium, new_page
from playwright.sync_api import Browser, Page, expect, sync_playwright
from small_system import System, running

# Until the page shows something, on a busy machine.
SHOWN_MS = 60_000


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    expect.set_options(timeout=SHOWN_MS)
    with sync_playwright() as playwright:
        launched = playwright.chromium.launch(executable_path=chromium(), args=CHROMIUM_ARGUMENTS)
        yield launched
        launched.close()


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """A wide page in English. An error of its scripts fails the test."""
    errors: list[str] = []
    opened = new_page(browser, viewport={"width": 1440, "height": 900}, locale="en-GB")
    opened.on("pageerror", lambda error: errors.append(str(error)))
    yield opened
    opened.close()
    assert not errors


@pytest.fixture(scope="module")
def system(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[System]:
    """One small system for all tests of a file, with the variables in the file's `SETTINGS`."""
    name = request.module.__name__.removeprefix("test_")
    with running(tmp_path_factory.mktemp(name), name, **getattr(request.module, "SETTINGS", {})) as started:
        yield started
