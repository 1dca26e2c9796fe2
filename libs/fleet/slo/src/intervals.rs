//! Requests, errors and percentiles per interval and for the whole run, compared with simple thresholds. This is the
//! output of `tests/slo_watch.sh`.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use text::time;

use crate::histogram::{Histogram, Sparse};
use crate::line::{Line, Request, TOO_MANY_REQUESTS, Tenths, is_damaged};
use crate::log::{Log, Unreadable};
use crate::spec::{Objective, Of};
use crate::statuses::{Basis, selects};

/// Maximum number of past intervals that stay open for lines out of order, as those of several files or containers are.
const OPEN_INTERVALS_MAX: usize = 1_024;
/// Maximum number of empty rows for one gap in a log.
const EMPTY_ROWS_MAX: usize = 60;

/// A filter for requests: it returns true for the paths that count.
pub type PathFilter = Box<dyn Fn(&[u8]) -> bool>;

/// Limits for the whole run.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Thresholds {
    /// Errors, percent.
    pub max_error_percent: f64,
    /// 95th percentile, milliseconds.
    pub max_p95_ms: f64,
    /// 99th percentile, milliseconds.
    pub max_p99_ms: f64,
    /// The minimum number of requests for a valid result.
    pub min_requests: f64,
}

impl Thresholds {
    /// Sets the threshold for an objective about all requests. Returns false if no threshold can express it.
    pub(crate) fn adopt(&mut self, objective: &Objective) -> bool {
        if objective.of != Of::Requests || objective.method.is_some() || objective.path.is_some() {
            return false;
        }
        match (objective.max_ms, objective.allowed_ppm()) {
            (None, allowed_ppm) => self.max_error_percent = allowed_ppm as f64 / 10_000.0,
            (Some(max_ms), 50_000) => self.max_p95_ms = max_ms,
            (Some(max_ms), 10_000) => self.max_p99_ms = max_ms,
            _ => return false,
        }
        true
    }

    /// Like [`Self::adopt`], but keeps thresholds that are stricter. An error is bad for every objective, so one about
    /// latency limits errors too.
    pub fn tighten(&mut self, objective: &Objective) -> bool {
        let before = *self;
        if !self.adopt(objective) {
            return false;
        }
        self.max_error_percent = before.max_error_percent.min(as_number(objective.allowed_ppm()) / 10_000.0);
        self.max_p95_ms = before.max_p95_ms.min(self.max_p95_ms);
        self.max_p99_ms = before.max_p99_ms.min(self.max_p99_ms);
        true
    }
}

/// The statistics of one interval or of the whole run. The text is a row below [`Intervals::header`].
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Row {
    /// When the interval ended, or `total`.
    pub time: String,
    /// How many requests there were.
    pub requests: u64,
    /// Responses with status 500 or above, and clients that disconnected before the response (499).
    pub errors: u64,
    /// Their share in percent. 0 without requests.
    pub error_percent: f64,
    /// Requests rejected by the rate limit (429), which are not errors.
    pub limited: u64,
    /// The median in milliseconds. `None` without requests.
    pub p50_ms: Option<f64>,
    /// 95th percentile, milliseconds.
    pub p95_ms: Option<f64>,
    /// 99th percentile, milliseconds.
    pub p99_ms: Option<f64>,
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [p50, p95, p99] = [self.p50_ms, self.p95_ms, self.p99_ms].map(|ms| ms.unwrap_or(0.0));
        write!(
            f,
            "{:<9} {:>8} {:>8} {:>7.2} {:>8} {p50:>9.1} {p95:>9.1} {p99:>9.1}",
            self.time, self.requests, self.errors, self.error_percent, self.limited
        )
    }
}

/// The statistics of one interval, or of the whole run.
#[derive(Debug, Default)]
struct Stats<L = Histogram> {
    count: u64,
    errors: u64,
    limited: u64,
    latencies: L,
}

/// The *past*: requests that are grouped by the time in their line, and not by their arrival.
#[derive(Debug, Default)]
struct PastIntervals {
    /// Only requests before this time, in Unix milliseconds.
    before_ms: u64,
    interval_ms: u64,
    /// Intervals by their number since 1970.
    open: BTreeMap<u64, Stats<Sparse>>,
    last_closed: Option<u64>,
    /// The rows of closed intervals, until the caller takes them.
    rows: Vec<Row>,
    /// Whether a request was added since the last call of [`Intervals::tick_all`].
    has_grown: bool,
}

impl PastIntervals {
    fn add(&mut self, request: &Request<'_>, at_ms: u64) {
        let number = at_ms / self.interval_ms;
        if self.last_closed.is_some_and(|last| number <= last) && !self.open.contains_key(&number) {
            // The log begins again at an earlier time, and so do the rows.
            self.close(0);
            self.last_closed = None;
        }
        self.open.entry(number).or_default().add(request, Sparse::add);
        self.has_grown = true;
        self.close(OPEN_INTERVALS_MAX);
    }

    /// Turns all but the newest `keep` intervals into rows.
    fn close(&mut self, keep: usize) {
        while self.open.len() > keep
            && let Some((number, stats)) = self.open.pop_first()
        {
            let name = |number: u64| {
                let end = time::show((number + 1).saturating_mul(self.interval_ms));
                end.rsplit('T').next().unwrap_or_default().to_owned()
            };
            let gap = self.last_closed.map_or(number, |last| last + 1)..number;
            let mut dense = Stats::<Histogram>::default();
            self.rows.extend(gap.take(EMPTY_ROWS_MAX).map(|number| dense.row(&name(number))));
            (dense.count, dense.errors, dense.limited) = (stats.count, stats.errors, stats.limited);
            dense.latencies.merge(&stats.latencies);
            self.rows.push(dense.row(&name(number)));
            self.last_closed = Some(number);
        }
    }
}

/// Collects request statistics per interval.
#[derive(Default)]
pub struct Intervals {
    filter: Option<PathFilter>,
    log: Log,
    now: Stats,
    all: Stats,
    past: PastIntervals,
    basis: Basis,
    others: u64,
    /// Requests whose line cannot be read.
    damaged: u64,
    /// Requests whose line has no latency.
    without_latency: u64,
}

impl fmt::Debug for Intervals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Intervals").field("now", &self.now).field("all", &self.all).finish_non_exhaustive()
    }
}

impl Intervals {
    /// Nothing counted yet.
    #[must_use]
    pub fn new(filter: Option<PathFilter>) -> Self {
        Self { filter, ..Self::default() }
    }

    /// From now on, requests with a time before `before_ms` are grouped by that time. Their rows are named in UTC, and
    /// come from [`Self::past_rows`], [`Self::tick_all`] and [`Self::last_rows`].
    pub fn group_past(&mut self, before_ms: u64, interval_ms: u64) {
        self.past.before_ms = before_ms;
        self.past.interval_ms = interval_ms.max(1);
    }

    /// The line above the statistics.
    #[must_use]
    pub fn header() -> String {
        format!(
            "{:<9} {:>8} {:>8} {:>7} {:>8} {:>9} {:>9} {:>9}",
            "time", "requests", "errors", "error%", "limited", "p50 ms", "p95 ms", "p99 ms"
        )
    }

    /// Counts the lines of a piece of the log. An empty piece means that the log continues in another file.
    pub fn feed(&mut self, piece: &[u8]) {
        let mut log = std::mem::take(&mut self.log);
        log.push(piece, |line, text| self.line(line, text));
        self.log = log;
    }

    /// Counts the last line if it has no line feed.
    pub fn finish(&mut self) {
        let mut log = std::mem::take(&mut self.log);
        log.finish(|line, text| self.line(line, text));
        self.log = log;
    }

    /// Begins another file, after [`Self::finish`]. From now on, [`Self::unreadable`] is about that file.
    pub fn begin_file(&mut self) {
        self.log = Log::default();
    }

    /// Why no line could be read so far, if that is the case.
    #[must_use]
    pub fn unreadable(&self) -> Option<Unreadable> {
        self.log.unreadable()
    }

    fn line(&mut self, line: Line<'_>, text: &[u8]) {
        match line {
            Line::Request(request) => {
                let is_selected = selects(|path| self.filter.as_ref().is_none_or(|accepts| accepts(path)), &request);
                self.basis.add(&request, is_selected);
                if !is_selected {
                    return;
                }
                match request.at_ms.filter(|at_ms| *at_ms < self.past.before_ms) {
                    Some(at_ms) => self.past.add(&request, at_ms),
                    None => self.now.add(&request, Histogram::add),
                }
                self.all.add(&request, Histogram::add);
                self.without_latency += u64::from(request.took.is_none() && request.status != TOO_MANY_REQUESTS);
            }
            Line::Stream => self.others += 1,
            // Lines of other programs, and lb's own messages, are ignored. A line that looks like a request but cannot
            // be read is counted.
            Line::Other if is_damaged(text) => {
                self.others += 1;
                self.damaged += 1;
            }
            Line::Other => {}
        }
    }

    /// Ends an interval and returns its statistics.
    pub(crate) fn tick(&mut self, name: &str) -> Row {
        std::mem::take(&mut self.now).row(name)
    }

    /// Takes the rows of the past intervals that are complete.
    pub fn past_rows(&mut self) -> Vec<Row> {
        std::mem::take(&mut self.past.rows)
    }

    /// Like [`Self::tick`], after the rows of the past. While only the past is being read, the present has no row.
    pub fn tick_all(&mut self, name: &str) -> Vec<Row> {
        let is_in_past = std::mem::take(&mut self.past.has_grown) && self.now.count == 0;
        self.past.close(usize::from(is_in_past));
        let mut rows = self.past_rows();
        rows.extend((!is_in_past).then(|| self.tick(name)));
        rows
    }

    /// Takes the remaining rows of the past, at the end of the input.
    pub fn last_rows(&mut self) -> Vec<Row> {
        self.past.close(0);
        self.past_rows()
    }

    /// The statuses of the whole run, and the requests that did not count.
    #[must_use]
    pub fn basis(&self) -> &Basis {
        &self.basis
    }

    /// The statistics of the whole run.
    #[must_use]
    pub fn all(&self) -> Row {
        self.all.row("total")
    }

    /// Lines that look like requests but are not counted: event streams and other formats.
    #[must_use]
    pub fn others(&self) -> u64 {
        self.others
    }

    /// The statistics of the whole run and the number of skipped lines, as text.
    #[must_use]
    pub fn total(&self) -> String {
        let mut text = self.all().to_string();
        if self.others > 0 {
            text.push_str(&format!("\n{} lines were skipped (event streams, other formats)", self.others));
        }
        text
    }

    /// The thresholds that were missed or cannot be shown to hold, each as a sentence. A threshold holds only if it would in the worst
    /// case: each unknown latency too long, and each damaged line an error.
    #[must_use]
    pub fn misses(&self, thresholds: &Thresholds) -> Vec<String> {
        let Stats { count, errors, limited, .. } = self.all;
        let (damaged, without_latency) = (self.damaged, self.without_latency);
        let mut missed = Vec::new();
        let min_requests = thresholds.min_requests.max(1.0);
        if as_number(count) < min_requests {
            missed.push(format!("{count} requests seen, expected at least {min_requests}"));
        } else if as_number(count - limited) < min_requests {
            missed.push(format!(
                "{limited} of {count} requests were refused by the rate limit, expected at least {min_requests} others"
            ));
        }
        let (percent, allowed) = (self.all.error_percent(), thresholds.max_error_percent);
        // Rate-limited requests had no chance to fail, so they must not dilute the errors.
        let admitted = count - limited;
        if percent > allowed {
            missed.push(format!("{percent:.2}% errors, allowed {allowed}%"));
        } else if admitted > 0 && 100.0 * as_number(errors) / as_number(admitted) > allowed {
            missed.push(format!(
                "{errors} errors in the {admitted} requests that were not rate-limited, allowed {allowed}%"
            ));
        } else if damaged > 0 && 100.0 * as_number(errors + damaged) / as_number(admitted + damaged) > allowed {
            missed.push(format!("the share of errors is unknown: {damaged} lines of requests are damaged"));
        }
        let mut worst = self.all.latencies.clone();
        (0..damaged + without_latency).for_each(|_| worst.add(Tenths::MAX));
        for (name, percent, allowed) in [("p95", 95, thresholds.max_p95_ms), ("p99", 99, thresholds.max_p99_ms)] {
            let over = |latencies: &Histogram| latencies.percentile_ms(percent).filter(|ms| *ms > allowed);
            match (over(&self.all.latencies), over(&worst)) {
                (Some(found), _) => missed.push(format!("{name} {found:.1} ms, allowed {allowed} ms")),
                (None, Some(_)) if without_latency > 0 => missed.push(format!(
                    "{name} is unknown: {without_latency} of {count} requests have no latency; \
                     expected ACCESS_LOG=text or json, or --max-{name}-ms off"
                )),
                (None, Some(_)) => missed.push(format!("{name} is unknown: {damaged} lines of requests are damaged")),
                (None, None) => {}
            }
        }
        missed
    }
}

impl<L> Stats<L> {
    fn add(&mut self, request: &Request<'_>, add_latency: impl FnOnce(&mut L, Tenths)) {
        self.count += 1;
        self.errors += u64::from(request.has_failed());
        if request.status == TOO_MANY_REQUESTS {
            // lb rejects at once, so these latencies would hide slow responses.
            self.limited += 1;
        } else if let Some(took) = request.took {
            add_latency(&mut self.latencies, took);
        }
    }
}

impl Stats {
    fn error_percent(&self) -> f64 {
        if self.count == 0 { 0.0 } else { 100.0 * as_number(self.errors) / as_number(self.count) }
    }

    fn row(&self, time: &str) -> Row {
        let [p50_ms, p95_ms, p99_ms] = [50, 95, 99].map(|percent| self.latencies.percentile_ms(percent));
        Row {
            time: time.to_owned(),
            requests: self.count,
            errors: self.errors,
            error_percent: self.error_percent(),
            limited: self.limited,
            p50_ms,
            p95_ms,
            p99_ms,
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
fn as_number(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::{Intervals, Thresholds};

    const LIMITS: Thresholds =
        Thresholds { max_error_percent: 1.0, max_p95_ms: 300.0, max_p99_ms: 1_000.0, min_requests: 1.0 };

    #[test]
    fn the_row_format_is_stable() {
        let mut intervals = Intervals::new(None);
        for ms in 1..=100 {
            intervals.feed(format!("lb_1  | [access] GET /deliveries/x 200 {ms}.0ms\n").as_bytes());
        }
        intervals.feed(b"lb-1  | [access] GET /events 200 51234.1ms stream\nlb_1  | starting\n[access] what");
        assert_eq!(Intervals::header(), "time      requests   errors  error%  limited    p50 ms    p95 ms    p99 ms");
        let row = |name| format!("{name:<9}      100        0    0.00        0      50.0      95.0      99.0");
        assert_eq!(intervals.tick("12:00:00").to_string(), row("12:00:00"));
        let empty = intervals.tick("12:00:10");
        assert_eq!(
            serde_json::to_string(&empty).unwrap(),
            r#"{"time":"12:00:10","requests":0,"errors":0,"error_percent":0.0,"limited":0,"p50_ms":null,"p95_ms":null,"p99_ms":null}"#
        );
        assert_eq!(empty.to_string(), "12:00:10         0        0    0.00        0       0.0       0.0       0.0");
        intervals.finish();
        let total = format!("{}\n2 lines were skipped (event streams, other formats)", row("total"));
        assert_eq!(intervals.total(), total);
        let all = intervals.all();
        assert_eq!((all.requests, all.p95_ms, intervals.others()), (100, Some(95.0), 2));
        assert!(intervals.misses(&LIMITS).is_empty());
    }

    fn feed_at(intervals: &mut Intervals, sec: u64) {
        let time = text::time::show(sec * 1_000);
        intervals.feed(format!("lb-1  | {time} [access] GET /a 200 1.0ms\n").as_bytes());
    }

    #[test]
    fn past_intervals_come_first_and_gaps_are_bounded() {
        let mut intervals = Intervals::new(None);
        intervals.group_past(1_000_000_000, 10_000);
        feed_at(&mut intervals, 5);
        assert!(intervals.tick_all("now").is_empty(), "its interval may have more lines");
        for sec in [6, 900_000, 1_000_000] {
            feed_at(&mut intervals, sec);
        }
        let rows = intervals.tick_all("now");
        assert_eq!(rows.len(), 3 + super::EMPTY_ROWS_MAX);
        let filled = rows.iter().filter(|row| row.requests > 0);
        let filled: Vec<_> = filled.map(|row| (row.time.as_str(), row.requests)).collect();
        assert_eq!(filled, [("00:00:10Z", 2), ("10:00:10Z", 1), ("now", 1)]);
    }

    #[test]
    fn a_log_that_jumps_back_in_time_loses_no_request() {
        let mut intervals = Intervals::new(None);
        intervals.group_past(u64::MAX, 2_000);
        (100..2_200).chain(0..100).for_each(|sec| feed_at(&mut intervals, sec));
        let requests: Vec<_> = intervals.last_rows().iter().map(|row| row.requests).collect();
        assert_eq!(requests, [2; 1_100]);
    }

    #[test]
    fn the_strictest_objective_counts() {
        let spec = r#"{"objectives":[{"name":"a","of":"requests","max_ms":50,"target_percent":95},
            {"name":"b","of":"requests","max_ms":900,"target_percent":95}]}"#;
        let mut found = Thresholds { max_error_percent: 100.0, ..LIMITS };
        for objective in &crate::Spec::parse(spec).unwrap().objectives {
            assert!(found.tighten(objective));
        }
        assert_eq!(found, Thresholds { max_error_percent: 5.0, max_p95_ms: 50.0, ..LIMITS });
    }

    #[test]
    fn missed_thresholds_state_value_and_limit() {
        let mut intervals = Intervals::new(Some(Box::new(|path| path == b"/a")));
        assert_eq!(intervals.misses(&LIMITS), ["0 requests seen, expected at least 1"]);
        for (path, status, ms) in [("/a", 200, 400), ("/a", 503, 2_000), ("/a", 429, 1), ("/b", 500, 9_000)] {
            intervals.feed(format!("[access] GET {path} {status} {ms}.0ms\n").as_bytes());
        }
        assert_eq!(
            intervals.misses(&LIMITS),
            ["33.33% errors, allowed 1%", "p95 2000.1 ms, allowed 300 ms", "p99 2000.1 ms, allowed 1000 ms"]
        );
    }
}
