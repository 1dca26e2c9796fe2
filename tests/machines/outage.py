"""A customer that measures how long orders wait while something fails."""

import concurrent.futures
import contextlib
import pathlib
import sys
import threading
import time
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "compose"))

from harness import http  # noqa: E402

ORDER = {"origin": {"lat": 41.89, "lon": 12.48}, "destination": {"lat": 41.90, "lon": 12.50}, "weight": 1.5}
EVERY_SEC = 0.25
GIVE_UP_SEC = 40
# A fleet that keeps up with ten orders a second.
FLEET = {"DRONE_POOL_MAX": "120", "BASE_ACTIVE": "120", "TIME_SCALE": "400", "BATTERY_PER_KM": "0.01", "DRONE_TICK_SEC": "0.375"}


def place(lb):
    """Sends one order until it is accepted. Returns the seconds that took, and its id."""
    begun, key = time.monotonic(), {"Idempotency-Key": str(uuid.uuid4())}
    while time.monotonic() - begun < GIVE_UP_SEC:
        status, body = http("POST", f"{lb}/deliveries", ORDER, key)
        if status in (200, 201):
            return time.monotonic() - begun, body["id"]
        time.sleep(0.05)
    return GIVE_UP_SEC, None


@contextlib.contextmanager
def ordering(lb):
    """Begins an order four times a second. After the block, the list has the results of `place`."""
    results, orders, ended = [], [], threading.Event()

    def begin_orders():
        while not ended.wait(EVERY_SEC):
            orders.append(pool.submit(place, lb))

    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        beginning = pool.submit(begin_orders)
        try:
            yield results
        finally:
            ended.set()
            beginning.result()
    results.extend(order.result() for order in orders)


def longest_wait(results):
    return max(seconds for seconds, _ in results)


def counts(lb):
    """The orders by status."""
    status, stats = http("GET", f"{lb}/stats")
    return stats["deliveries"] if status == 200 else {}
