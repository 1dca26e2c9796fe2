//! The queue's tables.

use crate::db::Migrations;

/// The tables. A service makes them with the first step of its migrations.
///
/// `begun_at` is the start time of the earliest run whose end is not recorded yet.
pub const TABLES: &str = "
    CREATE TABLE jobs (
        id TEXT PRIMARY KEY,
        kind TEXT NOT NULL,
        body TEXT NOT NULL,
        lane TEXT NOT NULL,
        priority BIGINT NOT NULL,
        state TEXT NOT NULL,
        due_at BIGINT NOT NULL,
        expires_at BIGINT NOT NULL,
        run BIGINT NOT NULL,
        failures BIGINT NOT NULL,
        pause_ms BIGINT NOT NULL,
        begun_at BIGINT,
        worker TEXT,
        error TEXT
    );
    CREATE INDEX jobs_next ON jobs (lane, priority, due_at) WHERE state = 'waiting';
    CREATE INDEX jobs_expiry ON jobs (expires_at) WHERE state = 'waiting';
    CREATE INDEX jobs_running ON jobs (worker) WHERE state = 'running';
    CREATE TABLE lanes (
        lane TEXT PRIMARY KEY,
        failures BIGINT NOT NULL,
        paused_until BIGINT NOT NULL
    );
    CREATE TABLE workers (name TEXT PRIMARY KEY, beat BIGINT NOT NULL);
";

/// The changes to [`TABLES`] since their release. They run by themselves after the migrations of a service.
///
/// - `is_retry`: the last run failed.
/// - `interruptions`: how often a worker died during a run, since the last recorded result.
/// - `is_executing`: the job's code is executing, and that of no other job in its process.
/// - `strikes`: how often the job panicked, or its worker died while `is_executing` was set.
pub(crate) const UPGRADES: Migrations = Migrations(&["
    ALTER TABLE jobs ADD COLUMN is_retry BIGINT NOT NULL DEFAULT 0;
    ALTER TABLE jobs ADD COLUMN interruptions BIGINT NOT NULL DEFAULT 0;
    ALTER TABLE jobs ADD COLUMN is_executing BIGINT NOT NULL DEFAULT 0;
    ALTER TABLE jobs ADD COLUMN strikes BIGINT NOT NULL DEFAULT 0;
    DROP INDEX jobs_next;
    UPDATE jobs SET is_retry = 1 WHERE pause_ms > 0;
    CREATE INDEX jobs_next ON jobs (lane, priority, is_retry, due_at) WHERE state = 'waiting'
"]);
