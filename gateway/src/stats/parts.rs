//! Counts of old, ended deliveries, in ranges of ids. A change among them costs the reading of one range.

use domain::delivery::DeliveryStatus;
use serde::{Deserialize, Serialize};

/// Deliveries in a new part: one page of a scan.
pub(super) const PART_MAX: usize = 1_000;
/// Most parts. With more, small neighbours are merged. All parts together take about 20 KB in the KV.
const PARTS_MAX: usize = 200;

/// Counts of one range of ids: after the last id of the part before, up to and including `through`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Part {
    pub(super) through: String,
    pub(super) delivered: u64,
    pub(super) failed: u64,
    pub(super) cancelled: u64,
}

/// The parts, sorted by id. Open deliveries are in none of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Parts(Vec<Part>);

impl Part {
    /// Counts `ended` (sorted by id) in one or more parts. The last part reaches up to `through`.
    fn count(ended: &[(String, DeliveryStatus)], through: &str) -> Vec<Self> {
        let mut parts: Vec<Self> = ended.chunks(PART_MAX).map(Self::of).collect();
        match parts.last_mut() {
            Some(last) => through.clone_into(&mut last.through),
            None => parts.push(Self { through: through.to_owned(), ..Self::default() }),
        }
        parts
    }

    fn of(ended: &[(String, DeliveryStatus)]) -> Self {
        let mut part = Self::default();
        for (id, status) in ended {
            id.clone_into(&mut part.through);
            match status {
                DeliveryStatus::Delivered => part.delivered += 1,
                DeliveryStatus::Failed => part.failed += 1,
                DeliveryStatus::Cancelled => part.cancelled += 1,
                DeliveryStatus::Pending | DeliveryStatus::Assigned | DeliveryStatus::InFlight => {}
            }
        }
        part
    }

    fn total(&self) -> u64 {
        self.delivered + self.failed + self.cancelled
    }
}

impl Parts {
    /// The last id covered; empty without parts.
    pub(super) fn through(&self) -> &str {
        self.0.last().map_or("", |part| &part.through)
    }

    /// The sum of all parts.
    pub(super) fn sum(&self) -> Part {
        let mut sum = Part::default();
        for part in &self.0 {
            sum.delivered += part.delivered;
            sum.failed += part.failed;
            sum.cancelled += part.cancelled;
        }
        sum
    }

    /// Adds deliveries that follow the last part.
    pub(super) fn push(&mut self, ended: &[(String, DeliveryStatus)]) {
        if let Some((through, _)) = ended.last() {
            self.0.extend(Part::count(ended, through));
            self.shrink();
        }
    }

    /// Finds the part that covers an id. Returns its index, the last id before it, its own last id, and its
    /// count.
    pub(super) fn find(&self, id: &str) -> Option<(usize, &str, &str, u64)> {
        let index = self.0.partition_point(|part| part.through.as_str() < id);
        let part = self.0.get(index)?;
        let before = index.checked_sub(1).map_or("", |before| &self.0[before].through);
        Some((index, before, &part.through, part.total()))
    }

    /// Replaces the counts of a part. Returns false when they were right already.
    pub(super) fn replace(&mut self, index: usize, ended: &[(String, DeliveryStatus)]) -> bool {
        let known = &self.0[index];
        let through = known.through.clone();
        let counted = Part { through: through.clone(), ..Part::of(ended) };
        if counted == *known {
            return false;
        }
        self.0.splice(index..=index, Part::count(ended, &through));
        self.shrink();
        true
    }

    /// Replaces all parts that end at or before `through`. Returns false when nothing has changed.
    pub(super) fn replace_through(&mut self, through: &str, ended: &[(String, DeliveryStatus)]) -> bool {
        let end = self.0.partition_point(|part| part.through.as_str() <= through);
        let Some(last) = self.0[..end].last() else { return false };
        let counted = Part::count(ended, &last.through);
        let has_changed = counted != self.0[..end];
        self.0.splice(..end, counted);
        self.shrink();
        has_changed
    }

    fn shrink(&mut self) {
        while self.0.len() > PARTS_MAX {
            let size = |index: &usize| self.0[*index].total() + self.0[index + 1].total();
            let Some(index) = (0..self.0.len() - 1).min_by_key(size) else {
                return;
            };
            let first = self.0.remove(index);
            let both = &mut self.0[index];
            both.delivered += first.delivered;
            both.failed += first.failed;
            both.cancelled += first.cancelled;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(numbers: std::ops::Range<usize>) -> Vec<(String, DeliveryStatus)> {
        numbers.map(|number| (format!("{number:07}"), DeliveryStatus::Delivered)).collect()
    }

    #[test]
    fn a_part_is_found_by_id_and_recounted_alone() {
        let mut parts = Parts::default();
        assert_eq!((parts.through(), parts.find("0")), ("", None));
        parts.push(&ended(0..2_500));
        assert_eq!((parts.through(), parts.sum().delivered), ("0002499", 2_500));
        assert_eq!(parts.find("0000999"), Some((0, "", "0000999", 1_000)));
        assert_eq!(parts.find("0000999x"), Some((1, "0000999", "0001999", 1_000)));
        assert_eq!(parts.find("0002500"), None);
        assert!(!parts.replace(1, &ended(1_000..2_000)));
        assert!(parts.replace(1, &ended(1_000..1_990)));
        assert_eq!(parts.find("0001995"), Some((1, "0000999", "0001999", 990)));
        assert!(parts.replace(1, &[]));
        assert_eq!((parts.sum().delivered, parts.through()), (1_500, "0002499"));
    }

    #[test]
    fn the_number_of_parts_is_bounded() {
        let mut parts = Parts::default();
        for part in 0..1_000 {
            parts.push(&ended(part * 1_000..(part + 1) * 1_000));
        }
        assert_eq!((parts.0.len(), parts.sum().delivered), (PARTS_MAX, 1_000_000));
        assert!(parts.0.iter().all(|part| part.total() <= 10_000), "of about one size");
        assert!(parts.0.is_sorted_by_key(|part| &part.through));
    }
}
