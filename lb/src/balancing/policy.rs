//! Policies for choosing among healthy gateways: round robin, least connections, or the better of two random ones.
//!
//! `p2c_ewma` compares two random gateways ("power of two choices"). This spreads the load nearly as evenly as
//! comparing all of them, but requests do not all run to the single best one. The cost of a gateway is its expected
//! latency times the number of its requests, including the new one. The expected latency is a moving average that rises
//! at once and falls slowly (peak EWMA, as in Finagle and Linkerd). It loses weight while there are no responses, so
//! that a bad gateway is tried again. An error counts as a response that took at least [`ERROR_LATENCY`]: a gateway
//! that fails fast must not look fast.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use clap::ValueEnum;

use crate::limits::{ERROR_LATENCY, EWMA_DECAY, INITIAL_LATENCY};

/// How a gateway is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Policy {
    /// Each gateway in turn.
    #[value(name = "round_robin")]
    RoundRobin,
    /// The gateway with the fewest requests in flight.
    #[value(name = "least_conn")]
    LeastConn,
    /// Of two random gateways, the one with the lower expected latency; errors count as slow.
    #[value(name = "p2c_ewma")]
    P2cEwma,
}

impl Policy {
    /// Whether the policy uses the load and latency of gateways.
    pub(crate) fn uses_load(self) -> bool {
        self != Self::RoundRobin
    }
}

/// The load and latency of a gateway, in atomics, because all workers update them.
#[derive(Debug)]
pub(crate) struct Load {
    in_flight: AtomicUsize,
    /// The moving average, see [`Average`].
    average: AtomicU64,
}

/// The average latency in seconds, and the time of its last update in milliseconds. Both are packed into 64 bits so
/// that they change together. The time wraps around after 49 days without a response, which only makes the pause look
/// shorter.
#[derive(Debug, Clone, Copy)]
struct Average {
    seconds: f32,
    at_ms: u32,
}

impl Average {
    fn pack(self) -> u64 {
        u64::from(self.seconds.to_bits()) << 32 | u64::from(self.at_ms)
    }

    fn unpack(bits: u64) -> Self {
        let half = |bits: u64| u32::try_from(bits & u64::from(u32::MAX)).unwrap_or(0);
        Self { seconds: f32::from_bits(half(bits >> 32)), at_ms: half(bits) }
    }

    /// The remaining weight of the average.
    fn weight(self, now_ms: u64) -> f32 {
        let now_ms = wrapped(now_ms);
        // Another worker updated it just after `now_ms` was read: no time has passed.
        let passed = now_ms.wrapping_sub(self.at_ms);
        let passed = if passed > u32::MAX / 2 { 0 } else { passed };
        (-(Duration::from_millis(u64::from(passed)).as_secs_f32() / EWMA_DECAY.as_secs_f32())).exp()
    }

    fn with(self, sample: f32, now_ms: u64) -> Self {
        let weight = self.weight(now_ms);
        let seconds = if sample > self.seconds { sample } else { self.seconds * weight + sample * (1.0 - weight) };
        Self { seconds, at_ms: wrapped(now_ms) }
    }
}

fn wrapped(ms: u64) -> u32 {
    u32::try_from(ms & u64::from(u32::MAX)).unwrap_or(0)
}

impl Load {
    /// Starts with a typical latency, because nothing is known yet.
    pub(crate) fn new(now_ms: u64) -> Self {
        let average = Average { seconds: INITIAL_LATENCY.as_secs_f32(), at_ms: wrapped(now_ms) };
        Self { in_flight: AtomicUsize::new(0), average: AtomicU64::new(average.pack()) }
    }

    fn in_flight(&self) -> usize {
        self.in_flight.load(Ordering::Relaxed)
    }

    /// Counts a request until the guard is dropped.
    pub(crate) fn begin(&self) -> RequestGuard<'_> {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
        RequestGuard(self)
    }

    /// Records that a response began after `took`.
    pub(crate) fn record_response(&self, took: Duration, now_ms: u64) {
        let sample = took.as_secs_f32();
        let add = |bits| Some(Average::unpack(bits).with(sample, now_ms).pack());
        // Never fails: the closure always has a new value.
        let _ = self.average.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }

    /// Records a failure or an error after `took`.
    pub(crate) fn record_failure(&self, took: Duration, now_ms: u64) {
        self.record_response(took.max(ERROR_LATENCY), now_ms);
    }

    /// The expected latency of one more request, in seconds.
    pub(crate) fn cost(&self, now_ms: u64) -> f32 {
        // Smaller differences are noise. Then only the number of requests counts.
        const MIN_SEC: f32 = 1e-5;
        let average = Average::unpack(self.average.load(Ordering::Relaxed));
        let seconds = (average.seconds * average.weight(now_ms)).max(MIN_SEC);
        seconds * self.requests()
    }

    /// The number of requests in flight, plus the new one.
    pub(crate) fn requests(&self) -> f32 {
        f32::from(u16::try_from(self.in_flight() + 1).unwrap_or(u16::MAX))
    }
}

/// Counts a request of a gateway until it is dropped.
#[derive(Debug)]
pub(crate) struct RequestGuard<'a>(&'a Load);

impl Drop for RequestGuard<'_> {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Seeded random numbers that all workers share without a lock (SplitMix64, Steele, Lea and Flood 2014).
#[derive(Debug)]
pub(crate) struct SharedRng(AtomicU64);

impl SharedRng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(AtomicU64::new(seed))
    }

    fn next(&self) -> u64 {
        const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
        let mut z = self.0.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number below `bound`, or 0 if `bound` is 0.
    pub(crate) fn below(&self, bound: usize) -> usize {
        // The upper half of the product is uniform enough for so few values.
        let product = u128::from(self.next()) * (bound as u128);
        usize::try_from(product >> 64).unwrap_or(0)
    }

    /// True with this probability, from 0 to 1.
    pub(crate) fn chance(&self, probability: f32) -> bool {
        const SCALE: u16 = 10_000;
        let roll = u16::try_from(self.below(usize::from(SCALE))).unwrap_or(SCALE);
        f32::from(roll) < probability * f32::from(SCALE)
    }

    /// Two different numbers below `bound`, which must be at least 2.
    pub(crate) fn two_below(&self, bound: usize) -> (usize, usize) {
        let first = self.below(bound);
        let second = self.below(bound - 1);
        (first, second + usize::from(second >= first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    #[test]
    fn an_average_rises_at_once_and_falls_slowly() {
        let load = Load::new(0);
        load.record_response(MS(100), 0);
        assert!((load.cost(0) - 0.1).abs() < 1e-6);
        load.record_response(MS(10), 0);
        assert!((load.cost(0) - 0.1).abs() < 1e-6, "one fast response does not lower it");
        let decay_ms = u64::try_from(EWMA_DECAY.as_millis()).unwrap();
        load.record_response(MS(10), decay_ms);
        let expected = 0.1 / std::f32::consts::E + 0.01 * (1.0 - 1.0 / std::f32::consts::E);
        assert!((load.cost(decay_ms) - expected).abs() < 1e-4);
        load.record_response(MS(500), decay_ms);
        assert!((load.cost(decay_ms) - 0.5).abs() < 1e-6);
        assert!(load.cost(decay_ms * 20) < 1e-4, "old samples have no weight");
        assert!(load.cost(decay_ms - 5) >= load.cost(decay_ms), "a clock that is behind does no harm");
    }

    #[test]
    fn a_fast_failure_costs_more_than_a_slow_response() {
        let (failing, slow) = (Load::new(0), Load::new(0));
        failing.record_failure(MS(0), 0);
        slow.record_response(MS(200), 0);
        assert!(failing.cost(0) > slow.cost(0));
    }

    #[test]
    fn in_flight_requests_raise_the_cost_until_they_end() {
        let load = Load::new(0);
        let alone = load.cost(0);
        let held = [load.begin(), load.begin()];
        assert_eq!(load.in_flight(), 2);
        assert!((load.cost(0) - 3.0 * alone).abs() < 1e-6);
        drop(held);
        assert_eq!(load.in_flight(), 0);
    }

    #[test]
    fn random_numbers_are_uniform_and_reproducible() {
        let rng = SharedRng::new(7);
        let (mut counts, mut pairs) = ([0; 5], [[0; 5]; 5]);
        for _ in 0..10_000 {
            counts[rng.below(5)] += 1;
            let (a, b) = rng.two_below(5);
            pairs[a][b] += 1;
        }
        assert!(counts.iter().all(|count| (1800..2200).contains(count)), "{counts:?}");
        for (a, row) in pairs.iter().enumerate() {
            for (b, count) in row.iter().enumerate() {
                assert!(if a == b { *count == 0 } else { (350..650).contains(count) }, "{pairs:?}");
            }
        }
        assert_eq!(rng.below(0), 0);
        let yes = (0..10_000).filter(|_| rng.chance(0.1)).count();
        assert!((850..1150).contains(&yes) && !rng.chance(0.0) && rng.chance(1.0), "{yes}");
        let draw = |seed| {
            let rng = SharedRng::new(seed);
            (0..20).map(|_| rng.below(1000)).collect::<Vec<_>>()
        };
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
    }
}
