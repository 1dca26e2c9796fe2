//! One member: the connection to it, and what it says about itself.

use std::time::{Duration, Instant, SystemTime};

use http_client::{Client, Credentials, Options};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::messages::{Call, StatusResponse};
use crate::{Connection, Error, Security};

/// Long enough for a log-in: etcd checks passwords with a slow hash.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

/// What is known of a member.
#[derive(Debug, Clone, Default)]
pub struct Health {
    /// Its URL.
    pub url: String,
    /// Its last status.
    pub status: StatusResponse,
    /// When that came.
    pub answered_at: Option<Instant>,
    /// Why it does not answer now.
    pub error: Option<Error>,
    /// The size at which its database raises `NOSPACE`.
    pub quota_bytes: Option<u64>,
    /// A reading of its clock, to the second, and when it was taken.
    pub clock: Option<(SystemTime, Instant)>,
}

impl Health {
    /// Whether it answers, votes and has a leader.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.error.is_none() && self.status.leader != 0 && !self.status.is_learner
    }

    /// Whether it is the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.is_up()
            && self
                .status
                .header
                .as_ref()
                .is_some_and(|header| header.member_id == self.status.leader)
    }

    /// The cluster's alarms that it knows, such as `NOSPACE`.
    pub fn alarms(&self) -> impl Iterator<Item = &str> {
        self.status
            .errors
            .iter()
            .filter_map(|error| error.split_once("alarm:")?.1.split_whitespace().next())
    }
}

pub(crate) struct Member {
    address: String,
    security: Security,
    connection: Mutex<Option<Connection>>,
}

impl Member {
    pub(crate) fn new(address: String, security: Security) -> Self {
        Self {
            address,
            security,
            connection: Mutex::default(),
        }
    }

    pub(crate) fn url(&self) -> String {
        format!(
            "{}://{}",
            if self.security.tls.is_some() { "https" } else { "http" },
            self.address
        )
    }

    /// Opens a further connection.
    pub(crate) async fn open(&self) -> Result<Connection, Error> {
        let opened = timeout(
            CONNECT_TIMEOUT,
            Box::pin(Connection::open(&self.address, &self.security)),
        )
        .await;
        opened.unwrap_or_else(|_| {
            Err(Error::Unreachable(format!(
                "{}: no connection within {CONNECT_TIMEOUT:?}",
                self.address
            )))
        })
    }

    /// Calls it over the shared connection.
    pub(crate) async fn call<C: Call>(&self, request: &C, within: Duration) -> Result<C::Response, Error> {
        let connection = match &mut *self.connection.lock().await {
            Some(connection) => connection.clone(),
            none => none.insert(self.open().await?).clone(),
        };
        let late = |_| Err(Error::Lost(format!("{} was silent for {within:?}", self.address)));
        let answer = timeout(within, connection.call(request)).await.unwrap_or_else(late);
        if answer.as_ref().is_err_and(Error::needs_new_connection)
            && let Ok(mut shared) = self.connection.try_lock()
        {
            shared.take_if(|shared| shared.is_same(&connection));
        }
        answer
    }

    /// Its quota and its clock. Only its metrics page has them: the status has no clock, and no quota before etcd 3.6.
    pub(crate) async fn quota_and_clock(&self) -> Option<(Option<u64>, (SystemTime, Instant))> {
        let credentials = Credentials {
            authorization: None,
            tls: self.security.tls.clone().unwrap_or_default(),
        };
        let client = Client::new(
            &credentials,
            Options {
                is_foreign: true,
                ..Options::new(METRICS_TIMEOUT, METRICS_TIMEOUT)
            },
        );
        let asked_at = Instant::now();
        let answer = client.get(format!("{}/metrics", self.url())).send().await.ok()?;
        // A late answer says nothing about the clock.
        let date = answer
            .headers()
            .get(http::header::DATE)
            .filter(|_| asked_at.elapsed() < Duration::from_secs(1))?;
        let time = httpdate::parse_http_date(date.to_str().ok()?).ok()?;
        let text = String::from_utf8(answer.bytes().await.ok()?).ok()?;
        let quota = text.lines().find_map(|line| {
            line.strip_prefix("etcd_server_quota_backend_bytes ")?
                .parse::<f64>()
                .ok()
        });
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a positive number of bytes"
        )]
        let quota = quota.filter(|bytes| *bytes > 0.0).map(|bytes| bytes as u64);
        Some((quota, (time, asked_at)))
    }
}
