//! PostgreSQL: transactions run on blocking threads over a small connection pool. The thread that waits for a reply also drives the
//! connection's I/O. A separate task would add two thread switches, which cost more than most statements take on the server.
//!
//! A transaction is retried after a conflict: a deadlock, or a row that another transaction inserted first. The retry sees that row.

use std::collections::HashMap;
use std::error::Error as _;
use std::future::ready;
use std::mem::take;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use futures_util::future::{FusedFuture, try_join_all};
use futures_util::{FutureExt, try_join};
use rustls::ClientConfig;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::private::BytesMut;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};
use tokio_postgres::{Client, Config, Error, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{Access, Call, DbError, MigrationError, Migrations, Row, Transaction, Value, block};

/// Connections of one process.
const CONNECTIONS: usize = 16;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The server ends a statement that takes longer.
const STATEMENT_TIMEOUT_MS: u64 = 10_000;
/// How long data may stay unacknowledged before the connection counts as broken.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// The TCP keepalive interval.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// Retries after conflicts and connection failures stop after this long.
const GIVE_UP_AFTER: Duration = Duration::from_secs(10);
/// Pause before a transaction is run again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Most statements that are buffered before they are sent.
const UNSENT_MAX: usize = 30;
/// The id of the advisory lock that serializes migrations: "DDJB", the application id of our SQLite files.
const MIGRATION_LOCK: i64 = 0x4444_4A42;

/// A server. Clones share its connections.
#[derive(Clone)]
pub(super) struct Postgres {
    config: Arc<Config>,
    tls: MakeRustlsConnect,
    schema: &'static str,
    places: Arc<Semaphore>,
    idle: Arc<Mutex<Vec<Connection>>>,
}

impl std::fmt::Debug for Postgres {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The configuration has a password.
        f.debug_struct("Postgres")
            .field("schema", &self.schema)
            .finish_non_exhaustive()
    }
}

/// A connection and its prepared statements.
struct Connection {
    client: Client,
    traffic: Traffic,
    statements: HashMap<String, Statement>,
}

/// The future that drives a connection's I/O. It is polled only while a caller waits for a reply.
struct Traffic(Pin<Box<dyn FusedFuture<Output = Result<(), Error>> + Send>>);

impl Traffic {
    /// Blocks until the reply arrives. Call it only on a blocking thread.
    fn wait<T>(&mut self, answer: impl Future<Output = Result<T, Error>>) -> Result<T, DbError> {
        let answered = async {
            tokio::select! {
                biased;
                answer = answer => answer,
                // After a clean close by the server, `answer` itself fails.
                Err(error) = &mut self.0 => Err(error),
            }
        };
        Handle::current().block_on(answered).map_err(|error| db_error(&error))
    }
}

/// What a server's URL looks like, for messages.
pub const URL_FORM: &str = "postgres://USER:PASSWORD@HOST/DATABASE; at its end, `?sslmode=require` asks for an encrypted \
                            connection and a valid certificate, and `?sslmode=disable` for neither";

/// Checks a server's URL without connecting.
///
/// # Errors
/// What is wrong with it. The text does not repeat the URL, which may have a password.
pub fn check_url(url: &str) -> Result<(), String> {
    parse_url(url).map(drop)
}

fn parse_url(url: &str) -> Result<Config, String> {
    let mut config: Config = url.parse().map_err(|error| with_cause(&error))?;
    match config.get_ssl_mode() {
        SslMode::Prefer if url.contains("sslmode=") => return Err("`sslmode=prefer` protects nothing".to_owned()),
        // The library's default would try encryption, and then fail with a server whose certificate nobody can check.
        SslMode::Prefer => drop(config.ssl_mode(SslMode::Disable)),
        _ => {}
    }
    Ok(config)
}

impl Postgres {
    /// Reads the URL. Nothing is connected yet.
    pub(super) fn new(url: &str, schema: &'static str, tls: ClientConfig) -> anyhow::Result<Self> {
        let mut config = parse_url(url).map_err(|why| anyhow!("DATABASE_URL: {why}; expected {URL_FORM}"))?;
        config
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_user_timeout(SILENCE_MAX)
            .keepalives_idle(KEEPALIVE)
            .keepalives_interval(KEEPALIVE)
            .application_name(schema);
        Ok(Self {
            config: Arc::new(config),
            tls: MakeRustlsConnect::new(tls),
            schema,
            places: Arc::new(Semaphore::new(CONNECTIONS)),
            idle: Arc::default(),
        })
    }

    /// Brings the tables up to date.
    pub(super) fn migrate(&self, tables: Migrations) -> Result<(), MigrationError> {
        let mut connection = self.connect()?;
        // Some distributed databases have no advisory locks. There, one of two programs that start together fails and tries again.
        let probe = connection
            .traffic
            .wait(connection.client.batch_execute("SELECT pg_try_advisory_xact_lock(0)"));
        let lock = probe
            .map(|()| format!("SELECT pg_advisory_xact_lock({MIGRATION_LOCK});"))
            .unwrap_or_default();
        let mut open = connection.begin(Access::Write);
        // A step may take long, and another program may start at the same time.
        let settings = format!(
            "SET LOCAL statement_timeout TO 0; {lock} CREATE SCHEMA IF NOT EXISTS {}",
            self.schema
        );
        open.wait(open.client.batch_execute(&settings))?;
        tables.run(&mut open)?;
        open.end("COMMIT")?;
        Ok(())
    }

    /// Runs a call on a thread of its own.
    pub(super) async fn start(&self, call: Box<dyn Call>, access: Access) {
        let server = self.clone();
        block(&self.places, move || server.run(call, access)).await;
    }

    fn run(&self, mut call: Box<dyn Call>, access: Access) {
        let begun = Instant::now();
        let ended = loop {
            match self.attempt(call.as_mut(), access) {
                Err(DbError::Conflict(_) | DbError::Unavailable(_)) if begun.elapsed() < GIVE_UP_AFTER => {
                    std::thread::sleep(RETRY_PAUSE);
                }
                ended => break ended,
            }
        };
        call.end(ended);
    }

    /// Runs the call in one transaction. An error means that the call must be retried, or that its outcome is unknown.
    fn attempt(&self, call: &mut dyn Call, access: Access) -> Result<(), DbError> {
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let mut connection = match idle.filter(|connection| !connection.client.is_closed()) {
            Some(connection) => connection,
            None => self.connect()?,
        };
        let failure = connection.attempt(call, access)?;
        self.idle
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(connection);
        match failure {
            Some(error @ (DbError::Conflict(_) | DbError::Unavailable(_))) => Err(error),
            _ => Ok(()),
        }
    }

    fn connect(&self) -> Result<Connection, DbError> {
        let connected = Handle::current().block_on(self.config.connect(self.tls.clone()));
        let (client, connection) = connected.map_err(|error| db_error(&error))?;
        let mut traffic = Traffic(Box::pin(connection.fuse()));
        let settings = format!(
            "SET search_path TO {}; SET statement_timeout TO {STATEMENT_TIMEOUT_MS}; \
             SET idle_in_transaction_session_timeout TO {STATEMENT_TIMEOUT_MS}",
            self.schema
        );
        traffic.wait(client.batch_execute(&settings))?;
        Ok(Connection {
            client,
            traffic,
            statements: HashMap::new(),
        })
    }
}

impl Connection {
    fn begin(&mut self, access: Access) -> Open<'_> {
        Open {
            client: &self.client,
            traffic: &mut self.traffic,
            statements: &mut self.statements,
            begin: Some(match access {
                Access::Read => "START TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY",
                Access::Write => "START TRANSACTION",
            }),
            unsent: Vec::new(),
            failure: None,
        }
    }

    /// Runs the call in one transaction. Returns the error of a statement that failed: then nothing was changed.
    fn attempt(&mut self, call: &mut dyn Call, access: Access) -> Result<Option<DbError>, DbError> {
        let mut open = self.begin(access);
        if call.run(&mut open) {
            open.end("COMMIT")?;
        } else {
            open.unsent.clear();
            open.end("ROLLBACK")?;
        }
        Ok(open.failure)
    }
}

/// An open transaction.
///
/// Its start, and statements whose results nobody needs, are pipelined with the next statement whose result is awaited.
struct Open<'a> {
    client: &'a Client,
    traffic: &'a mut Traffic,
    statements: &'a mut HashMap<String, Statement>,
    /// The statement that starts the transaction. `None` once it is sent.
    begin: Option<&'static str>,
    unsent: Vec<(Statement, Vec<Value>)>,
    /// The first error, even if the work ignored it: PostgreSQL refuses all further statements.
    failure: Option<DbError>,
}

impl Open<'_> {
    /// Sends the buffered statements, then the request of `answer`, and waits for all replies.
    fn wait<T>(&mut self, answer: impl Future<Output = Result<T, Error>>) -> Result<T, DbError> {
        let (client, begin, unsent) = (self.client, self.begin.take(), take(&mut self.unsent));
        let begun = async {
            match begin {
                Some(begin) => client.batch_execute(begin).await,
                None => Ok(()),
            }
        };
        let earlier = try_join_all(
            unsent
                .iter()
                .map(|(statement, values)| async move { client.execute(statement, &parameters(values)).await }),
        );
        // Each of them is sent when it is polled for the first time, so they arrive in this order.
        let all = async { try_join!(begun, earlier, answer).map(|(_, _, answer)| answer) };
        let answered = self.traffic.wait(all);
        self.seen(answered)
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

    /// Commits or rolls back, unless nothing was begun.
    fn end(&mut self, how: &str) -> Result<(), DbError> {
        if self.begin.is_some() && self.unsent.is_empty() {
            return Ok(());
        }
        self.wait(self.client.batch_execute(how))
    }
}

impl Transaction for Open<'_> {
    fn query(&mut self, sql: &str, values: &[Value]) -> Result<Vec<Row>, DbError> {
        let statement = self.prepare(sql)?;
        let rows = self.wait(self.client.query(&statement, &parameters(values)))?;
        let rows = rows.iter().map(row).collect();
        self.seen(rows)
    }

    fn execute(&mut self, sql: &str, values: &[Value]) -> Result<u64, DbError> {
        let statement = self.prepare(sql)?;
        self.wait(self.client.execute(&statement, &parameters(values)))
    }

    fn send(&mut self, sql: &str, values: &[Value]) -> Result<(), DbError> {
        let statement = self.prepare(sql)?;
        self.unsent.push((statement, values.to_vec()));
        if self.unsent.len() < UNSENT_MAX {
            return Ok(());
        }
        self.wait(ready(Ok(())))
    }

    fn skip_locked(&self) -> &'static str {
        "FOR UPDATE SKIP LOCKED"
    }

    fn for_update(&self) -> &'static str {
        "FOR UPDATE"
    }
}

fn parameters(values: &[Value]) -> Vec<&(dyn ToSql + Sync)> {
    values.iter().map(|value| value as &(dyn ToSql + Sync)).collect()
}

impl ToSql for Value {
    fn to_sql(&self, column: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        match self {
            Self::Null => Ok(IsNull::Yes),
            Self::Integer(value) if *column == Type::INT4 => i32::try_from(*value)?.to_sql(column, out),
            Self::Integer(value) if *column == Type::INT8 => value.to_sql(column, out),
            Self::Real(value) if *column == Type::FLOAT8 => value.to_sql(column, out),
            // PostgreSQL refuses NUL bytes in text, and responses of receivers may contain them.
            Self::Text(value) if *column == Type::TEXT => value.replace('\0', "\u{FFFD}").to_sql(column, out),
            other => Err(format!("{other:?} is no {column}").into()),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

fn row(found: &tokio_postgres::Row) -> Result<Row, DbError> {
    let unexpected = |error: Error| DbError::Unexpected(error.to_string());
    let value = |(index, column): (usize, &tokio_postgres::Column)| {
        Ok(match *column.type_() {
            Type::INT8 => found.try_get::<_, Option<i64>>(index).map_err(unexpected)?.into(),
            Type::INT4 => {
                let value = found.try_get::<_, Option<i32>>(index).map_err(unexpected)?;
                value.map(i64::from).into()
            }
            Type::FLOAT8 => found.try_get::<_, Option<f64>>(index).map_err(unexpected)?.into(),
            Type::TEXT => found.try_get::<_, Option<String>>(index).map_err(unexpected)?.into(),
            ref other => return Err(DbError::Unexpected(format!("{} is {other}", column.name()))),
        })
    };
    found
        .columns()
        .iter()
        .enumerate()
        .map(value)
        .collect::<Result<_, _>>()
        .map(Row)
}

fn with_cause(error: &Error) -> String {
    let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
    format!("{error}{cause}")
}

fn db_error(error: &Error) -> DbError {
    let text = with_cause(error);
    match error.code() {
        Some(code) => match *code {
            SqlState::UNIQUE_VIOLATION | SqlState::T_R_DEADLOCK_DETECTED | SqlState::T_R_SERIALIZATION_FAILURE => {
                DbError::Conflict(text)
            }
            // Classes 53, 57 and 58: out of resources, stopped by an operator, broken disk.
            _ if ["53", "57", "58"].iter().any(|class| code.code().starts_with(class)) => DbError::Unavailable(text),
            _ => DbError::Unexpected(text),
        },
        None if error.is_closed() || error.source().is_some_and(|cause| cause.is::<std::io::Error>()) => {
            DbError::Unavailable(text)
        }
        None => DbError::Unexpected(text),
    }
}
