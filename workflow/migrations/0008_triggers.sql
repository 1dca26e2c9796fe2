-- Where the schedule of each definition stands. A transaction that changes a definition locks its row, so one without a schedule has
-- a row too. `cron` and `timezone` are those of the default version; `last_at` is the latest tick that was handled.
CREATE TABLE schedules (
    owner TEXT NOT NULL,
    definition_id TEXT NOT NULL,
    cron TEXT,
    timezone TEXT,
    next_at BIGINT,
    last_at BIGINT,
    last_workflow TEXT,
    PRIMARY KEY (owner, definition_id)
);

-- What became of the latest events and ticks of each definition. Ids sort by time.
CREATE TABLE trigger_log (
    owner TEXT NOT NULL,
    definition_id TEXT NOT NULL,
    is_problem BIGINT NOT NULL,
    id TEXT NOT NULL,
    at BIGINT NOT NULL,
    version TEXT NOT NULL,
    outcome TEXT NOT NULL,
    event TEXT,
    event_id TEXT,
    scheduled_at BIGINT,
    workflow_id TEXT,
    reason TEXT,
    PRIMARY KEY (owner, definition_id, is_problem, id)
);
CREATE INDEX trigger_log_workflow ON trigger_log (workflow_id);
CREATE INDEX trigger_log_event ON trigger_log (owner, event, event_id) WHERE event IS NOT NULL;
CREATE INDEX trigger_log_age ON trigger_log (at) WHERE event IS NOT NULL;

-- Starts and steps until the distributor has them. A row has `size` events of one transition, the first of which has `sequence`.
-- `batch` is the job that sends them; it holds no copy, so they go with their workflow.
CREATE TABLE progress_outbox (
    workflow_id TEXT NOT NULL,
    sequence BIGINT NOT NULL,
    owner TEXT NOT NULL,
    size BIGINT NOT NULL,
    events TEXT NOT NULL,
    batch TEXT,
    PRIMARY KEY (workflow_id, sequence)
);
CREATE INDEX progress_outbox_batch ON progress_outbox (batch, workflow_id, sequence);
