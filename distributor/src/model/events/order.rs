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
    /// The `sequence` of that event. 0 if an earlier release created it.
    pub(crate) last_sequence: u32,
}

impl Progress {
    pub(crate) fn at(entry: &HistoryEntry, sequence: u32) -> Self {
        Self { last_entry: name_of(entry), last_at: timestamp(entry.at), last_sequence: sequence }
    }

    /// The `sequence` of the first new entry, which has this index. A full history drops entries, so the index alone could repeat.
    pub(crate) fn next_sequence(&self, index: usize) -> u32 {
        self.last_sequence.max(u32::try_from(index).unwrap_or(0)) + 1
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
#[expect(clippy::cast_possible_truncation, reason = "times are far below 2^53, and `as` saturates")]
pub(crate) fn timestamp(unix_sec: f64) -> Timestamp {
    Timestamp::from_millis((unix_sec * 1_000.0) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(at: f64, status: DeliveryStatus) -> HistoryEntry {
        HistoryEntry { at, status, leg: None, drone_id: None }
    }

    #[test]
    fn each_entry_is_new_once() {
        let history = [
            entry(1.0, DeliveryStatus::Pending),
            entry(2.0, DeliveryStatus::Assigned),
            entry(2.0, DeliveryStatus::Pending),
            entry(3.0, DeliveryStatus::Assigned),
        ];
        let start = Progress { last_entry: String::new(), last_at: Timestamp::from_millis(-1), last_sequence: 0 };
        assert_eq!(start.new_entries(&history).len(), 4);
        let new = |last: &HistoryEntry| Progress::at(last, 1).new_entries(&history).len();
        for (index, last) in history.iter().enumerate() {
            assert_eq!(new(last), 3 - index);
        }
        assert_eq!(new(&entry(1.5, DeliveryStatus::InFlight)), 3, "it was dropped from the history");
        assert_eq!(new(&entry(4.0, DeliveryStatus::Delivered)), 0, "this record is older");
    }

    #[test]
    fn sequences_rise_after_an_upgrade_and_in_a_full_history() {
        let after = |sequence, index| Progress::at(&entry(1.0, DeliveryStatus::Pending), sequence).next_sequence(index);
        assert_eq!([after(0, 0), after(0, 3), after(3, 3), after(40, 31)], [1, 4, 4, 41]);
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
