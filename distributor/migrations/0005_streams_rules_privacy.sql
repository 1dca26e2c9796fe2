-- - `stream_events`: what streams read. `feed` is a subscription's id, or empty for everything; `position` is null until an
--   event has its number, and `stream_head` has the newest one.
-- - `streams`: since when and until when everything is collected for an owner, and the newest number when that began.
-- - `distribution_rules`: the rules for published events.
-- - `data_subject`: the person that a payload is about.
-- - `follows_orders`: the subscription receives order events. `triggered_at`: the last event that asked for a report.
CREATE TABLE stream_events (
    id TEXT PRIMARY KEY,
    position BIGINT,
    owner TEXT NOT NULL,
    feed TEXT NOT NULL,
    data_type TEXT NOT NULL,
    happened_at BIGINT NOT NULL,
    created_at BIGINT NOT NULL,
    routing TEXT NOT NULL,
    payload TEXT NOT NULL,
    data_subject TEXT
);
CREATE INDEX stream_events_subject ON stream_events (owner, data_subject) WHERE data_subject IS NOT NULL;
CREATE UNIQUE INDEX stream_events_position ON stream_events (position);
CREATE INDEX stream_events_feed ON stream_events (owner, feed, position);
CREATE INDEX stream_events_new ON stream_events (id) WHERE position IS NULL;
CREATE INDEX stream_events_created ON stream_events (created_at);
CREATE TABLE stream_head (position BIGINT NOT NULL);
INSERT INTO stream_head VALUES (0);
CREATE TABLE streams (
    owner TEXT PRIMARY KEY,
    opened_at BIGINT NOT NULL,
    open_until BIGINT NOT NULL,
    begins_after BIGINT NOT NULL
);
CREATE TABLE distribution_rules (
    id TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    name TEXT NOT NULL,
    priority BIGINT NOT NULL,
    is_enabled BIGINT NOT NULL,
    body TEXT NOT NULL,
    created_at BIGINT NOT NULL,
    updated_at BIGINT NOT NULL,
    UNIQUE (owner, name)
);
ALTER TABLE distribution_jobs ADD COLUMN data_subject TEXT;
CREATE INDEX distribution_jobs_subject ON distribution_jobs (owner, data_subject) WHERE data_subject IS NOT NULL;
ALTER TABLE distribution_batches ADD COLUMN is_sequential BIGINT NOT NULL DEFAULT 0;
ALTER TABLE distribution_batches ADD COLUMN fails_fast BIGINT NOT NULL DEFAULT 0;
ALTER TABLE distribution_batches ADD COLUMN callback_url TEXT;
ALTER TABLE distribution_batches ADD COLUMN callback_told BIGINT NOT NULL DEFAULT 0;
ALTER TABLE report_subscriptions ADD COLUMN follows_orders BIGINT NOT NULL DEFAULT 0;
ALTER TABLE report_subscriptions ADD COLUMN triggered_at BIGINT NOT NULL DEFAULT 0;
ALTER TABLE report_subscriptions ADD COLUMN created_at BIGINT NOT NULL DEFAULT 0;
