//! All limits and timeouts: constants, and the types for those that are settings.

use std::time::Duration;

use service::bucket::Limit;

/// Stops that are forwarded beyond `LB_MAX_REQUESTS`, so that no other traffic keeps one out.
pub(crate) const STOPS_RESERVED: usize = 64;

/// Gateways tried for a request of which nothing has been sent yet.
pub(crate) const MAX_ATTEMPTS: usize = 4;

/// A non-retryable request uses no connection that was idle for longer than this. The shorter a connection was idle,
/// the less likely the gateway is closing it at this moment.
pub(crate) const NON_RETRYABLE_IDLE_MAX: Duration = Duration::from_secs(1);

/// The size of a read buffer, and so the upper limit of a head and of the bytes held per connection and direction. A
/// response of 64 KiB fits in one buffer together with its head.
pub(crate) const BUFFER_BYTES: usize = 72 * 1024;

/// The upper limit of `LB_MAX_HEAD_BYTES` and `LB_MAX_URI_BYTES` together: an accepted head must fit into a buffer with
/// its separators.
pub(crate) const HEAD_AND_URI_MAX_BYTES: usize = 64 * 1024;

/// A message up to this size reserves no memory, because `LB_MAX_REQUESTS` of them fit.
pub(crate) const SMALL_MESSAGE_BYTES: usize = 8 * 1024;

/// Unused buffers that a worker keeps.
pub(crate) const BUFFERS_KEPT: usize = 128;

/// The precision of timeouts: too short for users to notice, and long enough that checking ten thousand connections
/// costs almost nothing.
pub(crate) const TICK: Duration = Duration::from_millis(25);

/// Headers of one message; more is 431.
pub(crate) const HEADERS_MAX: usize = 100;

/// Longest `X-Request-Id` that is kept, in bytes. Longer ones are replaced.
pub(crate) const REQUEST_ID_MAX_BYTES: usize = 128;

/// Bytes of the line before a chunk, its extensions included.
pub(crate) const CHUNK_LINE_MAX_BYTES: usize = 1024;

/// Bytes of the trailers of a chunked body.
pub(crate) const TRAILERS_MAX_BYTES: usize = 8 * 1024;

/// Pause after a failed accept (such as no free file descriptors), to avoid a busy loop.
pub(crate) const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// If a request was not read to its end: how long the client may take to read the response before the connection is
/// closed.
pub(crate) const LINGER: Duration = Duration::from_secs(1);

/// The same limit if the client keeps sending. What it sends is read and dropped.
pub(crate) const LINGER_MAX: Duration = Duration::from_secs(5);

/// The longest wait for one lookup of a name.
pub(crate) const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Shortest pause before a lookup that is triggered because another service has a gateway's address.
pub(crate) const RESOLVE_PAUSE_MIN: Duration = Duration::from_millis(250);

/// Pause after a failed lookup, if the usual one is longer.
pub(crate) const RESOLVE_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Addresses used at once; further addresses from DNS are ignored.
pub(crate) const BACKENDS_MAX: usize = 256;

/// How long a gateway that refused a connection is ejected the first time; doubles with each further failure.
pub(crate) const EJECT_MIN: Duration = Duration::from_secs(1);

/// The longest a gateway is ejected before it is tried again.
pub(crate) const EJECT_MAX: Duration = Duration::from_secs(8);

/// Bytes of a response's head that a health check reads.
pub(crate) const CHECK_HEAD_MAX_BYTES: u64 = 4_096;

/// The share of its turns that a gateway takes right after it recovered.
pub(crate) const SLOW_START_SHARE_MIN: f32 = 0.1;

/// How long an unused retry stays in the budget. After this time about a third (1/e) is left.
pub(crate) const RETRY_WINDOW: Duration = Duration::from_secs(10);

/// After this time a measured latency has about a third (1/e) of its weight. This is short compared with changes over a
/// day and long compared with a request.
pub(crate) const EWMA_DECAY: Duration = Duration::from_secs(10);

/// The assumed latency of a gateway before its first response.
pub(crate) const INITIAL_LATENCY: Duration = Duration::from_millis(30);

/// The least latency that a failure counts as: more than any response of a healthy system takes.
pub(crate) const ERROR_LATENCY: Duration = Duration::from_secs(1);

/// A gateway that has requests and has begun no response for this long is considered frozen. A busy gateway still sends
/// some responses, so this is far more than it needs. It is also far less than the timeout of a single request.
pub(crate) const SILENT_MAX: Duration = Duration::from_secs(3);

/// The same limit while the gateway passes its health checks. It may wait 10 s for a slow KV, and so would any other.
pub(crate) const CHECKED_SILENT_MAX: Duration = Duration::from_secs(11);

/// How often a request that can be retried checks whether its gateway is silent. A probe to such a gateway gets the
/// same time.
pub(crate) const SILENCE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Clients whose token buckets are stored. The client that was inactive for longest is removed first.
pub(crate) const CLIENTS_MAX: usize = 65_536;

/// Invalid API keys that a client may send: thirty a minute.
pub(crate) const WRONG_KEYS: Limit = Limit { rate_per_sec: 0.5, burst: 30.0 };

/// Bytes of lines that wait to be written to the access log. Further lines are dropped and counted.
pub(crate) const ACCESS_QUEUE_MAX_BYTES: usize = 4 * 1024 * 1024;

/// How long the writer collects lines before it writes them together.
pub(crate) const ACCESS_LINGER: Duration = Duration::from_millis(20);

/// How long writing the last lines may take during the stop.
pub(crate) const ACCESS_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Longest path, referrer or user agent in the access log, bytes.
pub(crate) const ACCESS_FIELD_MAX_BYTES: usize = 1024;

/// After the grace period, how long interrupted responses may take to be sent.
pub(crate) const ABORT_TIMEOUT: Duration = Duration::from_millis(500);

/// The timeouts that are settings. Production uses `Timeouts::from` a `Config`. Tests shorten some.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// Connecting to a gateway.
    pub connect: Duration,
    /// From the last byte of the request to the head of the response.
    pub response_head: Duration,
    /// Idle time within a response. Must be above the 10 s between heartbeats of event streams.
    pub response_idle: Duration,
    /// Idle time within a request's body.
    pub request_idle: Duration,
    /// From the first byte of a request to the end of its head.
    pub request_head: Duration,
    /// Between a client's requests.
    pub keep_alive: Duration,
    /// How long a client or a gateway may accept no data that is ready for it.
    pub write: Duration,
    /// Idle time within a tunnel.
    pub tunnel_idle: Duration,
    /// Between two requests on a connection to a gateway.
    pub upstream_idle: Duration,
    /// After the stop signal, how long responses in flight may take.
    pub grace: Duration,
}

/// The sizes that are settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// Connections of clients at once.
    pub(crate) connections: usize,
    /// Requests forwarded at once.
    pub(crate) requests: usize,
    /// Event streams and tunnels among them.
    pub(crate) streams: usize,
    /// Bytes of a request's header names and values together.
    pub(crate) head_bytes: usize,
    /// Bytes of a request's path and query.
    pub(crate) uri_bytes: usize,
    /// Bytes of a request's body.
    pub(crate) body_bytes: u64,
    /// The largest body that is buffered for a retry.
    pub(crate) replay_body_bytes: usize,
    /// Idle connections kept per gateway and worker.
    pub(crate) idle_per_gateway: usize,
}

#[cfg(test)]
impl Limits {
    /// The default limits.
    pub(crate) fn defaults() -> Self {
        Self::from(&service::settings::try_parse_from::<crate::config::Config>(["lb"]).unwrap())
    }
}

/// Converts a setting in seconds to a duration of at most a year.
pub(crate) fn seconds(sec: f64) -> Duration {
    const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
    Duration::try_from_secs_f64(sec).unwrap_or(YEAR).min(YEAR)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn settings_become_durations_and_sizes() {
        let config: Config = service::settings::try_parse_from([
            "lb",
            "--lb-connect-timeout-ms",
            "250",
            "--lb-tunnel-idle-sec",
            "1e300",
            "--lb-max-body-bytes",
            "0",
        ])
        .unwrap();
        let timeouts = Timeouts::from(&config);
        assert_eq!(timeouts.connect, Duration::from_millis(250));
        assert_eq!(timeouts.keep_alive, Duration::from_secs(75));
        assert_eq!(timeouts.tunnel_idle, Duration::from_secs(365 * 24 * 3600));
        assert_eq!(Limits::from(&config).body_bytes, u64::MAX);
        assert_eq!(Limits::defaults().body_bytes, 64 * 1024 * 1024);
    }
}
