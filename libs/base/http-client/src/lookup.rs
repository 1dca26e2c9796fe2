//! DNS lookups that outlive their caller's timeout, so that slow DNS delays connecting but cannot prevent it.
//!
//! Every call starts a lookup or joins the running one. A name therefore occupies at most one thread.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::check::Pending;

/// How long a result may stand in for a lookup that is late.
const KEEP_FOR: Duration = Duration::from_secs(30);
/// A caller that has the last good addresses waits only until the lookup is this old.
const REFRESH_WAIT: Duration = Duration::from_millis(200);
/// Beyond this many names, those without a recent lookup are forgotten.
const NAMES_MAX: usize = 4_096;
/// glibc tries up to three nameservers, and by default waits about 5 s for each.
pub const ALL_NAMESERVERS_TIMEOUT: Duration = Duration::from_secs(15);

/// The addresses that stand in for a lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fallback {
    /// A recent result, if the lookup is late. For foreign servers, whose old address may belong to anybody.
    Recent,
    /// The last good ones, if the lookup is late or fails. For peers that prove who they are, or can do no harm.
    LastGood,
}

#[derive(Clone)]
struct Finished {
    addrs: Result<Vec<SocketAddr>, String>,
    took: Duration,
    at: Instant,
}

#[derive(Clone)]
struct Entry {
    newest: watch::Receiver<Option<Finished>>,
    began: Instant,
    previous: Option<Finished>,
    /// The last success before `newest`.
    last_good: Option<Vec<SocketAddr>>,
}

impl Entry {
    fn is_running(&self) -> bool {
        self.newest.has_changed().is_ok() && self.newest.borrow().is_none()
    }

    fn last(&self) -> Option<Finished> {
        self.newest.borrow().clone().or_else(|| self.previous.clone())
    }

    fn recent(&self) -> Option<Finished> {
        self.last().filter(|last| last.at.elapsed() < KEEP_FOR)
    }
}

struct Lookups(Mutex<BTreeMap<String, Entry>>);

/// The addresses of `host:port`. If DNS fails or is late, they are the last good ones, however old. An old address can
/// belong to another server, so the caller must check the peer's identity.
///
/// # Errors
/// The lookup has failed or needs longer than `limit`, and no earlier one has succeeded.
pub async fn lookup(authority: &str, limit: Duration) -> io::Result<Vec<SocketAddr>> {
    lookup_with(authority, limit, Fallback::LastGood).await
}

/// [`lookup`] with a choice of the fallback. Boxed, so that callers do not compile it again.
pub fn lookup_with(authority: &str, limit: Duration, fallback: Fallback) -> Pending<'_, Vec<SocketAddr>> {
    static LOOKUPS: Lookups = Lookups(Mutex::new(BTreeMap::new()));
    Box::pin(async move {
        if let Ok(addr) = authority.parse() {
            return Ok(vec![addr]);
        }
        let query = authority.to_owned();
        let system = async { tokio::task::spawn_blocking(move || Ok(query.to_socket_addrs()?.collect())).await? };
        LOOKUPS.get(authority.to_owned(), limit, fallback, system).await
    })
}

/// Whether DNS leads `host:port` to this address today, and not only in the past.
pub async fn leads_to(authority: &str, addr: SocketAddr) -> bool {
    let current = lookup_with(authority, REFRESH_WAIT, Fallback::Recent).await;
    current.is_ok_and(|addrs| addrs.iter().any(|current| current.ip() == addr.ip()))
}

impl Lookups {
    async fn get(
        &self,
        name: String,
        limit: Duration,
        fallback: Fallback,
        query: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let mut entry = self.start_or_join(name, query);
        let last_good = entry.last_good.clone().filter(|_| fallback == Fallback::LastGood);
        let wait = last_good.as_ref().map_or(limit, |_| limit.min(REFRESH_WAIT.saturating_sub(entry.began.elapsed())));
        // After a slow lookup, waiting would most likely only use up the caller's time.
        if entry.recent().is_none_or(|last| last.took <= wait || last.addrs.is_err() && last_good.is_none()) {
            drop(timeout(wait, entry.newest.wait_for(Option::is_some)).await);
        }
        let late = || io::Error::new(io::ErrorKind::TimedOut, format!("no DNS response within {limit:?}"));
        let found = entry.recent().ok_or_else(late).and_then(|last| last.addrs.map_err(io::Error::other));
        found.or_else(|error| last_good.ok_or(error))
    }

    fn start_or_join(
        &self,
        name: String,
        query: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> Entry {
        let mut entries = self.0.lock();
        let (previous, last_good) = match entries.get(&name) {
            Some(entry) if entry.is_running() => return entry.clone(),
            Some(entry) => (entry.last(), entry.last_good.clone()),
            None => (None, None),
        };
        if entries.len() >= NAMES_MAX {
            entries.retain(|_, entry| entry.is_running() || entry.recent().is_some());
        }
        let last_good = previous.clone().and_then(|last| last.addrs.ok()).or(last_good);
        // Without earlier addresses, the caller gets the error.
        let was_resolved = last_good.as_ref().and(previous.as_ref()).map(|last| last.addrs.is_ok());
        let host = name.rsplit_once(':').map_or(&*name, |(host, _)| host).to_owned();
        let ((result, newest), began) = (watch::channel(None), Instant::now());
        tokio::spawn(async move {
            let addrs = query.await.map_err(|error| error.to_string());
            match (&addrs, was_resolved) {
                (Err(error), Some(true)) => tracing::warn!(host, error, "a name no longer resolves"),
                (Ok(_), Some(false)) => tracing::info!(host, "a name resolves again"),
                _ => {}
            }
            let (took, at) = (began.elapsed(), Instant::now());
            result.send_replace(Some(Finished { addrs, took, at }));
        });
        let entry = Entry { newest, began, previous, last_good };
        entries.insert(name, entry.clone());
        entry
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const LIMIT: Duration = Duration::from_millis(300);
    const SLOW: Duration = Duration::from_secs(5);

    /// The port that a caller gets if DNS would return `port` after `delay`.
    async fn port_after(lookups: &Lookups, delay: Duration, port: Option<u16>) -> Option<u16> {
        port_with(Fallback::Recent, lookups, delay, port).await
    }

    async fn port_with(fallback: Fallback, lookups: &Lookups, delay: Duration, port: Option<u16>) -> Option<u16> {
        let query = async move {
            sleep(delay).await;
            Ok(vec![([127, 0, 0, 1], port.ok_or(io::ErrorKind::NotFound)?).into()])
        };
        Some(lookups.get("node".to_owned(), LIMIT, fallback, query).await.ok()?[0].port())
    }

    #[tokio::test(start_paused = true)]
    async fn a_timely_result_is_never_reused() {
        let lookups = Lookups(Mutex::default());
        for port in [Some(1), Some(2), None, Some(3)] {
            assert_eq!(port_after(&lookups, LIMIT / 2, port).await, port);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_result_serves_the_next_attempt_until_it_expires() {
        let lookups = Lookups(Mutex::default());
        assert_eq!(port_after(&lookups, SLOW, Some(1)).await, None);
        assert_eq!(port_after(&lookups, Duration::ZERO, Some(9)).await, None, "it joins");
        for port in [1, 2] {
            sleep(2 * SLOW).await;
            let began = Instant::now();
            assert_eq!(port_after(&lookups, SLOW, Some(port + 1)).await, Some(port));
            assert_eq!(began.elapsed(), Duration::ZERO);
        }
        sleep(2 * KEEP_FOR).await;
        assert_eq!(port_after(&lookups, SLOW, Some(4)).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_keeps_its_address_until_dns_has_another() {
        let lookups = Lookups(Mutex::default());
        let port = |delay, port| port_with(Fallback::LastGood, &lookups, delay, port);
        assert_eq!(port(Duration::ZERO, None).await, None);
        assert_eq!(port(Duration::ZERO, Some(1)).await, Some(1));
        for delay in [Duration::ZERO, SLOW, SLOW] {
            sleep(Duration::from_hours(72)).await;
            let began = Instant::now();
            assert_eq!([port(delay, None).await, port(delay, None).await], [Some(1); 2]);
            assert!(began.elapsed() <= REFRESH_WAIT);
        }
        sleep(2 * KEEP_FOR).await;
        assert_eq!(port(Duration::ZERO, Some(2)).await, Some(2));
    }
}
