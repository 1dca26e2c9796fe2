//! Detects jumps of the wall clock by comparing it with the monotonic clock.
//!
//! A wrong clock and the end of a laptop's sleep look the same here, so only the nodes can tell them apart.

/// Reading the two clocks takes time, so a smaller difference is never a jump. In milliseconds.
const MIN_JUMP_MS: u64 = 100;

/// Both clocks at one moment, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    pub(super) wall_ms: u64,
    pub(super) monotonic_ms: u64,
}

impl Reading {
    /// The time that the wall clock would show at `later` without a jump.
    fn projected_ms(self, later: Self) -> u64 {
        (self.wall_ms + later.monotonic_ms).saturating_sub(self.monotonic_ms)
    }
}

/// The relation of the wall clock to the time that the nodes have confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WallClockStatus {
    /// They have confirmed none yet.
    Starting,
    Confirmed,
    /// Without the jump, the clock would show this.
    Jumped {
        projected_ms: u64,
    },
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct JumpDetector {
    tolerance_ms: u64,
    confirmed: Option<Reading>,
}

impl JumpDetector {
    pub(super) fn new(max_skew_ms: u64) -> Self {
        Self { tolerance_ms: max_skew_ms.max(MIN_JUMP_MS), confirmed: None }
    }

    /// Small steps add up, because each reading is compared with the confirmed one.
    pub(super) fn check(&self, now: Reading) -> WallClockStatus {
        match self.confirmed.map(|confirmed| confirmed.projected_ms(now)) {
            None => WallClockStatus::Starting,
            Some(projected_ms) if projected_ms.abs_diff(now.wall_ms) <= self.tolerance_ms => WallClockStatus::Confirmed,
            Some(projected_ms) => WallClockStatus::Jumped { projected_ms },
        }
    }

    /// Records that the nodes have agreed with the clock between these readings. That proves nothing if it has jumped meanwhile.
    pub(super) fn confirm(&mut self, requested_at: Reading, now: Reading) {
        if requested_at.projected_ms(now).abs_diff(now.wall_ms) <= self.tolerance_ms {
            self.confirmed = Some(requested_at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(monotonic_ms: u64, offset_ms: u64) -> Reading {
        Reading { wall_ms: monotonic_ms + offset_ms, monotonic_ms }
    }

    #[test]
    fn steps_in_either_direction_add_up_to_a_jump() {
        let mut jumps = JumpDetector::new(500);
        jumps.confirm(at(0, 9_000), at(5, 9_000));
        let jumped = WallClockStatus::Jumped { projected_ms: 69_000 };
        for (offset_ms, status) in
            [(9_400, WallClockStatus::Confirmed), (9_800, jumped), (8_600, WallClockStatus::Confirmed), (8_200, jumped)]
        {
            assert_eq!(jumps.check(at(60_000, offset_ms)), status, "{offset_ms}");
        }
    }

    #[test]
    fn a_jump_during_the_confirmation_voids_it() {
        let mut jumps = JumpDetector::new(500);
        jumps.confirm(at(0, 0), at(5, 9_000));
        assert_eq!(jumps.check(at(5, 9_000)), WallClockStatus::Starting);
    }
}
