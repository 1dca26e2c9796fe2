//! Clock skew detection: finds out that this node's clock is wrong, by comparing it with the coordinators' clocks.
//!
//! A node cannot check its clock alone. But if most coordinators agree that it is far off, this clock is the one to correct, and only this
//! node's health check can report that: the others just see rejected messages. One message proves little, because a network delay makes its
//! sender's clock look slow. So the disagreement has to last.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use kv_api::check_codes::{CLOCK_AHEAD, CLOCK_BEHIND};
use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use register::HlcTime;

/// A sender counts for this long after its last message.
const SENDER_TTL: Duration = Duration::from_secs(5);
/// How long most senders have to disagree with this node before it reports its own clock as wrong.
const REPORT_AFTER: Duration = Duration::from_secs(2);
/// Maximum senders kept: far more than there are coordinators. A coordinator that restarts counts as a new sender each time, until
/// [`SENDER_TTL`] has passed for the old one.
const MAX_SENDERS: usize = 256;
/// A coordinator whose time is not confirmed yet counts its messages from zero. A reading below this is such a count, and no time.
const MIN_TIME: HlcTime = HlcTime::from_unix_ms(60_000);

/// A skew of the node's clock that exceeds the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClockTrouble {
    /// How far ahead of its coordinators' clocks this node's is, in milliseconds; negative: behind.
    pub ahead_ms: i64,
    /// The largest accepted skew, in milliseconds.
    pub max_skew_ms: u64,
}

impl ClockTrouble {
    /// Its code in `/ready`.
    pub(crate) fn code(self) -> &'static str {
        if self.ahead_ms > 0 { CLOCK_AHEAD } else { CLOCK_BEHIND }
    }
}

impl std::fmt::Display for ClockTrouble {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let tenths = self.ahead_ms.unsigned_abs().saturating_add(50) / 100;
        let direction = if self.ahead_ms > 0 { "ahead of" } else { "behind" };
        write!(
            f,
            "this node's clock is {}.{} s {direction} that of its coordinators (at most {} ms are accepted); set its clock",
            tenths / 10,
            tenths % 10,
            self.max_skew_ms
        )
    }
}

/// Collects the clocks of all coordinators.
#[derive(Debug)]
pub(crate) struct ClockWatch {
    max_skew_ms: u64,
    offset_ms: Gauge,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    /// By the incarnation of the coordinator, so that reconnecting does not make it a second sender.
    senders: HashMap<u64, SenderClock>,
    /// The direction in which most senders' clocks are off, and since when.
    skewed_since: Option<(Direction, Instant)>,
    trouble: Option<ClockTrouble>,
}

#[derive(Debug, Clone, Copy)]
struct SenderClock {
    /// The sender's clock minus ours.
    offset_ms: i64,
    at: Instant,
    /// `evaluate` has used this offset; the next message replaces it.
    is_evaluated: bool,
}

/// The direction of a sender's skew, relative to this node's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    Ahead,
    Behind,
}

impl ClockWatch {
    /// A watch that accepts clocks within `max_skew_ms`, and reports the last sender's offset in `offset_ms`.
    #[must_use]
    pub(crate) fn new(max_skew_ms: u64, offset_ms: Gauge) -> Self {
        Self { max_skew_ms, offset_ms, inner: Mutex::default() }
    }

    /// Records the clock in a message from the coordinator of this incarnation, received at `now`, when our wall clock read `now_unix_ms`.
    pub(crate) fn record(&self, sender: u64, clock: HlcTime, now_unix_ms: u64, now: Instant) {
        if clock < MIN_TIME {
            return;
        }
        let offset_ms = difference_ms(clock.unix_ms(), now_unix_ms);
        self.offset_ms.set(offset_ms);
        let mut inner = self.inner.lock();
        let fresh = SenderClock { offset_ms, at: now, is_evaluated: false };
        match inner.senders.get_mut(&sender) {
            // A delay only makes a sender's clock look slower, so the fastest of several messages is the most accurate.
            Some(known) if !known.is_evaluated => {
                known.offset_ms = known.offset_ms.max(offset_ms);
                known.at = now;
            }
            Some(known) => *known = fresh,
            None => {
                if inner.senders.len() >= MAX_SENDERS {
                    let oldest = inner.senders.iter().min_by_key(|(_, known)| known.at);
                    if let Some(oldest) = oldest.map(|(sender, _)| *sender) {
                        inner.senders.remove(&oldest);
                    }
                }
                inner.senders.insert(sender, fresh);
            }
        }
    }

    /// Evaluates the recorded clocks at `now`; call it a few times a second. Without messages the result stays the same. A reported skew is
    /// cleared only when a majority agrees with this node's clock, or the senders disagree among themselves.
    pub(crate) fn evaluate(&self, now: Instant) -> Option<ClockTrouble> {
        let mut inner = self.inner.lock();
        inner.senders.retain(|_, known| now.duration_since(known.at) < SENDER_TTL);
        if inner.senders.is_empty() {
            return inner.trouble;
        }
        let before = inner.trouble;
        match self.majority(&inner) {
            None => (inner.skewed_since, inner.trouble) = (None, None),
            Some((direction, offset_ms, last)) => {
                let since = match inner.skewed_since {
                    Some((before, since)) if before == direction => since,
                    _ => now,
                };
                inner.skewed_since = Some((direction, since));
                // The majority must have kept disagreeing until recently. One old message is not enough.
                if last.saturating_duration_since(since) >= REPORT_AFTER || inner.trouble.is_some() {
                    inner.trouble =
                        Some(ClockTrouble { ahead_ms: offset_ms.saturating_neg(), max_skew_ms: self.max_skew_ms });
                }
            }
        }
        for known in inner.senders.values_mut() {
            known.is_evaluated = true;
        }
        match (before, inner.trouble) {
            (None, Some(trouble)) => tracing::error!("{trouble}"),
            (Some(_), None) => tracing::info!("this node's clock agrees with that of its coordinators again"),
            _ => {}
        }
        inner.trouble
    }

    /// Whether most senders disagreed with this node's clock at the last evaluation, however briefly.
    pub(crate) fn is_disputed(&self) -> bool {
        let inner = self.inner.lock();
        inner.skewed_since.is_some() && !inner.senders.is_empty()
    }

    /// The side that more than half of the senders are on, the smallest offset among them, and the time of their last message.
    fn majority(&self, inner: &Inner) -> Option<(Direction, i64, Instant)> {
        let direction_of = |known: &SenderClock| {
            let too_far = known.offset_ms.unsigned_abs() > self.max_skew_ms;
            too_far.then_some(if known.offset_ms > 0 { Direction::Ahead } else { Direction::Behind })
        };
        for direction in [Direction::Ahead, Direction::Behind] {
            let skewed = || inner.senders.values().filter(|known| direction_of(known) == Some(direction));
            if skewed().count() * 2 <= inner.senders.len() {
                continue;
            }
            let nearest = skewed().map(|known| known.offset_ms).min_by_key(|offset| offset.unsigned_abs());
            let last = skewed().map(|known| known.at).max();
            return Some((direction, nearest?, last?));
        }
        None
    }
}

/// `a - b`, saturating.
fn difference_ms(a: u64, b: u64) -> i64 {
    let distance = i64::try_from(a.abs_diff(b)).unwrap_or(i64::MAX);
    if a >= b { distance } else { -distance }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_SKEW_MS: u64 = 500;
    const NOW_MS: u64 = 1_800_000_000_000;

    struct Bench {
        watch: ClockWatch,
        start: Instant,
    }

    impl Bench {
        fn new() -> Self {
            Self { watch: ClockWatch::new(MAX_SKEW_MS, Gauge::default()), start: Instant::now() }
        }

        fn at(&self, ms: u64) -> Instant {
            self.start + Duration::from_millis(ms)
        }

        fn record(&self, sender: u64, offset_ms: i64, at_ms: u64) {
            let clock = HlcTime::from_unix_ms(NOW_MS.saturating_add_signed(offset_ms));
            self.watch.record(sender, clock, NOW_MS, self.at(at_ms));
        }

        /// Each sender reports its given offset four times a second. Returns the last verdict.
        fn record_all(&self, offsets_ms: &[i64], from_ms: u64, to_ms: u64) -> Option<ClockTrouble> {
            let mut verdict = None;
            for at_ms in (from_ms..=to_ms).step_by(250) {
                for (sender, offset_ms) in (1..).zip(offsets_ms) {
                    self.record(sender, *offset_ms, at_ms);
                }
                verdict = self.watch.evaluate(self.at(at_ms));
            }
            verdict
        }
    }

    fn ahead_ms(verdict: Option<ClockTrouble>) -> Option<i64> {
        verdict.map(|trouble| trouble.ahead_ms)
    }

    #[test]
    fn skew_against_all_senders_is_reported_until_it_ends() {
        for hour in [3_600_000, -3_600_000] {
            let bench = Bench::new();
            assert_eq!(bench.record_all(&[hour, hour], 0, 1_750), None, "it may be a few late messages");
            let verdict = bench.record_all(&[hour, hour], 2_000, 2_500);
            assert_eq!(ahead_ms(verdict), Some(-hour));
            assert_eq!(bench.watch.offset_ms.get(), hour);
            assert_eq!(ahead_ms(bench.watch.evaluate(bench.at(60_000))), Some(-hour), "silence corrects no clock");
            assert_eq!(bench.record_all(&[0, 100], 60_250, 60_250), None);
        }
        let trouble = ClockTrouble { ahead_ms: -3_600_049, max_skew_ms: 500 };
        let text = "this node's clock is 3600.0 s behind that of its coordinators (at most 500 ms are accepted); set its clock";
        assert_eq!(trouble.to_string(), text);
    }

    #[test]
    fn one_skewed_coordinator_is_not_reported_as_local_skew() {
        for offsets_ms in [vec![3_600_000, 0], vec![3_600_000, -3_600_000], vec![3_600_000, -3_600_000, 0]] {
            assert_eq!(Bench::new().record_all(&offsets_ms, 0, 10_000), None, "{offsets_ms:?}");
        }
        let verdict = Bench::new().record_all(&[-3_600_000, -3_600_200, 0], 0, 10_000);
        assert_eq!(ahead_ms(verdict), Some(3_600_000), "one that shares this machine's clock does not save it");
    }

    #[test]
    fn a_coordinator_counts_once_however_many_messages_it_sends() {
        let bench = Bench::new();
        for at_ms in (0..10_000).step_by(250) {
            for _ in 0..100 {
                bench.record(1, 3_600_000, at_ms);
            }
            bench.record(2, 0, at_ms);
            assert_eq!(bench.watch.evaluate(bench.at(at_ms)), None);
        }
    }

    #[test]
    fn delayed_messages_are_not_reported_as_skew() {
        let bench = Bench::new();
        // After a pause of ten seconds, all messages sent meanwhile are read at once.
        for sender in 1..=3 {
            bench.record(sender, -10_000, 0);
        }
        assert_eq!(bench.watch.evaluate(bench.at(10)), None);
        assert_eq!(bench.record_all(&[0, 0, 0], 250, 10_000), None);
        // Under load some messages of each sender are late, others are not.
        for at_ms in (10_250..20_000).step_by(250) {
            for sender in 1..=3 {
                bench.record(sender, -20, at_ms);
                bench.record(sender, -2_000, at_ms + 1);
            }
            assert_eq!(bench.watch.evaluate(bench.at(at_ms + 2)), None);
        }
        // One repeated message is not a lasting disagreement.
        bench.record(1, -10_000, 30_000);
        for at_ms in (30_000..34_000).step_by(250) {
            assert_eq!(bench.watch.evaluate(bench.at(at_ms)), None);
        }
    }

    #[test]
    fn a_starting_coordinator_is_no_witness() {
        assert_eq!(Bench::new().record_all(&[-NOW_MS.cast_signed()], 0, 10_000), None);
    }

    #[test]
    fn senders_are_bounded() {
        let bench = Bench::new();
        for sender in 1..1_000 {
            bench.record(sender, 0, sender);
        }
        let inner = bench.watch.inner.lock();
        assert_eq!(inner.senders.len(), MAX_SENDERS);
        assert!(inner.senders.contains_key(&999));
    }
}
