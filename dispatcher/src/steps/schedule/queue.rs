//! The open orders that are not due yet. Only their ids and times are kept, so that they take no room from the orders that are.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use crate::limits::SCHEDULED_MAX;

/// The bits of a time in Unix seconds. Those of positive numbers sort like the numbers.
type TimeBits = u64;

/// Orders by id and by their `not_before`.
#[derive(Debug, Default)]
pub(crate) struct Scheduled {
    by_id: BTreeMap<String, TimeBits>,
    by_time: BTreeSet<(TimeBits, String)>,
}

impl Scheduled {
    /// Remembers an order, if there is room. Otherwise every sweep of `open:` reads it again.
    pub(crate) fn insert(&mut self, id: &str, due_at: f64) {
        self.remove(id);
        if self.by_id.len() < SCHEDULED_MAX {
            self.by_id.insert(id.to_owned(), due_at.to_bits());
            self.by_time.insert((due_at.to_bits(), id.to_owned()));
        }
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.by_id.contains_key(id)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Removes the earliest order, if it is due at `now`.
    pub(crate) fn pop_due(&mut self, now: f64) -> Option<String> {
        let (_, id) = self.by_time.first().filter(|(at, _)| f64::from_bits(*at) <= now)?.clone();
        self.remove(&id);
        Some(id)
    }

    /// Forgets the orders after the id `after` and up to `last` that are not `listed`: they were cancelled.
    pub(crate) fn keep_listed(&mut self, after: &str, last: Option<&str>, listed: &BTreeSet<&str>) {
        let in_range = self.by_id.range::<str, _>((Excluded(after), last.map_or(Unbounded, Included)));
        let gone: Vec<String> =
            in_range.map(|(id, _)| id).filter(|id| !listed.contains(id.as_str())).cloned().collect();
        for id in gone {
            self.remove(&id);
        }
    }

    fn remove(&mut self, id: &str) {
        if let Some((id, at)) = self.by_id.remove_entry(id) {
            self.by_time.remove(&(at, id));
        }
    }
}
