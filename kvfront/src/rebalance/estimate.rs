//! Estimates of a ring change's remaining keys and time. Merkle trees show which leaves differ, but not how many keys these hold.

use std::collections::VecDeque;
use std::time::Duration;

use register::repair::merkle::LEAVES_PER_PARTITION;
use tokio::time::Instant;

use crate::ring::Ring;

/// The window over which the speed is measured.
const SPEED_WINDOW: Duration = Duration::from_secs(10);
/// Before so much time has passed, the speed is taken to be the throttle's rate.
const SPEED_MIN_SPAN: Duration = Duration::from_secs(1);

/// The mean number of keys in a partition.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Density(f64);

impl Density {
    /// From the records of each node. The least dense home counts, because the others may hold copies or hints besides.
    pub(super) fn of(ring: &Ring, records: impl Fn(usize) -> Option<u64>) -> Self {
        let homes = ring.home_partitions().into_iter().enumerate().filter(|(_, homes)| *homes > 0);
        let densities = homes.filter_map(|(node, homes)| Some(records(node)? as f64 / homes as f64));
        Self(densities.reduce(f64::min).unwrap_or_default())
    }

    pub(super) fn keys_of_partitions(self, partitions: usize) -> u64 {
        whole(self.0 * partitions as f64)
    }

    /// The keys of leaves that are known not to be empty: the mean of a Poisson distribution without its zeros.
    pub(super) fn keys_of_leaves(self, leaves: usize) -> u64 {
        let mean = self.0 / LEAVES_PER_PARTITION as f64;
        let per_leaf = if mean > 0.0 { mean / -(-mean).exp_m1() } else { 1.0 };
        whole(per_leaf * leaves as f64)
    }
}

/// The measured rate of progress.
#[derive(Debug, Default)]
pub(super) struct Speed(VecDeque<(Instant, u64)>);

impl Speed {
    /// Records the number of remaining keys, and estimates the seconds that they will take.
    pub(super) fn seconds_left(&mut self, left: u64, pace_per_sec: usize) -> u64 {
        let now = Instant::now();
        self.0.retain(|(at, before)| now - *at <= SPEED_WINDOW && *before >= left);
        let measured = self.0.front().filter(|(at, before)| now - *at >= SPEED_MIN_SPAN && *before > left);
        let per_sec = match measured {
            Some((at, before)) => (before - left) as f64 / (now - *at).as_secs_f64(),
            None => pace_per_sec.max(1) as f64,
        };
        self.0.push_back((now, left));
        whole((left as f64 / per_sec).ceil())
    }

    /// Discards the samples after a pause.
    pub(super) fn reset(&mut self) {
        self.0.clear();
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "estimates are not negative, and the cast saturates"
)]
fn whole(estimate: f64) -> u64 {
    estimate.round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leaf_that_differs_has_a_key_at_least() {
        assert_eq!(Density(0.0).keys_of_leaves(70), 70);
        assert_eq!(Density(100.0 / 4_096.0).keys_of_leaves(70), 70);
        assert_eq!(Density(1_000_000.0 / 4_096.0).keys_of_leaves(65_536), 1_000_000);
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_left_follows_the_rate_limit_until_a_speed_is_measured() {
        let mut speed = Speed::default();
        assert_eq!(speed.seconds_left(10_000, 2_000), 5);
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(speed.seconds_left(9_000, 2_000), 18);
    }
}
