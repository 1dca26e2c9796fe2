-- `begun_at` is the start time of the earliest run whose end is not recorded yet.
CREATE TABLE jobs (
    id TEXT PRIMARY KEY,
    kind TEXT NOT NULL,
    body TEXT NOT NULL,
    lane TEXT NOT NULL,
    priority BIGINT NOT NULL,
    state TEXT NOT NULL,
    due_at BIGINT NOT NULL,
    expires_at BIGINT NOT NULL,
    run BIGINT NOT NULL,
    failures BIGINT NOT NULL,
    pause_ms BIGINT NOT NULL,
    begun_at BIGINT,
    worker TEXT,
    error TEXT
);
CREATE INDEX jobs_next ON jobs (lane, priority, due_at) WHERE state = 'waiting';
CREATE INDEX jobs_expiry ON jobs (expires_at) WHERE state = 'waiting';
CREATE INDEX jobs_running ON jobs (worker) WHERE state = 'running';
CREATE TABLE lanes (
    lane TEXT PRIMARY KEY,
    failures BIGINT NOT NULL,
    paused_until BIGINT NOT NULL
);
CREATE TABLE workers (name TEXT PRIMARY KEY, beat BIGINT NOT NULL);
