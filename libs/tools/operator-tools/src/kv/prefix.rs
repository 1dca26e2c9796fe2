//! `dronedispatch kv count` and `kv del --prefix`, which add up as many requests as their keys need.

use kv_client::Kv;
use serde_json::json;
use service::Shutdown;

use super::{INTERRUPTED, UNKNOWN, exit_code, print_json};
use crate::screen;

pub(super) async fn count(kv: &Kv, prefix: &str, json: bool, shutdown: &Shutdown) -> anyhow::Result<u8> {
    let (mut count, mut after) = (0, None);
    loop {
        let progress = tokio::select! {
            progress = kv.count_prefix(prefix, after.as_deref()) => progress?,
            () = shutdown.stopped() => return Ok(INTERRUPTED),
        };
        count += progress.keys;
        after = progress.next;
        if after.is_none() {
            break;
        }
    }
    if json {
        print_json(&json!({"prefix": prefix, "count": count}))?;
    } else {
        screen::answer(&format!("{count}\n"))?;
    }
    Ok(0)
}

/// Ctrl-C takes effect between two requests, so that the number of deleted keys is known.
pub(super) async fn delete(kv: &Kv, prefix: &str, json: bool, shutdown: &Shutdown) -> anyhow::Result<u8> {
    let (mut deleted, mut after) = (0, None);
    let error = loop {
        match kv.delete_prefix(prefix, after.as_deref()).await {
            Ok(progress) => (deleted, after) = (deleted + progress.keys, progress.next),
            Err(interrupted) => {
                deleted += interrupted.deleted;
                break Some(interrupted.error);
            }
        }
        if after.is_none() {
            if json {
                print_json(&json!({"ok": true, "deleted": deleted}))?;
            } else {
                screen::answer(&format!("{deleted}\n"))?;
            }
            return Ok(0);
        }
        if shutdown.is_stopping() {
            break None;
        }
    };
    let (code, outcome, at_least) = match error.as_ref().map(exit_code) {
        None => (INTERRUPTED, "partial", ""),
        Some(UNKNOWN) => (UNKNOWN, "unknown", "at least "),
        Some(code) if deleted == 0 => (code, "not_done", ""),
        // The other exit codes promise that nothing has changed.
        Some(_) => (UNKNOWN, "partial", ""),
    };
    let why = error.map_or_else(|| "interrupted".to_owned(), |error| error.to_string());
    if json {
        let _ = print_json(&json!({"error": why, "outcome": outcome, "deleted": deleted}));
    }
    screen::complain(&format!("error: {why}"));
    if matches!(code, UNKNOWN | INTERRUPTED) {
        screen::complain(&format!(
            "keys deleted so far: {at_least}{deleted}; run the command again to delete the rest"
        ));
    }
    Ok(code)
}
