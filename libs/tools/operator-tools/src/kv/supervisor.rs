//! Runs a command under a [`Lease`], for `kv lock`, `kv elect` and `kv register`.
//!
//! The lease is renewed three times within its time to live. The command is a [`Job`]: the lease is given up when all of
//! its processes have ended.

use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use clap::{Args as ClapArgs, ValueEnum};
use kv_client::KvError;
use rustix::process::Signal;
use serde_json::Value;
use service::Shutdown;

use super::INTERRUPTED;
use super::job::{Change, Job};
use super::outage::Outage;
use crate::screen;
use crate::watchdog::Watchdog;

/// Exit code: another client has the lock or the key.
pub(super) const TAKEN: u8 = 75;
/// Exit code: the lease was lost and the command ended because of that.
const LOST: u8 = 76;
/// Exit code: the command cannot be started.
const NOT_STARTED: u8 = 127;
/// Renewals within the time to live.
const RENEWALS: u32 = 3;
/// Longest pause after a failed renewal.
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(500);
/// Pause between checks whether the command has ended.
const JOB_POLL: Duration = Duration::from_millis(20);
/// How long remaining processes of the command may take to end by themselves, such as one that writes its log.
const REST: Duration = Duration::from_secs(1);
/// Time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);
/// A lock can expire this much early, if the kvfronts' clocks differ as much as the default `MAX_CLOCK_SKEW_MS` allows.
const CLOCK_MARGIN: Duration = Duration::from_secs(1);

/// Something in the KV that expires unless it is renewed: a lock or a registration.
pub(super) trait Lease {
    /// How long it is certainly still held; `None` if expiry alone does not lose it.
    fn remaining(&self) -> Option<Duration>;
    /// Begins its time to live again. Must be cancel safe.
    async fn renew(&mut self, terms: &Terms<'_>) -> Result<Renewal, KvError>;
    /// Gives it up.
    async fn end(self) -> Result<(), KvError>;
}

/// The KV's response to a renewal.
pub(super) enum Renewal {
    Kept,
    /// For this reason.
    Lost(String),
}

/// What happens to the command when its lock or key is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OnLost {
    /// Terminate the command: SIGTERM, then SIGKILL after 5 s.
    Kill,
    /// Print a warning and let the command continue.
    Warn,
}

// Catches a command that is not preceded by `--`, which clap would only call an unexpected argument. A doc comment would
// replace the description in the help.
#[derive(Debug, Clone, ClapArgs)]
pub(super) struct MisplacedCommand {
    #[arg(hide = true, value_name = "CMD", value_parser = misplaced)]
    misplaced_command: Vec<String>,
}

fn misplaced(word: &str) -> Result<String, String> {
    Err(format!("put -- before the command, as in: -- {word}"))
}

/// When the command is ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Policy {
    /// Once the lease is lost, or never.
    OnLost(OnLost),
    /// Before the lease can expire, and when this process dies, so that it does not run beside a successor.
    BeforeExpiry,
}

/// How the result is reported.
#[derive(Debug, Clone, Copy)]
pub(super) enum Format<'a> {
    Text,
    /// With the KV's address in the field `url`.
    Json {
        url: &'a str,
    },
}

/// What to run, and how.
pub(super) struct Terms<'a> {
    /// Begins each message, as in `lock "nightly"`.
    pub(super) label: String,
    pub(super) ttl: Duration,
    pub(super) policy: Policy,
    /// When a renewal is abandoned for another attempt; without it, only the client's timeouts and the expiry end it.
    pub(super) renewal_timeout: Option<Duration>,
    /// The program and its arguments.
    pub(super) command: &'a [String],
    pub(super) format: Format<'a>,
    pub(super) shutdown: &'a Shutdown,
}

impl Terms<'_> {
    /// With `--json`, prints the result. It goes to standard error, because standard output belongs to the command.
    pub(super) fn print_result(&self, result: &Value) {
        if let Format::Json { url } = self.format {
            let mut result = result.clone();
            result["url"] = url.into();
            screen::complain(&result.to_string());
        }
    }
}

/// Checks `--ttl`.
pub(super) fn ttl(ttl_sec: f64) -> Result<Duration, KvError> {
    Ok(Duration::from_millis(kv_api::ttl_ms(ttl_sec)?))
}

/// Runs the command, gives up the lease, and returns the exit code. `result` has the first fields of the JSON result.
pub(super) async fn run(
    mut lease: impl Lease,
    terms: &Terms<'_>,
    environment: &[(&str, String)],
    mut result: Value,
) -> anyhow::Result<u8> {
    let label = &terms.label;
    if terms.shutdown.is_stopping() {
        lease.end().await?;
        return Ok(INTERRUPTED);
    }
    let (program, arguments) = (&terms.command[0], &terms.command[1..]);
    let job = match Job::start(Command::new(program).args(arguments).envs(environment.iter().cloned())) {
        Ok(job) => job,
        Err(error) => {
            screen::complain(&format!("{label}: cannot run {program:?}: {error}"));
            lease.end().await?;
            return Ok(NOT_STARTED);
        }
    };
    let watchdog = match (terms.policy == Policy::BeforeExpiry).then(|| Watchdog::start(job.group())) {
        Some(Err(error)) => {
            screen::complain(&format!(
                "{label}: cannot run /bin/sh, so the command would outlive a kill of this process: {error}"
            ));
            None
        }
        started => started.and_then(Result::ok),
    };
    let (status, is_lost) = Supervisor::new(&mut lease, terms, job).hold().await?;
    if let Some(watchdog) = watchdog {
        watchdog.dismiss();
    }
    let code = if is_lost { LOST } else { exit_code(status) };
    let ended = lease.end().await;
    result["lost"] = is_lost.into();
    result["exit_code"] = code.into();
    terms.print_result(&result);
    if let Err(error) = ended {
        screen::complain(&format!("{label}: it was not released and will expire: {error}"));
    }
    Ok(code)
}

/// The exit code, as in a shell: 128 plus the signal's number for a killed process.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}

/// The progress of terminating the command's processes: first SIGTERM, later SIGKILL.
struct Ending {
    ask_at: Instant,
    kill_at: Instant,
    is_asked: bool,
}

impl Ending {
    fn after(pause: Duration, grace: Duration) -> Self {
        let ask_at = Instant::now() + pause;
        Self { ask_at, kill_at: ask_at + grace, is_asked: false }
    }

    fn go_on(&mut self, job: &Job) {
        let now = Instant::now();
        if now >= self.kill_at {
            job.signal(Signal::KILL);
        } else if now >= self.ask_at && !self.is_asked {
            self.is_asked = true;
            job.signal(Signal::TERM);
            // A stopped process cannot react to SIGTERM.
            job.signal(Signal::CONT);
        }
    }
}

struct Supervisor<'a, L> {
    lease: &'a mut L,
    terms: &'a Terms<'a>,
    job: Job,
    next_renewal: Instant,
    outage: Outage,
    /// Why the previous renewal failed, if it did.
    last_failure: Option<String>,
    is_lost: bool,
    ending: Option<Ending>,
}

impl<'a, L: Lease> Supervisor<'a, L> {
    fn new(lease: &'a mut L, terms: &'a Terms<'a>, job: Job) -> Self {
        let age = terms.ttl.saturating_sub(lease.remaining().unwrap_or(terms.ttl));
        Self {
            lease,
            terms,
            job,
            next_renewal: Instant::now() + (terms.ttl / RENEWALS).saturating_sub(age),
            outage: Outage::default(),
            last_failure: None,
            is_lost: false,
            ending: None,
        }
    }

    /// Renews the lease until all processes of the command have ended. Returns the command's exit status, and whether it
    /// ended because the lease was lost.
    async fn hold(mut self) -> anyhow::Result<(ExitStatus, bool)> {
        let (mut ended, mut is_asleep) = (None, false);
        loop {
            tokio::select! {
                signal = self.job.next_signal() => self.job.signal(signal),
                () = tokio::time::sleep(JOB_POLL) => {}
            }
            match ended {
                Some(status) if self.job.is_gone() => {
                    return Ok((status, self.is_lost && self.terms.policy != Policy::OnLost(OnLost::Warn)));
                }
                Some(_) => {}
                None => match self.job.poll()? {
                    Change::Ended(status) => {
                        ended = Some(status);
                        self.ending.get_or_insert_with(|| Ending::after(REST, GRACE));
                        // If that was all, there is nothing to renew for.
                        continue;
                    }
                    Change::Stopped(by) => is_asleep = self.job.sleep(by).await?,
                    Change::None => {}
                },
            }
            if !self.is_lost && (is_asleep || self.is_renewal_due()) {
                self.renew().await;
            }
            if let Some(ending) = &mut self.ending {
                ending.go_on(&self.job);
            }
            // The command continues only with a renewed lease: another client may have taken it while this process was
            // suspended.
            if std::mem::take(&mut is_asleep) && self.ending.is_none() {
                self.job.wake();
            }
        }
    }

    /// `next_renewal` stands still while the machine sleeps, so the lease's own time counts too. Retries keep their pauses.
    fn is_renewal_due(&self) -> bool {
        let ttl = self.terms.ttl;
        let is_old = self.lease.remaining().is_some_and(|left| left < ttl - ttl / RENEWALS);
        Instant::now() >= self.next_renewal || is_old && self.last_failure.is_none()
    }

    /// How long renewals may still fail before the lease counts as lost.
    fn time_to_renew(&self) -> Duration {
        let time_to_stop = match self.terms.policy {
            Policy::BeforeExpiry => (self.terms.ttl / RENEWALS).min(GRACE + CLOCK_MARGIN),
            Policy::OnLost(_) => Duration::ZERO,
        };
        let remaining = self.lease.remaining().unwrap_or(Duration::MAX);
        remaining.saturating_sub(time_to_stop)
    }

    /// Renews the lease. Notes if it is lost, or if its time ended without a response.
    async fn renew(&mut self) {
        let (terms, asked) = (self.terms, Instant::now());
        let (label, period) = (&terms.label, terms.ttl / RENEWALS);
        let limit = terms.renewal_timeout.unwrap_or(Duration::MAX).min(self.time_to_renew());
        // The last attempts have too little time to fail for a reason of their own.
        let earlier = self.last_failure.take().filter(|_| limit < RETRY_PAUSE_MAX);
        let why = match tokio::time::timeout(limit, self.lease.renew(terms)).await {
            Ok(Ok(Renewal::Kept)) => {
                self.next_renewal = asked + period;
                return self.outage.end(label);
            }
            Ok(Ok(Renewal::Lost(why))) => return self.lose(&why),
            Ok(Err(error)) => error.to_string(),
            Err(_) => earlier.unwrap_or_else(|| "the request timed out".to_owned()),
        };
        let left = self.time_to_renew();
        if left.is_zero() {
            return self.lose(&why);
        }
        self.next_renewal = Instant::now() + (period / 4).min(left / 2).min(RETRY_PAUSE_MAX);
        self.outage.report(&format!("{label}: it could not be renewed yet: {why}"));
        self.last_failure = Some(why);
    }

    fn lose(&mut self, why: &str) {
        self.is_lost = true;
        let grace = match self.terms.policy {
            Policy::OnLost(OnLost::Warn) => None,
            Policy::OnLost(OnLost::Kill) => Some(GRACE),
            Policy::BeforeExpiry => {
                let margin = (self.terms.ttl / 10).min(CLOCK_MARGIN);
                Some(self.lease.remaining().unwrap_or_default().saturating_sub(margin))
            }
        };
        if let Some(grace) = grace {
            self.ending.insert(Ending::after(Duration::ZERO, grace)).go_on(&self.job);
        }
        screen::complain(&format!("{}: it is lost: {why}", self.terms.label));
    }
}
