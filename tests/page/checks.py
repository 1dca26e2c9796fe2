"""Helpers for all checks of the page: counting, waiting, and the browser."""

import pathlib
import shutil
import sys
import time

from playwright.sync_api import Browser, BrowserContext, Page

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

from one_process import JUDGES_SPEED, LOGS, PATIENCE_SEC, ROOT, Checks, promised, running_system  # noqa: E402, F401

CHROMIUM_ARGUMENTS = [
    "--no-sandbox",  # tests run as root in CI
    "--disable-gpu",
    "--disable-background-networking",
    # No name can be resolved, so a page that needs anything from the network fails here.
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]

# Without a GPU, 60 frames a second take half a processor for each page. Callbacks of one frame stay together and in order.
FEW_FRAMES = """{
  const request = requestAnimationFrame, waiting = [];
  window.requestAnimationFrame = (callback) => {
    if (waiting.push(callback) === 1) setTimeout(() => waiting.splice(0).forEach((each) => request(each)), 100);
  };
}"""


def new_page(parent: Browser | BrowserContext, all_frames: bool = JUDGES_SPEED, **options) -> Page:
    """A page whose waits are patient. It draws at most ten frames a second, unless `all_frames` is set."""
    page = parent.new_page(**options)
    page.set_default_timeout(PATIENCE_SEC * 1000)
    if not all_frames:
        page.add_init_script(FEW_FRAMES)
    return page


def wait_for(condition, limit_sec: float, page: Page) -> bool:
    """Whether `condition()` becomes true within `limit_sec`. The page keeps running meanwhile."""
    deadline = time.monotonic() + limit_sec
    while time.monotonic() < deadline:
        if condition():
            return True
        page.wait_for_timeout(100)
    return bool(condition())


def text_of(page: Page, selector: str) -> str:
    """The text of an element, visible or not."""
    return page.locator(selector).first.text_content() or ""


def canvas_changes(page: Page) -> bool:
    """Whether the map's pixels change."""
    grab = "document.querySelector('canvas[data-testid=map], [data-testid=map] canvas').toDataURL()"
    before = page.evaluate(grab)
    return wait_for(lambda: page.evaluate(grab) != before, PATIENCE_SEC, page)


def chromium() -> str:
    """The browser installed on this system. The headless shell needs far less processor time: it builds no address bar for each page."""
    for name in ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"):
        found = shutil.which(name)
        if found:
            return found
    raise SystemExit("no Chromium found: apt-get install chromium")
