//! The settings of a kvfront. Each is an environment variable and a long flag.

pub(crate) mod etcd;

use std::net::SocketAddr;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use register::paxos::proposer::Consistency;
use service::origin_check::DoorArgs;
use service::program::Program;
use service::settings::{CommonArgs, SettingError, at_least_one, positive, switch};
use service::traces::TraceArgs;

use self::etcd::EtcdArgs;
use crate::ring::{Backend, RingError};

/// The largest `MAX_VALUE_BYTES`: a batch or page with a few such values still fits every limit on the way.
const MAX_VALUE_BYTES_MAX: usize = 4 << 20;
/// The largest `MAX_CLOCK_SKEW_MS`: beyond it, last-write-wins and TTLs mean nothing.
const MAX_CLOCK_SKEW_MS_MAX: u64 = 60_000;
/// The largest `MAX_WATCHERS`: about the most files that Linux lets a process open by default.
const MAX_WATCHERS_MAX: usize = 1_000_000;
/// The largest `HINT_FLUSH_SEC`.
const HINT_FLUSH_SEC_MAX: f64 = 3_600.0;
/// The largest `REPAIR_EVERY_SEC`, `COLLECT_EVERY_SEC` and `TOMBSTONE_KEEP_SEC`: a day.
const BACKGROUND_SEC_MAX: f64 = 86_400.0;
/// The smallest pause between two passes of a loop, in seconds.
const PAUSE_SEC_MIN: f64 = 0.05;

/// The consistency of a get or put that does not specify one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum DefaultConsistency {
    /// A majority of the key's nodes: linearizable.
    Quorum,
    /// One replica is enough; a get may be stale.
    One,
}

impl From<DefaultConsistency> for Consistency {
    fn from(consistency: DefaultConsistency) -> Self {
        match consistency {
            DefaultConsistency::Quorum => Self::Quorum,
            DefaultConsistency::One => Self::One,
        }
    }
}

/// The KV coordinator: stateless, any number may run side by side over the same kvstores.
#[derive(Debug, Clone, Parser)]
#[command(name = "kvfront", version)]
pub struct Config {
    /// Tracing.
    #[command(flatten)]
    pub traces: TraceArgs,

    /// Access control.
    #[command(flatten)]
    pub door: DoorArgs,

    /// Settings of every program.
    #[command(flatten)]
    pub common: CommonArgs,

    /// Address to listen on; port 0 picks a free one and prints it
    #[arg(long, env = "LISTEN", default_value = "0.0.0.0:9000", value_name = "ADDRESS:PORT")]
    pub listen: SocketAddr,

    /// The kvstores, comma-separated. Each is a URL like http://kvstore_a:9000, or NAME=URL if it may move. The names,
    /// by default the URLs, determine key placement: use the same in every kvfront, in any order. After a ring change
    /// (dronedispatch ring), these are only the nodes to contact first. For etcd: etcd://a:2379,b:2379,c:2379
    #[arg(long, env = "BACKENDS", value_name = "NODES")]
    pub backends: String,

    /// Replication factor of the first ring. From 1 to the number of kvstores; change it later with dronedispatch ring rf
    #[arg(long, env = "RF", default_value = "2", value_name = "COPIES", value_parser = at_least_one)]
    pub rf: usize,

    /// Whether a get also repairs a stale copy outside its quorum. The value that it returns is on a quorum either way
    #[arg(long, env = "READ_REPAIR", default_value = "1", value_name = "0|1", value_parser = switch, action = clap::ArgAction::Set)]
    pub read_repair: bool,

    /// Seconds between hinted handoff passes (at most 3600)
    #[arg(long, env = "HINT_FLUSH_SEC", default_value = "2", value_name = "SECONDS", value_parser = positive,
        help_heading = "Background repair")]
    pub hint_flush_sec: f64,

    /// Keys per second for anti-entropy, rebalancing and refilling a lost disk; a refill copies unchanged keys 32 times as fast
    #[arg(long, env = "REPAIR_KEYS_PER_SEC", default_value = "2000", value_name = "KEYS", value_parser = clap::value_parser!(u32).range(1..),
        help_heading = "Background repair")]
    pub repair_keys_per_sec: u32,

    /// Seconds between anti-entropy passes (at most 86400), which compare replicas by their hashes
    #[arg(long, env = "REPAIR_EVERY_SEC", default_value = "60", value_name = "SECONDS", value_parser = positive,
        help_heading = "Background repair")]
    pub repair_every_sec: f64,

    /// Seconds between garbage collections of tombstones and promises (at most 86400). Expiry does not wait for them,
    /// except on etcd without watchers
    #[arg(long, env = "COLLECT_EVERY_SEC", default_value = "5", value_name = "SECONDS", value_parser = positive,
        help_heading = "Background repair")]
    pub collect_every_sec: f64,

    /// Minimum seconds to keep a tombstone (at most 86400), so that operations and watchers see the delete. Use the
    /// same in every kvfront
    #[arg(long, env = "TOMBSTONE_KEEP_SEC", default_value = "30", value_name = "SECONDS", value_parser = positive,
        help_heading = "Background repair")]
    pub tombstone_keep_sec: f64,

    /// Consistency of gets and puts without `?consistency=`
    #[arg(long, env = "DEFAULT_CONSISTENCY", default_value = "quorum", value_enum, value_name = "CONSISTENCY")]
    pub default_consistency: DefaultConsistency,

    /// Maximum clock skew in milliseconds (1 to 60000). Messages from a clock further ahead are rejected
    #[arg(long, env = "MAX_CLOCK_SKEW_MS", default_value_t = 500, value_name = "MS", help_heading = "Limits")]
    pub max_clock_skew_ms: u64,

    /// Maximum size of a value in bytes of JSON (1 to 4194304). Larger ones get 413
    #[arg(long, env = "MAX_VALUE_BYTES", default_value = "1048576", value_name = "BYTES", value_parser = at_least_one,
        help_heading = "Limits")]
    pub max_value_bytes: usize,

    /// Maximum concurrent operations. Each key of a batch counts as one, up to 128, and a scan as 128; further requests
    /// get 503 with Retry-After
    #[arg(long, env = "MAX_CONCURRENT_OPS", default_value = "4096", value_name = "OPERATIONS", value_parser = at_least_one,
        help_heading = "Limits")]
    pub max_concurrent_ops: usize,

    /// Maximum concurrent watchers of keys or locks (1 to 1000000), and as many blocking queries. The open file limit
    /// may lower it; further clients get 503 with Retry-After
    #[arg(long, env = "MAX_WATCHERS", default_value = "16384", value_name = "CLIENTS", value_parser = at_least_one,
        help_heading = "Limits")]
    pub max_watchers: usize,

    /// Also serve Consul's KV and session API on this address, such as 127.0.0.1:8500
    #[arg(long, env = "CONSUL_LISTEN", value_name = "ADDRESS:PORT", help_heading = "Consul")]
    pub consul_listen: Option<SocketAddr>,

    /// Name of the data centre. Requests for another one are rejected
    #[arg(long, env = "CONSUL_DATACENTER", default_value = "dc1", value_name = "NAME", help_heading = "Consul")]
    pub consul_datacenter: String,

    /// Minimum TTL of a session in seconds (1 to 86400)
    #[arg(long, env = "CONSUL_SESSION_TTL_MIN_SEC", default_value = "10", value_name = "SECONDS",
        value_parser = clap::value_parser!(u64).range(1..=86_400), help_heading = "Consul")]
    pub consul_session_ttl_min_sec: u64,

    /// Names and URLs of nodes that are not in the first ring, but may have joined since. For a program that starts the nodes itself.
    #[arg(skip)]
    pub later_nodes: Vec<(String, String)>,

    /// Whether such a program has set `BACKENDS`. The log then does not advise changing it.
    #[arg(skip)]
    pub has_own_nodes: bool,

    /// Credentials for etcd.
    #[command(flatten)]
    pub etcd: EtcdArgs,
}

impl Config {
    /// The nodes of `BACKENDS`.
    ///
    /// # Errors
    /// `BACKENDS` cannot be used.
    pub(crate) fn nodes(&self) -> Result<Vec<Backend>, RingError> {
        Backend::parse_list(&Backend::with_plain_scheme(&self.backends, self.has_tls()))
    }

    pub(crate) fn later_nodes(&self) -> Result<Vec<Backend>, RingError> {
        let entries = self.later_nodes.iter().map(|(name, url)| format!("{name}={url}"));
        entries.map(|entry| Backend::parse(&Backend::with_plain_scheme(&entry, self.has_tls()))).collect()
    }

    /// Whether the nodes are reached over TLS.
    #[must_use]
    pub(crate) fn has_tls(&self) -> bool {
        self.door.security.tls.tls_cert.is_some()
    }

    /// Pause between two hint flushes.
    #[must_use]
    pub(crate) fn hint_flush(&self) -> Duration {
        Duration::from_secs_f64(self.hint_flush_sec.clamp(PAUSE_SEC_MIN, HINT_FLUSH_SEC_MAX))
    }
}

impl Config {
    /// Pause between two comparisons of replicas.
    #[must_use]
    pub(crate) fn repair_every(&self) -> Duration {
        Duration::from_secs_f64(self.repair_every_sec.clamp(PAUSE_SEC_MIN, BACKGROUND_SEC_MAX))
    }

    /// Pause between two collections.
    #[must_use]
    pub(crate) fn collect_every(&self) -> Duration {
        Duration::from_secs_f64(self.collect_every_sec.clamp(PAUSE_SEC_MIN, BACKGROUND_SEC_MAX))
    }

    /// How long tombstones are kept.
    #[must_use]
    pub(crate) fn tombstone_keep(&self) -> Duration {
        Duration::from_secs_f64(self.tombstone_keep_sec.clamp(0.0, BACKGROUND_SEC_MAX))
    }
}

impl Program for Config {
    const NAME: &'static str = "kvfront";

    fn common(&self) -> &CommonArgs {
        &self.common
    }

    fn door(&self) -> Option<&DoorArgs> {
        Some(&self.door)
    }

    fn listen(&self) -> Option<SocketAddr> {
        Some(self.listen)
    }

    /// Leaves one processor to other programs and to the kernel, which spends as much time on the messages as kvfront does.
    fn worker_threads(processors: usize) -> usize {
        processors.saturating_sub(1).max(1)
    }

    fn validate(&self) -> Result<(), SettingError> {
        self.traces.validate()?;
        if let Some(addr) = self.consul_listen.filter(|_| !cfg!(feature = "consul")) {
            let reason = "this demo build has no Consul API";
            return Err(SettingError::refused(
                "CONSUL_LISTEN",
                &addr.to_string(),
                &reason,
                "the full build: cargo run --release",
            ));
        }
        if self.hint_flush_sec > HINT_FLUSH_SEC_MAX {
            let takes = format!("seconds above 0, at most {HINT_FLUSH_SEC_MAX}");
            return Err(SettingError::new("HINT_FLUSH_SEC", self.hint_flush_sec, takes));
        }
        for (setting, seconds) in [
            ("REPAIR_EVERY_SEC", self.repair_every_sec),
            ("COLLECT_EVERY_SEC", self.collect_every_sec),
            ("TOMBSTONE_KEEP_SEC", self.tombstone_keep_sec),
        ] {
            if seconds > BACKGROUND_SEC_MAX {
                let takes = format!("seconds above 0, at most {BACKGROUND_SEC_MAX}");
                return Err(SettingError::new(setting, seconds, takes));
            }
        }
        if !(1..=MAX_CLOCK_SKEW_MS_MAX).contains(&self.max_clock_skew_ms) {
            let takes = format!("milliseconds from 1 to {MAX_CLOCK_SKEW_MS_MAX}");
            return Err(SettingError::new("MAX_CLOCK_SKEW_MS", self.max_clock_skew_ms, takes));
        }
        if self.max_value_bytes > MAX_VALUE_BYTES_MAX {
            let takes = format!("bytes from 1 to {MAX_VALUE_BYTES_MAX}");
            return Err(SettingError::new("MAX_VALUE_BYTES", self.max_value_bytes, takes));
        }
        if self.max_watchers > MAX_WATCHERS_MAX {
            let takes = format!("clients from 1 to {MAX_WATCHERS_MAX}");
            return Err(SettingError::new("MAX_WATCHERS", self.max_watchers, takes));
        }
        if self.etcd.target(&self.backends)?.is_some() {
            return Ok(());
        }
        // Whether `RF` fits is checked at the start, because it does not matter if the nodes have stored a ring.
        match self.nodes() {
            Ok(_) => Ok(()),
            Err(error) => {
                let takes = format!(
                    "distinct nodes like http://kvstore_a:9000 or a=http://kvstore_a:9000, comma-separated ({error})"
                );
                Err(SettingError::new("BACKENDS", format!("{:?}", self.backends), takes))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use service::program::Program;
    use service::settings::{SettingError, try_parse_from};

    use super::Config;

    fn parse(args: &[&str]) -> Result<Config, SettingError> {
        let args = ["kvfront"].iter().chain(args).copied();
        let config: Config = try_parse_from(args)?;
        config.validate()?;
        Ok(config)
    }

    #[test]
    fn defaults_are_the_documented_ones() {
        let config = parse(&["--backends", "http://a:1,http://b:1,http://c:1"]).unwrap();
        assert_eq!((config.rf, config.read_repair, config.max_clock_skew_ms), (2, true, 500));
        assert_eq!((config.max_value_bytes, config.listen.port()), (1 << 20, 9000));
        assert_eq!(config.max_watchers, 16_384);
        assert_eq!(config.hint_flush().as_millis(), 2_000);
        assert_eq!((config.repair_every().as_secs(), config.repair_keys_per_sec), (60, 2_000));
        assert_eq!((config.collect_every().as_secs(), config.tombstone_keep().as_secs()), (5, 30));
    }

    #[test]
    fn bad_values_name_setting_value_and_expectation() {
        let three = ["--backends", "http://a:1,http://b:1,http://c:1"];
        for (args, parts) in [
            (vec!["--backends", "ftp://a:1"], vec!["BACKENDS", "ftp"]),
            (vec![three[0], three[1], "--max-watchers", "0"], vec!["MAX_WATCHERS"]),
            (vec![three[0], three[1], "--max-watchers", "1000001"], vec!["MAX_WATCHERS", "1000001", "1000000"]),
            (vec![three[0], three[1], "--max-clock-skew-ms", "0"], vec!["MAX_CLOCK_SKEW_MS", "60000"]),
            (vec![three[0], three[1], "--max-value-bytes", "9999999"], vec!["MAX_VALUE_BYTES", "4194304"]),
            (vec![three[0], three[1], "--read-repair", "maybe"], vec!["READ_REPAIR", "maybe"]),
            (vec![three[0], three[1], "--hint-flush-sec", "0"], vec!["HINT_FLUSH_SEC", "above 0"]),
            (vec![three[0], three[1], "--tombstone-keep-sec", "90000"], vec!["TOMBSTONE_KEEP_SEC", "86400"]),
            (vec![three[0], three[1], "--repair-keys-per-sec", "0"], vec!["REPAIR_KEYS_PER_SEC"]),
            (vec![three[0], three[1], "--default-consistency", "all"], vec!["DEFAULT_CONSISTENCY", "quorum"]),
        ] {
            let error = parse(&args).unwrap_err().to_string();
            for part in parts {
                assert!(error.contains(part), "{error:?} should contain {part:?}");
            }
        }
    }
}
