//! All members. Calls go to the leader, which saves a hop, or else to any member that knows a leader.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{BoxFuture, join, join_all};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::connection::ResponseStream;
use crate::endpoint::Endpoint;
use crate::identity::Identity;
use crate::member::{Health, Member};
use crate::messages::{Call, WatchCreateRequest, WatchRequest, WatchResponse};
use crate::{Connection, Error, Security};

const STATUS_EVERY: Duration = Duration::from_millis(200);
const STATUS_TIMEOUT: Duration = Duration::from_millis(600);
const METRICS_EVERY: Duration = Duration::from_secs(10);
/// For a member that hides its status, the metrics also supply its size and whether it leads.
const METRICS_WITHOUT_STATUS_EVERY: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A client of a cluster. [`Cluster::follow`] must run beside its calls.
pub struct Cluster {
    members: Vec<Member>,
    pub(crate) identity: Arc<Identity>,
    health: watch::Sender<Vec<Health>>,
}

impl Cluster {
    /// A client of the members at these `host:port`, at least one. It connects nothing yet.
    #[must_use]
    pub fn new(addresses: Vec<String>, security: &Security) -> Self {
        let identity = Arc::new(Identity::new(addresses.len()));
        let endpoint = |(number, address)| Endpoint {
            number,
            address,
            security: security.clone(),
            identity: Arc::clone(&identity),
        };
        let members: Vec<_> = addresses.into_iter().enumerate().map(endpoint).map(Member::new).collect();
        let health = members.iter().map(|member| Health { url: member.url(), ..Health::default() }).collect();
        Self { members, identity, health: watch::Sender::new(health) }
    }

    /// Each member's health. Updates wait while the result is held.
    #[must_use]
    pub fn health(&self) -> watch::Ref<'_, Vec<Health>> {
        self.health.borrow()
    }

    /// Keeps the health up to date, for ever. `own_key` is any key that this user may read.
    pub async fn follow(&self, own_key: &Bytes) {
        self.follow_all(own_key).await;
    }

    /// Boxed, so that callers do not compile it again.
    fn follow_all<'a>(&'a self, own_key: &'a Bytes) -> BoxFuture<'a, ()> {
        let follow = move |member| join(self.follow_status(member, own_key), self.follow_metrics(member));
        Box::pin(async move {
            join_all((0..self.members.len()).map(follow)).await;
        })
    }

    /// Waits until one member's request for quota and clock has ended, successfully or not.
    pub async fn measured(&self) {
        let _ = self.health.subscribe().wait_for(|all| all.iter().any(|health| health.is_measured)).await;
    }

    async fn follow_status(&self, member: usize, own_key: &Bytes) {
        loop {
            let status = self.members[member].status(own_key, STATUS_TIMEOUT).await;
            self.health.send_modify(|all| {
                let health = &mut all[member];
                match status {
                    Ok(status) => {
                        (health.status, health.error) = (status, None);
                        if health.is_up() {
                            health.answered_at = Some(Instant::now());
                        }
                    }
                    Err(error) => {
                        if health.error.is_none() {
                            tracing::warn!(member = health.url, %error, "an etcd member is not responding");
                        }
                        health.error = Some(error);
                    }
                }
            });
            sleep(STATUS_EVERY).await;
        }
    }

    async fn follow_metrics(&self, member: usize) {
        let mut health = self.health.subscribe();
        while health.wait_for(|all| all[member].is_up()).await.is_ok() {
            let measured = self.members[member].measure().await;
            self.health.send_modify(|all| {
                let health = &mut all[member];
                match measured {
                    Some(metrics) => {
                        health.quota_bytes = metrics.quota_bytes;
                        health.clock = metrics.clock.or(health.clock);
                    }
                    None if health.is_measured => {}
                    None => tracing::warn!(
                        member = health.url,
                        "no response from its /metrics: its quota and clock are unknown"
                    ),
                }
                health.is_measured = true;
            });
            if self.members[member].hides_status() {
                self.members[member].list_alarms(CALL_TIMEOUT).await;
                sleep(METRICS_WITHOUT_STATUS_EVERY).await;
            } else {
                sleep(METRICS_EVERY).await;
            }
        }
    }

    /// Sends a request once.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn call<C: Call>(&self, request: &C) -> Result<C::Response, Error> {
        let member = best(&self.health());
        self.unless_down(member, self.members[member].call(request, CALL_TIMEOUT)).await
    }

    /// Begins a watch. It has a connection of its own, so that a slow reader holds up no other call.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn watch(&self, request: WatchCreateRequest) -> Result<Watch<'_>, Error> {
        let member = best(&self.health());
        let connection = self.unless_down(member, self.members[member].open()).await?;
        let responses = timeout(CALL_TIMEOUT, connection.stream(&WatchRequest { create_request: Some(request) })).await;
        let responses = responses.map_err(|late| Error::Lost(late.to_string()))??;
        Ok(Watch { cluster: self, member, responses, _connection: connection })
    }

    /// Gives up waiting for a member once it is down and another one is up.
    async fn unless_down<T>(&self, member: usize, call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        self.unless(|all| !all[member].is_up() && all.iter().any(Health::is_up), call).await
    }

    async fn unless<T>(
        &self,
        must_abort: impl FnMut(&Vec<Health>) -> bool,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut health = self.health.subscribe();
        tokio::select! {
            biased;
            response = call => response,
            _ = health.wait_for(must_abort) => Err(Error::Lost("the member is down".to_owned())),
        }
    }

    /// The id of the cluster that calls go to, once it is known.
    #[must_use]
    pub fn id(&self) -> Option<u64> {
        self.identity.ours()
    }
}

fn best(all: &[Health]) -> usize {
    (0..all.len()).max_by_key(|&member| rank(&all[member])).unwrap_or(0)
}

/// A leader that is cut off believes in its own term for a while, so the term counts first.
fn rank(health: &Health) -> impl Ord + use<> {
    (health.is_up(), health.error.is_none(), health.status.raft_term, health.is_leader())
}

/// A watch at one member.
pub struct Watch<'a> {
    cluster: &'a Cluster,
    member: usize,
    responses: ResponseStream,
    _connection: Connection,
}

impl Watch<'_> {
    /// The next response, however long that takes. Cancel-safe.
    ///
    /// # Errors
    /// The watch has ended, also because its member is down or another one leads. A connection may die unnoticed. A follower
    /// whose messages do not reach the leader looks healthy, but gets no more changes.
    pub async fn next(&mut self) -> Result<WatchResponse, Error> {
        let member = self.member;
        let is_behind = |all: &Vec<Health>| !all[member].is_up() || rank(&all[best(all)]) > rank(&all[member]);
        let (response, cluster) = self.cluster.unless(is_behind, self.responses.next()).await?;
        let checked = self.cluster.identity.check(cluster);
        checked.map_err(|rejection| Error::Lost(rejection.to_string()))?;
        Ok(response)
    }
}
