-- A child workflow, and each item of a `for_each`, is a workflow that a run of a parent's step has started.
-- `item` is the position in the list, and NULL for a child workflow. `root_id` is the ancestor that has no parent.
ALTER TABLE workflows ADD COLUMN parent_id TEXT;
ALTER TABLE workflows ADD COLUMN parent_step TEXT;
ALTER TABLE workflows ADD COLUMN parent_run BIGINT;
ALTER TABLE workflows ADD COLUMN item BIGINT;
ALTER TABLE workflows ADD COLUMN root_id TEXT;
CREATE INDEX workflows_parent ON workflows (parent_id, parent_step, parent_run, item) WHERE parent_id IS NOT NULL;
CREATE INDEX workflows_root ON workflows (root_id) WHERE root_id IS NOT NULL;

-- The list of a `for_each`, and the values of its workflow that the items read. A row never changes.
CREATE TABLE workflow_scopes (
    workflow_id TEXT NOT NULL,
    step BIGINT NOT NULL,
    run BIGINT NOT NULL,
    scope TEXT NOT NULL,
    PRIMARY KEY (workflow_id, step, run)
);

-- The result of an item or child workflow, or why it has none.
CREATE TABLE workflow_outcomes (workflow_id TEXT PRIMARY KEY, result TEXT NOT NULL, reason TEXT NOT NULL);
