//! The events of an order: each entry in the `history` of its record in the KV is one.

use std::time::Duration;

use clock::Timestamp;
use domain::delivery::{DeliveryStatus, HistoryEntry, Leg};
use domain::keys;
use serde::Deserialize;

/// A repeated request can create an order under an id that is up to a day old.
pub(crate) const LOOK_BACK: Duration = Duration::from_hours(25);

/// The last entry of an order that became an event.
#[derive(Debug, Deserialize)]
pub(crate) struct Progress {
    pub(crate) last_entry: String,
    pub(crate) last_at: Timestamp,
}

impl Progress {
    pub(crate) fn at(entry: &HistoryEntry) -> Self {
        Self {
            last_entry: name_of(entry),
            last_at: timestamp(entry.at),
        }
    }

    /// The entries after it. Long histories drop old entries; if this one is gone, its time is used instead.
    pub(crate) fn new_entries<'a>(&self, history: &'a [HistoryEntry]) -> &'a [HistoryEntry] {
        let first = match history.iter().rposition(|entry| name_of(entry) == self.last_entry) {
            Some(last) => last + 1,
            None => history.partition_point(|entry| timestamp(entry.at) <= self.last_at),
        };
        &history[first..]
    }
}

/// A lower bound for the keys of orders created since `time`. Ids are UUIDv7, which begin with the time.
pub(crate) fn key_of_time(time: Timestamp) -> String {
    let digits = format!("{:012x}", time.as_millis().max(0));
    let (high, low) = digits.split_at(8);
    keys::delivery(&format!("{high}-{low}"))
}

/// Identifies an entry within an order's history.
pub(crate) fn name_of(entry: &HistoryEntry) -> String {
    format!("{} {} {:?}", entry.at, entry.status.name(), entry.leg)
}

/// The event type of a history entry.
pub(crate) fn event_of(entry: &HistoryEntry) -> &'static str {
    match (entry.status, entry.leg) {
        (DeliveryStatus::Pending, _) => "delivery_pending",
        (DeliveryStatus::Assigned, _) => "delivery_assigned",
        (DeliveryStatus::InFlight, Some(Leg::ToDestination)) => "delivery_picked_up",
        (DeliveryStatus::InFlight, _) => "delivery_in_flight",
        (DeliveryStatus::Delivered, _) => "delivery_completed",
        (DeliveryStatus::Cancelled, _) => "delivery_cancelled",
        (DeliveryStatus::Failed, _) => "delivery_failed",
    }
}

/// The time of a record, which has Unix seconds.
#[expect(
    clippy::cast_possible_truncation,
    reason = "times are far below 2^53, and `as` saturates"
)]
pub(crate) fn timestamp(unix_sec: f64) -> Timestamp {
    Timestamp::from_millis((unix_sec * 1_000.0) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(at: f64, status: DeliveryStatus) -> HistoryEntry {
        HistoryEntry {
            at,
            status,
            leg: None,
            drone_id: None,
        }
    }

    #[test]
    fn each_entry_is_new_once() {
        let history = [
            entry(1.0, DeliveryStatus::Pending),
            entry(2.0, DeliveryStatus::Assigned),
            entry(2.0, DeliveryStatus::Pending),
            entry(3.0, DeliveryStatus::Assigned),
        ];
        let start = Progress {
            last_entry: String::new(),
            last_at: Timestamp::from_millis(-1),
        };
        assert_eq!(start.new_entries(&history).len(), 4);
        let new = |last: &HistoryEntry| Progress::at(last).new_entries(&history).len();
        for (index, last) in history.iter().enumerate() {
            assert_eq!(new(last), 3 - index);
        }
        assert_eq!(
            new(&entry(1.5, DeliveryStatus::InFlight)),
            3,
            "it was dropped from the history"
        );
        assert_eq!(new(&entry(4.0, DeliveryStatus::Delivered)), 0, "this record is older");
    }

    #[test]
    fn keys_of_times_are_between_those_of_orders() {
        let id = |ms: u64| {
            let time = uuid::Timestamp::from_unix(uuid::NoContext, ms / 1_000, (ms % 1_000) as u32 * 1_000_000);
            keys::delivery(&uuid::Uuid::new_v7(time).to_string())
        };
        let now = 1_797_766_348_123_u64;
        let key = key_of_time(Timestamp::from_millis(now.cast_signed()));
        assert!(id(now - 1) < key && key < id(now) && key < id(now + 1));
    }
}
