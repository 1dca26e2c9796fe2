//! The tables.

use jobs::db::Migrations;

/// All migration steps. A released step never changes.
pub(crate) const TABLES: Migrations = Migrations(&[jobs::queue::TABLES, FIRST, SECOND]);

/// - `workflow_documents`: documents by the hash of their text. They never change, so running workflows keep theirs.
/// - `workflow_definitions`: documents that have a name, by version. `trigger_event` starts one.
/// - `workflows`: one row each. `state` is the whole state as JSON; the other columns are for searching.
/// - `workflow_log`: what happened.
/// - `services`: what workflows may call.
/// - `events`: what happened elsewhere. `event_waits`: the steps that wait for an event. `events_taken`: a workflow takes each
///   event once. A transaction that stores an event, or begins to wait for one, first writes the row in `event_names`. So one
///   of two such transactions always sees the other.
/// - `secrets`: the key that signs callback URLs.
const FIRST: &str = "
    CREATE TABLE workflow_documents (hash TEXT PRIMARY KEY, document TEXT NOT NULL, used_at BIGINT NOT NULL);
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
    CREATE TABLE workflow_log (
        workflow_id TEXT NOT NULL,
        number BIGINT NOT NULL,
        at BIGINT NOT NULL,
        event TEXT NOT NULL,
        step TEXT,
        details TEXT,
        PRIMARY KEY (workflow_id, number)
    );
    CREATE TABLE services (
        owner TEXT NOT NULL,
        name TEXT NOT NULL,
        url TEXT NOT NULL,
        token_env TEXT,
        PRIMARY KEY (owner, name)
    );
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
    CREATE TABLE event_names (owner TEXT NOT NULL, name TEXT NOT NULL, PRIMARY KEY (owner, name));
    CREATE TABLE event_waits (
        job_id TEXT PRIMARY KEY,
        workflow_id TEXT NOT NULL,
        job TEXT NOT NULL,
        owner TEXT NOT NULL,
        name TEXT NOT NULL,
        key TEXT NOT NULL
    );
    CREATE INDEX event_waits_name ON event_waits (owner, name, key);
    CREATE TABLE events_taken (
        workflow_id TEXT NOT NULL,
        name TEXT NOT NULL,
        event_id TEXT NOT NULL,
        PRIMARY KEY (workflow_id, name, event_id)
    );
    CREATE TABLE secrets (name TEXT PRIMARY KEY, value TEXT NOT NULL);
";

/// - `chains`: how many workflows a chain has started, by the id of its first workflow. Chains of one or two have no row.
/// - `has_successor`: a workflow hands its place in a chain on only once.
/// - `events_key`: a step that begins to wait looks for its key among all events since its workflow began.
const SECOND: &str = "
    CREATE TABLE chains (
        owner TEXT NOT NULL,
        origin TEXT NOT NULL,
        descendants BIGINT NOT NULL,
        looping BIGINT NOT NULL,
        used_at BIGINT NOT NULL,
        PRIMARY KEY (owner, origin)
    );
    CREATE INDEX chains_used ON chains (used_at);
    CREATE INDEX events_key ON events (owner, name, key, created_at);
    ALTER TABLE workflows ADD COLUMN has_successor BIGINT NOT NULL DEFAULT 0;
";
