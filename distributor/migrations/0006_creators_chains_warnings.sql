-- - `creator`: `customer` or `staff`; null in older rows. That of a delivery is its receiver's.
-- - `chain`: the webhooks and workflows that led to it. That of a subscription is its last triggering event's.
-- - `warnings`: a JSON list of what went wrong when a filter or template was evaluated; `warned_at`: when that last happened.
ALTER TABLE destinations ADD COLUMN creator TEXT;
ALTER TABLE report_subscriptions ADD COLUMN creator TEXT;
ALTER TABLE distribution_rules ADD COLUMN creator TEXT;
ALTER TABLE distribution_jobs ADD COLUMN creator TEXT;
ALTER TABLE distribution_deliveries ADD COLUMN creator TEXT;
ALTER TABLE distribution_batches ADD COLUMN creator TEXT;
ALTER TABLE stream_events ADD COLUMN creator TEXT;
ALTER TABLE audit_log ADD COLUMN creator TEXT;
ALTER TABLE distribution_jobs ADD COLUMN chain TEXT;
ALTER TABLE distribution_batches ADD COLUMN chain TEXT;
ALTER TABLE report_subscriptions ADD COLUMN chain TEXT;
ALTER TABLE report_subscriptions ADD COLUMN warnings TEXT;
ALTER TABLE report_subscriptions ADD COLUMN warned_at BIGINT;
ALTER TABLE distribution_rules ADD COLUMN warnings TEXT;
ALTER TABLE distribution_rules ADD COLUMN warned_at BIGINT;
