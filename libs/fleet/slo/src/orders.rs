//! Evaluates orders against the objectives that cannot be checked from the access log.
//!
//! An order counts as soon as its result is known: it reached the required state, or its time ran out. So an order that
//! waits for ever is bad as soon as it is late, and a new order is neither good nor bad. Orders that were cancelled
//! before that, or that were impossible to deliver, do not count.

use serde::Deserialize;

use crate::event::Event;
use crate::line::Tenths;
use crate::spec::{Objective, Until};

/// Values of `reason` for orders that were impossible to deliver.
const IMPOSSIBLE: [&str; 4] = ["out_of_area", "out_of_range", "no_fly_zone", "made_up"];

/// An order, as `GET /deliveries` lists it.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Order {
    /// Its id.
    pub id: String,
    /// Its state: `pending`, `assigned`, `in_flight`, `delivered`, `cancelled` or `failed`.
    pub status: String,
    /// When it was accepted. This and all other times are in Unix seconds.
    pub timestamp: f64,
    /// No drone is assigned before this time.
    pub not_before: Option<f64>,
    /// When the current drone was assigned.
    pub assigned_at: Option<f64>,
    /// When the parcel was picked up.
    pub picked_up_at: Option<f64>,
    /// When it was delivered.
    pub delivered_at: Option<f64>,
    /// When it was cancelled.
    pub cancelled_at: Option<f64>,
    /// When it failed.
    pub failed_at: Option<f64>,
    /// Why it failed.
    pub reason: Option<String>,
}

impl Order {
    /// Whether it has not ended.
    #[must_use]
    pub fn is_open(&self) -> bool {
        matches!(self.status.as_str(), "pending" | "assigned" | "in_flight")
    }

    /// When its waiting time begins: at `not_before`, or when it was accepted if that is later.
    #[must_use]
    pub fn due_at(&self) -> f64 {
        self.not_before.map_or(self.timestamp, |at| at.max(self.timestamp))
    }

    /// Whether it is open, and not merely waiting for its `not_before`.
    #[must_use]
    pub fn is_waiting_or_flying(&self, now_sec: f64) -> bool {
        self.is_open() && self.not_before.is_none_or(|at| at <= now_sec)
    }

    fn reached_at(&self, until: Until) -> Option<f64> {
        match until {
            Until::Assigned => self.assigned_at.or(self.picked_up_at).or(self.delivered_at),
            Until::PickedUp => self.picked_up_at.or(self.delivered_at),
            Until::Delivered => self.delivered_at,
        }
    }
}

/// Converts an order to an event of an objective. `None` if its result is not known yet or if it does not count.
pub(crate) fn evaluate(objective: &Objective, order: &Order, now_sec: f64) -> Option<Event> {
    let (until, max_ms) = (objective.until?, objective.max_ms?);
    let due_sec = order.due_at() + max_ms / 1_000.0;
    let impossible = order.reason.as_deref().is_some_and(|reason| IMPOSSIBLE.contains(&reason));
    let (decided_sec, took, good) = match (order.reached_at(until), order.cancelled_at.or(order.failed_at)) {
        (Some(at), _) => (at, tenths(at - order.due_at()), at <= due_sec),
        (None, _) if impossible => return None,
        (None, Some(end)) if end <= due_sec && order.failed_at.is_none() => return None,
        (None, end) => {
            let decided = order.failed_at.map_or(due_sec, |failed| failed.min(due_sec));
            if end.is_none() && decided > now_sec {
                return None;
            }
            (decided, None, false)
        }
    };
    Some(Event { at_ms: unix_ms(decided_sec), took, good })
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped to what fits")]
fn tenths(sec: f64) -> Option<Tenths> {
    sec.is_finite().then(|| (sec * 10_000.0).round().clamp(0.0, f64::from(Tenths::MAX)) as Tenths)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped to what fits")]
pub(crate) fn unix_ms(sec: f64) -> Option<u64> {
    const MAX_MS: f64 = 1e15;
    sec.is_finite().then(|| (sec * 1_000.0).clamp(0.0, MAX_MS) as u64)
}

#[cfg(test)]
mod tests {
    use super::{Order, evaluate};
    use crate::event::Event;
    use crate::spec::{Objective, Spec};

    const PLACED: f64 = 1_000_000.0;

    /// Delivered within 180 s.
    fn objective() -> Objective {
        Spec::default().objectives.pop().unwrap()
    }

    fn evaluated(order: &str, now_sec: f64) -> Option<Event> {
        let mut order: Order = serde_json::from_str(order).unwrap();
        order.timestamp = PLACED;
        evaluate(&objective(), &order, PLACED + now_sec)
    }

    fn event(at_sec: u64, took: Option<u32>, good: bool) -> Option<Event> {
        Some(Event { at_ms: Some((1_000_000 + at_sec) * 1_000), took, good })
    }

    #[test]
    fn an_order_counts_once_it_is_decided() {
        let pending = r#"{"status":"pending","drone_id":null}"#;
        assert_eq!((evaluated(pending, 0.0), evaluated(pending, 179.9)), (None, None));
        assert_eq!(evaluated(pending, 180.0), event(180, None, false));
        assert_eq!(evaluated(pending, 9_999.0), event(180, None, false));
        let delivered = |at: f64| format!(r#"{{"status":"delivered","delivered_at":{}}}"#, PLACED + at);
        assert_eq!(evaluated(&delivered(180.0), 300.0), event(180, Some(1_800_000), true));
        assert_eq!(evaluated(&delivered(181.0), 300.0), event(181, Some(1_810_000), false));
    }

    #[test]
    fn a_scheduled_order_is_measured_from_its_due_time() {
        let pending = format!(r#"{{"status":"pending","not_before":{}}}"#, PLACED + 1_000.0);
        assert_eq!(evaluated(&pending, 1_179.0), None);
        assert_eq!(evaluated(&pending, 1_180.0), event(1_180, None, false));
        let delivered = |not_before: f64| {
            format!(r#"{{"status":"delivered","not_before":{not_before},"delivered_at":{}}}"#, PLACED + 1_060.0)
        };
        assert_eq!(evaluated(&delivered(PLACED + 1_000.0), 2_000.0), event(1_060, Some(600_000), true));
        assert_eq!(evaluated(&delivered(PLACED - 1_000.0), 2_000.0), event(1_060, Some(10_600_000), false));
    }

    #[test]
    fn impossible_and_early_cancelled_orders_do_not_count() {
        let failed =
            |reason: &str| format!(r#"{{"status":"failed","failed_at":{},"reason":"{reason}"}}"#, PLACED + 9.0);
        assert_eq!(evaluated(&failed("out_of_range"), 300.0), None);
        assert_eq!(evaluated(&failed("drone_lost"), 10.0), event(9, None, false));
        let cancelled = |at: f64| format!(r#"{{"status":"cancelled","cancelled_at":{}}}"#, PLACED + at);
        assert_eq!(evaluated(&cancelled(9.0), 300.0), None);
        assert_eq!(evaluated(&cancelled(200.0), 300.0), event(180, None, false));
    }

    #[test]
    fn a_later_state_means_that_the_earlier_was_reached() {
        let mut spec = Spec::default();
        let assigned = spec.objectives.remove(3);
        let order = Order { timestamp: PLACED, delivered_at: Some(PLACED + 30.0), ..Order::default() };
        assert_eq!(evaluate(&assigned, &order, PLACED + 31.0), event(30, Some(300_000), true));
    }
}
