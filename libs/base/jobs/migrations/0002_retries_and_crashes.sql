-- `is_retry`: the last run failed.
-- `interruptions`: how often a worker died during a run, since the last recorded result.
-- `is_executing`: the job's code is executing, and that of no other job in its process.
-- `strikes`: how often the job panicked, or its worker died while `is_executing` was set.
ALTER TABLE jobs ADD COLUMN is_retry BIGINT NOT NULL DEFAULT 0;
ALTER TABLE jobs ADD COLUMN interruptions BIGINT NOT NULL DEFAULT 0;
ALTER TABLE jobs ADD COLUMN is_executing BIGINT NOT NULL DEFAULT 0;
ALTER TABLE jobs ADD COLUMN strikes BIGINT NOT NULL DEFAULT 0;
DROP INDEX jobs_next;
UPDATE jobs SET is_retry = 1 WHERE pause_ms > 0;
CREATE INDEX jobs_next ON jobs (lane, priority, is_retry, due_at) WHERE state = 'waiting';
