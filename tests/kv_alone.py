"""A client's view of a KV that runs alone, for the tests of three machines and of Kubernetes."""

import re
import uuid
from dataclasses import dataclass

from harness import Checks, http, wait_for

TIMEOUT_SEC = 60
KEY = "app/colour"


@dataclass(frozen=True)
class Tokens:
    """The API keys that the manual creates, in its order."""

    writer: str
    reader: str

    @classmethod
    def printed_in(cls, output: str) -> "Tokens":
        return cls(*re.findall(r"(?m)^dd_\S+$", output))


def consul(address: str, token: str, line: str, body: object = None) -> tuple[int, object]:
    method, path = line.split()
    status, response = http(method, f"http://{address}:8500/v1/{path}", body, {"X-Consul-Token": token})
    return status, response


def check_serves(checks: Checks, when: str, addresses: list[str], tokens: Tokens) -> None:
    value = str(uuid.uuid4())
    is_written = wait_for(
        lambda: consul(addresses[0], tokens.writer, f"PUT kv/{KEY}", value) == (200, True), TIMEOUT_SEC
    )

    def read_all() -> list[tuple[int, object]]:
        return [consul(address, tokens.reader, f"GET kv/{KEY}?raw") for address in addresses]

    is_read = wait_for(lambda: read_all() == [(200, value)] * len(addresses), TIMEOUT_SEC)
    checks.check(
        f"{when}: a write at Consul's port is read at {len(addresses)} kvfronts", is_written and is_read, read_all()
    )


def check_rights(checks: Checks, address: str, tokens: Tokens) -> None:
    lines = [f"PUT kv/{KEY}", "DELETE kv/app/?recurse", "PUT session/create", "GET kv/other"]
    statuses = [consul(address, tokens.reader, line)[0] for line in lines]
    checks.check("the read-only token changes nothing, and reads only its prefix", set(statuses) == {403}, statuses)
    statuses = [consul(address, "", f"GET kv/{KEY}")[0], http("GET", f"http://{address}:9000/kv/consul:kv/{KEY}")[0]]
    checks.check("both ports need a token", statuses == [403, 401], statuses)
