"""Reading, changing and deleting destinations, rules and subscriptions, and the secrets that sign."""

from distributing import CALLBACK_SECRET, REGISTER, RULES, SUBSCRIBE, register, submission, submit, subscription
from scenario import Scenario

OWN_SECRET = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="


def test_editing(s: Scenario) -> None:
    configuration = {"endpoint": s.url("/shop") + "?token=t", "headers": {"X-A": "1", "X-B": "2"}}
    registered = s.post(REGISTER, {"name": "shop", "protocol": "REST", "configuration": configuration})
    shop, rule, daily = (
        f"/destinations/{registered['destination_id']}",
        f"{RULES}/heavy",
        "/reporting/subscription/daily",
    )
    s.post(RULES, {"name": "heavy", "conditions": {"events": ["invoice"]}, "actions": {"destinations": ["shop"]}})
    s.post(SUBSCRIBE, subscription("daily", ["RISK_REPORT"], {"API_WEBHOOK": "shop"}, subscription_type="ON_DEMAND"))
    for path in (shop, rule, daily):
        s.call("PATCH", path, s.get(path))

    s.note("a rename is followed")
    s.call("PATCH", shop, {"name": "store", "configuration": {"headers": {"X-A": None}}})
    s.call("PATCH", rule, {"enabled": False, "actions": {"priority": "high"}})
    s.call("PATCH", daily, {"status": "paused"})
    for path in ("/destinations/list", RULES, "/reporting/subscriptions"):
        s.get(f"{path}?all_tenants=true&limit=1")
    submit(s, submission("store"))
    s.sent()
    s.stored("destinations", "distribution_rules", "report_subscriptions")

    s.note("a destination is deleted once nothing names it")
    for path in (shop, rule, daily, shop, shop):
        s.call("DELETE", path)
    s.stored("destinations", "distribution_rules", "report_subscriptions", "audit_log")


def test_signing_secrets(s: Scenario) -> None:
    shop = register(s, "shop", s.url("/shop"), secret=OWN_SECRET)
    s.get(CALLBACK_SECRET)
    for rotation in (None, {"old_secret_valid_sec": 0}):
        s.post(f"{shop}/rotate-secret", rotation)
        s.post(f"{CALLBACK_SECRET}/rotate", rotation)
        submit(s, submission("shop", callback_url=s.url("/callback")))
        s.sent()
    s.stored("callback_secrets")
    s.variants("POST", f"{shop}/rotate-secret", {}, ("secret", "whsec_AAAA"), ("old_secret_valid_sec", 2**31))
