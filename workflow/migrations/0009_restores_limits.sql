-- What the callback URLs of a workflow have in place of its id. It is set by the first call that has such a URL.
ALTER TABLE workflows ADD COLUMN callback_prefix TEXT;
CREATE INDEX workflows_callback ON workflows (callback_prefix) WHERE callback_prefix IS NOT NULL;

-- For the row of a tree: the bytes that its workflows hold, and whether it has reached a limit.
ALTER TABLE chains ADD COLUMN data_bytes BIGINT;
ALTER TABLE chains ADD COLUMN has_reached_limit BIGINT;

-- No limit stops a run of these documents as a whole. Those of the first level have neither items nor children.
CREATE TABLE unlimited_documents (hash TEXT PRIMARY KEY);
INSERT INTO unlimited_documents SELECT hash FROM workflow_documents WHERE hash LIKE '2:%';
