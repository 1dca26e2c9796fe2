//! How many jobs a lane may run at once, in one worker.
//!
//! A lane starts with a low concurrency limit. Each success raises it by one, and a failure resets it. So receivers that never
//! answer cannot fill the worker.

use std::collections::HashMap;

/// Most lanes that are tracked. Beyond that, idle lanes are forgotten and return to their initial limit.
const LANES_MAX: usize = 10_000;

/// How many jobs of one lane may run at the same time.
#[derive(Debug, Clone, Copy)]
pub struct Places {
    /// The initial limit, which also applies after a failure.
    pub first: usize,
    /// The highest limit that successes can reach.
    pub most: usize,
}

/// Low limits, for receivers of unknown capacity.
pub const CAREFUL: Places = Places { first: 1, most: 10 };

/// The lanes with running jobs, and those that have more places than at first.
#[derive(Debug)]
pub struct Lanes {
    lanes: HashMap<String, Lane>,
    limits: Places,
}

#[derive(Debug)]
struct Lane {
    places: usize,
    running: usize,
}

impl Lanes {
    /// Creates the state for a worker with no running jobs.
    #[must_use]
    pub fn new(limits: Places) -> Self {
        Self {
            lanes: HashMap::new(),
            limits,
        }
    }

    /// How many more jobs the lane may start.
    #[must_use]
    pub fn free(&self, lane: &str) -> usize {
        self.lanes
            .get(lane)
            .map_or(self.limits.first, |lane| lane.places.saturating_sub(lane.running))
    }

    /// A job of the lane starts.
    pub fn begin(&mut self, lane: &str) {
        let new = Lane {
            places: self.limits.first,
            running: 0,
        };
        self.lanes.entry(lane.to_owned()).or_insert(new).running += 1;
    }

    /// A job of the lane has ended.
    pub fn end(&mut self, lane: &str, succeeded: bool) {
        let Places { first, most } = self.limits;
        let Some(state) = self.lanes.get_mut(lane) else { return };
        state.running = state.running.saturating_sub(1);
        state.places = if succeeded { (state.places + 1).min(most) } else { first };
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
