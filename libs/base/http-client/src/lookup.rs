//! DNS lookups that outlive their caller's timeout, so that slow DNS delays connecting but cannot prevent it.
//!
//! Every call starts a lookup or joins the running one. A name therefore occupies at most one thread.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How long a result may stand in for a lookup that is late.
const KEEP_FOR: Duration = Duration::from_secs(30);

#[derive(Clone)]
struct Finished {
    addrs: Result<Vec<SocketAddr>, String>,
    took: Duration,
    at: Instant,
}

#[derive(Clone)]
struct Entry {
    newest: watch::Receiver<Option<Finished>>,
    previous: Option<Finished>,
}

impl Entry {
    fn is_running(&self) -> bool {
        self.newest.has_changed().is_ok() && self.newest.borrow().is_none()
    }

    fn recent(&self) -> Option<Finished> {
        let last = self.newest.borrow().clone().or_else(|| self.previous.clone());
        last.filter(|last| last.at.elapsed() < KEEP_FOR)
    }
}

struct Lookups(Mutex<BTreeMap<String, Entry>>);

/// The addresses of `host:port`. If DNS needs longer than `limit`, they are those of the previous lookup.
///
/// # Errors
/// The lookup has failed, or is late and has no recent predecessor.
pub async fn lookup(authority: &str, limit: Duration) -> io::Result<Vec<SocketAddr>> {
    if let Ok(addr) = authority.parse() {
        return Ok(vec![addr]);
    }
    lookup_name(authority, limit).await
}

/// Boxed, so that callers do not compile it again.
fn lookup_name(authority: &str, limit: Duration) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>> {
    static LOOKUPS: Lookups = Lookups(Mutex::new(BTreeMap::new()));
    let query = authority.to_owned();
    let system = async { tokio::task::spawn_blocking(move || Ok(query.to_socket_addrs()?.collect())).await? };
    Box::pin(LOOKUPS.get(authority.to_owned(), limit, system))
}

impl Lookups {
    async fn get(
        &self,
        name: String,
        limit: Duration,
        query: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let mut entry = self.start_or_join(name, query);
        // After a slow lookup, waiting would most likely only use up the caller's time.
        if entry
            .recent()
            .is_none_or(|last| last.took <= limit || last.addrs.is_err())
        {
            drop(timeout(limit, entry.newest.wait_for(Option::is_some)).await);
        }
        let late = || io::Error::new(io::ErrorKind::TimedOut, format!("no DNS response within {limit:?}"));
        entry.recent().ok_or_else(late)?.addrs.map_err(io::Error::other)
    }

    fn start_or_join(
        &self,
        name: String,
        query: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> Entry {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|_, entry| entry.is_running() || entry.recent().is_some());
        let previous = match entries.get(&name) {
            Some(entry) if entry.is_running() => return entry.clone(),
            entry => entry.and_then(Entry::recent),
        };
        let ((result, newest), began) = (watch::channel(None), Instant::now());
        tokio::spawn(async move {
            let addrs = query.await.map_err(|error| error.to_string());
            let (took, at) = (began.elapsed(), Instant::now());
            result.send_replace(Some(Finished { addrs, took, at }));
        });
        let entry = Entry { newest, previous };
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
        let query = async move {
            sleep(delay).await;
            Ok(vec![([127, 0, 0, 1], port.ok_or(io::ErrorKind::NotFound)?).into()])
        };
        Some(lookups.get("node".to_owned(), LIMIT, query).await.ok()?[0].port())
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
}
