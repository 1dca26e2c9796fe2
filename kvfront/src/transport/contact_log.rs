//! Limits the log lines about a node that keeps failing and recovering, as it does when a proxy fails one route.

use std::time::Duration;

use tokio::time::Instant;

/// The most lines in each `PERIOD`.
const MAX_LINES: u32 = 20;
const PERIOD: Duration = Duration::from_secs(60);

/// The last logged contact state of a node.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ContactLog {
    responds: bool,
    /// The start of the current period, and its lines.
    period: Option<(Instant, u32)>,
}

impl ContactLog {
    /// Whether to log this state now. A change that is held back is logged in the next period, so the log never stays wrong.
    pub(super) fn is_due(&mut self, responds: bool, now: Instant) -> bool {
        if responds == self.responds {
            return false;
        }
        self.period.take_if(|(start, _)| now - *start >= PERIOD);
        let (_, lines) = self.period.get_or_insert((now, 0));
        let is_due = *lines < MAX_LINES;
        if is_due {
            (*lines, self.responds) = (*lines + 1, responds);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flapping_is_cut_off_and_its_outcome_is_logged_later() {
        let (mut log, start) = (ContactLog::default(), Instant::now());
        let lines = (0..=1_000).filter(|flap| log.is_due(flap % 2 == 0, start));
        assert_eq!(lines.count(), MAX_LINES as usize);
        assert!(!log.is_due(true, start + PERIOD / 2));
        assert!(log.is_due(true, start + PERIOD));
        assert!(!log.is_due(true, start + PERIOD));
    }
}
