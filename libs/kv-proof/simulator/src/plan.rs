//! The parameters of a world. They are drawn from its seed before it starts.

use register::paxos::proposer::Limits;

use crate::kind::Kind;
use crate::nemesis::Nemeses;
use crate::overrides::Tilt;
use crate::rng::Rng;
use crate::time::{MAX_OFFSET_MS, US_PER_MS};

/// The shortest fault lasts half of this time, in microseconds.
const MIN_FAULT_US: u64 = 10 * US_PER_MS;
/// Shortest time between two background passes of a coordinator, in microseconds.
const MIN_BACKGROUND_US: u64 = 20 * US_PER_MS;
/// With ring changes, the statuses are requested this many times as often: each change waits for the admission of its joining nodes.
const RING_POLL_FACTOR: u64 = 4;

/// The parameters of one world.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) nemeses: Nemeses,
    pub(crate) keys: u16,
    pub(crate) fronts: u8,
    pub(crate) clients: u8,
    calls: (u32, u32),
    pub(crate) limits: Limits,
    /// Share of messages that are lost, in each direction.
    pub(crate) loss_per_mille: u32,
    /// Share of messages that arrive a second time.
    pub(crate) duplicates_per_mille: u32,
    /// Share of messages with a long delay.
    slow_per_mille: u32,
    /// The longest delay.
    slowest_us: u64,
    commit_us: u64,
    /// Longest pause of a client between two calls.
    pub(crate) think_us: u64,
    /// Longest pause between two faults of one nemesis.
    fault_pause_us: u64,
    /// Longest time a fault lasts.
    fault_lasts_us: u64,
    /// Longest pause between two background passes of a coordinator.
    pub(crate) background_us: u64,
    pub(crate) read_repair: bool,
    /// How often a client calls its usual coordinator.
    pub(crate) loyal_per_mille: u32,
    skew: bool,
    /// Disks may go back to an older copy, so the nodes' statuses have to be requested all the time.
    pub(crate) watches_nodes: bool,
    /// Longest pause between two such passes.
    pub(crate) membership_us: u64,
}

impl Plan {
    /// Draws the parameters of a world. `nemeses` replaces those that the kind would draw.
    pub(crate) fn draw(kind: &Kind, nemeses: Option<Nemeses>, rng: &mut Rng) -> Self {
        let nemeses = nemeses.unwrap_or_else(|| kind.draw_nemeses(rng));
        let slow = nemeses.has('d');
        let think_ms = [2, 20, 200, 1_500][rng.index(4)];
        // The approximate time of an operation with the pause before it. The rates of faults and background work have to match it.
        let pace_us = think_ms * US_PER_MS / 2 + if slow { 600 } else { 6 } * US_PER_MS;
        Self {
            keys: between(rng, kind.keys),
            fronts: between(rng, kind.fronts),
            clients: between(rng, kind.clients),
            calls: kind.calls,
            limits: Limits {
                deadline_ms: [2_000, 8_000][rng.index(2)],
                phase_ms: [300, 700, 2_500][rng.index(3)],
                spare_after_ms: [5, 50, 100, 1_000][rng.index(4)],
                backoff_ms: [4, 20][rng.index(2)],
            },
            loss_per_mille: if nemeses.has('l') { chance(rng, &[20, 50, 100]) } else { chance(rng, &[0, 5]) },
            duplicates_per_mille: if nemeses.has('u') { chance(rng, &[30, 100, 300]) } else { 0 },
            slow_per_mille: if slow { chance(rng, &[100, 300, 600]) } else { chance(rng, &[0, 20]) },
            slowest_us: if slow { 3_500 * US_PER_MS } else { 100 * US_PER_MS },
            commit_us: [1, 5, 20][rng.index(3)] * US_PER_MS,
            think_us: think_ms * US_PER_MS,
            fault_pause_us: pace_us * [4, 10, 40][rng.index(3)],
            fault_lasts_us: (pace_us * [2, 5, 20][rng.index(3)]).max(MIN_FAULT_US),
            background_us: (pace_us * [1, 5, 20][rng.index(3)]).max(MIN_BACKGROUND_US),
            read_repair: rng.per_mille(500),
            loyal_per_mille: [0, 500, 950][rng.index(3)],
            skew: nemeses.has('k') || nemeses.has('h'),
            watches_nodes: nemeses.has('w') || nemeses.has('b'),
            membership_us: [500, 3_000][rng.index(2)] * US_PER_MS
                / if kind.changes.is_some() { RING_POLL_FACTOR } else { 1 },
            nemeses,
        }
        .with_overrides(&kind.tilt)
    }

    /// Applies the scenario's overrides.
    fn with_overrides(self, tilt: &Tilt) -> Self {
        let us = |ms: Option<u64>, drawn_us| ms.map_or(drawn_us, |ms| ms * US_PER_MS);
        Self {
            limits: tilt.limits.unwrap_or(self.limits),
            background_us: us(tilt.background_ms, self.background_us),
            commit_us: us(tilt.commit_ms, self.commit_us),
            think_us: us(tilt.think_ms, self.think_us),
            fault_pause_us: us(tilt.fault_pause_ms, self.fault_pause_us),
            fault_lasts_us: us(tilt.fault_lasts_ms, self.fault_lasts_us),
            loyal_per_mille: tilt.loyal_per_mille.unwrap_or(self.loyal_per_mille),
            ..self
        }
    }

    pub(crate) fn calls(&self, rng: &mut Rng) -> u32 {
        between(rng, self.calls)
    }

    pub(crate) fn delay_us(&self, rng: &mut Rng) -> u64 {
        let random = rng.next();
        // The low bits choose the kind of delay, the high bits its length.
        let (speed_draw, time) = ((random & 0x3ff) * 1_000 / 0x400, random >> 32);
        let most = if speed_draw >= u64::from(self.slow_per_mille) {
            2_000
        } else {
            match random >> 10 & 3 {
                0 | 1 => 20 * US_PER_MS,
                2 => self.slowest_us / 4,
                _ => self.slowest_us,
            }
        };
        50 + ((time * most) >> 32)
    }

    pub(crate) fn commit_us(&self, rng: &mut Rng) -> u64 {
        rng.range(100, self.commit_us)
    }

    pub(crate) fn fault_pause_us(&self, rng: &mut Rng) -> u64 {
        rng.range(US_PER_MS, self.fault_pause_us)
    }

    pub(crate) fn fault_lasts_us(&self, rng: &mut Rng) -> u64 {
        rng.range(MIN_FAULT_US / 2, self.fault_lasts_us)
    }

    /// The error of a clock: up to 20 ms in general, more with a nemesis for clocks.
    pub(crate) fn offset_ms(&self, rng: &mut Rng) -> i64 {
        rng.around_zero(if self.skew { MAX_OFFSET_MS } else { 20 })
    }
}

fn chance(rng: &mut Rng, choices: &[u32]) -> u32 {
    choices[rng.index(choices.len())]
}

/// A random number between the two, inclusive.
pub(crate) fn between<T: Copy + Into<u64> + TryFrom<u64>>(rng: &mut Rng, (low, high): (T, T)) -> T {
    let drawn = rng.range(low.into(), high.into() + 1);
    // The result is between two numbers of that type, so the conversion succeeds.
    T::try_from(drawn).unwrap_or(high)
}
