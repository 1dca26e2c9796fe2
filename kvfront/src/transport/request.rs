//! The one way to send a request to a node. [`super::route`] has its rules and their exceptions.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use http_client::leads_to;
use hyper::body::Body;
use register::duplicates::is_rejection_final;
use register::rollback::KnownCommits;
use register::timing::{Access, NodeTiming};
use register::{Epoch, HlcTime};
use tokio::time::{Instant, timeout};

use super::connection::{Connection, connected, read_body};
use super::endpoint::Endpoint;
use super::link::Timeouts;
use super::node::Node;
use super::post_error::PostError;
use super::rejection::{Cause, ErrorResponse};
use super::route::{Route, Rule};
use super::state::Event;

/// The most retries of a message after updating its node's ring document. One is enough unless the node is replaced meanwhile.
const RING_REPEATS_MAX: usize = 2;

#[derive(Debug)]
pub(super) struct Request<'a> {
    pub(super) route: Route,
    pub(super) query: Option<&'a str>,
    /// The ring document under which the body was made.
    pub(super) epoch: Epoch,
    pub(super) body: Bytes,
    pub(super) timeouts: Timeouts,
}

impl Request<'_> {
    pub(super) const fn new(route: Route, epoch: Epoch, body: Bytes, timeouts: Timeouts) -> Self {
        Self { route, query: None, epoch, body, timeouts }
    }

    /// The kind of response time that it is held to. `None` if its time says nothing about the node.
    pub(super) fn access(&self) -> Option<Access> {
        self.route.follows(Rule::Suspicion).then_some(self.timeouts.access)
    }
}

/// The content of a successful response.
pub(super) trait NodeResponse: Sized {
    fn read(headers: &HeaderMap, body: Bytes) -> Result<Self, PostError>;

    fn clock(&self) -> Option<HlcTime>;

    /// Compares the node's files with what was known at the request, if this body describes them.
    fn compare_files(&self, _: &Node, _at_send: &KnownCommits) {}
}

/// Implements [`NodeResponse`] for a plain postcard message with a field `clock`.
macro_rules! postcard_response {
    ($reply:ty) => {
        impl $crate::transport::request::NodeResponse for $reply {
            fn read(_: &http::HeaderMap, body: bytes::Bytes) -> Result<Self, $crate::transport::post_error::PostError> {
                Ok(postcard::from_bytes(&body)?)
            }

            fn clock(&self) -> Option<register::HlcTime> {
                Some(self.clock)
            }
        }
    };
}
pub(super) use postcard_response;

/// A response that has passed all rules.
pub(super) struct Received<R> {
    pub(super) reply: R,
    pub(super) headers: HeaderMap,
    /// The size of the body.
    pub(super) bytes: usize,
    pub(super) took: Duration,
}

impl Endpoint {
    /// Sends a request over the connection in `slot`, or over a new one. `member` is the ring's node at this URL, if there is one; the
    /// rules about its identity, its document and its files need it.
    pub(super) async fn request<R: NodeResponse>(
        &self,
        member: Option<&Node>,
        slot: &mut Option<Connection>,
        request: Request<'_>,
    ) -> Result<Received<R>, PostError> {
        let (route, sent_at, at_send) = (request.route, Instant::now(), self.state().commits);
        // Taken, so that a request that fails or is cancelled closes its connection.
        let mut connection = slot.take();
        let result = async {
            if route.follows(Rule::Rollback) && at_send.rolled_back().is_some() {
                return Err(PostError::RolledBack { is_sent: false });
            }
            let (head, body) = self.post(member, &mut connection, &request).await?.into_parts();
            let (headers, bytes, took) = (head.headers, body.len(), sent_at.elapsed());
            let reply = R::read(&headers, body)?;
            if let Some(clock) = reply.clock().filter(|_| route.follows(Rule::Clock)) {
                self.clocks.observe(clock)?;
            }
            // Only the identified node's files say anything about the member.
            if let Some(node) = member.filter(|_| route.follows(Rule::Identity)) {
                reply.compare_files(node, &at_send);
                if route.follows(Rule::Rollback) {
                    node.check_commit(&at_send, &headers)?;
                }
            }
            Ok(Received { reply, headers, bytes, took })
        }
        .await;
        match (&result, member) {
            (Ok(_) | Err(PostError::Outdated { .. }), _) => *slot = connection,
            (Err(error), Some(node)) => node.record_failure(route, request.timeouts.access, error),
            (Err(_), None) => {}
        }
        result
    }

    /// Returns a 200. Repeating a request after the node has rejected its ring is not sending twice, because the node did nothing.
    async fn post(
        &self,
        member: Option<&Node>,
        slot: &mut Option<Connection>,
        request: &Request<'_>,
    ) -> Result<Response<Bytes>, PostError> {
        let under = |rule| member.filter(|_| request.route.follows(rule));
        let addressee = match under(Rule::Identity) {
            Some(node) => node.addressee().await?,
            None => None,
        };
        if let Some(node) = under(Rule::Document) {
            node.check_name().await?;
        }
        // If so, any other document is a newer one.
        let has_had_ring = member.is_some_and(|node| node.has_voted_under(request.epoch));
        let (mut repeats, mut is_final) = (0, true);
        loop {
            let response = self.post_connected(slot, addressee.as_ref(), request).await;
            let response = response.map_err(|error| error.final_if(is_final))?;
            if request.route.follows(Rule::Clock) {
                // After a sleep, the node's clock would look too far ahead.
                self.clocks.until_verdict().await;
            }
            if response.status() == StatusCode::OK {
                return Ok(response);
            }
            let rejection = ErrorResponse::of(&response);
            if rejection.cause() != Some(Cause::Ring) || repeats == RING_REPEATS_MAX {
                return Err(PostError::from(rejection).final_if(is_final));
            }
            repeats += 1;
            is_final &= is_rejection_final(has_had_ring, rejection.duplicate);
            let node = under(Rule::Document).ok_or(PostError::Outdated { is_final })?;
            let reconciled = node.reconcile(request.epoch, &rejection.detail).await;
            reconciled.map_err(|error| error.final_if(is_final))?;
        }
    }

    /// A kept-alive connection that turns out to be closed before anything was written is replaced once: that is not sending twice.
    async fn post_connected(
        &self,
        slot: &mut Option<Connection>,
        addressee: Option<&HeaderValue>,
        request: &Request<'_>,
    ) -> Result<Response<Bytes>, PostError> {
        // A power cut closes no connection. Each idle one would lose a request, long after the node has returned.
        slot.take_if(|connection| self.state().lost_request_at > Some(connection.responded_at));
        let (kept_alive, sent_at) = (slot.is_some(), Instant::now());
        let result = match self.post_once(slot, addressee, request).await {
            Err(error) if kept_alive && !error.may_take_effect() => {
                *slot = None;
                self.post_once(slot, addressee, request).await
            }
            result => result,
        };
        if matches!(result, Err(PostError::Sent(_) | PostError::TimedOut(_))) {
            self.apply(Event::RequestLost(sent_at));
        }
        result
    }

    async fn post_once(
        &self,
        slot: &mut Option<Connection>,
        addressee: Option<&HeaderValue>,
        request: &Request<'_>,
    ) -> Result<Response<Bytes>, PostError> {
        if slot.is_none()
            && let Some((until, reason)) = self.state().down_until.clone()
            && Instant::now() < until
        {
            return Err(PostError::unsent(reason));
        }
        let (authority, access, timeouts) = (&self.backend.authority, request.access(), request.timeouts);
        let connecting = std::pin::pin!(connected(slot, authority, &self.credentials));
        let connection = self.suspect_if_overdue(access.and(Some(Access::Read)), Duration::ZERO, connecting).await;
        let connection = connection.inspect_err(|error| {
            self.apply(Event::ConnectFailed(error.to_string()));
        })?;
        // A node that needs an identity cannot prove that it is ours, so only DNS can.
        if request.route == Route::Assign && !Box::pin(leads_to(authority, connection.addr)).await {
            let addr = connection.addr;
            let reason = format!("DNS no longer leads to {addr}, and the node there has no identity");
            return Err(PostError::rejected(reason));
        }
        let with_query = request.query.map(|query| format!("{}?{query}", request.route.path()));
        let path = with_query.as_deref().unwrap_or(request.route.path());
        let (sent_at, sent_bytes) = (Instant::now(), request.body.len());
        let upload = Duration::from_millis(NodeTiming::upload_ms(sent_bytes as u64));
        let head = std::pin::pin!(timeout(
            timeouts.lost_after + upload,
            connection.send(authority, addressee, path, request.body.clone())
        ));
        let head = self.suspect_if_overdue(access, upload, head).await;
        let head = head.map_err(|_| PostError::TimedOut(timeouts.lost_after + upload))??;
        self.measure(|link| link.record_head(head.body().size_hint().lower()));
        let on_progress = |received, elapsed| self.measure(|link| link.record_progress(received, elapsed));
        let response = read_body(head, timeouts.lost_after, timeouts.body, on_progress).await?;
        self.measure(|link| link.record_transfer(access, sent_bytes, response.body().len(), sent_at.elapsed()));
        Ok(response)
    }

    /// Waits for a step of a request, and suspects the node if that takes far longer than usual.
    async fn suspect_if_overdue<T>(
        &self,
        access: Option<Access>,
        upload: Duration,
        mut step: impl Future<Output = T> + Unpin,
    ) -> T {
        if let Some(access) = access {
            let limit = self.state().link.overdue_after(access, upload);
            if let Ok(result) = timeout(limit, &mut step).await {
                return result;
            }
            self.apply(Event::Overdue(access, &format!("no answer for {} ms", limit.as_millis())));
        }
        step.await
    }
}

impl Node {
    /// See [`Endpoint::request`].
    pub(super) fn request<R: NodeResponse>(
        &self,
        slot: &mut Option<Connection>,
        request: Request<'_>,
    ) -> impl Future<Output = Result<Received<R>, PostError>> {
        self.endpoint.request(Some(self), slot, request)
    }

    /// Draws all consequences of a failed request.
    pub(super) fn record_failure(&self, route: Route, access: Access, error: &PostError) {
        match error {
            // These do not show that the node is down.
            PostError::TooLarge { .. } | PostError::Outdated { .. } | PostError::RolledBack { .. } => return,
            PostError::Skew(skew) => self.record_clock_skew(skew.ahead_ms.cast_signed()),
            PostError::Status { response, .. } => match (response.cause(), response.sender_ahead_ms()) {
                (Some(Cause::Identity), _) => self.own.recheck.notify_one(),
                // Without a lead, it has rejected a ballot that is ahead of our own clock, as any is before that was confirmed.
                (Some(Cause::Clock), Some(ahead_ms)) => self.record_clock_skew(-ahead_ms),
                _ => {}
            },
            _ => {}
        }
        self.metrics.node_error(&self.backend().name, route.name());
        let is_harmless = error.is_rejection() && route.follows(Rule::HarmlessRejection);
        if is_harmless || !route.follows(Rule::Suspicion) {
            return tracing::debug!(node = %self.backend(), call = route.name(), %error, "a request to the node failed");
        }
        let reason = match error {
            // A proxy may fail one route alone.
            PostError::Status { .. } | PostError::Undecodable(_) if !error.is_rejection() => {
                format!("{error} ({})", route.path())
            }
            _ => error.to_string(),
        };
        self.apply(match error {
            PostError::TimedOut(_) => Event::TimedOut(access, &reason),
            _ => Event::Failed(&reason),
        });
    }

    /// The node's clock is ahead by `ahead_ms` (negative: behind).
    fn record_clock_skew(&self, ahead_ms: i64) {
        self.metrics.clock_rejection(&self.backend().name);
        self.apply(Event::Skewed(ahead_ms));
    }
}
