"""Steps that the scenarios of the distributor share."""

import time
from typing import Any

from credentials import sha256
from jsontext import compact
from scenario import Row, Scenario

REGISTER = "/destinations/register"
SUBMIT = "/distribution/submit"
BULK = "/distribution/bulk-submit"
CALLBACK_SECRET = "/distribution/callback-secret"
RULES = "/distribution/rules"
SUBSCRIBE = "/reporting/subscribe"
LONG_AGO = "2020-03-01T00:00:00Z"


def register(s: Scenario, name: str, endpoint: str, *events: str, **fields: Any) -> str:
    """Registers a REST destination. Returns its path."""
    body = {"name": name, "protocol": "REST", "configuration": {"endpoint": endpoint, "events": list(events)}}
    return f"/destinations/{s.post(REGISTER, body | fields)['destination_id']}"


def submission(*names: str, payload: Any = 1, **options: Any) -> Row:
    body = {"data_type": "invoice", "payload": payload, "destinations": [{"name": name} for name in names]}
    return {name: value for name, value in (body | {"options": options}).items() if value or name == "payload"}


def hashed_form(body: Row, tenant: str | None = None) -> Row:
    """A submission as it is hashed for its idempotency key."""
    unset: Row = {"name": None, "protocol": None, "endpoint": None, "method": None, "headers": {}}
    return {
        "tenant_id": body.get("tenant_id", tenant),
        "data_type": body["data_type"],
        "priority": body.get("priority", "normal"),
        "payload": body["payload"],
        "destinations": [unset | target for target in body.get("destinations", [])],
        "metadata": body.get("metadata", {}),
        "options": {
            name: body.get("options", {}).get(name) for name in ("callback_url", "timeout_seconds", "max_retries")
        },
    }


def name_hash(s: Scenario, hashed: Row) -> None:
    """The hash of a body with a port differs between runs, so it is computed here. Other hashes are recorded."""
    if "127.0.0.1" in compact(hashed):
        s.transcript.name(sha256(compact(hashed)), "hash of the body")


def submit(s: Scenario, body: Row, headers: dict[str, str] | None = None) -> str:
    """Returns the distribution's path."""
    name_hash(s, hashed_form(body))
    return f"/distribution/{s.post(SUBMIT, body, headers)['distribution_id']}"


def submit_batch(s: Scenario, body: Row, headers: dict[str, str] | None = None) -> str:
    """Returns the path of the batch's status."""
    options = {name: body.get("options", {}).get(name) for name in ("parallel_execution", "fail_fast", "callback_url")}
    hashed = [hashed_form(one, body.get("tenant_id")) for one in body["distributions"]]
    name_hash(s, {"tenant_id": body.get("tenant_id"), "distributions": hashed, "options": options})
    return f"/distribution/batch/{s.post(BULK, body, headers)['batch_id']}/status"


def subscription(name: str, types: list[str], addresses: dict[str, str], **fields: Any) -> Row:
    settings = {channel: address for channel, address in addresses.items() if address}
    preferences = {"channels": list(addresses), "notification_settings": settings} | fields.pop("preferences", {})
    body = {"subscription_id": name, "subscriber_id": "ops", "report_types": types}
    return body | {"delivery_preferences": preferences} | fields


def order_id(placed_sec: float, number: int) -> str:
    """A UUIDv7, because reports find orders by the time in their ids."""
    digits = f"{int(placed_sec * 1000):012x}"
    return f"{digits[:8]}-{digits[8:]}-7000-8000-{number:012}"


def place_order(s: Scenario, *steps: str, **fields: Any) -> None:
    """Stores an order. Its steps lie a little ahead, because a receiver gets nothing from before its registration."""
    at = int(time.time()) + 100.25
    history = [
        {"at": at + number, "status": status} | ({"leg": leg} if leg else {})
        for number, (status, _, leg) in enumerate(step.partition(":") for step in steps)
    ]
    key = order_id(time.time(), 1)
    s.put_in_kv(f"delivery:{key}", {"status": history[-1]["status"], "id": key, "history": history} | fields)
