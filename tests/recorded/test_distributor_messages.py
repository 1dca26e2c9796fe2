"""Messages: their list, their details, and sending them again."""

from distributing import register, submission, submit
from peers import Reply
from scenario import Scenario


def test_messages(s: Scenario) -> None:
    s.get("/messages")
    shop = register(s, "shop", s.url("/shop", Reply(500, "not now")))
    register(s, "closed", s.url("/closed"), status="maintenance")
    submit(s, submission("shop", payload={"reference": "A-1042"}, max_retries=0))
    s.sent()
    message = f"/messages/{s.get('/messages?reference=A-1042&status=failed')['messages'][0]['webhook_id']}"
    s.get(message)
    s.note("it is sent again")
    s.post(f"{message}/resend")
    s.sent()
    s.get(message)
    s.note("but not to an inactive destination")
    s.put(shop, {"status": "inactive"})
    s.post(f"{message}/resend")
    s.note("a message that waits")
    submit(s, submission("closed"))
    s.settle()
    page = s.get("/messages?limit=1")
    s.post(f"/messages/{page['messages'][0]['webhook_id']}/resend")
    s.get(f"/messages?before={page['next']}")
    s.note("it is cancelled, once")
    for _ in range(2):
        s.post(f"/messages/{page['messages'][0]['webhook_id']}/cancel")
    s.get("/messages/none")
    s.queries("/messages", "status=sent", "before=1", "limit=1001", "to_date=never", "destination=shop")
