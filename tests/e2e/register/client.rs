//! A client of the test. It has one call under way at a time.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use reqwest::{Client, Method};
use serde_json::{Value, json};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::{MissedTickBehavior, timeout};

use super::cluster::FRONTS;
use super::operation::Operation;
use super::record::Record;
use super::shared::Shared;
use super::wire::{self, CallResult};

/// Least time between two calls of a client. Two cores have to run the programs, the proxies and the checker as well.
const ASK_EVERY: Duration = Duration::from_millis(8);
/// Percentage of calls that are batches.
const BATCH_PERCENT: u32 = 8;
/// Percentage of single changes that have a name.
const NAMED_PERCENT: u32 = 25;
/// Most attempts at a named change with unknown outcome.
const ATTEMPTS: u32 = 3;
/// Percentage of answered named changes that are sent once more.
const REPEATED_PERCENT: u32 = 20;
/// How long a client waits for a kvfront other than its own, which may be paused at that moment.
const ELSEWHERE_PATIENCE: Duration = Duration::from_millis(300);
/// Operations per batch.
const BATCH_OPS: Range<usize> = 2..6;

/// Runs one client until the test ends.
pub(crate) async fn work(shared: Arc<Shared>, retire: UnboundedSender<Arc<Record>>, client: u32, mut rng: StdRng) {
    let http = wire::client();
    let front = client as usize % FRONTS;
    let mut ticks = tokio::time::interval(ASK_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !shared.is_stopped() {
        ticks.tick().await;
        let ops = if rng.random_range(0..100) < BATCH_PERCENT {
            rng.random_range(BATCH_OPS)
        } else {
            1
        };
        let some = |_| {
            let record = shared.some_key(&mut rng, &retire);
            let operation = shared.choose(&record, &mut rng);
            (record, operation)
        };
        let mut asked: Vec<_> = (0..ops).map(some).collect();
        // Some operations are not possible in a batch, so it may end up with one operation or none.
        asked.retain(|(_, operation)| ops == 1 || operation.as_batch_op("").is_some());
        if asked.is_empty() {
            continue;
        }
        let named = asked.len() == 1 && !asked[0].1.is_read() && rng.random_range(0..100) < NAMED_PERCENT;
        let called = shared.clock.now_us();
        if named {
            let (record, operation) = &asked[0];
            let result = ask_by_name(&shared, &http, front, record, operation, &mut rng).await;
            shared.note(record, client, called, operation, &result);
            continue;
        }
        for ((record, operation), result) in asked.iter().zip(ask(&shared, &http, front, &asked).await) {
            shared.note(record, client, called, operation, &result);
        }
    }
}

/// Sends a change under a name, over alternating kvfronts, until its outcome is known. All attempts count as one operation, which takes
/// effect once. Sometimes a completed change is sent again, and must not take effect a second time.
async fn ask_by_name(
    shared: &Shared,
    http: &Client,
    home: usize,
    record: &Record,
    operation: &Operation,
    rng: &mut StdRng,
) -> CallResult {
    let name = request_name(rng);
    let (method, path, body) = operation.as_call(&record.name);
    let mut result = CallResult::NotDone("not tried".to_owned());
    for attempt in 1..=ATTEMPTS {
        // If this kvfront does not know the outcome, try the other one.
        let elsewhere = usize::from(attempt % 2 == 0 && matches!(result, CallResult::Unknown(_)));
        let front = (home + elsewhere) % FRONTS;
        let call = (method.clone(), shared.url(front, &path), body.as_ref());
        let attempted = wire::attempt(http, call, &name, attempt);
        let new_result = if elsewhere == 0 {
            attempted.await
        } else {
            let patient = timeout(ELSEWHERE_PATIENCE, attempted).await;
            patient.unwrap_or_else(|_| CallResult::Unknown(format!("kvfront {front} is away")))
        };
        result = match (result, new_result) {
            (_, wrong @ CallResult::Wrong(_)) => return wrong,
            (CallResult::Answer { body: first, .. }, CallResult::Answer { body: again, .. })
                if matches!(operation, Operation::Incr(_)) && first != again =>
            {
                return CallResult::Wrong(format!("it was answered with {first}, and its repetition with {again}"));
            }
            // This repetition was unnecessary, so its answer does not matter.
            (answered @ CallResult::Answer { .. }, _) => return answered,
            (earlier, new_result) => after(&earlier, operation, new_result),
        };
        let is_enough = match &result {
            CallResult::Answer { body, .. } => {
                !made_for_sure(operation, body) || rng.random_range(0..100) >= REPEATED_PERCENT
            }
            CallResult::Unknown(_) => false,
            CallResult::NotDone(_) | CallResult::Wrong(_) => true,
        };
        if is_enough {
            break;
        }
    }
    result
}

/// What is known of a change after one more attempt, if the earlier ones had no answer.
fn after(earlier: &CallResult, operation: &Operation, attempt: CallResult) -> CallResult {
    let CallResult::Unknown(_) = earlier else {
        return attempt;
    };
    match attempt {
        // This attempt had no effect, but earlier ones may have had one.
        CallResult::NotDone(why) => CallResult::Unknown(why),
        // An earlier attempt may have taken a lock that has ended since. The answer only describes the current state.
        CallResult::Answer { body, .. }
            if body["ok"] == false && matches!(operation, Operation::Acquire { .. } | Operation::Renew { .. }) =>
        {
            CallResult::Unknown(body.to_string())
        }
        known => known,
    }
}

/// True if the answer says that the change took effect. A lock operation that had no effect (the lock was held, or nobody held it) may take
/// effect when it is repeated.
fn made_for_sure(operation: &Operation, body: &Value) -> bool {
    body["ok"] == true && !matches!(operation, Operation::Release(_))
}

/// A UUID of version 7, which consists of the time and random bits.
fn request_name(rng: &mut StdRng) -> String {
    let since_epoch = clock::since_epoch();
    let ms = since_epoch.as_millis() & 0xffff_ffff_ffff;
    let random = rng.random::<u128>() & 0x0fff_3fff_ffff_ffff_ffff;
    let hex = format!("{:032x}", ms << 80 | 7 << 76 | 0b10 << 62 | random);
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// Sends one operation, or several in a batch. Returns the result of each.
async fn ask(shared: &Shared, http: &Client, front: usize, asked: &[(Arc<Record>, Operation)]) -> Vec<CallResult> {
    if let [(record, operation)] = asked {
        let (method, path, body) = operation.as_call(&record.name);
        return vec![wire::call(http, method, shared.url(front, &path), body.as_ref()).await];
    }
    let ops: Vec<_> = asked
        .iter()
        .filter_map(|(record, operation)| operation.as_batch_op(&record.name))
        .collect();
    let result = wire::call(
        http,
        Method::POST,
        shared.url(front, "/kv/batch"),
        Some(&json!({ "ops": ops })),
    )
    .await;
    let CallResult::Answer { status, body } = result else {
        return vec![result; asked.len()];
    };
    let results = body["results"].as_array().map_or(&[][..], Vec::as_slice);
    if results.len() != asked.len() {
        let wrong = format!("a batch of {} was answered with {status} {body}", asked.len());
        return vec![CallResult::Wrong(wrong); asked.len()];
    }
    let of_one = |result: &Value| {
        let status = result["status"].as_u64().and_then(|status| u16::try_from(status).ok());
        wire::call_result(status.unwrap_or_default(), result.clone())
    };
    results.iter().map(of_one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_refused_after_an_attempt_without_an_answer_may_have_been_taken() {
        let acquire = Operation::Acquire { id: 1, owned: false };
        let unknown = CallResult::Unknown("no answer".to_owned());
        let refused = || CallResult::Answer {
            status: 200,
            body: json!({ "ok": false }),
        };
        assert!(matches!(after(&unknown, &acquire, refused()), CallResult::Unknown(_)));
        let not_done = CallResult::NotDone("no quorum".to_owned());
        assert!(matches!(
            after(&not_done, &acquire, refused()),
            CallResult::Answer { .. }
        ));
        assert!(matches!(
            after(&unknown, &Operation::Release(None), refused()),
            CallResult::Answer { .. }
        ));
    }
}
