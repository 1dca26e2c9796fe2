//! Logs when a check starts and stops failing.
//!
//! The checks are sampled, because a loop that hangs reports nothing, and some report both a success and an error in each round.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Checks;
use crate::shutdown::Shutdown;

/// A change is logged once two samples in a row show it.
const SAMPLE_EVERY: Duration = Duration::from_secs(2);
/// A lasting failure is logged again, because logs are rotated.
const REPEAT_EVERY: Duration = Duration::from_hours(24);

pub(super) async fn run(checks: Weak<Mutex<Checks>>, shutdown: Shutdown) {
    let (mut failing, mut logged) = (BTreeSet::new(), BTreeMap::<_, Instant>::new());
    while shutdown.sleep(SAMPLE_EVERY).await
        && let Some(checks) = checks.upgrade()
    {
        for (&check, state) in checks.lock().iter() {
            if let Some(error) = state.failure() {
                if !failing.insert(check) && logged.get(check).is_none_or(|at| at.elapsed() >= REPEAT_EVERY) {
                    logged.insert(check, Instant::now());
                    tracing::warn!(check, %error, "a check is failing");
                }
            } else if !failing.remove(check) && logged.remove(check).is_some() {
                tracing::info!(check, "a check has recovered");
            }
        }
    }
}
