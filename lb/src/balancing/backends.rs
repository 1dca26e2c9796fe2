//! The gateways: which one gets the next request, and which ones are skipped for a while.
//!
//! - Healthy gateways get an even share of the requests.
//! - A gateway that refuses connections is skipped for `EJECT_MIN`, and twice as long after each further failure, up to
//!   `EJECT_MAX`. Then a single request tries it, while all others go elsewhere.
//! - If all gateways are skipped, none is: an attempt that may fail is better than a certain refusal.
//! - A gateway that has requests but has answered nothing for `SILENT_MAX` is skipped too. It may be a frozen process,
//!   for which the kernel still accepts connections. A single request tries it every `EJECT_MAX` until it answers.
//! - Slow or failing answers alone are no reason to skip a gateway while the others do the same: then the cause lies in
//!   the system behind all of them. A gateway is skipped after `LB_EJECT_ERRORS` errors (or broken connections) in a
//!   row, but only if another gateway has none and at least half of the gateways remain.
//! - A gateway that fails its health checks (`check`) is left out under the same condition.
//! - A gateway that comes back gets its full share gradually, over `LB_SLOW_START_SEC`.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use cold::ColdSort;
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
    counters: BackendCounters,
}

/// A gateway chosen for a request.
#[derive(Debug, Clone)]
pub(crate) struct Pick {
    pub(crate) backend: Arc<Backend>,
    /// This request tests whether the gateway is back.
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

    /// Notes that a request is about to be sent to this gateway.
    pub(crate) fn asked(&self) {
        self.health.asked(Instant::now());
    }

    /// Notes that the gateway accepted a connection.
    pub(crate) fn connected(&self) {
        self.health.connected(Instant::now());
    }
}

impl Pick {
    fn of(backend: &Arc<Backend>, probe: bool) -> Self {
        Self {
            backend: Arc::clone(backend),
            probe,
        }
    }

    /// Notes that the gateway refused a connection.
    pub(crate) fn unreachable(&self, error: &std::io::Error, metrics: &LbMetrics) {
        if self.backend.health.failed(Instant::now(), self.probe) {
            metrics.ejections.inc();
            tracing::warn!(backend = %self.backend.addr, %error, "cannot connect to a gateway; ejecting it temporarily");
        }
    }
}

/// Whether a status means that the gateway failed, rather than that the request was wrong.
fn is_error(status: u16) -> bool {
    matches!(status, 500 | 502..=504)
}

/// Whether `left` gateways are enough to leave the others out.
fn is_half(left: usize, all: usize) -> bool {
    left * 2 >= all
}

/// Settings for choosing and skipping gateways.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BackendSettings {
    pub(crate) policy: Policy,
    /// Retries allowed per request.
    pub(crate) retry_share: f64,
    /// Retries a second that are always allowed.
    pub(crate) retry_min_per_sec: f64,
    /// Errors in a row after which a gateway is skipped; 0 = never.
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
    pub(crate) fn usual() -> Self {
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
    born: Instant,
    metrics: Arc<LbMetrics>,
    /// Serializes calls of `replace`.
    replacing: Mutex<()>,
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
            born: now,
            metrics,
            replacing: Mutex::new(()),
            hosts: Hosts::default(),
            outdated: Notify::new(),
        }
    }

    /// The current gateways.
    pub(crate) fn list(&self) -> Arc<[Arc<Backend>]> {
        Arc::clone(&self.list.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Chooses the gateway for the next request. Returns `None` if all have been tried.
    pub(crate) fn pick(&self, tried: &[SocketAddr], now: Instant) -> Option<Pick> {
        let list = self.list();
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let untried = |backend: &&Arc<Backend>| !tried.contains(&backend.addr);
        let chosen = match self.settings.policy {
            Policy::RoundRobin => self.pick_in_turn(&list, turn, untried, now),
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

    /// Round robin over the gateways that are healthy or due for a trial.
    fn pick_in_turn(
        &self,
        list: &[Arc<Backend>],
        turn: usize,
        untried: impl Fn(&&Arc<Backend>) -> bool,
        now: Instant,
    ) -> Option<Pick> {
        let open = |backend: &&Arc<Backend>| untried(backend) && backend.health.state(now) != State::Skipped;
        let open_count = list.iter().filter(open).count();
        let mut returning = None;
        for offset in 0..open_count {
            let nth = turn.wrapping_add(offset) % open_count;
            let backend = list.iter().filter(open).nth(nth)?;
            match backend.health.state(now) {
                State::Healthy if self.accepts_turn(backend, now) => return Some(Pick::of(backend, false)),
                State::Healthy => returning = returning.or(Some(backend)),
                // The claim fails if another request has just taken the trial.
                State::Due if self.claim(backend, now) => return Some(Pick::of(backend, true)),
                State::Due | State::Skipped => {}
            }
        }
        returning.map(|backend| Pick::of(backend, false))
    }

    /// Whether the gateway accepts this turn. One that has just come back declines some.
    fn accepts_turn(&self, backend: &Backend, now: Instant) -> bool {
        let share = backend.health.share(now, self.settings.slow_start);
        share.is_none_or(|share| self.rng.chance(share))
    }

    /// Scales a cost up for a gateway that has just come back, so that it is chosen less often.
    fn weighted_cost(&self, cost: f32, backend: &Backend, now: Instant) -> f32 {
        cost / backend.health.share(now, self.settings.slow_start).unwrap_or(1.0)
    }

    /// Chooses a gateway that is due for a trial, otherwise the one with the lowest cost.
    fn pick_by_load(
        &self,
        list: &[Arc<Backend>],
        turn: usize,
        untried: impl Fn(&&Arc<Backend>) -> bool,
        now: Instant,
    ) -> Option<Pick> {
        let is_due = |backend: &&Arc<Backend>| untried(backend) && backend.health.state(now) == State::Due;
        if let Some(backend) = list.iter().filter(is_due).find(|backend| self.claim(backend, now)) {
            return Some(Pick::of(backend, true));
        }
        let well = |backend: &&Arc<Backend>| untried(backend) && backend.health.state(now) == State::Healthy;
        let count = list.iter().filter(well).count();
        let backend = match self.settings.policy {
            Policy::P2cEwma if count > 1 => {
                let (one, other) = self.rng.two_below(count);
                let (one, other) = (list.iter().filter(well).nth(one)?, list.iter().filter(well).nth(other)?);
                let now_ms = self.ms(now);
                let cost = |backend: &Backend| self.weighted_cost(backend.load.cost(now_ms), backend, now);
                if cost(other) < cost(one) { other } else { one }
            }
            // Equally busy gateways take turns.
            _ => {
                let from = turn.checked_rem(count)?;
                let rotated = list.iter().filter(well).skip(from).chain(list.iter().filter(well));
                let cost = |backend: &Backend| self.weighted_cost(backend.load.requests(), backend, now);
                rotated
                    .take(count)
                    .min_by(|one, other| cost(one).total_cmp(&cost(other)))?
            }
        };
        Some(Pick::of(backend, false))
    }

    /// Claims the trial of a gateway for this request. Returns false if another request has it.
    fn claim(&self, backend: &Backend, now: Instant) -> bool {
        let claimed = backend.health.claim(now);
        if claimed && backend.health.is_silent(now) {
            self.metrics.ejections.inc();
            tracing::warn!(backend = %backend.addr, "gateway is not responding; sending it only occasional probe requests");
        }
        claimed
    }

    /// Counts a request as under way at this gateway until the guard is dropped. Does nothing if the policy does not
    /// need the count.
    pub(crate) fn begin<'a>(&self, backend: &'a Backend) -> Option<RequestGuard<'a>> {
        self.settings.policy.measures().then(|| backend.load.begin())
    }

    /// Notes that the gateway began its answer, `took` after the request was sent.
    pub(crate) fn answered(&self, backend: &Backend, status: u16, took: Duration, now: Instant) {
        backend.counters.answered(took);
        let is_error = is_error(status);
        if is_error {
            let errors = backend.health.answered_badly(now);
            self.eject_if_failing(backend, errors, now);
        } else {
            backend.health.succeeded(now);
        }
        if self.settings.policy.measures() {
            if is_error {
                backend.load.failed(took, self.ms(now));
            } else {
                backend.load.answered(took, self.ms(now));
            }
        }
    }

    /// Notes a rejection because of load. It is no error: ejecting a busy gateway would overload the others.
    pub(crate) fn overloaded(&self, backend: &Backend, took: Duration, now: Instant) {
        backend.counters.answered(took);
        backend.health.responded(now);
        self.failed(backend, took, now);
    }

    /// Notes that the gateway broke off or did not answer in time. This counts like an error status.
    pub(crate) fn broke_off(&self, backend: &Backend, took: Duration, now: Instant) {
        self.eject_if_failing(backend, backend.health.erred(), now);
        self.failed(backend, took, now);
    }

    /// Notes that a request sent `took` ago got no answer.
    pub(crate) fn failed(&self, backend: &Backend, took: Duration, now: Instant) {
        if self.settings.policy.measures() {
            backend.load.failed(took, self.ms(now));
        }
    }

    /// Skips an address that another service has taken, until a trial request succeeds or DNS no longer lists it.
    pub(crate) fn met_wrong_peer(&self, backend: &Backend, now: Instant) {
        if !backend.health.is_left_out() {
            self.metrics.ejections.inc();
            tracing::warn!(backend = %backend.addr, "another service has this address; ejecting it and resolving again");
        }
        backend.health.eject(now);
        self.outdated.notify_one();
    }

    /// Skips a gateway for its errors if another one has none and enough gateways remain.
    fn eject_if_failing(&self, backend: &Backend, errors: u32, now: Instant) {
        let limit = self.settings.eject_errors;
        // Checked only at multiples of the limit: if all gateways fail, requests would otherwise fight for the lock.
        if limit == 0 || !errors.is_multiple_of(limit) || backend.health.state(now) != State::Healthy {
            return;
        }
        let _one_at_a_time = self.replacing.lock().unwrap_or_else(PoisonError::into_inner);
        let list = self.list();
        let is_well_too =
            |other: &&Arc<Backend>| other.addr != backend.addr && other.health.state(now) == State::Healthy;
        let left = list.iter().filter(is_well_too).count();
        let another_is_clean = list.iter().filter(is_well_too).any(|other| other.health.is_clean());
        if another_is_clean && is_half(left, list.len()) {
            backend.health.eject(now);
            self.metrics.ejections.inc();
            tracing::warn!(backend = %backend.addr, errors, "gateway is failing while others are healthy; ejecting it temporarily");
        }
    }

    /// Leaves out a gateway that fails its health checks, if enough others remain.
    pub(crate) fn mark_unhealthy(&self, backend: &Backend, error: &std::io::Error) {
        if backend.health.is_put_out() {
            return;
        }
        let _one_at_a_time = self.replacing.lock().unwrap_or_else(PoisonError::into_inner);
        let list = self.list();
        let is_left = |other: &&Arc<Backend>| other.addr != backend.addr && !other.health.is_left_out();
        if is_half(list.iter().filter(is_left).count(), list.len()) && backend.health.mark_unhealthy() {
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
    pub(crate) fn may_repeat(&self, now: Instant) -> bool {
        self.retries.take(self.turn.load(Ordering::Relaxed), now)
    }

    fn ms(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.born).as_millis()).unwrap_or(u64::MAX)
    }

    /// Whether another gateway is healthy while this one is silent or fails its health checks. If so, the fault is in
    /// this gateway, not in the system behind all of them.
    pub(crate) fn another_is_healthy(&self, silent: &Backend, now: Instant) -> bool {
        let is_well = |other: &Arc<Backend>| other.addr != silent.addr && other.health.state(now) == State::Healthy;
        (silent.health.is_silent(now) || silent.health.is_put_out()) && self.list().iter().any(is_well)
    }

    /// Replaces the list of addresses. Gateways that stay keep their connections and their history.
    pub(crate) fn replace(&self, addrs: &[SocketAddr]) {
        let _one_at_a_time = self.replacing.lock().unwrap_or_else(PoisonError::into_inner);
        let old = self.list();
        let mut addrs = addrs.to_vec();
        addrs.cold_sort();
        addrs.dedup();
        addrs.truncate(BACKENDS_MAX);
        if old.iter().map(|backend| backend.addr).eq(addrs.iter().copied()) {
            return;
        }
        tracing::info!(gateways = ?addrs, "gateway addresses changed");
        // One reading, so that gateways that come together begin with the same cost.
        let now = Instant::now();
        let new: Arc<[Arc<Backend>]> = addrs
            .iter()
            .map(|addr| {
                old.iter()
                    .find(|backend| backend.addr == *addr)
                    .map_or_else(|| Backend::new(*addr, self.ms(now), &self.metrics), Arc::clone)
            })
            .collect();
        // With fewer gateways, fewer may be left out. The next health checks decide which.
        while let Some(out) = new.iter().find(|backend| backend.health.is_put_out())
            && !is_half(
                new.iter().filter(|backend| !backend.health.is_left_out()).count(),
                new.len(),
            )
        {
            self.mark_healthy(out, now);
        }
        self.metrics.backends.set(i64::try_from(new.len()).unwrap_or(i64::MAX));
        *self.list.write().unwrap_or_else(PoisonError::into_inner) = new;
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
        let settings = BackendSettings {
            policy,
            slow_start: Duration::ZERO,
            ..BackendSettings::usual()
        };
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
            *shares
                .entry(backends.pick(tried, now).unwrap().backend.addr.port())
                .or_default() += 1;
        }
        shares
    }

    #[test]
    fn turns_go_round_evenly() {
        let (backends, now) = (three(), Instant::now());
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
        assert_eq!(shares(&backends, &[addr(2)], now), BTreeMap::from([(1, 30), (3, 30)]));
        assert!(backends.pick(&[addr(1), addr(2), addr(3)], now).is_none());
        assert!(
            Backends::new(BackendSettings::usual(), 1, Arc::clone(&backends.metrics))
                .pick(&[], now)
                .is_none()
        );
    }

    #[test]
    fn one_that_fails_is_skipped_and_then_tried_by_a_single_request() {
        let (backends, start) = (three(), Instant::now());
        let sick = Arc::clone(&backends.list()[0]);
        assert!(sick.health.failed(start, false));
        assert!(
            !sick.health.failed(start, false),
            "failures at the same time count once"
        );
        assert_eq!(shares(&backends, &[], start), BTreeMap::from([(2, 30), (3, 30)]));
        let later = start + EJECT_MIN;
        assert_eq!(shares(&backends, &[], later)[&1], 1, "one probe");
        assert!(sick.health.failed(later, true));
        assert_eq!(
            sick.health.state(later + EJECT_MIN),
            State::Skipped,
            "twice as long now"
        );
        assert_eq!(sick.health.state(later + EJECT_MIN * 2), State::Due);
        sick.health.succeeded(later);
        assert_eq!(shares(&backends, &[], later)[&1], 20);
    }

    #[test]
    fn one_that_fell_silent_gets_a_request_now_and_then_until_it_answers() {
        let (backends, start) = (three(), Instant::now());
        let frozen = Arc::clone(&backends.list()[0]);
        frozen.health.asked(start);
        assert_eq!(
            shares(&backends, &[], start + SILENT_MAX)[&1],
            20,
            "slow is not silent yet"
        );
        let mut now = start + SILENT_MAX + EJECT_MIN;
        for _ in 0..3 {
            assert_eq!(shares(&backends, &[], now)[&1], 1, "one probe");
            frozen.health.asked(now);
            frozen.health.connected(now);
            assert_eq!(shares(&backends, &[], now).get(&1), None, "a connection is no answer");
            now += EJECT_MAX;
        }
        assert!(
            backends.another_is_healthy(&frozen, now),
            "its requests may go elsewhere"
        );
        frozen.health.succeeded(now);
        assert!(!backends.another_is_healthy(&frozen, now));
        assert_eq!(shares(&backends, &[], now)[&1], 20);
    }

    #[test]
    fn when_all_are_silent_nobody_is_skipped() {
        let (backends, start) = (three(), Instant::now());
        for backend in backends.list().iter() {
            backend.health.asked(start);
        }
        let later = start + SILENT_MAX + EJECT_MIN;
        assert!(
            !backends.another_is_healthy(&backends.list()[0], later),
            "nowhere better to go"
        );
        assert_eq!(shares(&backends, &[], later).len(), 3);
        assert_eq!(
            shares(&backends, &[], later),
            BTreeMap::from([(1, 20), (2, 20), (3, 20)])
        );
    }

    #[test]
    fn when_all_fail_nobody_is_skipped() {
        let (backends, now) = (three(), Instant::now());
        for backend in backends.list().iter() {
            backend.health.failed(now, false);
        }
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
    }

    #[test]
    fn those_that_stay_keep_their_history() {
        let (backends, now) = (three(), Instant::now());
        backends.list()[1].health.failed(now, false);
        backends.replace(&[addr(2), addr(4)]);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(4, 60)]));
        backends.replace(&[]);
        assert!(backends.pick(&[], now).is_none());
    }

    #[test]
    fn the_least_busy_is_chosen_and_equals_in_turn() {
        let (backends, now) = (three_by(Policy::LeastConn), Instant::now());
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
        let list = backends.list();
        let held = [
            backends.begin(&list[0]),
            backends.begin(&list[0]),
            backends.begin(&list[1]),
        ];
        assert!(held.iter().all(Option::is_some));
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(3, 60)]));
        assert_eq!(shares(&backends, &[addr(3)], now), BTreeMap::from([(2, 60)]));
        drop(held);
        assert_eq!(shares(&backends, &[], now).len(), 3);
    }

    #[test]
    fn the_slow_and_the_failing_get_little_and_the_others_share() {
        let (backends, now) = (three_by(Policy::P2cEwma), Instant::now());
        let even = shares(&backends, &[], now);
        assert!(even.len() == 3 && even.values().all(|share| *share > 8), "{even:?}");
        let list = backends.list();
        backends.answered(&list[0], 503, Duration::ZERO, now);
        backends.answered(&list[1], 200, Duration::from_millis(50), now);
        backends.answered(&list[2], 200, Duration::from_millis(50), now);
        let shared = shares(&backends, &[], now);
        assert_eq!(shared.get(&1), None, "one that fails fast is not fast: {shared:?}");
        backends.failed(&list[2], Duration::ZERO, now);
        let shared = shares(&backends, &[], now);
        assert!(shared[&2] > 30, "{shared:?}");
        // After a long time the old measurements have no weight, and the gateways are equal again.
        let later = now + Duration::from_secs(3600);
        assert!(shares(&backends, &[], later).values().all(|share| *share > 8));
        assert_eq!(shares(&backends, &[addr(2), addr(3)], now), BTreeMap::from([(1, 60)]));
    }

    #[test]
    fn one_that_fails_is_tried_by_a_single_request_whatever_the_policy() {
        for policy in [Policy::LeastConn, Policy::P2cEwma] {
            let (backends, start) = (three_by(policy), Instant::now());
            let sick = Arc::clone(&backends.list()[0]);
            assert!(sick.health.failed(start, false));
            assert_eq!(shares(&backends, &[], start).get(&1), None);
            assert_eq!(shares(&backends, &[], start + EJECT_MIN)[&1], 1, "one probe");
            for backend in backends.list().iter() {
                backend.health.failed(start, true);
            }
            assert_eq!(
                shares(&backends, &[], start).len(),
                3,
                "when all are skipped, nobody is"
            );
        }
    }

    #[test]
    fn round_robin_measures_nothing() {
        let backends = three();
        let list = backends.list();
        assert!(backends.begin(&list[0]).is_none());
        backends.answered(&list[0], 200, Duration::from_secs(9), Instant::now());
        assert_eq!(
            shares(&backends, &[], Instant::now()),
            BTreeMap::from([(1, 20), (2, 20), (3, 20)])
        );
    }

    /// Lets this gateway answer `times` requests with an error.
    fn err(backends: &Backends, index: usize, times: u32, now: Instant) {
        for _ in 0..times {
            backends.answered(&backends.list()[index], 500, Duration::ZERO, now);
        }
    }

    #[test]
    fn one_that_alone_answers_errors_is_skipped() {
        let (backends, now) = (three(), Instant::now());
        let limit = BackendSettings::usual().eject_errors;
        err(&backends, 0, limit - 1, now);
        backends.answered(&backends.list()[0], 404, Duration::ZERO, now);
        err(&backends, 0, limit - 1, now);
        assert_eq!(shares(&backends, &[], now)[&1], 20, "not in a row");
        backends.broke_off(&backends.list()[0], Duration::ZERO, now);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(2, 30), (3, 30)]));
        assert_eq!(shares(&backends, &[], now + EJECT_MIN)[&1], 1, "one trial");
        err(&backends, 1, limit, now);
        assert_eq!(
            shares(&backends, &[], now),
            BTreeMap::from([(2, 30), (3, 30)]),
            "fewer than half would be left"
        );
        backends.answered(&backends.list()[0], 200, Duration::ZERO, now);
        assert_eq!(shares(&backends, &[], now)[&1], 20);
    }

    #[test]
    fn when_all_answer_errors_it_is_the_system_behind_them() {
        let (backends, now) = (three(), Instant::now());
        for _ in 0..20 {
            for index in 0..3 {
                err(&backends, index, 1, now);
            }
        }
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(1, 20), (2, 20), (3, 20)]));
    }

    #[test]
    fn one_that_comes_back_gets_less_at_first_whatever_the_policy() {
        for policy in [Policy::RoundRobin, Policy::LeastConn, Policy::P2cEwma] {
            let backends = three_with(BackendSettings {
                policy,
                ..BackendSettings::usual()
            });
            let now = Instant::now();
            let back = Arc::clone(&backends.list()[0]);
            back.health.failed(now, false);
            back.health.succeeded(now);
            let early = shares(&backends, &[], now).get(&1).copied().unwrap_or(0);
            assert!(early < 8, "{policy:?}: {early}");
            assert_eq!(
                shares(&backends, &[addr(2), addr(3)], now)[&1],
                60,
                "but all when it is the only one"
            );
            let later = now + BackendSettings::usual().slow_start * 2;
            assert!(shares(&backends, &[], later)[&1] > 8, "{policy:?}");
        }
    }

    #[test]
    fn judgements_and_checks_together_leave_half() {
        let (backends, now) = (three(), Instant::now());
        let list = backends.list();
        err(&backends, 0, BackendSettings::usual().eject_errors, now);
        let error = std::io::Error::other("no answer");
        backends.mark_unhealthy(&list[1], &error);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(2, 30), (3, 30)]));
        // The gateway that was skipped for its errors may be left out for longer.
        backends.mark_unhealthy(&list[0], &error);
        assert_eq!(
            shares(&backends, &[], now + EJECT_MAX),
            BTreeMap::from([(2, 30), (3, 30)])
        );
        // One of two gateways may be left out, but never the only one.
        backends.replace(&[addr(1), addr(2)]);
        assert_eq!(shares(&backends, &[], now), BTreeMap::from([(2, 60)]));
        backends.replace(&[addr(1)]);
        assert_eq!(backends.list()[0].health.state(now), State::Healthy);
        backends.mark_unhealthy(&backends.list()[0], &error);
        assert_eq!(backends.list()[0].health.state(now), State::Healthy);
    }
}
