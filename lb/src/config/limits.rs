//! Settings for sizes and counts.

use clap::Args;
use service::file_budget::FileBudget;
use service::settings::at_least_one;

use super::Config;
use crate::limits::Limits;

/// The default of `LB_REPLAY_MEMORY_BYTES` in a process with enough memory.
const FULL_REPLAY_MEMORY_BYTES: usize = 64 << 20;

/// Limits on the number and size of connections and requests.
#[derive(Debug, Clone, Args)]
pub struct LimitArgs {
    /// Maximum concurrent client connections; others wait until one closes
    #[arg(long, env = "LB_MAX_CONNECTIONS", default_value = "16384", value_parser = at_least_one, value_name = "N",
        help_heading = "Limits")]
    pub lb_max_connections: usize,

    /// Maximum concurrent connections per client (an IPv4 address or an IPv6 /64), except trusted proxies; others get
    /// 429; 0 = no limit
    #[arg(long, env = "LB_MAX_CONNECTIONS_PER_CLIENT", default_value = "0", value_name = "N", help_heading = "Limits")]
    pub lb_max_connections_per_client: usize,

    /// Maximum requests in flight, including open event streams; others get 503, except 64 further stops
    #[arg(long, env = "LB_MAX_REQUESTS", default_value = "4096", value_parser = at_least_one, value_name = "N",
        help_heading = "Limits")]
    pub lb_max_requests: usize,

    /// Maximum concurrent event streams and WebSockets; others get 503. The default is three quarters of
    /// LB_MAX_REQUESTS or LB_MAX_CONNECTIONS, whichever is smaller, which leaves room for orders and drones' reports
    #[arg(long, env = "LB_MAX_STREAMS", value_parser = at_least_one, value_name = "N", help_heading = "Limits")]
    pub lb_max_streams: Option<usize>,

    /// Maximum total size of a request's header names and values, bytes; larger requests get 431. Together with
    /// LB_MAX_URI_BYTES at most 65536
    #[arg(long, env = "LB_MAX_HEAD_BYTES", default_value = "32768", value_parser = at_least_one, value_name = "BYTES",
        help_heading = "Limits")]
    pub lb_max_head_bytes: usize,

    /// Maximum size of a request's path and query, bytes; larger requests get 414
    #[arg(long, env = "LB_MAX_URI_BYTES", default_value = "8192", value_parser = at_least_one, value_name = "BYTES",
        help_heading = "Limits")]
    pub lb_max_uri_bytes: usize,

    /// Maximum size of a request body, bytes; larger requests get 413; 0 = no limit
    #[arg(long, env = "LB_MAX_BODY_BYTES", default_value = "67108864", value_name = "BYTES", help_heading = "Limits")]
    pub lb_max_body_bytes: u64,

    /// Largest request body that is buffered for retries, bytes; larger ones are streamed and not retried; 0 disables
    /// buffering
    #[arg(
        long,
        env = "LB_REPLAY_BODY_BYTES",
        default_value = "1048576",
        value_name = "BYTES",
        help_heading = "Retries"
    )]
    pub lb_replay_body_bytes: usize,

    /// Total memory for buffered request bodies, bytes; when it is exhausted, bodies are streamed. The default is at
    /// most a quarter of SERVICE_MEMORY [default: 67108864]
    #[arg(long, env = "LB_REPLAY_MEMORY_BYTES", value_name = "BYTES", help_heading = "Retries")]
    pub lb_replay_memory_bytes: Option<usize>,

    /// Idle connections that each worker keeps to each gateway
    #[arg(long, env = "LB_IDLE_PER_GATEWAY", default_value = "512", value_parser = at_least_one, value_name = "N",
        help_heading = "Limits")]
    pub lb_idle_per_gateway: usize,
}

impl LimitArgs {
    /// `LB_REPLAY_MEMORY_BYTES`, or its default for the memory of this process.
    pub(crate) fn replay_memory_bytes(&self) -> usize {
        self.lb_replay_memory_bytes.unwrap_or_else(|| service::memory::scaled(FULL_REPLAY_MEMORY_BYTES))
    }
}

impl From<&Config> for Limits {
    fn from(config: &Config) -> Self {
        let args = &config.limits;
        let allowed = FileBudget::of_process().for_proxy(args.lb_max_requests);
        let connections = args.lb_max_connections.min(allowed);
        let capacity = args.lb_max_requests.min(connections);
        Self {
            connections: connections.min(tokio::sync::Semaphore::MAX_PERMITS),
            requests: args.lb_max_requests,
            streams: args.lb_max_streams.unwrap_or(capacity - capacity / 4),
            head_bytes: args.lb_max_head_bytes,
            uri_bytes: args.lb_max_uri_bytes,
            body_bytes: match args.lb_max_body_bytes {
                0 => u64::MAX,
                bytes => bytes,
            },
            replay_body_bytes: args.lb_replay_body_bytes,
            idle_per_gateway: args.lb_idle_per_gateway,
        }
    }
}
