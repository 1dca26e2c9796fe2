"""The settings of tenants, the catalogue of event types, and registered data types."""

from distributing import SUBMIT
from scenario import Scenario

INVOICE = {"type": "object", "required": ["total"], "properties": {"total": {"type": "number"}}}


def test_tenants(s: Scenario) -> None:
    s.get("/tenants/acme")
    s.call("PATCH", "/tenants/acme", {"name": "Acme", "rate_limit_requests": 60, "retention_days": 7})
    s.call("PATCH", "/tenants/acme", {"retention_days": 0})
    s.call("PATCH", "/tenants/default", {"status": "suspended", "suspension_reason": "moving house"})
    s.get("/destinations/list")
    s.get("/tenants")
    s.call("DELETE", "/tenants/default")
    s.get("/distribution/audit")


def test_event_types(s: Scenario) -> None:
    s.post("/data-types", {"name": "invoice_paid", "schema": INVOICE})
    s.post("/data-types", {"name": "delivery_failed", "schema": INVOICE})
    s.post(SUBMIT, {"data_type": "invoice_paid", "payload": {"total": "12"}})
    s.call("PATCH", "/data-types/invoice_paid", {"description": "An invoice was paid"})
    s.get("/data-types/invoice_paid")
    s.get("/data-types")
    s.get("/event-types/invoice_paid")
    s.call("DELETE", "/data-types/invoice_paid")
    s.get("/event-types/invoice_paid")
    s.get("/event-types")
