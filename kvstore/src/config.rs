//! Settings of a node: each an environment variable and a flag.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Parser;
use service::memory::scaled;
use service::origin_check::DoorArgs;
use service::program::Program;
use service::settings::{CommonArgs, SettingError, non_negative, switch};

use crate::storage::FULL_CACHE_BYTES;

/// Largest value that can be allowed: several must fit into one message between kvfront and kvstore.
pub(crate) const MAX_VALUE_BYTES_LIMIT: usize = 8 * 1024 * 1024;

/// Largest clock skew that can be allowed, in milliseconds: with more, a lock could be held twice for longer than anybody would accept.
pub(crate) const MAX_CLOCK_SKEW_LIMIT_MS: u64 = 60_000;

/// Smallest disk reserve: the size of the smallest segment, whose live records have to fit.
const MIN_DISK_RESERVE_BYTES: u64 = 1024 * 1024;

/// One node of the KV cluster: SQLite with group commit and an LRU cache behind HTTP
#[derive(Debug, Clone, Parser)]
#[command(name = "kvstore", version)]
pub struct Config {
    /// The database file; its directory must exist
    #[arg(long, env = "DB_FILE", default_value = "/data/kv_store.db", value_name = "PATH")]
    pub db_file: PathBuf,

    /// Maximum records in the cache; 0 disables the cache
    #[arg(long, env = "MAX_CACHE_ITEMS", default_value_t = 10_000, value_name = "N")]
    pub max_cache_items: usize,

    /// Maximum cache size in bytes, including keys and overhead; 0 disables the cache. The default is at most an eighth
    /// of SERVICE_MEMORY [default: 33554432]
    #[arg(long, env = "MAX_CACHE_SIZE_BYTES", value_name = "BYTES")]
    pub max_cache_size_bytes: Option<usize>,

    /// Disk space reserved so that a full disk still serves reads, deletes and locks, bytes; at least 1048576, capped
    /// at an eighth of the file system; 0 disables the reserve
    #[arg(long, env = "DISK_RESERVE_BYTES", default_value_t = 33_554_432, value_name = "BYTES")]
    pub disk_reserve_bytes: u64,

    /// Pause between two background checks of all files for damage, seconds; a check reads 1 MiB per second; 0 disables it
    #[arg(long, env = "SCRUB_EVERY_SEC", default_value = "60", value_name = "SECONDS", value_parser = non_negative)]
    pub scrub_every_sec: f64,

    /// Address to listen on; port 0 picks a free port and prints it
    #[arg(long, env = "LISTEN", default_value = "0.0.0.0:9000", value_name = "ADDRESS:PORT")]
    pub listen: SocketAddr,

    /// Maximum value size, bytes of JSON text (at most 8388608)
    #[arg(long, env = "MAX_VALUE_BYTES", default_value_t = kv_api::MAX_VALUE_BYTES, value_name = "BYTES",
        help_heading = "Limits")]
    pub max_value_bytes: usize,

    /// How far a sender's clock may be ahead of this machine's, milliseconds (at most 60000); messages beyond that are
    /// rejected
    #[arg(long, env = "MAX_CLOCK_SKEW_MS", default_value_t = 500, value_name = "MS", help_heading = "Limits")]
    pub max_clock_skew_ms: u64,

    /// 1 forgets the stored ring at startup and adopts that of the next kvfront (its BACKENDS and RF). Only for
    /// renaming nodes, as it moves no keys; rejected once `dronedispatch ring` has changed the ring
    #[arg(
        long,
        env = "ADOPT_RING",
        default_value = "0",
        value_name = "0|1",
        value_parser = switch,
        action = clap::ArgAction::Set
    )]
    pub adopt_ring: bool,

    /// URL of kvfront, to look up stored API keys with SECURE=1. Without it, only derived keys can read this server's
    /// metrics
    #[arg(long, env = "KV_URL", value_name = "URL", help_heading = "Security")]
    pub kv_url: Option<String>,

    /// Access control settings.
    #[command(flatten)]
    pub door: DoorArgs,

    /// Settings common to all programs.
    #[command(flatten)]
    pub common: CommonArgs,
}

impl Config {
    /// `MAX_CACHE_SIZE_BYTES`, or its default for the memory of this process.
    pub(crate) fn cache_bytes(&self) -> usize {
        self.max_cache_size_bytes.unwrap_or_else(|| scaled(FULL_CACHE_BYTES))
    }
}

impl Program for Config {
    const NAME: &'static str = "kvstore";

    fn common(&self) -> &CommonArgs {
        &self.common
    }

    fn door(&self) -> Option<&DoorArgs> {
        Some(&self.door)
    }

    fn listen(&self) -> Option<SocketAddr> {
        Some(self.listen)
    }

    /// Uses half of the processors and leaves the rest to the writer's thread. That is enough, because requests come in a few large
    /// messages.
    fn worker_threads(processors: usize) -> usize {
        processors.div_ceil(2)
    }

    fn validate(&self) -> Result<(), SettingError> {
        if self.max_value_bytes == 0 || self.max_value_bytes > MAX_VALUE_BYTES_LIMIT {
            let takes = format!("1 to {MAX_VALUE_BYTES_LIMIT} bytes");
            return Err(SettingError::new("MAX_VALUE_BYTES (--max-value-bytes)", self.max_value_bytes, takes));
        }
        if (1..MIN_DISK_RESERVE_BYTES).contains(&self.disk_reserve_bytes) {
            let takes = format!("0, or at least {MIN_DISK_RESERVE_BYTES} bytes");
            return Err(SettingError::new("DISK_RESERVE_BYTES (--disk-reserve-bytes)", self.disk_reserve_bytes, takes));
        }
        if self.max_clock_skew_ms > MAX_CLOCK_SKEW_LIMIT_MS {
            let takes = format!("0 to {MAX_CLOCK_SKEW_LIMIT_MS} milliseconds");
            return Err(SettingError::new("MAX_CLOCK_SKEW_MS (--max-clock-skew-ms)", self.max_clock_skew_ms, takes));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use service::settings::try_parse_from;

    use super::*;

    #[test]
    fn defaults_are_the_documented_ones() {
        let config: Config = try_parse_from(["kvstore"]).unwrap();
        assert_eq!(config.db_file, PathBuf::from("/data/kv_store.db"));
        assert_eq!((config.max_cache_items, config.cache_bytes()), (10_000, 33_554_432));
        assert_eq!((config.max_value_bytes, config.max_clock_skew_ms), (1_048_576, 500));
        assert_eq!(config.disk_reserve_bytes, 33_554_432);
        assert_eq!(config.listen.to_string(), "0.0.0.0:9000");
        assert!(!config.adopt_ring);
        config.validate().unwrap();
    }

    #[test]
    fn values_out_of_range_are_named() {
        let rejection_of = |args: [&str; 2]| {
            let config: Config = try_parse_from(["kvstore", args[0], args[1]]).unwrap();
            config.validate().unwrap_err().to_string()
        };
        assert!(rejection_of(["--max-value-bytes", "0"]).contains("MAX_VALUE_BYTES"));
        assert!(rejection_of(["--max-clock-skew-ms", "60001"]).contains("MAX_CLOCK_SKEW_MS"));
        assert!(rejection_of(["--disk-reserve-bytes", "32"]).contains("DISK_RESERVE_BYTES"));
        let adopt: Config = try_parse_from(["kvstore", "--adopt-ring", "1"]).unwrap();
        assert!(adopt.adopt_ring);
        let error = try_parse_from::<Config>(["kvstore", "--adopt-ring", "maybe"]).unwrap_err().to_string();
        assert!(error.contains("ADOPT_RING"), "{error}");
        let empty = try_parse_from::<Config>(["kvstore", "--db-file", ""]).unwrap_err().to_string();
        assert!(empty.contains("DB_FILE"), "{empty}");
    }
}
