//! The settings of a run. Reads, watchers and anti-entropy all heal, and would hide a fault of another job, so runs leave some of them out.

use std::cell::RefCell;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use virtual_time::{ms, secs};

use crate::cluster::{Placement, Shape};

pub const MAX_NODES: usize = 9;
pub const MAX_RF: usize = 3;
/// The sizes of a first ring's availability zones.
const ZONE_SIZES: [&[usize]; 10] = [
    &[2, 2, 2],
    &[2, 2, 2],
    &[2, 2, 2],
    &[2, 2, 1],
    &[2, 2, 1],
    &[3, 2, 2],
    &[3, 3, 3],
    &[4, 4, 1],
    &[2, 2, 1, 1],
    &[2, 2, 1, 1, 1],
];

/// A stream of choices. Each client and episode has its own, so a change of the servers leaves most of a seed's faults in place.
pub struct Dice(RefCell<SmallRng>);

impl Dice {
    pub fn new(seed: u64) -> Self {
        Self(SmallRng::seed_from_u64(seed).into())
    }

    pub fn fork(&self) -> Self {
        Self::new(self.0.borrow_mut().random())
    }

    pub fn below(&self, end: usize) -> usize {
        self.0.borrow_mut().random_range(0..end)
    }

    pub fn one_in(&self, cases: usize) -> bool {
        self.below(cases) == 0
    }

    pub fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    pub fn shuffled<T>(&self, mut items: Vec<T>) -> Vec<T> {
        items.shuffle(&mut *self.0.borrow_mut());
        items
    }

    /// Between half and all of one of these times.
    pub fn time(&self, choices_ms: &[u64]) -> Duration {
        ms(self.pick(choices_ms)) * (500 + self.below(501) as u32) / 1_000
    }
}

#[derive(Debug)]
pub struct Plan {
    pub shape: Shape,
    /// Empty if none of its rings has zones.
    pub zone_sizes: &'static [usize],
    pub episodes: usize,
    pub cold_keys: usize,
    pub value_bytes: usize,
    pub clients: usize,
    pub watchers: usize,
    pub scans_cold_keys: bool,
    pub has_periodic_repair: bool,
    pub has_clock_faults: bool,
    pub has_request_faults: bool,
    pub tombstone_keep: Duration,
    pub jitter: Duration,
    pub sync_time: Duration,
}

impl Plan {
    pub fn draw(dice: &Dice) -> Self {
        // The servers' pages end after 256 to 1,024 records, or 4 MiB.
        let (cold_keys, value_bytes, max_nodes) = match dice.below(20) {
            0 => (100, 80_000, 3),
            1..3 => (dice.pick(&[1_100, 1_700]), 10, 4),
            _ => (dice.pick(&[60, 200]), 10, MAX_NODES),
        };
        let nodes = dice.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 4, 4, 5, 5, 6, 7, 8, MAX_NODES]).min(max_nodes);
        let rf = dice.pick(&[1, 2, 2, 2, 2, 2, MAX_RF, MAX_RF]).min(nodes);
        let has_zones = max_nodes == MAX_NODES && dice.one_in(4);
        let zone_sizes = if has_zones { dice.pick(&ZONE_SIZES) } else { &[] };
        let (nodes, rf) = if has_zones { (zone_sizes.iter().sum(), dice.pick(&[2, 2, MAX_RF])) } else { (nodes, rf) };
        let (has_periodic_repair, keep_sec) = (dice.one_in(3), dice.pick(&[5, 5, 10, 30]));
        let front_flags = format!(
            "--repair-every-sec={} --tombstone-keep-sec={keep_sec} --collect-every-sec={} --repair-keys-per-sec={}",
            if has_periodic_repair { dice.pick(&[10, 60]) } else { 86_400 },
            dice.pick(&[2, 5]),
            dice.pick(&[cold_keys / 2, 2_000]),
        );
        let placement = match dice.below(10) {
            0 if !has_zones => Placement::OneMachine,
            0..5 => Placement::Paired,
            _ => Placement::Apart,
        };
        let node_flags = format!("--max-cache-items={}", dice.pick(&[8, 10_000]));
        Self {
            shape: Shape { nodes, rf, fronts: dice.pick(&[1, 1, 2, 2, 2, 3]), placement, node_flags, front_flags },
            zone_sizes,
            episodes: if is_small(cold_keys, value_bytes) { 3 + dice.below(4) } else { 2 + dice.below(2) },
            cold_keys,
            value_bytes,
            clients: dice.below(4),
            watchers: dice.pick(&[0, 0, 1, 2, 4]),
            scans_cold_keys: dice.one_in(2),
            has_periodic_repair,
            has_clock_faults: dice.one_in(3),
            has_request_faults: !dice.one_in(3),
            tombstone_keep: secs(keep_sec),
            jitter: dice.time(&[1, 1, 8]),
            sync_time: dice.time(&[1, 3, 15]),
        }
    }

    /// How early or late a value may expire.
    pub fn skew(&self) -> Duration {
        if self.has_clock_faults { secs(1) } else { ms(5) }
    }
}

/// Whether a run with this much data takes little real time.
pub fn is_small(cold_keys: usize, value_bytes: usize) -> bool {
    cold_keys * value_bytes < 5_000
}
