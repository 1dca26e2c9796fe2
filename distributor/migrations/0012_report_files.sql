-- - `layout`: the form of a subscription's files. Null in older rows, which keep theirs until they are changed.
-- - `presentation`: JSON with the formats and time zone of a delivery to a subscription, or of a submitted file.
-- - `reached`: a JSON list with the hashes of the recipients who have a mail that others still lack.
-- - `report_files`: a submitted file, or the orders of a report as CSV. `content` is base64, and sealed like a payload.
ALTER TABLE report_subscriptions ADD COLUMN layout TEXT;
ALTER TABLE distribution_deliveries ADD COLUMN presentation TEXT;
ALTER TABLE distribution_deliveries ADD COLUMN reached TEXT;
CREATE TABLE report_files (
    distribution_id TEXT PRIMARY KEY,
    name TEXT NOT NULL,
    content_type TEXT NOT NULL,
    content TEXT NOT NULL
);
