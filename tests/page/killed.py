"""Checks of the page against real processes (processes.py): it agrees with the KV; the gateway that feeds it is killed; raster tiles from another
server."""

import base64
import http.server
import random
import threading
import time

from playwright.sync_api import Browser, Page

from checks import JUDGES_SPEED, PATIENCE_SEC, Checks, new_page, promised, text_of, wait_for
from played import is_live
from processes import Stack, running_stack

BACK_SEC = promised(3)  # the page's guarantee
AGREES_SEC = promised(1)  # the page's guarantee as well
CHANGES = 8  # in a row
START_SEC = PATIENCE_SEC  # until the page shows drones
# A single grey pixel.
PIXEL = base64.b64decode("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAAAAAA6fptVAAAACklEQVR4nGNoAAAAggCBd81ytgAAAABJRU5ErkJggg==")


class Tiles(http.server.ThreadingHTTPServer):
    """A tile server whose tiles are all the same. It records the requests."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), TileHandler)
        self.asked: list[tuple[str, str | None]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class TileHandler(http.server.BaseHTTPRequestHandler):
    """One tile."""

    server: Tiles

    def log_message(self, *_args) -> None:
        """Logs nothing."""

    def do_GET(self) -> None:  # noqa: N802, the name is that of http.server
        """Answers with a pixel."""
        self.server.asked.append((self.path, self.headers.get("Referer")))
        self.send_response(200)
        self.send_header("Content-Type", "image/png")
        self.send_header("Content-Length", str(len(PIXEL)))
        self.end_headers()
        self.wfile.write(PIXEL)


def look_at_real_gateways(checks: Checks, browser: Browser) -> None:
    """The page shows what is in the KV. Then the gateway that serves the page is killed. Finally, map tiles."""
    tiles = Tiles()
    port = tiles.server_address[1]
    settings = {"TILE_URL": f"http://127.0.0.1:{port}/{{z}}/{{x}}/{{y}}.png", "TILE_ATTRIBUTION": "© nobody"}
    with running_stack("killed", settings) as stack:
        context = browser.new_context(viewport={"width": 1280, "height": 800}, locale="en-GB")
        page = new_page(context)
        problems: list[str] = []
        page.on("pageerror", lambda error: problems.append(str(error)))
        page.goto(f"{stack.url}/dashboard", wait_until="load")
        agrees_with_kv(checks, page, stack)
        comes_back(checks, page, stack)
        shows_tiles(checks, page, tiles, stack)
        checks.check("nothing broke in the page meanwhile", not problems, problems[:3])
        context.close()


def agrees_with_kv(checks: Checks, page: Page, stack: Stack) -> None:
    """The page shows a change in the KV: a drone, an order, the counters, the cluster view."""
    live = wait_for(lambda: is_live(page) and page.get_by_test_id("drone-row").count() > 0, START_SEC, page)
    checks.check("two real gateways: the page is live", live, text_of(page, ".link"))
    record = {"id": order_id(0), "status": "pending", "drone_id": None, "origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.91, "lon": 12.46},
              "weight": 1.0, "timestamp": time.time(), "leg": None}
    row = f"document.querySelector('[data-testid=order-row] [title=\"{record['id']}\"]')?.closest('tr')?.cells"

    def battery(turn: int) -> str:
        stack.put("drone:drone-still", {"id": "drone-still", "type": "heavy", "status": "idle", "battery": 10 + turn, "speed": 0.15, "pos": record["origin"]})
        return ("[...document.querySelectorAll('[data-testid=drone-row]')].some(row => row.cells[0].textContent === 'drone-still' && "
                f"row.cells[3].textContent.trim() === '{10 + turn} %')")

    def order(turn: int) -> str:
        weight = 1.5 + turn % 7
        stack.put(f"delivery:{record['id']}", record | {"weight": weight})
        return f"{row}?.[2].textContent === '{weight:.1f} kg'"

    def counter(turn: int) -> str:
        one = record | {"id": order_id(turn)}
        stack.put(f"delivery:{one['id']}", one)
        return f"document.getElementById('count-waiting').textContent === '{turn + 1}'"

    shown_in_time(checks, page, "a drone", battery)
    shown_in_time(checks, page, "an order", order)
    shown_in_time(checks, page, "a counter", counter)
    page.get_by_role("link", name="Cluster").click()
    page.get_by_test_id("journey-key").fill("changing")
    page.get_by_test_id("journey-key").press("Enter")

    def version(turn: int) -> str:
        made = stack.put("changing", turn).split("-")[0]
        return f"[...document.querySelectorAll('[data-testid=journey-row]')].filter(row => row.textContent.includes('{made}')).length >= 2"

    shown_in_time(checks, page, "a key's version on its nodes", version)
    page.get_by_role("link", name="Live", exact=True).click()


def order_id(number: int) -> str:
    """A UUIDv7 with the current time."""
    ms = int(time.time() * 1000)
    return f"{ms >> 16:08x}-{ms & 0xFFFF:04x}-7000-8000-{number:012x}"


def shown_in_time(checks: Checks, page: Page, what: str, change) -> None:
    """Each of CHANGES changes in a row is shown within AGREES_SEC."""
    slowest = 0.0
    for turn in range(1, CHANGES + 1):
        if JUDGES_SPEED:
            page.wait_for_timeout(random.random() * 500)  # at any moment between two looks
        shown = change(turn)
        begun = time.monotonic()
        while not page.evaluate(shown):
            if time.monotonic() > begun + START_SEC:
                checks.check(f"{what} agrees with the KV", False, f"it is not shown within {START_SEC} s: {shown}")
                return
            page.wait_for_timeout(20 if JUDGES_SPEED else 100)
        slowest = max(slowest, time.monotonic() - begun)
    print(f"# {what}: shown {slowest:.2f} s after the KV had it, at most, {CHANGES} times in a row", flush=True)
    checks.check(f"{what} agrees with the KV within {AGREES_SEC} s", slowest <= AGREES_SEC, slowest)


def comes_back(checks: Checks, page: Page, stack: Stack) -> None:
    """After its gateway was killed, the page is live again over another one, and its data continues."""
    drones = page.get_by_test_id("drone-row")
    serving = stack.serving()
    if not checks.check("one of them feeds it", serving is not None):
        return
    killed_at = time.monotonic()
    stack.kill(serving)
    told = wait_for(lambda: "Connected again" in text_of(page, "#notice") and is_live(page), BACK_SEC, page)
    took = time.monotonic() - killed_at
    print(f"# the page was fed again {took:.1f} s after its gateway was killed", flush=True)
    checks.check(f"its gateway is killed: it is fed again by itself within {BACK_SEC} s", told, text_of(page, ".link"))
    before = place_of(page)
    checks.check("and drones move on", wait_for(lambda: place_of(page) != before, BACK_SEC, page), before)
    other = stack.serving()
    checks.check("over the gateway that is left", other not in (None, serving), (serving, other))
    page.reload(wait_until="load")
    checks.check("which serves the page, too", wait_for(lambda: is_live(page) and drones.count() > 0, START_SEC, page), text_of(page, ".link"))


def place_of(page: Page) -> str:
    """The map as an image."""
    return page.evaluate("document.getElementById('map').toDataURL()")


def shows_tiles(checks: Checks, page: Page, tiles: Tiles, stack: Stack) -> None:
    """The page requests tiles, reveals no more than its origin, and draws them. Other servers cannot be reached."""
    checks.check("tiles are fetched", wait_for(lambda: len(tiles.asked) >= 4, START_SEC, page), tiles.asked[:3])
    referers = {referer for _, referer in tiles.asked}
    checks.check("their server learns the page's origin alone", referers == {f"{stack.url}/"}, referers)
    grey = """() => {
        const layer = document.getElementById("map-base");
        // The layer holds pictures from elsewhere, so its pixels are nobody's to read: which is how one sees that they were drawn.
        try { layer.getContext("2d").getImageData(0, 0, 1, 1); return false; } catch { return true; }
    }"""
    checks.check("and drawn below the sketch", wait_for(lambda: page.evaluate(grey), START_SEC, page))
    blocked = page.evaluate("""([url, ms]) => new Promise((resolve) => {
        document.addEventListener("securitypolicyviolation", (event) => resolve(event.effectiveDirective), { once: true });
        new Image().src = url;
        setTimeout(() => resolve("nothing was blocked"), ms);
    })""", [f"{stack.kv}/0/0/0.png", PATIENCE_SEC * 1000])
    checks.check("a picture from any other server is blocked", blocked == "img-src", blocked)
