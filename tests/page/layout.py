"""The page on a phone and on a laptop, in both languages."""

from collections.abc import Iterator

from one_process import LOGS
from playwright.sync_api import Page

WIDTHS = (360, 1440)
HEIGHT = 900


def each_layout(page: Page, name: str) -> Iterator[tuple[int, str]]:
    """Yields each width and language once the page shows it. Then saves a screenshot, and rejects sideways scrolling.

    Leaves the page wide and in English.
    """
    for width in WIDTHS:
        page.set_viewport_size({"width": width, "height": HEIGHT})
        for language in ("it", "en"):
            page.locator(f"[data-language={language}]").click()
            yield width, language
            page.screenshot(path=LOGS / f"{name}-{width}-{language}.png", full_page=True)
            assert page.evaluate("document.documentElement.scrollWidth") <= width, f"too wide in {language}"


def check_layouts(page: Page, name: str) -> None:
    """Goes through `each_layout` without further checks."""
    for _ in each_layout(page, name):
        pass
