//! One connection and its transactions. The thread that waits for a reply also drives the connection's I/O. A separate task would
//! add two thread switches, which cost more than most statements take on the server.

use std::borrow::Cow;
use std::collections::{HashMap, VecDeque};
use std::future::ready;
use std::mem::take;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{FusedFuture, try_join_all};
use futures_util::try_join;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio_postgres::{Client, Error, SimpleQueryMessage, Statement};

use super::charset::Charset;
use super::errors::{db_error, is_disconnect, is_read_only};
use super::values::{parameters, rows};
use crate::call::{Access, Call};
use crate::error::DbError;
use crate::transaction::{CommitAction, Transaction};
use crate::value::{Row, Value};

/// Most statements that are buffered before they are sent.
const UNSENT_MAX: usize = 8 * JOINED_MAX;
/// Most futures that `try_join_all` is sure to poll in order, and all in its first poll.
const JOINED_MAX: usize = 30;
/// How long a reply may take. The server's own timeout is shorter, but a proxy may keep the connection open without it.
const REPLY_TIMEOUT: Duration = Duration::from_mins(1);
/// The same for migrations and snapshots, whose statements go through whole tables.
const LONG_REPLY_TIMEOUT: Duration = Duration::from_hours(24);
/// A PostgreSQL statement that exempts its transaction from the timeouts that only an administrator sets. Unlike `SET`, it also
/// works on a server that lacks one of them.
pub const LIFT_SERVER_TIMEOUTS: &str = "SELECT set_config(name, '0', true) FROM pg_catalog.pg_settings
     WHERE name IN ('transaction_timeout', 'lock_timeout') AND setting <> '0'";

/// A client and the future that drives its I/O.
pub(super) struct Traffic {
    client: Client,
    io: Io,
}

struct Io {
    /// It is polled only while a caller waits for a reply.
    future: Pin<Box<dyn FusedFuture<Output = Result<(), Error>> + Send>>,
    reply_timeout: Duration,
    replied_at: Arc<Mutex<Instant>>,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Usable,
    /// The server has refused a write.
    ReadOnly,
    /// What became of the last request is unknown.
    Broken,
}

impl Traffic {
    pub(super) fn new(client: Client, future: Pin<Box<dyn FusedFuture<Output = Result<(), Error>> + Send>>) -> Self {
        let io = Io {
            future,
            reply_timeout: REPLY_TIMEOUT,
            replied_at: Arc::new(Mutex::new(Instant::now())),
            state: State::Usable,
        };
        Self { client, io }
    }

    /// Runs a query for one boolean, outside a transaction. NULL counts as false.
    pub(super) fn ask(&mut self, sql: &str) -> Result<bool, DbError> {
        let reply = self.io.wait(self.client.simple_query(sql))?;
        Ok(boolean(&reply) == Some(true))
    }
}

/// The first value in a reply, if it has one.
fn boolean(reply: &[SimpleQueryMessage]) -> Option<bool> {
    reply.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row.get(0)? == "t"),
        _ => None,
    })
}

impl Io {
    /// Blocks until the reply arrives. Call it only on a blocking thread.
    fn wait<T>(&mut self, reply: impl Future<Output = Result<T, Error>>) -> Result<T, DbError> {
        let timeout = self.reply_timeout;
        let replied = Handle::current().block_on(async {
            tokio::select! {
                biased;
                reply = reply => Some(reply),
                // After a clean close by the server, `reply` itself fails.
                Err(error) = &mut self.future => Some(Err(error)),
                () = tokio::time::sleep(timeout) => None,
            }
        });
        let Some(replied) = replied else {
            self.state = State::Broken;
            return Err(DbError::Unavailable(format!("no reply within {timeout:?}")));
        };
        *self.replied_at.lock() = Instant::now();
        replied.map_err(|error| {
            if is_disconnect(&error) {
                self.state = State::Broken;
            } else if is_read_only(&error) {
                self.state = State::ReadOnly;
            }
            db_error(&error)
        })
    }
}

/// What the transactions of a connection need.
pub(super) struct Session {
    /// `None` unless the database has a single-byte encoding.
    pub(super) charset: Option<Arc<Charset>>,
    /// The statements that follow the start of each transaction behind a pooler. `None` on a direct connection.
    pub(super) local_settings: Option<String>,
    /// `None` if the server has no advisory locks.
    pub(super) results_lock_id: Option<String>,
}

/// A connection and its prepared statements.
pub(super) struct Connection {
    traffic: Traffic,
    session: Session,
    statements: HashMap<String, Statement>,
}

/// How a transaction ended in which no statement failed.
pub(super) enum Attempt {
    Committed,
    /// The work returned an error of its own.
    RolledBack,
    /// Results are on hold. Nothing was changed.
    Held,
}

impl Connection {
    pub(super) fn new(traffic: Traffic, session: Session) -> Self {
        Self { traffic, session, statements: HashMap::new() }
    }

    /// The time of the last reply, for other threads to watch.
    pub(super) fn replied_at(&self) -> Arc<Mutex<Instant>> {
        Arc::clone(&self.traffic.io.replied_at)
    }

    pub(super) fn is_usable(&self) -> bool {
        self.traffic.io.state == State::Usable && !self.traffic.client.is_closed()
    }

    /// Runs statements without parameters.
    pub(super) fn batch(&mut self, sql: &str) -> Result<(), DbError> {
        self.traffic.io.wait(self.traffic.client.batch_execute(sql))
    }

    pub(super) fn begin(&mut self, access: Access) -> Open<'_> {
        let mut begin = match access {
            Access::Read | Access::Snapshot => "START TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY",
            Access::Write | Access::Record => "START TRANSACTION",
        }
        .to_owned();
        begin += self.session.local_settings.as_deref().unwrap_or_default();
        if let (Access::Record, Some(id)) = (access, &self.session.results_lock_id) {
            begin += &format!("; SELECT pg_try_advisory_xact_lock_shared({id})");
        }
        Open {
            client: &self.traffic.client,
            io: &mut self.traffic.io,
            statements: &mut self.statements,
            access,
            charset: self.session.charset.as_deref().filter(|_| access == Access::Record),
            is_pooled: self.session.local_settings.is_some(),
            begin: Some(begin),
            unsent: Vec::new(),
            prefetched: VecDeque::new(),
            is_held: false,
            failure: None,
            actions: Vec::new(),
        }
    }

    /// Runs the call in one transaction.
    pub(super) fn attempt(&mut self, call: &mut Call, access: Access) -> Result<Attempt, DbError> {
        let mut open = self.begin(access);
        if access == Access::Snapshot {
            open.lift_timeouts()?;
        }
        let succeeded = call.run(&mut open);
        open.end(succeeded)
    }
}

/// An open transaction.
///
/// Its start, and statements whose results nobody needs, are pipelined with the next statement whose result is awaited.
pub(super) struct Open<'a> {
    client: &'a Client,
    io: &'a mut Io,
    statements: &'a mut HashMap<String, Statement>,
    access: Access,
    /// Set if characters outside it are to be escaped.
    charset: Option<&'a Charset>,
    is_pooled: bool,
    /// The statements that start the transaction. `None` once they are sent.
    begin: Option<String>,
    /// Each has its SQL if its rows will be asked for.
    unsent: Vec<(Statement, Vec<Value>, Option<String>)>,
    /// The SQL, values and rows of such statements, once they have run.
    prefetched: VecDeque<(String, Vec<Value>, Vec<Row>)>,
    /// Whether the start found results on hold.
    is_held: bool,
    /// The first error, even if the work ignored it: PostgreSQL refuses all further statements.
    failure: Option<DbError>,
    actions: Vec<CommitAction>,
}

impl Open<'_> {
    /// Runs statements without parameters.
    pub(super) fn batch(&mut self, sql: &str) -> Result<(), DbError> {
        self.wait(self.client.batch_execute(sql))
    }

    /// Lets this transaction take long. The connection is not to be used for others afterwards.
    pub(super) fn lift_timeouts(&mut self) -> Result<(), DbError> {
        self.io.reply_timeout = LONG_REPLY_TIMEOUT;
        self.batch(LIFT_SERVER_TIMEOUTS)?;
        self.batch("SET LOCAL statement_timeout TO 0; SET LOCAL idle_in_transaction_session_timeout TO 0")
    }

    /// Commits if the work and all its statements succeeded, and otherwise rolls back.
    pub(super) fn end(mut self, succeeded: bool) -> Result<Attempt, DbError> {
        if !succeeded {
            self.unsent.clear();
        }
        // The commit must not be pipelined behind a check for a hold, nor behind statements that have to be closed first.
        let is_unchecked = self.access == Access::Record && self.begin.is_some();
        if !self.unsent.is_empty() && (self.is_pooled || is_unchecked) {
            // Its error is kept in `failure`.
            let _ = self.wait(ready(Ok(())));
        }
        if self.is_pooled {
            // Dropping a statement closes it. It must not stay in the session, which the next client gets.
            self.statements.clear();
        }
        let commits = succeeded && self.failure.is_none();
        if !commits {
            self.unsent.clear();
        }
        if self.begin.is_none() || !self.unsent.is_empty() {
            if commits {
                self.failure = self.commit().err();
            }
            // A statement that could not be encoded has kept the commit from being sent.
            if !commits || self.failure.is_some() {
                self.roll_back();
            }
        }
        match self.failure {
            _ if self.is_held => Ok(Attempt::Held),
            Some(error) => Err(error),
            None if commits => Ok(Attempt::Committed),
            None => Ok(Attempt::RolledBack),
        }
    }

    fn commit(&mut self) -> Result<(), DbError> {
        self.batch("COMMIT").map_err(|error| {
            let writes = matches!(self.access, Access::Write | Access::Record);
            match error {
                DbError::Unavailable(text) | DbError::NotEncodable(text) | DbError::Unexpected(text)
                    if writes && self.io.state == State::Broken =>
                {
                    DbError::OutcomeUnknown(text)
                }
                error => error,
            }
        })
    }

    /// The server also rolls back when the connection ends, so an error only makes the connection unusable.
    fn roll_back(&mut self) {
        if self.io.state == State::Broken || self.io.wait(self.client.batch_execute("ROLLBACK")).is_err() {
            self.io.state = State::Broken;
        }
    }

    /// Sends the buffered statements, then the request of `reply`, and waits for all replies.
    fn wait<T>(&mut self, reply: impl Future<Output = Result<T, Error>>) -> Result<T, DbError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let (client, begin, unsent) = (self.client, self.begin.take(), take(&mut self.unsent));
        let begun = async {
            match begin {
                Some(begin) => client.simple_query(&begin).await,
                None => Ok(Vec::new()),
            }
        };
        let earlier = try_join_all(unsent.chunks(JOINED_MAX).map(|some| {
            try_join_all(
                some.iter()
                    .map(|(statement, values, _)| async move { client.query(statement, &parameters(values)).await }),
            )
        }));
        // Each of them is sent when it is polled for the first time, so they arrive in this order.
        let replied = self.io.wait(async { try_join!(begun, earlier, reply) });
        let checked = replied.and_then(|(begun, earlier, reply)| {
            self.is_held = boolean(&begun) == Some(false);
            if self.is_held {
                return Err(DbError::Unavailable("recording results is paused for a backup".to_owned()));
            }
            for ((_, values, sql), found) in unsent.into_iter().zip(earlier.into_iter().flatten()) {
                if let Some(sql) = sql {
                    self.prefetched.push_back((sql, values, rows(&found)?));
                }
            }
            Ok(reply)
        });
        self.seen(checked)
    }

    fn buffer(&mut self, sql: &str, values: &[Value], keeps_rows: bool) -> Result<(), DbError> {
        let (statement, values) = (self.prepare(sql)?, self.encodable(values));
        self.unsent.push((statement, values.into_owned(), keeps_rows.then(|| sql.to_owned())));
        if self.unsent.len() < UNSENT_MAX {
            return Ok(());
        }
        self.wait(ready(Ok(())))
    }

    fn encodable<'v>(&self, values: &'v [Value]) -> Cow<'v, [Value]> {
        match self.charset {
            Some(charset) => values.iter().map(|value| charset.escape(value)).collect(),
            None => Cow::Borrowed(values),
        }
    }

    fn prepare(&mut self, sql: &str) -> Result<Statement, DbError> {
        if let Some(statement) = self.statements.get(sql) {
            return Ok(statement.clone());
        }
        let statement = self.wait(self.client.prepare(sql))?;
        self.statements.insert(sql.to_owned(), statement.clone());
        Ok(statement)
    }

    /// Records the first error of the transaction.
    fn seen<T>(&mut self, result: Result<T, DbError>) -> Result<T, DbError> {
        if let Err(error) = &result {
            self.failure.get_or_insert_with(|| error.clone());
        }
        result
    }
}

impl Transaction for Open<'_> {
    fn query(&mut self, sql: &str, values: &[Value]) -> Result<Vec<Row>, DbError> {
        let (statement, values) = (self.prepare(sql)?, self.encodable(values));
        if self.unsent.iter().any(|(_, with, text)| text.as_deref() == Some(sql) && *with == *values) {
            self.wait(ready(Ok(())))?;
        }
        let index = self.prefetched.iter().position(|(text, with, _)| text == sql && *with == *values);
        if let Some((_, _, rows)) = index.and_then(|index| self.prefetched.remove(index)) {
            return Ok(rows);
        }
        let found = self.wait(self.client.query(&statement, &parameters(&values)))?;
        self.seen(rows(&found))
    }

    fn execute(&mut self, sql: &str, values: &[Value]) -> Result<u64, DbError> {
        let (statement, values) = (self.prepare(sql)?, self.encodable(values));
        self.wait(self.client.execute(&statement, &parameters(&values)))
    }

    fn send(&mut self, sql: &str, values: &[Value]) -> Result<(), DbError> {
        self.buffer(sql, values, false)
    }

    fn prefetch(&mut self, sql: &str, values: &[Value]) -> Result<(), DbError> {
        self.buffer(sql, values, true)
    }

    fn skip_locked(&self) -> &'static str {
        "FOR UPDATE SKIP LOCKED"
    }

    fn for_update(&self) -> &'static str {
        "FOR UPDATE"
    }

    fn commit_actions(&mut self) -> &mut Vec<CommitAction> {
        &mut self.actions
    }
}
