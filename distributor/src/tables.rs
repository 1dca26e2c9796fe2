//! The tables. Their names are those of the MS07 database schema.

use jobs::db::Migrations;

/// All migrations. A released migration never changes.
pub(crate) const TABLES: Migrations = Migrations(&[jobs::queue::TABLES, FIRST, SECOND, THIRD, FOURTH, FIFTH]);

/// - `destinations`: receivers. `configuration` and the secrets are sealed by the vault.
/// - `distribution_jobs`: what was submitted. `owner` is the tenant that may see it, `tenant_id` what the caller wrote.
///   `callback_told`: its first end has had its consequences, such as the message to its `callback_url`.
///   Payloads have a table of their own, so that a change of status does not write them again.
/// - `distribution_deliveries`: one row per distribution and receiver. Its id is also that of its job, and the
///   `webhook-id`. `target` is a sealed configuration if the receiver is not registered.
/// - `distribution_attempts`: what was sent, and what came back.
/// - `orders_followed`: the last step of each order that became an event.
const FIRST: &str = "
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
";

/// - `distribution_batches`: distributions that were submitted together.
/// - `audit_log`: who changed what.
/// - `health_check` is sealed; `is_healthy` and `checked_at` are its last result.
const SECOND: &str = "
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
";

/// - `report_subscriptions`: who gets which report when; `body` is sealed. The job of a schedule has the same id.
///   `is_listening`: it reacts to events.
const THIRD: &str = "
    CREATE TABLE report_subscriptions (
        id TEXT PRIMARY KEY,
        owner TEXT NOT NULL,
        subscription_id TEXT NOT NULL,
        subscriber_id TEXT NOT NULL,
        is_listening BIGINT NOT NULL,
        body TEXT NOT NULL,
        told_until BIGINT NOT NULL,
        UNIQUE (owner, subscription_id)
    );
    CREATE INDEX report_subscriptions_subscriber ON report_subscriptions (owner, subscriber_id);
    ALTER TABLE distribution_jobs ADD COLUMN subscription_id TEXT;
";

/// - `stream_events`: what streams read. `feed` is a subscription's id, or empty for everything; `position` is null until an
///   event has its number, and `stream_head` has the newest one.
/// - `streams`: since when and until when everything is collected for an owner, and the newest number when that began.
/// - `distribution_rules`: the rules for published events.
/// - `data_subject`: the person that a payload is about.
/// - `follows_orders`: the subscription hears of steps of orders. `triggered_at`: the last event that asked for a report.
const FOURTH: &str = "
    CREATE TABLE stream_events (
        id TEXT PRIMARY KEY,
        position BIGINT,
        owner TEXT NOT NULL,
        feed TEXT NOT NULL,
        data_type TEXT NOT NULL,
        happened_at BIGINT NOT NULL,
        created_at BIGINT NOT NULL,
        routing TEXT NOT NULL,
        payload TEXT NOT NULL,
        data_subject TEXT
    );
    CREATE INDEX stream_events_subject ON stream_events (owner, data_subject) WHERE data_subject IS NOT NULL;
    CREATE UNIQUE INDEX stream_events_position ON stream_events (position);
    CREATE INDEX stream_events_feed ON stream_events (owner, feed, position);
    CREATE INDEX stream_events_new ON stream_events (id) WHERE position IS NULL;
    CREATE INDEX stream_events_created ON stream_events (created_at);
    CREATE TABLE stream_head (position BIGINT NOT NULL);
    INSERT INTO stream_head VALUES (0);
    CREATE TABLE streams (
        owner TEXT PRIMARY KEY,
        opened_at BIGINT NOT NULL,
        open_until BIGINT NOT NULL,
        begins_after BIGINT NOT NULL
    );
    CREATE TABLE distribution_rules (
        id TEXT PRIMARY KEY,
        owner TEXT NOT NULL,
        name TEXT NOT NULL,
        priority BIGINT NOT NULL,
        is_enabled BIGINT NOT NULL,
        body TEXT NOT NULL,
        created_at BIGINT NOT NULL,
        updated_at BIGINT NOT NULL,
        UNIQUE (owner, name)
    );
    ALTER TABLE distribution_jobs ADD COLUMN data_subject TEXT;
    CREATE INDEX distribution_jobs_subject ON distribution_jobs (owner, data_subject) WHERE data_subject IS NOT NULL;
    ALTER TABLE distribution_batches ADD COLUMN is_sequential BIGINT NOT NULL DEFAULT 0;
    ALTER TABLE distribution_batches ADD COLUMN fails_fast BIGINT NOT NULL DEFAULT 0;
    ALTER TABLE distribution_batches ADD COLUMN callback_url TEXT;
    ALTER TABLE distribution_batches ADD COLUMN callback_told BIGINT NOT NULL DEFAULT 0;
    ALTER TABLE report_subscriptions ADD COLUMN follows_orders BIGINT NOT NULL DEFAULT 0;
    ALTER TABLE report_subscriptions ADD COLUMN triggered_at BIGINT NOT NULL DEFAULT 0;
    ALTER TABLE report_subscriptions ADD COLUMN created_at BIGINT NOT NULL DEFAULT 0;
";

/// - `creator`: `customer` or `staff`; null in older rows. That of a delivery is its receiver's.
/// - `chain`: the webhooks and workflows that led to it. That of a subscription is its last triggering event's.
/// - `warnings`: a JSON list of what went wrong when a filter or template was evaluated; `warned_at`: when that last happened.
const FIFTH: &str = "
    ALTER TABLE destinations ADD COLUMN creator TEXT;
    ALTER TABLE report_subscriptions ADD COLUMN creator TEXT;
    ALTER TABLE distribution_rules ADD COLUMN creator TEXT;
    ALTER TABLE distribution_jobs ADD COLUMN creator TEXT;
    ALTER TABLE distribution_deliveries ADD COLUMN creator TEXT;
    ALTER TABLE distribution_batches ADD COLUMN creator TEXT;
    ALTER TABLE stream_events ADD COLUMN creator TEXT;
    ALTER TABLE audit_log ADD COLUMN creator TEXT;
    ALTER TABLE distribution_jobs ADD COLUMN chain TEXT;
    ALTER TABLE distribution_batches ADD COLUMN chain TEXT;
    ALTER TABLE report_subscriptions ADD COLUMN chain TEXT;
    ALTER TABLE report_subscriptions ADD COLUMN warnings TEXT;
    ALTER TABLE report_subscriptions ADD COLUMN warned_at BIGINT;
    ALTER TABLE distribution_rules ADD COLUMN warnings TEXT;
    ALTER TABLE distribution_rules ADD COLUMN warned_at BIGINT;
";
