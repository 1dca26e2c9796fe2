//! Health checks: find failing gateways before a request does.
//!
//! All gateways are checked at the same time, once per interval. A gateway that fails `fall` times in a row is ejected.
//! After `rise` passed checks in a row it returns, with a gradually growing share. At least half of the gateways always
//! remain. Any status below 500 passes, because the check tests the process, not a page.

use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{TryFutureExt as _, join_all};
use http_client::identity::{CLUSTER_HEADER, cluster_at, confirm};
use service::tls::{Stream, Tls};
use service::{Heartbeat, Shutdown};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::balancing::backends::Backends;
use crate::config::Config;
use crate::limits::{CHECK_HEAD_MAX_BYTES, seconds};
use crate::net::hosts::Hosts;

/// When and how gateways are checked.
#[derive(Debug, Clone)]
pub(crate) struct Checks {
    /// The path that is requested.
    pub(crate) path: String,
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    /// Passed checks in a row after which a gateway returns.
    pub(crate) rise: u32,
    /// Failures in a row after which a gateway is ejected.
    pub(crate) fall: u32,
}

impl Checks {
    /// `None` if health checks are turned off.
    pub(crate) fn of(config: &Config) -> Option<Self> {
        let faults = &config.faults;
        (faults.lb_health_interval_sec > 0.0).then(|| Self {
            path: faults.lb_health_path.clone(),
            interval: seconds(faults.lb_health_interval_sec),
            timeout: seconds(faults.lb_health_timeout_ms / 1000.0),
            rise: faults.lb_health_rise,
            fall: faults.lb_health_fall,
        })
    }
}

/// The checks of one gateway that have passed or failed in a row.
#[derive(Debug, Clone, Copy, Default)]
struct Streak {
    good: u32,
    bad: u32,
}

impl Streak {
    fn record(&mut self, is_good: bool) {
        *self = if is_good {
            Self { good: self.good.saturating_add(1), bad: 0 }
        } else {
            Self { good: 0, bad: self.bad.saturating_add(1) }
        };
    }
}

/// Runs the checks until `shutdown`.
pub(crate) async fn keep_checked<F, Fut>(
    backends: Arc<Backends>,
    checks: Checks,
    check: F,
    heartbeat: Heartbeat,
    shutdown: Shutdown,
) where
    F: Fn(SocketAddr) -> Fut + Send,
    Fut: Future<Output = io::Result<()>> + Send,
{
    let mut streaks: HashMap<SocketAddr, Streak> = HashMap::new();
    loop {
        let list = backends.list();
        streaks.retain(|addr, _| list.iter().any(|backend| backend.addr == *addr));
        let results = list.iter().map(|backend| {
            let begun = Instant::now();
            let checked = check(backend.addr).inspect_ok(move |()| {
                backend.health.record_passed_check(Instant::now());
                backend.counters.check_seconds.set(begun.elapsed().as_secs_f64());
            });
            async {
                tokio::time::timeout(checks.timeout, checked).await.unwrap_or_else(|_| {
                    let reason = format!("no response within {:?}", checks.timeout);
                    Err(io::Error::new(io::ErrorKind::TimedOut, reason))
                })
            }
        });
        for (backend, result) in list.iter().zip(join_all(results).await) {
            let streak = streaks.entry(backend.addr).or_default();
            streak.record(result.is_ok());
            backend.counters.failed_checks.set(streak.bad.into());
            match result {
                // Tried in every round, because an earlier attempt has no effect if too few gateways remained.
                Err(error) if streak.bad >= checks.fall => backends.mark_unhealthy(backend, &error),
                Ok(()) if streak.good >= checks.rise => backends.mark_healthy(backend, Instant::now()),
                _ => {}
            }
        }
        heartbeat.ok();
        if !shutdown.sleep(checks.interval).await {
            return;
        }
    }
}

/// Requests `path` from a gateway over a separate connection.
///
/// # Errors
/// If the gateway refuses the connection, does not speak HTTP/1, responds with a status of 500 or above, or belongs to another
/// installation that has taken an old address.
pub(crate) async fn check(hosts: &Hosts, tls: &Tls, addr: SocketAddr, path: &str) -> io::Result<()> {
    let mut stream = hosts.connect(addr, tls).await?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: {addr}\r\nuser-agent: lb-health\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut head = Vec::new();
    let mut response = stream.take(CHECK_HEAD_MAX_BYTES);
    while !head.windows(3).any(|bytes| bytes == b"\n\r\n" || bytes.ends_with(b"\n\n")) {
        if response.read_buf(&mut head).await? == 0 {
            break;
        }
    }
    match status(&head) {
        Some(..500) => confirm(&hosts.of(addr).authority(addr), addr, cluster(&head)).await,
        Some(status) => Err(io::Error::other(format!("it responded with status {status}"))),
        None => Err(io::Error::new(io::ErrorKind::InvalidData, "its response is not HTTP/1")),
    }
}

/// Connects for a request. At an old address, the gateway must first show the cluster that earlier checks have seen.
pub(crate) async fn connect(hosts: &Hosts, tls: &Tls, addr: SocketAddr) -> io::Result<Stream> {
    let host = hosts.of(addr);
    if host.is_old && cluster_at(&format!("http://{}", host.authority(addr))).is_some() {
        check(hosts, tls, addr, "/health").await?;
    }
    hosts.connect(addr, tls).await
}

/// The cluster that a response's head names.
fn cluster(head: &[u8]) -> Option<&str> {
    let mut headers = head.utf8_chunks().next()?.valid().lines().filter_map(|line| line.split_once(':'));
    Some(headers.find(|(name, _)| name.eq_ignore_ascii_case(CLUSTER_HEADER))?.1.trim())
}

/// The status in a status line.
fn status(line: &[u8]) -> Option<u16> {
    let rest = line.strip_prefix(b"HTTP/1.1 ").or_else(|| line.strip_prefix(b"HTTP/1.0 "))?;
    let digits = rest.get(..3).filter(|digits| digits.iter().all(u8::is_ascii_digit))?;
    let ends = matches!(rest.get(3), Some(b' ' | b'\r' | b'\n'));
    ends.then(|| digits.iter().fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0')))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Mutex;

    use proptest::prelude::ProptestConfig;
    use proptest::{prop_assert, proptest};
    use service::Tasks;
    use service::metrics::Metrics;

    use super::*;
    use crate::balancing::backends::BackendSettings;
    use crate::telemetry::metrics::LbMetrics;

    const INTERVAL: Duration = Duration::from_secs(2);

    fn addr(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    /// Gateways on ports 1 to `count`, of which some do not respond.
    struct Fixture {
        backends: Arc<Backends>,
        bad: Arc<Mutex<BTreeSet<u16>>>,
        tasks: Tasks,
    }

    impl Fixture {
        fn new(count: u16) -> Self {
            let settings = BackendSettings { slow_start: Duration::ZERO, ..BackendSettings::defaults() };
            let metrics = Arc::new(LbMetrics::new(&Metrics::new("lb")));
            let fixture = Self {
                backends: Arc::new(Backends::new(settings, 1, metrics)),
                bad: Arc::default(),
                tasks: Tasks::new(Shutdown::new()),
            };
            fixture.backends.replace(&(1..=count).map(addr).collect::<Vec<_>>());
            let checks = Checks {
                path: "/health".to_owned(),
                interval: INTERVAL,
                timeout: Duration::from_secs(1),
                rise: 2,
                fall: 3,
            };
            let (backends, bad) = (Arc::clone(&fixture.backends), Arc::clone(&fixture.bad));
            fixture.tasks.spawn("health", Duration::from_secs(60), move |heartbeat, shutdown| {
                let check = move |addr: SocketAddr| {
                    let is_bad = bad.lock().unwrap().contains(&addr.port());
                    async move {
                        match (is_bad, addr.port()) {
                            (false, _) => Ok(()),
                            // One gateway never responds, the others refuse connections.
                            (true, 1) => std::future::pending().await,
                            (true, _) => Err(io::ErrorKind::ConnectionRefused.into()),
                        }
                    }
                };
                keep_checked(backends, checks, check, heartbeat, shutdown)
            });
            fixture
        }

        /// Runs `rounds` more checks and returns the gateways that still get requests.
        async fn after(&self, rounds: u32, bad: &[u16]) -> Vec<u16> {
            *self.bad.lock().unwrap() = bad.iter().copied().collect();
            // A round takes the interval plus the timeout of the gateway that never responds.
            let hangs = Duration::from_secs(u64::from(bad.contains(&1)));
            tokio::time::sleep((INTERVAL + hangs) * rounds).await;
            let picked: BTreeSet<u16> = (0..100)
                .filter_map(|_| self.backends.pick(&[], Instant::now()))
                .map(|pick| pick.backend.addr.port())
                .collect();
            picked.into_iter().collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_backend_is_ejected_after_fall_failures_and_returns_after_rise_passes() {
        let fixture = Fixture::new(3);
        // Between two checks.
        tokio::time::sleep(INTERVAL / 2).await;
        assert_eq!(fixture.after(2, &[1]).await, [1, 2, 3], "two failures may be chance");
        assert_eq!(fixture.after(1, &[1]).await, [2, 3]);
        assert_eq!(fixture.after(1, &[]).await, [2, 3], "one passed check is not enough");
        assert_eq!(fixture.after(1, &[]).await, [1, 2, 3]);
        fixture.tasks.stop().await;
    }

    #[tokio::test(start_paused = true)]
    async fn health_checks_eject_at_most_half_of_the_backends() {
        let fixture = Fixture::new(4);
        tokio::time::sleep(INTERVAL / 2).await;
        assert_eq!(fixture.after(4, &[2, 3, 4]).await.len(), 2);
        assert_eq!(fixture.after(4, &[1, 2, 3, 4]).await.len(), 2);
        // A gateway that could not be ejected earlier is ejected once that is allowed.
        let left = fixture.after(4, &[4]).await;
        assert_eq!(left, [1, 2, 3]);
        // With fewer addresses, half of the rest remain.
        assert_eq!(fixture.after(4, &[3, 4]).await, [1, 2]);
        fixture.backends.replace(&[addr(3), addr(4)]);
        assert_eq!(fixture.after(0, &[3, 4]).await.len(), 1);
        fixture.tasks.stop().await;
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(500))]

        #[test]
        fn a_status_has_three_digits(line in "(HTTP/1[.][01] )?[0-9 x]{0,6}") {
            if let Some(status) = status(line.as_bytes()) {
                prop_assert!(line[9..].starts_with(&format!("{status:03} ")), "{}: {}", line, status);
            }
        }
    }

    #[test]
    fn status_lines_are_parsed() {
        for (line, expected) in [
            ("HTTP/1.1 200 OK\r\n", Some(200)),
            ("HTTP/1.0 503\r\n", Some(503)),
            ("HTTP/1.1 2000 OK\r\n", None),
            ("HTTP/1.1 20", None),
            ("HTTP/2 200 OK\r\n", None),
            ("", None),
        ] {
            assert_eq!(status(line.as_bytes()), expected, "{line:?}");
        }
    }
}
