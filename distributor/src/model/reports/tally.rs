//! Counts what happened to orders in a period.
//!
//! What happened to an order counts when it happened, and not when the order was placed. So an order that is still open at
//! the end of one report is delivered, or has failed, in a later one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use clock::Timestamp;
use distributor_api::subscription::ReportType;
use domain::delivery::HistoryEntry;
use domain::drone::DroneStatus;
use domain::removed::Removed;
use serde::Deserialize;
use slo::report::Line;
use slo::spec::Of;
use slo::{Report, Spec, Tracker, Verdict};

use super::order_table::{Order, OrderTable};
use super::report::{Objective, OrderAtRisk, OrderCounts, Percentiles, Performance, Risks, Step, Steps};
use crate::model::events::event::Inputs;
use crate::model::events::order::{event_of, timestamp};
use crate::model::messages::presentation::Presentation;
use crate::model::routing::diagnostics::Diagnostics;
use crate::model::routing::filter::Filter;

/// Most orders that are counted.
const ORDERS_MAX: usize = 2_000_000;
/// Most time for one report's evaluations of its condition. Other reports wait meanwhile.
const CONDITION_TIME_MAX: Duration = Duration::from_mins(2);
/// Most orders that a report names.
const NAMED_MAX: usize = 100;
/// Most events that a report lists.
const EVENTS_MAX: usize = 1_000;

/// The fields of a drone that reports use.
#[derive(Debug, Deserialize)]
pub(crate) struct Drone {
    id: String,
    status: DroneStatus,
}

/// The counts of a period.
#[derive(Debug)]
pub(crate) struct Tally<'a> {
    period: Range<Timestamp>,
    filter: &'a Filter,
    objectives: Tracker,
    seen: usize,
    counts: OrderCounts,
    minutes_to_a_drone: Vec<f32>,
    minutes_to_the_customer: Vec<f32>,
    at_risk: usize,
    named: Vec<OrderAtRisk>,
    /// None unless they are collected.
    steps: Option<Steps>,
    /// None unless it counts the orders of all tenants.
    tenants: Option<BTreeMap<String, OrderCounts>>,
    tables: BTreeMap<ReportType, OrderTable>,
    /// Whether orders that may belong to the period were removed from the KV, or not read.
    lacks_orders: bool,
    diagnostics: Diagnostics,
    /// What is left of [`CONDITION_TIME_MAX`].
    time_left: Duration,
}

impl<'a> Tally<'a> {
    pub(crate) fn new(objectives: &Spec, filter: &'a Filter, period: Range<Timestamp>, collects_steps: bool) -> Self {
        let mut spec = objectives.clone();
        spec.objectives.retain(|objective| objective.of == Of::Orders);
        let length_sec = period.end.since(period.start).as_secs().max(1);
        Self {
            objectives: Tracker::new(spec, Some(length_sec)),
            filter,
            period,
            seen: 0,
            counts: OrderCounts::default(),
            minutes_to_a_drone: Vec::new(),
            minutes_to_the_customer: Vec::new(),
            at_risk: 0,
            named: Vec::new(),
            steps: collects_steps.then(Steps::default),
            tenants: None,
            tables: BTreeMap::new(),
            lacks_orders: false,
            diagnostics: Diagnostics::default(),
            time_left: CONDITION_TIME_MAX,
        }
    }

    /// Names the tenant of each order, and counts each tenant's orders.
    pub(crate) fn tell_tenants_apart(&mut self) {
        self.tenants = Some(BTreeMap::new());
    }

    /// Lists the orders of each of these reports that is about orders.
    pub(crate) fn list_orders(&mut self, kinds: &[ReportType], presentation: &Presentation) {
        let table = |kind: &ReportType| (*kind, OrderTable::new(presentation));
        self.tables = kinds.iter().filter(|kind| OrderTable::is_part_of(**kind)).map(table).collect();
    }

    /// The CSV of a report's orders. If some are left out, the diagnostics say so.
    pub(crate) fn take_table(&mut self, kind: ReportType) -> Option<Vec<u8>> {
        let table = self.tables.remove(&kind)?;
        if let Some(warning) = table.warning() {
            self.diagnostics.add_final(format!("{kind}: {warning}"));
        }
        Some(table.into_bytes())
    }

    pub(crate) fn note_removed(&mut self, removed: &Removed) {
        self.lacks_orders = removed.last_end * 1e3 >= self.period.start.as_millis() as f64;
    }

    pub(crate) fn note_unread(&mut self) {
        self.lacks_orders = true;
        self.diagnostics.add_final(
            "reading older orders took too long, so some that waited for more than a day may be missing".to_owned(),
        );
    }

    pub(crate) fn has_room(&self) -> bool {
        self.seen < ORDERS_MAX && !self.time_left.is_zero()
    }

    pub(crate) fn has_condition(&self) -> bool {
        self.filter.has_condition()
    }

    fn is_complete(&self) -> bool {
        self.has_room() && !self.lacks_orders && !self.diagnostics.has_failure()
    }

    /// What went wrong when the filter was evaluated.
    pub(crate) fn diagnostics(&self) -> &Diagnostics {
        &self.diagnostics
    }

    /// Counts an order from its JSON record. A record that cannot be parsed is skipped.
    pub(crate) fn add(&mut self, record: &str) {
        self.seen += 1;
        let Ok(order) = serde_json::from_str::<Order>(record) else {
            return;
        };
        self.collect(&order, record);
        if self.meets(order.history.last(), record) {
            self.judge(&order);
            self.count(&order);
        }
    }

    fn count(&mut self, order: &Order) {
        let period = self.period.clone();
        let happened = |at: Option<f64>| at.is_some_and(|sec| period.contains(&timestamp(sec)));
        #[expect(clippy::cast_possible_truncation, reason = "minutes for people")]
        let minutes = |at: Option<f64>| at.filter(|_| happened(at)).map(|at| order.minutes_until(at) as f32);
        let counts = OrderCounts {
            placed: happened(Some(order.timestamp)).into(),
            delivered: happened(order.delivered_at).into(),
            failed: happened(order.failed_at).into(),
            cancelled: happened(order.cancelled_at).into(),
            late: (happened(order.delivered_at) && order.is_late()).into(),
            open: order.status.is_open().into(),
        };
        self.counts += counts;
        self.minutes_to_a_drone.extend(minutes(order.assigned_at));
        self.minutes_to_the_customer.extend(minutes(order.delivered_at));
        if counts != OrderCounts::default() || happened(order.assigned_at) {
            self.add_row(ReportType::Performance, order, order.is_late());
            if let Some(tenants) = &mut self.tenants {
                *tenants.entry(order.tenant().to_owned()).or_default() += counts;
            }
        }
        // Such an order counts as late only on its arrival, but is a risk in every report until then.
        let is_overdue = order.status.is_open() && order.deadline.is_some_and(|at| timestamp(at) < period.end);
        if is_overdue || counts.failed + counts.cancelled + counts.late > 0 {
            self.at_risk += 1;
            let row = OrderAtRisk {
                tenant: self.tenants.is_some().then(|| order.tenant().to_owned()),
                id: order.id.clone(),
                reference: order.reference.clone(),
                status: order.status,
                reason: order.reason.clone(),
                late: is_overdue || counts.late > 0,
            };
            self.add_row(ReportType::Risk, order, row.late);
            if self.named.len() < NAMED_MAX {
                self.named.push(row);
            }
        }
    }

    fn add_row(&mut self, kind: ReportType, order: &Order, is_late: bool) {
        if let Some(table) = self.tables.get_mut(&kind) {
            table.add(order, is_late);
        }
    }

    /// Notes the steps of the period.
    fn collect(&mut self, order: &Order, record: &str) {
        if self.steps.is_none() {
            return;
        }
        let mut has_step = false;
        for entry in &order.history {
            let (kind, at) = (event_of(entry), timestamp(entry.at));
            if self.period.contains(&at)
                && self.filter.allows(kind)
                && self.meets(Some(entry), record)
                && let Some(steps) = &mut self.steps
            {
                steps.count += 1;
                has_step = true;
                if steps.events.len() < EVENTS_MAX {
                    steps.events.push(Step {
                        kind: kind.to_owned(),
                        tenant: self.tenants.is_some().then(|| order.tenant().to_owned()),
                        timestamp: at,
                        id: order.id.clone(),
                        reference: order.reference.clone(),
                    });
                }
            }
        }
        if has_step {
            self.add_row(ReportType::Collected, order, order.is_late());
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
        let inputs = Inputs::new(step.map(event_of), step.map(|step| timestamp(step.at)), record);
        let holds = self.filter.holds(&inputs, &mut self.diagnostics);
        self.time_left = self.time_left.saturating_sub(started.elapsed());
        if self.time_left.is_zero() {
            let limit_sec = CONDITION_TIME_MAX.as_secs();
            let reason =
                format!("filters.when took more than {limit_sec} s for one report, so later orders were not counted");
            self.diagnostics.add_final(reason);
        }
        holds
    }

    /// Compares the order with the objectives, as it was at the end of the period.
    fn judge(&mut self, order: &Order) {
        let end_sec = self.period.end.as_millis() as f64 / 1_000.0;
        let by_then = |at: Option<f64>| at.filter(|at| *at <= end_sec);
        let order = slo::Order {
            timestamp: order.timestamp,
            not_before: order.not_before,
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

    pub(crate) fn performance(&self, fleet: &[Drone]) -> Performance {
        let mut drones = BTreeMap::new();
        for drone in fleet {
            *drones.entry(drone.status.name().to_owned()).or_default() += 1;
        }
        Performance {
            orders: self.counts,
            minutes_to_a_drone: percentiles(&self.minutes_to_a_drone),
            minutes_to_the_customer: percentiles(&self.minutes_to_the_customer),
            objectives: self.verdicts().into_iter().map(objective).collect(),
            drones,
            tenants: self.tenants.clone().unwrap_or_default(),
            complete: self.is_complete(),
        }
    }

    pub(crate) fn risks(&self, fleet: &[Drone]) -> Risks {
        let lost = fleet.iter().filter(|drone| drone.status == DroneStatus::Lost);
        Risks {
            at_risk: self.at_risk,
            orders: self.named.clone(),
            lost_drones: lost.map(|drone| drone.id.clone()).collect(),
            complete: self.is_complete(),
        }
    }

    pub(crate) fn missed_objectives(&self) -> Vec<Objective> {
        let is_missed = |line: &Line| line.verdict == Verdict::Broken;
        self.verdicts().into_iter().filter(is_missed).map(objective).collect()
    }

    /// The steps of orders, oldest first.
    pub(crate) fn take_steps(&mut self) -> Steps {
        let mut steps = self.steps.take().unwrap_or_default();
        steps.events.sort_by_key(|step| step.timestamp);
        steps
    }
}

fn objective(line: Line) -> Objective {
    Objective {
        name: line.objective.name,
        orders: line.events,
        good_percent: line.good_percent.map(|percent| (percent * 10.0).floor() / 10.0),
        target_percent: line.objective.target_percent,
        verdict: line.verdict.text().to_owned(),
    }
}

fn percentiles(minutes: &[f32]) -> Percentiles {
    let mut minutes = minutes.to_vec();
    // Ranks count from the slowest, so a percentile that falls between two samples is the slower one.
    minutes.sort_by(|a, b| b.total_cmp(a));
    let percentile = |percent: usize| {
        let minutes = percentile::of_sorted(&minutes, 100 - percent)?;
        Some((f64::from(minutes) * 10.0).round() / 10.0)
    };
    Percentiles { p50: percentile(50), p95: percentile(95) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn millis(period: Range<i64>) -> Range<Timestamp> {
        Timestamp::from_millis(period.start)..Timestamp::from_millis(period.end)
    }

    fn filter(filters: Value) -> Filter {
        Filter::new(&serde_json::from_value(filters).unwrap())
    }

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
        let mut tally = Tally::new(&Spec::default(), filter, millis(period), true);
        orders().iter().for_each(|order| tally.add(order));
        tally
    }

    #[test]
    fn what_happened_counts_when_it_happened() {
        let filter = Filter::default();
        let first = tally(&filter, 900_000..2_000_000).performance(&[]);
        assert_eq!(
            json!(first.orders),
            json!({ "placed": 4, "delivered": 2, "failed": 0, "cancelled": 0, "late": 1, "open": 1 })
        );
        assert_eq!(first.minutes_to_a_drone.p50, Some(1.0));
        let next = tally(&filter, 2_000_000..3_000_000);
        assert_eq!(
            (next.counts.placed, next.counts.delivered, next.counts.failed),
            (0, 0, 1),
            "each of them counts once"
        );
        let risks = next.risks(&[]);
        assert_eq!(risks.orders[0].reference.as_deref(), Some("A-1042"));
        let named: Vec<_> = risks.orders.iter().map(|order| (order.status.name(), order.late)).collect();
        assert_eq!((risks.at_risk, named), (2, vec![("failed", false), ("pending", true)]));
        assert_eq!(tally(&filter, 900_000..1_500_000).risks(&[]).at_risk, 0);
        let nothing = Tally::new(&Spec::default(), &filter, millis(0..1), false).performance(&[]);
        assert_eq!(nothing.minutes_to_the_customer.p50, None);
    }

    #[test]
    fn the_same_orders_are_late_in_the_json_and_the_csv_of_risks() {
        let filter = Filter::default();
        let mut tally = Tally::new(&Spec::default(), &filter, millis(900_000..3_000_000), false);
        tally.list_orders(&[ReportType::Risk], &Presentation::plain());
        orders().iter().for_each(|order| tally.add(order));
        let in_json = Vec::from_iter(tally.risks(&[]).orders.iter().map(|order| order.late.to_string()));
        let csv = String::from_utf8(tally.take_table(ReportType::Risk).unwrap()).unwrap();
        let in_csv = Vec::from_iter(csv.lines().filter_map(|line| line.split(',').nth(10)));
        assert_eq!(in_csv, ["late", "true", "false", "true"]);
        assert_eq!(in_json, in_csv[1..]);
    }

    #[test]
    fn objectives_are_judged_as_of_the_end_of_the_period() {
        let filter = Filter::default();
        let spec = Spec { min_events: 1, ..Spec::default() };
        let judged = |end: i64| {
            let mut tally = Tally::new(&spec, &filter, millis(900_000..end), false);
            orders().iter().for_each(|order| tally.add(order));
            tally.missed_objectives()
        };
        assert!(judged(1_030_000).is_empty(), "nothing is late yet");
        let missed = judged(1_200_000);
        assert_eq!(missed.len(), 2, "assigned after 60 s, delivered after 300 s: {missed:?}");
        assert_eq!((missed[1].orders, missed[1].good_percent), (4, Some(0.0)));
    }

    #[test]
    fn a_condition_that_fails_or_takes_too_long_makes_the_report_incomplete() {
        let filter = |when: &str| filter(json!({ "when": when }));
        let failing = filter("data.reference - 1 > 0");
        let failed = tally(&failing, 0..9_000_000);
        assert!(!failed.performance(&[]).complete);
        assert!(failed.diagnostics().warnings()[0].contains("cannot be evaluated"));

        let light = filter("data.weight < 5");
        let mut slow = Tally::new(&Spec::default(), &light, millis(0..9_000_000), false);
        slow.time_left = Duration::from_nanos(1);
        orders().iter().for_each(|order| slow.add(order));
        assert_eq!((slow.counts.placed, slow.is_complete()), (1, false));
        assert!(slow.diagnostics().warnings()[0].contains("not counted"));
    }

    #[test]
    fn steps_are_collected_and_filters_choose() {
        let count = |filters: Value| tally(&filter(filters), 900_000..2_000_000).take_steps().count;
        assert_eq!(count(json!({})), 7);
        assert_eq!(count(json!({ "events": ["delivery_completed"] })), 2);
        assert_eq!(count(json!({ "when": "data.weight > 5" })), 0);
        assert_eq!(count(json!({ "when": "type == 'delivery_pending' and data.status == 'failed'" })), 1);
        let light = filter(json!({ "when": "data.weight < 5 and data.status == 'delivered'" }));
        assert_eq!(tally(&light, 0..9_000_000).performance(&[]).orders.placed, 2);
    }
}
