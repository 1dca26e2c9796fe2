//! `dronedispatch kv leader NAME`: shows who leads an election.

use clap::Args as ClapArgs;
use kv_client::{Kv, LeaderEvent, LockStatus};
use service::Shutdown;

use super::outage::{Outage, probe};
use super::{NO, print_json};
use crate::screen;

/// The settings of `kv leader`.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The election's name
    pub name: String,
    /// Print the current leader, then each change of leader, until Ctrl-C
    #[arg(long, short)]
    pub watch: bool,
}

pub(super) async fn main(kv: &Kv, args: &Args, json: bool, shutdown: &Shutdown) -> anyhow::Result<u8> {
    if args.watch {
        return tokio::select! {
            failed = watch(kv, &args.name, json) => failed,
            never = probe(kv) => match never {},
            () = shutdown.stopped() => Ok(0),
        };
    }
    let status = kv.lock_status(&args.name).await?;
    if json {
        print_json(&status)?;
    } else if status.held {
        screen::answer(&format!("{}\n", screen::name(status.owner.as_deref().unwrap_or_default())))?;
    } else {
        screen::complain(&format!("election {:?}: there is no leader", args.name));
    }
    Ok(if status.held { 0 } else { NO })
}

/// Ends only with an error.
async fn watch(kv: &Kv, name: &str, json: bool) -> anyhow::Result<u8> {
    let (mut leaders, mut outage) = (kv.watch_leader(name), Outage::default());
    let label = format!("election {name:?}");
    loop {
        let leader = match leaders.next().await {
            Ok(LeaderEvent::Changed(leader)) => leader,
            Ok(LeaderEvent::Resumed) => {
                outage.end(&label);
                continue;
            }
            Err(error) => {
                outage.endure(&label, error)?;
                continue;
            }
        };
        outage.end(&label);
        let line = match leader {
            leader if json => serde_json::to_string(&LockStatus {
                name: name.to_owned(),
                held: leader.is_some(),
                fence: leader.as_ref().map(|leader| leader.fence),
                owner: leader.and_then(|leader| leader.owner),
                ..LockStatus::default()
            })?,
            Some(leader) => format!("leader\t{}\t{}", leader.fence, super::locks::column(leader.owner.as_deref())),
            None => "none".to_owned(),
        };
        screen::print(&format!("{line}\n"))?;
    }
}
