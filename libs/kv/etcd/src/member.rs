//! One member: its connection and its status.

use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::endpoint::Endpoint;
use crate::error::PERMISSION_DENIED;
use crate::messages::{AlarmRequest, Call, RangeRequest, StatusRequest, StatusResponse};
use crate::pages::{self, Metrics};
use crate::session::Session;
use crate::{Connection, Error};

/// Stands for the id of a leader that is not known.
const SOME_LEADER: u64 = u64::MAX;

/// A member's last known health.
#[derive(Debug, Clone, Default)]
pub struct Health {
    /// Its URL.
    pub url: String,
    /// Its last status.
    pub status: StatusResponse,
    /// When it last responded and had a leader.
    pub answered_at: Option<Instant>,
    /// The error, while it does not respond.
    pub error: Option<Error>,
    /// The size at which its database raises `NOSPACE`.
    pub quota_bytes: Option<u64>,
    /// A reading of its clock, to the second, and when it was taken.
    pub clock: Option<(SystemTime, Instant)>,
    /// Whether its quota and clock were requested at least once.
    pub is_measured: bool,
}

impl Health {
    /// Whether it responds, votes and has a leader.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.error.is_none() && self.status.leader != 0 && !self.status.is_learner
    }

    /// Whether it is the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.is_up() && self.status.header.as_ref().is_some_and(|header| header.member_id == self.status.leader)
    }

    /// The cluster's alarms that it knows, such as `NOSPACE`.
    pub fn alarms(&self) -> impl Iterator<Item = &str> {
        self.status.errors.iter().filter_map(|error| error.split_once("alarm:")?.1.split_whitespace().next())
    }
}

/// A substitute for the status of a member that shows it only to the role `root`.
#[derive(Default)]
struct Substitute {
    is_needed: bool,
    metrics: Metrics,
    alarms: Vec<String>,
}

pub(crate) struct Member {
    session: Session,
    substitute: Mutex<Substitute>,
}

impl Member {
    pub(crate) fn new(endpoint: Endpoint) -> Self {
        Self { session: Session::new(endpoint), substitute: Mutex::default() }
    }

    pub(crate) fn url(&self) -> String {
        let Endpoint { address, security, .. } = &self.session.endpoint;
        format!("{}://{address}", if security.tls.is_some() { "https" } else { "http" })
    }

    /// Opens a further connection, without a log-in of its own.
    pub(crate) async fn open(&self) -> Result<Connection, Error> {
        self.session.extra_connection().await
    }

    /// Calls it over the shared connection.
    pub(crate) async fn call<C: Call>(&self, request: &C, within: Duration) -> Result<C::Response, Error> {
        let connection = self.session.connection().await?;
        let endpoint = &self.session.endpoint;
        let checked = async {
            // Another cluster may have become ours since the connection was made, and a proxy may lead elsewhere at any time.
            endpoint.check_connection(&connection)?;
            let (response, cluster) = connection.call_with_id(request).await?;
            endpoint.check_response(cluster)?;
            Ok(response)
        };
        let late = |_| Err(Error::Lost(format!("{} did not respond within {within:?}", endpoint.address)));
        let response = timeout(within, checked).await.unwrap_or_else(late);
        if let Err(error) = &response
            && error.needs_new_connection()
        {
            self.session.discard(&connection, error);
        }
        response
    }

    /// Its status. Some releases show that only to the role `root`. A read of `own_key` then shows whether it has a leader, and the rest
    /// comes from [`Self::measure`] and [`Self::list_alarms`].
    pub(crate) async fn status(&self, own_key: &Bytes, within: Duration) -> Result<StatusResponse, Error> {
        let status = self.call(&StatusRequest {}, within).await;
        if !is_denied(&status) {
            self.substitute.lock().is_needed &= status.is_err();
            return status;
        }
        let read = RangeRequest { key: own_key.clone(), ..RangeRequest::default() };
        let header = self.call(&read, within).await?.header.unwrap_or_default();
        let substitute = &mut *self.substitute.lock();
        substitute.is_needed = true;
        let Substitute { metrics, alarms, .. } = substitute;
        Ok(StatusResponse {
            version: metrics.version.clone(),
            db_size: metrics.db_bytes.unwrap_or(0).cast_signed(),
            leader: if metrics.is_leader { header.member_id } else { SOME_LEADER },
            raft_term: header.raft_term,
            errors: alarms.iter().map(|alarm| format!("alarm:{alarm}")).collect(),
            is_learner: false,
            header: Some(header),
        })
    }

    /// Whether it denied the last request for its status.
    pub(crate) fn hides_status(&self) -> bool {
        self.substitute.lock().is_needed
    }

    /// Reads its metrics. Only they have its clock, and its quota before etcd 3.6.
    pub(crate) async fn measure(&self) -> Option<Metrics> {
        let metrics = pages::metrics(&self.url(), &self.session.endpoint.security).await?;
        self.substitute.lock().metrics = metrics.clone();
        Some(metrics)
    }

    /// Renews the alarms for a status that is hidden. After a failure the last ones stay.
    pub(crate) async fn list_alarms(&self, within: Duration) {
        let listed = self.call(&AlarmRequest {}, within).await;
        let alarms = if is_denied(&listed) {
            pages::alarms(&self.url(), &self.session.endpoint.security).await
        } else {
            let listed = listed.ok().map(|listed| listed.alarms.into_iter());
            listed.map(|alarms| alarms.map(|alarm| alarm.name().to_owned()).collect())
        };
        if let Some(alarms) = alarms {
            self.substitute.lock().alarms = alarms;
        }
    }
}

fn is_denied<T>(response: &Result<T, Error>) -> bool {
    matches!(response, Err(Error::Status { code, .. }) if *code == PERMISSION_DENIED)
}
