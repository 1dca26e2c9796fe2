//! The verdict on each service level objective, as JSON ([`Report`]) and as text ([`Report::table`]).

use std::fmt::Write as _;

use serde::Serialize;
use text::time;

use crate::spec::{Objective, Of, Spec, per_million};
use crate::statuses::Basis;
use crate::tracker::{Count, LineCounts, OpenOrders, Series, Tracker};

/// Whether an objective is met.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// It is met.
    Kept,
    /// Too few events to tell, or too many that were not seen.
    NotEnoughData,
    /// It is met, but the error budget is used up quickly or is nearly empty.
    AtRisk,
    /// It is not met: too few events were good.
    Broken,
}

impl Verdict {
    /// The program's exit code: 0 kept, 1 at risk, 2 broken, 3 not enough data.
    #[must_use]
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Self::Kept => 0,
            Self::AtRisk => 1,
            Self::Broken => 2,
            Self::NotEnoughData => 3,
        }
    }

    /// The text for people.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::Kept => "kept",
            Self::AtRisk => "at risk",
            Self::Broken => "broken",
            Self::NotEnoughData => "not enough data",
        }
    }

    fn of(spec: &Spec, objective: &Objective, counts: &Counts) -> Self {
        const MILLION: u128 = 1_000_000;
        let allowed = u128::from(objective.allowed_ppm());
        // All numbers are whole, so that each verdict changes at exactly one event.
        let spent = u128::from(counts.period.bad) * MILLION;
        let budget = u128::from(counts.period.events) * allowed;
        if counts.period.events < spec.min_events {
            return Self::NotEnoughData;
        }
        if spent > budget {
            return Self::Broken;
        }
        let is_nearly_spent = (budget - spent) * MILLION < budget * u128::from(per_million(spec.risk_budget_percent));
        let burns = |count: Count| {
            let limit = u128::from(per_million(spec.burn_limit)); // ten-thousandths
            count.bad > 0 && u128::from(count.bad) * MILLION * 10_000 >= limit * allowed * u128::from(count.events)
        };
        if is_nearly_spent || (burns(counts.long) && burns(counts.short)) {
            return Self::AtRisk;
        }
        // It is met only if the budget would also cover all requests with an unknown result.
        let unknown = u128::from(counts.unknown);
        if spent + unknown * MILLION > budget + unknown * allowed {
            return Self::NotEnoughData;
        }
        Self::Kept
    }
}

struct Counts {
    period: Count,
    long: Count,
    short: Count,
    unknown: u64,
}

/// The statistics of one objective, in percent and milliseconds. `null` means that there were no events.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Line {
    /// The objective.
    #[serde(flatten)]
    pub objective: Objective,
    /// Requests or orders that counted.
    pub events: u64,
    /// Of those, the good ones.
    pub good: u64,
    /// The median.
    pub p50_ms: Option<f64>,
    /// The 95th percentile.
    pub p95_ms: Option<f64>,
    /// The 99th percentile.
    pub p99_ms: Option<f64>,
    /// Share of good ones.
    pub good_percent: Option<f64>,
    /// The share of the error budget that is left. Below 0 if the objective is not met.
    pub budget_left_percent: Option<f64>,
    /// The burn rate in the long window: 1 uses exactly the allowed budget.
    pub burn_long: Option<f64>,
    /// The burn rate in the short window.
    pub burn_short: Option<f64>,
    /// Whether it is met.
    pub verdict: Verdict,
}

/// The complete report at one moment.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Report {
    /// The worst of all: broken, at risk, not enough data, kept.
    pub verdict: Verdict,
    /// The program's exit code for this verdict.
    pub exit_code: u8,
    /// The end of the windows of requests, in Unix seconds. `null` if no line has a time. Then every window contains
    /// the whole input.
    pub at: Option<u64>,
    /// The length of the period that counts, in seconds. `null` if everything that was read counts.
    pub window_sec: Option<u64>,
    /// The long window of the burn rate, seconds.
    pub long_sec: u64,
    /// The short one.
    pub short_sec: u64,
    /// Time of the first line, Unix seconds.
    pub from: Option<u64>,
    /// Time of the last line, Unix seconds.
    pub to: Option<u64>,
    /// Lines read.
    pub lines: LineCounts,
    /// The statuses in the window, and the input that did not count.
    #[serde(flatten)]
    pub basis: Basis,
    /// Why no line could be read, if that is the case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreadable: Option<String>,
    /// Gaps in the data, each as a sentence. With any of these, the verdict is not "kept".
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unseen: Vec<String>,
    /// Open orders, if orders were read.
    pub orders: Option<OpenOrders>,
    /// One line per objective.
    pub objectives: Vec<Line>,
}

impl Report {
    /// Creates the report at `now_ms` (Unix milliseconds), or at the time of the newest line.
    #[must_use]
    pub fn new(tracker: &Tracker, now_ms: Option<u64>) -> Self {
        let span = tracker.span_ms();
        let newest = span.map(|(_, to)| to);
        let at = now_ms.max(newest).map(|ms| ms / 1_000);
        let spec = tracker.spec();
        let mut objectives: Vec<Line> = tracker
            .series()
            .map(|(objective, series)| Line::new(spec, objective, series, tracker.now_of(objective, at)))
            .collect();
        let mut unseen = Vec::new();
        for ((objective, series), line) in tracker.series().zip(&mut objectives) {
            let unknown = series.unknown(tracker.now_of(objective, at));
            if unknown > 0 && line.verdict == Verdict::NotEnoughData {
                let name = &objective.name;
                unseen.push(format!("{unknown} requests of {name:?}: their lines are damaged or have no latency"));
            }
            if let Some(rejected) = tracker.too_many_rejected(series, tracker.now_of(objective, at)) {
                line.verdict = line.verdict.max(Verdict::NotEnoughData);
                unseen.push(format!("enough accepted requests: {rejected}"));
            }
        }
        // Objectives about the same requests have the same rejections.
        unseen.dedup();
        let verdict = objectives.iter().map(|line| line.verdict).max().unwrap_or(Verdict::NotEnoughData);
        Self {
            verdict,
            unseen,
            exit_code: verdict.exit_code(),
            at,
            window_sec: tracker.window_sec(),
            long_sec: spec.long_sec,
            short_sec: spec.short_sec,
            from: span.map(|(from, _)| from / 1_000),
            to: newest.map(|to| to / 1_000),
            lines: tracker.counts(),
            basis: tracker.basis(at.unwrap_or(0)),
            unreadable: tracker.unreadable().map(|reason| reason.to_string()),
            orders: tracker.open_orders().cloned(),
            objectives,
        }
    }

    /// Adds a gap in the data. This rules out the verdict "kept".
    pub fn add_unseen(&mut self, what: String) {
        self.unseen.push(what);
        self.verdict = self.verdict.max(Verdict::NotEnoughData);
        self.exit_code = self.verdict.exit_code();
    }

    /// The report as text: a line per objective, the input, the caller's `note`, and the verdict at the end.
    #[must_use]
    pub fn table(&self, note: Option<&str>) -> String {
        let burn = |sec: u64| format!("burn {}", span(sec));
        let mut text = format!(
            "{:<22} {:>8} {:>9} {:>9} {:>9} {:>9} {:>9} {:>8} {:>9} {:>9}  verdict\n",
            "objective",
            "target %",
            "events",
            "p50",
            "p95",
            "p99",
            "good %",
            "budget %",
            burn(self.long_sec),
            burn(self.short_sec)
        );
        for line in &self.objectives {
            line.write(&mut text);
        }
        self.write_sources(&mut text);
        if let Some(note) = note {
            let _ = write!(text, "\n{note}");
        }
        let _ = writeln!(text, "\nverdict: {}", self.verdict.text());
        text
    }

    /// Writing to a String cannot fail, so results are ignored here.
    fn write_sources(&self, text: &mut String) {
        let LineCounts { lines, requests, limited, streams, other } = self.lines;
        let _ = write!(
            text,
            "{lines} lines: {requests} requests ({limited} refused by a rate limit), {streams} event streams, {other} others"
        );
        if let (Some(from), Some(to)) = (self.from, self.to) {
            let _ = write!(text, "; from {} to {}", time::show(from * 1_000), time::show(to * 1_000));
        } else if requests > 0 {
            text.push_str("; they have no times, so every window is the whole input");
        }
        let _ = write!(text, "\n{}", self.basis.text());
        if let Some(reason) = &self.unreadable {
            let _ = write!(text, "\n{reason}");
        }
        if let Some(orders) = &self.orders {
            let _ = write!(text, "\n{} orders in flight", orders.open);
            for (status, count) in &orders.by_status {
                let _ = write!(text, ", {count} {status}");
            }
            if let (Some(sec), Some(id)) = (orders.oldest_sec, &orders.oldest_id) {
                let _ = write!(text, "; the oldest is {} old: {id}", duration(Some(sec * 1_000.0)));
            }
            if orders.truncated {
                text.push_str(" (there may be older ones that were not looked at)");
            }
        }
        for what in &self.unseen {
            let _ = write!(text, "\nnot seen: {what}");
        }
    }
}

impl Line {
    fn new(spec: &Spec, objective: &Objective, series: &Series, now_sec: u64) -> Self {
        let (period, took) = series.period(now_sec);
        let (long, short) = (series.last(now_sec, spec.long_sec), series.last(now_sec, spec.short_sec));
        let counts = Counts { period, long, short, unknown: series.unknown(now_sec) };
        Self {
            objective: objective.clone(),
            events: period.events,
            good: period.events - period.bad,
            p50_ms: took.percentile_ms(50),
            p95_ms: took.percentile_ms(95),
            p99_ms: took.percentile_ms(99),
            good_percent: share(period.events - period.bad, period.events).map(|share| share * 100.0),
            budget_left_percent: burn(objective, period).map(|burnt| (1.0 - burnt) * 100.0),
            burn_long: burn(objective, long),
            burn_short: burn(objective, short),
            verdict: Verdict::of(spec, objective, &counts),
        }
    }

    fn write(&self, text: &mut String) {
        let objective = &self.objective;
        let _ = writeln!(
            text,
            "{:<22} {:>8} {:>9} {:>9} {:>9} {:>9} {:>9} {:>8} {:>9} {:>9}  {}",
            objective.name,
            objective.target_percent,
            self.events,
            duration(self.p50_ms),
            duration(self.p95_ms),
            duration(self.p99_ms),
            // Rounded down, so that 100 means all.
            decimals(self.good_percent.map(|percent| (percent * 1_000.0).floor() / 1_000.0), 3),
            decimals(self.budget_left_percent, 1),
            decimals(self.burn_long, 2),
            decimals(self.burn_short, 2),
            self.verdict.text(),
        );
    }
}

/// The burn rate of `count`: 1 uses exactly the allowed budget.
fn burn(objective: &Objective, count: Count) -> Option<f64> {
    share(count.bad * 1_000_000, count.events * objective.allowed_ppm())
}

#[expect(clippy::cast_precision_loss, reason = "for display; verdicts are decided in whole numbers")]
fn share(part: u64, of: u64) -> Option<f64> {
    (of > 0).then(|| part as f64 / of as f64)
}

fn decimals(value: Option<f64>, digits: usize) -> String {
    value.map_or_else(|| "-".to_owned(), |value| format!("{value:.digits$}"))
}

/// Milliseconds in the unit that suits them.
fn duration(ms: Option<f64>) -> String {
    match ms {
        None => "-".to_owned(),
        Some(ms) if ms < 10_000.0 => format!("{ms:.1} ms"),
        Some(ms) if ms < 600_000.0 => format!("{:.1} s", ms / 1_000.0),
        Some(ms) => format!("{:.1} min", ms / 60_000.0),
    }
}

/// Seconds as a short word: `1h`, `5m`, `90s`.
fn span(sec: u64) -> String {
    match sec {
        _ if sec.is_multiple_of(3_600) => format!("{}h", sec / 3_600),
        _ if sec.is_multiple_of(60) => format!("{}m", sec / 60),
        _ => format!("{sec}s"),
    }
}

/// Whether any objective is about orders. Otherwise orders need not be read.
#[must_use]
pub fn asks_for_orders(spec: &Spec) -> bool {
    spec.objectives.iter().any(|objective| objective.of == Of::Orders)
}
