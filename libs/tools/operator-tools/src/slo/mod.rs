//! `dronedispatch slo`: checks service level objectives.

mod files;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Args as ClapArgs, ValueEnum};
use service::Shutdown;
use service::auth::ClientArgs;
use service::clock::{WallClock, system_clock};
use service::settings::{non_negative, positive_sec};
use slo::report::asks_for_orders;
use slo::spec::Of;
use slo::statuses::MAX_REJECTED_PERCENT;
use slo::{Report, Spec, Tracker};
use tokio::time::{MissedTickBehavior, interval};

use crate::connection::{Lookup, Target};
use crate::gateway::Gateway;
use crate::pieces::{Pieces, Source, is_ctrl_c, open};
use crate::ports::PortBase;
use crate::seconds::whole_sec;
use crate::{COULD_NOT_RUN, ended, run, screen};

/// A followed pipe begins with old lines. Those that arrive this much later than the first are taken to be new.
const BACKLOG_MS: u64 = 1_000;

/// Check the service level objectives against lb's access log
///
/// Reads all log formats, plain or gzipped, with or without the prefixes of `docker compose logs` and other collectors.
/// Exit codes: 0 kept, 1 at risk, 2 broken, 3 not enough data, 4 error.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The access log: a file, or - for standard input; by default the output of `docker compose logs lb`
    #[arg(value_name = "FILE")]
    pub file: Option<String>,

    /// Additional files, such as rotated logs; all count as one log, and --follow follows the newest
    #[arg(value_name = "MORE")]
    pub more: Vec<String>,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Follow the log as it grows, until Ctrl-C
    #[arg(long, short)]
    pub follow: bool,

    /// With --follow: seconds between two reports
    #[arg(long, default_value = "5", value_parser = positive_sec, value_name = "SEC")]
    pub interval: f64,

    /// Time window to evaluate, such as 90s, 15m, 6h or 7d; by default the whole log, and for orders the long burn-rate
    /// window
    #[arg(long, value_parser = window, value_name = "TIME")]
    pub window: Option<u64>,

    /// End of the window; by default the last request for a file, and now for Compose or a pipe
    #[arg(long, value_enum, value_name = "END", requires = "window", conflicts_with = "follow")]
    pub until: Option<WindowEnd>,

    /// Largest share of rejected requests (4xx, including 429) with which the result can be a success, percent
    #[arg(long, default_value_t = MAX_REJECTED_PERCENT, value_parser = non_negative, value_name = "N")]
    pub max_rejected_percent: f64,

    /// JSON file with the objectives; by default those of the gateway at --url, or else the built-in ones
    #[arg(long, value_name = "FILE")]
    pub slo: Option<PathBuf>,

    /// URL of lb or a gateway to read orders from; without it, order objectives are skipped
    #[arg(long, env = "LB_URL", value_name = "URL")]
    pub url: Option<String>,

    /// Print JSON: one object per report
    #[arg(long)]
    pub json: bool,

    /// Print the effective objectives as an SLO file, and exit
    #[arg(long)]
    pub print_slo: bool,
}

/// The end of `--window`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum WindowEnd {
    /// For the log of a running lb
    Now,
    /// For a saved log
    LastRequest,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| watch(args, shutdown)), COULD_NOT_RUN)
}

/// Reads the files, the newest last, counts and reports. Returns the exit code of the last report.
async fn watch(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let mut older = files::oldest_first(args.file.iter().chain(&args.more).cloned().collect());
    let args = &Args { file: older.pop(), ..args.clone() };
    let connect = |url| {
        let target = Target::choose(&Lookup::LB, Some(url), PortBase::DEFAULT)?;
        target.announce();
        target.client(&args.client.credentials()?)
    };
    let gateway = args.url.as_deref().map(connect).transpose()?;
    let (spec, is_spec_assumed) = objectives(args, gateway.as_ref()).await?;
    if args.print_slo {
        screen::print(&format!("{}\n", serde_json::to_string_pretty(&spec)?))?;
        return Ok(0);
    }
    if gateway.is_none() && asks_for_orders(&spec) && args.slo.is_some() {
        screen::complain("slo: the objectives about orders are not checked without --url");
    }
    let gateway = gateway.filter(|_| asks_for_orders(&spec));
    let source = Source::of(args.file.as_deref());
    let first_file_len = source.file_len();
    let pieces = open(&source, args.follow)?;
    let tracker = Tracker::new(spec, args.window).with_max_rejected_percent(args.max_rejected_percent);
    let mut watcher = Watcher {
        args,
        tracker,
        gateway,
        clock: system_clock(),
        is_spec_assumed,
        is_log_cut: false,
        first_file_len,
        unread: Vec::new(),
    };
    for name in &older {
        watcher.read_older(name, &shutdown).await?;
    }
    if args.follow { watcher.follow(pieces, shutdown).await } else { watcher.once(pieces, shutdown).await }
}

struct Watcher<'a> {
    args: &'a Args,
    tracker: Tracker,
    gateway: Option<Gateway>,
    clock: WallClock,
    /// The built-in objectives stand in for those of the gateway, which may differ.
    is_spec_assumed: bool,
    /// The log was not read to its end, or has broken off and not continued.
    is_log_cut: bool,
    /// The log's length at the start, if it is a regular file.
    first_file_len: Option<u64>,
    /// Files that have lines, but none of an access log.
    unread: Vec<String>,
}

impl Watcher<'_> {
    async fn read_older(&mut self, name: &str, shutdown: &Shutdown) -> anyhow::Result<()> {
        let pieces = open(&Source::of(Some(name)), false)?;
        self.read(Some(name), pieces, shutdown).await
    }

    /// Counts the lines of one file, or without a name those of Compose.
    async fn read(&mut self, name: Option<&str>, mut pieces: Pieces, shutdown: &Shutdown) -> anyhow::Result<()> {
        let (before, arrived_ms) = (self.tracker.counts(), self.args.follow.then(|| (self.clock)()));
        let shown = name.filter(|name| *name != "-").unwrap_or("the log");
        loop {
            tokio::select! {
                piece = pieces.recv() => match piece {
                    Some(piece) => self.tracker.feed(&piece.with_context(|| format!("{shown} cannot be read"))?, arrived_ms),
                    None => break,
                },
                () = shutdown.stopped() => {
                    // A pipe may have no other end.
                    self.is_log_cut |= name != Some("-");
                    break;
                }
            }
        }
        self.tracker.finish(arrived_ms);
        let after = self.tracker.counts();
        let lines = after.lines - before.lines;
        if lines > 0 && lines == after.other - before.other {
            self.unread.extend(name.map(str::to_owned));
        }
        Ok(())
    }

    /// Reads to the end.
    async fn once(mut self, pieces: Pieces, shutdown: Shutdown) -> anyhow::Result<u8> {
        self.read(self.args.file.as_deref(), pieces, &shutdown).await?;
        self.check_log()?;
        // Taken before the orders are read, which may take longer than the window.
        let now_ms = self.ends_now().then(|| (self.clock)());
        self.ask_for_orders().await?;
        let report = self.report_at(now_ms);
        // If nobody reads the pipe any more, nothing is lost: the exit code has the result too.
        screen::answer(&self.show(&report)?)?;
        Ok(report.exit_code)
    }

    /// Keeps reading and reports at intervals. Windows end at the current time.
    async fn follow(mut self, mut pieces: Pieces, shutdown: Shutdown) -> anyhow::Result<u8> {
        let mut ticks = interval(Duration::from_secs_f64(self.args.interval));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.tick().await; // the first comes at once
        loop {
            tokio::select! {
                piece = pieces.recv() => match piece {
                    Some(piece) => {
                        let piece = piece.context("the log cannot be read")?;
                        self.tracker.feed(&piece, Some((self.clock)()));
                        let has_broken_off = piece.is_empty() && self.args.file.is_none();
                        self.is_log_cut = has_broken_off && (self.is_log_cut || !is_ctrl_c(&shutdown).await);
                    }
                    None => {
                        // A followed pipe ends when lb does.
                        self.is_log_cut = self.is_log_cut || (self.first_file_len.is_none() && !is_ctrl_c(&shutdown).await);
                        break;
                    }
                },
                _ = ticks.tick() => {
                    let report = self.report().await;
                    if self.print(&report).is_err() {
                        break;
                    }
                }
                () = shutdown.stopped() => break,
            }
        }
        self.tracker.finish(Some((self.clock)()));
        self.check_log()?;
        let report = self.report().await;
        let _ = self.print(&report);
        Ok(report.exit_code)
    }

    /// Prints one of many reports: as one line of JSON for programs, or in place of the last one for people.
    fn print(&self, report: &Report) -> anyhow::Result<()> {
        let text = self.show(report)?;
        Ok(if self.args.json { screen::print(&text) } else { screen::redraw(&text) }?)
    }

    /// Fails if no line can be read, because the log is probably not lb's. A log from Compose is certainly lb's, and
    /// may simply have no request yet.
    fn check_log(&self) -> anyhow::Result<()> {
        // The reason quotes the first file that has lines.
        let name = self.unread.first().or(self.args.file.as_ref());
        match (name.map(String::as_str), self.tracker.unreadable()) {
            (Some("-"), Some(reason)) => bail!("standard input: {reason}"),
            (Some(file), Some(reason)) => bail!("{file}: {reason}"),
            _ => Ok(()),
        }
    }

    /// Creates the current report. If the gateway does not answer, the last known orders are shown.
    async fn report(&mut self) -> Report {
        let asked = self.ask_for_orders().await;
        let mut report = self.report_at(Some((self.clock)()));
        if let Err(error) = asked {
            screen::complain(&format!("slo: orders are not known: {error:#}"));
            report.add_unseen("the current orders".to_owned());
        }
        report
    }

    fn report_at(&self, now_ms: Option<u64>) -> Report {
        let mut report = Report::new(&self.tracker, now_ms);
        let has_more_orders = report.orders.as_ref().is_some_and(|orders| orders.truncated);
        for (is_unseen, what) in [
            (self.is_log_cut, "the rest of the log"),
            (self.is_spec_assumed, "the gateway's objectives, at the start"),
            (has_more_orders, "the oldest orders"),
        ] {
            if is_unseen {
                report.add_unseen(what.to_owned());
            }
        }
        // If no file has a request, the report says so itself.
        for name in self.unread.iter().filter(|_| self.tracker.counts().requests > 0) {
            report.add_unseen(format!("{name}, which has no line of an access log"));
        }
        let untimed = self.tracker.untimed();
        let judges_requests = report.objectives.iter().any(|line| line.objective.of == Of::Requests);
        if untimed > 0 && judges_requests && self.args.window.is_some() && !self.has_log_grown() {
            report.add_unseen(format!(
                "the window: {untimed} requests have no time; expected ACCESS_LOG=json or `docker compose logs -t`"
            ));
        }
        report
    }

    /// Whether windows end now. A dead lb logs nothing, so a window that ends at its last request stays good forever.
    fn ends_now(&self) -> bool {
        let is_live = self.args.window.is_some() && self.first_file_len.is_none();
        self.args.follow || self.args.until.map_or(is_live, |end| end == WindowEnd::Now)
    }

    /// Whether a followed log has new lines. Until then, the arrival of a line says nothing about its age.
    fn has_log_grown(&self) -> bool {
        self.args.follow
            && match self.first_file_len {
                Some(len) => Source::of(self.args.file.as_deref()).file_len() != Some(len),
                None => self.tracker.span_ms().is_some_and(|(from, to)| to - from >= BACKLOG_MS),
            }
    }

    /// The age of the log and the end of the window, for people.
    fn age(&self, report: &Report) -> Option<String> {
        let age_sec = ((self.clock)() / 1_000).saturating_sub(report.to?);
        let end = if self.args.follow || self.args.window.is_none() {
            ""
        } else if self.ends_now() {
            "; the window ends now (for a saved log: --until last-request)"
        } else {
            "; the window ends there (for a running lb: --until now)"
        };
        Some(format!("the last request was {age_sec} s ago{end}"))
    }

    async fn ask_for_orders(&mut self) -> anyhow::Result<()> {
        let Some(gateway) = &self.gateway else { return Ok(()) };
        let spec = self.tracker.spec();
        if self.is_spec_assumed {
            self.is_spec_assumed = !gateway.objectives().await.is_ok_and(|found| found == *spec);
        }
        // An order counts when its result is known. Orders placed shortly before the window may get their result within
        // it.
        let longest_sec = spec.objectives.iter().filter_map(|objective| objective.max_ms).fold(0.0, f64::max) / 1_000.0;
        let window_sec = Duration::from_secs(self.args.window.unwrap_or(spec.long_sec)).as_secs_f64();
        let found = gateway.orders(|now_sec| now_sec - window_sec - longest_sec).await?;
        self.tracker.set_orders(&found.orders, found.now_sec, found.truncated);
        Ok(())
    }

    fn show(&self, report: &Report) -> anyhow::Result<String> {
        Ok(if self.args.json {
            format!("{}\n", serde_json::to_string(report)?)
        } else {
            report.table(self.age(report).as_deref())
        })
    }
}

/// The objectives of `--slo`, or else those that the gateway shows on its dashboard, and whether they are only assumed.
async fn objectives(args: &Args, gateway: Option<&Gateway>) -> anyhow::Result<(Spec, bool)> {
    if let Some(file) = &args.slo {
        let spec = Spec::load(Some(file), slo::spec::REFERENCE_TIME_SCALE)
            .with_context(|| format!("--slo {}", file.display()))?;
        return Ok((spec, false));
    }
    let Some(gateway) = gateway else {
        return Ok((Spec::default(), false));
    };
    match gateway.objectives().await {
        Ok(spec) => Ok((spec, false)),
        // --follow outlasts an outage.
        Err(error) if args.follow => {
            screen::complain(&format!("slo: the built-in objectives are used: {error:#}"));
            Ok((Spec::default(), true))
        }
        Err(error) => Err(error),
    }
}

/// Longest window: a year.
const WINDOW_MAX_SEC: u64 = 366 * 86_400;

/// Value parser: a duration in whole seconds.
fn window(text: &str) -> Result<u64, String> {
    whole_sec::<1, WINDOW_MAX_SEC>(text)
        .map_err(|_| "a time such as 90s, 15m, 6h or 7d, at most 366d, is expected".to_owned())
}
