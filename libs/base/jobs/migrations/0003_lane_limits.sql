-- The lanes with a rate limit. Times are in microseconds, because an interval may be shorter than a millisecond.
-- `last_slot_us`: the time for which the lane's last job was scheduled.
CREATE TABLE lane_limits (lane TEXT PRIMARY KEY, interval_us BIGINT NOT NULL, last_slot_us BIGINT NOT NULL);
