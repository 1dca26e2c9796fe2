"""Checks that the page uses one language at a time, in everything that can be read or heard: English or Italian."""

import re

from playwright.sync_api import Page

from checks import PATIENCE_SEC, Checks, wait_for

# All text, including text that is read aloud or shown on hover. Digits become 0, so that changing figures do not make a sentence look different.
TEXTS = """() => {
  const found = new Set([document.title]);
  const note = (text) => text && text.trim() && found.add(text.trim().replace(/\\d/g, "0"));
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_ELEMENT | NodeFilter.SHOW_TEXT, (node) =>
    node.nodeType === 1 && (["SCRIPT", "STYLE", "NOSCRIPT"].includes(node.tagName) || node.lang) ? NodeFilter.FILTER_REJECT : NodeFilter.FILTER_ACCEPT);
  while (walker.nextNode()) {
    const node = walker.currentNode;
    if (node.nodeType === 3) note(node.data);
    else for (const name of ["aria-label", "title", "placeholder", "alt", "aria-valuetext"]) note(node.getAttribute(name));
  }
  return [...found];
}"""
# Names, ids and figures with units, which are the same in every language. The end of an id has six characters, sometimes letters only.
DATA = re.compile(r"(?:drone-0+|kvstore_[a-z]|kvfront(?:_0)?|gateway_0|zone 0|zones_config|\bz0|\bp00|\b[0-9a-f-]*0[0-9a-f-]*\b|\b[a-f]{6}\b|(?<=0)\s*(?:ms|s|min|h|d|kg|km|m|MiB|GiB|/s)\b)")
# Words that are the same in both languages.
ALIKE = {"DroneDispatch", "CSV", "JSON", "Drone", "Cluster", "Hint", "RabbitMQ", "etcd", "dispatcher", "drones", "bus"}
DECIMAL_POINT = re.compile(r"(?<![.0])0+\.(?:00?|0000)(?![.0])")  # neither thousands nor an IP address
KEY = re.compile(r"[a-z]+(?:\.[A-Za-z0-9]+)+")


def speaks_both(checks: Checks, page: Page, what: str) -> None:
    """Every text changes with the language, and none shows only its internal name. Leaves the page in English."""
    english = texts(page)
    page.get_by_role("button", name="Italiano").click()
    same: list[str] = []

    def all_translated() -> bool:
        same[:] = sorted(text for text in english & texts(page) if is_sentence(text))
        return not same

    # Tables and cards are updated with their next figures.
    checks.check(f"{what}: no text stays English in Italian", wait_for(all_translated, PATIENCE_SEC, page), same[:8])
    points = [text for text in texts(page) if DECIMAL_POINT.search(text)]
    checks.check(f"{what}: numbers have the Italian form", not points, points[:8])
    names = [text for text in english | texts(page) if KEY.fullmatch(text)]
    checks.check(f"{what}: every text has its words", not names, names[:8])
    page.get_by_role("button", name="English").click()


def texts(page: Page) -> set[str]:
    """Every text of the page, in all of its views."""
    return set(page.evaluate(TEXTS))


def is_sentence(text: str) -> bool:
    """Whether the text contains words that should be translated."""
    return text not in ALIKE and re.search(r"[A-Za-z]{2,}", DATA.sub("", text)) is not None
