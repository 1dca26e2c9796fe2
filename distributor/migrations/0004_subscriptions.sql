-- - `report_subscriptions`: who gets which report when; `body` is sealed. The job of a schedule has the same id.
--   `is_listening`: it reacts to events.
CREATE TABLE report_subscriptions (
    id TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    subscription_id TEXT NOT NULL,
    subscriber_id TEXT NOT NULL,
    is_listening BIGINT NOT NULL,
    body TEXT NOT NULL,
    told_until BIGINT NOT NULL,
    UNIQUE (owner, subscription_id)
);
CREATE INDEX report_subscriptions_subscriber ON report_subscriptions (owner, subscriber_id);
ALTER TABLE distribution_jobs ADD COLUMN subscription_id TEXT;
