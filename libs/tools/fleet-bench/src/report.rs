//! The results as a table and as JSON.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::Serialize;

use crate::args::Args;

/// The fleet keeps up if it starts this share of the orders of the window. The number that wait varies a little.
const STARTED_SHARE_MIN: f64 = 0.95;

/// The results of one window.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    pub(crate) args: Args,
    pub(crate) time_scale: f64,
    /// Length of the window, seconds.
    pub(crate) seconds: f64,
    pub(crate) ticks: Ticks,
    pub(crate) reports: Reports,
    pub(crate) drones: Drones,
    pub(crate) orders: Orders,
    /// Calls of the KV per tick of the whole fleet, by method and route.
    pub(crate) kv_calls_per_tick: BTreeMap<String, f64>,
    /// Drone records written per tick of the whole fleet.
    pub(crate) writes_per_tick: f64,
    /// The cores that each program used, by name. Several programs with one name are added up.
    pub(crate) cores: BTreeMap<String, f64>,
    /// Cores of RabbitMQ, and of this program.
    pub(crate) cores_of_others: BTreeMap<String, f64>,
    /// Rounds of the dispatchers.
    pub(crate) rounds: Rounds,
}

/// The ticks of all drone-sims.
#[derive(Debug, Serialize)]
pub(crate) struct Ticks {
    pub(crate) done: f64,
    /// Ticks left out because the one before took too long. Each counts as late by more than a tick.
    pub(crate) skipped: f64,
    pub(crate) failed: f64,
    /// How late they began, in seconds. Null if this percentile falls on ticks that were left out.
    pub(crate) late_p50_sec: f64,
    pub(crate) late_p99_sec: f64,
    /// Seconds they took.
    pub(crate) took_p50_sec: f64,
    pub(crate) took_p99_sec: f64,
}

/// The reports of all drones.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Reports {
    pub(crate) stored: f64,
    /// Stored more than a second, and more than three ticks, after they were due.
    pub(crate) late: f64,
    /// Given up in their tick.
    pub(crate) abandoned: f64,
    /// Seconds from due to stored.
    pub(crate) lag_p50_sec: f64,
    pub(crate) lag_p99_sec: f64,
}

impl Reports {
    fn are_on_time(&self) -> bool {
        self.stored > 0.0 && self.late + self.abandoned <= 0.0
    }

    fn figures(&self) -> String {
        format!(
            "{:.0} stored, {:.0} late, {:.0} abandoned; from due to stored p50 {}, p99 {}",
            self.stored,
            self.late,
            self.abandoned,
            ms(self.lag_p50_sec),
            ms(self.lag_p99_sec)
        )
    }
}

/// The average number of drones in each state.
#[derive(Debug, Serialize)]
pub(crate) struct Drones {
    /// Flying with an order.
    pub(crate) busy: f64,
    /// Flying to a charge point.
    pub(crate) to_charger: f64,
    pub(crate) charging: f64,
    pub(crate) idle: f64,
}

/// Orders in the window.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Orders {
    pub(crate) accepted: f64,
    /// Not accepted, for any reason.
    pub(crate) refused: f64,
    pub(crate) assigned: f64,
    /// Assigned for the first time.
    pub(crate) started: f64,
    pub(crate) delivered: f64,
    /// Waiting for a drone at the end.
    pub(crate) pending: f64,
    pub(crate) to_assign_p50_sec: f64,
    pub(crate) to_assign_p99_sec: f64,
}

impl Orders {
    /// Without this, a fleet that stays on the ground would have no late report.
    fn are_served(&self) -> bool {
        self.refused <= 0.0 && self.started > 0.0 && self.started >= self.accepted * STARTED_SHARE_MIN
    }
}

/// Rounds of the dispatchers.
#[derive(Debug, Serialize)]
pub(crate) struct Rounds {
    pub(crate) per_sec: f64,
    pub(crate) p50_sec: f64,
    pub(crate) p99_sec: f64,
    /// Rounds in which the greedy policy decided, because there was too much to optimize.
    pub(crate) fallbacks: f64,
}

impl Report {
    /// The table.
    pub(crate) fn table(&self) -> String {
        let (args, ticks, drones, orders) = (&self.args, &self.ticks, &self.drones, &self.orders);
        let mut text = String::new();
        let mut line = |what: &str, figures: String| {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{what:<12} {figures}");
        };
        line(
            "fleet",
            format!(
                "{} drones, {} drone-sims, {} orders/s, ticks of {} ms, flight {:.1} times as fast as the clock, {:.0} s measured  {}",
                args.drones,
                args.shards,
                args.rate,
                args.tick_sec * 1e3,
                self.time_scale,
                self.seconds,
                args.label
            ),
        );
        line("ticks", format!("{:.0} done, {:.0} skipped, {:.0} failed", ticks.done, ticks.skipped, ticks.failed));
        line("  late", format!("p50 {}, p99 {}", ms(ticks.late_p50_sec), ms(ticks.late_p99_sec)));
        line("  took", format!("p50 {}, p99 {}", ms(ticks.took_p50_sec), ms(ticks.took_p99_sec)));
        line("reports", self.reports.figures());
        line(
            "drones",
            format!(
                "in the air {:.0} ({:.0} with an order, {:.0} to a charge point), charging {:.0}, idle {:.0}",
                drones.busy + drones.to_charger,
                drones.busy,
                drones.to_charger,
                drones.charging,
                drones.idle
            ),
        );
        line(
            "orders",
            format!(
                "{:.0} accepted, {:.0} refused, {:.0} assigned ({:.0} for the first time), {:.0} delivered, {:.0} waiting in the end",
                orders.accepted, orders.refused, orders.assigned, orders.started, orders.delivered, orders.pending
            ),
        );
        line("  to assign", format!("p50 {}, p99 {}", ms(orders.to_assign_p50_sec), ms(orders.to_assign_p99_sec)));
        line(
            "rounds",
            format!(
                "{:.1} a second, p50 {}, p99 {}, {:.0} by greedy",
                self.rounds.per_sec,
                ms(self.rounds.p50_sec),
                ms(self.rounds.p99_sec),
                self.rounds.fallbacks
            ),
        );
        let calls: f64 = self.kv_calls_per_tick.values().sum();
        line("KV calls", format!("{calls:.1} per tick: {}", listed(&self.kv_calls_per_tick, 1)));
        line("written", format!("{:.0} drone records per tick", self.writes_per_tick));
        let cores: f64 = self.cores.values().sum();
        line("cores", format!("{cores:.2}: {}", listed(&self.cores, 2)));
        line("  beside", listed(&self.cores_of_others, 2));
        line("verdict", format!("{}, servers use {cores:.2} cores", self.verdict()));
        text
    }

    fn verdict(&self) -> String {
        let not = |holds| if holds { "" } else { "NOT " };
        format!(
            "ticks {}held (p99 lateness under one tick), reports {}on time, orders {}served",
            not(self.ticks.late_p99_sec < self.args.tick_sec),
            not(self.reports.are_on_time() && self.ticks.failed <= 0.0),
            not(self.orders.are_served()),
        )
    }
}

/// Lists figures, the largest first.
fn listed(figures: &BTreeMap<String, f64>, digits: usize) -> String {
    let mut figures: Vec<_> = figures.iter().collect();
    figures.sort_by(|a, b| b.1.total_cmp(a.1));
    let figures: Vec<_> = figures.iter().map(|(what, figure)| format!("{what} {figure:.digits$}")).collect();
    figures.join(", ")
}

fn ms(seconds: f64) -> String {
    if seconds.is_nan() {
        "none".to_owned()
    } else if seconds.is_infinite() {
        "beyond all bounds".to_owned()
    } else {
        format!("{:.0} ms", seconds * 1e3)
    }
}

#[cfg(test)]
mod tests {
    use super::{Orders, Reports};

    #[test]
    fn one_late_report_or_a_growing_backlog_fails() {
        let on_time =
            |(stored, late, abandoned)| Reports { stored, late, abandoned, ..Reports::default() }.are_on_time();
        let cases = [(1e5, 0.0, 0.0), (1e5, 1.0, 0.0), (1e5, 0.0, 1.0), (0.0, 0.0, 0.0)];
        assert_eq!(cases.map(on_time), [true, false, false, false]);
        let served =
            |(accepted, refused, started)| Orders { accepted, refused, started, ..Orders::default() }.are_served();
        let cases = [(100.0, 0.0, 98.0), (100.0, 0.0, 90.0), (99.0, 1.0, 99.0), (0.0, 0.0, 0.0)];
        assert_eq!(cases.map(served), [true, false, false, false]);
    }
}
