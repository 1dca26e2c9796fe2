"""A client of the distributor under test."""

import contextlib
import dataclasses
import http.client
import json
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

from credentials import derived_key
from processes import TIMEOUT_SEC, status_of, wait_for

Json = dict[str, Any]


@dataclasses.dataclass(frozen=True)
class Distributor:
    address: str
    kv: str
    log: Path
    key: str | None = None

    def acting_as(self, name: str, tenant: str = "default") -> "Distributor":
        """The same distributor, with the derived key of this name."""
        return dataclasses.replace(self, key=derived_key(name, tenant))

    def request(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        """The status and the JSON of the response. `path` is below /api/v1."""
        headers = {"content-type": "application/json"} | ({"authorization": f"Bearer {self.key}"} if self.key else {})
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_SEC)) as connection:
            connection.request(method, f"/api/v1{path}", None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "null")

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """The JSON of a response that must be a success."""
        status, found = self.request(method, path, body)
        assert status < 300, found
        return found

    def get(self, path: str) -> Any:
        return self.call("GET", path)

    def post(self, path: str, body: Any = None) -> Any:
        return self.call("POST", path, body)

    def wait(self, path: str, holds: Callable[[Any], object]) -> Any:
        """Polls until the response meets a condition. Returns it."""
        return wait_for(f"{path} is as expected", lambda: found if holds(found := self.get(path)) else None)

    def register(self, name: str, protocol: str, endpoint: str, **configuration: Any) -> str:
        """Registers a destination. Returns its path."""
        body = {"name": name, "protocol": protocol, "configuration": {"endpoint": endpoint} | configuration}
        return f"/destinations/{self.post('/destinations/register', body)['destination_id']}"

    def rejection(self, protocol: str, endpoint: str, **configuration: Any) -> str:
        """The message with which a registration is rejected."""
        body = {"name": "rejected", "protocol": protocol, "configuration": {"endpoint": endpoint} | configuration}
        status, found = self.request("POST", "/destinations/register", body)
        assert status in (400, 422), found
        return str(found["message"])

    def submit(self, destination: str, payload: Any, **fields: Any) -> str:
        """Submits an `invoice` for one destination. Returns the distribution's path."""
        body = {"data_type": "invoice", "payload": payload, "destinations": [{"name": destination}]}
        return f"/distribution/{self.post('/distribution/submit', body | fields)['distribution_id']}"

    def ended(self, distribution: str) -> Any:
        """The status of a distribution, once it has completed or failed."""
        return self.wait(f"{distribution}/status", lambda found: found["status"] in ("completed", "failed"))

    def first_attempt(self, distribution: str) -> Any:
        return self.wait(f"{distribution}/attempts", lambda found: found["attempts"])["attempts"][0]

    def first_error(self, distribution: str) -> str:
        """Why the first attempt failed."""
        return str(self.first_attempt(distribution)["error_message"])

    def subscribe(self, channel: str, address: str) -> None:
        """Subscribes `ops` to performance reports on demand."""
        preferences = {"channels": [channel], "notification_settings": {channel: address}}
        body = {"subscription_id": "ops", "subscriber_id": "ops", "subscription_type": "ON_DEMAND"}
        self.post(
            "/reporting/subscribe",
            body | {"report_types": ["PERFORMANCE_REPORT"], "delivery_preferences": preferences},
        )

    def place_order(self, *steps: str, **fields: Any) -> str:
        """Stores an order with steps such as `pending` or `in_flight:to_pickup`. Returns its id."""
        # The steps lie a little ahead, because a receiver gets nothing from before its registration.
        now = time.time()
        history = [
            {"at": int(now) + 100 + number, "status": status} | ({"leg": leg} if leg else {})
            for number, (status, _, leg) in enumerate(step.partition(":") for step in steps)
        ]
        order = str(uuid.UUID(f"{int(now * 1000):012x}70008000{uuid.uuid4().hex[:12]}"))
        value = {"id": order, "status": history[-1]["status"], "history": history} | fields
        assert status_of(self.kv, "PUT", f"/kv/delivery:{order}", json.dumps({"value": value})) in (200, 201)
        return order


# The type of the fixture `start`.
Start = Callable[..., Distributor]
