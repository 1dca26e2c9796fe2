//! Rows in a receiver's PostgreSQL table. `endpoint` parses the address.

mod endpoint;

use std::error::Error as _;
use std::future::poll_fn;
use std::io;
use std::pin::pin;

use futures_util::future::join3;
use http::StatusCode;
use outbound::{Outbound, Reply, SendError};
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt, Join, Take, join};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, Error};
use tokio_postgres_rustls::MakeRustlsConnect;

use self::endpoint::Endpoint;
use super::cache::{Cache, Key};
use super::failure::Failure;
use super::message::{ATTEMPT_TIMEOUT, Message, done};
use super::server::Transport;
use crate::model::destinations::configuration::Configuration;
use crate::store::receiver_table::{BEGIN_LIMITED, COMMIT, ReceiverTable};

/// Most connections that are kept. Each receiver has one, on which its messages are pipelined.
const CONNECTIONS_MAX: usize = 128;
/// Most bytes that are read from a connection before it is replaced. tokio-postgres would buffer a response of any size.
const RECEIVED_MAX_BYTES: u64 = 4 * 1024 * 1024;

type Stream = Join<Take<OwnedReadHalf>, OwnedWriteHalf>;

/// The connections to all receivers' databases. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Jdbc(Cache<Connection, CONNECTIONS_MAX>);

struct Connection {
    client: Client,
    allows_transactions: bool,
    /// Keeps the statements of one transaction together in the pipeline.
    queueing: Mutex<()>,
    /// Reads and writes the socket. Dropping it closes the connection.
    _driver: JoinSet<()>,
}

/// Validates the address.
pub(super) fn check(http: &Outbound, configuration: &Configuration) -> error::Result<()> {
    Endpoint::parse(&configuration.endpoint)?.check(http)
}

impl Jdbc {
    /// Inserts a row, unless an earlier attempt has done so.
    pub(super) async fn send(&self, http: &Outbound, message: &Message) -> Result<Reply, Failure> {
        let (begun, endpoint) = (Instant::now(), Endpoint::parse(&message.configuration.endpoint)?);
        let (deadline, limit_sec) = (begun + ATTEMPT_TIMEOUT, ATTEMPT_TIMEOUT.as_secs());
        let key = Key::new(message, &());
        let mut is_retry = false;
        loop {
            let password = message.configuration.password.as_deref();
            let connect = self.0.get_or_open(&key, Box::pin(Connection::open(http, &endpoint, password)));
            let silent = |_| Failure::Outage(format!("PostgreSQL did not respond within {limit_sec} s"));
            let connection = timeout_at(deadline, connect).await.map_err(silent)??;
            let failure = match timeout_at(deadline, connection.insert(&endpoint.table, message)).await {
                Ok(Ok(0)) => return Ok(done(StatusCode::OK, "the row already exists", begun.elapsed())),
                Ok(Ok(_)) => return Ok(done(StatusCode::CREATED, "row inserted", begun.elapsed())),
                Ok(Err(error)) => classify(&error, &endpoint.table),
                Err(_) => Failure::Timeout(format!("PostgreSQL did not finish within {limit_sec} s")),
            };
            if matches!(failure, Failure::Outage(_) | Failure::Timeout(_)) {
                self.0.remove(&key);
            }
            // The server may have closed the connection while it was idle. Repeating the insert is harmless.
            if is_retry || !matches!(failure, Failure::Outage(_)) {
                return Err(failure);
            }
            is_retry = true;
        }
    }
}

impl Connection {
    /// Connects, and tries a transaction. PgBouncer in statement mode responds to one by closing the connection.
    async fn open(http: &Outbound, endpoint: &Endpoint, password: Option<&str>) -> Result<Self, Failure> {
        let connection = Self::log_in(http, endpoint, password).await?;
        let tried = async {
            connection.client.batch_execute(BEGIN_LIMITED).await?;
            connection.client.batch_execute(COMMIT).await
        };
        match tried.await {
            Ok(()) => Ok(connection),
            Err(error) if error.code() == Some(&SqlState::PROTOCOL_VIOLATION) => {
                Ok(Self { allows_transactions: false, ..Self::log_in(http, endpoint, password).await? })
            }
            Err(error) => Err(Failure::Outage(describe(&error))),
        }
    }

    /// Connects and logs in. tokio-postgres limits the iterations of SCRAM, so customers' servers may use it too.
    async fn log_in(http: &Outbound, endpoint: &Endpoint, password: Option<&str>) -> Result<Self, Failure> {
        let (socket, mode) = connect(http, endpoint).await?;
        let (reader, writer) = socket.into_split();
        let stream: Stream = join(reader.take(RECEIVED_MAX_BYTES), writer);
        let mut config = Config::new();
        config.user(&endpoint.user).dbname(&endpoint.database);
        config.application_name("dronedispatch").ssl_mode(mode);
        if let Some(password) = password {
            config.password(password);
        }
        let mut tls = MakeRustlsConnect::new(ClientConfig::clone(http.tls()));
        let Ok(tls) = MakeTlsConnect::<Stream>::make_tls_connect(&mut tls, endpoint.server.name());
        let failed = |error: Error| Failure::Outage(describe(&error));
        let (client, mut connection) = config.connect_raw(stream, tls).await.map_err(failed)?;
        let mut driver = JoinSet::new();
        // Awaiting the connection instead would copy the server's notices into our log.
        driver.spawn(async move { while let Some(Ok(_)) = poll_fn(|cx| connection.poll_message(cx)).await {} });
        Ok(Self { client, allows_transactions: true, queueing: Mutex::default(), _driver: driver })
    }

    /// Returns the number of new rows. The statement is unnamed, so it also works behind a pooler.
    async fn insert(&self, table: &ReceiverTable, message: &Message) -> Result<u64, Error> {
        let created_at = message.created_at.to_string();
        let texts = [message.id.as_str(), &message.kind, &created_at, &message.body];
        let values = texts.each_ref().map(|text| (text as &(dyn ToSql + Sync), Type::TEXT));
        let (client, statement) = (&self.client, table.insert());
        let insert = client.execute_typed(&statement, &values);
        if !self.allows_transactions {
            return insert.await;
        }
        // The first poll queues all three in order. So they take one round trip, and a cancelled attempt leaves nothing open.
        let mut transaction = pin!(join3(client.batch_execute(BEGIN_LIMITED), insert, client.batch_execute(COMMIT)));
        let together = poll_fn(|cx| {
            let _queueing = self.queueing.lock();
            transaction.as_mut().poll(cx)
        });
        let (begun, inserted, committed) = together.await;
        let rows = begun.and(inserted)?;
        committed.map(|()| rows)
    }
}

async fn connect(http: &Outbound, endpoint: &Endpoint) -> Result<(TcpStream, SslMode), SendError> {
    let server = &endpoint.server;
    match endpoint.transport {
        Some(Transport::Plain) => return Ok((server.connect(http, Transport::Plain).await?, SslMode::Disable)),
        Some(Transport::Tls) => {}
        None => match server.connect(http, Transport::Plain).await {
            Err(SendError::Unusable(_)) => {}
            connected => return Ok((connected?, SslMode::Prefer)),
        },
    }
    Ok((server.connect(http, Transport::Tls).await?, SslMode::Require))
}

pub(super) fn requires_tls(configuration: &Configuration) -> bool {
    Endpoint::parse(&configuration.endpoint).is_ok_and(|endpoint| matches!(endpoint.transport, Some(Transport::Tls)))
}

/// Classifies the error of an insert by its [code](https://www.postgresql.org/docs/current/errcodes-appendix.html).
fn classify(error: &Error, table: &ReceiverTable) -> Failure {
    let why = describe(error);
    let Some(code) = error.code() else {
        return Failure::Outage(why);
    };
    match code.code().get(..2).unwrap_or_default() {
        _ if *code == SqlState::QUERY_CANCELED => Failure::Timeout(why),
        _ if *code == SqlState::INSUFFICIENT_PRIVILEGE => {
            Failure::Deferred(format!("{why}; the user needs the privileges INSERT and SELECT(webhook_id)"))
        }
        // The schema, the table, a column or the unique key is missing.
        "3F" | "42" => Failure::Deferred(format!("{why}; expected: {}", table.create())),
        // A deadlock or a lock timeout.
        "40" | "55" => Failure::Deferred(why),
        // The server is unreachable, read-only, full or shutting down.
        "08" | "25" | "53" | "57" | "58" => Failure::Outage(why),
        // Constraints, triggers and column types.
        _ => Failure::Rejected(why),
    }
}

/// Omits the details of a server's error, because they can quote the payload.
fn describe(error: &Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => format!("PostgreSQL: {} ({})", error.message(), error.code().code()),
        (None, Some(cause)) if is_about_certificate(cause) => {
            format!("PostgreSQL: {cause}; CA_FILE adds a private CA, and sslmode=disable turns TLS off")
        }
        (None, Some(cause)) => format!("PostgreSQL: {error}: {cause}"),
        (None, None) => format!("PostgreSQL: {error}"),
    }
}

fn is_about_certificate(cause: &(dyn std::error::Error + 'static)) -> bool {
    let inner = cause.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    matches!(inner.and_then(|inner| inner.downcast_ref()), Some(rustls::Error::InvalidCertificate(_)))
}
