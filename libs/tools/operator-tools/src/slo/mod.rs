//! `dronedispatch slo`: checks service level objectives.

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args as ClapArgs;
use http_client::StatusCode;
use service::Shutdown;
use service::auth::ClientArgs;
use service::clock::{WallClock, system_clock};
use service::settings::positive;
use slo::report::asks_for_orders;
use slo::{Report, Spec, Tracker};
use tokio::time::{MissedTickBehavior, interval};

use crate::connection::{Lookup, Target};
use crate::gateway::{Gateway, status_of};
use crate::pieces::{Pieces, Source, is_ctrl_c, open};
use crate::ports::PortBase;
use crate::{COULD_NOT_RUN, ended, run, screen};

/// Check the service level objectives against lb's access log
///
/// Reads all log formats, plain or gzipped, with or without the prefixes of `docker compose logs` and other collectors.
/// Exit codes: 0 kept, 1 at risk, 2 broken, 3 not enough data, 4 error.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The access log: a file, or - for standard input; by default the output of `docker compose logs lb`
    #[arg(value_name = "FILE")]
    pub file: Option<String>,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Follow the log as it grows, until Ctrl-C
    #[arg(long, short)]
    pub follow: bool,

    /// With --follow: seconds between two reports
    #[arg(long, default_value = "5", value_parser = positive, value_name = "SEC")]
    pub interval: f64,

    /// Time window to evaluate, such as 90s, 15m, 6h or 7d; by default the whole log, and for orders the long burn-rate
    /// window
    #[arg(long, value_parser = window, value_name = "TIME")]
    pub window: Option<u64>,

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

/// The command.
#[must_use]
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| watch(args, shutdown)), COULD_NOT_RUN)
}

/// Reads, counts and reports. Returns the exit code of the last report.
async fn watch(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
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
    let pieces = open(&Source::of(args.file.as_deref()), args.follow)?;
    let tracker = Tracker::new(spec, args.window);
    let watcher = Watcher {
        args,
        tracker,
        gateway,
        clock: system_clock(),
        is_spec_assumed,
        is_log_cut: false,
    };
    if args.follow {
        watcher.follow(pieces, shutdown).await
    } else {
        watcher.once(pieces, shutdown).await
    }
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
}

impl Watcher<'_> {
    /// Reads to the end. Windows end at the newest line.
    async fn once(mut self, mut pieces: Pieces, shutdown: Shutdown) -> anyhow::Result<u8> {
        loop {
            tokio::select! {
                piece = pieces.recv() => match piece {
                    Some(piece) => self.tracker.feed(&piece.context("the log cannot be read")?, None),
                    None => break,
                },
                () = shutdown.stopped() => {
                    // A pipe may have no other end.
                    self.is_log_cut = self.args.file.as_deref() != Some("-");
                    break;
                }
            }
        }
        self.tracker.finish(None);
        self.check_log()?;
        self.ask_for_orders().await?;
        let report = self.report_at(None);
        // If nobody reads the pipe any more, nothing is lost: the exit code has the result too.
        let _ = screen::print(&self.show(&report)?);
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
                    None => break,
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
        Ok(if self.args.json {
            screen::print(&text)
        } else {
            screen::redraw(&text)
        }?)
    }

    /// Fails if no line can be read, because the log is probably not lb's. A log from Compose is certainly lb's, and
    /// may simply have no request yet.
    fn check_log(&self) -> anyhow::Result<()> {
        match (self.args.file.as_deref(), self.tracker.unreadable()) {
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
        report
    }

    async fn ask_for_orders(&mut self) -> anyhow::Result<()> {
        let Some(gateway) = &self.gateway else { return Ok(()) };
        let spec = self.tracker.spec();
        if self.is_spec_assumed {
            self.is_spec_assumed = !objectives_of(gateway).await.is_ok_and(|found| found == *spec);
        }
        // An order counts when its result is known. Orders placed shortly before the window may get their result within
        // it.
        let longest_sec = spec
            .objectives
            .iter()
            .filter_map(|objective| objective.max_ms)
            .fold(0.0, f64::max)
            / 1_000.0;
        let window_sec = Duration::from_secs(self.args.window.unwrap_or(spec.long_sec)).as_secs_f64();
        let found = gateway.orders(|now_sec| now_sec - window_sec - longest_sec).await?;
        self.tracker.set_orders(&found.orders, found.now_sec, found.truncated);
        Ok(())
    }

    fn show(&self, report: &Report) -> anyhow::Result<String> {
        Ok(if self.args.json {
            format!("{}\n", serde_json::to_string(report)?)
        } else {
            report.table()
        })
    }
}

/// The objectives of `--slo`, or else those that the gateway shows on its dashboard, and whether they are only assumed.
async fn objectives(args: &Args, gateway: Option<&Gateway>) -> anyhow::Result<(Spec, bool)> {
    if let Some(file) = &args.slo {
        let spec = Spec::read(file).with_context(|| format!("--slo {}", file.display()))?;
        return Ok((spec, false));
    }
    let Some(gateway) = gateway else {
        return Ok((Spec::default(), false));
    };
    match objectives_of(gateway).await {
        Ok(spec) => Ok((spec, false)),
        // --follow outlasts an outage.
        Err(error) if args.follow => {
            screen::complain(&format!("slo: the built-in objectives are used: {error:#}"));
            Ok((Spec::default(), true))
        }
        Err(error) => Err(error),
    }
}

async fn objectives_of(gateway: &Gateway) -> anyhow::Result<Spec> {
    match gateway.objectives().await {
        // Older gateways have no such route.
        Err(error) if status_of(&error) == Some(StatusCode::NOT_FOUND) => {
            screen::complain(&format!("slo: the built-in objectives are used: {error:#}"));
            Ok(Spec::default())
        }
        found => found,
    }
}

/// Longest window: a year.
const WINDOW_MAX_SEC: u64 = 366 * 86_400;

/// Value parser: a duration in whole seconds.
fn window(text: &str) -> Result<u64, String> {
    // Rounded, because 1.1h is not exact in floating point.
    let ms = text::duration::duration_ms(text).ok().map(f64::round);
    ms.and_then(|ms| Duration::try_from_secs_f64(ms / 1e3).ok())
        .filter(|time| time.subsec_nanos() == 0)
        .map(|time| time.as_secs())
        .filter(|sec| (1..=WINDOW_MAX_SEC).contains(sec))
        .ok_or_else(|| "a time such as 90s, 15m, 6h or 7d, at most 366d, is expected".to_owned())
}
