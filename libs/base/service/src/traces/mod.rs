//! Trace settings, and the export of finished spans to an OpenTelemetry collector.
//!
//! Without `OTEL_EXPORTER_OTLP_ENDPOINT`, nothing is recorded and nothing runs. With it, spans go into a queue of
//! [`QUEUE_MAX`]. A loop sends them in batches of at most [`BATCH_MAX`], at most a second after the first one arrived.
//! No service ever waits for this: a span that does not fit into the queue, or that the collector refuses, is dropped
//! and counted (`trace_spans_dropped_total`).
//!
//! The protocol is OTLP/HTTP with JSON (OpenTelemetry Protocol 1.x), see [`encode`].

mod encode;

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use clock::backoff::Backoff;
use http_client::{Client, Options, StatusCode, Url, header};
use prometheus_client::metrics::counter::Counter;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::time::{Instant, timeout, timeout_at};
pub use trace::Tracer;
use trace::{Sink, SpanData};

use crate::metrics::Metrics;
use crate::settings::SettingError;
pub use crate::settings::Share;
use crate::tasks::{Heartbeat, Tasks};
use crate::{Shutdown, settings};

/// Most spans in the queue. Each takes about one KiB.
pub(crate) const QUEUE_MAX: usize = 8_192;
/// Spans sent in one request.
pub(crate) const BATCH_MAX: usize = 512;
/// How long the first span of a batch waits for others.
const LINGER: Duration = Duration::from_secs(1);
/// Longest wait for the collector's answer.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a batch is sent at most if the collector asks for a retry.
const ATTEMPTS_MAX: u32 = 4;
/// First pause before a retry. Doubles each time.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Longest pause before a retry, even if the collector asks for a longer one, because the queue fills meanwhile.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// After the stop signal: how long to wait for the spans of answers that are ending, and how long sending the remaining
/// spans may take.
const LAST_SPANS: Duration = Duration::from_millis(200);
const LAST_SEND: Duration = Duration::from_secs(1);
/// Bytes of a collector's answer that are read at most.
const ANSWER_MAX_BYTES: usize = 64 * 1024;
/// The path for traces below the endpoint.
const PATH: &str = "/v1/traces";
/// The service does not depend on this loop, so its failures never make the service unready.
const NEVER: Duration = Duration::MAX;

/// The settings of a service that records spans, named as OpenTelemetry names them.
#[derive(Debug, Clone, Args, Default)]
pub struct TraceArgs {
    /// OpenTelemetry collector for traces, http://host:port (OTLP over HTTP, /v1/traces is appended); empty disables
    /// tracing
    #[arg(long, env = "OTEL_EXPORTER_OTLP_ENDPOINT", value_name = "URL", help_heading = "Tracing")]
    pub otel_exporter_otlp_endpoint: Option<String>,

    /// Headers for trace exports, NAME=VALUE,NAME=VALUE, with percent-encoded values
    #[arg(
        long,
        env = "OTEL_EXPORTER_OTLP_HEADERS",
        value_name = "HEADERS",
        hide_env_values = true,
        help_heading = "Tracing"
    )]
    pub otel_exporter_otlp_headers: Option<String>,

    /// Sampling ratio for traces that start here, 0 to 1; incoming traces keep their parent's decision
    #[arg(long, env = "OTEL_TRACES_SAMPLER_ARG", default_value = "1", value_parser = settings::share, value_name = "SHARE",
        help_heading = "Tracing")]
    pub otel_traces_sampler_arg: Share,

    /// Service name in traces; by default the program's name. Leave it unset in the single process, whose services
    /// would all share it
    #[arg(long, env = "OTEL_SERVICE_NAME", value_name = "NAME", help_heading = "Tracing")]
    pub otel_service_name: Option<String>,
}

/// The collector's address and headers, after validation.
#[derive(Debug)]
struct Target {
    url: Url,
    headers: header::HeaderMap,
}

impl TraceArgs {
    /// Checks the settings that the parser cannot check.
    ///
    /// # Errors
    /// If the endpoint is not an http URL or the headers are invalid.
    pub fn validate(&self) -> Result<(), SettingError> {
        self.target().map(drop)
    }

    /// Starts the export and returns the tracer of a service. Without an endpoint, nothing is started and the tracer is
    /// off.
    ///
    /// # Errors
    /// As [`TraceArgs::validate`].
    pub fn start(&self, service: &str, metrics: &Metrics, tasks: &Tasks) -> Result<Tracer, SettingError> {
        let Some(target) = self.target()? else {
            return Ok(Tracer::off());
        };
        let counts = Counts::register(metrics);
        let (sender, queue) = mpsc::channel(QUEUE_MAX);
        let name = self.otel_service_name.as_deref().filter(|name| !name.is_empty());
        let exporter = Exporter {
            resource: encode::resource(name.unwrap_or(service), service),
            // It has its own timeouts. Unlike for the KV, a proxy set in the environment is used, because a collector
            // may be behind one.
            client: Client::with_env_proxy(&target.url, Options::new(SEND_TIMEOUT, SEND_TIMEOUT)),
            target,
            counts: counts.clone(),
            failing: false,
        };
        tasks.spawn("traces", NEVER, |beat, shutdown| exporter.run(queue, beat, shutdown));
        let sink = Queue { sender, dropped: counts.dropped };
        let random = Arc::new(rand::random::<u64>);
        Ok(Tracer::new(Box::new(sink), self.otel_traces_sampler_arg.0, random))
    }

    fn target(&self) -> Result<Option<Target>, SettingError> {
        let Some(endpoint) = self.otel_exporter_otlp_endpoint.as_deref().map(str::trim) else {
            return Ok(None);
        };
        if endpoint.is_empty() {
            return Ok(None);
        }
        // The value may contain a password, so it is not repeated.
        let refused =
            |why: &str| SettingError::new(ENDPOINT, format!("a URL that cannot be used ({why})"), "http://host:port");
        let mut url = Url::parse(endpoint).map_err(|error| refused(&error.to_string()))?;
        if url.scheme() != "http" {
            return Err(refused("its scheme is not http; use a local collector to forward over TLS"));
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(refused("it has a query or a fragment"));
        }
        let path = format!("{}{PATH}", url.path().trim_end_matches('/'));
        url.set_path(&path);
        let headers = headers(self.otel_exporter_otlp_headers.as_deref().unwrap_or_default())?;
        Ok(Some(Target { url, headers }))
    }
}

const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT (--otel-exporter-otlp-endpoint)";
const HEADERS: &str = "OTEL_EXPORTER_OTLP_HEADERS (--otel-exporter-otlp-headers)";

/// Parses `name=value,name=value` with percent-encoded values (like W3C Baggage, without properties).
fn headers(text: &str) -> Result<header::HeaderMap, SettingError> {
    let mut headers = header::HeaderMap::new();
    for (number, pair) in (1..).zip(text.split(',')).filter(|(_, pair)| !pair.trim().is_empty()) {
        // Values are often secrets, so they are not repeated.
        let refused =
            || SettingError::new(HEADERS, format!("an invalid header at position {number}"), "NAME=VALUE,NAME=VALUE");
        let (name, value) = pair.split_once('=').ok_or_else(refused)?;
        let name = header::HeaderName::try_from(name.trim()).map_err(|_| refused())?;
        let value = percent_encoding::percent_decode_str(value.trim()).collect::<Vec<u8>>();
        let mut value = header::HeaderValue::from_bytes(&value).map_err(|_| refused())?;
        value.set_sensitive(true);
        headers.append(name, value);
    }
    Ok(headers)
}

#[derive(Debug, Clone)]
struct Counts {
    sent: Counter,
    dropped: Counter,
}

impl Counts {
    fn register(metrics: &Metrics) -> Self {
        let counter = |name, help| metrics.register(name, help, Counter::default());
        Self {
            sent: counter("trace_spans_sent", "Spans accepted by the collector"),
            dropped: counter("trace_spans_dropped", "Spans dropped because the queue was full or the export failed"),
        }
    }
}

/// The queue of finished spans.
struct Queue {
    sender: Sender<SpanData>,
    dropped: Counter,
}

impl Sink for Queue {
    fn take(&self, span: SpanData) {
        if self.sender.try_send(span).is_err() {
            self.dropped.inc();
        }
    }
}

/// The result of sending a batch.
enum SendOutcome {
    Taken,
    /// This many spans were refused.
    Partly(u64, String),
    /// It may be sent again, after the given time if the collector names one.
    Again(String, Option<Duration>),
    Refused(String),
}

struct Exporter {
    resource: serde_json::Value,
    client: Client,
    target: Target,
    counts: Counts,
    failing: bool,
}

impl Exporter {
    async fn run(mut self, mut queue: Receiver<SpanData>, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        let mut batch = Vec::with_capacity(BATCH_MAX);
        loop {
            tokio::select! {
                () = shutdown.stopped() => break,
                count = gather(&mut queue, &mut batch, LINGER) => {
                    if count == 0 {
                        return;
                    }
                }
            }
            // A batch that a stop interrupts is sent once more with the last ones. A collector identifies spans by
            // their ids.
            tokio::select! {
                () = shutdown.stopped() => break,
                () = self.deliver(&batch, &beat) => batch.clear(),
            }
        }
        let until = Instant::now() + LAST_SPANS;
        while batch.len() < QUEUE_MAX
            && let Ok(Some(span)) = timeout_at(until, queue.recv()).await
        {
            batch.push(span);
        }
        if timeout(LAST_SEND, self.deliver(&batch, &beat)).await.is_err() {
            self.counts.dropped.inc_by(batch.len() as u64);
        }
    }

    /// Sends a batch, with retries if the collector asks for them, and counts the dropped spans.
    async fn deliver(&mut self, batch: &[SpanData], beat: &Heartbeat) {
        for spans in batch.chunks(BATCH_MAX) {
            let count = spans.len() as u64;
            let (taken, trouble) = match self.insist(spans).await {
                Ok(SendOutcome::Partly(refused, why)) => (count.saturating_sub(refused), Some(why)),
                Ok(_) => (count, None),
                Err(why) => (0, Some(why)),
            };
            self.counts.sent.inc_by(taken);
            self.counts.dropped.inc_by(count - taken);
            let Some(why) = trouble else {
                beat.ok();
                if std::mem::take(&mut self.failing) {
                    tracing::info!("trace export has resumed");
                }
                continue;
            };
            beat.failed(&why);
            if !std::mem::replace(&mut self.failing, true) {
                tracing::warn!(error = why, "cannot export traces; dropping them");
            }
        }
    }

    async fn insist(&self, spans: &[SpanData]) -> Result<SendOutcome, String> {
        let body = encode::request(&self.resource, spans);
        let mut backoff = Backoff::new(RETRY_PAUSE, RETRY_PAUSE_MAX);
        for attempt in 1.. {
            let pause = backoff.next_delay();
            match self.send(body.clone()).await {
                SendOutcome::Again(why, _) if attempt == ATTEMPTS_MAX => return Err(why),
                SendOutcome::Again(_, asked) => tokio::time::sleep(asked.unwrap_or(pause).min(RETRY_PAUSE_MAX)).await,
                SendOutcome::Refused(why) => return Err(why),
                sent => return Ok(sent),
            }
        }
        unreachable!("the last attempt returns")
    }

    async fn send(&self, body: bytes::Bytes) -> SendOutcome {
        let request = self
            .client
            .post(&self.target.url)
            .headers(self.target.headers.clone())
            .header(header::CONTENT_TYPE, "application/json")
            .body(body);
        let answer = match request.send().await {
            Ok(answer) => answer,
            Err(error) => return SendOutcome::Again(error.to_string(), None),
        };
        let status = answer.status();
        if status.is_success() {
            let text = answer.beginning(ANSWER_MAX_BYTES).await.unwrap_or_default();
            return encode::refused(&text).map_or(SendOutcome::Taken, |(count, why)| SendOutcome::Partly(count, why));
        }
        let why = format!("answered {status}");
        // The statuses after which the protocol allows a retry.
        let may_pass = [
            StatusCode::TOO_MANY_REQUESTS,
            StatusCode::BAD_GATEWAY,
            StatusCode::SERVICE_UNAVAILABLE,
            StatusCode::GATEWAY_TIMEOUT,
        ];
        if !may_pass.contains(&status) {
            return SendOutcome::Refused(why);
        }
        let asked = answer.headers().get(header::RETRY_AFTER);
        let asked = asked.and_then(|value| value.to_str().ok()?.trim().parse().ok());
        SendOutcome::Again(why, asked.map(Duration::from_secs))
    }
}

/// Waits for a span, then a little longer for others. Returns 0 if no more will come.
async fn gather(queue: &mut Receiver<SpanData>, batch: &mut Vec<SpanData>, linger: Duration) -> usize {
    let Some(first) = queue.recv().await else { return 0 };
    batch.push(first);
    let until = Instant::now() + linger;
    while batch.len() < BATCH_MAX
        && let Ok(Some(span)) = timeout_at(until, queue.recv()).await
    {
        batch.push(span);
    }
    batch.len()
}

#[cfg(test)]
mod tests;
