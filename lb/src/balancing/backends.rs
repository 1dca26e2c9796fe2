//! The backends (gateway addresses): which one gets the next request, and which ones are ejected, that is, temporarily
//! not used.
//!
//! - Healthy gateways get an even share of the requests.
//! - A gateway that refuses connections is ejected for `EJECT_MIN`, and twice as long after each further failure, up to
//!   `EJECT_MAX`. Then a single request, the probe, tests it, while all others go elsewhere.
//! - If all gateways are ejected, all are used: an attempt that may fail is better than a certain error.
//! - A gateway that has requests but has sent no response for `SILENT_MAX` is silent, and is ejected too. It may be a
//!   frozen process, for which the kernel still accepts connections. It gets one probe every `EJECT_MAX` until it
//!   responds.
//! - Slow or failing responses alone are no reason to eject a gateway while the others do the same: then the cause lies
//!   in the system behind all of them. A gateway is ejected after `LB_EJECT_ERRORS` errors (or broken connections) in a
//!   row, but only if another gateway has none and at least half of the gateways remain.
//! - A gateway that fails its health checks (`check`) is ejected under the same condition.
//! - A gateway that recovers gets its full share gradually, over `LB_SLOW_START_SEC`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;

use crate::balancing::health::{Health, State};
use crate::balancing::policy::{Load, Policy, RequestGuard, SharedRng};
use crate::balancing::retry::RetryBudget;
use crate::config::Config;
use crate::limits::{BACKENDS_MAX, seconds};
use crate::net::hosts::Hosts;
use crate::telemetry::metrics::{BackendCounters, LbMetrics};

/// One address of a gateway.
#[derive(Debug)]
pub(crate) struct Backend {
    pub(crate) addr: SocketAddr,
    pub(super) health: Health,
    load: Load,
    pub(crate) counters: BackendCounters,
}

/// A gateway chosen for a request.
#[derive(Debug, Clone)]
pub(crate) struct Pick {
    pub(crate) backend: Arc<Backend>,
    /// This request is a probe: it tests whether an ejected gateway has recovered.
    probe: bool,
}

impl Backend {
    fn new(addr: SocketAddr, now_ms: u64, metrics: &LbMetrics) -> Arc<Self> {
        Arc::new(Self {
            addr,
            health: Health::new(Instant::now()),
            load: Load::new(now_ms),
            counters: metrics.backend(addr),
        })
    }

    /// Records that a request is about to be sent to this gateway.
    pub(crate) fn record_request(&self) {
        self.health.record_request(Instant::now());
    }

    /// Records that the gateway accepted a connection.
    pub(crate) fn record_connect(&self) {
        self.health.record_connect(Instant::now());
    }
}

impl Pick {
    fn of(backend: &Arc<Backend>, probe: bool) -> Self {
        Self { backend: Arc::clone(backend), probe }
    }

    /// Records that the gateway refused a connection.
    pub(crate) fn record_connect_failure(&self, error: &std::io::Error, metrics: &LbMetrics) {
        if self.backend.health.back_off(Instant::now(), self.probe) {
            metrics.ejections.inc();
            tracing::warn!(backend = %self.backend.addr, %error, "cannot connect to a gateway; ejecting it temporarily");
        }
    }
}

/// Whether a status means that the gateway failed, rather than that the request was wrong.
fn is_error(status: u16) -> bool {
    matches!(status, 500 | 502..=504)
}

/// Whether enough gateways remain to eject the others.
fn is_at_least_half(remaining: usize, all: usize) -> bool {
    remaining * 2 >= all
}

/// Settings for choosing and ejecting gateways.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BackendSettings {
    pub(crate) policy: Policy,
    /// Retries allowed per request.
    pub(crate) retry_share: f64,
    /// Retries a second that are always allowed.
    pub(crate) retry_min_per_sec: f64,
    /// Errors in a row after which a gateway is ejected; 0 = never.
    pub(crate) eject_errors: u32,
    /// How long a returning gateway takes to get its full share.
    pub(crate) slow_start: Duration,
}

impl From<&Config> for BackendSettings {
    fn from(config: &Config) -> Self {
        Self {
            policy: config.lb_policy,
            retry_share: config.faults.lb_retry_budget_pct / 100.0,
            retry_min_per_sec: config.faults.lb_retry_min_per_sec,
            eject_errors: config.faults.lb_eject_errors,
            slow_start: seconds(config.faults.lb_slow_start_sec),
        }
    }
}

#[cfg(test)]
impl BackendSettings {
    /// The default settings.
    pub(crate) fn defaults() -> Self {
        Self::from(&service::settings::try_parse_from::<Config>(["lb"]).unwrap())
    }
}

/// All gateways.
#[derive(Debug)]
pub(crate) struct Backends {
    list: RwLock<Arc<[Arc<Backend>]>>,
    turn: AtomicUsize,
    settings: BackendSettings,
    rng: SharedRng,
    retries: RetryBudget,
    created: Instant,
    metrics: Arc<LbMetrics>,
    /// Serializes calls of `replace`.
    update_lock: Mutex<()>,
    pub(crate) hosts: Hosts,
    /// Notified when the names should be resolved again early.
    pub(crate) outdated: Notify,
}

impl Backends {
    /// Creates an empty list. `seed` is for the random choices of some policies.
    pub(crate) fn new(settings: BackendSettings, seed: u64, metrics: Arc<LbMetrics>) -> Self {
        let now = Instant::now();
        Self {
            list: RwLock::new(Arc::default()),
            turn: AtomicUsize::new(0),
            settings,
            rng: SharedRng::new(seed),
            retries: RetryBudget::new(settings.retry_share, settings.retry_min_per_sec, now),
            created: now,
            metrics,
            update_lock: Mutex::new(()),
            hosts: Hosts::default(),
            outdated: Notify::new(),
        }
    }

    /// The current gateways.
    pub(crate) fn list(&self) -> Arc<[Arc<Backend>]> {
        Arc::clone(&self.list.read())
    }

    /// Updates the gauges of health before a scrape. Health also changes with time alone, so events cannot keep them
    /// current.
    pub(crate) fn export_health(&self, now: Instant) {
        for backend in self.list().iter() {
            let is_healthy = backend.health.state(now) == State::Healthy;
            backend.counters.healthy.set(is_healthy.into());
        }
    }

    /// Chooses the gateway for the next request. Returns `None` if all have been tried.
    pub(crate) fn pick(&self, tried: &[SocketAddr], now: Instant) -> Option<Pick> {
        let list = self.list();
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let untried = |backend: &&Arc<Backend>| !tried.contains(&backend.addr);
        let chosen = match self.settings.policy {
            Policy::RoundRobin => self.pick_round_robin(&list, turn, untried, now),
            Policy::LeastConn | Policy::P2cEwma => self.pick_by_load(&list, turn, untried, now),
        };
        let pick = match chosen {
            Some(pick) => pick,
            None => {
                let count = list.iter().filter(untried).count();
                let nth = turn.checked_rem(count)?;
                Pick::of(list.iter().filter(untried).nth(nth)?, false)
            }
        };
        pick.backend.counters.picks.inc();
        Some(pick)
    }

    /// Round robin over the gateways that are healthy or due for a probe.
    fn pick_round_robin(
        &self,
        list: &[Arc<Backend>],
        turn: usize,
        untried: impl Fn(&&Arc<Backend>) -> bool,
        now: Instant,
    ) -> Option<Pick> {
        let available = |backend: &&Arc<Backend>| untried(backend) && backend.health.state(now) != State::Ejected;
        let available_count = list.iter().filter(available).count();
        let mut returning = None;
        for offset in 0..available_count {
            let nth = turn.wrapping_add(offset) % available_count;
            let backend = list.iter().filter(available).nth(nth)?;
            match backend.health.state(now) {
                State::Healthy if self.accepts_turn(backend, now) => return Some(Pick::of(backend, false)),
                State::Healthy => returning = returning.or(Some(backend)),
                // The claim fails if another request has just taken the probe.
                State::ProbeDue if self.claim_probe(backend, now) => return Some(Pick::of(backend, true)),
                State::ProbeDue | State::Ejected => {}
            }
        }
        returning.map(|backend| Pick::of(backend, false))
    }

    /// Whether the gateway accepts this turn. During its slow start it declines some at random.
    fn accepts_turn(&self, backend: &Backend, now: Instant) -> bool {
        let share = backend.health.share(now, self.settings.slow_start);
        share.is_none_or(|share| self.rng.chance(share))
    }

    /// Scales a cost up for a gateway during its slow start, so that it is chosen less often.
    fn weighted_cost(&self, cost: f32, backend: &Backend, now: Instant) -> f32 {
        cost / backend.health.share(now, self.settings.slow_start).unwrap_or(1.0)
    }

    /// Chooses a gateway that is due for a probe, otherwise the one with the lowest cost.
    fn pick_by_load(
        &self,
        list: &[Arc<Backend>],
        turn: usize,
        untried: impl Fn(&&Arc<Backend>) -> bool,
        now: Instant,
    ) -> Option<Pick> {
        let is_due = |backend: &&Arc<Backend>| untried(backend) && backend.health.state(now) == State::ProbeDue;
        if let Some(backend) = list.iter().filter(is_due).find(|backend| self.claim_probe(backend, now)) {
            return Some(Pick::of(backend, true));
        }
        let healthy = |backend: &&Arc<Backend>| untried(backend) && backend.health.state(now) == State::Healthy;
        let count = list.iter().filter(healthy).count();
        let backend = match self.settings.policy {
            Policy::P2cEwma if count > 1 => {
                let (one, other) = self.rng.two_below(count);
                let (one, other) = (list.iter().filter(healthy).nth(one)?, list.iter().filter(healthy).nth(other)?);
                let now_ms = self.ms(now);
                let cost = |backend: &Backend| self.weighted_cost(backend.load.cost(now_ms), backend, now);
                if cost(other) < cost(one) { other } else { one }
            }
            // Equally busy gateways take turns.
            _ => {
                let from = turn.checked_rem(count)?;
                let rotated = list.iter().filter(healthy).skip(from).chain(list.iter().filter(healthy));
                let cost = |backend: &Backend| self.weighted_cost(backend.load.requests(), backend, now);
                rotated.take(count).min_by(|one, other| cost(one).total_cmp(&cost(other)))?
            }
        };
        Some(Pick::of(backend, false))
    }

    /// Claims the probe of a gateway for this request. Returns false if another request has it.
    fn claim_probe(&self, backend: &Backend, now: Instant) -> bool {
        let claimed = backend.health.claim_probe(now);
        if claimed && backend.health.is_silent(now) {
            self.metrics.ejections.inc();
            tracing::warn!(backend = %backend.addr, "gateway is not responding; sending it only occasional probe requests");
        }
        claimed
    }

    /// Counts a request as in flight at this gateway until the guard is dropped. Does nothing if the policy does not
    /// need the count.
    pub(crate) fn begin<'a>(&self, backend: &'a Backend) -> Option<RequestGuard<'a>> {
        self.settings.policy.uses_load().then(|| backend.load.begin())
    }

    /// Records that the gateway began its response, `took` after the request was sent.
    pub(crate) fn record_response(&self, backend: &Backend, status: u16, took: Duration, now: Instant) {
        backend.counters.record_response(took);
        let is_error = is_error(status);
        if is_error {
            backend.counters.errors.inc();
            let errors = backend.health.record_error_response(now);
            self.eject_if_failing(backend, errors, now);
        } else {
            backend.health.record_success(now);
        }
        if self.settings.policy.uses_load() {
            if is_error {
                backend.load.record_failure(took, self.ms(now));
            } else {
                backend.load.record_response(took, self.ms(now));
            }
        }
    }

    /// Records a rejection because of load. It is no error: ejecting a busy gateway would overload the others.
    pub(crate) fn record_overload(&self, backend: &Backend, took: Duration, now: Instant) {
        backend.counters.record_response(took);
        backend.health.record_alive(now);
        self.record_failure(backend, took, now);
    }

    /// Records that the connection broke or the response timed out. This counts like an error status.
    pub(crate) fn record_broken_exchange(&self, backend: &Backend, took: Duration, now: Instant) {
        self.eject_if_failing(backend, backend.health.record_error(), now);
        self.record_failure(backend, took, now);
    }

    /// Records that a request sent `took` ago got no response.
    pub(crate) fn record_failure(&self, backend: &Backend, took: Duration, now: Instant) {
        backend.counters.errors.inc();
        if self.settings.policy.uses_load() {
            backend.load.record_failure(took, self.ms(now));
        }
    }

    /// Ejects an address that another service has taken, until a probe succeeds or DNS no longer lists it.
    pub(crate) fn eject_wrong_peer(&self, backend: &Backend, now: Instant) {
        if !backend.health.is_excluded() {
            self.metrics.ejections.inc();
            tracing::warn!(backend = %backend.addr, "another service has this address; ejecting it and resolving again");
        }
        backend.health.eject(now);
        self.outdated.notify_one();
    }

    /// Ejects a gateway for its errors if another one has none and enough gateways remain.
    fn eject_if_failing(&self, backend: &Backend, errors: u32, now: Instant) {
        let limit = self.settings.eject_errors;
        // Checked only at multiples of the limit: if all gateways fail, requests would otherwise contend for the lock.
        if limit == 0 || !errors.is_multiple_of(limit) || backend.health.state(now) != State::Healthy {
            return;
        }
        let _guard = self.update_lock.lock();
        let list = self.list();
        let is_healthy_peer =
            |other: &&Arc<Backend>| other.addr != backend.addr && other.health.state(now) == State::Healthy;
        let remaining = list.iter().filter(is_healthy_peer).count();
        let another_has_no_errors = list.iter().filter(is_healthy_peer).any(|other| other.health.has_no_errors());
        if another_has_no_errors && is_at_least_half(remaining, list.len()) {
            backend.health.eject(now);
            self.metrics.ejections.inc();
            tracing::warn!(backend = %backend.addr, errors, "gateway is failing while others are healthy; ejecting it temporarily");
        }
    }

    /// Ejects a gateway that fails its health checks, if enough others remain.
    pub(crate) fn mark_unhealthy(&self, backend: &Backend, error: &std::io::Error) {
        if backend.health.is_unhealthy() {
            return;
        }
        let _guard = self.update_lock.lock();
        let list = self.list();
        let is_remaining = |other: &&Arc<Backend>| other.addr != backend.addr && !other.health.is_excluded();
        if is_at_least_half(list.iter().filter(is_remaining).count(), list.len()) && backend.health.mark_unhealthy() {
            self.metrics.ejections.inc();
            tracing::warn!(backend = %backend.addr, %error, "gateway failed its health checks; removing it from rotation");
        }
    }

    /// Brings a gateway back that passes its health checks again.
    pub(crate) fn mark_healthy(&self, backend: &Backend, now: Instant) {
        if backend.health.mark_healthy(now) {
            tracing::info!(backend = %backend.addr, "gateway is back in rotation");
        }
    }

    /// Takes one retry from the budget. Returns false if none is left.
    pub(crate) fn take_retry(&self, now: Instant) -> bool {
        self.retries.take(self.turn.load(Ordering::Relaxed), now)
    }

    fn ms(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.created).as_millis()).unwrap_or(u64::MAX)
    }

    /// Whether another gateway is healthy while this one is silent or fails its health checks. If so, the fault is in
    /// this gateway, not in the system behind all of them.
    pub(crate) fn another_is_healthy(&self, silent: &Backend, now: Instant) -> bool {
        let is_healthy = |other: &Arc<Backend>| other.addr != silent.addr && other.health.state(now) == State::Healthy;
        (silent.health.is_silent(now) || silent.health.is_unhealthy()) && self.list().iter().any(is_healthy)
    }

    /// Replaces the list of addresses. Gateways that stay keep their connections and their history.
    pub(crate) fn replace(&self, addrs: &[SocketAddr]) {
        let _guard = self.update_lock.lock();
        let old = self.list();
        let mut addrs = addrs.to_vec();
        addrs.sort();
        addrs.dedup();
        addrs.truncate(BACKENDS_MAX);
        if old.iter().map(|backend| backend.addr).eq(addrs.iter().copied()) {
            return;
        }
        tracing::info!(gateways = ?addrs, "gateway addresses changed");
        // The clock is read once, so that gateways that are added together begin with the same cost.
        let now = Instant::now();
        let new: Arc<[Arc<Backend>]> = addrs
            .iter()
            .map(|addr| {
                old.iter()
                    .find(|backend| backend.addr == *addr)
                    .map_or_else(|| Backend::new(*addr, self.ms(now), &self.metrics), Arc::clone)
            })
            .collect();
        // With fewer gateways, fewer may be ejected. The next health checks decide which.
        while let Some(out) = new.iter().find(|backend| backend.health.is_unhealthy())
            && !is_at_least_half(new.iter().filter(|backend| !backend.health.is_excluded()).count(), new.len())
        {
            self.mark_healthy(out, now);
        }
        self.metrics.backends.set(i64::try_from(new.len()).unwrap_or(i64::MAX));
        *self.list.write() = new;
        for gone in old.iter().filter(|backend| !addrs.contains(&backend.addr)) {
            self.metrics.forget(gone.addr);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use service::metrics::Metrics;

    use super::*;
    use crate::limits::{EJECT_MAX, EJECT_MIN, SILENT_MAX};

    fn addr(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    fn three() -> Backends {
        three_by(Policy::RoundRobin)
    }

    fn three_by(policy: Policy) -> Backends {
        let settings = BackendSettings { policy, slow_start: Duration::ZERO, ..BackendSettings::defaults() };
        three_with(settings)
    }

    fn three_with(settings: BackendSettings) -> Backends {
        let backends = Backends::new(settings, 1, Arc::new(LbMetrics::new(&Metrics::new("lb"))));
        backends.replace(&[addr(3), addr(1), addr(2), addr(1)]);
        backends
    }

    fn shares(backends: &Backends, tried: &[SocketAddr], now: Instant) -> BTreeMap<u16, usize> {
        let mut shares = BTreeMap::new();
        for _ in 0..60 {
            *shares.entry(backends.pick(tried, now).unwrap().backend.addr.port()).or_default() += 1;
        }
        shares
    }

    #[test]
    fn round_robin_distributes_evenly() {
        let (backends, now) = (three(), Instant::now());
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
        assert_eq!(shares(&backends, &[addr(2)], now), BTreeMap::from([(1, 30), (3, 30)]));
        assert!(backends.pick(&[addr(1), addr(2), addr(3)], now).is_none());
        assert!(Backends::new(BackendSettings::defaults(), 1, Arc::clone(&backends.metrics)).pick(&[], now).is_none());
    }

    #[test]
    fn a_failed_backend_is_ejected_and_then_probed_once() {
        let (backends, start) = (three(), Instant::now());
        let failing = Arc::clone(&backends.list()[0]);
        assert!(failing.health.back_off(start, false));
        assert!(!failing.health.back_off(start, false), "failures at the same time count once");
        assert_eq!(shares(&backends, &[], start), BTreeMap::from([(2, 30), (3, 30)]));
        let later = start + EJECT_MIN;
        assert_eq!(shares(&backends, &[], later)[&1], 1, "one probe");
        assert!(failing.health.back_off(later, true));
        assert_eq!(failing.health.state(later + EJECT_MIN), State::Ejected, "twice as long now");
        assert_eq!(failing.health.state(later + EJECT_MIN * 2), State::ProbeDue);
        failing.health.record_success(later);
        assert_eq!(shares(&backends, &[], later)[&1], 20);
    }

    #[test]
    fn a_silent_backend_gets_only_probes_until_it_responds() {
        let (backends, start) = (three(), Instant::now());
        let frozen = Arc::clone(&backends.list()[0]);
        frozen.health.record_request(start);
        assert_eq!(shares(&backends, &[], start + SILENT_MAX)[&1], 20, "slow is not silent yet");
        let mut now = start + SILENT_MAX + EJECT_MIN;
        for _ in 0..3 {
            assert_eq!(shares(&backends, &[], now)[&1], 1, "one probe");
            frozen.health.record_request(now);
            frozen.health.record_connect(now);
            assert_eq!(shares(&backends, &[], now).get(&1), None, "a connection is not a response");
            now += EJECT_MAX;
        }
        assert!(backends.another_is_healthy(&frozen, now), "its requests may go elsewhere");
        frozen.health.record_success(now);
        assert!(!backends.another_is_healthy(&frozen, now));
        assert_eq!(shares(&backends, &[], now)[&1], 20);
    }

    #[test]
    fn all_backends_are_used_if_all_are_silent() {
        let (backends, start) = (three(), Instant::now());
        for backend in backends.list().iter() {
            backend.health.record_request(start);
        }
        let later = start + SILENT_MAX + EJECT_MIN;
        assert!(!backends.another_is_healthy(&backends.list()[0], later), "no other backend is healthy");
        assert_eq!(shares(&backends, &[], later).len(), 3);
        assert_eq!(shares(&backends, &[], later), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
    }

    #[test]
    fn all_backends_are_used_if_all_fail() {
        let (backends, now) = (three(), Instant::now());
        for backend in backends.list().iter() {
            backend.health.back_off(now, false);
        }
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
    }

    #[test]
    fn remaining_backends_keep_their_health_when_addresses_change() {
        let (backends, now) = (three(), Instant::now());
        backends.list()[1].health.back_off(now, false);
        backends.replace(&[addr(2), addr(4)]);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(4, 60)]));
        backends.replace(&[]);
        assert!(backends.pick(&[], now).is_none());
    }

    #[test]
    fn least_conn_picks_the_least_busy_backend_and_rotates_ties() {
        let (backends, now) = (three_by(Policy::LeastConn), Instant::now());
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
        let list = backends.list();
        let held = [backends.begin(&list[0]), backends.begin(&list[0]), backends.begin(&list[1])];
        assert!(held.iter().all(Option::is_some));
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(3, 60)]));
        assert_eq!(shares(&backends, &[addr(3)], now), BTreeMap::from([(2, 60)]));
        drop(held);
        assert_eq!(shares(&backends, &[], now).len(), 3);
    }

    #[test]
    fn p2c_ewma_avoids_slow_and_failing_backends() {
        let (backends, now) = (three_by(Policy::P2cEwma), Instant::now());
        let even = shares(&backends, &[], now);
        assert!(even.len() == 3 && even.values().all(|share| *share > 8), "{even:?}");
        let list = backends.list();
        backends.record_response(&list[0], 503, Duration::ZERO, now);
        backends.record_response(&list[1], 200, Duration::from_millis(50), now);
        backends.record_response(&list[2], 200, Duration::from_millis(50), now);
        let shared = shares(&backends, &[], now);
        assert_eq!(shared.get(&1), None, "one that fails fast is not fast: {shared:?}");
        backends.record_failure(&list[2], Duration::ZERO, now);
        let shared = shares(&backends, &[], now);
        assert!(shared[&2] > 30, "{shared:?}");
        // After a long time the old measurements have no weight, and the gateways are equal again.
        let later = now + Duration::from_secs(3600);
        assert!(shares(&backends, &[], later).values().all(|share| *share > 8));
        assert_eq!(shares(&backends, &[addr(2), addr(3)], now), BTreeMap::from([(1, 60)]));
    }

    #[test]
    fn load_based_policies_probe_a_failed_backend_once() {
        for policy in [Policy::LeastConn, Policy::P2cEwma] {
            let (backends, start) = (three_by(policy), Instant::now());
            let failing = Arc::clone(&backends.list()[0]);
            assert!(failing.health.back_off(start, false));
            assert_eq!(shares(&backends, &[], start).get(&1), None);
            assert_eq!(shares(&backends, &[], start + EJECT_MIN)[&1], 1, "one probe");
            for backend in backends.list().iter() {
                backend.health.back_off(start, true);
            }
            assert_eq!(shares(&backends, &[], start).len(), 3, "if all are ejected, all are used");
        }
    }

    #[test]
    fn round_robin_ignores_load_and_latency() {
        let backends = three();
        let list = backends.list();
        assert!(backends.begin(&list[0]).is_none());
        backends.record_response(&list[0], 200, Duration::from_secs(9), Instant::now());
        assert_eq!(shares(&backends, &[], Instant::now()), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
    }

    /// Records `times` error responses of this gateway.
    fn respond_with_errors(backends: &Backends, index: usize, times: u32, now: Instant) {
        for _ in 0..times {
            backends.record_response(&backends.list()[index], 500, Duration::ZERO, now);
        }
    }

    #[test]
    fn consecutive_errors_eject_a_backend_while_others_are_healthy() {
        let (backends, now) = (three(), Instant::now());
        let limit = BackendSettings::defaults().eject_errors;
        respond_with_errors(&backends, 0, limit - 1, now);
        backends.record_response(&backends.list()[0], 404, Duration::ZERO, now);
        respond_with_errors(&backends, 0, limit - 1, now);
        assert_eq!(shares(&backends, &[], now)[&1], 20, "not in a row");
        backends.record_broken_exchange(&backends.list()[0], Duration::ZERO, now);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(2, 30), (3, 30)]));
        assert_eq!(shares(&backends, &[], now + EJECT_MIN)[&1], 1, "one probe");
        respond_with_errors(&backends, 1, limit, now);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(2, 30), (3, 30)]), "fewer than half would be left");
        backends.record_response(&backends.list()[0], 200, Duration::ZERO, now);
        assert_eq!(shares(&backends, &[], now)[&1], 20);
    }

    #[test]
    fn no_backend_is_ejected_if_all_return_errors() {
        let (backends, now) = (three(), Instant::now());
        for _ in 0..20 {
            for index in 0..3 {
                respond_with_errors(&backends, index, 1, now);
            }
        }
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
    }

    #[test]
    fn slow_start_applies_to_every_policy() {
        for policy in [Policy::RoundRobin, Policy::LeastConn, Policy::P2cEwma] {
            let backends = three_with(BackendSettings { policy, ..BackendSettings::defaults() });
            let now = Instant::now();
            let recovered = Arc::clone(&backends.list()[0]);
            recovered.health.back_off(now, false);
            recovered.health.record_success(now);
            let early = shares(&backends, &[], now).get(&1).copied().unwrap_or(0);
            assert!(early < 8, "{policy:?}: {early}");
            assert_eq!(shares(&backends, &[addr(2), addr(3)], now)[&1], 60, "but all when it is the only one");
            let later = now + BackendSettings::defaults().slow_start * 2;
            assert!(shares(&backends, &[], later)[&1] > 8, "{policy:?}");
        }
    }

    #[test]
    fn errors_and_health_checks_together_eject_at_most_half() {
        let (backends, now) = (three(), Instant::now());
        let list = backends.list();
        respond_with_errors(&backends, 0, BackendSettings::defaults().eject_errors, now);
        let error = std::io::Error::other("no response");
        backends.mark_unhealthy(&list[1], &error);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(2, 30), (3, 30)]));
        // The gateway that was ejected for its errors may be ejected for longer.
        backends.mark_unhealthy(&list[0], &error);
        assert_eq!(shares(&backends, &[], now + EJECT_MAX), BTreeMap::from([(2, 30), (3, 30)]));
        // One of two gateways may be ejected, but never the only one.
        backends.replace(&[addr(1), addr(2)]);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(2, 60)]));
        backends.replace(&[addr(1)]);
        assert_eq!(backends.list()[0].health.state(now), State::Healthy);
        backends.mark_unhealthy(&backends.list()[0], &error);
        assert_eq!(backends.list()[0].health.state(now), State::Healthy);
    }
}
