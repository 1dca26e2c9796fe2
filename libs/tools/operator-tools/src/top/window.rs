//! The counters of the last minute, from which rates are computed.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::collect::Snapshot;
use super::dashboard::Dashboard;

/// Rates are averages over this time, or since the start while that is shorter.
const LENGTH: Duration = Duration::from_secs(60);

/// Snapshots without their lists, oldest first.
#[derive(Debug, Default)]
pub(super) struct RateWindow(VecDeque<(Instant, Snapshot)>);

impl RateWindow {
    /// Adds a snapshot that was taken `at`, and returns its figures with up to `orders` orders listed.
    pub(super) fn add(&mut self, at: Instant, snapshot: &Snapshot, orders: usize) -> Dashboard {
        while self.0.get(1).is_some_and(|(then, _)| at - *then >= LENGTH) {
            self.0.pop_front();
        }
        self.0.retain(|(_, earlier)| is_comparable(earlier, snapshot));
        let before = self.0.front().map(|(then, earlier)| (earlier, (at - *then).as_secs_f64()));
        let mut dashboard = Dashboard::new(snapshot, before, orders);
        let times_ms: Vec<f64> = self.0.iter().filter_map(|(_, earlier)| earlier.response_ms).collect();
        dashboard.trouble.extend(snapshot.trouble.slow_responses(&times_ms));
        let counters = Snapshot {
            stats: snapshot.stats.clone(),
            traffic: snapshot.traffic,
            response_ms: snapshot.response_ms,
            ..Snapshot::default()
        };
        self.0.push_back((at, counters));
        dashboard
    }
}

/// Whether `earlier` has every counter that `now` has, and lb's request count has not been reset by a restart.
fn is_comparable(earlier: &Snapshot, now: &Snapshot) -> bool {
    let has_traffic =
        now.traffic.is_none_or(|now| earlier.traffic.is_some_and(|earlier| earlier.requests <= now.requests));
    has_traffic && (now.stats.is_none() || earlier.stats.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::top::collect::Traffic;

    #[test]
    fn a_burst_counts_for_a_minute_and_a_restart_begins_anew() {
        let (mut window, start) = (RateWindow::default(), Instant::now());
        let mut rate = |sec, requests| {
            let snapshot =
                Snapshot { traffic: Some(Traffic { requests, ..Traffic::default() }), ..Snapshot::default() };
            let figures = serde_json::to_value(window.add(start + Duration::from_secs(sec), &snapshot, 0)).unwrap();
            figures["traffic"]["requests_per_sec"].as_f64()
        };
        assert_eq!(
            [rate(0, 0.0), rate(10, 600.0), rate(60, 600.0), rate(70, 600.0)],
            [None, Some(60.0), Some(10.0), Some(0.0)]
        );
        assert_eq!([rate(71, 5.0), rate(72, 8.0)], [None, Some(3.0)]);
    }
}
