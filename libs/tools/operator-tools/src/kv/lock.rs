//! `dronedispatch kv lock NAME -- CMD`: runs a command while it holds a lock.
//!
//! The lock is renewed three times within its time to live. The command gets `LOCK_FENCE` in its environment and should
//! send it with its writes (`kv put --fence`), so that writes of a former holder are refused. If the lock is lost, or
//! cannot be renewed before it expires, the command is ended.
//!
//! The command is a [`Job`]: the lock is released when all of its processes have ended.

use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use clap::{Args as ClapArgs, ValueEnum};
use kv_client::{Acquired, Kv, LockGuard};
use rustix::process::Signal;
use serde_json::json;
use service::Shutdown;
use service::settings::{non_negative, positive};

use super::job::{Change, Job};
use crate::screen;

/// Exit code: another client holds the lock.
const HELD: u8 = 75;
/// Exit code: the lock was lost and the command ended because of that.
const LOST: u8 = 76;
/// Exit code: the command cannot be started.
const NOT_STARTED: u8 = 127;
/// Exit code: Ctrl-C arrived before the command started.
const INTERRUPTED: u8 = 130;
/// Renewals within the time to live.
const RENEWALS: u32 = 3;
/// Pause between attempts while another client holds the lock.
const ASK_AGAIN: Duration = Duration::from_millis(250);
/// Pause between checks whether the command has ended.
const JOB_POLL: Duration = Duration::from_millis(20);
/// How long remaining processes of the command may take to end by themselves, such as one that writes its log.
const REST: Duration = Duration::from_secs(1);
/// Time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

/// What happens to the command when the lock is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OnLost {
    /// It is ended: SIGTERM, and SIGKILL 5 s later.
    Kill,
    /// It is told about, and goes on.
    Warn,
}

/// The settings of `kv lock`.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The lock's name
    pub name: String,
    /// Time to live: so long others wait when this process dies, seconds
    #[arg(long, default_value = "30", value_parser = positive, value_name = "SEC")]
    pub ttl: f64,
    /// While somebody else holds it, wait up to so many seconds
    #[arg(long, default_value = "0", value_parser = non_negative, value_name = "SEC")]
    pub wait: f64,
    /// Who holds it, for people who look; by default this machine's user and the process
    #[arg(long)]
    pub owner: Option<String>,
    /// When the lock is lost while the command runs
    #[arg(long, value_enum, default_value = "kill")]
    pub on_lost: OnLost,
    /// The command and its arguments; it gets LOCK_NAME and LOCK_FENCE in its environment
    #[arg(last = true, required = true, value_name = "CMD")]
    pub command: Vec<String>,
}

/// Takes the lock, runs the command, and releases the lock.
pub(super) async fn main(kv: &Kv, args: &Args, json: bool, shutdown: Shutdown) -> anyhow::Result<u8> {
    let ttl = Duration::try_from_secs_f64(args.ttl).context("--ttl")?;
    let guard = match acquire(kv, args, ttl, &shutdown).await? {
        Acquired::Yes(guard) => guard,
        Acquired::No(held) => {
            let expires_in_sec = held.expires_in.map(|left| left.as_secs_f64());
            print_result(
                json,
                &json!({"lock": args.name, "held": false, "expires_in_sec": expires_in_sec}),
            );
            let left = expires_in_sec.map_or_else(String::new, |sec| format!(", for up to {sec:.1} s"));
            screen::complain(&format!("lock {:?}: somebody else holds it{left}", args.name));
            return Ok(HELD);
        }
    };
    let fence = guard.fence;
    if shutdown.is_stopping() {
        guard.release().await?;
        return Ok(INTERRUPTED);
    }
    let job = match Job::start(&mut command(args, fence)) {
        Ok(job) => job,
        Err(error) => {
            screen::complain(&format!(
                "lock {:?}: cannot run {:?}: {error}",
                args.name, args.command[0]
            ));
            guard.release().await?;
            return Ok(NOT_STARTED);
        }
    };
    let holder = LockHolder {
        guard,
        ttl,
        on_lost: args.on_lost,
        is_lost: false,
        job,
        ending: None,
    };
    let (status, lost, guard) = holder.hold().await?;
    let code = if lost { LOST } else { exit_code(status) };
    let released = guard.release().await;
    print_result(
        json,
        &json!({"lock": args.name, "held": true, "fence": fence, "lost": lost, "exit_code": code}),
    );
    if let Err(error) = released {
        screen::complain(&format!(
            "lock {:?}: it was not given back and ends by itself: {error}",
            args.name
        ));
    }
    Ok(code)
}

/// With `--json`, prints the result. It goes to standard error, because standard output belongs to the command.
fn print_result(json: bool, result: &serde_json::Value) {
    if json {
        screen::complain(&result.to_string());
    }
}

async fn acquire(kv: &Kv, args: &Args, ttl: Duration, shutdown: &Shutdown) -> anyhow::Result<Acquired> {
    let owner = args.owner.clone().unwrap_or_else(|| {
        let user = std::env::var("USER").unwrap_or_else(|_| "somebody".to_owned());
        format!("{user}, process {}", std::process::id())
    });
    let give_up = Instant::now() + Duration::try_from_secs_f64(args.wait).context("--wait")?;
    loop {
        let held = match kv.lock(&args.name, &owner, ttl).await? {
            Acquired::No(held) => held,
            guard => return Ok(guard),
        };
        let pause = held.expires_in.unwrap_or(ASK_AGAIN).min(ASK_AGAIN);
        if Instant::now() + pause > give_up || !shutdown.sleep(pause).await {
            return Ok(Acquired::No(held));
        }
    }
}

fn command(args: &Args, fence: u64) -> Command {
    let mut command = Command::new(&args.command[0]);
    command
        .args(&args.command[1..])
        .env("LOCK_NAME", &args.name)
        .env("LOCK_FENCE", fence.to_string());
    command
}

/// The exit code, as in a shell: 128 plus the signal's number for a killed process.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}

struct LockHolder {
    guard: LockGuard,
    ttl: Duration,
    on_lost: OnLost,
    is_lost: bool,
    job: Job,
    ending: Option<Ending>,
}

/// The progress of terminating the command's processes: first SIGTERM, later SIGKILL.
struct Ending {
    ask_at: Instant,
    is_asked: bool,
}

impl Ending {
    fn after(pause: Duration) -> Self {
        Self {
            ask_at: Instant::now() + pause,
            is_asked: false,
        }
    }

    fn go_on(&mut self, job: &Job) {
        let now = Instant::now();
        if now >= self.ask_at + GRACE {
            job.signal(Signal::KILL);
        } else if now >= self.ask_at && !self.is_asked {
            self.is_asked = true;
            job.signal(Signal::TERM);
            // A stopped process cannot react to SIGTERM.
            job.signal(Signal::CONT);
        }
    }
}

impl LockHolder {
    /// Renews the lock until all processes of the command have ended. Returns the command's exit status, and whether it
    /// ended because the lock was lost.
    async fn hold(mut self) -> anyhow::Result<(ExitStatus, bool, LockGuard)> {
        let mut next_renewal = Instant::now() + self.ttl / RENEWALS;
        let (mut ended, mut is_asleep) = (None, false);
        loop {
            tokio::select! {
                signal = self.job.next_signal() => self.job.signal(signal),
                () = tokio::time::sleep(JOB_POLL) => {}
            }
            match ended {
                Some(status) if self.job.is_gone() => {
                    let is_because_lost = self.is_lost && self.on_lost == OnLost::Kill;
                    return Ok((status, is_because_lost, self.guard));
                }
                Some(_) => {}
                None => match self.job.poll()? {
                    Change::Ended(status) => {
                        ended = Some(status);
                        self.ending.get_or_insert_with(|| Ending::after(REST));
                    }
                    Change::Stopped(by) => is_asleep = self.job.sleep(by).await?,
                    Change::None => {}
                },
            }
            if !self.is_lost && (is_asleep || Instant::now() >= next_renewal) {
                self.renew().await;
                next_renewal = Instant::now() + (self.ttl / RENEWALS).min(self.guard.remaining() / 2).max(JOB_POLL);
                if self.is_lost && self.on_lost == OnLost::Kill {
                    self.ending = Some(Ending::after(Duration::ZERO));
                }
            }
            if let Some(ending) = &mut self.ending {
                ending.go_on(&self.job);
            }
            // The command continues only with a renewed lock: another client may have taken it while this process was
            // suspended.
            if std::mem::take(&mut is_asleep) && self.ending.is_none() {
                self.job.wake();
            }
        }
    }

    /// Renews the lock. Notes if it is lost, or if its time ended without an answer.
    async fn renew(&mut self) {
        let (name, left) = (self.guard.name().to_owned(), self.guard.remaining());
        let why = match tokio::time::timeout(left, self.guard.renew(self.ttl)).await {
            Ok(Ok(true)) => return,
            Ok(Ok(false)) => "somebody else may hold it now".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "nobody answered in time".to_owned(),
        };
        self.is_lost = self.guard.remaining().is_zero();
        let what = if self.is_lost {
            "it is lost"
        } else {
            "it could not be renewed yet"
        };
        screen::complain(&format!("lock {name:?}: {what}: {why}"));
    }
}
