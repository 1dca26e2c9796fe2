-- - `key_check`: one sealed text, stored when payloads are first encrypted. It shows at the start whether the key fits.
-- - `tenant_settings`: the tenants that are suspended or have limits of their own. Null stands for the default.
-- - `suspended_deliveries`: the deliveries that are on hold because their tenant is suspended, and the time they had left.
-- - `data_types`: the types that tenants have registered. `version` is that of the settings at their last change.
-- - `settings_version`: one row that counts the changes to `tenant_settings` and `data_types`, which distributors cache.
CREATE TABLE key_check (id BIGINT PRIMARY KEY, sealed TEXT NOT NULL);
CREATE TABLE tenant_settings (
    tenant TEXT PRIMARY KEY,
    name TEXT,
    description TEXT,
    suspended_at BIGINT,
    suspension_reason TEXT,
    rate_limit_requests BIGINT,
    rate_limit_window_seconds BIGINT,
    burst_limit BIGINT,
    retention_days BIGINT,
    updated_at BIGINT NOT NULL
);
CREATE TABLE suspended_deliveries (
    owner TEXT NOT NULL,
    delivery_id TEXT NOT NULL,
    remaining_ms BIGINT NOT NULL,
    PRIMARY KEY (owner, delivery_id)
);
CREATE TABLE data_types (
    owner TEXT NOT NULL,
    name TEXT NOT NULL,
    description TEXT NOT NULL,
    json_schema TEXT NOT NULL,
    version BIGINT NOT NULL,
    created_at BIGINT NOT NULL,
    updated_at BIGINT NOT NULL,
    PRIMARY KEY (owner, name)
);
CREATE TABLE settings_version (id BIGINT PRIMARY KEY, version BIGINT NOT NULL);

-- Each tenant has its own retention.
DROP INDEX distribution_jobs_completed;
CREATE INDEX distribution_jobs_completed ON distribution_jobs (owner, completed_at) WHERE completed_at IS NOT NULL;
