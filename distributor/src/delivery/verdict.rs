//! What the result of an attempt means for its message, and for the other messages to the same address.

use std::time::Duration;

use http::StatusCode;
use jobs::renewal::RECOVERY;
use jobs::{LaneHealth, Outcome};
use outbound::Reply;
use outbound::meaning::{Class, Meaning};

use crate::channels::{Failure, storable};

/// The consequences of an attempt.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) outcome: Outcome,
    pub(super) lane: LaneHealth,
}

impl Verdict {
    /// Rules out a retry of the last attempt, unless the receiver asks us to wait or may still be starting after the same downtime.
    /// The job's new expiry limits that wait.
    pub(super) fn make_final(&mut self, since_downtime: Duration, reply: Option<&Reply>) {
        let is_throttled = reply.is_some_and(|reply| reply.status == StatusCode::TOO_MANY_REQUESTS);
        let may_wait = matches!(self.outcome, Outcome::Unavailable { retry_after, .. }
            if is_throttled || retry_after.is_some() || since_downtime < RECOVERY);
        if let Some(error) = self.outcome.error().filter(|_| !may_wait) {
            let error = format!("it expired, and its last attempt failed: {error}");
            self.outcome = Outcome::Dead { error };
        }
    }
}

impl From<Outcome> for Verdict {
    fn from(outcome: Outcome) -> Self {
        Self { lane: outcome.lane_health(), outcome }
    }
}

/// Classifies a response or failure. `retries` is the message's `max_retries`.
pub(super) fn classify(result: &Result<Reply, Failure>, retries: Option<i64>) -> Verdict {
    match result {
        Ok(reply) => classify_reply(reply, retries),
        Err(failure) => classify_failure(failure, retries),
    }
}

fn classify_failure(failure: &Failure, retries: Option<i64>) -> Verdict {
    let error = storable(&without_jargon(&failure.to_string()));
    match failure {
        Failure::Partial { failure, .. } => classify_failure(failure, retries),
        Failure::Permanent(_) => Outcome::Dead { error }.into(),
        Failure::Rejected(_) => failed(error, retries).into(),
        Failure::Deferred(_) => failed(error, None).into(),
        Failure::Outage(_) => Outcome::Unavailable { error, retry_after: None }.into(),
        // The message may have arrived, so the attempt counts against `max_retries`.
        Failure::Timeout(_) => {
            Verdict { outcome: failed(error, retries), lane: LaneHealth::Down { retry_after: None } }
        }
    }
}

/// Leaves out what libraries add to an error for their own developers.
fn without_jargon(error: &str) -> String {
    let numbered = error
        .rsplit_once(" (os error ")
        .filter(|(_, number)| number.strip_suffix(')').is_some_and(|number| number.parse::<i32>().is_ok()));
    numbered
        .map_or(error, |(text, _)| text)
        .replace("tcp connect error: ", "")
        .replace("dns error: ", "")
        .replace("failed to lookup address information", "the host name cannot be resolved")
}

/// A failure of one message. Without `retries` it is retried until it expires.
pub(super) fn failed(error: String, retries: Option<i64>) -> Outcome {
    Outcome::Failed { error, repeats_max: retries, pause: None }
}

fn classify_reply(reply: &Reply, retries: Option<i64>) -> Verdict {
    let error = || format!("the receiver answered {}", reply.status_text());
    match Meaning::of_write(reply.status).class {
        Class::Success | Class::SeeOther => Outcome::Done.into(),
        Class::Gone => Outcome::Dead { error: error() }.into(),
        Class::Outage | Class::GatewayTimeout => {
            Outcome::Unavailable { error: error(), retry_after: reply.retry_after() }.into()
        }
        Class::ResponseTimeout => classify_failure(&Failure::Timeout(error()), retries),
        // Even a rejection is retried, because the receiver's owner may repair its cause.
        Class::Blocked
        | Class::NotFound
        | Class::SlowRequest
        | Class::Conflict
        | Class::Rejected
        | Class::ServerError => failed(error(), retries).into(),
    }
}

/// A warning for a redirect that counts as delivered. Only the destination's owner can tell whether it leads to a login page.
pub(super) fn redirect_warning(reply: &Reply) -> Option<String> {
    (Meaning::of_write(reply.status).class == Class::SeeOther)
        .then(|| format!("the receiver answered {}, which counts as delivered", reply.status_text()))
}

#[cfg(test)]
mod tests {
    use http::header::RETRY_AFTER;
    use http::{HeaderMap, HeaderValue};

    use super::*;

    fn pauses(verdict: &Verdict) -> bool {
        matches!(verdict.lane, LaneHealth::Down { .. })
    }

    #[test]
    fn responses_mean_what_the_documentation_says() {
        let verdict = |status: u16| {
            let reply = Reply {
                status: StatusCode::from_u16(status).unwrap(),
                headers: HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_static("7"))]),
                body: bytes::Bytes::new(),
                took: Duration::ZERO,
            };
            classify(&Ok(reply), Some(3))
        };
        for status in 200..600 {
            let verdict = verdict(status);
            let is_outage = [429, 502, 503, 504, 521, 522, 523, 525, 526, 530].contains(&status);
            assert_eq!(pauses(&verdict), is_outage || status == 524, "{status}");
            assert_eq!(matches!(verdict.outcome, Outcome::Unavailable { .. }), is_outage, "{status}");
            match verdict.outcome {
                Outcome::Done => assert!(status < 300 || status == 303),
                Outcome::Dead { .. } => assert_eq!(status, 410),
                Outcome::Unavailable { retry_after, .. } => assert_eq!(retry_after, Some(Duration::from_secs(7))),
                Outcome::Failed { repeats_max, .. } => {
                    assert!(status >= 300 && ![303, 410].contains(&status) && repeats_max == Some(3), "{status}");
                }
                Outcome::Later(_) => panic!("{status} is no result"),
            }
        }
    }

    #[test]
    fn a_receiver_that_asks_to_wait_does_not_use_up_the_last_attempt() {
        let (early, late) = (Duration::ZERO, RECOVERY * 100);
        for (status, has_retry_after, since_downtime, is_final) in [
            (429, true, late, false),
            (429, false, late, false),
            (503, true, late, false),
            (503, false, early, false),
            (503, false, late, true),
            (500, true, early, true),
        ] {
            let reply = Reply {
                status: StatusCode::from_u16(status).unwrap(),
                headers: HeaderMap::from_iter(has_retry_after.then_some((RETRY_AFTER, HeaderValue::from(1)))),
                body: bytes::Bytes::new(),
                took: Duration::ZERO,
            };
            let mut verdict = classify_reply(&reply, None);
            verdict.make_final(since_downtime, Some(&reply));
            assert_eq!(matches!(verdict.outcome, Outcome::Dead { .. }), is_final, "{status}");
        }
    }

    #[test]
    fn only_outages_and_timeouts_pause_a_lane() {
        let why = || "why".to_owned();
        let outage = Outcome::Unavailable { error: "no connection: why".to_owned(), retry_after: None };
        for (failure, outcome, is_paused) in [
            (Failure::Permanent(why()), Outcome::Dead { error: why() }, false),
            (Failure::Rejected(why()), failed(why(), Some(3)), false),
            (Failure::Deferred(why()), failed(why(), None), false),
            (Failure::Timeout(why()), failed(why(), Some(3)), true),
            (Failure::Outage(why()), outage, true),
        ] {
            let verdict = classify(&Err(failure), Some(3));
            assert_eq!((pauses(&verdict), verdict.outcome), (is_paused, outcome));
        }
    }
}
