"""The response time of each list in a full database."""

import statistics
import time
from urllib.parse import quote

from . import cost
from .service import Service

STATUSES = ["pending", "running", "compensating", "completed", "failed", "cancelled", "needs_decision", "stuck"]
ITEMS = 1_000
# An id among the oldest copies.
OLD_ID = "00100002-0000-7000-8000-000000000000"


def paths(parent: str, running: str, approval: str) -> list[str]:
    filters = [
        "limit=1000",
        f"after={OLD_ID}",
        *(f"status={status}" for status in STATUSES),
        "definition=flow-1",
        "definition=none",
        # `flow-5` has many runs, but none with these statuses.
        *(f"definition=flow-5&status={status}" for status in ("cancelled", "needs_decision")),
        "definition=each&status=completed",
        "definition=flow-1&status=stuck",
        "business_key=order-7-1",
        "business_key=none",
        f"parent={parent}",
    ]
    return [
        "workflows",
        *(f"workflows?{query}" for query in filters),
        "workflows/slow",
        "workflows/approvals",
        f"workflows/approvals?after={approval}",
        "workflows/metrics/performance",
        f"workflows/{parent}/steps/each/items",
        f"workflows/{parent}/steps/each/items?status=failed",
        f"workflows/{running}/status",
        "workflow-definitions",
        "workflow-definitions/flow-1",
    ]


def measure(service: Service, runs: int, rounds: int) -> None:
    service.call("workflow-definitions", cost.for_each())
    parent = service.start("each", cost.parcels(ITEMS))
    service.wait_for_completion(parent)
    running = service.start("flow-1", {"course": "event", "order": "order"})
    approval = quote(service.call("workflows/approvals?limit=1")["next"])
    print(f"| GET, with {runs:,} runs | median ms | longest | KiB |\n|---|---|---|---|")
    for path in paths(parent, running, approval):
        times, size = [], 0
        for _ in range(rounds):
            begun = time.monotonic()
            size = len(service.request(path))
            times.append((time.monotonic() - begun) * 1_000)
        shown = path.replace(approval, "NEXT").replace(parent, "ID").replace(running, "ID").replace(OLD_ID, "ID")
        print(f"| `{shown}` | {statistics.median(times):.1f} | {max(times):.1f} | {size / 1_024:.1f} |", flush=True)
