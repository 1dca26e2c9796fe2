//! Why a message has not arrived yet.

use clock::Timestamp;
use distributor_api::DeliveryId;
use distributor_api::destination::DestinationStatus;
use distributor_api::distribution::DeliveryStatus;
use distributor_api::waiting::{Waiting, WaitingReason};
use jobs::{JobState, ON_HOLD};
use serde::Deserialize;

/// The state of a message's job, and of what it depends on.
#[derive(Debug, Deserialize)]
pub(crate) struct Circumstances {
    pub(crate) id: DeliveryId,
    state: JobState,
    due_at: Timestamp,
    /// Why its last run failed.
    error: Option<String>,
    destination_status: Option<DestinationStatus>,
    /// None unless its lane is paused.
    paused_until: Option<Timestamp>,
    /// Why the lane is paused.
    lane_error: Option<String>,
    /// When its tenant was suspended.
    suspended_at: Option<Timestamp>,
    suspension_reason: Option<String>,
    /// When the rate limit lets the next message start. None without a limit.
    next_slot_at: Option<Timestamp>,
    /// For an ordered destination: the earliest message about the same order that has not ended.
    first_in_line: Option<DeliveryId>,
}

impl Circumstances {
    /// Adds what only the job knows to the stored status and error of a message that has not ended.
    pub(crate) fn correct(&self, status: &mut DeliveryStatus, error: &mut Option<String>) {
        match self.state {
            JobState::Running => *status = DeliveryStatus::Processing,
            // If its result could not be recorded, only its job has ended.
            JobState::Dead => (*status, *error) = (DeliveryStatus::Failed, self.error.clone()),
            JobState::Waiting => {}
        }
    }

    /// The reason that would remain longest. None if the job was given up.
    pub(crate) fn waiting(&self, now: Timestamp) -> Option<Waiting> {
        let because = |reason, detail: &str, next: Option<Timestamp>| Waiting {
            reason,
            detail: detail.to_owned(),
            next_attempt_at: next.map(|at| at.max(now)),
        };
        if self.state == JobState::Dead {
            return None;
        }
        Some(if self.state == JobState::Running {
            because(WaitingReason::Sending, "it is being sent", None)
        } else if self.suspended_at.is_some() {
            let reason = self.suspension_reason.as_deref().unwrap_or("no reason was given");
            let detail = format!("the tenant is suspended: {reason}");
            because(WaitingReason::TenantSuspended, &detail, None)
        } else if self.destination_status == Some(DestinationStatus::Maintenance) {
            let detail = "the destination is in maintenance; set its status to active to send it";
            because(WaitingReason::Maintenance, detail, None)
        } else if let Some(first) = self.first_in_line.as_ref().filter(|_| self.due_at >= ON_HOLD) {
            let detail = format!("the earlier message {first} about the same order has not ended");
            because(WaitingReason::Ordering, &detail, None)
        } else if self.due_at >= ON_HOLD {
            let detail = "an earlier distribution of its sequential batch has not ended";
            because(WaitingReason::SequentialBatch, detail, None)
        } else if let Some(until) = self.paused_until {
            let error = self.lane_error.as_deref().unwrap_or("it was unavailable");
            let detail = format!("the receiver is paused after a failure: {error}");
            because(WaitingReason::ReceiverPaused, &detail, Some(until.max(self.due_at)))
        } else if let Some(error) = self.error.as_ref().filter(|_| self.due_at > now) {
            let detail = format!("its last attempt failed: {error}");
            because(WaitingReason::Backoff, &detail, Some(self.due_at))
        } else if let Some(slot) = self.next_slot_at {
            let detail = "the destination's rate limit holds it back";
            because(WaitingReason::RateLimit, detail, Some(slot.max(self.due_at)))
        } else {
            because(WaitingReason::Queued, "it waits for its turn", Some(self.due_at))
        })
    }
}
