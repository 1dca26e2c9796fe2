//! `dronedispatch kv locks`: lists and watches held locks.

use std::borrow::Cow;

use clap::Args as ClapArgs;
use kv_api::{MAX_SCAN_LIMIT, WatchGap};
use kv_client::{Kv, KvError, LockStatus, WatchEvent};
use serde::Serialize;
use service::Shutdown;
use service::visible::visible_in_line;

use super::INTERRUPTED;
use super::outage::{Outage, probe};
use crate::screen;

const LABEL: &str = "kv locks";
/// Pause before a list that has failed is read again.
const RETRY_PAUSE: std::time::Duration = std::time::Duration::from_millis(500);

/// The settings of `kv locks`.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// Only locks whose name starts with this
    #[arg(default_value = "")]
    pub prefix: String,
    /// Print the held locks, then each acquisition, renewal, release and expiry, until Ctrl-C
    #[arg(long, short)]
    pub watch: bool,
}

pub(super) async fn main(kv: &Kv, args: &Args, json: bool, shutdown: &Shutdown) -> anyhow::Result<u8> {
    let line = |lock: &LockStatus| {
        if json {
            return serde_json::to_string(lock);
        }
        let (name, owner) = (column(Some(&lock.name)), column(lock.owner.as_deref()));
        let (fence, left) = (lock.fence.unwrap_or_default(), lock.expires_in_sec.unwrap_or_default());
        Ok(format!("{name}\t{fence}\t{left:.1}\t{owner}"))
    };
    tokio::select! {
        listed = list(kv, &args.prefix, line), if !args.watch => listed.map(|()| 0),
        failed = watch(kv, &args.prefix, json), if args.watch => failed,
        never = probe(kv), if args.watch => match never {},
        () = shutdown.stopped() => Ok(if args.watch { 0 } else { INTERRUPTED }),
    }
}

/// A name or an owner between tabs. It is escaped in a pipe too, where a line break in it would pass for another event.
pub(super) fn column(text: Option<&str>) -> Cow<'_, str> {
    visible_in_line(text.unwrap_or_default())
}

/// Prints a line for each held lock, page by page.
async fn list(kv: &Kv, prefix: &str, line: impl Fn(&LockStatus) -> serde_json::Result<String>) -> anyhow::Result<()> {
    let mut after = None;
    loop {
        let page = kv.locks(prefix, after.as_deref(), MAX_SCAN_LIMIT).await?;
        let lines = page.items.iter().map(|lock| Ok(line(lock)? + "\n"));
        screen::print(&lines.collect::<serde_json::Result<String>>()?)?;
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Ends only with an error. The list is read once the watch is open, so that no change falls between the two.
async fn watch(kv: &Kv, prefix: &str, json: bool) -> anyhow::Result<u8> {
    let listed = |lock: &LockStatus| {
        if json { as_json("listed", lock) } else { Ok(as_text(&lock.name, lock.fence, lock.owner.as_deref())) }
    };
    let print = |line: String| screen::print(&format!("{line}\n"));
    let (mut changes, mut outage, mut is_listed) = (kv.watch_locks(prefix), Outage::default(), false);
    loop {
        match changes.next().await {
            Err(error) => {
                outage.endure(LABEL, error)?;
                continue;
            }
            Ok(WatchEvent::Alive) => {}
            Ok(WatchEvent::Gap { reason }) => {
                is_listed = false;
                print(if json { as_json("gap", &WatchGap { reason })? } else { format!("gap\t{reason}") })?;
            }
            Ok(WatchEvent::Change(change)) if json => print(as_json("change", &change)?)?,
            Ok(WatchEvent::Change(change)) => {
                let fence = change.fence.filter(|_| change.held);
                print(as_text(&change.name, fence, change.owner.as_deref()))?;
            }
        }
        while !is_listed {
            match list(kv, prefix, listed).await {
                Ok(()) => is_listed = true,
                Err(error) => {
                    outage.endure(LABEL, error.downcast::<KvError>()?)?;
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
        outage.end(LABEL);
    }
}

/// A lock without a fence is free.
fn as_text(name: &str, fence: Option<u64>, owner: Option<&str>) -> String {
    match fence {
        Some(fence) => format!("held\t{}\t{fence}\t{}", column(Some(name)), column(owner)),
        None => format!("free\t{}", column(Some(name))),
    }
}

fn as_json(event: &str, data: &impl Serialize) -> serde_json::Result<String> {
    Ok(format!(r#"{{"event":"{event}","data":{}}}"#, serde_json::to_string(data)?))
}
