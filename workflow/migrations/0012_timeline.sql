-- The *timeline* of a workflow with its items and children: the jobs that take effect in the order of their times.
-- - `root_id`: the workflow that has no parent.
-- - `fires_at`: the time of a timer, a timeout, an event's arrival, a poll's `within`, or the cause of a message between parent and
--   child. Unlike `due_at`, it stays when the job is postponed.
ALTER TABLE jobs ADD COLUMN root_id TEXT;
ALTER TABLE jobs ADD COLUMN fires_at BIGINT;
UPDATE jobs SET root_id = (SELECT coalesce(w.root_id, w.id) FROM workflows AS w WHERE w.id = substr(jobs.id, 1, 36)),
    fires_at = CASE WHEN kind = 'call' THEN expires_at ELSE due_at END
WHERE lane IN ('wake', 'children') OR (kind = 'call' AND id LIKE '%.q');
CREATE INDEX jobs_timers ON jobs (root_id, fires_at, kind DESC, id) WHERE fires_at IS NOT NULL AND lane <> 'children';
CREATE INDEX jobs_messages ON jobs (root_id, fires_at, kind DESC, id) WHERE fires_at IS NOT NULL AND lane = 'children';
