-- What a workflow is about. They are searched, so they are never encrypted.
ALTER TABLE workflows ADD COLUMN business_key TEXT;
ALTER TABLE workflows ADD COLUMN data_subject TEXT;
ALTER TABLE events ADD COLUMN data_subject TEXT;
CREATE INDEX workflows_subject ON workflows (owner, data_subject, id) WHERE data_subject IS NOT NULL;
CREATE INDEX events_subject ON events (owner, data_subject, name, id) WHERE data_subject IS NOT NULL;

-- The name of the key whose request caused the entry.
ALTER TABLE workflow_log ADD COLUMN actor TEXT;

-- The human tasks that wait for a decision.
CREATE TABLE approvals (
    workflow_id TEXT NOT NULL,
    step TEXT NOT NULL,
    owner TEXT NOT NULL,
    since BIGINT NOT NULL,
    expires_at BIGINT NOT NULL,
    PRIMARY KEY (workflow_id, step)
);
CREATE INDEX approvals_oldest ON approvals (owner, since, workflow_id, step);

-- The open workflows whose human tasks are not in `approvals` yet. SQL cannot find those, because states may be encrypted.
CREATE TABLE approvals_backlog (workflow_id TEXT PRIMARY KEY);
INSERT INTO approvals_backlog SELECT id FROM workflows WHERE ended_at IS NULL;

-- The deleted workflows whose items and child workflows are still to be deleted.
CREATE TABLE deleted_roots (root_id TEXT PRIMARY KEY, cause TEXT NOT NULL);
CREATE INDEX event_waits_workflow ON event_waits (workflow_id);

-- Lists. Each index has the columns of the filters that can be combined with it, so that no row is read only to be rejected.
DROP INDEX workflows_newest;
DROP INDEX workflows_status;
DROP INDEX workflows_definition;
DROP INDEX workflows_open;
DROP INDEX workflows_deciding;
DROP INDEX workflows_ended;
-- The conditions on `id` always hold. They reserve an index for the query that repeats them: without statistics, PostgreSQL
-- would also scan it for a rare definition or business key.
CREATE INDEX workflows_status ON workflows (owner, status, id) WHERE item IS NULL AND id <> '';
CREATE INDEX workflows_definition ON workflows (owner, definition_id, status, id) WHERE item IS NULL AND length(id) > 0;
CREATE INDEX workflows_business_key ON workflows (owner, business_key, status, id, definition_id)
    WHERE business_key IS NOT NULL AND item IS NULL;
CREATE INDEX workflows_children ON workflows (parent_id, status, id, parent_step, definition_id, business_key)
    WHERE parent_id IS NOT NULL;
CREATE INDEX workflows_deciding ON workflows (owner, id, definition_id, business_key) WHERE needs_decision = 1 AND item IS NULL;
CREATE INDEX workflows_busy ON workflows (owner, id, progressed_at, definition_id, business_key)
    WHERE ended_at IS NULL AND is_waiting = 0 AND needs_decision = 0;

-- Statistics and retention. A workflow enters the last two only when it ends, so they cost its steps nothing.
CREATE INDEX workflows_open ON workflows (owner, definition_id, started_at, id) WHERE ended_at IS NULL AND item IS NULL;
CREATE INDEX workflows_durations ON workflows (owner, definition_id, status, ended_at, started_at)
    WHERE ended_at IS NOT NULL AND item IS NULL;
CREATE INDEX workflows_ended ON workflows (ended_at, owner, status) WHERE ended_at IS NOT NULL AND parent_id IS NULL;

-- What earlier releases left behind: abandoned notifications.
DELETE FROM jobs WHERE kind = 'tell' AND state = 'dead';
