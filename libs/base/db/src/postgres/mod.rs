//! PostgreSQL: transactions run on blocking threads over a small connection pool.
//!
//! A transaction is retried after a broken connection or a conflict: a deadlock, or a row that another transaction inserted
//! first. The retry sees that row. A server that has turned read-only is left for the next one that the URL names.

mod charset;
mod connection;
mod connector;
mod errors;
mod logins;
mod schema;
mod tls;
mod url;
mod values;

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::sync::Semaphore;

pub use self::connection::LIFT_SERVER_TIMEOUTS;
use self::connection::{Attempt, Connection};
use self::connector::Connector;
use self::logins::Logins;
use self::url::ServerUrl;
pub use self::url::{URL_FORM, check_url};
use crate::call::{Access, Call, SNAPSHOTS, block};
use crate::error::DbError;
use crate::migrations::Migrations;

/// Connections of one process, without those of snapshots and holds.
const CONNECTIONS: usize = 16;
/// Retries after conflicts and connection failures stop after this long.
const GIVE_UP_AFTER: Duration = Duration::from_secs(10);
/// Pause before a transaction is run again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// How often a result checks whether another process still holds it back.
const HOLD_POLL: Duration = Duration::from_millis(200);
/// The server ends a hold this long after its limit, in case the holder hangs.
const HOLD_MARGIN: Duration = Duration::from_secs(1);

/// A server. Clones share its connections.
#[derive(Clone)]
pub(super) struct Postgres(Arc<Pool>);

struct Pool {
    connector: Connector,
    places: Arc<Semaphore>,
    snapshot_places: Arc<Semaphore>,
    idle: Mutex<Vec<Connection>>,
    /// When each running write last made progress, in the order of their starts.
    writes: Mutex<Vec<Arc<Mutex<Instant>>>>,
    /// Kept apart, because a read-only server accepts only the first kind.
    read_logins: Logins,
    write_logins: Logins,
}

impl std::fmt::Debug for Postgres {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The configuration has a password.
        f.debug_struct("Postgres").field("schema", &self.0.connector.schema).finish_non_exhaustive()
    }
}

impl Postgres {
    /// Reads the URL. Nothing is connected yet.
    pub(super) fn new(url: &str, schema: &'static str, tls: ClientConfig) -> anyhow::Result<Self> {
        let url = ServerUrl::parse(url).map_err(|why| anyhow!("DATABASE_URL: {why}; expected {URL_FORM}"))?;
        Ok(Self(Arc::new(Pool {
            connector: Connector::new(url, schema, tls),
            places: Arc::new(Semaphore::new(CONNECTIONS)),
            snapshot_places: Arc::new(Semaphore::new(SNAPSHOTS)),
            idle: Mutex::default(),
            writes: Mutex::default(),
            read_logins: Logins::default(),
            write_logins: Logins::default(),
        })))
    }

    /// Brings the tables up to date.
    pub(super) fn migrate(&self, tables: Migrations) -> anyhow::Result<()> {
        schema::migrate(&self.0.connector, tables)
    }

    /// Runs a call on a thread of its own.
    pub(super) async fn start(&self, mut call: Call, access: Access) {
        let places = match access {
            Access::Snapshot => &self.0.snapshot_places,
            Access::Read | Access::Write | Access::Record => &self.0.places,
        };
        let mut doubt = None;
        loop {
            let pool = Arc::clone(&self.0);
            let Some(Some(held)) = block(places, move || pool.run(call, access, doubt)).await else {
                return;
            };
            // Waiting without a connection leaves the pool to other transactions.
            (call, doubt) = (held.call, held.doubt);
            tokio::time::sleep(HOLD_POLL).await;
        }
    }

    /// Keeps all processes from recording results. It blocks until those under way have ended.
    pub(super) fn lock_results(&self, limit: Duration) -> Result<ResultsLock, DbError> {
        let mut connection = self.0.connector.connect(Access::Write)?;
        let lock = format!(
            "{LIFT_SERVER_TIMEOUTS}; SET LOCAL idle_in_transaction_session_timeout TO {}; SELECT pg_advisory_xact_lock({})",
            (limit + HOLD_MARGIN).as_millis(),
            self.0.connector.results_lock_id()
        );
        connection.begin(Access::Write).batch(&lock)?;
        Ok(ResultsLock(connection))
    }

    /// For how long the oldest running write has made no progress. Younger ones may be waiting for its locks.
    pub(super) fn write_silence(&self) -> Duration {
        self.0.writes.lock().first().map(|at| at.lock().elapsed()).unwrap_or_default()
    }

    /// Why writes get no connection.
    pub(super) fn login_error(&self) -> Option<DbError> {
        self.0.write_logins.error()
    }
}

/// A connection whose open transaction has the lock on results.
pub(super) struct ResultsLock(Connection);

impl ResultsLock {
    /// Fails if the connection was lost.
    pub(super) fn confirm(mut self) -> Result<Self, DbError> {
        self.0.batch("SELECT 1").map(|()| self)
    }

    /// Fails if the connection, and the lock with it, was lost.
    pub(super) fn release(mut self) -> Result<(), DbError> {
        self.0.batch("ROLLBACK")
    }
}

/// A call that another process holds back.
struct Held {
    call: Call,
    /// The error of an earlier commit that may have taken effect.
    doubt: Option<DbError>,
}

impl Pool {
    /// Runs a call and ends it, unless it is held back.
    fn run(&self, mut call: Call, access: Access, mut doubt: Option<DbError>) -> Option<Held> {
        let begun = Instant::now();
        let failure = loop {
            call.discard();
            let error = match self.attempt(&mut call, access) {
                Ok(Attempt::Committed) => {
                    call.end(Ok(()));
                    return None;
                }
                Ok(Attempt::Held) => return Some(Held { call, doubt }),
                Ok(Attempt::RolledBack) => break Ok(()),
                Err(error) => error,
            };
            if matches!(error, DbError::OutcomeUnknown(_)) {
                doubt = Some(error.clone());
            }
            let may_pass = error.is_transient() || matches!(error, DbError::Conflict(_));
            if !may_pass || access == Access::Snapshot || begun.elapsed() >= GIVE_UP_AFTER {
                break Err(error);
            }
            std::thread::sleep(RETRY_PAUSE);
        };
        match doubt {
            // Even a rejection by the work proves nothing: it may have found the changes of its own first commit.
            Some(doubt) => {
                call.discard();
                call.end(Err(doubt));
            }
            None => call.end(failure),
        }
        None
    }

    /// Runs the call in one transaction.
    fn attempt(&self, call: &mut Call, access: Access) -> Result<Attempt, DbError> {
        if access == Access::Snapshot {
            return self.connector.connect(access)?.attempt(call, access);
        }
        let idle = self.idle.lock().pop();
        let mut connection = match idle.filter(Connection::is_usable) {
            Some(connection) => connection,
            None if access == Access::Read => self.read_logins.attempt(|| self.connector.connect(access))?,
            None => self.write_logins.attempt(|| self.connector.connect(access))?,
        };
        let progress = connection.replied_at();
        if access != Access::Read {
            *progress.lock() = Instant::now();
            self.writes.lock().push(Arc::clone(&progress));
        }
        let attempt = connection.attempt(call, access);
        self.writes.lock().retain(|write| !Arc::ptr_eq(write, &progress));
        if connection.is_usable() {
            self.idle.lock().push(connection);
        } else {
            // The others lead to the same server, which is gone or read-only.
            self.idle.lock().clear();
        }
        attempt
    }
}
