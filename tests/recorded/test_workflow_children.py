"""The items of a for_each, and a child workflow."""

from peers import Reply
from scenario import Scenario


def test_items_and_a_child(s: Scenario) -> None:
    s.put("/services/shop", {"url": s.url("/shop")})
    s.url("/shop/book/b", Reply(422, "no room"))
    tell = {"id": "tell", "service": "shop", "action": "tell", "parameters": "${input}"}
    s.post("/workflow-definitions", {"id": "report", "output": "${input.booked|length}", "steps": [tell]})
    book = {"id": "book", "service": "shop", "action": "book/${item}", "output": "${index}", "on_failure": "continue"}
    report = {"id": "report", "type": "workflow", "workflow": "report", "input": {"booked": "${steps.book.result}"}}
    steps = [book | {"for_each": "${input.list}", "max_parallel": 1}, report | {"depends_on": ["book"]}]
    started = s.post("/workflows", {"id": "all", "steps": steps, "input": {"list": ["a", "b", "c"]}})
    path = f"/workflows/{started['workflow_id']}"
    s.sent()
    s.get(path)
    failed = s.get(f"{path}/steps/book/items")["items"][1]["workflow_id"]
    s.get(f"/workflows/{failed}")
    s.post(f"/workflows/{failed}/retry")
    s.queries(f"{path}/steps/book/items", "status=failed", "limit=1&after=0", "status=stuck", "limit=0")
    s.get(f"{path}/steps/report/items")
