//! Runs the benchmark against real kvstores and a real kvfront in this process, with tiny windows. Every kind of work
//! must succeed without failures. Speed is not checked.
#![expect(clippy::unwrap_used, reason = "a panic here is the report")]

use std::path::Path;
use std::time::{Duration, Instant};

use clap::Parser;
use kv_bench::{Args, Report, Work};
use service::Shutdown;
use tokio::net::TcpListener;

#[derive(Debug, Parser)]
struct Cli {
    #[command(flatten)]
    args: Args,
}

async fn listener() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    (listener, url)
}

/// Starts a cluster and returns the URL of its kvfront.
async fn cluster(folder: &Path) -> String {
    let mut backends = Vec::new();
    for node in ["a", "b", "c"] {
        let (listener, url) = listener().await;
        let file = folder.join(node);
        let config = service::settings::try_parse_from(["kvstore", "--db-file", file.to_str().unwrap()]).unwrap();
        tokio::spawn(kvstore::run(config, listener, Shutdown::new()));
        backends.push(format!("{node}={url}"));
    }
    let (listener, url) = listener().await;
    let config = service::settings::try_parse_from(["kvfront", "--backends", &backends.join(",")]).unwrap();
    tokio::spawn(kvfront::run(config, listener, Shutdown::new()));
    url
}

/// Measures with `flags`, and repeats with longer windows until there are no failures. The cluster needs a moment at
/// first, and on a busy machine one operation can outlast a window. Also returns the window's length in fifths of a second.
async fn bench(url: &str, flags: &[&str]) -> (Report, u32) {
    let (deadline, mut fifths) = (Instant::now() + Duration::from_secs(120), 1);
    loop {
        let seconds = (f64::from(fifths) / 5.0).to_string();
        let windows = ["bench", "--url", url, "--rounds", "1", "--seconds", &seconds, "--warm-up-sec", "0.05"];
        let Cli { args } = Cli::try_parse_from(windows.iter().chain(flags)).unwrap();
        let trouble = match kv_bench::run(&args, &|_| {}).await {
            Ok(report) if is_well(&report) => return (report, fifths),
            Ok(report) => {
                fifths *= 2;
                report.table()
            }
            Err(error) => format!("{error:#}"),
        };
        assert!(Instant::now() < deadline, "{trouble}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Whether all work succeeded without failures.
fn is_well(report: &Report) -> bool {
    report.series.iter().all(|series| {
        let round = &series.rounds[0];
        round.ops > 0 && round.failures() == 0
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_work_succeeds() {
    let folder = tempfile::tempdir().unwrap();
    let url = cluster(folder.path()).await;

    let (closed, _) = bench(&url, &["--clients", "3"]).await;
    let works: Vec<_> = closed.series.iter().map(|series| series.scenario.work).collect();
    assert_eq!(works, Work::ALL);
    for round in closed.series.iter().map(|series| &series.rounds[0]) {
        assert!(0.0 < round.p50_ms && round.p50_ms <= round.p99_ms && round.p99_ms <= round.max_ms, "{round:?}");
    }

    let json = folder.path().join("report.json");
    let flags = ["--clients", "3", "--rate", "50", "--work", "get,put,cas-hot", "--json", json.to_str().unwrap()];
    let (open, fifths) = bench(&url, &flags).await;
    // A slow machine may not complete everything that is due, but it must not do more.
    assert!(open.series.iter().all(|series| series.rounds[0].ops <= 10 * u64::from(fifths) + 4), "{}", open.table());
    let written: serde_json::Value = serde_json::from_slice(&std::fs::read(json).unwrap()).unwrap();
    assert_eq!(written["series"].as_array().unwrap().len(), 3);
}
