//! The order generator: sends synthetic orders to the load balancer, in a cycle of phases for demonstrations or as a
//! load test.
//!
//! - Orders are due by a schedule that does not wait for answers. Response times count from the moment an order was
//!   due, so a system that cannot keep up cannot hide it.
//! - Each order has its own `Idempotency-Key`. It is sent again, a limited number of times, if the answer asks for that
//!   or does not arrive.
//! - With `TOTAL`, the run ends after exactly that many accepted orders.
//! - A run fails at once if its first response shows that the URL is wrong, or with `TOTAL` that the key is.
//! - A real fleet rejects made-up orders. The run then idles, and tries one order every few seconds.
//! - It logs one line per phase and per kind of error, and a summary at the end. `LOG=debug` shows single orders.
//!
//! Modules:
//!
//! - [`config`](Config): settings. `plan`: what is due when, from `schedule` (the cycle) or `replay` (a file).
//!   `orders`: random orders, at `places` of the `city`.
//! - `deliver`: attempts and pauses. `time_limit`: the end of a run.
//!   `report`: counters. `figures`: percentiles. `progress`: the progress bar.
//! - `survey`: checks the stored orders at the end. `outcome`: the summary.

mod city;
mod config;
mod deliver;
mod figures;
mod orders;
mod outcome;
mod places;
mod plan;
mod progress;
mod replay;
mod report;
mod schedule;
mod survey;
mod time_limit;

use std::io::{ErrorKind, Write as _};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use domain::fleet_kind::DEMO_COMMAND;
use http_client::{Client, Options, StatusCode, Url};
use service::program::Program;
use service::secrets::hide_passwords;
use service::{Running, Shutdown};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::city::CityReader;
use crate::deliver::{OrderSender, Outcome, Rejection, SubmitResult};
use crate::figures::Times;
use crate::plan::Plan;
use crate::progress::Progress;
use crate::report::Errors;
use crate::schedule::{Phase, Step};
use crate::survey::{Ledger, Survey, content_of};
use crate::time_limit::{TimeLimit, until};

pub use config::Config;
pub use deliver::Pauses;
pub use figures::Percentiles;
pub use outcome::Report;
pub use report::Summary;
pub use survey::{Tracked, Verified};

/// How long an answer may take. This is longer than a gateway keeps trying (10 s). Repeating an order is safe, so it
/// may be shorter than the timeout of the load balancer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(12);

/// How long connecting may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// After the stop signal, how long orders under way may take to be answered.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// While the data are real, one order is tried this often, to notice when they are a demo again.
const IDLE_RETRY: Duration = Duration::from_secs(5);

/// An order may be sent late by a tenth of the run, within these bounds, before the rate counts as missed.
const LAG_TOLERATED: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(1));

/// Sends orders until `shutdown`, or until `TOTAL` are accepted.
///
/// # Errors
/// If a setting cannot be used. A system that does not answer is not an error: the failure is counted and the order is
/// sent again.
pub fn run(config: Config, shutdown: Shutdown) -> Running {
    Box::pin(async move {
        let summary = measure(&config, shutdown, Pauses::default()).await?.summary;
        tracing::info!("ended: {summary}");
        Ok(())
    })
}

/// Like [`run`]. Also prints the result to standard output if this is a load test or if it was asked for.
///
/// # Errors
/// Like [`run`], and if an order was lost or the result cannot be written.
pub async fn run_and_report(config: Config, shutdown: Shutdown) -> anyhow::Result<()> {
    let (report, surveyed) = send_and_survey(&config, shutdown, Pauses::default()).await?;
    tracing::info!("ended: {}", report.summary);
    let text = if config.json {
        format!("{}\n", report.to_json())
    } else if config.is_measured() || config.verify || config.track {
        report.table()
    } else {
        String::new()
    };
    // A closed pipe is ignored, because nobody reads the report then.
    if let Err(error) = std::io::stdout().write_all(text.as_bytes())
        && error.kind() != ErrorKind::BrokenPipe
    {
        bail!("the report cannot be written: {error}");
    }
    surveyed?;
    // The cycle may run for weeks. There, orders that were given up are part of the demonstration.
    let lost = if config.is_measured() { report.lost() } else { report.not_once() };
    if lost > 0 {
        bail!("{lost} orders were lost: they were never accepted, or do not exist exactly once");
    }
    Ok(())
}

/// Like [`run`], with given pauses, and returns the results.
///
/// # Errors
/// Like [`run`]. Also if orders are to be tracked or verified and the list of deliveries cannot be read.
pub async fn measure(config: &Config, shutdown: Shutdown, pauses: Pauses) -> anyhow::Result<Report> {
    let (report, surveyed) = send_and_survey(config, shutdown, pauses).await?;
    surveyed.map(|()| report)
}

/// The survey's error is separate, because the rest of the report still holds.
async fn send_and_survey(
    config: &Config,
    shutdown: Shutdown,
    pauses: Pauses,
) -> anyhow::Result<(Report, anyhow::Result<()>)> {
    config.validate()?;
    let mut plan = Plan::new(config)?;
    let begun = Instant::now();
    let options = Options {
        max_idle_connections: config.concurrency,
        ..Options::new(CONNECT_TIMEOUT, REQUEST_TIMEOUT).with_redirects()
    };
    let client = Client::of_same_cluster(&config.credentials()?, options).meant_for("gateway");
    // Dropping the set ends its task.
    let mut following = JoinSet::new();
    if config.replay.is_none() {
        let url = format!("{}/zones", config.lb_url.as_str().trim_end_matches('/'));
        let (mut reader, city) = CityReader::new(client.clone(), url);
        reader.begin(pauses, &shutdown).await;
        plan.follow(city);
        following.spawn(reader.follow());
    }
    let start = Instant::now();
    let sender = Arc::new(OrderSender {
        client,
        limit: TimeLimit::new(begun, start, config.duration_sec.map(Duration::from_secs_f64)),
        url: deliveries_url(&config.lb_url)?,
        pauses,
        errors: Errors::default(),
        shutdown,
    });
    let progress = Progress::new(config.is_measured() || plan.len().is_some(), plan.len());
    let mut run = Run {
        start,
        lag: Duration::ZERO,
        total: config.total,
        concurrency: config.concurrency,
        may_wait: config.is_measured(),
        keeps_ledger: config.track || config.verify,
        plan,
        sender,
        in_flight: JoinSet::new(),
        summary: Summary::default(),
        response: Times::new(),
        service: Times::new(),
        ledger: Ledger::default(),
        progress,
        wrong_setting: None,
        idle_until: None,
    };
    tracing::info!(url = %run.sender.url, total = config.total, seed = config.seed, "sending orders");
    run.follow().await;
    run.finish().await;
    if let Some(error) = run.wrong_setting.take() {
        run.progress.clear();
        return Err(error);
    }
    let took = run.start.elapsed();
    run.progress.clear();
    run.warn_of_missed_rate(took);
    let mut report = Report {
        summary: run.summary,
        response: run.response.percentiles(),
        service: run.service.percentiles(),
        took,
        tracked: None,
        verified: None,
    };
    let surveyed = run.survey(config, &mut report).await;
    run.progress.clear();
    if let unsent @ 1.. = run.plan.unsent() {
        tracing::warn!("REPLAY (--replay): the run ended before the file did; orders not sent: {unsent}");
    }
    Ok((report, surveyed))
}

fn deliveries_url(base: &Url) -> anyhow::Result<Url> {
    let text = format!("{}/deliveries", base.as_str().trim_end_matches('/'));
    Url::parse(&text).with_context(|| format!("LB_URL: got {base}"))
}

/// The state of a run. One task owns it, and each order is a separate task.
struct Run {
    start: Instant,
    /// The longest time that a due order has waited to be sent.
    lag: Duration,
    total: u64,
    concurrency: usize,
    /// What happens to an order while too many are under way: it waits, or it is skipped.
    may_wait: bool,
    /// Whether each order is recorded, to be checked at the end.
    keeps_ledger: bool,
    plan: Plan,
    sender: Arc<OrderSender>,
    in_flight: JoinSet<FinishedOrder>,
    summary: Summary,
    response: Times,
    service: Times,
    ledger: Ledger,
    progress: Progress,
    /// Why no order can ever be accepted.
    wrong_setting: Option<anyhow::Error>,
    /// While the data are real: when the next order is tried.
    idle_until: Option<Instant>,
}

/// An order that was accepted or given up.
struct FinishedOrder {
    delivered: SubmitResult,
    content: u64,
    /// Time since it was due.
    response: Duration,
    /// Time since its first attempt.
    service: Duration,
}

impl Run {
    /// Follows the plan until it ends, all orders are accepted, or the stop signal arrives.
    async fn follow(&mut self) {
        let (start, shutdown) = (self.start, self.sender.shutdown.clone());
        while !self.is_done() {
            let Some(step) = self.plan.step() else {
                return self.wait_for_all(start.checked_add(self.plan.end())).await;
            };
            let (Step::Begin { at, .. } | Step::Order { at }) = step;
            // A time beyond the clock's range never comes.
            let moment = start.checked_add(at);
            let (due, too_late) = (until(moment), until(self.sender.limit.sending));
            tokio::pin!(due, too_late);
            loop {
                let has_room = !self.may_wait || self.in_flight.len() < self.concurrency;
                tokio::select! {
                    biased;
                    () = shutdown.stopped() => return,
                    Some(done) = self.in_flight.join_next() => {
                        self.note(done);
                        if self.is_done() {
                            return;
                        }
                    }
                    () = &mut too_late => return self.skip_rest().await,
                    () = &mut due, if has_room => break,
                }
            }
            match step {
                Step::Begin { phase, .. } => self.begin(phase),
                Step::Order { .. } => self.send(moment.unwrap_or(start)),
            }
        }
    }

    /// Counts the orders for which no time is left, and waits for those under way.
    async fn skip_rest(&mut self) {
        self.wait_for_all(None).await;
        let (planned, summary) = (self.plan.len().unwrap_or_default(), &mut self.summary);
        summary.skipped += planned.saturating_sub(summary.sent() + summary.skipped);
    }

    fn warn_of_missed_rate(&self, took: Duration) {
        let (skipped, concurrency) = (self.summary.skipped, self.concurrency);
        if skipped > 0 {
            tracing::warn!(
                concurrency,
                "the rate was missed: {skipped} orders were not sent, as earlier ones had no response"
            );
        } else if self.lag > (took / 10).clamp(LAG_TOLERATED.0, LAG_TOLERATED.1) {
            tracing::warn!(concurrency, "the rate was missed: orders were sent up to {:.1?} late", self.lag);
        }
    }

    /// Called when nothing more is due. Orders under way may finish. A run with a given duration does not end before
    /// `end`.
    async fn wait_for_all(&mut self, end: Option<Instant>) {
        let shutdown = self.sender.shutdown.clone();
        let end = tokio::time::sleep_until(end.unwrap_or_else(Instant::now));
        tokio::pin!(end);
        while !self.in_flight.is_empty() || !(end.is_elapsed() || self.is_done()) {
            tokio::select! {
                biased;
                () = shutdown.stopped() => return,
                Some(done) = self.in_flight.join_next() => self.note(done),
                () = &mut end, if !end.is_elapsed() => {}
            }
        }
    }

    fn begin(&self, phase: Phase) {
        if phase.length_sec <= 0.0 {
            return;
        }
        let errors = self.sender.errors.take();
        let Phase { name, length_sec, rate_per_sec } = phase;
        let summary = self.summary;
        tracing::info!("{name} for {length_sec} s at {rate_per_sec} orders/s; so far {summary}{errors}");
    }

    fn send(&mut self, due: Instant) {
        if self.idle_until.is_some_and(|until| due < until) {
            return;
        }
        let under_way = u64::try_from(self.in_flight.len()).unwrap_or(u64::MAX);
        if self.total > 0 && self.summary.accepted + under_way >= self.total {
            // If the orders under way are accepted, the total is reached. Otherwise a later order replaces the failed
            // one.
            return;
        }
        if self.in_flight.len() >= self.concurrency {
            self.summary.skipped += 1;
            self.sender.errors.note("skipped", &format!("{} orders are under way", self.concurrency));
            return;
        }
        let Some((order, key)) = self.plan.order() else {
            return;
        };
        self.lag = self.lag.max(due.elapsed());
        let sender = Arc::clone(&self.sender);
        let is_last = self.summary.accepted + under_way + 1 == self.total;
        let next_wave = self.plan.next_wave().filter(|_| !is_last);
        let next_wave = next_wave.and_then(|at| self.start.checked_add(at));
        self.in_flight.spawn(async move {
            let sent = Instant::now();
            let delivered = sender.deliver(&order, &key, next_wave).await;
            FinishedOrder { delivered, content: content_of(&order), response: due.elapsed(), service: sent.elapsed() }
        });
    }

    fn is_done(&self) -> bool {
        self.wrong_setting.is_some() || (self.total > 0 && self.summary.accepted >= self.total)
    }

    /// The error for a rejection that is caused by a setting. After an accepted order, the settings are known to be right.
    fn wrong_setting_of(&self, Rejection { status, detail }: &Rejection) -> Option<anyhow::Error> {
        let expected = match *status {
            _ if self.summary.accepted > 0 => return None,
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => {
                "LB_URL (--lb-url) to name the load balancer, such as http://127.0.0.1:8080"
            }
            // The endless cycle outlasts a change of keys.
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN if self.total > 0 => {
                "an API_KEY (--api-key) that may place orders at this address"
            }
            _ => return None,
        };
        let url = hide_passwords(self.sender.url.as_str());
        Some(anyhow::anyhow!("POST {url}: got {status} ({detail:?}); expected {expected}"))
    }

    fn note(&mut self, done: Result<FinishedOrder, tokio::task::JoinError>) {
        let Ok(FinishedOrder { delivered, content, response, service }) = done else {
            // The order's task was aborted or panicked.
            self.summary.unfinished += 1;
            return;
        };
        if let (None, Some(rejection)) = (&self.wrong_setting, &delivered.rejection) {
            self.wrong_setting = self.wrong_setting_of(rejection);
        }
        let summary = &mut self.summary;
        summary.retries += delivered.retries;
        summary.limited += delivered.limited;
        match delivered.outcome {
            Outcome::Accepted => summary.accepted += 1,
            Outcome::Repeated => {
                summary.accepted += 1;
                summary.repeated += 1;
            }
            Outcome::Failed | Outcome::Unwanted => summary.failed += 1,
            Outcome::Unfinished => summary.unfinished += 1,
        }
        if matches!(delivered.outcome, Outcome::Accepted | Outcome::Repeated) {
            self.idle_until = None;
            self.response.record(response);
            self.service.record(service);
        }
        if delivered.outcome == Outcome::Unwanted && self.idle_until.replace(Instant::now() + IDLE_RETRY).is_none() {
            tracing::warn!(
                "the data belong to a real fleet, so no orders are made up; `{DEMO_COMMAND}` makes them a demo again"
            );
        }
        if self.keeps_ledger {
            match delivered.id {
                Some(id) => self.ledger.accepted(id, content, self.start.elapsed()),
                None => self.ledger.uncertain(content),
            }
        }
        self.progress.sent(&self.summary);
    }

    /// Checks the stored orders at the end, as far as the settings ask for it.
    async fn survey(&mut self, config: &Config, report: &mut Report) -> anyhow::Result<()> {
        let mut survey = Survey {
            client: &self.sender.client,
            url: &self.sender.url,
            pauses: self.sender.pauses,
            shutdown: &self.sender.shutdown,
            deadline: self.sender.limit.responses,
        };
        if config.verify {
            report.verified = Some(survey.verify(&self.ledger).await.context("VERIFY (--verify)")?);
        }
        if config.track {
            let deadline = Instant::now() + Duration::from_secs_f64(config.track_timeout_sec);
            survey.deadline = Some(deadline);
            let (progress, all) = (&mut self.progress, self.summary.accepted);
            let tracked = survey.track(&self.ledger, deadline, |open| progress.open(open, all)).await;
            report.tracked = Some(tracked.context("TRACK (--track)")?);
        }
        Ok(())
    }

    /// Waits for the orders under way. After the grace period the rest is abandoned.
    async fn finish(&mut self) {
        let deadline = Instant::now() + STOP_GRACE;
        while let Ok(Some(done)) = tokio::time::timeout_at(deadline, self.in_flight.join_next()).await {
            self.note(done);
        }
        self.in_flight.abort_all();
        while let Some(done) = self.in_flight.join_next().await {
            self.note(done);
        }
    }
}
