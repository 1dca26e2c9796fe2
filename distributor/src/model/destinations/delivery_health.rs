//! A destination's health, as its attempts show it, and when its owner is notified.

use api_common::TenantId;
use clock::Timestamp;
use distributor_api::destination::{DestinationStatus, DestinationSummary, HealthStatus};
use distributor_api::health::{DeliveryHealth, DeliveryState, DestinationNotice};
use distributor_api::{Creator, DestinationId};
use serde::{Deserialize, Serialize};

use crate::model::stored::null_as_default;

/// The types of the events, in the order of [`Change`].
pub(crate) const DESTINATION_EVENTS: [&str; 3] =
    ["destination_failing", "destination_recovered", "destination_disabled"];
/// Fewer failures in a row cause no notification, so one failed test message does not.
pub(crate) const FAILURES_MIN: u64 = 3;

/// What the owner is notified of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Failing,
    Recovered,
    Disabled,
}

impl Change {
    pub(crate) fn event(self) -> &'static str {
        DESTINATION_EVENTS[self as usize]
    }
}

/// The trouble that the owner knows of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Reported {
    Failing,
    Disabled,
}

/// The columns of a destination that tell its health, and its backlog.
#[derive(Debug, Deserialize)]
pub(crate) struct HealthRow {
    pub(crate) id: DestinationId,
    pub(crate) owner: TenantId,
    pub(crate) name: String,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    status: DestinationStatus,
    last_used: Option<Timestamp>,
    failing_since: Option<Timestamp>,
    failed_attempts: u64,
    last_error: Option<String>,
    last_error_at: Option<Timestamp>,
    pub(crate) reported_as: Option<Reported>,
    pub(crate) backlog: u64,
}

impl HealthRow {
    fn health(&self) -> DeliveryHealth {
        DeliveryHealth {
            state: match (self.failing_since, self.last_used) {
                (Some(_), _) => DeliveryState::Failing,
                (None, Some(_)) => DeliveryState::Ok,
                (None, None) => DeliveryState::Unknown,
            },
            last_error: self.last_error.clone(),
            last_error_at: self.last_error_at,
            failing_since: self.failing_since,
            failed_attempts: self.failed_attempts,
            backlog: self.backlog,
        }
    }

    /// Completes a summary, whose `health_status` is that of its health check.
    pub(crate) fn add_to(&self, summary: &mut DestinationSummary) {
        summary.delivery_health = self.health();
        summary.health_status = match (summary.delivery_health.state, summary.health_status) {
            (DeliveryState::Failing, _) => HealthStatus::Unhealthy,
            (DeliveryState::Ok, HealthStatus::Unknown) => HealthStatus::Healthy,
            (_, checked) => checked,
        };
    }

    /// What the owner should know now, and the notification that takes. Failures count if they began by `failing_by`.
    pub(crate) fn next_report(&self, failing_by: Timestamp) -> (Option<Reported>, Option<Change>) {
        let is_inactive = self.status == DestinationStatus::Inactive;
        match (self.reported_as, self.failing_since) {
            (Some(Reported::Disabled), _) if is_inactive => (self.reported_as, None),
            _ if is_inactive => (Some(Reported::Disabled), Some(Change::Disabled)),
            // Its failures are known when it is switched on again, so only its recovery is reported.
            (Some(Reported::Disabled), since) => (since.map(|_| Reported::Failing), None),
            (Some(Reported::Failing), None) => (None, Some(Change::Recovered)),
            (None, Some(since)) if since <= failing_by && self.failed_attempts >= FAILURES_MIN => {
                (Some(Reported::Failing), Some(Change::Failing))
            }
            (reported, _) => (reported, None),
        }
    }

    /// `is_gone`: the receiver itself asked for no more messages.
    pub(crate) fn notice(&self, change: Change, is_gone: bool) -> DestinationNotice {
        let (count, error) = (self.failed_attempts, self.last_error.as_deref().unwrap_or_default());
        let message = match change {
            Change::Failing => format!("{count} attempts in a row have failed; the last error: {error}"),
            Change::Recovered => "messages arrive again".to_owned(),
            Change::Disabled if is_gone => format!("it was switched off, because {error}"),
            Change::Disabled => "its status was set to inactive".to_owned(),
        };
        DestinationNotice {
            destination_id: self.id.clone(),
            name: self.name.clone(),
            tenant: self.owner.clone(),
            message,
            delivery_health: self.health(),
        }
    }
}

#[cfg(test)]
mod tests {
    use DestinationStatus::{Active, Inactive};

    use super::*;

    #[test]
    fn each_trouble_is_reported_once() {
        let (failing, disabled) = (Some(Reported::Failing), Some(Reported::Disabled));
        for (status, reported_as, since, failed_attempts, expected) in [
            (Active, None, None, 0, (None, None)),
            (Active, None, Some(11), 9, (None, None)),
            (Active, None, Some(10), 2, (None, None)),
            (Active, None, Some(10), 3, (failing, Some(Change::Failing))),
            (Active, failing, Some(10), 9, (failing, None)),
            (Active, failing, None, 0, (None, Some(Change::Recovered))),
            (Inactive, failing, Some(10), 9, (disabled, Some(Change::Disabled))),
            (Inactive, disabled, Some(10), 9, (disabled, None)),
            (Active, disabled, Some(10), 9, (failing, None)),
            (Active, disabled, None, 0, (None, None)),
        ] {
            let row = HealthRow {
                id: "d".into(),
                owner: "o".into(),
                name: "shop".to_owned(),
                creator: Creator::Staff,
                status,
                last_used: None,
                failing_since: since.map(Timestamp::from_millis),
                failed_attempts,
                last_error: None,
                last_error_at: None,
                reported_as,
                backlog: 0,
            };
            assert_eq!(row.next_report(Timestamp::from_millis(10)), expected, "{row:?}");
        }
    }
}
