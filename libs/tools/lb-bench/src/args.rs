//! Settings of the load balancer benchmark.

use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use serde::Serialize;

/// Benchmark lb against nginx and HAProxy, with the same requests over several rounds
///
/// Starts a backend (nginx with constant responses) and each proxy with one worker, pinned to its own CPUs. See
/// docs/reference/benchmarks.md.
#[derive(Debug, Clone, Parser, Serialize)]
#[command(name = "lb-bench", version)]
pub(crate) struct Args {
    /// Proxies to measure, comma-separated
    #[arg(long, value_enum, value_delimiter = ',', default_value = "direct,ours,nginx,haproxy", value_name = "WAYS")]
    pub(crate) targets: Vec<Route>,

    /// Response sizes in bytes, comma-separated
    #[arg(long, value_delimiter = ',', default_value = "1024,65536", value_name = "BYTES",
          value_parser = clap::value_parser!(u32).range(1..=16_777_216))]
    pub(crate) sizes: Vec<u32>,

    /// Connections of the load generator
    #[arg(long, default_value_t = 64, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) connections: u32,

    /// Number of rounds; each measures every proxy once
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) rounds: u32,

    /// Length of one measured window, whole seconds
    #[arg(long, default_value_t = 5, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=3_600))]
    pub(crate) seconds: u32,

    /// CPUs for the proxy, in taskset's list format
    #[arg(long, default_value = "0", value_name = "LIST")]
    pub(crate) proxy_cpus: String,

    /// CPUs for the load generator and the backend, in taskset's list format
    #[arg(long, default_value = "1", value_name = "LIST")]
    pub(crate) other_cpus: String,

    /// Folder for temporary logs and configuration files
    #[arg(long, default_value = ".", value_name = "FOLDER")]
    pub(crate) dir: PathBuf,

    /// The program lb [default: beside this program]
    #[arg(long, value_name = "FILE")]
    pub(crate) lb: Option<PathBuf>,

    /// Label stored with the results, such as a commit id
    #[arg(long, default_value = "", value_name = "TEXT")]
    pub(crate) label: String,

    /// Write all results to this file
    #[arg(long, value_name = "FILE")]
    #[serde(skip)]
    pub(crate) json: Option<PathBuf>,
}

/// A way from the load generator to the backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Route {
    /// No proxy: the upper bound of load generator and backend.
    Direct,
    /// Our lb.
    Ours,
    /// Our lb with SECURE=1, and a key in each request.
    Secure,
    /// Our lb with HTTPS towards the load generator. Needs openssl.
    Tls,
    /// nginx.
    Nginx,
    /// HAProxy.
    Haproxy,
}

impl Route {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Ours => "ours",
            Self::Secure => "secure",
            Self::Tls => "tls",
            Self::Nginx => "nginx",
            Self::Haproxy => "haproxy",
        }
    }
}
