"""What pages of other origins may do here, in a real Chromium: a foreign page changes nothing, a name that is pointed at this machine reads nothing, and a page
of the user's own on another local port places an order.

    tests/page/run door           the checks

Everything runs on 127.0.0.1: the browser is told that the names lead there, and knows no others. Prints one `ok - …` or `not ok - …` line per check and
`N passed, N failed` at the end; the exit code says the same.
"""

import contextlib
import http.server
import json
import sys
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator

from checks import CHROMIUM_ARGUMENTS, PATIENCE_SEC, Checks, chromium, new_page, wait_for
from playwright.sync_api import Browser, Page, sync_playwright
from processes import Stack, running_stack

FOREIGN, REBOUND = "foreign.example", "rebound.example"
RESOLVER = f"--host-resolver-rules=MAP {FOREIGN} 127.0.0.1, MAP {REBOUND} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"
ORDER = {"origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.91, "lon": 12.46}, "weight": 1.5}

# All ways in which a page can send a request without the server's consent, and some that require it. Each server gets its own keys.
CHANGES = """async ({orders, kvs, order}) => {
  const ways = [];
  const send = (url, options) => ways.push(fetch(url, options).then(() => "sent", () => "blocked"));
  const text = {"Content-Type": "text/plain"};
  send(`${orders}/deliveries`, {method: "POST", mode: "no-cors", headers: text, body: JSON.stringify(order)});
  send(`${orders}/deliveries`, {method: "POST", headers: {"Content-Type": "application/json", "Idempotency-Key": "door"}, body: JSON.stringify(order)});
  for (const kv of kvs) {
    const swap = (key) => JSON.stringify({key, old: null, new: 1});
    send(`${kv}/kv/cas`, {method: "POST", mode: "no-cors", headers: text, body: swap("door-text")});
    send(`${kv}/kv/door-put`, {method: "PUT", body: JSON.stringify({value: 1})});
    navigator.sendBeacon(`${kv}/kv/cas`, swap("door-beacon"));
    const frame = document.createElement("iframe");
    frame.name = `frame-${ways.length}`;
    const form = document.createElement("form");
    Object.assign(form, {method: "post", enctype: "text/plain", action: `${kv}/kv/cas`, target: frame.name});
    const field = document.createElement("input");
    // Sent as NAME=VALUE, which makes JSON of it.
    Object.assign(field, {name: '{"key":"door-form","old":null,"new":"', value: '"}'});
    form.append(field);
    document.body.append(frame, form);
    ways.push(new Promise((done) => frame.addEventListener("load", () => done("sent"))));
    form.submit();
  }
  return Promise.all(ways);
}"""
KEYS = ["door-text", "door-put", "door-beacon", "door-form"]

PLACE = """async ({url, order}) => {
  try {
    const headers = {"Content-Type": "application/json", "Idempotency-Key": `own-${location.host}`};
    const placed = await fetch(`${url}/deliveries`, {method: "POST", headers, body: JSON.stringify(order)});
    const where = placed.headers.get("Location");
    const found = await (await fetch(url + where)).json();
    const events = new EventSource(`${url}/events`);
    const opened = await new Promise((done) => { events.onopen = () => done(true); events.onerror = () => done(false); });
    events.close();
    return {status: placed.status, where, id: found.id, opened};
  } catch (error) {
    return {error: String(error)};
  }
}"""

READ = """async (path) => {
  const answer = await fetch(path, {headers: {"X-Forwarded-For": "192.0.2.1"}});
  return [answer.status, await answer.text()];
}"""

SOCKET = """(url) => new Promise((done) => {
  const socket = new WebSocket(url);
  socket.onopen = socket.onerror = () => done();
})"""


class Blank(http.server.BaseHTTPRequestHandler):
    """Serves an empty page for every path."""

    def do_GET(self) -> None:  # noqa: N802 (its name is given)
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<!doctype html><title>Blank</title>")

    def log_message(self, *_: object) -> None:
        """Logs nothing."""


@contextlib.contextmanager
def page_server() -> Iterator[int]:
    """The port of a server with empty pages."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Blank)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield server.server_port
    finally:
        server.shutdown()
        server.server_close()


def ask(url: str) -> tuple[int, str]:
    """The status and text of an answer, as a script sees them."""
    try:
        with urllib.request.urlopen(url, timeout=PATIENCE_SEC) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def changed(stack: Stack) -> list[str]:
    """The keys that the pages have changed."""
    found = [f"{kv}/kv/{key}" for kv in (stack.kv, stack.stores[0]) for key in KEYS if ask(f"{kv}/kv/{key}")[0] != 404]
    orders = json.loads(ask(f"{stack.url}/deliveries")[1])["items"]
    return found + [order["id"] for order in orders]


def try_changes(page: Page, stack: Stack) -> list[str]:
    """Tries every kind of change from the page. Returns the results as the page sees them."""
    return page.evaluate(CHANGES, {"orders": stack.url, "kvs": [stack.kv, stack.stores[0]], "order": ORDER})


def look(checks: Checks, browser: Browser, stack: Stack, port: int) -> None:
    """All checks."""
    servers = {"lb": stack.url, "kvfront": stack.kv, "a kvstore": stack.stores[0], "a gateway": next(iter(stack.gateways))}
    page = new_page(browser)
    page.goto(f"http://{FOREIGN}:{port}/")
    tried = try_changes(page, stack)
    checks.check("a foreign page changes nothing", not changed(stack), (changed(stack), tried))
    for name, url in servers.items():
        # Only the console shows why a WebSocket was refused.
        with page.expect_console_message(lambda message: "WebSocket" in message.text) as told:
            page.evaluate(SOCKET, url.replace("http://", "ws://") + "/events")
        checks.check(f"nor does it open a WebSocket to {name}", "403" in told.value.text, told.value.text)

    for name, url in servers.items():
        paths = {"lb": "/zones", "a gateway": "/zones"}.get(name, "/kv/zones_config")
        rebound = url.replace("127.0.0.1", REBOUND)
        answer = page.goto(rebound + paths)
        read = [(answer.status, answer.text()), *(tuple(page.evaluate(READ, path)) for path in (paths, "/metrics"))]
        told = all(status == 421 and "HOSTS" in text and "lat" not in text for status, text in read)
        checks.check(f"a rebound name reads nothing from {name}", told, read)

    for host in ("localhost", "127.0.0.1"):
        page.goto(f"http://{host}:{port}/")
        placed = page.evaluate(PLACE, {"url": stack.url, "order": ORDER})
        whole = placed.get("status") == 201 and placed["where"] == f"/deliveries/{placed['id']}" and placed["opened"]
        checks.check(f"a page of one's own at {host} places an order and follows it", whole, placed)
    tried = try_changes(page, stack)
    keys = {f"{kv}/kv/{key}" for kv in (stack.kv, stack.stores[0]) for key in KEYS}
    # A page cannot wait for its beacon.
    has_all = wait_for(lambda: keys <= set(changed(stack)), PATIENCE_SEC, page)
    checks.check("and may do all that the foreign one tried", has_all, (keys - set(changed(stack)), tried))


def main() -> int:
    """The exit code: 0 if every check passed."""
    checks = Checks("door")
    with contextlib.ExitStack() as stack:
        playwright = stack.enter_context(sync_playwright())
        programs = stack.enter_context(running_stack("door"))
        port = stack.enter_context(page_server())
        arguments = [argument for argument in CHROMIUM_ARGUMENTS if "host-resolver-rules" not in argument]
        browser = playwright.chromium.launch(executable_path=chromium(), args=[*arguments, RESOLVER])
        stack.callback(browser.close)
        look(checks, browser, programs, port)
    print(f"{checks.passed} passed, {checks.failed} failed")
    return 1 if checks.failed else 0


if __name__ == "__main__":
    sys.exit(main())
