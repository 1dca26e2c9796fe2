//! Begins and abandons a change, also when a kvfront fails or a response is lost.

use std::time::Duration;

use kv_api::{ChangeEnd, RingBody, RingPhase, RingPreview, RingStatus};
use tokio::time::{Instant, sleep};

use super::edit::Wanted;
use super::failure::Failure;
use super::kvfronts::{Kvfronts, Miss};
use super::tolerance;

/// The pause before an attempt that follows an unclear one.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Decides whether a failed request is sent again: once to each kvfront, and for a while if an attempt may have had its effect.
struct Attempts {
    kvfronts_left: usize,
    deadline: Instant,
    /// The first attempt with an unknown outcome.
    unclear: Option<String>,
}

impl Attempts {
    fn new(kvfronts: &Kvfronts, patience: Duration) -> Self {
        Self { kvfronts_left: kvfronts.count(), deadline: Instant::now() + patience, unclear: None }
    }

    /// Returns when the next attempt is due.
    async fn after(&mut self, miss: Miss) -> Result<(), Failure> {
        self.kvfronts_left = self.kvfronts_left.saturating_sub(1);
        match (miss, &self.unclear) {
            (Miss::Rejected(why), None) => Err(Failure::Rejected(why)),
            (Miss::Away(why) | Miss::Unable(why), None) if self.kvfronts_left == 0 => Err(Failure::Unavailable(why)),
            (Miss::Away(_) | Miss::Unable(_), None) => Ok(()),
            (Miss::Unclear(why), None) => {
                self.unclear = Some(why);
                Ok(())
            }
            (miss, Some(first)) if Instant::now() >= self.deadline => {
                Err(Failure::Unknown(format!("{first}; then {miss}")))
            }
            (_, Some(_)) => {
                sleep(RETRY_PAUSE).await;
                Ok(())
            }
        }
    }
}

/// What the change would do.
pub(super) async fn preview(
    kvfronts: &mut Kvfronts,
    body: &RingBody,
    patience: Duration,
) -> Result<RingPreview, Failure> {
    let mut attempts = Attempts::new(kvfronts, patience);
    loop {
        match kvfronts.preview(body).await {
            Ok(preview) => return Ok(preview),
            // It has no effect, so its outcome is never unknown.
            Err(Miss::Unclear(why)) => attempts.after(Miss::Away(why)).await?,
            Err(miss) => attempts.after(miss).await?,
        }
    }
}

/// Begins the change, and returns its status. Because of `if_number`, at most one attempt takes effect.
pub(super) async fn begin(kvfronts: &mut Kvfronts, wanted: &Wanted, patience: Duration) -> Result<RingStatus, Failure> {
    let (body, mut attempts) = (wanted.body(), Attempts::new(kvfronts, patience));
    loop {
        let miss = match kvfronts.put(&body).await {
            Ok(status) => return Ok(status),
            Err(miss) => miss,
        };
        // The rejection of a repeated request may be caused by the first one.
        if let (Miss::Rejected(why), Some(_)) = (&miss, &attempts.unclear) {
            match kvfronts.status().await {
                Ok(status) if wanted.is_goal_of(&status) => return Ok(status),
                Ok(status) if status.number > wanted.if_number => return Err(Failure::Rejected(why.clone())),
                Ok(_) | Err(_) => {}
            }
        }
        match attempts.after(miss).await {
            Err(Failure::Unavailable(why)) => return Err(why_not_begun(kvfronts, why).await),
            result => result?,
        }
    }
}

/// A kvfront responds 503 both when it cannot be used and when too many nodes are down. The second is a rejection.
async fn why_not_begun(kvfronts: &mut Kvfronts, why: String) -> Failure {
    let survey = kvfronts.survey().await.ok();
    match survey.and_then(|survey| tolerance::exceeded(&survey.status)) {
        Some(advice) => Failure::Rejected(format!("{why}. {advice}")),
        None => Failure::Unavailable(why),
    }
}

/// Abandons the change that `before` shows, and returns the status after it.
pub(super) async fn abandon(
    kvfronts: &mut Kvfronts,
    before: &RingStatus,
    patience: Duration,
) -> Result<RingStatus, Failure> {
    if before.phase == RingPhase::Settled {
        return Err(Failure::Rejected("no change is under way".to_owned()));
    }
    let mut attempts = Attempts::new(kvfronts, patience);
    let mut result = kvfronts.delete().await;
    loop {
        match result {
            Ok(status)
                if status.began_at_ms != before.began_at_ms && status.last_change != Some(ChangeEnd::Abandoned) =>
            {
                return Err(Failure::Rejected(
                    "the change has ended, and another one has begun since; `dronedispatch ring status` shows it"
                        .to_owned(),
                ));
            }
            Ok(status) if status.last_change == Some(ChangeEnd::Abandoned) => return Ok(status),
            Ok(_) => {
                return Err(Failure::Rejected(
                    "the change was completed before it could be abandoned; another change can undo it".to_owned(),
                ));
            }
            Err(miss) => attempts.after(miss).await?,
        }
        // The request names no change, so a blind repetition could abandon somebody else's.
        result = match kvfronts.status().await {
            Ok(status) if status.number < before.number => {
                kvfronts.move_on();
                Err(Miss::Away("a kvfront has not learned of the ring change yet".to_owned()))
            }
            Ok(status) if status.phase != RingPhase::Settled && status.began_at_ms == before.began_at_ms => {
                kvfronts.delete().await
            }
            Err(Miss::Unclear(why)) => Err(Miss::Away(why)),
            other => other,
        };
    }
}
