-- - `batch_repeats`: the items of a batch that an earlier request has stored. `place` sorts among the ids of the batch's own items.
-- - `is_repeated`: 1 if such a row names the distribution. `is_streamed`: 1 if the stream of a subscription has got it.
-- - `stream_events.distribution_id`, `.expires_at`: those of a submitted message.
-- - `warned_since`: when the oldest of a row's warnings may have been written.
CREATE TABLE batch_repeats (
    batch_id TEXT NOT NULL,
    distribution_id TEXT NOT NULL,
    place TEXT NOT NULL,
    PRIMARY KEY (batch_id, distribution_id)
);
CREATE INDEX batch_repeats_of ON batch_repeats (distribution_id);
ALTER TABLE distribution_jobs ADD COLUMN is_repeated BIGINT;
ALTER TABLE distribution_jobs ADD COLUMN is_streamed BIGINT;
ALTER TABLE stream_events ADD COLUMN distribution_id TEXT;
ALTER TABLE stream_events ADD COLUMN expires_at BIGINT;
CREATE INDEX stream_events_of ON stream_events (distribution_id) WHERE distribution_id IS NOT NULL;
ALTER TABLE destinations ADD COLUMN warned_since BIGINT;
ALTER TABLE distribution_rules ADD COLUMN warned_since BIGINT;
ALTER TABLE report_subscriptions ADD COLUMN warned_since BIGINT;
UPDATE destinations SET warned_since = 0 WHERE warnings IS NOT NULL;
UPDATE distribution_rules SET warned_since = 0 WHERE warnings IS NOT NULL;
UPDATE report_subscriptions SET warned_since = 0 WHERE warnings IS NOT NULL;
CREATE INDEX destinations_warned ON destinations (owner, warned_since) WHERE warned_since IS NOT NULL;
CREATE INDEX distribution_rules_warned ON distribution_rules (owner, warned_since) WHERE warned_since IS NOT NULL;
CREATE INDEX report_subscriptions_warned ON report_subscriptions (owner, warned_since) WHERE warned_since IS NOT NULL;
