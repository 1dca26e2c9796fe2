//! Checks how long the disk takes to sync. Every write to the KV waits for that, and on a laptop all nodes share one drive.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use http_client::Credentials;

use super::finding::Finding;
use super::location::Location;
use super::machine::nearest_existing;
use super::services::{KVSTORES, PROBE_TIMEOUT};
use crate::gateway;

/// The demo syncs up to about 70 times a second, which at this duration keeps a drive busy most of the time.
const SLOW: Duration = Duration::from_millis(10);
/// Fewer syncs say too little about a drive.
const SAMPLES: usize = 5;
const ADVICE: &str = "requests are slow, and nodes may be suspected: move DATA_DIR (or the nodes' volumes) to a faster drive, \
                      or let the demo write less with LOW_RPS=0.05 PEAK_RPS=0.05 DRONE_TICK_SEC=1.5";

/// Rates the slowest running node by its own commits, since its disk may be in a container.
pub(super) async fn of_nodes(
    location: Location<'_>,
    running: &[(&str, u16)],
    credentials: &Credentials,
) -> Option<Finding> {
    let client = gateway::client(credentials, PROBE_TIMEOUT).meant_for("kvstore");
    let mut slowest = None;
    for (name, port) in running.iter().filter(|(name, _)| KVSTORES.contains(name)) {
        let request = client.get(format!("{}/metrics", location.url(name, *port)));
        let body = async { request.send().await?.success()?.bytes().await };
        let metrics = String::from_utf8(body.await.unwrap_or_default()).unwrap_or_default();
        slowest = slowest.max(mean_commit(&metrics).map(|mean| (mean, name)));
    }
    slowest.map(|(mean, name)| finding(mean, &format!("per commit of {name}, on average")))
}

/// Rates the drive of the data folder by syncing a temporary file. `None` if this user cannot write there.
pub(super) fn of_folder(data_dir: &Path) -> Option<Finding> {
    let folder = nearest_existing(data_dir);
    Some(finding(median_sync(folder).ok()?, &format!("per sync at {}", folder.display())))
}

fn mean_commit(metrics: &str) -> Option<Duration> {
    let value = |name: &str| metrics.lines().find_map(|line| line.strip_prefix(name)?.parse::<f64>().ok());
    let count = value("kvstore_commit_seconds_count ").filter(|count| *count >= SAMPLES as f64)?;
    Duration::try_from_secs_f64(value("kvstore_commit_seconds_sum ")? / count).ok()
}

fn median_sync(folder: &Path) -> io::Result<Duration> {
    let path = folder.join(format!(".doctor-{}", std::process::id()));
    let mut file = File::create_new(&path)?;
    // Removed first, so that an interrupted run leaves nothing behind.
    std::fs::remove_file(&path)?;
    let mut times = [Duration::ZERO; SAMPLES];
    for time in &mut times {
        file.write_all(&[1; 4_096])?;
        let started = Instant::now();
        file.sync_data()?;
        *time = started.elapsed();
    }
    times.sort();
    Ok(times[SAMPLES / 2])
}

fn finding(time: Duration, what: &str) -> Finding {
    let found = format!("{:.1} ms {what}", time.as_secs_f64() * 1_000.0);
    if time < SLOW { Finding::ok("syncs", found) } else { Finding::hint("syncs", found, ADVICE) }
}
