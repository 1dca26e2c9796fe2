//! Resolves the targets' names to addresses, repeatedly.
//!
//! Every name is looked up once per TTL, and after another service has been found at a gateway's address. If a lookup
//! fails, the target keeps its last addresses. The check `resolve` in `/ready` succeeds once any address is known.

use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use http_client::{Fallback, lookup_with};
use service::{Heartbeat, Shutdown};

use crate::balancing::backends::Backends;
use crate::balancing::target::Target;
use crate::limits::{RESOLVE_PAUSE_MIN, RESOLVE_RETRY_PAUSE, RESOLVE_TIMEOUT};
use crate::net::hosts::Host;

/// The future result of a lookup.
pub type Lookup<'a> = Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'a>>;

/// Resolves names. Tests pass their own implementation.
pub trait Resolver: Send + Sync + 'static {
    /// All addresses of the target, in any order. An empty list counts as a failure.
    fn resolve<'a>(&'a self, target: &'a Target) -> Lookup<'a>;
}

/// The system's resolver. A late lookup continues and serves the next call, as glibc turns to its second nameserver
/// only after 5 s.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SystemResolver;

impl Resolver for SystemResolver {
    fn resolve<'a>(&'a self, target: &'a Target) -> Lookup<'a> {
        let authority = format!("{}:{}", target.host, target.port);
        // `keep_resolved` keeps the last good addresses itself, and reports the error.
        Box::pin(async move { lookup_with(&authority, RESOLVE_TIMEOUT, Fallback::Recent).await })
    }
}

/// Keeps `backends` up to date until `shutdown`.
pub(crate) async fn keep_resolved(
    backends: Arc<Backends>,
    targets: Vec<Target>,
    resolver: Arc<dyn Resolver>,
    ttl: Duration,
    heartbeat: Heartbeat,
    shutdown: Shutdown,
) {
    let mut known: Vec<Vec<SocketAddr>> = vec![Vec::new(); targets.len()];
    let mut was_failing = false;
    loop {
        let lookups = targets.iter().map(|target| look_up(&*resolver, target));
        let (mut failure, mut hosts) = (None, HashMap::new());
        for ((target, known), found) in targets.iter().zip(&mut known).zip(join_all(lookups).await) {
            let (name, is_old) = (target.host.clone(), found.is_err());
            match found {
                Ok(addrs) => *known = addrs,
                Err(error) => failure = Some(format!("{target}: {error}")),
            }
            let host = Host { name, is_old };
            hosts.extend(known.iter().map(|addr| (*addr, host.clone())));
        }
        let addrs: Vec<SocketAddr> = known.iter().flatten().copied().collect();
        backends.hosts.replace(hosts);
        backends.replace(&addrs);
        match &failure {
            Some(error) if !was_failing => {
                tracing::warn!(%error, "cannot resolve a target; keeping its previous addresses")
            }
            None if was_failing => tracing::info!("targets resolve again"),
            _ => {}
        }
        was_failing = failure.is_some();
        if !addrs.is_empty() {
            // The load balancer works as long as it has addresses, however old they are.
            heartbeat.ok();
        }
        if let Some(error) = &failure {
            heartbeat.failed(error);
        }
        let pause = if was_failing { ttl.min(RESOLVE_RETRY_PAUSE) } else { ttl };
        let outdated = async {
            tokio::time::sleep(RESOLVE_PAUSE_MIN).await;
            backends.outdated.notified().await;
        };
        tokio::select! {
            () = shutdown.stopped() => return,
            _ = tokio::time::timeout(pause, outdated) => {}
        }
    }
}

async fn look_up(resolver: &dyn Resolver, target: &Target) -> io::Result<Vec<SocketAddr>> {
    let addrs = tokio::time::timeout(RESOLVE_TIMEOUT, resolver.resolve(target))
        .await
        .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, format!("no response within {RESOLVE_TIMEOUT:?}")))??;
    if addrs.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"));
    }
    Ok(addrs)
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::time::Instant;

    use service::Tasks;
    use service::metrics::Metrics;

    use super::*;
    use crate::balancing::backends::BackendSettings;
    use crate::telemetry::metrics::LbMetrics;

    /// Returns the addresses that the test has set. `None` is a failure.
    #[derive(Clone, Default)]
    struct MockResolver(Arc<Mutex<Option<Vec<SocketAddr>>>>);

    impl Resolver for MockResolver {
        fn resolve<'a>(&'a self, _: &'a Target) -> Lookup<'a> {
            Box::pin(async { self.0.lock().unwrap().clone().ok_or_else(|| io::Error::other("DNS is down")) })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_addresses_are_kept_when_a_lookup_fails() {
        let backends =
            Arc::new(Backends::new(BackendSettings::defaults(), 1, Arc::new(LbMetrics::new(&Metrics::new("lb")))));
        let tasks = Tasks::new(Shutdown::new());
        let script = MockResolver::default();
        let (list, resolver) = (Arc::clone(&backends), Arc::new(script.clone()));
        let targets = vec![Target::parse("http://gateway:8000").unwrap()];
        let ttl = Duration::from_secs(5);
        tasks.spawn("resolve", Duration::from_secs(60), move |beat, shutdown| {
            keep_resolved(list, targets, resolver, ttl, beat, shutdown)
        });
        let after = async |addrs: Option<Vec<SocketAddr>>, pause: Duration| {
            *script.0.lock().unwrap() = addrs;
            tokio::time::sleep(pause).await;
            backends.pick(&[], Instant::now()).map(|pick| pick.backend.addr.port())
        };
        let addr = |port| Some(vec![SocketAddr::from(([127, 0, 0, 1], port))]);
        assert_eq!(after(None, Duration::from_millis(100)).await, None);
        assert!(!tasks.readiness().is_ready());
        assert_eq!(after(addr(1), RESOLVE_RETRY_PAUSE).await, Some(1), "soon, not only after a TTL");
        assert!(tasks.readiness().is_ready());
        assert_eq!(after(addr(2), ttl).await, Some(2));
        assert_eq!(after(None, ttl * 3).await, Some(2));
        assert!(tasks.readiness().is_ready());
        assert!(tasks.readiness().checks["resolve"].error.is_some());
        assert_eq!(after(Some(Vec::new()), ttl).await, Some(2), "an empty result counts as a failure");
        assert_eq!(after(addr(3), ttl).await, Some(3));
        tasks.stop().await;
    }
}
