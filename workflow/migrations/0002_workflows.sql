-- Documents by the hash of their text. They never change, so running workflows keep theirs.
CREATE TABLE workflow_documents (hash TEXT PRIMARY KEY, document TEXT NOT NULL, used_at BIGINT NOT NULL);

-- Documents that have a name, by version. `trigger_event` starts one.
CREATE TABLE workflow_definitions (
    owner TEXT NOT NULL,
    id TEXT NOT NULL,
    version TEXT NOT NULL,
    status TEXT NOT NULL,
    document_hash TEXT NOT NULL,
    trigger_event TEXT,
    created_at BIGINT NOT NULL,
    PRIMARY KEY (owner, id, version)
);
CREATE INDEX workflow_definitions_document ON workflow_definitions (document_hash);
CREATE INDEX workflow_definitions_trigger ON workflow_definitions (owner, trigger_event) WHERE trigger_event IS NOT NULL;

-- `state` is the whole state as JSON; the other columns are for searching.
CREATE TABLE workflows (
    id TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    idempotency_key TEXT,
    body_hash TEXT NOT NULL,
    definition_id TEXT NOT NULL,
    version TEXT NOT NULL,
    document_hash TEXT NOT NULL,
    status TEXT NOT NULL,
    needs_decision BIGINT NOT NULL,
    is_waiting BIGINT NOT NULL,
    started_at BIGINT NOT NULL,
    progressed_at BIGINT NOT NULL,
    ended_at BIGINT,
    log_length BIGINT NOT NULL,
    state TEXT NOT NULL
);
CREATE UNIQUE INDEX workflows_key ON workflows (owner, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX workflows_newest ON workflows (owner, id);
CREATE INDEX workflows_status ON workflows (owner, status, id);
CREATE INDEX workflows_definition ON workflows (owner, definition_id, id);
CREATE INDEX workflows_document ON workflows (document_hash);
CREATE INDEX workflows_open ON workflows (progressed_at) WHERE ended_at IS NULL;
CREATE INDEX workflows_deciding ON workflows (id) WHERE needs_decision = 1;
CREATE INDEX workflows_ended ON workflows (ended_at) WHERE ended_at IS NOT NULL;

-- What happened to a workflow.
CREATE TABLE workflow_log (
    workflow_id TEXT NOT NULL,
    number BIGINT NOT NULL,
    at BIGINT NOT NULL,
    event TEXT NOT NULL,
    step TEXT,
    details TEXT,
    PRIMARY KEY (workflow_id, number)
);

-- What workflows may call.
CREATE TABLE services (
    owner TEXT NOT NULL,
    name TEXT NOT NULL,
    url TEXT NOT NULL,
    token_env TEXT,
    PRIMARY KEY (owner, name)
);

-- External events, and the ends of workflows.
CREATE TABLE events (
    id TEXT NOT NULL,
    owner TEXT NOT NULL,
    name TEXT NOT NULL,
    key TEXT NOT NULL,
    data TEXT NOT NULL,
    created_at BIGINT NOT NULL,
    PRIMARY KEY (owner, name, id)
);
CREATE INDEX events_name ON events (owner, name, created_at);
CREATE INDEX events_created ON events (created_at);

-- A transaction that stores an event, or begins to wait for one, first writes the row of its name.
-- So one of two such transactions always sees the other.
CREATE TABLE event_names (owner TEXT NOT NULL, name TEXT NOT NULL, PRIMARY KEY (owner, name));

-- The steps that wait for an event.
CREATE TABLE event_waits (
    job_id TEXT PRIMARY KEY,
    workflow_id TEXT NOT NULL,
    job TEXT NOT NULL,
    owner TEXT NOT NULL,
    name TEXT NOT NULL,
    key TEXT NOT NULL
);
CREATE INDEX event_waits_name ON event_waits (owner, name, key);

-- A workflow consumes each event once.
CREATE TABLE events_taken (
    workflow_id TEXT NOT NULL,
    name TEXT NOT NULL,
    event_id TEXT NOT NULL,
    PRIMARY KEY (workflow_id, name, event_id)
);

-- The key that signs callback URLs.
CREATE TABLE secrets (name TEXT PRIMARY KEY, value TEXT NOT NULL);
