//! How lists and statistics stay fast and exact, however many messages are stored.
//!
//! Each distribution and each message has an [`Entry`]. Entries that agree in everything but time and reference form a [`Series`].
//! A filter selects whole series, so a rare or empty selection costs no more than a common one. A page is the newest entries of
//! the selected series. A total is read from their [`Sum`]s per minute, hour, day and all time.
//!
//! A transaction that changes a distribution only notes its id. A background task writes entries and sums in batches, and a reader
//! corrects what it finds by the [`Difference`] that is not written yet.

use std::collections::HashSet;
use std::ops::{AddAssign, Neg, Range};

use api_common::TenantId;
use clock::Timestamp;
use distributor_api::{DestinationId, DistributionId};
use serde::{Deserialize, Serialize};

use super::tenants::caller::Caller;

const DAY_MS: i64 = 86_400_000;
/// The times that are listed, in Unix milliseconds. They end after the year 10000.
pub(crate) const ALL_TIME: Range<i64> = 0..3_000_000 * DAY_MS;
/// The lengths of the periods that have sums, in milliseconds. They are stored.
pub(crate) const WIDTHS_MS: [i64; 4] = [ALL_TIME.end, DAY_MS, 3_600_000, 60_000];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Distribution,
    Message,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct SeriesId(i64);

/// What filters and groups can name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Deserialize)]
pub(crate) struct Series {
    pub(crate) owner: TenantId,
    pub(crate) kind: Kind,
    /// The `tenant_id` of a distribution, or the name of a message's receiver.
    pub(crate) label: String,
    pub(crate) data_type: String,
    /// The name of a distribution's status, or of a delivery's.
    pub(crate) status: String,
    pub(crate) destination_id: Option<DestinationId>,
    pub(crate) is_for_staff: bool,
    pub(crate) is_callback: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Deserialize)]
pub(crate) struct Entry {
    pub(crate) created_at: i64,
    pub(crate) id: String,
    pub(crate) distribution_id: DistributionId,
    /// How long a distribution took, or the last attempt of a message.
    pub(crate) duration_ms: Option<i64>,
    pub(crate) reference: Option<String>,
}

impl Entry {
    pub(crate) fn position(&self) -> Position {
        Position { created_at: self.created_at, id: self.id.clone() }
    }

    pub(crate) fn sum(&self) -> Sum {
        Sum { entries: 1, timed: self.duration_ms.is_some().into(), duration_ms: self.duration_ms.unwrap_or(0) }
    }
}

/// The place of an entry in a list, which begins with the greatest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) struct Position {
    pub(crate) created_at: i64,
    pub(crate) id: String,
}

impl Position {
    /// Less than all entries of this time.
    pub(crate) fn at(created_at: i64) -> Self {
        let id = String::new();
        Self { created_at, id }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Sum {
    pub(crate) entries: i64,
    /// The entries that have a duration.
    pub(crate) timed: i64,
    pub(crate) duration_ms: i64,
}

impl Sum {
    pub(crate) fn count(self) -> u64 {
        self.entries.try_into().unwrap_or(0)
    }

    pub(crate) fn average_ms(self) -> Option<i64> {
        self.duration_ms.checked_div(self.timed)
    }
}

impl AddAssign for Sum {
    fn add_assign(&mut self, other: Self) {
        self.entries += other.entries;
        self.timed += other.timed;
        self.duration_ms += other.duration_ms;
    }
}

impl Neg for Sum {
    type Output = Self;

    fn neg(self) -> Self {
        Self { entries: -self.entries, timed: -self.timed, duration_ms: -self.duration_ms }
    }
}

/// What turns the stored entries of some distributions into their current ones.
#[derive(Debug, Default)]
pub(crate) struct Difference {
    pub(crate) removed: Vec<(Series, Entry)>,
    pub(crate) added: Vec<(Series, Entry)>,
}

impl Difference {
    pub(crate) fn new(stored: Vec<(Series, Entry)>, mut current: Vec<(Series, Entry)>) -> Self {
        let mut stored: HashSet<_> = stored.into_iter().collect();
        current.retain(|listed| !stored.remove(listed));
        Self { removed: stored.into_iter().collect(), added: current }
    }

    /// Each entry with what it adds to the sums.
    pub(crate) fn sums(&self) -> impl Iterator<Item = (&Series, &Entry, Sum)> {
        let removed = self.removed.iter().map(|(series, entry)| (series, entry, -entry.sum()));
        removed.chain(self.added.iter().map(|(series, entry)| (series, entry, entry.sum())))
    }
}

/// Which series a caller asks for. A field that is `None` or empty selects all.
#[derive(Debug, Clone)]
pub(crate) struct Selection {
    pub(crate) owner: TenantId,
    pub(crate) kind: Kind,
    pub(crate) is_customer: bool,
    pub(crate) label: Option<String>,
    pub(crate) data_type: Option<String>,
    pub(crate) statuses: Vec<&'static str>,
    pub(crate) destination_id: Option<DestinationId>,
}

impl Selection {
    /// All that the caller may see.
    pub(crate) fn new(caller: &Caller, kind: Kind) -> Self {
        Self { is_customer: caller.creator.is_customer(), ..Self::of_tenant(&caller.tenant, kind) }
    }

    /// All that a tenant has.
    pub(crate) fn of_tenant(owner: &TenantId, kind: Kind) -> Self {
        Self {
            owner: owner.clone(),
            kind,
            is_customer: false,
            label: None,
            data_type: None,
            statuses: Vec::new(),
            destination_id: None,
        }
    }

    pub(crate) fn contains(&self, series: &Series) -> bool {
        (&self.owner, self.kind) == (&series.owner, series.kind)
            && !(self.is_customer && series.is_for_staff)
            && self.label.as_ref().is_none_or(|label| *label == series.label)
            && self.data_type.as_ref().is_none_or(|name| *name == series.data_type)
            && (self.statuses.is_empty() || self.statuses.contains(&series.status.as_str()))
            && (self.destination_id.is_none() || self.destination_id == series.destination_id)
    }
}

/// The part of a period that is listed, in Unix milliseconds.
pub(crate) fn listed_part(period: &Range<Timestamp>) -> Range<i64> {
    let clamp = |time: Timestamp| time.as_millis().clamp(ALL_TIME.start, ALL_TIME.end);
    clamp(period.start)..clamp(period.end)
}

/// A part of a period, and where its total is found.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Span {
    /// The width of the sums that fill it. None if its entries have to be counted.
    pub(crate) width_ms: Option<i64>,
    pub(crate) times: Range<i64>,
}

/// Splits a period so that the widest sums are used. Less than a minute remains at each end.
pub(crate) fn spans(times: Range<i64>) -> Vec<Span> {
    if times.is_empty() {
        return Vec::new();
    }
    for width in WIDTHS_MS {
        let inner = (times.start + width - 1) / width * width..times.end / width * width;
        if !inner.is_empty() {
            let mut all = spans(times.start..inner.start);
            all.extend(spans(inner.end..times.end));
            all.push(Span { width_ms: Some(width), times: inner });
            return all;
        }
    }
    vec![Span { width_ms: None, times }]
}

/// A time that splits a period, preferably between two wide sums. None if it is too short to be split.
pub(crate) fn middle(times: &Range<i64>) -> Option<i64> {
    WIDTHS_MS.into_iter().chain([1]).find_map(|width| {
        let (first, last) = (times.start / width + 1, (times.end - 1) / width);
        (first <= last).then(|| i64::midpoint(first, last) * width)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_fill_a_period_without_overlap() {
        let times = [0, 1, 59_999, 60_000, 3_600_001, DAY_MS, 9 * DAY_MS + 7_260_005, ALL_TIME.end];
        for (start, end) in times.into_iter().flat_map(|start| times.map(|end| (start, end))) {
            let mut found = spans(start..end);
            found.sort_by_key(|span| span.times.start);
            assert!(found.len() <= 7, "{found:?}");
            let mut reached = start;
            for Span { width_ms, times } in found {
                assert_eq!(times.start, reached);
                match width_ms {
                    Some(width) => assert_eq!((times.start % width, times.end % width), (0, 0)),
                    None => assert!(times.end - times.start < 120_000),
                }
                reached = times.end;
            }
            assert_eq!(reached, end.max(start));
            let split = middle(&(start..end));
            assert_eq!(split.is_some(), end - start > 1);
            assert!(split.is_none_or(|split| start < split && split < end));
        }
    }
}
