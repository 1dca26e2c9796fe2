//! The basis of a verdict: the statuses of the requests, and the input that did not count.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::Serialize;

use crate::line::{CLIENT_DISCONNECTED, Request, TOO_MANY_REQUESTS, is_rejection};

/// The default for the largest share of rejected requests with which a verdict can be a success. Beyond it, the statistics describe a
/// minority of the traffic, or only how fast the system rejects.
pub const MAX_REJECTED_PERCENT: f64 = 50.0;

/// The number of requests by status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Statuses(BTreeMap<u16, u64>);

/// Input that did not count for a verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Ignored {
    /// Requests rejected by a rate limit.
    pub limited: u64,
    /// Health probes that did not fail.
    pub probes: u64,
    /// Requests that no filter for paths or methods selects.
    pub unselected: u64,
    /// Requests older than the window.
    pub before_window: u64,
    /// Objectives about orders, if no orders were read.
    pub order_objectives: u64,
}

/// The basis of a verdict.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Basis {
    /// The selected requests, including rate-limited ones.
    pub statuses: Statuses,
    /// Everything that did not count.
    pub ignored: Ignored,
}

impl Statuses {
    /// The number of requests whose status meets the condition.
    pub(crate) fn count(&self, condition: impl Fn(u16) -> bool) -> u64 {
        let matching = self.0.iter().filter(|(status, _)| condition(**status));
        matching.map(|(_, count)| count).sum()
    }

    /// Describes the rejected requests, if their share exceeds `max_percent`.
    #[must_use]
    pub fn too_many_rejected(&self, max_percent: f64) -> Option<String> {
        too_many_rejected(self.count(is_rejection), self.count(|_| true), max_percent)
    }
}

pub(crate) fn too_many_rejected(rejected: u64, all: u64, max_percent: f64) -> Option<String> {
    (100.0 * rejected as f64 > max_percent * all as f64).then(|| {
        format!("{rejected} of {all} requests were rejected (4xx), allowed {max_percent}% (--max-rejected-percent)")
    })
}

/// Whether a filter for paths selects a request. A probe that passes shows nothing about real requests and would dilute
/// their errors, so a filter that accepts any path, even `/`, does not select it.
pub(crate) fn selects(accepts: impl Fn(&[u8]) -> bool, request: &Request<'_>) -> bool {
    accepts(request.path) && !(request.is_passed_probe() && accepts(b"/"))
}

impl Basis {
    pub(crate) fn add(&mut self, request: &Request<'_>, is_selected: bool) {
        if is_selected {
            *self.statuses.0.entry(request.status).or_default() += 1;
            self.ignored.limited += u64::from(request.status == TOO_MANY_REQUESTS);
        } else if request.is_passed_probe() {
            self.ignored.probes += 1;
        } else {
            self.ignored.unselected += 1;
        }
    }

    /// Adds the requests that were added to `other`.
    pub(crate) fn merge(&mut self, other: &Self) {
        for (status, count) in &other.statuses.0 {
            *self.statuses.0.entry(*status).or_default() += count;
        }
        self.ignored.limited += other.ignored.limited;
        self.ignored.probes += other.ignored.probes;
        self.ignored.unselected += other.ignored.unselected;
    }

    /// The lines above a verdict, without a final line feed.
    #[must_use]
    pub fn text(&self) -> String {
        let Self { statuses, ignored } = self;
        let counts: Vec<_> = statuses.0.iter().map(|(status, count)| format!("{status} ({count})")).collect();
        let mut text = format!("statuses: {}", counts.join(", "));
        if counts.is_empty() {
            text.push_str("none");
        }
        for (label, count, what) in [
            (
                "counted as errors",
                statuses.count(|status| status == CLIENT_DISCONNECTED),
                "requests whose client disconnected first (499), after a timeout or at the end of a load test",
            ),
            ("ignored", ignored.limited, "rate-limited requests (429)"),
            ("ignored", ignored.probes, "health probes"),
            ("ignored", ignored.unselected, "requests with other paths or methods"),
            ("ignored", ignored.before_window, "requests before the window"),
            ("ignored", ignored.order_objectives, "objectives about orders, which need a gateway at --url"),
        ] {
            if count > 0 {
                // Writing to a String cannot fail.
                let _ = write!(text, "\n{label}: {count} {what}");
            }
        }
        text
    }
}
