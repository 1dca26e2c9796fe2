-- - `event_generation`: the newest generation of event types that a row receives. Null in older rows, which get no later types.
-- - `alerts_followed`: the alerts whose start became an event. `ended_at` is set once their end did too.
ALTER TABLE destinations ADD COLUMN event_generation BIGINT;
ALTER TABLE report_subscriptions ADD COLUMN event_generation BIGINT;
ALTER TABLE distribution_rules ADD COLUMN event_generation BIGINT;
CREATE TABLE alerts_followed (
    alert_id TEXT PRIMARY KEY,
    has_begun BIGINT NOT NULL,
    ended_at BIGINT
);
CREATE INDEX alerts_followed_ended ON alerts_followed (ended_at) WHERE ended_at IS NOT NULL;
