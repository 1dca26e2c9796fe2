//! What the sender of a request saw.
//!
//! A request can reach the KV long after it was sent: lb repeats it at a second gateway, and the first one continues after a pause. So a
//! request that lets a drone fly applies only to the revision that its sender saw.

/// A request that has waited for less counts as prompt, in seconds. The clocks of two gateways may differ by some milliseconds, which
/// must not reject a resume that follows a stop at once.
const PROMPT_SEC: f64 = 0.1;

/// The state of what operators have decided about the fleet, a drone or an order.
#[derive(Debug, Clone, PartialEq)]
pub struct Revision {
    /// Differs after each decision, whatever the clocks say.
    pub id: String,
    /// When the decisions in force were made, Unix seconds.
    pub(crate) changed_at: Vec<f64>,
}

impl Revision {
    /// Whether a request that arrived at `arrived_at`, and reads this revision only `now`, cannot have been meant for it. A decision that
    /// is dated in the future says nothing, and must not keep every request out.
    #[must_use]
    pub fn came_after(&self, arrived_at: f64, now: f64) -> bool {
        now - arrived_at > PROMPT_SEC && self.changed_at.iter().any(|at| arrived_at < *at && *at <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_decision_during_a_noticeable_wait_came_after_a_request() {
        for (changed_at, now, expected) in
            [(9.0, 15.0, false), (10.05, 15.0, true), (14.0, 15.0, true), (4e9, 15.0, false), (10.01, 10.02, false)]
        {
            let revision = Revision { id: String::new(), changed_at: vec![1.0, changed_at] };
            assert_eq!(revision.came_after(10.0, now), expected, "{changed_at}, {now}");
        }
    }
}
