-- - `destinations`: receivers. `configuration` and the secrets are sealed by the vault.
-- - `distribution_jobs`: what was submitted. `owner` is the tenant that may see it, `tenant_id` what the caller wrote.
--   `callback_told`: it has ended once, and its callback, subscription and batch were notified.
--   Payloads have a table of their own, so that a change of status does not write them again.
-- - `distribution_deliveries`: one row per distribution and receiver. Its id is also that of its job, and the
--   `webhook-id`. `target` is a sealed configuration if the receiver is not registered.
-- - `distribution_attempts`: what was sent, and what came back.
-- - `orders_followed`: the last step of each order that became an event.
CREATE TABLE destinations (
    id TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    name TEXT NOT NULL,
    description TEXT NOT NULL,
    protocol TEXT NOT NULL,
    status TEXT NOT NULL,
    configuration TEXT NOT NULL,
    events TEXT NOT NULL,
    field_mapping TEXT NOT NULL,
    tags TEXT NOT NULL,
    secret TEXT NOT NULL,
    old_secret TEXT,
    old_secret_until BIGINT NOT NULL,
    created_at BIGINT NOT NULL,
    updated_at BIGINT NOT NULL,
    last_used BIGINT,
    usage_count BIGINT NOT NULL,
    UNIQUE (owner, name)
);
CREATE TABLE distribution_jobs (
    id TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    tenant_id TEXT NOT NULL,
    status TEXT NOT NULL,
    priority TEXT NOT NULL,
    data_type TEXT NOT NULL,
    callback_url TEXT,
    callback_told BIGINT NOT NULL,
    callback_of TEXT,
    idempotency_key TEXT,
    body_hash TEXT,
    created_at BIGINT NOT NULL,
    completed_at BIGINT,
    expires_at BIGINT NOT NULL,
    max_retries BIGINT
);
CREATE UNIQUE INDEX distribution_jobs_key ON distribution_jobs (owner, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX distribution_jobs_created ON distribution_jobs (owner, created_at);
CREATE INDEX distribution_jobs_completed ON distribution_jobs (completed_at) WHERE completed_at IS NOT NULL;
CREATE TABLE distribution_payloads (distribution_id TEXT PRIMARY KEY, payload TEXT NOT NULL);
CREATE TABLE distribution_deliveries (
    id TEXT PRIMARY KEY,
    distribution_id TEXT NOT NULL,
    destination_id TEXT,
    destination_name TEXT NOT NULL,
    target TEXT,
    status TEXT NOT NULL,
    attempts BIGINT NOT NULL,
    started_at BIGINT,
    completed_at BIGINT,
    response_time_ms BIGINT,
    response_status BIGINT,
    error_message TEXT
);
CREATE INDEX distribution_deliveries_of ON distribution_deliveries (distribution_id);
CREATE INDEX distribution_deliveries_failed ON distribution_deliveries (destination_id, completed_at) WHERE status = 'failed';
CREATE TABLE distribution_attempts (
    delivery_id TEXT NOT NULL,
    attempt_number BIGINT NOT NULL,
    status TEXT NOT NULL,
    started_at BIGINT NOT NULL,
    response_time_ms BIGINT NOT NULL,
    response_status_code BIGINT,
    response_body TEXT,
    error_message TEXT,
    PRIMARY KEY (delivery_id, attempt_number)
);
CREATE INDEX distribution_attempts_started ON distribution_attempts (started_at);
CREATE TABLE orders_followed (
    order_id TEXT PRIMARY KEY,
    last_entry TEXT NOT NULL,
    last_at BIGINT NOT NULL,
    is_open BIGINT NOT NULL
);
CREATE INDEX orders_followed_last ON orders_followed (last_at);
