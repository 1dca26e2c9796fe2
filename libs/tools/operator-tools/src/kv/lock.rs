//! `dronedispatch kv lock NAME -- CMD`: runs a command while it holds a lock.
//!
//! The command gets `LOCK_FENCE` in its environment and should send it with its writes (`kv put --fence`), so that writes
//! of a former holder are rejected. If the lock is lost, or cannot be renewed before it expires, the command is ended.

use std::time::Duration;

use clap::Args as ClapArgs;
use kv_client::{Acquisition, Holder, Kv, KvError, LockGuard, LockRequest};
use serde_json::json;
use service::Shutdown;
use service::settings::{non_negative_sec, positive_sec};

use super::INTERRUPTED;
use super::supervisor::{self, Format, Lease, MisplacedCommand, OnLost, Policy, Renewal, TAKEN, Terms};
use super::waiting::{self, Attempt};
use crate::screen;

/// The settings of `kv lock`.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The lock's name
    pub name: String,
    /// Time to live: others wait up to this long after this process dies, seconds
    #[arg(long, default_value = "30", value_parser = positive_sec, value_name = "SEC")]
    pub ttl: f64,
    /// Seconds to wait if the lock is held
    #[arg(long, default_value = "0", value_parser = non_negative_sec, value_name = "SEC")]
    pub wait: f64,
    /// Owner shown in lock listings; by default the user name and process id
    #[arg(long)]
    pub owner: Option<String>,
    /// What to do if the lock is lost while the command runs
    #[arg(long, value_enum, default_value = "kill")]
    pub on_lost: OnLost,
    #[command(flatten)]
    misplaced: MisplacedCommand,
    /// The command and its arguments; it gets LOCK_NAME and LOCK_FENCE in its environment
    #[arg(last = true, required = true, value_name = "CMD")]
    pub command: Vec<String>,
}

pub(super) async fn main(kv: &Kv, args: &Args, format: Format<'_>, shutdown: &Shutdown) -> anyhow::Result<u8> {
    let owner = args.owner.clone().unwrap_or_else(|| {
        let user = std::env::var("USER").unwrap_or_else(|_| "somebody".to_owned());
        format!("{user}, process {}", std::process::id())
    });
    let terms = Terms {
        label: format!("lock {:?}", args.name),
        ttl: supervisor::ttl(args.ttl)?,
        policy: Policy::OnLost(args.on_lost),
        renewal_timeout: None,
        command: &args.command,
        format,
        shutdown,
    };
    let mut holder = None;
    let wait = Some(args.wait);
    let guard = acquire(kv, &args.name, &owner, wait, &terms, |seen| holder = Some(seen.clone())).await?;
    // Ctrl-C ends the wait like its time limit does.
    match (guard, holder) {
        (Some(guard), _) => hold(guard, &terms).await,
        (None, Some(holder)) => Ok(give_up(&args.name, &holder, &terms)),
        (None, None) => Ok(INTERRUPTED),
    }
}

/// Waits for the lock, and passes each holder that it meets to `on_held`. Returns `None` at the time limit or on Ctrl-C.
pub(super) async fn acquire(
    kv: &Kv,
    name: &str,
    owner: &str,
    wait_sec: Option<f64>,
    terms: &Terms<'_>,
    mut on_held: impl FnMut(&Holder),
) -> Result<Option<LockGuard>, KvError> {
    let ttl = terms.ttl;
    let attempt = async |wait| {
        let request = LockRequest { name, owner, ttl, wait };
        match kv.acquire_unless(request, terms.shutdown.stopped()).await? {
            Some(Acquisition::Granted(mut guard)) => {
                // The response was late, or this process was suspended while it waited.
                if guard.remaining() < ttl / 2 && !guard.renew(ttl).await? {
                    let detail = format!("lock {name:?} expired before the command could start");
                    return Err(KvError::Unavailable { detail });
                }
                Ok(Attempt::Granted(guard))
            }
            Some(Acquisition::Held(holder)) => {
                on_held(&holder);
                Ok(Attempt::Taken)
            }
            None => Ok(Attempt::Interrupted),
        }
    };
    waiting::until_granted(&terms.label, wait_sec, terms.shutdown, attempt).await
}

/// Runs the command under the lock, and releases the lock.
pub(super) async fn hold(guard: LockGuard, terms: &Terms<'_>) -> anyhow::Result<u8> {
    let environment = [("LOCK_NAME", guard.name().to_owned()), ("LOCK_FENCE", guard.fence.to_string())];
    let result = json!({"lock": guard.name(), "held": true, "fence": guard.fence});
    supervisor::run(guard, terms, &environment, result).await
}

/// Says who holds the lock, and returns the exit code.
pub(super) fn give_up(name: &str, holder: &Holder, terms: &Terms<'_>) -> u8 {
    let expires_in_sec = holder.expires_in.map(|left| left.as_secs_f64());
    // The holder's fence is left out, so that no script takes it for its own.
    terms.print_result(&json!({"lock": name, "held": false, "owner": holder.owner, "expires_in_sec": expires_in_sec}));
    let left = expires_in_sec.map_or_else(String::new, |sec| format!(", for up to {sec:.1} s"));
    let owner = holder.owner.as_ref();
    let owner = owner.map_or_else(String::new, |owner| format!(" (owner {owner:?})"));
    screen::complain(&format!("{}: somebody else holds it{left}{owner}", terms.label));
    TAKEN
}

impl Lease for LockGuard {
    fn remaining(&self) -> Option<Duration> {
        Some(Self::remaining(self))
    }

    async fn renew(&mut self, terms: &Terms<'_>) -> Result<Renewal, KvError> {
        Ok(if Self::renew(self, terms.ttl).await? {
            Renewal::Kept
        } else {
            Renewal::Lost("somebody else may hold it now".to_owned())
        })
    }

    async fn end(self) -> Result<(), KvError> {
        self.release().await.map(drop)
    }
}
