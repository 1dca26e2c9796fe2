"""Finished files that programs submit as reports."""

from distributing import SUBSCRIBE, register, subscription
from scenario import Scenario

FILES = "/reporting/files"


def test_report_files(s: Scenario) -> None:
    register(s, "shop", s.url("/shop"), "GENERATED_REPORT")
    s.post(SUBSCRIBE, subscription("live", ["GENERATED_REPORT"], {"EMAIL": "a@shop.example, b@shop.example"}))
    file = {"file_name": "sales.csv", "content_type": "text/csv", "content_base64": "b3JkZXJzCjEyMAo="}
    file |= {"title": "Sales", "report_period": "2020-03"}
    key = {"idempotency-key": "sales-2020-03"}
    accepted = s.post(FILES, file, key)
    s.sent()
    s.post(FILES, file, key)
    s.post(FILES, file | {"title": "Other"}, key)
    with s.opened("GET", f"{FILES}/{accepted['report_id']}") as download:
        s.transcript.add(download.read().decode())
    s.get(f"{FILES}/nothing")
    s.stored("report_files", "distribution_deliveries")
    s.post(FILES, file | {"destinations": [{"name": "shop"}]})
    s.sent()
    s.variants(
        "POST",
        FILES,
        file,
        ("file_name", "../sales.csv"),
        ("content_base64", "orders!"),
        ("subscription_id", "nothing"),
        ("destinations", [{"name": "nothing"}]),
    )
