//! How many jobs a lane may run at once, in one worker.
//!
//! A lane starts with a low concurrency limit. Each response raises it by one, and an outage resets it. So receivers that never
//! answer cannot fill the worker. Retries leave one place free, so that a fresh job does not wait for them.

use std::collections::HashMap;

use crate::job::Job;

/// Most lanes that are tracked. Beyond that, idle lanes are forgotten and return to their initial limit.
const LANES_MAX: usize = 10_000;

/// How many jobs of one lane may run at the same time.
#[derive(Debug, Clone, Copy)]
pub struct Places {
    /// The initial limit, which also applies after an outage.
    pub first: usize,
    /// The highest limit that responses can reach.
    pub most: usize,
}

/// Low limits, for receivers of unknown capacity.
pub const CAREFUL: Places = Places { first: 1, most: 10 };

/// The lanes with running jobs, and those that have more places than at first.
#[derive(Debug)]
pub(crate) struct Lanes {
    lanes: HashMap<String, Lane>,
    limits: Places,
}

#[derive(Debug)]
struct Lane {
    places: usize,
    running: usize,
    /// How many of the running jobs are retries.
    retries: usize,
}

/// How many more jobs a lane may start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Room {
    pub(crate) jobs: usize,
    /// How many of them may be retries.
    pub(crate) retries: usize,
}

impl Room {
    pub(crate) fn for_jobs(self, are_retries: bool) -> usize {
        if are_retries { self.jobs.min(self.retries) } else { self.jobs }
    }

    pub(crate) fn take(&mut self, jobs: usize, are_retries: bool) {
        self.jobs -= jobs;
        if are_retries {
            self.retries -= jobs;
        }
    }
}

impl Lanes {
    /// Creates the state for a worker with no running jobs.
    #[must_use]
    pub(crate) fn new(limits: Places) -> Self {
        Self { lanes: HashMap::new(), limits }
    }

    /// How many more jobs the lane may start.
    #[must_use]
    pub(crate) fn free(&self, lane: &str) -> usize {
        self.lanes.get(lane).map_or(self.limits.first, |lane| lane.places.saturating_sub(lane.running))
    }

    /// A job of the lane starts.
    pub(crate) fn begin(&mut self, lane: &str) {
        let new = Lane { places: self.limits.first, running: 0, retries: 0 };
        self.lanes.entry(lane.to_owned()).or_insert(new).running += 1;
    }

    pub(crate) fn room(&self, lane: &str) -> Room {
        let state = self.lanes.get(lane);
        let (places, retries) = state.map_or((self.limits.first, 0), |lane| (lane.places, lane.retries));
        Room { jobs: self.free(lane), retries: places.saturating_sub(1).max(1).saturating_sub(retries) }
    }

    /// Like [`begin`](Self::begin), and counts a retry.
    pub(crate) fn begin_job(&mut self, job: &Job) {
        self.begin(&job.lane);
        if let Some(lane) = self.lanes.get_mut(&job.lane) {
            lane.retries += usize::from(job.is_retry);
        }
    }

    /// The counterpart of [`begin_job`](Self::begin_job).
    pub(crate) fn end_job(&mut self, job: &Job, is_up: bool) {
        if let Some(lane) = self.lanes.get_mut(&job.lane) {
            lane.retries = lane.retries.saturating_sub(usize::from(job.is_retry));
        }
        self.end(&job.lane, is_up);
    }

    /// A job of the lane has ended. `is_up` is false after an outage.
    pub(crate) fn end(&mut self, lane: &str, is_up: bool) {
        let Places { first, most } = self.limits;
        let Some(state) = self.lanes.get_mut(lane) else { return };
        state.running = state.running.saturating_sub(1);
        state.places = if is_up { (state.places + 1).min(most) } else { first };
        if state.running == 0 && state.places == first {
            self.lanes.remove(lane);
        }
        if self.lanes.len() > LANES_MAX {
            self.lanes.retain(|_, lane| lane.running > 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lane_widens_with_each_success_and_narrows_at_once() {
        let mut lanes = Lanes::new(CAREFUL);
        assert_eq!(lanes.free("shop"), 1);
        lanes.begin("shop");
        assert_eq!((lanes.free("shop"), lanes.free("other")), (0, 1));
        for _ in 0..20 {
            lanes.end("shop", true);
            lanes.begin("shop");
        }
        assert_eq!(lanes.free("shop"), CAREFUL.most - 1);
        lanes.end("shop", false);
        assert_eq!(lanes.free("shop"), 1);
        assert!(lanes.lanes.is_empty());
    }
}
