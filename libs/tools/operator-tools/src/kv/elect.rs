//! `dronedispatch kv elect NAME -- CMD`: runs a command while this process is the leader.
//!
//! The leader is the holder of the lock `NAME`. Unlike `kv lock`, a candidate waits without limit, and its command is
//! stopped before the lock can expire. After a loss it exits: whether the command may start again is its caller's decision.

use std::time::Duration;

use clap::Args as ClapArgs;
use kv_client::{Holder, Kv};
use service::Shutdown;
use service::settings::{non_negative_sec, positive_sec};

use super::supervisor::{self, Format, MisplacedCommand, Policy, Terms};
use super::{INTERRUPTED, lock};
use crate::screen;

/// A renewal is given at least this long, if the lock lasts. The client has left a silent kvfront by then.
const RENEWAL_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The settings of `kv elect`.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The election's name, which is also its lock's
    pub name: String,
    /// Leader identity shown to observers, such as an address; by default the host name and process id
    #[arg(long)]
    pub owner: Option<String>,
    /// Time to live: a successor waits up to this long after this process dies, seconds
    #[arg(long, default_value = "15", value_parser = positive_sec, value_name = "SEC")]
    pub ttl: f64,
    /// Give up after this many seconds without becoming the leader; by default never
    #[arg(long, value_parser = non_negative_sec, value_name = "SEC")]
    pub wait: Option<f64>,
    #[command(flatten)]
    misplaced: MisplacedCommand,
    /// The command and its arguments; it gets LOCK_NAME and LOCK_FENCE in its environment
    #[arg(last = true, required = true, value_name = "CMD")]
    pub command: Vec<String>,
}

pub(super) async fn main(kv: &Kv, args: &Args, format: Format<'_>, shutdown: &Shutdown) -> anyhow::Result<u8> {
    let owner = args.owner.clone().unwrap_or_else(|| {
        let host = hostname::get().unwrap_or_default();
        format!("{}, process {}", host.to_string_lossy(), std::process::id())
    });
    let ttl = supervisor::ttl(args.ttl)?;
    let terms = Terms {
        label: format!("election {:?}", args.name),
        ttl,
        policy: Policy::BeforeExpiry,
        // A kvfront that hangs must leave time to try another, within the third of the time to live that renewals have.
        renewal_timeout: (kv.kvfronts() > 1).then(|| (ttl / 6).max(RENEWAL_TIMEOUT_MIN)),
        command: &args.command,
        format,
        shutdown,
    };
    let mut leader: Option<Holder> = None;
    let on_held = |seen: &Holder| {
        let known = leader.replace(seen.clone());
        if known.is_none_or(|known| known.fence != seen.fence) && args.wait.is_none_or(|sec| sec > 0.0) {
            let who = seen.owner.as_ref();
            let who = who.map_or_else(|| "somebody else".to_owned(), |owner| format!("{owner:?}"));
            screen::complain(&format!("{}: {who} leads; waiting", terms.label));
        }
    };
    let guard = lock::acquire(kv, &args.name, &owner, args.wait, &terms, on_held).await?;
    match (guard, leader) {
        (Some(guard), _) => {
            screen::complain(&format!("{}: elected as {owner:?}, with fence {}", terms.label, guard.fence));
            lock::hold(guard, &terms).await
        }
        (None, Some(leader)) if !shutdown.is_stopping() => Ok(lock::give_up(&args.name, &leader, &terms)),
        (None, _) => Ok(INTERRUPTED),
    }
}
