-- - `event_filter`: a condition on the events that a destination subscribes to.
-- - `transform`: its masks and template, as JSON. `rate_limit`: as JSON; the queue's copy is in `lane_limits`.
-- - `warnings`, `warned_at`: as those of rules.
-- - `ordering_key`: the order that a delivery is about, if its destination gets the events of an order one after the other.
ALTER TABLE destinations ADD COLUMN event_filter TEXT;
ALTER TABLE destinations ADD COLUMN transform TEXT;
ALTER TABLE destinations ADD COLUMN rate_limit TEXT;
ALTER TABLE destinations ADD COLUMN is_ordered BIGINT NOT NULL DEFAULT 0;
ALTER TABLE destinations ADD COLUMN warnings TEXT;
ALTER TABLE destinations ADD COLUMN warned_at BIGINT;
ALTER TABLE distribution_deliveries ADD COLUMN ordering_key TEXT;
CREATE INDEX distribution_deliveries_ordered ON distribution_deliveries (ordering_key, destination_id) WHERE ordering_key IS NOT NULL;
