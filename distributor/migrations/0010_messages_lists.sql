-- - `order_id`: the order whose step it is. `reference`: that of its payload. `is_test`: 1 for a test message.
-- - `list_series`, `list_entries`, `list_sums`: what lists and statistics read. `src/model/lists.rs` explains them.
-- - `list_changes`: the distributions whose entries are out of date. It has no index, because each message writes to it twice.
-- - `list_lock`: one row, which the writer of these tables locks.
ALTER TABLE distribution_jobs ADD COLUMN order_id TEXT;
ALTER TABLE distribution_jobs ADD COLUMN reference TEXT;
ALTER TABLE distribution_jobs ADD COLUMN is_test BIGINT;
DROP INDEX distribution_jobs_created;
-- Both databases reject some valid JSON: deep nesting, and some `\u` escapes. Such payloads are skipped.
UPDATE distribution_jobs SET
    order_id = CASE WHEN data_type LIKE 'delivery%' AND max_retries IS NULL THEN CAST(json(payload) ->> 'id' AS TEXT) END,
    reference = CASE
        WHEN substr(CAST(json(payload) -> 'reference' AS TEXT), 1, 1) IN ('"', '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9')
            AND octet_length(CAST(json(payload) ->> 'reference' AS TEXT)) BETWEEN 1 AND 1024
        THEN CAST(json(payload) ->> 'reference' AS TEXT) END
FROM distribution_payloads
WHERE distribution_id = id AND payload LIKE '{%'
    AND (payload LIKE '%"reference"%' OR (data_type LIKE 'delivery%' AND max_retries IS NULL))
    AND replace(payload, '\u', '') = payload
    AND length(payload) - length(replace(replace(payload, '[', ''), '{', '')) < 500;

DROP INDEX audit_log_created;
CREATE INDEX audit_log_owner ON audit_log (owner, created_at, id);
CREATE INDEX audit_log_of_customers ON audit_log (owner, created_at, id) WHERE creator IS DISTINCT FROM 'staff';

CREATE TABLE list_lock (id BIGINT NOT NULL);
INSERT INTO list_lock VALUES (1);
CREATE TABLE list_changes (distribution_id TEXT NOT NULL);
CREATE TABLE list_series (
    id BIGINT PRIMARY KEY,
    owner TEXT NOT NULL,
    kind TEXT NOT NULL,
    label TEXT NOT NULL,
    data_type TEXT NOT NULL,
    status TEXT NOT NULL,
    destination_id TEXT,
    is_for_staff BIGINT NOT NULL,
    is_callback BIGINT NOT NULL
);
CREATE INDEX list_series_owner ON list_series (owner, kind, id);
CREATE INDEX list_series_label ON list_series (owner, kind, label, data_type, status);
CREATE TABLE list_entries (
    series BIGINT NOT NULL,
    created_at BIGINT NOT NULL,
    id TEXT NOT NULL,
    distribution_id TEXT NOT NULL,
    duration_ms BIGINT,
    reference TEXT
);
CREATE TABLE list_sums (
    series BIGINT NOT NULL,
    width_ms BIGINT NOT NULL,
    starts_at BIGINT NOT NULL,
    entries BIGINT NOT NULL,
    timed BIGINT NOT NULL,
    duration_ms BIGINT NOT NULL,
    PRIMARY KEY (series, width_ms, starts_at)
);

-- Lists what is stored. `scripts/bench-messages` runs these statements too.
CREATE VIEW list_source AS
SELECT owner, 'distribution' AS kind, tenant_id AS label, data_type, status, CAST(NULL AS TEXT) AS destination_id,
    CASE WHEN creator = 'staff' THEN 1 ELSE 0 END AS is_for_staff, 0 AS is_callback,
    created_at, id, id AS distribution_id, completed_at - created_at AS duration_ms, CAST(NULL AS TEXT) AS reference
FROM distribution_jobs WHERE callback_of IS NULL
UNION ALL
SELECT owner, 'message', destination_name, data_type, d.status, destination_id,
    CASE WHEN j.creator = 'staff' THEN 1 ELSE 0 END, CASE WHEN callback_of IS NULL THEN 0 ELSE 1 END,
    created_at, d.id, distribution_id, response_time_ms, reference
FROM distribution_deliveries AS d JOIN distribution_jobs AS j ON j.id = distribution_id;
INSERT INTO list_series
SELECT row_number() OVER (ORDER BY owner, kind, label, data_type, status, destination_id, is_for_staff, is_callback),
    owner, kind, label, data_type, status, destination_id, is_for_staff, is_callback
FROM list_source GROUP BY owner, kind, label, data_type, status, destination_id, is_for_staff, is_callback;
INSERT INTO list_entries
SELECT dense_rank() OVER (ORDER BY owner, kind, label, data_type, status, destination_id, is_for_staff, is_callback),
    created_at, id, distribution_id, duration_ms, reference
FROM list_source;
DROP VIEW list_source;
INSERT INTO list_sums
SELECT series, 60000, created_at / 60000 * 60000, count(*), count(duration_ms), coalesce(sum(duration_ms), 0)
FROM list_entries WHERE created_at >= 0 AND created_at < 259200000000000 GROUP BY series, created_at / 60000;
INSERT INTO list_sums
SELECT series, width, starts_at / width * width, sum(entries), sum(timed), sum(duration_ms)
FROM list_sums, (SELECT 3600000 AS width UNION ALL SELECT 86400000 UNION ALL SELECT 259200000000000) AS widths
GROUP BY series, width, starts_at / width;
CREATE INDEX list_entries_time ON list_entries (series, created_at, id, duration_ms);
CREATE INDEX list_entries_reference ON list_entries (series, reference, created_at, id) WHERE reference IS NOT NULL;
CREATE INDEX list_entries_of ON list_entries (distribution_id);
