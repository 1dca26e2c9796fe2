//! Settings of the load balancer.
//!
//! - `timeouts`: how long everything may take. `limits`: how much is accepted. `faults`: how failing gateways are
//!   handled.

mod faults;
mod limits;
mod timeouts;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use ipnet::IpNet;
use service::bucket::Limit;
use service::origin_check::DoorArgs;
use service::program::Program;
use service::settings::{CommonArgs, SettingError, non_negative, positive};
use service::tls::{Entrance, PemFile, Tls};
use service::traces::TraceArgs;

use crate::balancing::policy::Policy;
use crate::balancing::target::{PathRoute, Target};
use crate::limits::HEAD_AND_URI_MAX_BYTES;

pub use faults::FaultArgs;
pub use limits::LimitArgs;
pub use timeouts::TimeoutArgs;

/// The default of `LISTEN`.
const DEFAULT_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 8080);

/// The load balancer: a streaming reverse proxy with retries, rate limits and an access log.
///
/// It serves its own `/ready` and `/metrics`, and forwards everything else, including `/health`.
#[derive(Debug, Clone, Parser)]
#[command(name = "lb", version)]
pub struct Config {
    /// Address to listen on; port 0 picks a free port and prints it
    #[arg(long, env = "LISTEN", default_value_t = DEFAULT_LISTEN, value_name = "ADDRESS:PORT")]
    pub listen: SocketAddr,

    /// Comma-separated gateway URLs, `http://host:port`; requests are balanced over all addresses that they resolve to
    #[arg(long, env = "TARGET_URL", default_value = "http://gateway:8000", value_delimiter = ',',
          value_parser = Target::parse, value_name = "URL[,URL]")]
    pub target_url: Vec<Target>,

    /// Comma-separated PREFIX=URL: a path with that prefix goes to that service; the longest prefix wins
    #[arg(long, env = "ROUTES", value_delimiter = ',', value_parser = PathRoute::parse, value_name = "PREFIX=URL[,PREFIX=URL]")]
    pub routes: Vec<PathRoute>,

    /// Interval between DNS lookups of the targets, seconds
    #[arg(long, env = "LB_RESOLVE_TTL_SEC", default_value = "5", value_parser = positive, value_name = "SEC",
        help_heading = "Health checks")]
    pub lb_resolve_ttl_sec: f64,

    /// Load balancing policy
    #[arg(long, env = "LB_POLICY", default_value = "round_robin", value_enum, value_name = "POLICY")]
    pub lb_policy: Policy,

    /// The timeouts.
    #[command(flatten)]
    pub timeouts: TimeoutArgs,

    /// Limits on sizes and counts.
    #[command(flatten)]
    pub limits: LimitArgs,

    /// Retries, ejection and health checks.
    #[command(flatten)]
    pub faults: FaultArgs,

    /// Comma-separated addresses or networks (10.0.0.0/8) of trusted proxies. Their `X-Forwarded-For` identifies the
    /// client for limits and logs; `X-Forwarded-For`, `-Proto` and `-Host` from other peers are dropped. If unset, the
    /// headers are forwarded but not trusted
    #[arg(long, env = "TRUSTED_PROXIES", value_delimiter = ',', value_parser = network, value_name = "NETWORK[,NETWORK]",
        help_heading = "Security")]
    pub trusted_proxies: Vec<IpNet>,

    /// Global rate limit, requests per second; stops, drones' reports and all other requests each get this rate; 0 = no limit
    #[arg(long, env = "RL_GLOBAL_RATE", default_value = "0", value_parser = non_negative, value_name = "PER_SEC",
        help_heading = "Rate limits")]
    pub rl_global_rate: f64,

    /// Global burst size, at least 1; 0 = one second's worth of requests
    #[arg(long, env = "RL_GLOBAL_BURST", default_value = "0", value_parser = non_negative, value_name = "N",
        help_heading = "Rate limits")]
    pub rl_global_burst: f64,

    /// Rate limit per client address (and per key with SECURE=1), requests per second, counted apart for stops, reports and all others; 0 = no limit
    #[arg(long, env = "RL_CLIENT_RATE", default_value = "0", value_parser = non_negative, value_name = "PER_SEC",
        help_heading = "Rate limits")]
    pub rl_client_rate: f64,

    /// Burst size per client address, at least 1; 0 = one second's worth of requests
    #[arg(long, env = "RL_CLIENT_BURST", default_value = "0", value_parser = non_negative, value_name = "N",
        help_heading = "Rate limits")]
    pub rl_client_burst: f64,

    /// Format of the access log on standard output
    #[arg(long, env = "ACCESS_LOG", default_value = "text", value_enum, value_name = "FORMAT")]
    pub access_log: AccessFormat,

    /// Where traces go.
    #[command(flatten)]
    pub traces: TraceArgs,

    /// Public certificate chain (PEM); enables HTTPS on the same port. Reloaded when the file changes
    #[arg(long, env = "LB_CERT", requires = "lb_key", value_name = "FILE", help_heading = "Security")]
    pub lb_cert: Option<PathBuf>,

    /// The private key of LB_CERT (PEM)
    #[arg(long, env = "LB_KEY", requires = "lb_cert", value_name = "FILE", help_heading = "Security")]
    pub lb_key: Option<PathBuf>,

    /// URL of kvfront, to look up stored API keys with SECURE=1. Without it, only derived keys can read this server's
    /// metrics
    #[arg(long, env = "KV_URL", value_name = "URL", help_heading = "Security")]
    pub kv_url: Option<String>,

    /// Authentication and allowed origins.
    #[command(flatten)]
    pub door: DoorArgs,

    /// Logging of the program itself.
    #[command(flatten)]
    pub common: CommonArgs,
}

/// How a line of the access log looks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum AccessFormat {
    /// `[access] METHOD /path STATUS 12.3ms`
    Text,
    /// One JSON object per line.
    Json,
    /// The combined log format of Apache and nginx.
    Combined,
    /// No access log.
    Off,
}

impl Program for Config {
    const NAME: &'static str = "lb";

    fn common(&self) -> &CommonArgs {
        &self.common
    }

    fn door(&self) -> Option<&DoorArgs> {
        Some(&self.door)
    }

    fn listen(&self) -> Option<SocketAddr> {
        Some(self.listen)
    }

    fn validate(&self) -> Result<(), SettingError> {
        for (name, burst) in [
            ("RL_GLOBAL_BURST (--rl-global-burst)", self.rl_global_burst),
            ("RL_CLIENT_BURST (--rl-client-burst)", self.rl_client_burst),
        ] {
            // A bucket that cannot hold one token would reject every request.
            if burst > 0.0 && burst < 1.0 {
                return Err(SettingError::new(name, burst, "0, or a number of at least 1"));
            }
        }
        self.traces.validate()?;
        self.entrance(Tls::default())?;
        self.validate_limits()
    }
}

impl Config {
    fn validate_limits(&self) -> Result<(), SettingError> {
        let (limits, grace_sec) = (&self.limits, self.timeouts.lb_grace_sec);
        if grace_sec > timeouts::GRACE_MAX_SEC {
            return Err(SettingError::new(
                "LB_GRACE_SEC (--lb-grace-sec)",
                grace_sec,
                format!("seconds from 0 to {}", timeouts::GRACE_MAX_SEC),
            ));
        }
        let head_bytes = limits.lb_max_head_bytes.saturating_add(limits.lb_max_uri_bytes);
        if head_bytes > HEAD_AND_URI_MAX_BYTES {
            return Err(SettingError::new(
                "LB_MAX_HEAD_BYTES (--lb-max-head-bytes)",
                limits.lb_max_head_bytes,
                format!("bytes that are, with LB_MAX_URI_BYTES, at most {HEAD_AND_URI_MAX_BYTES} (it is {head_bytes})"),
            ));
        }
        if limits.replay_memory_bytes() < limits.lb_replay_body_bytes {
            return Err(SettingError::new(
                "LB_REPLAY_MEMORY_BYTES (--lb-replay-memory-bytes)",
                limits.replay_memory_bytes(),
                format!("at least LB_REPLAY_BODY_BYTES, which is {}", limits.lb_replay_body_bytes),
            ));
        }
        Ok(())
    }

    /// Reads the certificates of the port.
    pub(crate) fn entrance(&self, internal: Tls) -> Result<Entrance, SettingError> {
        let files = self.lb_cert.as_deref().zip(self.lb_key.as_deref());
        let files = files.map(|(cert, key)| (PemFile::new("LB_CERT", cert), PemFile::new("LB_KEY", key)));
        Ok(Entrance::new(files, internal)?)
    }

    pub(crate) fn global_limit(&self) -> Option<Limit> {
        Limit::new(self.rl_global_rate, self.rl_global_burst)
    }

    pub(crate) fn client_limit(&self) -> Option<Limit> {
        Limit::new(self.rl_client_rate, self.rl_client_burst)
    }
}

/// Parses an address or a network.
fn network(text: &str) -> Result<IpNet, String> {
    let text = text.trim();
    let alone = |_| text.parse::<IpAddr>().map(IpNet::from);
    text.parse::<IpNet>()
        .or_else(alone)
        .map_err(|_| "an address, or a network such as 10.0.0.0/8, is expected".to_owned())
}

#[cfg(test)]
mod tests {
    use service::settings::try_parse_from;

    use super::*;

    #[test]
    fn several_targets_and_a_rate_limit_are_parsed() {
        let config: Config = try_parse_from([
            "lb",
            "--target-url",
            "http://127.0.0.1:8000,http://127.0.0.1:8001",
            "--rl-global-rate",
            "10",
        ])
        .unwrap();
        assert_eq!(config.target_url.len(), 2);
        assert!(config.validate().is_ok());
        assert!(config.global_limit().is_some() && config.client_limit().is_none());
    }

    #[test]
    fn trusted_proxies_are_addresses_and_networks() {
        let config = |list: &str| try_parse_from::<Config>(["lb", "--trusted-proxies", list]);
        let networks = config("10.0.0.0/8, 192.0.2.1,2001:db8::/32,::1").unwrap().trusted_proxies;
        let shown: Vec<_> = networks.iter().map(IpNet::to_string).collect();
        assert_eq!(shown, ["10.0.0.0/8", "192.0.2.1/32", "2001:db8::/32", "::1/128"]);
        for bad in ["10.0.0.0/33", "proxy", "10.0.0.0/8,,10.0.0.1", "10.0.0"] {
            let error = config(bad).unwrap_err().to_string();
            assert!(error.contains("TRUSTED_PROXIES") && error.contains("network"), "{error}");
        }
        assert!(try_parse_from::<Config>(["lb"]).unwrap().trusted_proxies.is_empty());
    }

    #[test]
    fn policies_have_their_documented_names() {
        let policy = |args: &[&str]| try_parse_from::<Config>([&["lb"], args].concat()).map(|config| config.lb_policy);
        assert_eq!(policy(&[]).unwrap(), Policy::RoundRobin);
        assert_eq!(policy(&["--lb-policy", "least_conn"]).unwrap(), Policy::LeastConn);
        assert_eq!(policy(&["--lb-policy", "p2c_ewma"]).unwrap(), Policy::P2cEwma);
        let error = policy(&["--lb-policy", "random"]).unwrap_err().to_string();
        assert!(error.contains("LB_POLICY") && error.contains("p2c_ewma"), "{error}");
    }

    #[test]
    fn a_bad_target_names_the_variable() {
        let error = try_parse_from::<Config>(["lb", "--target-url", "ftp://x"]).unwrap_err().to_string();
        assert!(error.contains("TARGET_URL") && error.contains("http://host:port"), "{error}");
    }

    #[test]
    fn limits_that_contradict_each_other_are_rejected() {
        for (flag, value, name) in [
            ("--lb-grace-sec", "9", "LB_GRACE_SEC"),
            ("--lb-max-head-bytes", "60000", "LB_MAX_HEAD_BYTES"),
            ("--lb-max-uri-bytes", "40000", "LB_MAX_URI_BYTES"),
            ("--lb-replay-body-bytes", "99999999", "LB_REPLAY_BODY_BYTES"),
        ] {
            let config: Config = try_parse_from(["lb", flag, value]).unwrap();
            let error = config.validate().unwrap_err().to_string();
            assert!(error.contains(name) && (error.contains("; expected ") || error.contains("; help: ")), "{error}");
        }
        for flag in [
            "--lb-keep-alive-sec",
            "--lb-max-connections",
            "--lb-request-head-sec",
            "--lb-health-path",
            "--lb-health-timeout-ms",
            "--lb-health-rise",
        ] {
            let error = try_parse_from::<Config>(["lb", flag, "0"]).unwrap_err().to_string();
            assert!(error.contains(flag) && error.contains("LB_"), "{error}");
        }
    }

    #[test]
    fn a_bucket_too_small_for_one_token_is_rejected() {
        let config: Config = try_parse_from(["lb", "--rl-client-rate", "1", "--rl-client-burst", "0.5"]).unwrap();
        assert!(config.validate().unwrap_err().to_string().contains("RL_CLIENT_BURST"));
    }
}
