"""`dronedispatch webhooks` against a real distributor and a receiver."""

import base64
import dataclasses
import http.server
import json
import os
import re
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from credentials import signature
from processes import TIMEOUT_SEC, wait_for

from distributor import Distributor, Start

# Would set the window's title, clear the screen, and begin a line of its own.
HOSTILE = "\x1b]0;title\x07\x9b2J\nforged"
OWN_SECRET = "whsec_" + base64.b64encode(bytes(range(32))).decode()


class Shop(http.server.ThreadingHTTPServer):
    """Accepts messages at /hook, and responds to /STATUS with that status."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.received: list[tuple[dict[str, str], str]] = []

    def is_last_signed_by(self, *secrets: str) -> bool:
        headers, body = self.received[-1]
        return set(headers["webhook-signature"].split()) == {f"v1,{signature(it, headers, body)}" for it in secrets}


class Handler(http.server.BaseHTTPRequestHandler):
    server: Shop

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"])).decode()
        if self.path == "/hook":
            self.server.received.append(({name.lower(): value for name, value in self.headers.items()}, body))
        self.send_response(200 if self.path == "/hook" else int(self.path[1:]))
        self.end_headers()
        self.wfile.write(HOSTILE.encode())


@pytest.fixture
def shop() -> Iterator[Shop]:
    with Shop() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield server
        server.shutdown()


@dataclasses.dataclass(frozen=True)
class Webhooks:
    programs: Path
    distributor: Distributor

    def run(self, *words: str, code: int = 0, stdin: str = "") -> subprocess.CompletedProcess[str]:
        settings = {"LB_URL": f"http://{self.distributor.address}", "API_KEY": self.distributor.key or ""}
        done = subprocess.run(
            [self.programs / "dronedispatch", "webhooks", *words],
            cwd=self.distributor.log.parent,
            env=settings,
            input=stdin,
            capture_output=True,
            encoding="utf-8",
            timeout=TIMEOUT_SEC,
            check=False,
        )
        assert done.returncode == code, done
        return done

    def text(self, *words: str, code: int = 0, stdin: str = "") -> str:
        done = self.run(*words, code=code, stdin=stdin)
        text = done.stdout + done.stderr.removeprefix(f'using the API at "http://{self.distributor.address}"\n')
        assert not re.search(r"[\x00-\x09\x0b-\x1f\x7f-\x9f]|\nforged", text), text
        return text

    def json(self, *words: str, stdin: str = "") -> Any:
        return json.loads(self.run(*words, "--json", stdin=stdin).stdout)

    def ids(self, *words: str) -> list[str]:
        return [message["webhook_id"] for message in self.json("messages", *words)["messages"]]


@pytest.fixture
def webhooks(programs: Path, distributor: Distributor) -> Webhooks:
    return Webhooks(programs, distributor)


def test_a_failing_shop_is_found_fixed_and_replayed(webhooks: Webhooks, shop: Shop) -> None:
    distributor = webhooks.distributor
    assert webhooks.text() == "no destinations\n"
    secret = webhooks.run("add", "shop", f"{shop.url}/500", "--header", "X-Token: hunter2").stdout.strip()
    payload = {"reference": "A&B +1", "note": HOSTILE, "number": 2**70}
    distributor.ended(distributor.submit("shop", payload, options={"max_retries": 0}))
    wait_for("the list shows the failure", lambda: re.search(r"shop +active +failing +0 .*500", webhooks.text("list")))
    [failed] = webhooks.ids("shop", "--status", "failed", "--reference", "A&B +1", "--type", "invoice", "--from", "1h")
    assert webhooks.ids("--to", "1h") == webhooks.ids("--status", "success") == []
    assert re.search(rf"{failed} .* shop +invoice +A&B \+1 +failed +1 ", webhooks.text("messages"))
    opened = webhooks.text("message", failed)
    assert re.search(rf"(?s)payload\n.*{2**70}.*attempt 1\n.*response_status +500.*title.*forged", opened)
    assert webhooks.json("message", failed)["payload"] == payload

    assert f"{shop.url}/hook" in webhooks.text("change", "shop", "--endpoint", f"{shop.url}/hook")
    assert "replayed 1 " in webhooks.text("replay", "shop")
    wait_for("it has arrived", lambda: webhooks.ids("--status", "success"))
    assert shop.is_last_signed_by(secret)
    webhooks.run("resend", failed)
    wait_for("it has arrived again", lambda: webhooks.ids("--status", "success"))
    assert [(headers["webhook-id"], headers["x-token"]) for headers, _ in shop.received] == [(failed, "hunter2")] * 2

    webhooks.run("change", "shop", "--status", "maintenance")
    assert re.search(r"waiting.reason +maintenance", webhooks.text("test", "shop", code=1))
    [waiting] = webhooks.ids("--status", "waiting")
    # Its job runs once, which pauses the destination. A deletion does not count a job that is running.
    distributor.wait(f"/messages/{waiting}", lambda message: message["status"] == "retry")
    assert waiting in webhooks.text("resend", waiting, code=1)
    cursor = webhooks.text("messages", "--limit", "1").split("--before ")[1].strip()
    assert webhooks.ids("--before", cursor) == [failed]
    deleted = webhooks.json("delete", "shop")
    assert (deleted["failed_messages"], webhooks.ids(deleted["destination_id"])) == (1, [waiting, failed])


def test_a_waiting_message_is_cancelled(webhooks: Webhooks, shop: Shop) -> None:
    webhooks.run("add", "shop", f"{shop.url}/hook", "--set", 'rate_limit={"requests":1,"window_seconds":3600}')
    webhooks.run("test", "shop")
    webhooks.run("test", "shop", "--wait", "0")
    [waiting] = webhooks.ids("--status", "waiting")
    assert webhooks.text("cancel", waiting) == f"{waiting} to shop is cancelled\n"
    assert "its status is cancelled" in webhooks.text("cancel", waiting, code=1)


def test_secrets_come_from_files_and_survive_changes(webhooks: Webhooks, shop: Shop, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("Bearer hunter2\r\n")
    flags = ["--set-file", "configuration.headers.Authorization=token", "--signing-secret-file", "-"]
    added = webhooks.json("add", "shop", f"{shop.url}/hook", "--events", "delivery_*, test", *flags, stdin=OWN_SECRET)
    shown = webhooks.json("show", added["destination_id"])
    assert shown["configuration"]["events"] == ["delivery_*", "test"]
    edited = json.dumps(shown | {"description": HOSTILE})
    changed = webhooks.text("change", "shop", "--file", "-", "--name", "store", "--events", "", stdin=edited)
    assert re.search(r"(?si)^name +store\n.*authorization +\*{8}\n.*description +\\u001b", changed)
    assert webhooks.json("test", "store")["status"] == "success"
    assert (shop.received[-1][0]["authorization"], shop.is_last_signed_by(OWN_SECRET)) == ("Bearer hunter2", True)

    second = webhooks.run("rotate-secret", "store").stdout.strip()
    webhooks.run("test", "store")
    assert shop.is_last_signed_by(OWN_SECRET, second)
    third = webhooks.json("rotate-secret", "store", "--overlap", "0")["secret"]
    webhooks.run("change", "store", "--header", "authorization:")
    webhooks.run("test", "store")
    assert ("authorization" in shop.received[-1][0], shop.is_last_signed_by(third)) == (False, True)

    for words, code, expected in [
        (["show", "stor"], 1, 'did you mean "store"'),
        (["add", "store", shop.url], 1, "409"),
        (["add", "other"], 1, "endpoint"),
        (["add", "other", shop.url, "--secret", OWN_SECRET], 2, "--signing-secret"),
        (["change", "store"], 2, "nothing to change"),
        (["change", "store", "--set", "descripton=x"], 0, "warning: "),
        (["change", "store", "--set-file", "configuration.password=-"], 1, "empty"),
        (["--tenant", "other", "delete", "store"], 2, "--tenant"),
        (["messages", "--from", "2026-13-01"], 1, "2026-13-01"),
        (["message", "a/b"], 1, "a/b"),
    ]:
        assert expected in webhooks.text(*words, code=code)


def test_ctrl_c_ends_the_wait_for_input(programs: Path, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "input")
    command = [
        str(programs / "dronedispatch"),
        "webhooks",
        "add",
        "shop",
        "--url",
        "http://127.0.0.1:0",
        "--file",
        "input",
    ]
    # Opening the pipe returns once the command has opened it too.
    with subprocess.Popen(command, cwd=tmp_path, env={}) as process, (tmp_path / "input").open("w"):
        process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT_SEC) == 130


def test_rules_subscriptions_and_tenants(programs: Path, start: Start, shop: Shop) -> None:
    distributor = start(SECURE="1", ALLOW_NETS="127.0.0.0/8")
    staff, customer = (Webhooks(programs, it) for it in (distributor, distributor.acting_as("customer", "shop")))
    assert "API_KEY" in Webhooks(programs, dataclasses.replace(distributor, key=None)).text(code=1)
    customer.run("add", "theirs", shop.url)
    staff.run("add", "ours", shop.url)
    assert "theirs" not in staff.text()
    assert re.search(r"\nshop +customer +theirs ", staff.text("list", "--all-tenants"))
    assert staff.json("show", "theirs", "--tenant", "shop")["tenant"] == "shop"
    assert "403" in customer.text("--all-tenants", code=1)

    staff.run("rules", "add", "copy", "--set", 'actions.destinations=["ours"]', "--set", "conditions.when=data.a > 5")
    assert "copy" in staff.text("delete", "ours", code=1)
    staff.run("rules", "change", "copy", "--set", "enabled=false", "--set", f'actions.template={{"n":{2**70}}}')
    staff.run("rules", "change", "copy", "--set", "actions.template.m=1")
    staff.run("change", "ours", "--set", 'transform_config.template={"a":1,"b":1}')
    changed = staff.json("change", "ours", "--set", "transform_config.template.b=2")
    assert changed["transform_config"]["template"] == {"a": 1, "b": 2}
    assert re.search(r"\ncopy +false +0 +- +data.a > 5 +false +ours", staff.text("rules"))
    assert re.search(rf"actions.template.n +{2**70}\n", staff.text("rules", "show", "copy"))
    assert staff.text("rules", "delete", "copy") + staff.text("delete", "ours") == "deleted copy\ndeleted ours\n"

    preferences = {"channels": ["DASHBOARD_NOTIFICATION"], "schedule": "0 7 * * *"}
    daily = json.dumps({"subscriber_id": "ops", "report_types": ["RISK_REPORT"], "delivery_preferences": preferences})
    customer.run("subscriptions", "add", "daily", "--file", "-", stdin=daily)
    assert "exists" in customer.text("subscriptions", "add", "daily", "--file", "-", stdin=daily, code=1)
    customer.run("subscriptions", "change", "daily", "--set", "status=paused")
    assert re.search(r"\nshop +customer +daily +ops +paused .*0 7 ", staff.text("subscriptions", "--all-tenants"))
    assert staff.json("subscriptions", "show", "daily", "--tenant", "shop")["status"] == "paused"
    customer.run("subscriptions", "delete", "daily")
    assert customer.json("subscriptions", "list") == {"subscriptions": []}
