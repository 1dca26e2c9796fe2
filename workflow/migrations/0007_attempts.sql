-- The latest attempts of each step. `step` is its index in the document; `attempt` is JSON, which may be encrypted.
CREATE TABLE step_attempts (
    workflow_id TEXT NOT NULL,
    step BIGINT NOT NULL,
    number BIGINT NOT NULL,
    attempt TEXT NOT NULL,
    PRIMARY KEY (workflow_id, step, number)
);
