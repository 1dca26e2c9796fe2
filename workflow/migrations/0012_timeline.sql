-- The *timeline* of a workflow with its items and children: the jobs that take effect in the order of their times.
-- - `root_id`: the workflow that has no parent.
-- - `fires_at`: the time of a timer, a timeout, an event's arrival, a poll's `within`, or the cause of a message between parent and
--   child. Unlike `due_at`, it stays when the job is postponed.
ALTER TABLE jobs ADD COLUMN root_id TEXT;
ALTER TABLE jobs ADD COLUMN fires_at BIGINT;
WITH RECURSIVE line (job_id, id, parent_id) AS (
    SELECT jobs.id, w.id, w.parent_id FROM jobs JOIN workflows AS w ON w.id = substr(jobs.id, 1, 36)
    WHERE lane IN ('wake', 'children') OR (kind = 'call' AND jobs.id LIKE '%.q')
    UNION ALL
    SELECT job_id, w.id, w.parent_id FROM line JOIN workflows AS w ON w.id = line.parent_id)
UPDATE jobs SET root_id = line.id, fires_at = CASE WHEN kind = 'call' THEN expires_at ELSE due_at END
FROM line WHERE line.job_id = jobs.id AND line.parent_id IS NULL;
CREATE INDEX jobs_timers ON jobs (root_id, fires_at, kind DESC, id) WHERE fires_at IS NOT NULL AND lane <> 'children';
CREATE INDEX jobs_messages ON jobs (root_id, fires_at, kind DESC, id) WHERE fires_at IS NOT NULL AND lane = 'children';
