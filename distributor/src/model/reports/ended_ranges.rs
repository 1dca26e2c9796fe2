//! Remembers when the orders in ranges of keys ended, so that reports need not read old orders again.
//!
//! An order can wait for any length of time, so its key does not tell which periods it belongs to. But an ended order never changes.

use std::collections::BTreeMap;

use clock::Timestamp;

use super::order_table::Order;
use crate::model::events::order::timestamp;

/// Most ranges, each a page of orders. Beyond that they are learned anew.
const RANGES_MAX: usize = 100_000;

/// By the key that precedes a range: its last key, and the latest [`end_of`] its orders.
#[derive(Debug, Default)]
pub(crate) struct EndedRanges(BTreeMap<String, (String, Timestamp)>);

impl EndedRanges {
    pub(crate) fn insert(&mut self, after: String, last: String, ended_at: Timestamp) {
        if self.0.len() >= RANGES_MAX {
            self.0.clear();
        }
        self.0.insert(after, (last, ended_at));
    }

    /// Moves the position of a scan past the orders that are known to have ended before `time`.
    pub(crate) fn skip(&self, mut after: String, time: Timestamp) -> String {
        while let Some((_, (last, ended_at))) = self.0.range::<String, _>(..=&after).next_back()
            && *last > after
            && *ended_at < time
        {
            after.clone_from(last);
        }
        after
    }
}

/// When an order ended. Later than any period if it is open, and earlier if the record is not an order.
pub(crate) fn end_of(record: &str) -> Timestamp {
    match serde_json::from_str::<Order>(record) {
        Ok(order) if order.status.is_open() => Timestamp::MAX,
        Ok(order) => {
            let ends =
                [order.delivered_at, order.failed_at, order.cancelled_at, order.history.last().map(|step| step.at)];
            timestamp(ends.into_iter().flatten().fold(order.timestamp, f64::max))
        }
        Err(_) => Timestamp::EPOCH,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ranges_that_ended_before_a_period_are_skipped() {
        let mut ranges = EndedRanges::default();
        for (after, last, end) in [("a", "c", 1), ("c", "e", 2), ("e", "g", 9), ("h", "k", 1)] {
            ranges.insert(after.to_owned(), last.to_owned(), Timestamp::from_millis(end));
        }
        let skip = |after: &str, start| ranges.skip(after.to_owned(), Timestamp::from_millis(start));
        assert_eq!([skip("a", 1), skip("a", 2), skip("b", 5), skip("a", 10)], ["a", "c", "e", "g"]);
    }
}
