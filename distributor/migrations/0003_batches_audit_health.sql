-- - `distribution_batches`: distributions that were submitted together.
-- - `audit_log`: who changed what.
-- - `health_check` is sealed; `is_healthy` and `checked_at` are its last result.
ALTER TABLE destinations ADD COLUMN health_check TEXT;
ALTER TABLE destinations ADD COLUMN is_healthy BIGINT;
ALTER TABLE destinations ADD COLUMN checked_at BIGINT;
CREATE TABLE distribution_batches (
    id TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    idempotency_key TEXT,
    body_hash TEXT NOT NULL,
    created_at BIGINT NOT NULL
);
CREATE UNIQUE INDEX distribution_batches_key ON distribution_batches (owner, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE TABLE audit_log (
    id TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    action TEXT NOT NULL,
    resource_type TEXT NOT NULL,
    resource_id TEXT NOT NULL,
    details TEXT NOT NULL,
    created_at BIGINT NOT NULL
);
CREATE INDEX audit_log_created ON audit_log (created_at);
CREATE INDEX distribution_batches_created ON distribution_batches (created_at);
ALTER TABLE distribution_jobs ADD COLUMN batch_id TEXT;
CREATE INDEX distribution_jobs_batch ON distribution_jobs (batch_id) WHERE batch_id IS NOT NULL;
