"""Customers for Locust, who place an order and read it back: docs/operations/slo.md."""

import uuid

from locust import HttpUser, between

ORDER = {"origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.91, "lon": 12.46}, "weight": 1.5}
TIMEOUT_SEC = 15  # a gateway retries for up to 10 s


def order_and_read(user: HttpUser) -> None:
    headers = {"Idempotency-Key": str(uuid.uuid4())}
    response = user.client.post("/deliveries", json=ORDER, headers=headers, timeout=TIMEOUT_SEC)
    if response.ok:
        # Without a name, each order would get its own row in the statistics.
        user.client.get(f"/deliveries/{response.json()['id']}", name="/deliveries/{id}", timeout=TIMEOUT_SEC)


class Customer(HttpUser):  # type: ignore[misc]
    tasks = (order_and_read,)
    wait_time = between(0.1, 0.5)
