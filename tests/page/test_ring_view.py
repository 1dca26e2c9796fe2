"""How the cluster view shows each state of a changing ring."""

from collections.abc import Iterator

import pytest
from diagram import part
from one_process import LOGS
from people import serious_faults
from playwright.sync_api import Page, expect
from scripted_ring import BEGAN_MS, Json, Ring, Script, serving

THREE = ["kv_b", "kv_c", "kv_d"]
# The newcomer's name comes first, so the others' places in the list of names change.
FOUR = ["kv_a", *THREE]


@pytest.fixture
def script(page: Page) -> Iterator[Script]:
    with serving(Ring(THREE)) as served:
        page.goto(f"{served.url}#cluster")
        expect(page.get_by_test_id("node-card")).to_have_count(3)
        yield served


def colours(page: Page) -> dict[str, str]:
    read = "parts => parts.map(part => [part.dataset.part, part.querySelector('.node-dot').dataset.colour])"
    return dict(page.locator("[data-kind=kvstore] .part").evaluate_all(read))


def seen(number: int, phase: str, after_ms: int) -> Json:
    return {"number": number, "phase": phase, "at_ms": BEGAN_MS + after_ms}


def test_a_change_is_shown_phase_by_phase(page: Page, script: Script) -> None:
    step, text = page.locator("#change-steps [aria-current=step]"), page.get_by_test_id("change-text")
    expect(page.get_by_test_id("cluster-phase")).to_have_text("settled")
    expect(page.get_by_test_id("grow")).to_contain_text("dronedispatch ring add")
    expect(page.get_by_test_id("change")).to_be_hidden()
    before = colours(page)

    script.ring = Ring(THREE, FOUR, 2, "copying", change={"keys_copied": 1000, "keys_left": 3000, "seconds_left": 90})
    expect(text).to_have_text("Keys copied: 1,000. Left: about 3,000. About 1 min to go.")
    expect(step).to_contain_text("Copying")
    expect(page.locator("#diagram-kvstore")).to_have_text("KV nodes: copying 25 %")
    expect(page.locator("#change-bar")).to_have_js_property("value", 0.25)
    expect(page.locator("[data-testid=node-card][data-role=joining]")).to_contain_text("0 → 50 %")
    expect(page.locator(".ring-move[data-node=kv_a]")).to_have_count(1)
    assert before.items() <= colours(page).items()
    assert len(set(colours(page).values())) == 4

    script.ring = Ring(THREE, FOUR, 3, "joint", change={"waiting_for": "kv_c is slow"})
    expect(step).to_contain_text("Joint")
    expect(page.get_by_test_id("change-obstacle")).to_have_text("Waiting: kv_c is slow")

    phases = [seen(2, "copying", 0), seen(3, "joint", 9500), seen(4, "settled", 9540)]
    script.ring = Ring(FOUR, number=4, change={"last_change": "completed", "tidying": True, "phases": phases})
    expect(step).to_contain_text("Settled again")
    expect(text).to_contain_text("Cleanup")
    expect(page.locator("#change-log li")).to_contain_text(["for 9.5 s", "for 40 ms", "settled"])
    expect(page.locator(".ring-move")).to_have_count(0)

    del phases[1]
    expect(page.locator("#change-log [data-phase=joint]")).to_contain_text("not timed")

    script.ring = Ring(FOUR, number=6, change={"last_change": "abandoned"})
    expect(text).to_contain_text("abandoned")
    expect(step).to_have_attribute("data-step", "before")


def test_only_ranges_with_a_new_home_are_marked(page: Page, script: Script) -> None:
    # kv_e takes the place of kv_d, which is a home of 42 of the 64 ranges.
    script.ring = Ring(THREE, ["kv_b", "kv_c", "kv_e"], 2, "copying")
    expect(page.get_by_test_id("ring-moves")).to_contain_text("66 %")
    expect(page.locator(".ring-move")).to_have_attribute("data-node", "kv_e")
    expect(page.locator(".ring-piece[data-role=leaving]")).to_have_count(2)
    expect(page.locator(".ring-move")).to_have_css("animation-name", "ring-move")
    page.emulate_media(reduced_motion="reduce")
    expect(page.locator(".ring-move")).to_have_css("animation-name", "none")


def test_a_silent_newcomer_holds_up_the_change_but_is_not_missed(page: Page, script: Script) -> None:
    script.ring = Ring(THREE, FOUR, 2, "copying", down=["kv_a"])
    expect(page.get_by_test_id("change-obstacle")).to_contain_text("no response from kv_a")
    expect(page.get_by_test_id("cluster-up")).to_have_text("3/3")
    expect(page.locator(".ring-big")).to_have_text("3 of 3")


def test_a_journey_counts_each_ring_by_itself(page: Page, script: Script) -> None:
    copies = [
        ("kv_b", "home", "home", "newest"),
        ("kv_c", "home", "spare", "newest"),
        ("kv_d", "spare", None, "absent"),
        ("kv_a", "joining", "home", "newest"),
    ]
    nodes = [dict(zip(("name", "role", "next_role", "has"), copy, strict=True)) for copy in copies]
    script.ring = Ring(THREE, FOUR, 2, "copying")
    script.journey = {"partition": 7, "phase": "copying", "version": "1-1", "quorum": 2, "nodes": nodes}
    page.get_by_test_id("journey-key").press("Enter")
    roles = page.locator("[data-testid=journey-row] td:first-of-type")
    expect(roles).to_have_text(["home", "home, then spare", "spare, then none", "future home"])
    expect(page.get_by_test_id("journey-note")).to_contain_text("on 2 of 3 in the old ring")
    expect(page.get_by_test_id("journey-note")).to_contain_text("on 3 of 3 in the new one")


@pytest.mark.parametrize(("width", "language"), [(360, "Italiano"), (1440, "English")])
def test_many_nodes_with_odd_names_fit(page: Page, script: Script, width: int, language: str) -> None:
    odd = ['<b id="markup">"x"</b>', f"http://{'long' * 20}.example:9000"]
    old = [f"kv{number}" for number in range(10)]
    change = {"keys_copied": 5, "keys_left": 1_000_000, "phases": [seen(2, "copying", 0)]}
    script.ring = Ring(old, [*old[1:], *odd], 2, "copying", down=odd[1:], change=change)
    page.set_viewport_size({"width": width, "height": 900})
    page.get_by_role("button", name=language).click()
    expect(page.get_by_test_id("node-card")).to_have_count(12)
    expect(page.locator("#change-summary")).to_contain_text(odd[0])
    expect(page.locator("#markup")).to_have_count(0)
    page.screenshot(path=LOGS / f"ring-many-{width}.png", full_page=True)
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    assert not serious_faults(page)


def test_low_and_full_disks_are_shown(page: Page, script: Script) -> None:
    low, full = {"state": "low", "free_bytes": 100 * 2**20}, {"state": "full", "free_bytes": 0}
    script.ring = Ring(THREE, disks={THREE[0]: low, THREE[1]: full})
    cards = page.get_by_test_id("node-card")
    expect(cards.locator(".state-word")).to_have_text(["up, disk nearly full", "disk full, no new keys", "up"])
    expect(cards.locator("[data-fact=free]")).to_contain_text(["100 MiB", "0 MiB"])


def test_low_and_full_memories_are_shown_with_the_requests_that_fail(page: Page, script: Script) -> None:
    memories = {THREE[0]: {"records": 70, "max_records": 100}, THREE[1]: {"records": 104, "max_records": 100}}
    script.ring = Ring(THREE, down=[THREE[2]], memories=memories)
    cards = page.get_by_test_id("node-card")
    expect(cards.locator(".state-word")).to_have_text(["up, memory low", "memory full, no new keys", "down"])
    expect(cards.locator("[data-fact=records]")).to_contain_text(["70 / 100", "104 / 100"])
    page.screenshot(path=LOGS / "ring-memory.png", full_page=True)
    # The banner follows the event stream, which the scripted server lacks.
    read_banner = """async (cluster) => {
        const { Trouble } = await import("/dashboard/trouble.js");
        const trouble = new Trouble(document.createElement("div"), new Map());
        trouble.note({ has_quorum: true, cluster });
        return trouble.banner.textContent;
    }"""
    banner = page.evaluate(read_banner, script.ring.cluster()["kv"]["says"])
    assert f"the memory is full on {THREE[1]}. Reads can fail too, until {THREE[2]} is back." in banner


@pytest.mark.parametrize(
    ("width", "language", "state", "banner"),
    [
        (1440, "English", "damaged keys", "on kv_b cannot be restored"),
        (360, "Italiano", "chiavi danneggiate", "su kv_b non sono ripristinabili"),
    ],
)
def test_damage_is_shown_with_its_remedy(
    page: Page, script: Script, width: int, language: str, state: str, banner: str
) -> None:
    folder = "/var/lib/dronedispatch/kvstore-1/kv_store.db-damaged-1"
    damage = {"kv_b": {"keys": 5, "unrestorable": 2, "found": 1}, "kv_c": {"salvaged": True, "kept_folders": [folder]}}
    script.ring = Ring(THREE, damage=damage)
    page.set_viewport_size({"width": width, "height": 900})
    page.get_by_role("button", name=language).click()
    notes = page.locator(".node-damage p")
    expect(notes).to_contain_text(["POST /damage/rescue", ": 3.", ": 1.", "database", folder])
    expect(page.locator("[data-node=kv_b] .state-word")).to_have_text(state)
    expect(part(page, "kv_b")).to_contain_text(state)
    part(page, "kv_b").click()
    expect(notes.first).to_be_visible()
    page.get_by_test_id("part-details").screenshot(path=LOGS / f"ring-damage-{width}.png")
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    assert not serious_faults(page)

    # The banner follows the event stream, which the scripted server lacks.
    show = """async cluster => {
        const { Trouble } = await import("/dashboard/trouble.js");
        const banner = document.createElement("div");
        new Trouble(banner, new Map()).note({ has_quorum: true, cluster });
        return banner.textContent;
    }"""
    assert banner in page.evaluate(show, script.ring.cluster()["kv"]["says"])
    script.ring = Ring(THREE)
    expect(notes).to_have_count(0)
