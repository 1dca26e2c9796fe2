//! Rate limits of lanes, shared by all workers of a database.
//!
//! A limited lane has evenly spaced slots, and each job that starts takes one. The limit is part of the claim, so a job that
//! waits for it is neither read nor written, and keeps its place in the lane.

use std::num::NonZeroU32;
use std::time::Duration;

use db::{DbError, Transaction, params, select};
use serde::Deserialize;

use crate::pauses::millis;

/// How long a slot stays usable. Workers claim a little late, and would otherwise stay far below a high limit.
const SLOT_LIFETIME_US: i64 = 50_000;

/// Lets at most `jobs` jobs of a lane start within any `window`. Retries count too, and expired jobs do not.
///
/// # Errors
/// Those of the database.
pub fn set(tx: &mut dyn Transaction, lane: &str, jobs: NonZeroU32, window: Duration) -> Result<(), DbError> {
    tx.send(
        "INSERT INTO lane_limits (lane, interval_us, last_slot_us) VALUES ($1, $2, 0)
         ON CONFLICT (lane) DO UPDATE SET interval_us = excluded.interval_us",
        params![lane, interval_us(jobs, window)],
    )
}

/// Removes the limit of a lane, if it has one.
///
/// # Errors
/// Those of the database.
pub fn remove(tx: &mut dyn Transaction, lane: &str) -> Result<(), DbError> {
    tx.send("DELETE FROM lane_limits WHERE lane = $1", params![lane])
}

/// The distance between slots. The window grows by a slot's lifetime, so that a late start and a punctual one are never too close.
fn interval_us(jobs: NonZeroU32, window: Duration) -> i64 {
    let window_us = millis(window).saturating_mul(1_000).saturating_add(SLOT_LIFETIME_US);
    (window_us - 1) / i64::from(jobs.get()) + 1
}

/// Rounds microseconds up to milliseconds.
pub(crate) fn millis_after(time_us: i64) -> i64 {
    time_us.saturating_add(999) / 1_000
}

/// A row of `lane_limits`.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct Slots {
    interval_us: i64,
    last_slot_us: i64,
}

impl Slots {
    /// Locks the slots of a lane until the commit. `None` if another transaction has locked or removed them.
    pub(crate) fn lock(tx: &mut dyn Transaction, lane: &str) -> Result<Option<Self>, DbError> {
        let query = select!(Slots, "FROM lane_limits WHERE lane = $1");
        tx.query_opt(&format!("{query} {}", tx.skip_locked()), params![lane])
    }

    fn next_start(self) -> i64 {
        millis_after(self.last_slot_us + self.interval_us)
    }

    fn first_us(self, now: i64) -> i64 {
        (self.last_slot_us + self.interval_us).max(now * 1_000 - SLOT_LIFETIME_US)
    }

    /// How many jobs may start now.
    pub(crate) fn free(self, now: i64) -> usize {
        let slots = (now * 1_000 - self.first_us(now)).div_euclid(self.interval_us) + 1;
        usize::try_from(slots).unwrap_or(0)
    }

    fn after(self, jobs: usize, now: i64) -> Self {
        let jobs = i64::try_from(jobs).expect("no more jobs start than slots are free");
        let last_slot_us = self.first_us(now) + (jobs - 1) * self.interval_us;
        Self { last_slot_us, ..self }
    }

    /// Uses up the slots of `jobs` jobs that start now. Returns when the next one may start.
    pub(crate) fn take(self, tx: &mut dyn Transaction, lane: &str, jobs: usize, now: i64) -> Result<i64, DbError> {
        let left = self.after(jobs, now);
        let update = "UPDATE lane_limits SET last_slot_us = $2 WHERE lane = $1";
        tx.send(update, params![lane, left.last_slot_us])?;
        Ok(left.next_start())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_window_has_too_many_starts_and_late_claims_lose_few() {
        for (jobs, claim_every_ms) in [(1, 1), (3, 7), (10, 49), (1_000, 1), (1_000, 20), (7_000, 33)] {
            let mut slots = Slots {
                interval_us: interval_us(NonZeroU32::new(jobs).unwrap(), Duration::from_secs(1)),
                last_slot_us: 0,
            };
            let (jobs, mut starts) = (jobs as usize, Vec::new());
            for now in (5_000..25_000).step_by(claim_every_ms) {
                let free = slots.free(now);
                if free > 0 {
                    slots = slots.after(free, now);
                    starts.extend(vec![now; free]);
                }
            }
            assert!(starts.windows(jobs + 1).all(|some| some[jobs] - some[0] >= 1_000));
            assert!(starts.len() >= 19 * jobs, "{} starts at {jobs}/s", starts.len());
        }
    }
}
