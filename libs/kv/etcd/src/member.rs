//! One member: the connection to it, and what it says about itself.

use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use http_client::{Client, Credentials, Options};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::error::PERMISSION_DENIED;
use crate::messages::{Call, RangeRequest, StatusRequest, StatusResponse};
use crate::{Connection, Error, Security};

/// Long enough for a log-in: etcd checks passwords with a slow hash.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A wrong password must not keep etcd busy with that hash.
const LOGIN_PAUSE: Duration = Duration::from_secs(1);
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

/// Stands for the id of a leader that is not known.
const SOME_LEADER: u64 = u64::MAX;

/// What is known of a member.
#[derive(Debug, Clone, Default)]
pub struct Health {
    /// Its URL.
    pub url: String,
    /// Its last status.
    pub status: StatusResponse,
    /// When it last answered and had a leader.
    pub answered_at: Option<Instant>,
    /// Why it does not answer now.
    pub error: Option<Error>,
    /// The size at which its database raises `NOSPACE`.
    pub quota_bytes: Option<u64>,
    /// A reading of its clock, to the second, and when it was taken.
    pub clock: Option<(SystemTime, Instant)>,
    /// Whether the member was asked for its quota and clock at least once.
    pub is_measured: bool,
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
    /// The last refusal of our user, and its time.
    refusal: Mutex<Option<(Error, Instant)>>,
}

impl Member {
    pub(crate) fn new(address: String, security: Security) -> Self {
        Self {
            address,
            security,
            connection: Mutex::default(),
            refusal: Mutex::default(),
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
        if let Some((refusal, at)) = &*self.refusal.lock().await
            && at.elapsed() < LOGIN_PAUSE
        {
            return Err(refusal.clone());
        }
        let opened = timeout(
            CONNECT_TIMEOUT,
            Box::pin(Connection::open(&self.address, &self.security)),
        )
        .await;
        if let Ok(Err(refusal)) = &opened
            && refusal.is_lasting()
        {
            *self.refusal.lock().await = Some((refusal.clone(), Instant::now()));
        }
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

    /// Its status. Some releases show that only to the role `root`. A read of `own_key` then tells whether it has a leader.
    pub(crate) async fn status(&self, own_key: &Bytes, within: Duration) -> Result<StatusResponse, Error> {
        match self.call(&StatusRequest {}, within).await {
            Err(Error::Status {
                code: PERMISSION_DENIED,
                ..
            }) => {
                let header = self
                    .call(
                        &RangeRequest {
                            key: own_key.clone(),
                            ..RangeRequest::default()
                        },
                        within,
                    )
                    .await?
                    .header;
                Ok(StatusResponse {
                    leader: SOME_LEADER,
                    raft_term: header.unwrap_or_default().raft_term,
                    ..StatusResponse::default()
                })
            }
            status => status,
        }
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
