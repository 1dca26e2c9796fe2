//! Counts what happened to orders in a period.
//!
//! What happened to an order counts when it happened, and not when the order was placed. So an order that is still open at
//! the end of one report is delivered, or has failed, in a later one.

use std::ops::Range;
use std::time::{Duration, Instant};

use domain::delivery::{DeliveryStatus, HistoryEntry};
use domain::removed::Removed;
use requests::checks::show_time;
use serde::Deserialize;
use serde_json::{Value, json};
use slo::report::Line;
use slo::spec::Of;
use slo::{Report, Spec, Tracker, Verdict};

use crate::diagnostics::Diagnostics;
use crate::event::Inputs;
use crate::filter::Filter;
use crate::orders::{event_of, millis};

/// Most orders that are counted.
const ORDERS_MAX: usize = 2_000_000;
/// Most time for one report's evaluations of its condition. Other reports wait meanwhile.
const CONDITION_TIME_MAX: Duration = Duration::from_mins(2);
/// Most orders that a report names.
const NAMED_MAX: usize = 100;
/// Most events that a report lists.
const EVENTS_MAX: usize = 1_000;

/// The fields of an order's record that reports use. Times are Unix seconds.
#[derive(Debug, Clone, Deserialize)]
struct Order {
    id: String,
    status: DeliveryStatus,
    timestamp: f64,
    assigned_at: Option<f64>,
    picked_up_at: Option<f64>,
    delivered_at: Option<f64>,
    failed_at: Option<f64>,
    cancelled_at: Option<f64>,
    deadline: Option<f64>,
    reference: Option<String>,
    reason: Option<String>,
    #[serde(default)]
    history: Vec<HistoryEntry>,
}

/// The counts of a period.
#[derive(Debug)]
pub(super) struct Tally<'a> {
    period: Range<i64>,
    filter: &'a Filter,
    objectives: Tracker,
    seen: usize,
    placed: usize,
    delivered: usize,
    failed: usize,
    cancelled: usize,
    late: usize,
    open: usize,
    minutes_to_a_drone: Vec<f32>,
    minutes_to_the_customer: Vec<f32>,
    at_risk: usize,
    named: Vec<Value>,
    /// Steps with their times, if they are collected.
    events: Option<Vec<(i64, Value)>>,
    event_count: usize,
    /// Whether orders that may belong to the period were removed from the KV.
    lacks_removed: bool,
    diagnostics: Diagnostics,
    /// What is left of [`CONDITION_TIME_MAX`].
    time_left: Duration,
}

impl<'a> Tally<'a> {
    /// An empty tally. The period is in Unix milliseconds.
    pub(super) fn new(objectives: &Spec, filter: &'a Filter, period: Range<i64>, collects_events: bool) -> Self {
        let mut spec = objectives.clone();
        spec.objectives.retain(|objective| objective.of == Of::Orders);
        let length_sec = (period.end - period.start).max(1_000) / 1_000;
        Self {
            objectives: Tracker::new(spec, Some(length_sec.cast_unsigned())),
            filter,
            period,
            seen: 0,
            placed: 0,
            delivered: 0,
            failed: 0,
            cancelled: 0,
            late: 0,
            open: 0,
            minutes_to_a_drone: Vec::new(),
            minutes_to_the_customer: Vec::new(),
            at_risk: 0,
            named: Vec::new(),
            events: collects_events.then(Vec::new),
            event_count: 0,
            lacks_removed: false,
            diagnostics: Diagnostics::default(),
            time_left: CONDITION_TIME_MAX,
        }
    }

    pub(super) fn note_removed(&mut self, removed: &Removed) {
        self.lacks_removed = removed.last_end * 1e3 >= self.period.start as f64;
    }

    pub(super) fn has_room(&self) -> bool {
        self.seen < ORDERS_MAX && !self.time_left.is_zero()
    }

    pub(super) fn has_condition(&self) -> bool {
        self.filter.has_condition()
    }

    fn is_complete(&self) -> bool {
        self.has_room() && !self.lacks_removed && !self.diagnostics.has_failure()
    }

    /// What went wrong when the filter was evaluated.
    pub(super) fn diagnostics(&self) -> &Diagnostics {
        &self.diagnostics
    }

    /// Counts an order from its JSON record. A record that cannot be parsed is skipped.
    pub(super) fn add(&mut self, record: &str) {
        self.seen += 1;
        let Ok(order) = serde_json::from_str::<Order>(record) else {
            return;
        };
        self.collect(&order, record);
        if !self.meets(order.history.last(), record) {
            return;
        }
        self.judge(&order);
        let period = self.period.clone();
        let happened = |at: Option<f64>| at.is_some_and(|sec| period.contains(&millis(sec)));
        #[expect(clippy::cast_possible_truncation, reason = "minutes for people")]
        let minutes = |at: Option<f64>| {
            at.filter(|_| happened(at))
                .map(|at| ((at - order.timestamp) / 60.0) as f32)
        };
        let (delivered, failed, cancelled) = (
            happened(order.delivered_at),
            happened(order.failed_at),
            happened(order.cancelled_at),
        );
        let is_late = delivered
            && order
                .deadline
                .is_some_and(|deadline| order.delivered_at > Some(deadline));
        self.placed += usize::from(happened(Some(order.timestamp)));
        self.delivered += usize::from(delivered);
        self.failed += usize::from(failed);
        self.cancelled += usize::from(cancelled);
        self.late += usize::from(is_late);
        self.open += usize::from(order.status.is_open());
        self.minutes_to_a_drone.extend(minutes(order.assigned_at));
        self.minutes_to_the_customer.extend(minutes(order.delivered_at));
        if failed || cancelled || is_late {
            self.at_risk += 1;
            if self.named.len() < NAMED_MAX {
                self.named.push(json!({
                    "id": order.id,
                    "reference": order.reference,
                    "status": order.status.name(),
                    "reason": order.reason,
                    "late": is_late,
                }));
            }
        }
    }

    /// Notes the steps of the period.
    fn collect(&mut self, order: &Order, record: &str) {
        if self.events.is_none() {
            return;
        }
        for entry in &order.history {
            let (kind, at) = (event_of(entry), millis(entry.at));
            let is_named = self.filter.is_open() || self.filter.names(kind);
            if !self.period.contains(&at) || !is_named || !self.meets(Some(entry), record) {
                continue;
            }
            self.event_count += 1;
            if let Some(events) = self.events.as_mut().filter(|events| events.len() < EVENTS_MAX) {
                let event =
                    json!({ "type": kind, "timestamp": show_time(at), "id": order.id, "reference": order.reference });
                events.push((at, event));
            }
        }
    }

    /// Whether the filter's condition holds for the webhook body of an order's step. Once the time is used up, it does not.
    fn meets(&mut self, step: Option<&HistoryEntry>, record: &str) -> bool {
        if !self.has_condition() {
            return true;
        }
        if self.time_left.is_zero() {
            return false;
        }
        let started = Instant::now();
        let inputs = Inputs::new(step.map(event_of), step.map(|step| millis(step.at)), record);
        let holds = self.filter.holds(&inputs, &mut self.diagnostics);
        self.time_left = self.time_left.saturating_sub(started.elapsed());
        if self.time_left.is_zero() {
            let limit_sec = CONDITION_TIME_MAX.as_secs();
            let reason = format!("when took more than {limit_sec} s for one report, so later orders were not counted");
            self.diagnostics.add_final(reason);
        }
        holds
    }

    /// Compares the order with the objectives, as it was at the end of the period.
    fn judge(&mut self, order: &Order) {
        let end_sec = self.period.end as f64 / 1_000.0;
        let by_then = |at: Option<f64>| at.filter(|at| *at <= end_sec);
        let order = slo::Order {
            timestamp: order.timestamp,
            assigned_at: by_then(order.assigned_at),
            picked_up_at: by_then(order.picked_up_at),
            delivered_at: by_then(order.delivered_at),
            cancelled_at: by_then(order.cancelled_at),
            failed_at: by_then(order.failed_at),
            reason: order.reason.clone(),
            ..slo::Order::default()
        };
        self.objectives.add_orders(&[order], end_sec);
    }

    fn verdicts(&self) -> Vec<Line> {
        Report::new(&self.objectives, None).objectives
    }

    pub(super) fn performance(&self) -> Value {
        json!({
            "orders": {
                "placed": self.placed,
                "delivered": self.delivered,
                "failed": self.failed,
                "cancelled": self.cancelled,
                "late": self.late,
                "open": self.open,
            },
            "minutes_to_a_drone": shares(&self.minutes_to_a_drone),
            "minutes_to_the_customer": shares(&self.minutes_to_the_customer),
            "objectives": self.verdicts().iter().map(objective).collect::<Vec<_>>(),
            "complete": self.is_complete(),
        })
    }

    pub(super) fn risks(&self) -> Value {
        json!({ "at_risk": self.at_risk, "orders": self.named, "complete": self.is_complete() })
    }

    /// The objectives that are missed.
    pub(super) fn alert(&self) -> Value {
        let verdicts = self.verdicts();
        let missed = verdicts.iter().filter(|line| line.verdict == Verdict::Broken);
        json!({ "missed": missed.map(objective).collect::<Vec<_>>() })
    }

    /// The steps of orders, oldest first.
    pub(super) fn collected(&mut self) -> Value {
        let mut events = self.events.take().unwrap_or_default();
        events.sort_by_key(|(at, _)| *at);
        let events: Vec<Value> = events.into_iter().map(|(_, event)| event).collect();
        json!({ "count": self.event_count, "events": events })
    }
}

fn objective(line: &Line) -> Value {
    json!({
        "name": line.objective.name,
        "orders": line.events,
        "good_percent": line.good_percent.map(|percent| (percent * 10.0).floor() / 10.0),
        "target_percent": line.objective.target_percent,
        "verdict": line.verdict.text(),
    })
}

fn shares(minutes: &[f32]) -> Value {
    let mut minutes = minutes.to_vec();
    minutes.sort_by(f32::total_cmp);
    let share = |percent: usize| {
        let minutes = minutes.get(minutes.len() * percent / 100)?;
        Some((f64::from(*minutes) * 10.0).round() / 10.0)
    };
    json!({ "half_within": share(50), "95_percent_within": share(95) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filter::Filters;

    fn order(status: &str, end: &str, at_sec: f64) -> String {
        let mut order = json!({ "id": "a", "status": status, "timestamp": 1_000.0, "assigned_at": 1_060.0, "deadline": 1_600.0,
            "reference": "A-1042", "weight": 3.0, "history": [{ "at": 1_000.0, "status": "pending" }, { "at": at_sec, "status": status }] });
        order[end] = json!(at_sec);
        order.to_string()
    }

    fn orders() -> [String; 4] {
        [
            order("delivered", "delivered_at", 1_300.0),
            order("delivered", "delivered_at", 1_900.0),
            order("failed", "failed_at", 2_500.0),
            order("pending", "other", 1_000.0),
        ]
    }

    fn tally(filter: &Filter, period: Range<i64>) -> Tally<'_> {
        let mut tally = Tally::new(&Spec::default(), filter, period, true);
        orders().iter().for_each(|order| tally.add(order));
        tally
    }

    #[test]
    fn what_happened_counts_when_it_happened() {
        let filter = Filter::default();
        let first = tally(&filter, 900_000..2_000_000).performance();
        assert_eq!(
            first["orders"],
            json!({ "placed": 4, "delivered": 2, "failed": 0, "cancelled": 0, "late": 1, "open": 1 })
        );
        assert_eq!(first["minutes_to_a_drone"]["half_within"], 1.0);
        let next = tally(&filter, 2_000_000..3_000_000);
        assert_eq!(
            (next.placed, next.delivered, next.failed),
            (0, 0, 1),
            "each of them counts once"
        );
        let risks = next.risks();
        assert_eq!(
            (&risks["at_risk"], &risks["orders"][0]["reference"]),
            (&json!(1), &json!("A-1042"))
        );
        let nothing = Tally::new(&Spec::default(), &filter, 0..1, false).performance();
        assert_eq!(nothing["minutes_to_the_customer"]["half_within"], Value::Null);
    }

    #[test]
    fn objectives_are_judged_as_of_the_end_of_the_period() {
        let filter = Filter::default();
        let spec = Spec {
            min_events: 1,
            ..Spec::default()
        };
        let judged = |end: i64| {
            let mut tally = Tally::new(&spec, &filter, 900_000..end, false);
            orders().iter().for_each(|order| tally.add(order));
            tally.alert()["missed"].clone()
        };
        assert_eq!(judged(1_030_000), json!([]), "nothing is late yet");
        let missed = judged(1_200_000);
        assert_eq!(
            missed.as_array().unwrap().len(),
            2,
            "assigned after 60 s, delivered after 300 s: {missed}"
        );
        assert_eq!(
            (&missed[1]["orders"], &missed[1]["good_percent"]),
            (&json!(4), &json!(0.0))
        );
    }

    #[test]
    fn a_condition_that_fails_or_takes_too_long_makes_the_report_incomplete() {
        let filter = |when: &str| {
            serde_json::from_value::<Filters>(json!({ "when": when }))
                .unwrap()
                .filter()
        };
        let failing = filter("data.reference - 1 > 0");
        let failed = tally(&failing, 0..9_000_000);
        assert_eq!(failed.performance()["complete"], false);
        assert!(failed.diagnostics().warnings()[0].contains("cannot be evaluated"));

        let light = filter("data.weight < 5");
        let mut slow = Tally::new(&Spec::default(), &light, 0..9_000_000, false);
        slow.time_left = Duration::from_nanos(1);
        orders().iter().for_each(|order| slow.add(order));
        assert_eq!((slow.placed, slow.is_complete()), (1, false));
        assert!(slow.diagnostics().warnings()[0].contains("not counted"));
    }

    #[test]
    fn steps_are_collected_and_filters_choose() {
        let filter = |filters: Value| serde_json::from_value::<Filters>(filters).unwrap().filter();
        let count = |filters: Value| tally(&filter(filters), 900_000..2_000_000).collected()["count"].clone();
        assert_eq!(count(json!({})), 7);
        assert_eq!(count(json!({ "events": ["delivery_completed"] })), 2);
        assert_eq!(count(json!({ "when": "data.weight > 5" })), 0);
        assert_eq!(
            count(json!({ "when": "type == 'delivery_pending' and data.status == 'failed'" })),
            1
        );
        let light = filter(json!({ "when": "data.weight < 5 and data.status == 'delivered'" }));
        assert_eq!(tally(&light, 0..9_000_000).performance()["orders"]["placed"], 2);
    }
}
