"""The page in a real Chromium behind nginx and Caddy, and the log-in of a closed installation.

    tests/page/run login          the checks

Everything runs on 127.0.0.1: the browser is told that the public name leads there.
"""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile

from checks import CHROMIUM_ARGUMENTS, LOGS, PATIENCE_SEC, ROOT, Checks, chromium, new_page, running_system, text_of, wait_for
from one_process import PROGRAM, reserve_port
from playwright.sync_api import Browser, Error, Page, sync_playwright

NAME = "fleet.example"
LOG = LOGS / "login-system.log"


def is_live(page: Page) -> bool:
    """Whether the page has its events, and has shown the fleet from them."""
    return wait_for(lambda: page.locator(".link[data-state=live]").is_visible() and "drone-1" in page.inner_text("main >> nth=0"), PATIENCE_SEC, page)


def places_order(page: Page) -> int:
    """The status of what the form's button sends."""
    page.click("#new-order")
    page.fill("[name=origin]", "41.89, 12.49")
    page.fill("[name=destination]", "41.91, 12.46")
    with page.expect_response(lambda answer: answer.request.method == "POST") as sent:
        page.click("[name=send]")
    return sent.value.status


def proxy(stack: contextlib.ExitStack, program: str, lb: str) -> str:
    """Starts a proxy with the lines of docs/operations/installation.md. Returns its public address."""
    folder, port = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())), reserve_port(stack)
    manual = (ROOT / "docs/operations/installation.md").read_text(encoding="utf-8").replace("127.0.0.1:8080", lb.removeprefix("http://"))
    if program == "nginx":
        location = re.search(r"(?s)```nginx(.*?)```", manual)[1]
        temporary = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        text = f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {temporary} server {{ listen 127.0.0.1:{port}; {location} }} }}"
        command = ["nginx", "-p", folder, "-c", "config", "-e", "log"]
    else:
        text = f"{{\nadmin off\n}}\nhttp://{NAME}:{port} {{\nbind 127.0.0.1\n{re.search('reverse_proxy .*', manual)[0]}\n}}\n"
        command = ["caddy", "run", "--config", "config", "--adapter", "caddyfile"]
    (folder / "config").write_text(text, encoding="utf-8")
    process = subprocess.Popen(command, cwd=folder, env={"HOME": folder, "PATH": f"{os.environ['PATH']}:/usr/sbin"}, stderr=subprocess.DEVNULL)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return f"http://{NAME}:{port}"


def look_through_proxies(checks: Checks, browser: Browser) -> None:
    """An open system needs no setting for a proxy with a public name."""
    with running_system(checks, LOG, "/zones", "none", {"CHAOS": "1"}) as lb, contextlib.ExitStack() as stack:
        for program, url in {program: proxy(stack, program, lb) for program in ("nginx", "caddy")}.items():
            with new_page(browser) as page:
                def opens() -> bool:
                    with contextlib.suppress(Error):
                        return page.goto(f"{url}/dashboard").ok
                checks.check(f"{program} serves the page and its events", wait_for(opens, PATIENCE_SEC, page) and is_live(page))
                checks.check(f"its buttons work through {program}", (got := (places_order(page), breaks_something(page))) == (201, 200), got)


def breaks_something(page: Page) -> int:
    """The status of what a CHAOS button sends."""
    return page.evaluate("async () => (await fetch('/chaos/drone-1/pause', {method: 'POST', headers: {'X-Chaos': '1'}})).status")


def look_at_login(checks: Checks, browser: Browser) -> None:
    """The link, the form, and the ends of a session."""
    closed = {"SECURE": "1", "SECRET": os.urandom(32).hex(), "CHAOS": "1"}
    with running_system(checks, LOG, "/health", "none", closed) as lb, new_page(browser) as page:
        def key(line: str) -> str:
            return subprocess.run([PROGRAM, "key", *line.split(), "--url", lb], env=closed, capture_output=True, text=True, timeout=PATIENCE_SEC, check=True).stdout

        def says(words: str, typed: str = "") -> bool:
            if typed:
                log_in(typed)
            return wait_for(lambda: words in text_of(page, ".login [role=alert]"), PATIENCE_SEC, page)

        def log_in(typed: str) -> None:
            page.locator(".login input").fill(typed)
            page.keyboard.press("Enter")

        errors = []
        page.on("pageerror", lambda error: errors.append(error))
        wait_for(lambda: "#login=" in LOG.read_text(), PATIENCE_SEC, page)
        link = re.search(r"\S+#login=\S+", LOG.read_text())[0]
        page.goto(link)
        checks.check("the printed link logs in, and leaves the address", is_live(page) and "dd_" not in page.url, page.url)
        checks.check("the buttons work with the cookie", (got := (places_order(page), breaks_something(page))) == (201, 200), got)
        order = page.evaluate("async () => (await (await fetch('/deliveries')).json()).items[0].id")
        page.screenshot(path=LOGS / "logged-in.png")
        page.get_by_role("button", name="Log out").click()
        page.get_by_test_id("login").wait_for()
        page.goto(link)
        checks.check("the link works only once", says("used already"))
        checks.check("a wrong key is named as such", says("not valid", "dd_wrong"))
        page.screenshot(path=LOGS / "login.png")
        checks.check("so is a key without a role for the dashboard", says("role", key("create shop --role customer")))
        page.goto(f"{lb}/track/{order}")
        checks.check("that customer can track its order", wait_for(lambda: order in page.inner_text("#facts"), PATIENCE_SEC, page))
        page.goto(f"{lb}/dashboard")
        log_in(key("create <b>wall</b> --role viewer"))
        checks.check("a viewer logs in, and its name stays text", is_live(page) and "<b>wall</b>" in text_of(page, ".user"))
        checks.check("a viewer breaks nothing", breaks_something(page) == 403)
        page.reload()
        kept = page.evaluate("JSON.stringify([localStorage, sessionStorage, document.cookie])")
        checks.check("it is asked only once, and scripts find no key", is_live(page) and "dd_" not in kept, kept)
        key("revoke <b>wall</b>")
        page.get_by_test_id("login").wait_for()
        checks.check("a revoked key brings the form back, and the data go", "battery" not in page.inner_text("body").lower())
        checks.check("no script has failed", not errors, errors)


def main() -> int:
    """The exit code: 0 if every check passed."""
    checks = Checks("login")
    arguments = [argument.replace("MAP *", f"MAP {NAME} 127.0.0.1, MAP *") for argument in CHROMIUM_ARGUMENTS]
    with sync_playwright() as playwright, playwright.chromium.launch(executable_path=chromium(), args=arguments) as browser:
        look_through_proxies(checks, browser)
        look_at_login(checks, browser)
    print(f"{checks.passed} passed, {checks.failed} failed")
    return 1 if checks.failed else 0


if __name__ == "__main__":
    sys.exit(main())
