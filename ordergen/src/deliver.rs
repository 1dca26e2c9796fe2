//! Sends one order: attempts, pauses, and when to give up.
//!
//! All attempts of an order carry the same `Idempotency-Key`, so the system stores the order once, however many
//! attempts arrive.

use std::time::Duration;

use domain::fleet_kind::MADE_UP_KEY_PREFIX;
use domain::order::NewOrder;
use http_client::header::RETRY_AFTER;
use http_client::{Client, Error, Response, StatusCode, Url};
use rand::RngExt;
use serde::Deserialize;
use service::Shutdown;
use service::clock::backoff;
use tokio::time::Instant;

use crate::report::Errors;
use crate::time_limit::{TimeLimit, until};

/// Most attempts per order. With [`Pauses::default`] they take about 40 s, which is longer than the restart of any part
/// of the system.
pub(crate) const ATTEMPTS_MAX: u32 = 12;

/// The longest `Retry-After` that is honoured.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

/// Bytes of an answer that are read. The system's answers are far shorter. The rest of a longer answer is not read, and
/// its connection is closed.
const ANSWER_MAX_BYTES: usize = 64 * 1024;

/// Bytes of an error's text that are logged if it is not in the system's format.
const DETAIL_MAX_BYTES: usize = 300;

/// Pauses between attempts. Each is twice as long as the one before, and a random part of up to half is left out, so
/// that orders that failed together are not repeated together.
#[derive(Debug, Clone, Copy)]
pub struct Pauses {
    /// Longest pause after the first attempt.
    pub first: Duration,
    /// The longest pause.
    pub max: Duration,
}

impl Default for Pauses {
    fn default() -> Self {
        Self { first: Duration::from_millis(200), max: Duration::from_secs(5) }
    }
}

impl Pauses {
    /// The pause after attempt `attempt` (the first is 0). It is never shorter than the pause that the server asked
    /// for.
    pub(crate) fn after(self, attempt: u32, asked: Option<Duration>, dice: f64) -> Duration {
        let full = backoff::delay(self.first, self.max, attempt);
        let own = full.mul_f64(0.5 + dice.clamp(0.0, 1.0) / 2.0);
        asked.map_or(own, |asked| asked.min(RETRY_AFTER_MAX) + own.mul_f64(0.5))
    }
}

/// What became of an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// 201.
    Accepted,
    /// 200: an earlier attempt had arrived.
    Repeated,
    /// 409: it is made up, and the data belong to a real fleet.
    Unwanted,
    /// Refused, or out of attempts or time.
    Failed,
    /// The run was stopped before the result was known.
    Unfinished,
}

/// The result of sending one order.
#[derive(Debug, Clone)]
pub(crate) struct SubmitResult {
    pub(crate) outcome: Outcome,
    pub(crate) retries: u64,
    /// Attempts answered with 429.
    pub(crate) limited: u64,
    /// The id of the accepted order.
    pub(crate) id: Option<String>,
    pub(crate) rejection: Option<Rejection>,
}

/// A response that no retry can change.
#[derive(Debug, Clone)]
pub(crate) struct Rejection {
    pub(crate) status: StatusCode,
    pub(crate) detail: String,
}

/// Sends orders. All of them share it.
#[derive(Debug)]
pub(crate) struct OrderSender {
    pub(crate) client: Client,
    pub(crate) url: Url,
    pub(crate) pauses: Pauses,
    pub(crate) limit: TimeLimit,
    pub(crate) errors: Errors,
    pub(crate) shutdown: Shutdown,
}

/// The result of one attempt.
enum Attempt {
    /// Accepted, with the id of the order, or unwanted.
    Done(Outcome, Option<String>),
    Rejected(Rejection),
    /// Should be tried again, after the pause that the server asked for.
    Again {
        asked: Option<Duration>,
        limited: bool,
    },
}

impl OrderSender {
    /// Sends `order` until it is accepted, refused, out of attempts or time, or the run is stopped.
    /// The last order of a wave announces the next one, so that the dashboard can explain the pause.
    pub(crate) async fn deliver(&self, order: &NewOrder, key: &str, next_wave: Option<Instant>) -> SubmitResult {
        let mut result =
            SubmitResult { outcome: Outcome::Unfinished, retries: 0, limited: 0, id: None, rejection: None };
        tokio::select! {
            () = self.attempts(order, key, next_wave, &mut result) => {}
            () = until(self.limit.responses) => {
                self.errors.note("given up", &format!("{key}: not accepted by the end of the run"));
                result.outcome = Outcome::Failed;
            }
        }
        result
    }

    async fn attempts(&self, order: &NewOrder, key: &str, next_wave: Option<Instant>, result: &mut SubmitResult) {
        for attempt in 0..ATTEMPTS_MAX {
            result.retries = u64::from(attempt);
            let asked = match self.attempt(order, key, next_wave).await {
                Attempt::Done(outcome, id) => {
                    tracing::debug!(key, ?outcome, retries = result.retries, "order");
                    (result.outcome, result.id) = (outcome, id);
                    return;
                }
                Attempt::Rejected(rejection) => {
                    tracing::debug!(key, status = %rejection.status, retries = result.retries, "order rejected");
                    (result.outcome, result.rejection) = (Outcome::Failed, Some(rejection));
                    return;
                }
                Attempt::Again { asked, limited } => {
                    result.limited += u64::from(limited);
                    asked
                }
            };
            let last = attempt + 1 == ATTEMPTS_MAX;
            let pause = self.pauses.after(attempt, asked, rand::rng().random());
            if !last && !self.shutdown.sleep(pause).await {
                return;
            }
        }
        self.errors.note("given up", &format!("{key}: not accepted in {ATTEMPTS_MAX} attempts"));
        result.outcome = Outcome::Failed;
    }

    async fn attempt(&self, order: &NewOrder, key: &str, next_wave: Option<Instant>) -> Attempt {
        let mut request = self.client.post(&self.url).header("idempotency-key", key.as_bytes()).json(order);
        if let Some(Ok(seconds)) = next_wave.map(|at| u32::try_from(at.duration_since(Instant::now()).as_secs())) {
            request = request.header("dronedispatch-pause", &seconds.to_string());
        }
        let answer = match request.send().await {
            Ok(answer) => answer,
            Err(error) => {
                let class = match error {
                    Error::Connect(_) => "connect",
                    Error::Timeout => "timeout",
                    _ => "broken off",
                };
                self.errors.note(class, &error.to_string());
                return Attempt::Again { asked: None, limited: false };
            }
        };
        let status = answer.status();
        let accepted = match status {
            StatusCode::CREATED => Some(Outcome::Accepted),
            StatusCode::OK => Some(Outcome::Repeated),
            _ => None,
        };
        let asked = retry_after(&answer);
        // The body is always read, because only then can the connection be reused.
        let text = answer.beginning(ANSWER_MAX_BYTES).await.unwrap_or_default();
        if let Some(outcome) = accepted {
            let order = serde_json::from_slice::<Order>(&text);
            return Attempt::Done(outcome, order.ok().map(|order| order.id));
        }
        if status == StatusCode::CONFLICT && key.starts_with(MADE_UP_KEY_PREFIX) {
            return Attempt::Done(Outcome::Unwanted, None);
        }
        let detail = detail(text);
        self.errors.note(status.as_str(), &detail);
        match status {
            StatusCode::TOO_MANY_REQUESTS
            | StatusCode::BAD_GATEWAY
            | StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::GATEWAY_TIMEOUT => Attempt::Again { asked, limited: status == StatusCode::TOO_MANY_REQUESTS },
            _ => Attempt::Rejected(Rejection { status, detail }),
        }
    }
}

/// Reads `Retry-After` in whole seconds. The system's servers do not use the form with a date.
fn retry_after(answer: &Response) -> Option<Duration> {
    let text = answer.headers().get(RETRY_AFTER)?.to_str().ok()?;
    text.trim().parse().ok().map(Duration::from_secs)
}

/// The fields of an accepted order that are used.
#[derive(Deserialize)]
struct Order {
    id: String,
}

/// The fields of an error that are used.
#[derive(Deserialize)]
struct Problem {
    detail: String,
}

/// The `detail` of an error answer, otherwise the beginning of its text.
fn detail(mut text: Vec<u8>) -> String {
    if let Ok(problem) = serde_json::from_slice::<Problem>(&text) {
        return problem.detail;
    }
    text.truncate(DETAIL_MAX_BYTES);
    String::from_utf8_lossy(&text).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_with_jitter_up_to_the_most() {
        let pauses = Pauses::default();
        let ms = |attempt, dice| pauses.after(attempt, None, dice).as_millis();
        assert_eq!((ms(0, 0.0), ms(0, 1.0)), (100, 200));
        assert_eq!((ms(2, 0.0), ms(2, 1.0)), (400, 800));
        assert_eq!((ms(30, 0.0), ms(30, 1.0)), (2500, 5000));
    }

    #[test]
    fn what_the_server_asks_for_is_never_undercut_but_bounded() {
        let pauses = Pauses::default();
        let asked = |sec| pauses.after(0, Some(Duration::from_secs(sec)), 0.0);
        assert!(asked(3) >= Duration::from_secs(3) && asked(3) < Duration::from_secs(4));
        assert!(asked(1_000_000) <= RETRY_AFTER_MAX + pauses.max);
    }
}
