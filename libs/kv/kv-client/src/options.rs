//! The client's limits.

use std::time::Duration;

/// Limits of a client. The defaults fit the services of this repository.
#[derive(Debug, Clone)]
pub struct Options {
    /// Longest wait for a response, and for each chunk of its body. Default 3 s. This is longer than kvfront's own deadline, so that
    /// kvfront's exact response (nothing changed, or unknown) arrives before the client has to guess.
    ///
    /// A request may take up to five times as long while its response keeps arriving. So may a batch or a page while its kvfront is ready.
    pub request_timeout: Duration,
    /// Longest time to make a connection. Default 500 ms.
    pub connect_timeout: Duration,
    /// How often a read is retried after [`crate::KvError::is_retryable`] errors. Default 2. No retry starts later than
    /// [`Self::request_timeout`] after the first attempt.
    pub read_retries: u32,
    /// How often a change is retried if it was rejected temporarily, or if its outcome is unknown. Default 0: each change is sent once.
    /// With retries, each change carries an id (`Request-Id`), and takes effect only once, however often it is sent. This costs a put or
    /// delete a second round trip between kvfront and the nodes. It also requires this machine's clock to be within `MAX_CLOCK_SKEW_MS` of
    /// kvfront's. No retry starts later than [`Self::request_timeout`] after the first attempt.
    pub write_retries: u32,
    /// Average wait before the first retry; doubles each time, with ±50 % of jitter. Default 50 ms.
    pub retry_backoff: Duration,
    /// Largest response read, in bytes. Default 64 MiB: a page of a scan may hold many values of up to 1 MiB.
    pub max_answer_bytes: usize,
    /// Idle connections kept per kvfront. Default 32.
    pub max_idle_connections: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            request_timeout: Duration::from_secs(3),
            connect_timeout: Duration::from_millis(500),
            read_retries: 2,
            write_retries: 0,
            retry_backoff: Duration::from_millis(50),
            max_answer_bytes: 64 << 20,
            max_idle_connections: 32,
        }
    }
}
