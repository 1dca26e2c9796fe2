//! Polls the status of a change until it has ended.

use std::time::Duration;

use kv_api::{ChangeEnd, NodeRole, RingPhase, RingStatus};
use tokio::time::{Instant, sleep};

use super::failure::Failure;
use super::kvfronts::Kvfronts;
use super::meter::Meter;
use super::report::Outcome;

const POLL_EVERY: Duration = Duration::from_millis(250);
/// After so long without progress the next kvfront is asked, because this one may be cut off from the nodes.
const STANDSTILL: Duration = Duration::from_secs(5);
/// How long the end is put off while the settled ring waits. Its nodes usually store it within moments.
const SETTLING_MAX: Duration = Duration::from_secs(2);

/// Returns how the change of `begun` ended, and the status then. Fails if no kvfront reports it for `patience`.
pub(super) async fn to_end(
    kvfronts: &mut Kvfronts,
    begun: &RingStatus,
    patience: Duration,
    meter: &mut Meter,
) -> Result<(Outcome, RingStatus), Failure> {
    let (mut last, mut advanced_at) = (begun.clone(), Instant::now());
    let mut ended_at = None;
    loop {
        let is_settling = last.phase == RingPhase::Settled && last.waiting_for.is_some();
        match outcome(begun, &last) {
            Some(_) if is_settling && ended_at.get_or_insert_with(Instant::now).elapsed() < SETTLING_MAX => {}
            Some(outcome) => return Ok((outcome, last)),
            None => meter.show(&last),
        }
        let status = next_status(kvfronts, last.number, patience, meter).await?;
        if (status.number, status.keys_copied) != (last.number, last.keys_copied) {
            advanced_at = Instant::now();
        } else if advanced_at.elapsed() >= STANDSTILL {
            advanced_at = Instant::now();
            kvfronts.move_on();
        }
        last = status;
    }
}

/// A status that is not older than the document `number`. A kvfront that has just restarted may still show an older one.
async fn next_status(
    kvfronts: &mut Kvfronts,
    number: u64,
    patience: Duration,
    meter: &mut Meter,
) -> Result<RingStatus, Failure> {
    let (heard_at, mut misses) = (Instant::now(), 0);
    loop {
        sleep(POLL_EVERY).await;
        let why = match kvfronts.status().await {
            Ok(status) if status.number >= number => return Ok(status),
            Ok(status) => {
                kvfronts.move_on();
                format!("a kvfront shows ring {}, but {number} is the newest", status.number)
            }
            Err(miss) => miss.to_string(),
        };
        misses += 1;
        if misses < kvfronts.count() {
            continue;
        }
        if heard_at.elapsed() >= patience {
            let silent_sec = heard_at.elapsed().as_secs();
            return Err(Failure::Silence { silent_sec, why });
        }
        if misses == kvfronts.count() {
            meter.say(&format!("{why}; retrying for up to {} s", patience.as_secs()));
        }
    }
}

/// How the change of `begun` has ended by the time of `now`, if it has.
fn outcome(begun: &RingStatus, now: &RingStatus) -> Option<Outcome> {
    if now.began_at_ms != begun.began_at_ms {
        // Between two polls another change has begun, so only the ring itself tells what became of this one.
        let is_reached = names_without(now, NodeRole::Joining) == names_without(begun, NodeRole::Leaving)
            && now.zones == *begun.goal_zones()
            && now.rf == begun.next_rf.unwrap_or(begun.rf);
        return Some(if is_reached { Outcome::Completed } else { Outcome::Superseded });
    }
    match (now.phase, now.last_change) {
        (RingPhase::Copying | RingPhase::Joint, _) => None,
        (RingPhase::Settled, Some(ChangeEnd::Completed)) => Some(Outcome::Completed),
        (RingPhase::Settled, Some(ChangeEnd::Abandoned) | None) => Some(Outcome::Abandoned),
    }
}

fn names_without(status: &RingStatus, role: NodeRole) -> Vec<&str> {
    let nodes = status.nodes.iter().filter(|node| node.role != role);
    nodes.map(|node| node.name.as_str()).collect()
}
