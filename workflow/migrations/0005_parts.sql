-- The parts of a large state: the whole state as it once was (number -1), and each step that has changed since.
-- `version` counts the writes of a workflow's parts, and `token` is random for each write.
CREATE TABLE workflow_parts (
    workflow_id TEXT NOT NULL,
    number BIGINT NOT NULL,
    version BIGINT NOT NULL,
    token BIGINT NOT NULL,
    state TEXT NOT NULL,
    PRIMARY KEY (workflow_id, number)
);

-- The sum of the tokens of its parts, if it has any. Then `state` has neither input nor steps.
ALTER TABLE workflows ADD COLUMN parts_sum BIGINT;
