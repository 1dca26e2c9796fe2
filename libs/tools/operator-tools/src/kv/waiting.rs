//! Waits for a lock or a key that somebody else has, also through outages of the KV.

use std::time::{Duration, Instant};

use kv_client::KvError;
use service::Shutdown;

use super::outage::Outage;

/// Longest wait of one request. A kvfront that hangs is left after this time plus the request's timeout.
const ROUND: Duration = Duration::from_secs(5);
/// Shortest time from one attempt to the next, for servers that respond at once instead of waiting.
const PACE: Duration = Duration::from_millis(250);

/// The outcome of one attempt.
pub(super) enum Attempt<T> {
    Granted(T),
    /// Somebody else has it.
    Taken,
    /// By Ctrl-C.
    Interrupted,
}

/// Repeats `attempt`, whose argument is how long the server may wait, for `wait_sec` or else without limit. Returns `None` at
/// the time limit or on Ctrl-C.
///
/// # Errors
/// A rejected request, or an outage at the time limit.
pub(super) async fn until_granted<T>(
    label: &str,
    wait_sec: Option<f64>,
    shutdown: &Shutdown,
    mut attempt: impl AsyncFnMut(Duration) -> Result<Attempt<T>, KvError>,
) -> Result<Option<T>, KvError> {
    let limit = wait_sec.and_then(|sec| Duration::try_from_secs_f64(sec).ok());
    let (limit, started) = (limit.unwrap_or(Duration::MAX), Instant::now());
    let left = || limit.saturating_sub(started.elapsed());
    let mut outage = Outage::default();
    // An unknown outcome stays unknown until an attempt gets a response.
    let mut unknown = None;
    // The first attempt does not wait, so that the user learns at once who has it.
    let (mut wait, mut pace) = (Duration::ZERO, Duration::ZERO);
    loop {
        let asked = Instant::now();
        match attempt(wait).await {
            Ok(Attempt::Granted(granted)) => return Ok(Some(granted)),
            Ok(Attempt::Interrupted) => return Ok(None),
            Ok(Attempt::Taken) if left().is_zero() => return Ok(None),
            Ok(Attempt::Taken) => {
                unknown = None;
                outage.end(label);
            }
            Err(error) if left().is_zero() => return Err(unknown.unwrap_or(error)),
            Err(error) => {
                if error.is_outcome_unknown() {
                    unknown = Some(error.clone());
                }
                outage.endure(label, error)?;
            }
        }
        if !shutdown.sleep(pace.saturating_sub(asked.elapsed()).min(left())).await || shutdown.is_stopping() {
            return Ok(None);
        }
        (wait, pace) = (left().min(ROUND), PACE);
    }
}
