"""Errors, alerts and comments cite sections of the manual by title, which no link checker sees."""

import re
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGE = r"docs/[\w/-]+\.md"
TITLE = r'"([A-Z][^"\n]*)"'
TITLES = rf"(?P<titles>{TITLE}(?:(?:,| and| or) {TITLE})*)"
CITATIONS = [rf"(?P<page>{PAGE}), {TITLES}", rf"{TITLES} (?:in|of) (?P<page>{PAGE})"]
# The programs and alerts of 0.1.3 keep sending their users to these sections of the runbook.
RELEASED_TITLES = [
    "A clock was ahead",
    "A disk is full",
    "A disk returns wrong bytes",
    "A node lost its disk",
    "A node went back in time",
    "The memory is full",
]


def citations(source: str) -> list[tuple[str, str]]:
    """The page and title of each citation, also one that is wrapped in a Rust string or a comment."""
    text = re.sub(r"\\\n\s*", "", source).replace('\\"', '"')
    text = re.sub(r"\n\s*(?:#|//[/!]?) ", " ", text)
    return [
        (match["page"], title)
        for pattern in CITATIONS
        for match in re.finditer(pattern, text)
        for title in re.findall(TITLE, match["titles"])
    ]


def headings(page: str) -> list[str]:
    prose = re.sub(r"(?s)```.*?```", "", (ROOT / page).read_text(encoding="utf-8"))
    return re.findall(r"(?m)^#+ (.*)$", prose)


@pytest.mark.parametrize(
    ("source", "titles"),
    [
        ('(docs/design.md, "One")', ["One"]),
        ('"see \\"One\\" and \\"Two\\" in \\\n    docs/design.md"', ["One", "Two"]),
        ('# the section "One" of\n# docs/design.md', ["One"]),
        ('["docs/design.md", "README.md"]', []),
    ],
)
def test_citations_are_recognised(source: str, titles: list[str]) -> None:
    assert citations(source) == [("docs/design.md", title) for title in titles]


def test_each_cited_title_is_a_heading_of_its_page() -> None:
    search = ["git", "grep", "-lIz", r"docs/.*\.md", "--", ":!*.md", f":!{Path(__file__).relative_to(ROOT)}"]
    files = subprocess.check_output(search, cwd=ROOT, text=True, timeout=60).split("\0")[:-1]
    cited = [(file, *found) for file in files for found in citations((ROOT / file).read_text(encoding="utf-8"))]
    assert cited
    assert [(file, page, title) for file, page, title in cited if title not in headings(page)] == []


@pytest.mark.parametrize("title", RELEASED_TITLES)
def test_the_runbook_keeps_the_titles_that_released_messages_cite(title: str) -> None:
    assert title in headings("docs/operations/operations.md")
