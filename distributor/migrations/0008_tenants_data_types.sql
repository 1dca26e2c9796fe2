-- - `key_check`: one sealed text, stored when payloads are first encrypted. It shows at the start whether the key fits.
-- - `tenant_settings`: the tenants that are suspended or have limits of their own. Null stands for the default.
-- - `data_types`: the types that tenants have registered. `version` is new after each change.
CREATE TABLE key_check (id BIGINT PRIMARY KEY, sealed TEXT NOT NULL);
CREATE TABLE tenant_settings (
    tenant TEXT PRIMARY KEY,
    suspended_at BIGINT,
    suspension_reason TEXT,
    requests_per_minute BIGINT,
    burst BIGINT,
    retention_days BIGINT,
    updated_at BIGINT NOT NULL
);
CREATE TABLE data_types (
    owner TEXT NOT NULL,
    name TEXT NOT NULL,
    description TEXT NOT NULL,
    json_schema TEXT NOT NULL,
    version TEXT NOT NULL,
    creator TEXT NOT NULL,
    created_at BIGINT NOT NULL,
    updated_at BIGINT NOT NULL,
    PRIMARY KEY (owner, name)
);
