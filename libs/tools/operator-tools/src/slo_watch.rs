//! `dronedispatch slo-watch`: requests, errors and percentiles per interval, compared with simple thresholds. Flags,
//! output and exit codes are the same as in `tests/slo_watch.sh`, which calls it and which existing scripts use.

use std::collections::HashSet;
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args as ClapArgs;
use serde::Serialize;
use service::Shutdown;
use service::auth::ClientArgs;
use service::clock::system_clock;
use service::settings::non_negative_sec;
use slo::intervals::{Intervals, PathFilter, Row, Thresholds};
use slo::spec::Of;
use slo::statuses::{Basis, MAX_REJECTED_PERCENT};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use crate::connection::{Lookup, Target};
use crate::gateway::Gateway;
use crate::pieces::{Source, is_ctrl_c, open};
use crate::ports::PortBase;
use crate::{ended, run, screen};

/// Exit code when a threshold is missed.
const MISSED: u8 = 1;
/// Exit code of a wrong call.
const WRONG_CALL: u8 = 2;
/// Shortest interval, seconds.
const INTERVAL_MIN_SEC: f64 = 0.01;
/// Longest interval or duration, seconds: ten years.
const TIME_MAX_SEC: f64 = 315_360_000.0;

/// Print request counts, errors and latency percentiles from lb's access log
///
/// Reports each interval and the whole run. It sends no requests, except one with --url. Reads all log formats, and
/// skips event streams, whose duration is not a latency. Rate-limited requests (429) are counted separately, not as
/// errors. Health probes count only if they fail, or if --path names them.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The access log: a file, or - for standard input; without it `docker compose logs -f lb` is followed from now on, until Ctrl-C
    #[arg(value_name = "FILE")]
    pub input: Option<String>,

    /// Additional files, such as rotated logs; all count as one run
    #[arg(value_name = "MORE")]
    pub more: Vec<String>,

    /// The input is a pipe from a running lb, such as `tail -n0 -F access.log`: with --assert, it must not end before Ctrl-C
    #[arg(long)]
    pub live: bool,

    /// Length of an interval, seconds
    #[arg(long, default_value = "10", value_parser = seconds, value_name = "SEC")]
    pub interval: f64,

    /// Stop after this many seconds; 0 = never. With --assert, the log must last that long
    #[arg(long, default_value = "0", value_parser = seconds, value_name = "SEC")]
    pub duration: f64,

    /// Only requests whose path matches, such as '^/deliveries'
    #[arg(long, value_parser = pattern, value_name = "REGEX")]
    pub path: Option<regex::bytes::Regex>,

    /// Exit with 1 if the whole run exceeds a threshold or has too few requests
    #[arg(long)]
    pub assert: bool,

    /// Error threshold, percent; errors are statuses of 500 and above, and requests that the client aborted (499)
    #[arg(long, default_value = "1", value_parser = number, value_name = "N")]
    pub max_error_percent: f64,

    /// Threshold of the 95th percentile, milliseconds, or off
    #[arg(long, default_value = "300", value_parser = number_or_off, value_name = "N")]
    pub max_p95_ms: f64,

    /// Threshold of the 99th percentile, milliseconds, or off
    #[arg(long, default_value = "1000", value_parser = number_or_off, value_name = "N")]
    pub max_p99_ms: f64,

    /// Largest share of rejected requests (4xx, including 429) with which the result can be a success, percent
    #[arg(long, default_value_t = MAX_REJECTED_PERCENT, value_parser = number, value_name = "N")]
    pub max_rejected_percent: f64,

    /// Minimum number of requests for a valid result, not counting 429; 0 counts as 1
    #[arg(long, default_value = "1", value_parser = number, value_name = "N")]
    pub min_requests: f64,

    /// Take the thresholds from the objectives of this lb or gateway, http://host:port. Objectives that no threshold
    /// can express are named
    #[arg(long, value_name = "URL", conflicts_with_all = ["max_error_percent", "max_p95_ms", "max_p99_ms"])]
    pub url: Option<String>,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Print JSON: one line per interval, then one for the whole run
    #[arg(long)]
    pub json: bool,
}

/// The last line of `--json`.
#[derive(Serialize)]
struct RunSummary {
    total: Row,
    #[serde(flatten)]
    basis: Basis,
    /// Lines that were not counted: event streams and other formats.
    others: u64,
    /// With `--assert`: thresholds that were missed.
    #[serde(skip_serializing_if = "Option::is_none")]
    missed: Option<Vec<String>>,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| watch(args, shutdown)), WRONG_CALL)
}

async fn watch(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let thresholds = args.thresholds().await?;
    let filter = args.path.clone().map(|pattern| -> PathFilter { Box::new(move |path| pattern.is_match(path)) });
    for name in args.repeated_files() {
        screen::complain(&format!("slo-watch: {name} is named again, so its requests count again"));
    }
    let mut intervals = Intervals::new(filter);
    let mut unseen = Vec::new();
    count(args, &mut intervals, &mut unseen, &shutdown).await?;
    let _ = print_rows(args, &intervals.last_rows());
    if let Some(reason) = intervals.unreadable() {
        screen::complain(&format!("slo-watch: {reason}"));
    }
    if !args.assert {
        for what in &unseen {
            screen::complain(&format!("slo-watch: {what}"));
        }
    }
    let rejected = intervals.basis().statuses.too_many_rejected(args.max_rejected_percent);
    let missed = args.assert.then(|| [unseen, intervals.misses(&thresholds), Vec::from_iter(rejected)].concat());
    let code = if missed.as_ref().is_some_and(|missed| !missed.is_empty()) { MISSED } else { 0 };
    let text = if args.json {
        let whole =
            RunSummary { total: intervals.all(), basis: intervals.basis().clone(), others: intervals.others(), missed };
        format!("{}\n", serde_json::to_string(&whole)?)
    } else {
        as_text(&intervals, missed.as_deref())
    };
    // If nobody reads the pipe any more, nothing is lost: the exit code has the result too.
    screen::answer(&text)?;
    if !args.assert && !args.json {
        // Without a verdict, scripts take the total from the end of standard output.
        intervals.basis().text().lines().for_each(screen::complain);
    }
    Ok(code)
}

/// The figures of the whole run, and the missed thresholds if they were asked for.
fn as_text(intervals: &Intervals, missed: Option<&[String]>) -> String {
    let mut text = format!("{}\n", intervals.total());
    if missed.is_some() {
        text.push_str(&format!("{}\n", intervals.basis().text()));
    }
    for miss in missed.unwrap_or_default() {
        text.push_str(&format!("SLO missed: {miss}\n"));
    }
    if missed.is_some_and(<[String]>::is_empty) {
        text.push_str("SLO met\n");
    }
    text
}

fn print_rows(args: &Args, rows: &[Row]) -> anyhow::Result<()> {
    for row in rows {
        let row = if args.json { serde_json::to_string(row)? } else { row.to_string() };
        screen::print(&format!("{row}\n"))?;
    }
    Ok(())
}

/// Counts until the logs end, Ctrl-C, or the end of the duration. Adds to `unseen` what it should have read but did not.
async fn count(
    args: &Args,
    intervals: &mut Intervals,
    unseen: &mut Vec<String>,
    shutdown: &Shutdown,
) -> anyhow::Result<()> {
    let (mut name, mut more) = (args.input.as_deref(), args.more.iter());
    let source = |name: Option<&str>| match name {
        None => Source::Compose { from_now: true },
        Some(_) => Source::of(name),
    };
    let (is_compose, has_duration) = (name.is_none(), args.duration > 0.0);
    let mut pieces = open(&source(name), is_compose)?;
    if !args.json {
        // A closed pipe must not end the run with success: the exit code is the verdict.
        let _ = screen::print(&format!("{}\n", Intervals::header()));
    }
    let period = Duration::from_secs_f64(args.interval.max(INTERVAL_MIN_SEC));
    if !is_compose && !args.live {
        // A pipe may continue with the present, whose rows must also appear when no line arrives.
        let before_ms = if source(name).file_len().is_some() { u64::MAX } else { system_clock()() };
        intervals.group_past(before_ms, u64::try_from(period.as_millis())?);
    }
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks.tick().await; // the first comes at once
    let start = Instant::now();
    let end = start + Duration::from_secs_f64(if has_duration { args.duration } else { TIME_MAX_SEC });
    let early = |what: &str| {
        let expected = if has_duration { format!(", expected {} s", args.duration) } else { String::new() };
        format!("{what} after {:.1} s{expected}", start.elapsed().as_secs_f64())
    };
    loop {
        let piece = tokio::select! {
            piece = pieces.recv() => piece,
            _ = ticks.tick() => {
                if print_rows(args, &intervals.tick_all(&local_time())).is_err() {
                    unseen.extend(args.assert.then(|| early("the output was closed")));
                    break;
                }
                continue;
            }
            () = sleep_until(end) => break,
            () = shutdown.stopped() => {
                unseen.extend(has_duration.then(|| early("the run was stopped")));
                break;
            }
        };
        let shown = name.filter(|name| *name != "-").unwrap_or("the log");
        let piece = piece.transpose().with_context(|| format!("{shown} cannot be read"))?;
        match &piece {
            Some(piece) if !piece.is_empty() => {
                intervals.feed(piece);
                let _ = print_rows(args, &intervals.past_rows());
                continue;
            }
            Some(_) => {}
            None => {
                intervals.finish();
                if !args.more.is_empty() {
                    unseen.extend(intervals.unreadable().map(|reason| format!("{shown}: {reason}")));
                    intervals.begin_file();
                }
                if let Some(next) = more.next() {
                    name = Some(next.as_str());
                    pieces = open(&source(name), false)?;
                    continue;
                }
            }
        }
        // Even if lb comes back, the requests that failed meanwhile are in no log.
        let broke_off = early("the log ended unexpectedly");
        if unseen.is_empty() && (has_duration || ((is_compose || args.live) && !is_ctrl_c(shutdown).await)) {
            unseen.push(broke_off);
        }
        if piece.is_none() {
            return Ok(());
        }
    }
    let unread = name.filter(|name| *name != "-" && !args.live).into_iter().chain(more.map(String::as_str));
    unseen.extend(unread.map(|name| format!("{name} was not read to its end")));
    Ok(())
}

impl Args {
    /// Names of files that an earlier name leads to as well, as with `access.log access.log*`.
    fn repeated_files(&self) -> impl Iterator<Item = &String> {
        let mut seen = HashSet::new();
        let names = self.input.iter().chain(&self.more);
        names.filter(move |name| std::fs::canonicalize(name).is_ok_and(|path| !seen.insert(path)))
    }

    async fn thresholds(&self) -> anyhow::Result<Thresholds> {
        let mut thresholds = Thresholds {
            max_error_percent: self.max_error_percent,
            max_p95_ms: self.max_p95_ms,
            max_p99_ms: self.max_p99_ms,
            min_requests: self.min_requests,
        };
        let Some(url) = &self.url else { return Ok(thresholds) };
        let target = Target::choose(&Lookup::LB, Some(url), PortBase::DEFAULT)?;
        target.announce();
        let gateway = Gateway::new(&target.url, &self.client.credentials()?)?;
        let objectives = gateway.objectives().await?.objectives;
        // Only what the installation promises is asserted.
        thresholds.max_error_percent = 100.0;
        (thresholds.max_p95_ms, thresholds.max_p99_ms) = (f64::INFINITY, f64::INFINITY);
        let mut has_any = false;
        for objective in objectives.iter().filter(|objective| objective.of == Of::Requests) {
            if thresholds.tighten(objective) {
                has_any = true;
            } else {
                let name = &objective.name;
                screen::complain(&format!(
                    "slo-watch: the objective {name:?} cannot be expressed as a threshold; check it with `dronedispatch slo`"
                ));
            }
        }
        ensure!(
            has_any || !self.assert,
            "--url: no objective can be expressed as a threshold, so --assert would check nothing; use `dronedispatch slo`"
        );
        Ok(thresholds)
    }
}

/// The local time of day. Without a library for time zones, only the system's `date` knows it.
fn local_time() -> String {
    let said = Command::new("date").arg("+%T").output().ok();
    let text = said.and_then(|output| String::from_utf8(output.stdout).ok()).unwrap_or_default();
    if text.trim().is_empty() { "-".to_owned() } else { text.trim().to_owned() }
}

/// Value parser: digits, optionally with decimals. Scripts match the text of its errors.
fn number(text: &str) -> Result<f64, String> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        && text.starts_with(|c: char| c.is_ascii_digit());
    let parsed = text.parse::<f64>().ok().filter(|n| is_plain && *n <= TIME_MAX_SEC);
    parsed.ok_or_else(|| format!("expected a number, got '{text}'"))
}

/// Value parser: a [`number`] of seconds, or a duration such as `5m`.
fn seconds(text: &str) -> Result<f64, String> {
    number(text).or_else(|error| {
        let sec = non_negative_sec(text).ok().filter(|sec| *sec <= TIME_MAX_SEC);
        sec.ok_or_else(|| format!("{error}; a duration such as 90s or 5m is accepted too"))
    })
}

/// Value parser: a number, or `off` for no limit.
fn number_or_off(text: &str) -> Result<f64, String> {
    if text == "off" { Ok(f64::INFINITY) } else { number(text) }
}

/// Value parser: a regular expression over bytes.
fn pattern(text: &str) -> Result<regex::bytes::Regex, String> {
    let built = regex::bytes::RegexBuilder::new(text).unicode(false).build();
    built.map_err(|error| format!("a regular expression is expected: {error}"))
}
