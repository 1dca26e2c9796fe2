//! Checks whether a quorum is available. It updates `/ready` and the gauges, and distinguishes local clock skew from failing nodes.
//!
//! kvfront stays ready while most keys have a quorum, because a load balancer would otherwise take those away too. Full nodes fail only
//! the optional check `room`, because deletes must still get through.

use std::sync::Arc;
use std::time::Duration;

use kv_api::check_codes::{CLOCK_SET_BACK, NO_ROOM, OWN_CLOCK_DIFFERS};
use service::Heartbeat;
use service::tasks::FAILED;
use tokio::time::Instant;

use super::poll_backoff::PollBackoff;
use super::worker::{Worker, WorkerState};
use crate::coordinator::Coordinator;
use crate::ring::MOST_KEYS;
use crate::transport::{Lifecycle, NodeStatus};

/// The interval between two quorum checks.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// The interval while the cluster is all clear. [`MAX_SILENCE`] counts from the last success, so this does not delay the 503.
const CHECK_CLEAR_EVERY: Duration = Duration::from_millis(400);
/// `/ready` turns to 503 when no quorum was there for this long, and the log says so.
pub(crate) const MAX_SILENCE: Duration = Duration::from_secs(2);

/// Logs a lasting loss of the quorum, and its return.
pub(crate) struct QuorumWatch {
    coordinator: Arc<Coordinator>,
    beat: Heartbeat,
    room: Heartbeat,
    poll_backoff: PollBackoff,
    missing_since: Option<Instant>,
    /// The loss has been logged.
    is_logged: bool,
}

impl QuorumWatch {
    pub(crate) fn new(coordinator: Arc<Coordinator>, beat: Heartbeat, room: Heartbeat) -> Self {
        Self {
            poll_backoff: PollBackoff::new(coordinator.transport.all_clear()),
            coordinator,
            beat,
            room,
            missing_since: None,
            is_logged: false,
        }
    }
}

impl Worker for QuorumWatch {
    const NAME: &'static str = "quorum";
    const IS_REQUIRED: bool = true;

    async fn work(&mut self) -> WorkerState {
        match self.coordinator.transport.lack_of_room() {
            Some(error) => self.room.failed_as(NO_ROOM, error),
            None => self.room.ok(),
        }
        let (is_serving, missing) = check(&self.coordinator);
        if is_serving {
            self.beat.ok();
        }
        match missing {
            None => {
                if self.is_logged {
                    tracing::info!("a quorum of nodes is available again");
                }
                (self.missing_since, self.is_logged) = (None, false);
            }
            Some((code, missing)) => {
                let missing_since = self.missing_since.get_or_insert_with(Instant::now);
                if !self.is_logged && missing_since.elapsed() >= MAX_SILENCE {
                    tracing::warn!(missing, "no quorum of nodes");
                    self.is_logged = true;
                }
                self.beat.failed_as(code, missing);
            }
        }
        WorkerState::Idle(CHECK_EVERY)
    }

    async fn idle(&mut self, pause: Duration) {
        let longest = if self.missing_since.is_none() { CHECK_CLEAR_EVERY } else { pause };
        self.poll_backoff.wait(pause, longest).await;
    }
}

/// Whether most keys are served, and why some are not: a code and a message.
fn check(coordinator: &Coordinator) -> (bool, Option<(&'static str, String)>) {
    let views: Vec<_> = (0..coordinator.transport.len()).map(|node| coordinator.transport.view(node)).collect();
    for (view, backend) in views.iter().zip(coordinator.ring.backends()) {
        coordinator.metrics.suspected(&backend.name, !view.responds());
        coordinator.metrics.voting(&backend.name, view.lifecycle == Lifecycle::Voting);
    }
    // If too many disks stay hung, the membership check fails.
    let is_unavailable = |node: usize| coordinator.ring.is_voter(node) && !views[node].serves_reads();
    let share = coordinator.ring.quorum_share(|node| !is_unavailable(node));
    coordinator.metrics.ring.quorum_share.set(share);
    let is_serving = coordinator.is_ready() && coordinator.clocks.is_confirmed() && share > MOST_KEYS;
    if is_serving && share >= 1.0 {
        return (true, None);
    }
    let ((code, cause), names) = (cause(coordinator), coordinator.describe_nodes(is_unavailable));
    let served =
        (0.0 < share && share < 1.0).then(|| format!("{} % of the keys have a quorum; ", (100.0 * share).floor()));
    (is_serving, Some((code, format!("{}{cause}; unavailable: {names}", served.unwrap_or_default()))))
}

fn cause(coordinator: &Coordinator) -> (&'static str, String) {
    let transport = &coordinator.transport;
    if let Some(lost) = transport.too_many_lost() {
        let remedy = "start those nodes on their newest files, or else save the surviving nodes with `dronedispatch backup --from-nodes`";
        return (FAILED, format!("{lost} disks are lost or old, too many for a refill; {remedy}"));
    }
    let statuses: Vec<_> = (0..transport.len()).map(|node| transport.status(node).0).collect();
    let clock_error = match transport.clock_error() {
        Some(error) => Some((error.code(), error.to_string())),
        None => own_clock_error(&statuses, (statuses.len() - 1) / 2).map(|error| (OWN_CLOCK_DIFFERS, error)),
    };
    let (code, clock) = clock_error.map_or((FAILED, String::new()), |(code, error)| (code, error + "; "));
    // Such a node makes this machine's clock look behind.
    let is_set_back = (0..transport.len()).any(|node| transport.set_back(node).is_some());
    (if is_set_back { CLOCK_SET_BACK } else { code }, format!("{clock}waiting for a quorum of nodes"))
}

/// Blames this machine's clock, if more than a `minority` of the nodes differ from it in the same direction.
fn own_clock_error(statuses: &[NodeStatus], minority: usize) -> Option<String> {
    let skewed = statuses.iter().filter(|status| status.is_skewed);
    let mut ahead_ms: Vec<i64> = skewed.filter_map(|status| status.clock_ahead_ms).collect();
    ahead_ms.sort();
    let median_ms = *ahead_ms.get(ahead_ms.len() / 2)?;
    let same_direction = ahead_ms.iter().filter(|ms| ms.signum() == median_ms.signum()).count();
    let direction = if median_ms > 0 { "behind" } else { "ahead of" };
    (same_direction > minority).then(|| {
        let (by_ms, nodes) = (median_ms.unsigned_abs(), statuses.len());
        format!("this machine's clock is {by_ms} ms {direction} the clocks of {same_direction} of {nodes} nodes")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(ahead_ms: Option<i64>, is_skewed: bool) -> NodeStatus {
        NodeStatus {
            suspected: is_skewed,
            learnt: false,
            last_answer_ms_ago: None,
            error: None,
            clock_ahead_ms: ahead_ms,
            clock_refusals: 0,
            is_skewed,
            standing: None,
            incarnation: None,
            commit: None,
            floor: None,
        }
    }

    #[test]
    fn local_clock_skew_is_distinguished_from_a_node_s() {
        let in_sync = || status(Some(3), false);
        let off = |ms| status(Some(ms), true);
        assert_eq!(own_clock_error(&[in_sync(), in_sync(), off(60_000)], 1), None, "one sick node");
        assert_eq!(own_clock_error(&[off(-60_000), in_sync(), off(60_000)], 1), None, "two sick nodes");
        let ahead = own_clock_error(&[off(-60_000), off(-60_007), off(-59_990)], 1).unwrap();
        assert_eq!(ahead, "this machine's clock is 60000 ms ahead of the clocks of 3 of 3 nodes");
        let behind = own_clock_error(&[off(700), in_sync(), off(800)], 1).unwrap();
        assert!(behind.contains("800 ms behind the clocks of 2 of 3"), "{behind}");
        assert_eq!(own_clock_error(&[status(None, true)], 0), None);
    }
}
