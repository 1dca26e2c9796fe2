//! Reads the `retry` of a call.

use std::iter::successors;
use std::time::Duration;

use expr::Json;
use workflow_api::document::{ATTEMPTS_DEFAULT, ATTEMPTS_MAX, Backoff, Retry};

use super::fields::Fields;
use super::findings::Result;
use super::names::check_part;
use crate::definition::{DELAY_DEFAULT, MAX_DELAY_DEFAULT, RetryPolicy};
use crate::duration;

/// Services remember idempotency keys for a day, so a longer pause could repeat an effect.
const DELAY_MAX: Duration = Duration::from_hours(24);

pub(super) fn parse(step: &Fields<'_>) -> Result<RetryPolicy> {
    let Some(retry) = step.object("retry")? else {
        return Ok(RetryPolicy { attempts: ATTEMPTS_DEFAULT, has_fixed_pause: false, delays: Vec::new() });
    };
    check_part::<Retry>(&retry);
    let attempts = retry.typed("max_attempts", &format!("a number from 1 to {ATTEMPTS_MAX}"), |json| {
        let attempts = u32::try_from(json.as_u64()?).ok()?;
        (1..=ATTEMPTS_MAX).contains(&attempts).then_some(attempts)
    });
    let backoff = retry.choice("backoff", Backoff::ALL, Backoff::name);
    let (listed, computed) = (listed_delays(&retry), backoff.and_then(|backoff| backoff_delays(&retry, backoff)));
    let (attempts, listed) = (attempts?, listed?);
    let for_each_delay = listed.as_ref().and_then(|delays| u32::try_from(delays.len() + 1).ok());
    if attempts.zip(for_each_delay).is_some_and(|(given, needed)| given < needed) {
        retry.warn("delays", "has more delays than there are retries; raise max_attempts");
    }
    Ok(RetryPolicy {
        attempts: attempts.or(for_each_delay).unwrap_or(ATTEMPTS_DEFAULT),
        has_fixed_pause: backoff? == Backoff::Fixed,
        delays: listed.unwrap_or(computed?),
    })
}

fn listed_delays(retry: &Fields<'_>) -> Result<Option<Vec<Duration>>> {
    let expected = format!("a list of 1 to {} durations, such as [\"1s\", \"1m\"]", ATTEMPTS_MAX - 1);
    let fits = |items: &&Vec<Json>| (1..ATTEMPTS_MAX as usize).contains(&items.len());
    let Some(items) = retry.typed("delays", &expected, |json| json.as_array().filter(fits))? else {
        return Ok(None);
    };
    for other in ["delay", "max_delay", "backoff"] {
        if retry.is_set(other) {
            retry.warn(other, "has no effect beside delays");
        }
    }
    let delays = items.iter().enumerate();
    let delays: Vec<_> = delays.map(|(index, json)| delay(retry, &format!("delays[{index}]"), json)).collect();
    delays.into_iter().collect::<Result<_>>().map(Some)
}

/// The pauses that `delay` and `max_delay` ask for. There are none without these fields.
fn backoff_delays(retry: &Fields<'_>, backoff: Backoff) -> Result<Vec<Duration>> {
    let read = |field| retry.get(field).map(|json| delay(retry, field, json)).transpose();
    let (first, most) = (read("delay"), read("max_delay"));
    let (first, most) = match (first?, most?) {
        (None, None) => return Ok(Vec::new()),
        (Some(first), Some(most)) if most < first => {
            return Err(retry.invalid("max_delay", format!("{most:?}; expected at least delay, {first:?}")));
        }
        (Some(first), most) => (first, most.unwrap_or(first.max(MAX_DELAY_DEFAULT))),
        (None, Some(most)) => (DELAY_DEFAULT.min(most), most),
    };
    if backoff == Backoff::Fixed {
        if retry.is_set("max_delay") {
            retry.warn("max_delay", "has no effect with a fixed backoff");
        }
        return Ok(vec![first]);
    }
    let next = |last: &Duration| (*last < most).then(|| clock::backoff::delay(*last, most, 1));
    Ok(successors(Some(first), next).collect())
}

fn delay(retry: &Fields<'_>, field: &str, json: &Json) -> Result<Duration> {
    match duration::positive(json) {
        Ok(delay) if delay <= DELAY_MAX => Ok(delay),
        Ok(_) => Err(retry.unexpected(field, json, "at most 24h, for which services remember idempotency keys")),
        Err(issue) => Err(retry.invalid(field, issue)),
    }
}
