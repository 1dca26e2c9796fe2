//! Opens connections, directly or through a pooler such as PgBouncer.
//!
//! A pooler in transaction mode lends a session of the server for one transaction, and then to any other client. So nothing is
//! ever set for a session by a statement. The settings are sent as startup options instead. A pooler rejects or drops them,
//! which is how it is recognised; behind one, each transaction makes its own settings.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt;
use rustls::ClientConfig;
use tokio::runtime::Handle;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::{Config, Error};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::charset::Charset;
use super::connection::{Connection, Session, Traffic};
use super::errors::{db_error, has_class};
use super::url::ServerUrl;
use crate::call::Access;
use crate::error::DbError;

/// The timeout of a TCP connect to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for connecting and logging in, over all addresses.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The server ends a statement that takes longer, and a transaction that is idle for longer.
const STATEMENT_TIMEOUT_MS: u64 = 10_000;
/// How long data may stay unacknowledged before the connection counts as broken.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// The TCP keepalive interval.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// A setting without effect. It is set only in a session that received our startup options.
const DIRECT: &str = "dronedispatch.direct";
/// The classes of SQLSTATE with which startup options are rejected: protocol violation, feature not supported, syntax error.
const OPTIONS_REJECTED: [&str; 3] = ["08", "0A", "42"];
/// The first half of the ids of our advisory locks: "DDJB", the application id of our SQLite files.
pub(super) const LOCK_CLASS: i32 = 0x4444_4A42;

/// How to reach a server.
pub(super) struct Connector {
    pub(super) schema: &'static str,
    config: Config,
    tls: MakeRustlsConnect,
    /// Set once the startup options were rejected, so that they are not offered again.
    rejects_options: AtomicBool,
    /// Some distributed databases have none.
    pub(super) has_advisory_locks: AtomicBool,
    /// Set at start if the database has a single-byte encoding.
    pub(super) charset: OnceLock<Arc<Charset>>,
}

impl Connector {
    pub(super) fn new(url: ServerUrl, schema: &'static str, mut tls: ClientConfig) -> Self {
        let ServerUrl { mut config, authority } = url;
        if let Some(authority) = authority {
            authority.apply_to(&mut tls);
        }
        if config.get_options().is_some_and(|options| options.contains("search_path")) {
            tracing::warn!(
                "the search_path in the database's URL has no effect: the tables are in the schema {schema}"
            );
        }
        config
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_user_timeout(SILENCE_MAX)
            .keepalives_idle(KEEPALIVE)
            .keepalives_interval(KEEPALIVE)
            .application_name(schema);
        Self {
            schema,
            config,
            tls: MakeRustlsConnect::new(tls),
            rejects_options: AtomicBool::new(false),
            has_advisory_locks: AtomicBool::new(false),
            charset: OnceLock::new(),
        }
    }

    /// The arguments of the advisory lock on results. Services that share a database have different ones.
    pub(super) fn results_lock_id(&self) -> String {
        let hash = |sum: u16, byte: u8| sum.wrapping_mul(31).wrapping_add(byte.into());
        format!("{LOCK_CLASS}, {}", self.schema.bytes().fold(0, hash))
    }

    /// Opens a connection. Call it only on a blocking thread.
    pub(super) fn connect(&self, access: Access) -> Result<Connection, DbError> {
        let mut config = self.config.clone();
        let has_choice = config.get_hosts().len().max(config.get_hostaddrs().len()) > 1;
        // Reads also avoid a standby, whose rows may be stale, unless there is no other server.
        if has_choice || matches!(access, Access::Write | Access::Record) {
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        }
        let login =
            Handle::current().block_on(async { tokio::time::timeout(LOGIN_TIMEOUT, self.log_in(config)).await });
        let mut traffic = login
            .map_err(|_| DbError::Unavailable(format!("the login took longer than {LOGIN_TIMEOUT:?}")))?
            .map_err(|error| db_error(&error))?;
        let is_direct = traffic.ask(&format!("SELECT current_setting('{DIRECT}', true) = 'on'"))?;
        let set_local = |(name, value): (&str, String)| format!("; SET LOCAL {name} TO {value}");
        let session = Session {
            charset: self.charset.get().cloned(),
            local_settings: (!is_direct).then(|| self.settings().into_iter().map(set_local).collect()),
            results_lock_id: self.has_advisory_locks.load(Ordering::Relaxed).then(|| self.results_lock_id()),
        };
        Ok(Connection::new(traffic, session))
    }

    fn settings(&self) -> [(&'static str, String); 3] {
        [
            ("search_path", self.schema.to_owned()),
            ("statement_timeout", STATEMENT_TIMEOUT_MS.to_string()),
            ("idle_in_transaction_session_timeout", STATEMENT_TIMEOUT_MS.to_string()),
        ]
    }

    async fn log_in(&self, config: Config) -> Result<Traffic, Error> {
        if !self.rejects_options.load(Ordering::Relaxed) {
            let mut options = config.get_options().unwrap_or_default().to_owned();
            for (name, value) in self.settings().into_iter().chain([(DIRECT, "on".to_owned())]) {
                options += &format!(" -c {name}={value}");
            }
            match self.open(config.clone().options(options.trim_start())).await {
                Err(error) if OPTIONS_REJECTED.iter().any(|class| has_class(&error, class)) => {}
                opened => return opened,
            }
        }
        let traffic = self.open(&config).await?;
        self.rejects_options.store(true, Ordering::Relaxed);
        Ok(traffic)
    }

    async fn open(&self, config: &Config) -> Result<Traffic, Error> {
        let (client, io) = config.connect(self.tls.clone()).await?;
        Ok(Traffic::new(client, Box::pin(io.fuse())))
    }
}
