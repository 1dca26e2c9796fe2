//! Measures time across a sleep of the machine.
//!
//! `Instant` stops while a laptop or a virtual machine sleeps, and the wall clock can be set back. The longer of their two measurements
//! is safe for a lease: a wall clock that jumps forward only makes the holder give up early.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use clock::{WallClock, system_clock};

/// A point in time, on both clocks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    unix_ms: u64,
    pub(crate) instant: Instant,
}

impl Moment {
    pub(crate) fn now() -> Self {
        static WALL: LazyLock<WallClock> = LazyLock::new(system_clock);
        Self { unix_ms: WALL(), instant: Instant::now() }
    }

    /// The time from `now` to `end`, less any sleep since this moment.
    pub(crate) fn time_left(self, now: Self, end: Instant) -> Duration {
        let on_wall = Duration::from_millis(now.unix_ms.saturating_sub(self.unix_ms));
        let elapsed = on_wall.max(now.instant.saturating_duration_since(self.instant));
        end.saturating_duration_since(self.instant).saturating_sub(elapsed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sleep_shortens_a_lease_and_a_clock_set_back_does_not_extend_it() {
        let (start, sec) = (Moment::now(), Duration::from_secs);
        for (wall_sec, left_sec) in [(2, 28), (20, 10), (3_600, 0), (-3_600, 28)] {
            let now = Moment {
                unix_ms: start.unix_ms.saturating_add_signed(wall_sec * 1_000),
                instant: start.instant + sec(2),
            };
            assert_eq!(start.time_left(now, start.instant + sec(30)), sec(left_sec), "{wall_sec}");
        }
    }
}
