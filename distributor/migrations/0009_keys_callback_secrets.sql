-- - `created_by`: the key that made a row, as JSON. Null in older rows and in open installations.
-- - `secrets_creator`: `customer` if only customers supplied the secrets in a row's addresses, headers and logins. Null in older rows.
-- - `callback_secrets`: what signs a tenant's callbacks. The secrets are sealed, as in `destinations`.
ALTER TABLE destinations ADD COLUMN created_by TEXT;
ALTER TABLE report_subscriptions ADD COLUMN created_by TEXT;
ALTER TABLE distribution_rules ADD COLUMN created_by TEXT;
ALTER TABLE destinations ADD COLUMN secrets_creator TEXT;
ALTER TABLE report_subscriptions ADD COLUMN secrets_creator TEXT;
CREATE TABLE callback_secrets (
    owner TEXT PRIMARY KEY,
    secret TEXT NOT NULL,
    old_secret TEXT,
    old_secret_until BIGINT NOT NULL
);
