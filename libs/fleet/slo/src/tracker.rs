//! Counts events per objective: over everything (or the last `--window`), and in the two windows of the burn rate.

use std::collections::BTreeMap;

use crate::event::Event;
use crate::histogram::{Histogram, Sparse};
use crate::line::{Line, Request, TOO_MANY_REQUESTS, is_damaged, is_rejection};
use crate::log::{Log, Unreadable};
use crate::orders::{Order, evaluate, unix_ms};
use crate::spec::{Objective, Of, Spec};
use crate::statuses::{Basis, MAX_REJECTED_PERCENT, selects, too_many_rejected};
use crate::window::{Slots, Windowed, layout};

/// The number of lines by kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct LineCounts {
    /// All.
    pub lines: u64,
    /// Completed requests.
    pub requests: u64,
    /// Requests rejected by a rate limit (429), which are neither good nor bad.
    pub limited: u64,
    /// Event streams that ended.
    pub streams: u64,
    /// Other lines.
    pub other: u64,
}

/// A number of events, and how many of them were bad.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Count {
    /// All.
    pub events: u64,
    /// Those that were not good.
    pub bad: u64,
}

/// Counts everything that the objectives need.
#[derive(Debug)]
pub struct Tracker {
    spec: Spec,
    window_sec: Option<u64>,
    matchers: Vec<Matcher>,
    series: Vec<Series>,
    log: Log,
    counts: LineCounts,
    basis: Windowed<Basis>,
    /// Requests whose line has no time.
    untimed: u64,
    max_rejected_percent: f64,
    /// Oldest and newest time of a line, Unix milliseconds.
    span_ms: Option<(u64, u64)>,
    /// The open orders, if orders were read.
    orders: Option<OpenOrders>,
    /// When they were read, by the gateway's clock, in Unix seconds.
    orders_at_sec: u64,
}

/// Orders that have not ended.
#[derive(Debug, Clone, Default, PartialEq, serde::Serialize)]
pub struct OpenOrders {
    /// By status.
    pub by_status: BTreeMap<String, u64>,
    /// All of them.
    pub open: u64,
    /// Age of the oldest, seconds.
    pub oldest_sec: Option<f64>,
    /// Its id.
    pub oldest_id: Option<String>,
    /// Whether there may be older open orders that were not read.
    pub truncated: bool,
}

impl Tracker {
    /// Creates an empty tracker. With `window_sec`, only that much of the past counts, otherwise everything.
    #[must_use]
    pub fn new(spec: Spec, window_sec: Option<u64>) -> Self {
        let matchers = spec.objectives.iter().map(Matcher::new).collect();
        let series = spec.objectives.iter().map(|_| Series::new(&spec, window_sec)).collect();
        Self {
            spec,
            window_sec,
            matchers,
            series,
            log: Log::default(),
            counts: LineCounts::default(),
            basis: Windowed::new(window_sec),
            untimed: 0,
            max_rejected_percent: MAX_REJECTED_PERCENT,
            span_ms: None,
            orders: None,
            orders_at_sec: 0,
        }
    }

    /// Sets the largest share of rejected requests (4xx) with which an objective can be kept.
    #[must_use]
    pub fn with_max_rejected_percent(mut self, percent: f64) -> Self {
        self.max_rejected_percent = percent;
        self
    }

    /// The objectives.
    #[must_use]
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// Counts the lines of a piece of the log. Requests without a time get `arrived_ms`, if it is given. An empty piece
    /// means that the log continues in another file.
    pub fn feed(&mut self, piece: &[u8], arrived_ms: Option<u64>) {
        let mut log = std::mem::take(&mut self.log);
        log.push(piece, |line, text| self.line(line, text, arrived_ms));
        self.log = log;
    }

    /// Counts the last line if it has no line feed.
    pub fn finish(&mut self, arrived_ms: Option<u64>) {
        let mut log = std::mem::take(&mut self.log);
        log.finish(|line, text| self.line(line, text, arrived_ms));
        self.log = log;
    }

    /// Why no line could be read so far, if that is the case.
    #[must_use]
    pub fn unreadable(&self) -> Option<Unreadable> {
        self.log.unreadable()
    }

    fn line(&mut self, line: Line<'_>, text: &[u8], arrived_ms: Option<u64>) {
        self.counts.lines += 1;
        match line {
            Line::Request(request) => {
                self.untimed += u64::from(request.at_ms.is_none());
                let at_ms = request.at_ms.or(arrived_ms);
                self.request(&Request { at_ms, ..request });
            }
            Line::Stream => self.counts.streams += 1,
            Line::Other => {
                self.counts.other += 1;
                if is_damaged(text) {
                    // It is about as old as the line before it, and may belong to any objective about requests.
                    let at_ms = self.span_ms.map(|(_, newest)| newest).or(arrived_ms);
                    for (matcher, series) in self.matchers.iter().zip(&mut self.series) {
                        if matcher.is_of_requests {
                            series.add_unknown(at_ms);
                        }
                    }
                }
            }
        }
    }

    fn request(&mut self, request: &Request<'_>) {
        self.counts.requests += 1;
        if let Some(at_ms) = request.at_ms {
            let (from, to) = self.span_ms.unwrap_or((at_ms, at_ms));
            self.span_ms = Some((from.min(at_ms), to.max(at_ms)));
        }
        let is_limited = request.status == TOO_MANY_REQUESTS;
        self.counts.limited += u64::from(is_limited);
        let mut is_selected = false;
        for (matcher, series) in self.matchers.iter().zip(&mut self.series) {
            if !matcher.matches(request) {
                continue;
            }
            is_selected = true;
            series.rejected.update(request.at_ms, |count| count.add(!is_rejection(request.status)));
            if is_limited {
                continue;
            }
            match matcher.evaluate(request) {
                Some(good) => series.add(Event { at_ms: request.at_ms, took: request.took, good }),
                None => series.add_unknown(request.at_ms),
            }
        }
        self.basis.update(request.at_ms, |basis| basis.add(request, is_selected));
    }

    /// Replaces the counted orders. Because orders change, the caller passes all relevant ones each time. `truncated`:
    /// there may be older ones.
    pub fn set_orders(&mut self, orders: &[Order], now_sec: f64, truncated: bool) {
        for (objective, series) in self.spec.objectives.iter().zip(&mut self.series) {
            if objective.of == Of::Orders {
                *series = Series::new(&self.spec, self.window_sec);
            }
        }
        self.add_orders(orders, now_sec);
        self.orders = Some(OpenOrders::of(orders, now_sec, truncated));
    }

    /// Counts more orders, for callers that do not hold all of them at once. Which ones are open is not counted.
    pub fn add_orders(&mut self, orders: &[Order], now_sec: f64) {
        for (objective, series) in self.spec.objectives.iter().zip(&mut self.series) {
            if objective.of == Of::Orders {
                let events = orders.iter().filter_map(|order| evaluate(objective, order, now_sec));
                events.for_each(|event| series.add(event));
            }
        }
        self.orders_at_sec = unix_ms(now_sec).unwrap_or(0) / 1_000;
        self.orders.get_or_insert_default();
    }

    /// Lines so far.
    #[must_use]
    pub fn counts(&self) -> LineCounts {
        self.counts
    }

    /// Oldest and newest time of a line, Unix milliseconds.
    #[must_use]
    pub fn span_ms(&self) -> Option<(u64, u64)> {
        self.span_ms
    }

    /// The number of requests whose line has no time.
    #[must_use]
    pub fn untimed(&self) -> u64 {
        self.untimed
    }

    /// The basis of the verdicts at `now_sec`.
    pub(crate) fn basis(&self, now_sec: u64) -> Basis {
        let mut basis = Basis::default();
        self.basis.parts(now_sec).for_each(|part| basis.merge(part));
        let in_window = basis.statuses.count(|_| true) + basis.ignored.probes + basis.ignored.unselected;
        basis.ignored.before_window = self.counts.requests - in_window;
        basis.ignored.order_objectives = (self.series.len() - self.series().count()) as u64;
        basis
    }

    /// Describes an objective's rejected requests at `now_sec`, if they are too many for a success.
    pub(crate) fn too_many_rejected(&self, series: &Series, now_sec: u64) -> Option<String> {
        let count = series.rejected.parts(now_sec).fold(Count::default(), |sum, part| sum.plus(*part));
        too_many_rejected(count.bad, count.events, self.max_rejected_percent)
    }

    /// Open orders, if orders were read.
    #[must_use]
    pub(crate) fn open_orders(&self) -> Option<&OpenOrders> {
        self.orders.as_ref()
    }

    /// The length of the window, if only that much of the past counts.
    #[must_use]
    pub(crate) fn window_sec(&self) -> Option<u64> {
        self.window_sec
    }

    /// The time at which an objective's windows end: `now_sec` for requests. For orders it is the time when they were read, because an old
    /// log may be read together with current orders.
    pub(crate) fn now_of(&self, objective: &Objective, now_sec: Option<u64>) -> u64 {
        match objective.of {
            Of::Requests => now_sec.unwrap_or(0),
            Of::Orders => self.orders_at_sec,
        }
    }

    /// All objectives with their counts. Those about orders are included only if orders were read.
    pub(crate) fn series(&self) -> impl Iterator<Item = (&Objective, &Series)> {
        let has_orders = self.orders.is_some();
        let all = self.spec.objectives.iter().zip(&self.series);
        all.filter(move |(objective, _)| objective.of == Of::Requests || has_orders)
    }
}

impl OpenOrders {
    fn of(orders: &[Order], now_sec: f64, truncated: bool) -> Self {
        let mut found = Self { truncated, ..Self::default() };
        let mut oldest: Option<&Order> = None;
        for order in orders.iter().filter(|order| order.is_open()) {
            found.open += 1;
            *found.by_status.entry(order.status.clone()).or_default() += 1;
            if order.is_waiting_or_flying(now_sec) && oldest.is_none_or(|oldest| order.due_at() < oldest.due_at()) {
                oldest = Some(order);
            }
        }
        found.oldest_sec = oldest.map(|order| (now_sec - order.due_at()).max(0.0));
        found.oldest_id = oldest.map(|order| order.id.clone());
        found
    }
}

/// Decides which requests an objective is about, and which of them are good.
#[derive(Debug)]
struct Matcher {
    is_of_requests: bool,
    method: Option<Vec<u8>>,
    path: Option<PathRule>,
    max: Option<f64>,
}

#[derive(Debug)]
enum PathRule {
    Is(Vec<u8>),
    BeginsWith(Vec<u8>),
}

impl Matcher {
    fn new(objective: &Objective) -> Self {
        let rule = |path: &String| match path.strip_suffix('*') {
            Some(start) => PathRule::BeginsWith(start.into()),
            None => PathRule::Is(path.as_bytes().into()),
        };
        Self {
            is_of_requests: objective.of == Of::Requests,
            method: objective.method.as_ref().map(|method| method.as_bytes().into()),
            path: objective.path.as_ref().map(rule),
            max: objective.max_ms.map(|ms| ms * 10.0),
        }
    }

    fn matches(&self, request: &Request<'_>) -> bool {
        let accepts = |found: &[u8]| match &self.path {
            None => true,
            Some(PathRule::Is(path)) => found == path,
            Some(PathRule::BeginsWith(start)) => found.starts_with(start),
        };
        let is_method = self.method.as_ref().is_none_or(|method| request.method.eq_ignore_ascii_case(method));
        self.is_of_requests && is_method && selects(accepts, request)
    }

    /// Whether the request is good. `None` if the line does not say enough.
    fn evaluate(&self, request: &Request<'_>) -> Option<bool> {
        let in_time = match (self.max, request.took) {
            (None, _) => true,
            (Some(max), Some(took)) => f64::from(took) <= max,
            (Some(_), None) => return None,
        };
        Some(in_time && !request.has_failed())
    }
}

/// The counts of one objective.
#[derive(Debug)]
pub(crate) struct Series {
    /// All events, or with a window only those without a time.
    whole: (Count, Histogram),
    /// Events without a time.
    untimed: Count,
    /// Requests with an unknown result.
    unknown: Windowed<u64>,
    /// All its requests, including rate-limited ones. Here the bad ones are those that were rejected.
    rejected: Windowed<Count>,
    /// The window, if there is one.
    window: Option<Window>,
    /// Per second, for the burn rate.
    seconds: Slots<Count>,
}

#[derive(Debug)]
struct Window {
    slot_sec: u64,
    len: u64,
    slots: Slots<(Count, Sparse)>,
}

impl Series {
    fn new(spec: &Spec, window_sec: Option<u64>) -> Self {
        let window = |sec: u64| {
            let (slot_sec, len) = layout(sec);
            Window { slot_sec, len, slots: Slots::new(usize::try_from(len).unwrap_or(usize::MAX)) }
        };
        Self {
            whole: Default::default(),
            untimed: Count::default(),
            unknown: Windowed::new(window_sec),
            rejected: Windowed::new(window_sec),
            window: window_sec.map(window),
            seconds: Slots::new(usize::try_from(spec.long_sec).unwrap_or(usize::MAX)),
        }
    }

    fn add(&mut self, event: Event) {
        let at_sec = event.at_ms.map(|ms| ms / 1_000);
        match at_sec {
            None => self.untimed.add(event.good),
            Some(at_sec) => self.seconds.at(at_sec).into_iter().for_each(|count| count.add(event.good)),
        }
        if let (Some(window), Some(at_sec)) = (&mut self.window, at_sec) {
            if let Some((count, sparse)) = window.slots.at(at_sec / window.slot_sec) {
                count.add(event.good);
                event.took.into_iter().for_each(|took| sparse.add(took));
            }
        } else {
            self.whole.0.add(event.good);
            event.took.into_iter().for_each(|took| self.whole.1.add(took));
        }
    }

    fn add_unknown(&mut self, at_ms: Option<u64>) {
        self.unknown.update(at_ms, |count| *count += 1);
    }

    /// The requests that would count at `now_sec`, but whose line is damaged or lacks the latency.
    pub(crate) fn unknown(&self, now_sec: u64) -> u64 {
        self.unknown.parts(now_sec).sum()
    }

    /// The events that count at `now_sec`, and their latencies.
    pub(crate) fn period(&self, now_sec: u64) -> (Count, std::borrow::Cow<'_, Histogram>) {
        let (mut count, mut all) = (self.whole.0, std::borrow::Cow::Borrowed(&self.whole.1));
        if let Some(window) = &self.window {
            for (slot, sparse) in window.slots.last(now_sec / window.slot_sec, window.len) {
                count = count.plus(*slot);
                all.to_mut().merge(sparse);
            }
        }
        (count, all)
    }

    /// The events of the last `sec` seconds. Events without a time count as if they had just happened.
    pub(crate) fn last(&self, now_sec: u64, sec: u64) -> Count {
        let timed = self.seconds.last(now_sec, sec).fold(Count::default(), |sum, slot| sum.plus(*slot));
        timed.plus(self.untimed)
    }
}

impl Count {
    fn add(&mut self, good: bool) {
        self.events += 1;
        self.bad += u64::from(!good);
    }

    fn plus(self, other: Self) -> Self {
        Self { events: self.events + other.events, bad: self.bad + other.bad }
    }
}
