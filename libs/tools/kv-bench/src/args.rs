//! Settings of the KV benchmark.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::bail;

use crate::report::Target;
use crate::work::{Access, BATCH_KEYS, SCAN_KEYS, Work, Works};

/// Most loaded keys. Their names have eight digits.
const MAX_KEYS: u64 = 99_999_999;
/// Most clients. Each needs a connection, and so file descriptors on both sides.
const MAX_CLIENTS: usize = 4_096;

/// Benchmark the KV against etcd and Redis, with the same workloads over several rounds
///
/// Starts kvstores and a kvfront (from this program's folder), three etcd members and a Redis, with their data in a
/// temporary folder. See docs/reference/benchmarks.md.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Systems to measure, comma-separated
    #[arg(long, value_enum, value_delimiter = ',', default_value = "ours,etcd,redis", value_name = "SYSTEMS")]
    pub targets: Vec<Target>,

    /// Measure only the running kvfront at this URL, http://host:port; leaves keys with the prefix `bench-` behind
    #[arg(long, conflicts_with = "targets", value_name = "URL")]
    pub url: Option<String>,

    /// With --url: comma-separated process ids of the servers, to measure their CPU time
    #[arg(long, requires = "url", value_delimiter = ',', value_name = "PIDS")]
    pub pids: Vec<u32>,

    /// Number of kvstores, 2 to 64; etcd always has three members
    #[arg(long, default_value_t = 3, conflicts_with = "url", value_name = "N", value_parser = clap::value_parser!(u8).range(2..=64))]
    pub nodes: u8,

    /// Comma-separated workloads: get, put, cas-create, cas-update, cas-hot, mix, batch, scan, scan-changing, lock, or all
    #[arg(long, default_value = "all", value_name = "KINDS")]
    pub work: Works,

    /// Concurrent clients, each with one connection; a comma-separated list is measured in turn
    #[arg(long, value_delimiter = ',', default_value = "32", value_name = "NUMBERS")]
    pub clients: Vec<usize>,

    /// Number of preloaded keys; at least 1000 for scan and 100 for batch; accepts a list
    #[arg(long, value_delimiter = ',', default_value = "1000", value_name = "NUMBERS")]
    pub keys: Vec<u64>,

    /// Key access distribution; accepts a list
    #[arg(long, value_enum, value_delimiter = ',', default_value = "even", value_name = "WAYS")]
    pub access: Vec<Access>,

    /// Total operations per second (open loop); with 0, each client waits for a response before its next request
    /// (closed loop); accepts a list
    #[arg(long, value_delimiter = ',', default_value = "0", value_name = "NUMBERS")]
    pub rate: Vec<f64>,

    /// Number of rounds; each measures every system once
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub rounds: u32,

    /// Length of one measured window, seconds
    #[arg(long, default_value_t = 2.0, value_name = "SECONDS")]
    pub seconds: f64,

    /// Warm-up before each window, seconds
    #[arg(long, default_value_t = 0.5, value_name = "SECONDS")]
    pub warm_up_sec: f64,

    /// Threads of the load generator; it shares the machine with the servers
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=64))]
    pub threads: u16,

    /// Folder for the servers' data; should be on a real disk
    #[arg(long, default_value = ".", value_name = "FOLDER")]
    pub dir: PathBuf,

    /// Folder of the programs kvstore and kvfront [default: where this program is]
    #[arg(long, value_name = "FOLDER")]
    pub bin_dir: Option<PathBuf>,

    /// Connect all clients of etcd to its leader, instead of spreading them over the members
    #[arg(long)]
    pub etcd_leader_only: bool,

    /// Label stored with the results, such as a commit id
    #[arg(long, default_value = "", value_name = "TEXT")]
    pub label: String,

    /// Write all results to this file
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,

    /// Plot the results relative to etcd in this file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

impl Args {
    /// Checks settings that depend on each other.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub(crate) fn validate(&self) -> anyhow::Result<()> {
        let seconds = |name: &str, value: f64, least: f64| {
            if (least..=3_600.0).contains(&value) {
                return Ok(());
            }
            bail!("--{name}: got {value}; expected {least} to 3600 seconds")
        };
        seconds("seconds", self.seconds, 0.01)?;
        seconds("warm-up-sec", self.warm_up_sec, 0.0)?;
        if let Some(rate) = self.rate.iter().find(|rate| !(0.0..=1e6).contains(*rate)) {
            bail!("--rate: got {rate}; expected 0 to 1000000 operations a second");
        }
        if let Some(clients) = self.clients.iter().find(|n| !(1..=MAX_CLIENTS).contains(*n)) {
            bail!("--clients: got {clients}; expected 1 to {MAX_CLIENTS}");
        }
        let least = self.work.0.iter().map(|work| keys_needed(*work)).max().unwrap_or(1);
        if let Some(keys) = self.keys.iter().find(|n| !(least..=MAX_KEYS).contains(*n)) {
            bail!("--keys: got {keys}; this work takes {least} to {MAX_KEYS}");
        }
        // The files are written last, when an error would lose the figures.
        for (flag, file) in [("json", &self.json), ("svg", &self.svg)] {
            let folder = file.as_deref().and_then(Path::parent);
            if let Some(folder) = folder.filter(|folder| !folder.as_os_str().is_empty() && !folder.is_dir()) {
                bail!("--{flag}: {} is not a folder", folder.display());
            }
        }
        Ok(())
    }

    /// Length of a window.
    pub(crate) fn length(&self) -> Duration {
        Duration::from_secs_f64(self.seconds)
    }

    /// Length of the warm-up.
    pub(crate) fn warm_up(&self) -> Duration {
        Duration::from_secs_f64(self.warm_up_sec)
    }
}

fn keys_needed(work: Work) -> u64 {
    match work {
        Work::Scan | Work::ScanChanging => SCAN_KEYS as u64,
        Work::Batch => BATCH_KEYS as u64,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        args: Args,
    }

    fn parse(args: &[&str]) -> Args {
        Cli::try_parse_from(std::iter::once(&"bench").chain(args)).unwrap().args
    }

    #[test]
    fn the_defaults_can_be_used() {
        let args = parse(&[]);
        args.validate().unwrap();
        assert_eq!(args.targets, [Target::Ours, Target::Etcd, Target::Redis]);
        assert_eq!((args.work.0.len(), args.clients.as_slice(), args.keys.as_slice()), (10, &[32][..], &[1_000][..]));
    }

    #[test]
    fn what_cannot_be_measured_is_refused() {
        for bad in [
            &["--keys", "999"][..],
            &["--keys", "99", "--work", "batch"],
            &["--clients", "0"],
            &["--rate=-1"],
            &["--rate", "nan"],
            &["--seconds", "0"],
            &["--json", "/no/such/folder/figures.json"],
        ] {
            assert!(parse(bad).validate().is_err(), "{bad:?}");
        }
        parse(&["--keys", "1", "--work", "get", "--clients", "1,32,256", "--json", "figures.json"]).validate().unwrap();
    }
}
