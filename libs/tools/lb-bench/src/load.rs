//! Runs wrk for one window, and measures the CPU time of the proxy.

use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use serde::{Deserialize, Serialize};

use crate::args::{Args, Route};

/// A script for wrk that prints the results as one line of JSON instead of a table for people. wrk gives times in
/// microseconds.
const SCRIPT: &str = r#"
done = function(summary, latency, requests)
  local e = summary.errors
  io.write(string.format(
    '\nRESULT {"seconds":%.6f,"requests":%d,"bytes":%d,"p50_ms":%.4f,"p99_ms":%.4f,"max_ms":%.4f,"errors":%d}\n',
    summary.duration / 1e6, summary.requests, summary.bytes, latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
    latency.max / 1e3, e.connect + e.read + e.write + e.status + e.timeout))
end
"#;

#[derive(Debug, Deserialize)]
struct WrkOutput {
    seconds: f64,
    requests: u64,
    bytes: u64,
    p50_ms: f64,
    p99_ms: f64,
    max_ms: f64,
    errors: u64,
}

/// The figures of one window.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct WindowFigures {
    /// Length of the window.
    pub(crate) seconds: f64,
    /// Answers received within it.
    pub(crate) requests: u64,
    /// Answers a second.
    pub(crate) requests_per_sec: f64,
    /// Median latency, milliseconds.
    pub(crate) p50_ms: f64,
    /// 99th percentile, milliseconds.
    pub(crate) p99_ms: f64,
    /// The longest, milliseconds.
    pub(crate) max_ms: f64,
    /// User and system time of the proxy per 1,000 requests. `None` without a proxy.
    pub(crate) proxy_cpu_sec_per_1000: Option<f64>,
}

/// Sends requests to `url` for one window. Any unexpected answer is an error, because a rate that includes failures
/// means nothing.
pub(crate) fn window(
    args: &Args,
    via: Route,
    url: &str,
    proxy: Option<u32>,
    answer_bytes: u32,
) -> anyhow::Result<WindowFigures> {
    let mut script = tempfile::Builder::new().suffix(".lua").tempfile_in(&args.dir)?;
    script.write_all(SCRIPT.as_bytes())?;
    let run = |seconds: u32| -> anyhow::Result<WrkOutput> {
        let mut command = Command::new("taskset");
        command.args(["-c", &args.other_cpus, "wrk", "-t1", "--latency", "--timeout=5s"]);
        command.arg(format!("-c{}", args.connections)).arg(format!("-d{seconds}s"));
        if via == Route::Secure {
            command.arg(format!("-HAuthorization: Bearer dd_{:016}_{:072}", 0, 0));
        }
        command.arg("-s").arg(script.path()).arg(url);
        let output = command.output().context("cannot start taskset and wrk")?;
        let text = String::from_utf8_lossy(&output.stdout);
        let Some((_, result)) = text.rsplit_once("RESULT ") else {
            bail!("wrk said: {text}{}", String::from_utf8_lossy(&output.stderr));
        };
        serde_json::from_str(result).with_context(|| format!("wrk said: {result}"))
    };
    // Warm-up after the pause: opens the connections to the backend, and warms caches and branch predictors.
    run(1)?;
    let before = proxy.and_then(used_sec);
    let said = run(args.seconds)?;
    let after = proxy.and_then(used_sec);
    ensure!(said.errors == 0, "{} of {} requests failed", said.errors, said.requests);
    ensure!(said.requests > 0, "nothing was answered within {} s", args.seconds);
    ensure!(
        said.bytes / said.requests >= u64::from(answer_bytes),
        "responses had {} bytes including headers; expected at least {answer_bytes}",
        said.bytes / said.requests
    );
    let requests = said.requests as f64;
    Ok(WindowFigures {
        seconds: said.seconds,
        requests: said.requests,
        requests_per_sec: requests / said.seconds,
        p50_ms: said.p50_ms,
        p99_ms: said.p99_ms,
        max_ms: said.max_ms,
        proxy_cpu_sec_per_1000: before.zip(after).map(|(before, after)| (after - before) * 1000.0 / requests),
    })
}

/// Pause between two checks whether a server is up.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(20);

/// CPU time of a process in seconds. `None` if the system does not report it.
fn used_sec(pid: u32) -> Option<f64> {
    kv_bench::cpu::used_by(&[pid]).map(|used| used.as_secs_f64())
}
