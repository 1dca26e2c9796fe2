//! The loops that follow the city and remove its old chunks.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use city_store::{Follower, Source as _, Sweeper};
use domain::keys::DISPATCHER_ALIVE;
use service::{Heartbeat, Shutdown, Tasks};
use tokio::time::{Instant, sleep, timeout_at};

use super::Zones;
use crate::clock::aligned;

/// How often the city's version is read. This read also shows whether the KV responds.
const KV_CHECK_EVERY: Duration = Duration::from_millis(500);
/// If that read takes longer, other loops do not rely on it.
const KV_CHECK_SLOW: Duration = Duration::from_millis(50);
/// After this long without a response from the KV the gateway is not ready.
const KV_MAX_SILENCE: Duration = Duration::from_secs(5);
/// How often the chunks in use are compared with their checksum.
const VERIFY_EVERY: Duration = Duration::from_mins(1);
/// How often unused chunks are swept while there are some, or after the city has changed.
const SWEEP_EVERY: Duration = Duration::from_secs(10);
/// How often they are swept otherwise. Only a sweep finds the chunks of a writer that crashed.
const IDLE_SWEEP_EVERY: Duration = Duration::from_mins(10);

/// Starts the loops. Their checks in `/ready` are `kv`, which is required, and `city` and `city sweep`, which only show errors.
pub(crate) fn start(zones: &Arc<Zones>, tasks: &Tasks) {
    let city = tasks.check("city", Duration::MAX);
    tasks.spawn("kv", KV_MAX_SILENCE, |kv, shutdown| follow(Arc::clone(zones), kv, city, shutdown));
    tasks.spawn("city sweep", Duration::MAX, |beat, shutdown| sweep(Arc::clone(zones), beat, shutdown));
}

/// Other loops use these methods to notice an outage of the KV without reading it themselves.
impl Zones {
    /// Whether the last check of the KV has succeeded, and the next one is not late.
    pub(crate) fn has_kv_responded(&self) -> bool {
        self.kv_check_late_at().is_some_and(|at| Instant::now() < at)
    }

    /// Waits until the next check of the KV has ended, or is late.
    pub(crate) async fn next_kv_check(&self) {
        let mut checks = self.kv_checked_at.subscribe();
        if let Some(late_at) = self.kv_check_late_at() {
            // Either way, `has_kv_responded` has the result.
            let _ = timeout_at(late_at, checks.changed()).await;
        }
    }

    fn kv_check_late_at(&self) -> Option<Instant> {
        let checked_at = *self.kv_checked_at.borrow();
        checked_at.map(|at| at + KV_CHECK_EVERY + KV_CHECK_SLOW)
    }
}

async fn follow(zones: Arc<Zones>, kv: Heartbeat, city: Heartbeat, shutdown: Shutdown) {
    let (mut has_read, mut verified_at) = (false, Instant::now());
    loop {
        let verify = |follower: &mut Follower| {
            if verified_at.elapsed() >= VERIFY_EVERY {
                follower.doubt_chunks();
                verified_at = Instant::now();
            }
        };
        let outcome = tokio::select! {
            outcome = zones.refresh(verify) => outcome,
            never = probe(&zones, &kv) => match never {},
            () = shutdown.stopped() => return,
        };
        zones.kv_checked_at.send_replace(outcome.is_ok().then(Instant::now));
        match outcome {
            Ok(current) => {
                let problem = current.snapshot.problem_text();
                // The first success makes the check pass permanently. A later one would clear the error for a moment.
                if !std::mem::replace(&mut has_read, true) || problem.is_none() {
                    city.ok();
                }
                if let Some(problem) = problem {
                    city.failed(problem);
                }
                kv.ok();
            }
            Err(error) => kv.failed(error),
        }
        tokio::select! {
            () = sleep(aligned(KV_CHECK_EVERY)) => {}
            () = zones.wake.notified() => {}
            () = shutdown.stopped() => return,
        }
    }
}

/// Keeps the check `kv` up to date while a large city is prepared. All gateways do that at once, and must stay ready.
async fn probe(zones: &Zones, kv: &Heartbeat) -> Infallible {
    loop {
        sleep(2 * KV_CHECK_EVERY).await;
        match zones.kv.read(DISPATCHER_ALIVE).await {
            Ok(_) => kv.ok(),
            Err(error) => kv.failed(error),
        }
    }
}

async fn sweep(zones: Arc<Zones>, beat: Heartbeat, shutdown: Shutdown) {
    beat.ok();
    let mut sweeper = Sweeper::default();
    // The version and the time of the last sweep that left nothing to do.
    let mut clean = None;
    while shutdown.sleep(SWEEP_EVERY).await {
        let (version, now) = (zones.current().snapshot.version.clone(), Instant::now());
        if matches!(&clean, Some((swept, at)) if *swept == version && now.duration_since(*at) < IDLE_SWEEP_EVERY) {
            continue;
        }
        let outcome = tokio::select! {
            outcome = sweeper.sweep(&zones.kv, now) => outcome,
            () = shutdown.stopped() => return,
        };
        match outcome {
            Ok(swept) => {
                clean = (swept.waiting == 0).then_some((version, now));
                beat.ok();
            }
            Err(error) => beat.failed(error),
        }
    }
}
