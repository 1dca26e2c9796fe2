//! Token buckets: one for all clients together, one per client, and one per API key. Each [`Kind`] of request has its own.
//!
//! - Within any `t` seconds, at most `burst + rate × t` requests pass a bucket.
//! - A rejection says after how many whole seconds (at least 1) a token is available, if no other request takes it.
//! - A request that one bucket rejects takes no token from the others.
//! - At most [`CLIENTS_MAX`] clients are stored. A removed client starts again with a full bucket.
//!
//! A sender without the right must not use up the tokens for stops or reports, and only the gateway knows who has it. So such a request
//! takes its tokens from buckets of its own credential, and from the shared ones only once it has [succeeded](RateLimiter::count_success).
//! Requests with different keys that are in flight together can overdraw a shared bucket, which then takes longer to refill.
//!
//! The caller passes the time.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::time::Instant;

use lru::LruCache;
use parking_lot::{Mutex, MutexGuard};
use service::bucket::{Bucket, Limit};
use service::net::client_network;

use crate::http1::path::first_segments;

use crate::limits::CLIENTS_MAX;

/// The requests that share an allowance. A flood of orders must neither prevent a stop nor silence the drones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Stop,
    Report,
    Other,
}

impl Kind {
    /// Like a gateway, this ignores surplus slashes.
    pub(crate) fn of(method: &[u8], path: &[u8]) -> Self {
        match (method, first_segments(path)) {
            (
                b"PUT",
                [Some(b"fleet"), Some(b"out-of-service"), None, _]
                | [Some(b"drones"), _, Some(b"out-of-service"), None],
            ) => Self::Stop,
            (b"POST", [Some(b"drones"), _, Some(b"report"), None]) => Self::Report,
            _ => Self::Other,
        }
    }
}

/// Which bucket was empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Global,
    Client,
    Key,
    WrongKeys,
}

impl Scope {
    /// The name in errors and metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Global => "global",
            Self::Client => "client",
            Self::Key => "key",
            Self::WrongKeys => "wrong keys",
        }
    }
}

/// A request over a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rejection {
    pub(crate) scope: Scope,
    pub(crate) retry_after_sec: u64,
    /// The number of requests in a full bucket.
    pub(crate) burst: u64,
    /// Seconds until the bucket is full, if no request takes a token.
    pub(crate) full_after_sec: u64,
}

/// Applies the rate limits. If none is set, it takes no lock.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    global: Option<Limit>,
    client: Option<Limit>,
    buckets: Mutex<Buckets>,
    hasher: RandomState,
}

/// The senders that share a bucket. A key is its hash, and `None` stands for requests without one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Owner {
    All,
    Address(IpAddr),
    Key(u64),
    /// One credential, under the global limit.
    Credential(Option<u64>),
    /// The requests of an address that have no key.
    Keyless(IpAddr),
}

impl Owner {
    const fn scope(self) -> Scope {
        match self {
            Self::All | Self::Credential(_) => Scope::Global,
            Self::Address(_) | Self::Keyless(_) => Scope::Client,
            Self::Key(_) => Scope::Key,
        }
    }
}

/// Keys cost nothing to invent, so they are kept apart and cannot push out the other buckets.
#[derive(Debug)]
struct Buckets {
    global: HashMap<Kind, Bucket>,
    clients: LruCache<(Kind, Owner), Bucket>,
    keys: LruCache<(Kind, Owner), Bucket>,
}

impl Buckets {
    /// The bucket as it is at `now`.
    fn of(&mut self, kind: Kind, owner: Owner, limit: Limit, now: Instant) -> &mut Bucket {
        let full = || Bucket::full(limit, now);
        let buckets = match owner {
            Owner::All => None,
            Owner::Address(_) | Owner::Keyless(_) => Some(&mut self.clients),
            Owner::Key(_) | Owner::Credential(_) => Some(&mut self.keys),
        };
        let bucket = match buckets {
            None => self.global.entry(kind).or_insert_with(full),
            Some(buckets) => {
                if buckets.len() >= CLIENTS_MAX && !buckets.contains(&(kind, owner)) {
                    buckets.pop_lru();
                }
                buckets.get_or_insert_mut((kind, owner), full)
            }
        };
        bucket.refill(limit, now);
        bucket
    }
}

impl RateLimiter {
    pub(crate) fn new(global: Option<Limit>, client: Option<Limit>) -> Self {
        Self {
            global,
            client,
            buckets: Mutex::new(Buckets {
                global: HashMap::new(),
                // The size is checked in `Buckets::of`. A bounded cache would allocate all its memory at once, even without a
                // limit.
                clients: LruCache::unbounded(),
                keys: LruCache::unbounded(),
            }),
            hasher: RandomState::new(),
        }
    }

    /// Admits a request if each of its buckets has a token.
    pub(crate) fn check(&self, kind: Kind, client: IpAddr, key: Option<&str>, now: Instant) -> Result<(), Rejection> {
        let Some(mut buckets) = self.lock() else { return Ok(()) };
        let (address, key) = (client_network(client), key.map(|key| self.hasher.hash_one(key)));
        let shared = [Some(Owner::All), Some(Owner::Address(address))];
        let (charged, only_checked) = match kind {
            Kind::Other => ([shared[0], shared[1], key.map(Owner::Key)], [None; 2]),
            Kind::Stop | Kind::Report => {
                let sender = key.map_or(Owner::Keyless(address), Owner::Key);
                ([Some(Owner::Credential(key)), Some(sender), None], shared)
            }
        };
        for (owner, limit) in self.limited(&only_checked).chain(self.limited(&charged)) {
            require_token(buckets.of(kind, owner, limit, now), limit, owner.scope())?;
        }
        for (owner, limit) in self.limited(&charged) {
            buckets.of(kind, owner, limit, now).take();
        }
        Ok(())
    }

    /// Takes the tokens that [`Self::check`] has left in the shared buckets.
    pub(crate) fn count_success(&self, kind: Kind, client: IpAddr, now: Instant) {
        if kind != Kind::Other
            && let Some(mut buckets) = self.lock()
        {
            for (owner, limit) in self.limited(&[Some(Owner::All), Some(Owner::Address(client_network(client)))]) {
                buckets.of(kind, owner, limit, now).take();
            }
        }
    }

    /// `None` if no limit is set.
    fn lock(&self) -> Option<MutexGuard<'_, Buckets>> {
        (self.global.or(self.client)).map(|_| self.buckets.lock())
    }

    /// Those of `owners` that have a limit, with that limit.
    fn limited(&self, owners: &[Option<Owner>]) -> impl Iterator<Item = (Owner, Limit)> {
        owners.iter().flatten().filter_map(|&owner| {
            let is_global = owner.scope() == Scope::Global;
            Some((owner, if is_global { self.global } else { self.client }?))
        })
    }
}

fn require_token(bucket: &Bucket, limit: Limit, scope: Scope) -> Result<(), Rejection> {
    if bucket.has_token() {
        return Ok(());
    }
    Err(Rejection {
        scope,
        retry_after_sec: bucket.wait_sec(1.0, limit),
        burst: limit.size(),
        full_after_sec: bucket.wait_sec(limit.burst, limit),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::{ProptestConfig, prop};
    use proptest::{prop_assert, prop_assert_eq, proptest};

    use super::*;

    const ALICE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const BOB: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    #[test]
    fn a_key_has_one_limit_for_all_its_addresses() {
        let (limiter, now) = (RateLimiter::new(None, Limit::new(1.0, 1.0)), Instant::now());
        assert_eq!(limiter.check(Kind::Other, ALICE, Some("one"), now), Ok(()));
        assert_eq!(limiter.check(Kind::Other, BOB, Some("one"), now).unwrap_err().scope, Scope::Key);
        assert_eq!(limiter.check(Kind::Other, BOB, Some("other"), now), Ok(()));
    }

    /// A rate of one, for all clients together or for each.
    fn limiters() -> [RateLimiter; 2] {
        let limit = Limit::new(1.0, 2.0);
        [RateLimiter::new(limit, None), RateLimiter::new(None, limit)]
    }

    #[test]
    fn only_stops_and_reports_are_kinds_of_their_own() {
        for (request, kind) in [
            ("PUT /fleet/out-of-service", Kind::Stop),
            ("PUT /drones/report/out-of-service", Kind::Stop),
            ("POST /drones/a%2Fb/report", Kind::Report),
            ("POST //drones/a/report/", Kind::Report),
            ("GET /fleet/out-of-service", Kind::Other),
            ("DELETE /drones/a/out-of-service", Kind::Other),
            ("POST /drones/report", Kind::Other),
            ("POST /drones/a/b/report", Kind::Other),
            ("POST /deliveries/a/report", Kind::Other),
        ] {
            let (method, path) = request.split_once(' ').unwrap();
            assert_eq!(Kind::of(method.as_bytes(), path.as_bytes()), kind, "{request}");
        }
    }

    #[test]
    fn each_kind_has_its_own_allowance_even_before_any_response() {
        for key in [None, Some("one")] {
            for limiter in limiters() {
                let now = Instant::now();
                for kind in [Kind::Other, Kind::Report, Kind::Stop] {
                    let passed = (0..30).filter(|_| limiter.check(kind, ALICE, key, now).is_ok());
                    assert_eq!(passed.count(), 2, "{kind:?} {key:?}");
                }
            }
        }
    }

    #[test]
    fn only_successes_use_up_the_allowance_that_keys_share() {
        for kind in [Kind::Stop, Kind::Report] {
            for limiter in limiters() {
                let now = Instant::now();
                for number in 0..100 {
                    for key in [None, Some("wrong"), Some(number.to_string().as_str())] {
                        let _ = limiter.check(kind, ALICE, key, now);
                    }
                }
                for key in ["one", "two"] {
                    assert_eq!(limiter.check(kind, ALICE, Some(key), now), Ok(()));
                    limiter.count_success(kind, ALICE, now);
                }
                assert!(limiter.check(kind, ALICE, Some("three"), now).is_err());
                assert!(limiter.check(kind, ALICE, Some("three"), now + Duration::from_secs(1)).is_ok());
            }
        }
    }

    #[test]
    fn no_limit_lets_everything_pass() {
        let limiter = RateLimiter::new(Limit::new(0.0, 5.0), Limit::new(0.0, 0.0));
        let now = Instant::now();
        assert!((0..1000).all(|_| limiter.check(Kind::Other, ALICE, None, now).is_ok()));
    }

    #[test]
    fn a_rejected_client_takes_no_global_tokens() {
        let limiter = RateLimiter::new(Limit::new(1.0, 3.0), Limit::new(1.0, 2.0));
        let now = Instant::now();
        assert!(
            limiter.check(Kind::Other, ALICE, None, now).is_ok()
                && limiter.check(Kind::Other, ALICE, None, now).is_ok()
        );
        for _ in 0..10 {
            assert_eq!(limiter.check(Kind::Other, ALICE, None, now).unwrap_err().scope, Scope::Client);
        }
        assert!(limiter.check(Kind::Other, BOB, None, now).is_ok(), "one global token is left");
        assert_eq!(limiter.check(Kind::Other, BOB, None, now).unwrap_err().scope, Scope::Global);
        assert!(limiter.check(Kind::Other, BOB, None, now + Duration::from_secs(1)).is_ok());
    }

    #[test]
    fn a_rejection_reports_the_burst_and_the_refill_times() {
        let limiter = RateLimiter::new(None, Limit::new(0.5, 3.0));
        let now = Instant::now();
        while limiter.check(Kind::Other, ALICE, None, now).is_ok() {}
        let rejection = limiter.check(Kind::Other, ALICE, None, now).unwrap_err();
        let reported = (rejection.burst, rejection.retry_after_sec, rejection.full_after_sec);
        assert_eq!(reported, (3, 2, 6));
    }

    #[test]
    fn addresses_of_one_ipv6_network_share_a_bucket() {
        let limiter = RateLimiter::new(None, Limit::new(0.1, 1.0));
        let now = Instant::now();
        assert!(limiter.check(Kind::Other, "2001:db8::1".parse().unwrap(), None, now).is_ok());
        assert!(limiter.check(Kind::Other, "2001:db8::2".parse().unwrap(), None, now).is_err());
        assert!(limiter.check(Kind::Other, "2001:db8:0:1::1".parse().unwrap(), None, now).is_ok());
        assert!(limiter.check(Kind::Other, ALICE, None, now).is_ok());
        let mapped = "::ffff:10.0.0.1".parse().unwrap();
        assert!(limiter.check(Kind::Other, mapped, None, now).is_err(), "the same client over IPv6 notation");
    }

    #[test]
    fn memory_is_bounded() {
        let limiter = RateLimiter::new(None, Limit::new(1.0, 1.0));
        let now = Instant::now();
        for n in 0..u32::try_from(CLIENTS_MAX).unwrap() + 10 {
            let _ = limiter.check(Kind::Other, IpAddr::V4(n.into()), None, now);
        }
        assert_eq!(limiter.buckets.lock().clients.len(), CLIENTS_MAX);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(200))]

        #[test]
        fn admitted_requests_never_exceed_burst_plus_rate(
            rate in 0.1_f64..200.0,
            burst in 1.0_f64..50.0,
            gaps_ms in prop::collection::vec(0_u64..400, 1..300),
        ) {
            let limit = Limit::new(rate, burst).unwrap();
            let limiter = RateLimiter::new(Some(limit), None);
            let start = Instant::now();
            let mut now = start;
            let mut passed = Vec::new();
            for gap_ms in gaps_ms {
                now += Duration::from_millis(gap_ms);
                match limiter.check(Kind::Other, ALICE, None, now) {
                    Ok(()) => passed.push(now),
                    Err(rejection) => {
                        // `Retry-After` must hold: no other request came, so a token is available by then.
                        let probe = RateLimiter::new(Some(limit), None);
                        probe.buckets.lock().global = limiter.buckets.lock().global.clone();
                        prop_assert!(rejection.retry_after_sec >= 1);
                        prop_assert_eq!(probe.check(Kind::Other, ALICE, None, now + Duration::from_secs(rejection.retry_after_sec)), Ok(()));
                    }
                }
            }
            // The limit must hold in every interval, not only over the whole run.
            for (first, from) in passed.iter().enumerate() {
                for (last, to) in passed.iter().enumerate().skip(first) {
                    let allowed = burst + rate * to.duration_since(*from).as_secs_f64();
                    let count = u32::try_from(last - first + 1).unwrap();
                    prop_assert!(f64::from(count) <= allowed + 1e-6, "{} passed, {} allowed", count, allowed);
                }
            }
        }

        #[test]
        fn an_idle_bucket_refills_to_exactly_its_burst(rate in 0.5_f64..100.0, burst in 1_u32..40) {
            let limit = Limit::new(rate, f64::from(burst)).unwrap();
            let limiter = RateLimiter::new(None, Some(limit));
            let start = Instant::now();
            while limiter.check(Kind::Other, ALICE, None, start).is_ok() {}
            let later = start + Duration::from_secs_f64(limit.burst / limit.rate_per_sec) * 3;
            let passed = (0..burst * 2).filter(|_| limiter.check(Kind::Other, ALICE, None, later).is_ok()).count();
            prop_assert_eq!(passed, usize::try_from(burst).unwrap());
        }
    }
}
