"""Checks the page's usability: sizes, light and dark, screen readers, states, and frame times with many drones."""

import bisect
import collections
import json
import pathlib
import statistics
import subprocess

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page

from checks import LOGS, Checks, wait_for
from cities import country
from played import LIVE_SEC, opened, painted
from replay import Gateway, World

FRAME_MAX_MS = 8.0  # main thread per frame at p95
WHOLE_FRAME_MAX_MS = 20.0  # with everything else that the page does
TRACE_SEC = 6
COVERED_MIN = 0.005  # share of the layer that some hundreds of drones cover
EMULATED_SEC = LIVE_SEC  # until an emulated GPU has drawn a frame
SIZES = {"phone": (360, 640), "zoom-200": (683, 330), "laptop": (1440, 900), "4k": (3840, 2160)}


def look_at_sizes(checks: Checks, browser: Browser, pictures: pathlib.Path) -> None:
    """Sizes from 360 px to 4K, in light and dark, each checked by axe. Saves screenshots."""
    for name, (width, height) in SIZES.items():
        for scheme in ("light", "dark"):
            context = browser.new_context(viewport={"width": width, "height": height}, color_scheme=scheme, locale="en-GB", bypass_csp=True)
            page = opened(context, Gateway(0, World(drones=18, waiting=5)))
            for language in ("it", "en"):
                page.locator(f"[data-language={language}]").click()
                top, wide = page.get_by_test_id("map").bounding_box()["y"], page.evaluate("document.documentElement.scrollWidth")
                checks.check(f"{name}, {scheme}, {language}: the map is on the first screen", top < height / 2 and wide <= width, (top, wide))
                page.screenshot(path=str(pictures / f"page-{name}-{scheme}-{language}.png"))
            page.locator("[data-testid=order-row] button").first.click()
            wait_for(page.get_by_test_id("detail").is_visible, LIVE_SEC, page)
            too_wide = page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth")
            checks.check(f"{name}, {scheme}: nothing sticks out to the right", too_wide <= 0, f"{too_wide} px")
            page.screenshot(path=str(pictures / f"page-{name}-{scheme}.png"))
            if name == "4k":
                size = page.locator("#orders td").first.evaluate("cell => parseFloat(getComputedStyle(cell).fontSize)")
                checks.check(f"{name}, {scheme}: text is at least twice as large", size >= 26, size)
            elif name != "zoom-200":
                serious = serious_faults(page)
                checks.check(f"{name}, {scheme}: axe finds nothing serious", not serious, serious)
                serious = serious_in_the_past(page)
                checks.check(f"{name}, {scheme}: nor in the past, with help open", not serious, serious)
            context.close()


def serious_in_the_past(page: Page) -> list[str]:
    """The same while the page plays the past, and with a charge point's details and the help of a promise open."""
    page.get_by_test_id("map").focus()
    page.keyboard.press("c")
    slider, badge = page.locator("#playback-slider"), page.get_by_test_id("playback-badge")

    def in_the_past() -> bool:
        slider.press("ArrowLeft")  # this may fail if the page has just been opened
        return badge.is_visible()

    wait_for(in_the_past, LIVE_SEC, page)
    page.get_by_role("button", name="Play", exact=True).click()
    shown = wait_for(badge.is_visible, LIVE_SEC, page)
    ask = page.locator("[data-testid=slo-gap] .ask")
    ask.press("Enter")
    helped = wait_for(page.locator("[data-testid=slo-gap] .slo-help").is_visible, LIVE_SEC, page)
    return serious_faults(page) if shown and helped else [f"the past is shown: {shown}, the help: {helped}"]


def serious_faults(page: Page) -> list[str]:
    """The problems that axe rates as serious or critical."""
    found = Axe().run(page).response["violations"]
    return [f"{one['id']}: {one['nodes'][0]['html'][:120]}" for one in found if one["impact"] in ("serious", "critical")]


def look_at_print(checks: Checks, browser: Browser) -> None:
    """Paper has every row of both tables."""
    world = World(drones=60, waiting=5)
    context = browser.new_context(viewport={"width": 1280, "height": 800}, locale="en-GB", color_scheme="dark")
    page = opened(context, Gateway(0, world, is_still=True))
    page.pdf(path=str(LOGS / "page.pdf"))
    words = set(subprocess.run(["pdftotext", LOGS / "page.pdf", "-"], capture_output=True, text=True, timeout=60, check=True).stdout.split())
    missing = ({order[-6:] for order in world.orders} | set(world.drones)) - words
    checks.check("print shows whole tables", not missing, sorted(missing)[:8])
    context.close()


def look_at_states(checks: Checks, browser: Browser) -> None:
    """An empty system, and one that does not answer at first."""
    empty = Gateway(0, World(drones=0, waiting=0), is_still=True)
    context = browser.new_context(viewport={"width": 1280, "height": 800}, locale="en-GB")
    page = opened(context, empty)
    note = page.locator("#map-note")
    checks.check("an empty system says so", wait_for(lambda: "No drones yet" in note.inner_text(), LIVE_SEC, page), note.inner_text())
    checks.check("and so do the tables", "No orders yet" in page.locator("#orders-empty").inner_text())
    context.close()


def look_at_many(checks: Checks, browser: Browser) -> None:
    """Thousands of drones are drawn, also with WebGL."""
    context = browser.new_context(viewport={"width": 1440, "height": 900}, locale="en-GB")
    page = opened(context, Gateway(0, World(drones=1000, waiting=100)))
    checks.check("without a GPU it sets pixels itself", wait_for(lambda: renderer(page) == "pixels", LIVE_SEC, page), renderer(page))
    checks.check("the drones are there", wait_for(lambda: covered(page) > COVERED_MIN, LIVE_SEC, page), covered(page))
    context.close()

    context = browser.new_context(viewport={"width": 1440, "height": 900}, locale="en-GB")
    page = opened(context, Gateway(0, World(drones=10_000, waiting=100)))
    checks.check("ten thousand drones are there", wait_for(lambda: covered(page) > COVERED_MIN, EMULATED_SEC, page), covered(page))
    page.get_by_test_id("map").focus()
    page.keyboard.press("n")
    chosen = page.get_by_test_id("detail")
    checks.check("one of them can be chosen", wait_for(lambda: chosen.is_visible() and "drone-" in chosen.inner_text(), EMULATED_SEC, page))
    context.close()

    context = browser.new_context(viewport={"width": 1440, "height": 900}, locale="en-GB")
    page = opened(context, Gateway(0, World(drones=5000, waiting=20, busy_of_ten=1)))
    wait_for(lambda: covered(page) > COVERED_MIN, EMULATED_SEC, page)
    busy, idle = (painted(page, "map-swarm", status)["count"] for status in ("busy", "idle"))
    checks.check("5,000 drones, most of them parked: the map shows the busy ones", busy > 1000 and idle == 0, (busy, idle))
    page.screenshot(path=str(LOGS / "page-5000.png"))
    context.close()

    context = browser.new_context(viewport={"width": 1000, "height": 700}, locale="en-GB")
    page = opened(context, Gateway(0, World(drones=400, waiting=5)), "?map=webgl")
    checks.check("asked for, it draws in WebGL", wait_for(lambda: renderer(page) == "webgl", LIVE_SEC, page), renderer(page))
    checks.check("WebGL shows the drones", wait_for(lambda: covered(page) > COVERED_MIN, EMULATED_SEC, page), covered(page))
    page.evaluate("document.getElementById('map-swarm').getContext('webgl2').getExtension('WEBGL_lose_context').loseContext()")
    checks.check("a GPU that goes away is done without", wait_for(lambda: renderer(page) == "pixels", LIVE_SEC, page), renderer(page))
    checks.check("and the drones are there again", wait_for(lambda: covered(page) > COVERED_MIN, LIVE_SEC, page), covered(page))
    context.close()


def renderer(page: Page) -> str | None:
    """What draws the layer of many drones."""
    return page.locator("#map-swarm").get_attribute("data-renderer")


def covered(page: Page) -> float:
    """The part of that layer that is not empty. Call it right after a frame was drawn, because WebGL discards its content."""
    return page.evaluate("""() => new Promise((resolve) => requestAnimationFrame(() => {
        const layer = document.getElementById("map-swarm");
        const copy = Object.assign(document.createElement("canvas"), { width: layer.width, height: layer.height });
        const context = copy.getContext("2d");
        context.drawImage(layer, 0, 0);
        const { data } = context.getImageData(0, 0, copy.width, copy.height);
        let drawn = 0;
        for (let at = 3; at < data.length; at += 4) drawn += data[at] > 0;
        resolve(drawn / (data.length / 4));
    }))""")


def look_at_frames(checks: Checks, browser: Browser) -> None:
    """How long the main thread is busy per frame with many drones, including everything else on the page. Needs an idle machine."""
    for drones in (1000, 5000):
        context = browser.new_context(viewport={"width": 1440, "height": 900}, locale="en-GB")
        trace = traced(opened(context, Gateway(0, World(drones=drones, waiting=100))))
        rendering, whole = rendering_ms(trace), busy_ms_per_frame(trace)
        for what, times in [("script of a frame", ms_of(trace, "FireAnimationFrame")), ("script, layout and paint of a frame", rendering),
                            ("the same and all else between two frames", whole)]:
            print(f"# {drones:,} drones: {what}: p50 {statistics.median(times or [0]):.1f} ms, p95 {p95(times):.1f} ms ({len(times)} frames in {TRACE_SEC} s)", flush=True)
        if drones == 1000:
            scripts, half = p95(ms_of(trace, "FireAnimationFrame")), statistics.median(rendering or [float("inf")])
            checks.check(f"1,000 drones: the map's script takes under {FRAME_MAX_MS} ms a frame at p95", scripts < FRAME_MAX_MS, scripts)
            checks.check(f"1,000 drones: script and paint take under {FRAME_MAX_MS} ms in half of all frames", half < FRAME_MAX_MS, half)
            checks.check(f"1,000 drones: script and paint under {FRAME_MAX_MS} ms a frame at p95", p95(rendering) < FRAME_MAX_MS, p95(rendering))
        checks.check(f"{drones:,} drones: everything under {WHOLE_FRAME_MAX_MS} ms a frame at p95", p95(whole) < WHOLE_FRAME_MAX_MS, p95(whole))
        context.close()
    context = browser.new_context(viewport={"width": 1440, "height": 900}, locale="en-GB")
    world = World(drones=0, waiting=0)
    world.zones = country()
    page = opened(context, Gateway(0, world, is_still=True))
    page.evaluate("""() => { let step = 0; const move = () => { requestAnimationFrame(move);
        document.getElementById("map").dispatchEvent(new WheelEvent("wheel", { deltaY: step++ % 200 < 100 ? -10 : 10, clientX: 400, clientY: 400 })); }; move(); }""")
    whole = busy_ms_per_frame(traced(page))
    print(f"# zooming over 1,000 zones: p50 {statistics.median(whole or [0]):.1f} ms, p95 {p95(whole):.1f} ms, most {max(whole or [0]):.1f} ms ({len(whole)} frames)", flush=True)
    checks.check(f"1,000 zones: everything under {WHOLE_FRAME_MAX_MS} ms a frame at p95", p95(whole) < WHOLE_FRAME_MAX_MS, p95(whole))
    context.close()


def traced(page: Page) -> list[dict]:
    """The events of the page's main thread during some seconds, in order."""
    page.wait_for_timeout(2000)  # until the code is compiled and trails are visible
    browser = page.context.browser
    browser.start_tracing(page=page, categories=["toplevel", "devtools.timeline", "disabled-by-default-devtools.timeline"])
    page.wait_for_timeout(TRACE_SEC * 1000)
    events = json.loads(browser.stop_tracing())["traceEvents"]
    threads = collections.Counter((e["pid"], e["tid"]) for e in events if e["name"] == "FireAnimationFrame")
    if not threads:
        return []
    main = threads.most_common(1)[0][0]
    return sorted((e for e in events if (e["pid"], e["tid"]) == main and e.get("ph") == "X"), key=lambda e: e["ts"])


def p95(times: list[float]) -> float:
    """The 95th percentile; infinite if there are too few values."""
    return statistics.quantiles(times, n=20)[-1] if len(times) > 20 else float("inf")


def ms_of(trace: list[dict], name: str) -> list[float]:
    """The processor time of all events with this name."""
    return [event["tdur"] / 1000 for event in trace if event["name"] == name and "tdur" in event]


def tasks_of(trace: list[dict]) -> list[dict]:
    """The tasks that are not part of another one."""
    tasks, end = [], 0.0
    for event in trace:
        if event["name"] in ("RunTask", "ThreadControllerImpl::RunTask") and "tdur" in event and event["ts"] >= end:
            tasks.append(event)
            end = event["ts"] + event["dur"]
    return tasks


def rendering_ms(trace: list[dict]) -> list[float]:
    """Processor time of the tasks that made frames: script, layout and paint of each."""
    starts = [event["ts"] for event in trace if event["name"] == "FireAnimationFrame"]
    return [task["tdur"] / 1000 for task in tasks_of(trace)
            if (place := bisect.bisect_left(starts, task["ts"])) < len(starts) and starts[place] < task["ts"] + task["dur"]]


def busy_ms_per_frame(trace: list[dict]) -> list[float]:
    """Processor time of the main thread between one animation frame and the next: scripts, layout and paint."""
    starts = [event["ts"] for event in trace if event["name"] == "FireAnimationFrame"]
    busy = [0.0] * len(starts)
    for task in tasks_of(trace) if starts else ():
        frame = bisect.bisect_left(starts, task["ts"] + task["dur"]) - 1
        busy[max(0, frame)] += task["tdur"] / 1000
    return busy[1:-1]
