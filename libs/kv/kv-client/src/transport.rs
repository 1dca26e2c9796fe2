//! HTTP exchanges with one of several kvfronts, and the meaning of their failures.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clock::backoff::Backoff;
use http_client::{Client, Credentials, Error, Method, Response, StatusCode, Url};
use kv_api::{ErrorBody, KEY_NOT_FOUND, REQUEST_ATTEMPT_HEADER, REQUEST_ID_HEADER, RequestName};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use trace::{Context, Kind, Span};

use crate::fronts::Fronts;
use crate::{KvError, Options, RESTORE_UNFINISHED, kvfront_client, probe};

mod slow;

/// A stream without data for this long counts as broken: the server sends a heartbeat every 10 s.
const STREAM_SILENCE: Duration = Duration::from_secs(25);

/// An exchange that makes progress may take this many request timeouts. By default, that is as long as kvfront works on a batch.
const TIMEOUTS_MAX: u32 = 5;

/// Longest part of an error response that is quoted in an error's text, in characters.
const MAX_DETAIL_CHARS: usize = 500;

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The path prefix of locks and elections.
const LOCK_ROUTES: &str = "/lock";
pub(crate) const INCR_ROUTE: &str = "/kv/incr";

/// No body.
pub(crate) const NONE: Option<&()> = None;

/// The effect of a request. It decides what a failure after sending means, and whether the request may be retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Changes nothing, so a failure leaves nothing unknown.
    Read,
    /// May change something. It is sent at most once, unless it has a request id.
    Write,
    /// A batch that may change something. Each operation has its own request id.
    NamedBatch {
        /// It has a lock or a counter.
        needs_kvfront: bool,
    },
}

/// The headers and the extra timeout of one attempt.
#[derive(Debug)]
struct Attempt {
    /// The request id of a single change.
    name: Option<RequestName>,
    /// The number of the attempt, from 1.
    number: u32,
    /// The trace that the call belongs to, if any.
    context: Context,
    /// How long the server may work or wait, beyond the time of an ordinary request.
    extra_time: Duration,
}

impl Attempt {
    fn first(name: Option<RequestName>, context: Context) -> Self {
        Self { name, number: 1, context, extra_time: Duration::ZERO }
    }
}

/// A response. Callers get only those with status 2xx or 404; neither is a failure of the exchange.
#[derive(Debug)]
pub(crate) struct BufferedResponse {
    pub(crate) status: StatusCode,
    pub(crate) body: Vec<u8>,
    /// A time before the attempt that got this response was sent.
    pub(crate) sent_at: Instant,
}

impl BufferedResponse {
    /// Whether this is a 404 for the path, which says nothing about a key.
    fn is_unknown_route(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
            && !serde_json::from_slice::<ErrorBody>(&self.body).is_ok_and(|body| body.detail == KEY_NOT_FOUND)
    }

    /// Parses the response of a route that never returns 404 if the server has it.
    pub(crate) fn parsed<A: DeserializeOwned>(&self, what: &str) -> Result<A, KvError> {
        if self.status == StatusCode::NOT_FOUND {
            return Err(missing_route(what));
        }
        serde_json::from_slice(&self.body).map_err(|error| KvError::decode(what, error))
    }
}

/// A failed attempt.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) error: KvError,
    /// The body of the error response; empty if none arrived.
    pub(crate) body: Vec<u8>,
}

impl From<KvError> for Failure {
    fn from(error: KvError) -> Self {
        Self { error, body: Vec::new() }
    }
}

#[derive(Debug)]
pub(crate) struct Transport {
    http: Client,
    /// The client for streaming responses, which have no overall time limit.
    streams: Client,
    /// The client for [`probe()`], which must reach any server.
    unchecked: Client,
    /// Whether a kvfront has ever responded. The URLs are right then, and a wrong peer is an outage.
    was_served: AtomicBool,
    pub(crate) fronts: Fronts,
    options: Options,
    /// Whether the next request must first check for an unfinished restore.
    pub(crate) checks_restore: AtomicBool,
}

impl Transport {
    /// `base_urls`: one or more `http://host:port`, separated by commas.
    pub(crate) fn new(base_urls: &str, options: Options, credentials: &Credentials) -> Result<Arc<Self>, KvError> {
        let bases = base_urls
            .split(',')
            .map(str::trim)
            .filter(|text| !text.is_empty())
            .map(check_base)
            .collect::<Result<Vec<_>, _>>()?;
        if bases.is_empty() {
            return Err(KvError::invalid(format!(
                "KV URL {base_urls:?} is empty; one or more http://host:port, separated by commas, are expected"
            )));
        }
        let limits = http_client::Options {
            max_idle_connections: options.max_idle_connections,
            ..http_client::Options::new(options.connect_timeout, options.request_timeout)
        };
        let endless = http_client::Options { timeout: STREAM_SILENCE, is_streaming: true, ..limits };
        let client = |limits| kvfront_client(bases.iter().map(String::as_str), credentials, limits);
        Ok(Arc::new(Self {
            http: client(limits),
            streams: client(endless),
            unchecked: Client::new(credentials, limits),
            was_served: AtomicBool::new(false),
            fronts: Fronts::new(bases),
            options,
            checks_restore: AtomicBool::new(false),
        }))
    }

    /// Sends a request for `path` (with query). Returns the parsed response for 2xx, or `None` for an absent key.
    pub(crate) async fn call<A: DeserializeOwned>(
        &self,
        effect: Effect,
        method: Method,
        path: &str,
        body: Option<&impl Serialize>,
    ) -> Result<Option<A>, KvError> {
        let body = body.map(serde_json::to_vec).transpose().map_err(|error| {
            KvError::invalid(format!("{}: the value is not JSON: {error}", call_name(&method, path)))
        })?;
        let response = self.exchange(effect, &method, path, body).await?;
        if response.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        serde_json::from_slice(&response.body)
            .map(Some)
            .map_err(|error| KvError::decode(&call_name(&method, path), error))
    }

    /// Sends a request and returns its response. The future is boxed, so that this code is compiled once, and not for each
    /// type of value in each program.
    fn exchange<'a>(
        &'a self,
        effect: Effect,
        method: &'a Method,
        path: &'a str,
        body: Option<Vec<u8>>,
    ) -> BoxFuture<'a, Result<BufferedResponse, KvError>> {
        Box::pin(async move {
            self.check_restore().await?;
            let name = match effect {
                Effect::Write => self.new_request_id(),
                Effect::Read | Effect::NamedBatch { .. } => None,
            };
            let mut span = call_span(method, path);
            let attempt = Attempt::first(name, span.context().clone());
            let what = call_name(method, path);
            let response = self.with_retries(effect, attempt, method, path, body, &what).await;
            response.inspect_err(|error| span.failed(error))
        })
    }

    /// A restore begins only in an empty KV, so one successful check is enough.
    async fn check_restore(&self) -> Result<(), KvError> {
        if !self.checks_restore.load(Ordering::Relaxed) {
            return Ok(());
        }
        let path = format!("/kv/{RESTORE_UNFINISHED}");
        let attempt = Attempt::first(None, Context::default());
        let what = call_name(&Method::GET, &path);
        let response = Box::pin(self.with_retries(Effect::Read, attempt, &Method::GET, &path, None, &what)).await?;
        if response.status != StatusCode::NOT_FOUND {
            let detail = "it holds only a part of a backup; run `dronedispatch restore` again to finish it".to_owned();
            return Err(KvError::Unavailable { detail });
        }
        self.checks_restore.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// A request id for a new change, if changes are retried.
    pub(crate) fn new_request_id(&self) -> Option<RequestName> {
        let now_ms = u64::try_from(clock::since_epoch().as_millis()).unwrap_or_default();
        (self.options.write_retries > 0).then(|| RequestName::new(now_ms, rand::random()))
    }

    async fn with_retries(
        &self,
        effect: Effect,
        mut attempt: Attempt,
        method: &Method,
        path: &str,
        body: Option<Vec<u8>>,
        what: &str,
    ) -> Result<BufferedResponse, KvError> {
        let started = Instant::now();
        // The request timeout limits the delays.
        let mut backoff = Backoff::new(self.options.retry_backoff, Duration::MAX);
        let retries = match effect {
            Effect::Read => self.options.read_retries,
            Effect::Write | Effect::NamedBatch { .. } => self.options.write_retries,
        };
        let mut unknown: Option<KvError> = None;
        let mut sent = attempt.number;
        loop {
            let sent_at = tokio::time::Instant::now();
            let error = match self.send_once(effect, &attempt, method, path, body.clone(), what).await {
                Err(Failure { error, .. }) if error.is_outage() => error,
                // The rejection does not say whether an earlier attempt with unknown outcome took effect.
                Err(Failure { error, .. }) => return Err(unknown.unwrap_or(error)),
                Ok(response) => return Ok(response),
            };
            // A busy key forgets a request id within milliseconds, and then the outcome cannot be determined.
            let is_urgent = error.is_outcome_unknown() && unknown.is_none() && self.fronts.has_failed_over(sent_at);
            let delay = backoff.next_delay();
            let wait = if is_urgent { Duration::ZERO } else { delay.mul_f64(rand::random_range(0.5..1.5)) };
            if sent > retries || started.elapsed() + wait >= self.options.request_timeout {
                // An unknown outcome stays unknown until an attempt succeeds.
                return Err(unknown.filter(|_| !error.is_outcome_unknown()).unwrap_or(error));
            }
            tracing::debug!(%error, wait_ms = wait.as_millis(), "sending again");
            if !is_urgent {
                tokio::time::sleep(wait).await;
            }
            if error.is_outcome_unknown() {
                unknown = Some(error);
                // Attempts that changed nothing do not count, or kvfront could no longer report a certain failure.
                attempt.number += 1;
            }
            sent += 1;
        }
    }

    /// Sends a request once. The next kvfront is tried only if no connection was made.
    async fn send_once(
        &self,
        effect: Effect,
        attempt: &Attempt,
        method: &Method,
        path: &str,
        body: Option<Vec<u8>>,
        what: &str,
    ) -> Result<BufferedResponse, Failure> {
        let body = body.map(bytes::Bytes::from);
        let mut unreachable = Vec::new();
        let longest = self.options.request_timeout.saturating_mul(TIMEOUTS_MAX);
        for (front, base) in self.fronts.in_order() {
            let mut request = self
                .http
                .request(method.clone(), format!("{base}{path}"))
                .timeout(longest.saturating_add(attempt.extra_time));
            if let Some(body) = &body {
                request = request.header(http_client::header::CONTENT_TYPE, "application/json").body(body.clone());
            }
            if let Some(name) = attempt.name {
                request = request.header(REQUEST_ID_HEADER, name.to_string());
            }
            if attempt.name.is_some() || matches!(effect, Effect::NamedBatch { .. }) {
                request = request.header(REQUEST_ATTEMPT_HEADER, attempt.number);
            }
            if attempt.context.span.is_some() {
                for (name, value) in attempt.context.headers() {
                    request = request.header(name, value);
                }
            }
            let sent_at = Instant::now();
            let sending = async {
                tokio::select! {
                    biased;
                    sent = request.send() => sent,
                    () = self.overdue(base, path, attempt.extra_time) => Err(Error::Timeout),
                }
            };
            let sent = if attempt.extra_time.is_zero() {
                self.fronts.waiting_for(front, sending).await
            } else {
                // Silence is expected here, and no reason to leave the kvfront.
                sending.await
            };
            if sent.as_ref().is_err_and(|error| !matches!(error, Error::Invalid(_))) {
                self.fronts.record_no_response(front);
            }
            match sent {
                Ok(response) => {
                    self.was_served.store(true, Ordering::Relaxed);
                    if response.status().is_success() && attempt.extra_time.is_zero() {
                        self.fronts.record_success(front, sent_at.elapsed());
                    }
                    let response = self.read(effect, response, sent_at, path, what).await;
                    if response.as_ref().is_err_and(|failure| failure.error.is_outage()) {
                        self.fronts.record_unavailable(front);
                    }
                    if response.as_ref().is_ok_and(BufferedResponse::is_unknown_route) {
                        let detail = format!(
                            "{}; is the URL {base} right, and is that kvfront up to date?",
                            unknown_route(what)
                        );
                        return Err(KvError::Rejected { status: 404, detail }.into());
                    }
                    return response;
                }
                Err(error @ Error::Connect(_)) => unreachable.push((base, error)),
                Err(Error::Invalid(reason)) => return Err(KvError::invalid(format!("{what}: {reason}")).into()),
                Err(error) => return Err(connection_error(effect, what, base, &error).into()),
            }
        }
        if let Some(error) = unreachable.iter().find_map(|(base, error)| self.wrong_url(effect, path, base, error)) {
            return Err(error.into());
        }
        let reasons: Vec<_> = unreachable.iter().map(|(base, reason)| format!("{base}: {reason}")).collect();
        let detail = format!("{what}: {}", reasons.join("; "));
        Err(KvError::Unreachable { detail }.into())
    }

    /// Probes each server. One that is silent for `limit` passes.
    pub(crate) async fn probe_all(&self, limit: Duration) -> Result<(), KvError> {
        for (_, base) in self.fronts.in_order() {
            if let Ok(probed) = timeout(limit, probe(&self.unchecked, base)).await {
                probed?;
            }
        }
        Ok(())
    }

    /// Locks, elections and counters report a URL that never led to a kvfront as a mistake, so that nobody waits there for ever.
    fn wrong_url(&self, effect: Effect, path: &str, base: &str, error: &Error) -> Option<KvError> {
        let coordinates =
            path.starts_with(LOCK_ROUTES) || path == INCR_ROUTE || effect == Effect::NamedBatch { needs_kvfront: true };
        (coordinates && error.is_wrong_peer() && !self.was_served.load(Ordering::Relaxed))
            .then(|| KvError::invalid(format!("KV URL {base:?}: {error}")))
    }

    /// Requests `path` from one kvfront after the other until one responds, and returns its index and its response as a stream.
    pub(crate) async fn stream(&self, path: &str) -> Result<(usize, Response), KvError> {
        self.check_restore().await?;
        let what = call_name(&Method::GET, path);
        let mut last = None;
        for (front, base) in self.fronts.in_order() {
            let sent_at = Instant::now();
            let opening = self.fronts.waiting_for(front, self.streams.get(format!("{base}{path}")).send());
            let opened = timeout(self.options.request_timeout, opening).await;
            let error = match opened.unwrap_or(Err(Error::Timeout)) {
                Ok(response) if response.status().is_success() => {
                    self.was_served.store(true, Ordering::Relaxed);
                    return Ok((front, response));
                }
                Ok(response) => match self.read(Effect::Read, response, sent_at, path, &what).await {
                    // This kvfront has too many watchers or is not ready; another one may be.
                    Err(Failure { error, .. }) if error.is_retryable() => error,
                    Err(Failure { error, .. }) => return Err(error),
                    Ok(_) => return Err(missing_route(&what)),
                },
                Err(error) => self
                    .wrong_url(Effect::Read, path, base, &error)
                    .unwrap_or_else(|| connection_error(Effect::Read, &what, base, &error)),
            };
            last = Some(error);
        }
        Err(last.unwrap_or_else(|| KvError::invalid("no kvfront is known")))
    }

    /// The largest response, or event of a stream, that the client reads.
    pub(crate) fn max_answer_bytes(&self) -> usize {
        self.options.max_answer_bytes
    }

    async fn read(
        &self,
        effect: Effect,
        mut response: Response,
        sent_at: Instant,
        path: &str,
        what: &str,
    ) -> Result<BufferedResponse, Failure> {
        let status = response.status();
        let limit = self.options.max_answer_bytes;
        let mut body = Vec::new();
        // This is an idle timeout: on a slow link, an overall one would cut off each retry at the same point.
        while body.len() <= limit {
            let chunk = timeout(self.options.request_timeout, response.chunk()).await;
            match chunk.unwrap_or(Err(Error::Timeout)) {
                Ok(Some(chunk)) => body.extend_from_slice(&chunk),
                Ok(None) => break,
                Err(error) => return Err(connection_error(effect, what, "while reading the response", &error).into()),
            }
        }
        if body.len() > limit {
            return Err(KvError::decode(what, format_args!("the response is longer than {limit} bytes")).into());
        }
        if status.is_success() || status == StatusCode::NOT_FOUND {
            return Ok(BufferedResponse { status, body, sent_at });
        }
        // Some proxies quote the URL in their error pages.
        let text = String::from_utf8_lossy(&body);
        let text = match path.split_once('?') {
            Some((_, query)) if !query.is_empty() => text.replace(query, "…"),
            _ => text.into_owned(),
        };
        let error = failure(effect, what, status, text.as_bytes());
        Err(Failure { error, body })
    }
}

/// The name of a call in errors, logs and traces. It leaves out the query, which may contain a lock's token.
pub(crate) fn call_name(method: &Method, path: &str) -> String {
    format!("{method} {}", without_query(path))
}

/// The error for a route that the server lacks, such as one behind a proxy that does not pass it.
pub(crate) fn missing_route(what: &str) -> KvError {
    KvError::Rejected { status: 404, detail: unknown_route(what) }
}

fn unknown_route(what: &str) -> String {
    format!("{what}: the server does not know this call")
}

fn without_query(path: &str) -> &str {
    path.split('?').next().unwrap_or_default()
}

/// The span of a call, including retries, if the caller is traced.
fn call_span(method: &Method, path: &str) -> Span {
    let span = trace::with_current(|scope| scope.span(Kind::Client, || format!("kv {method}")));
    let mut span = span.unwrap_or_else(|| Span::unrecorded(Context::default()));
    span.set_with("http.request.method", || method.to_string());
    span.set_with("url.path", || without_query(path).to_owned());
    span
}

fn check_base(text: &str) -> Result<String, KvError> {
    let bad = |reason: &str| KvError::invalid(format!("KV URL {text:?}: {reason}; http://host:port is expected"));
    if !text.is_empty() && !text.contains(":/") && Url::parse(text).ok().is_none_or(|url| !url.has_host()) {
        return Err(bad("its scheme is missing"));
    }
    let url = Url::parse(text).map_err(|error| bad(&error.to_string()))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(bad("its scheme is not http or https"));
    }
    if url.host_str().is_none_or(str::is_empty) {
        return Err(bad("it has no host"));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(bad("it has a query or fragment"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(bad("it has a user or password"));
    }
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

/// The connection failed when the request may already have been sent.
fn connection_error(effect: Effect, what: &str, context: &str, error: &Error) -> KvError {
    let detail = format!("{what} ({context}): {error}");
    match effect {
        Effect::Read => KvError::Unavailable { detail },
        Effect::Write | Effect::NamedBatch { .. } => KvError::Unknown { detail },
    }
}

/// The meaning of an error status. It applies to the single results of a batch too.
pub(crate) fn failure(effect: Effect, what: &str, status: StatusCode, body: &[u8]) -> KvError {
    let parsed: Option<ErrorBody> = serde_json::from_slice(body).ok();
    let reports_unknown = parsed.as_ref().and_then(|body| body.outcome.as_deref()) == Some("unknown");
    let text = parsed.map_or_else(|| String::from_utf8_lossy(body).into_owned(), |body| body.detail);
    let text: String = text.chars().take(MAX_DETAIL_CHARS).collect();
    let detail = format!("{what}: {} {text}", status.as_u16());
    match (status, effect) {
        (StatusCode::SERVICE_UNAVAILABLE, Effect::Write | Effect::NamedBatch { .. }) if reports_unknown => {
            KvError::Unknown { detail }
        }
        (StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS, _) => KvError::Unavailable { detail },
        _ if status.is_client_error() => KvError::Rejected { status: status.as_u16(), detail },
        // 500, 502, 504 and other statuses that kvfront never sends: something between client and kvfront failed.
        (_, Effect::Read) => KvError::Unavailable { detail },
        (_, Effect::Write | Effect::NamedBatch { .. }) => KvError::Unknown { detail },
    }
}
