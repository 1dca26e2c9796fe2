-- - `sequence`: the number of an event among those of its order. `last_sequence` is the newest one, or 0 in older rows.
-- - `failing_since`, `failed_attempts`: the attempts that have failed since a message last arrived.
-- - `reported_as`: `failing` or `disabled`, while that is what the owner was last notified of.
ALTER TABLE orders_followed ADD COLUMN last_sequence BIGINT NOT NULL DEFAULT 0;
ALTER TABLE distribution_jobs ADD COLUMN sequence BIGINT;
ALTER TABLE stream_events ADD COLUMN sequence BIGINT;
ALTER TABLE destinations ADD COLUMN failing_since BIGINT;
ALTER TABLE destinations ADD COLUMN failed_attempts BIGINT NOT NULL DEFAULT 0;
ALTER TABLE destinations ADD COLUMN last_error TEXT;
ALTER TABLE destinations ADD COLUMN last_error_at BIGINT;
ALTER TABLE destinations ADD COLUMN reported_as TEXT;
UPDATE destinations SET reported_as = 'disabled' WHERE status = 'inactive';
