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

use super::faults::FRONTS;
use super::operation::Operation;
use super::record::Record;
use super::requests::{self, CallResult};
use super::shared::Shared;

/// Least time between two calls of a client. Two cores have to run the programs, the proxies and the checker as well.
const CALL_EVERY: Duration = Duration::from_millis(8);
/// Percentage of calls that are batches.
const BATCH_PERCENT: u32 = 8;
/// Percentage of single changes that have a request id.
const WITH_ID_PERCENT: u32 = 25;
/// Most attempts at a change with a request id with unknown outcome.
const ATTEMPTS: u32 = 3;
/// Percentage of successful changes with an id that are sent once more.
const REPEATED_PERCENT: u32 = 20;
/// How long a client waits for a kvfront other than its own, which may be paused at that moment.
const OTHER_FRONT_TIMEOUT: Duration = Duration::from_millis(300);
/// Operations per batch.
const BATCH_OPS: Range<usize> = 2..6;

/// Runs one client until the test ends.
pub(crate) async fn work(shared: Arc<Shared>, retire: UnboundedSender<Arc<Record>>, client: u32, mut rng: StdRng) {
    let http = requests::client();
    let front = client as usize % FRONTS;
    let mut ticks = tokio::time::interval(CALL_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !shared.is_stopped() {
        ticks.tick().await;
        let ops = if rng.random_range(0..100) < BATCH_PERCENT { rng.random_range(BATCH_OPS) } else { 1 };
        let pick = |_| {
            let record = shared.pick_key(&mut rng, &retire);
            let operation = shared.choose(&record, &mut rng);
            (record, operation)
        };
        let mut operations: Vec<_> = (0..ops).map(pick).collect();
        // Some operations are not possible in a batch, so it may end up with one operation or none.
        operations.retain(|(_, operation)| ops == 1 || operation.as_batch_op("").is_some());
        if operations.is_empty() {
            continue;
        }
        let has_id = operations.len() == 1 && !operations[0].1.is_read() && rng.random_range(0..100) < WITH_ID_PERCENT;
        let called = shared.clock.now_us();
        if has_id {
            let (record, operation) = &operations[0];
            let result = send_with_id(&shared, &http, front, record, operation, &mut rng).await;
            shared.add(record, client, called, operation, &result);
            continue;
        }
        for ((record, operation), result) in
            operations.iter().zip(send_operations(&shared, &http, front, &operations).await)
        {
            shared.add(record, client, called, operation, &result);
        }
    }
}

/// Sends a change with a request id, over alternating kvfronts, until its outcome is known. All attempts count as one operation, which
/// takes effect once. Sometimes a completed change is sent again, and must not take effect a second time.
async fn send_with_id(
    shared: &Shared,
    http: &Client,
    own_front: usize,
    record: &Record,
    operation: &Operation,
    rng: &mut StdRng,
) -> CallResult {
    let name = request_id(rng);
    let (method, path, body) = operation.as_call(&record.name);
    let mut result = CallResult::NotDone("not tried".to_owned());
    for attempt in 1..=ATTEMPTS {
        // If this kvfront does not know the outcome, try the other one.
        let offset = usize::from(attempt % 2 == 0 && matches!(result, CallResult::Unknown(_)));
        let front = (own_front + offset) % FRONTS;
        let call = (method.clone(), shared.url(front, &path), body.as_ref());
        let attempted = requests::attempt(http, call, &name, attempt);
        let new_result = if offset == 0 {
            attempted.await
        } else {
            let limited = timeout(OTHER_FRONT_TIMEOUT, attempted).await;
            limited.unwrap_or_else(|_| CallResult::Unknown(format!("kvfront {front} timed out")))
        };
        result = match (result, new_result) {
            (_, violation @ CallResult::Invalid(_)) => return violation,
            (CallResult::Response { body: first, .. }, CallResult::Response { body: again, .. })
                if matches!(operation, Operation::Incr(_)) && first != again =>
            {
                return CallResult::Invalid(format!("it got the response {first}, and its repetition {again}"));
            }
            // This repetition was unnecessary, so its response does not matter.
            (first_result @ CallResult::Response { .. }, _) => return first_result,
            (earlier, new_result) => merge_attempt(&earlier, operation, new_result),
        };
        let is_enough = match &result {
            CallResult::Response { body, .. } => {
                !took_effect(operation, body) || rng.random_range(0..100) >= REPEATED_PERCENT
            }
            CallResult::Unknown(_) => false,
            CallResult::NotDone(_) | CallResult::Invalid(_) => true,
        };
        if is_enough {
            break;
        }
    }
    result
}

/// The outcome of a change after one more attempt, if the earlier ones had no response.
fn merge_attempt(earlier: &CallResult, operation: &Operation, attempt: CallResult) -> CallResult {
    let CallResult::Unknown(_) = earlier else {
        return attempt;
    };
    match attempt {
        // This attempt had no effect, but earlier ones may have had one.
        CallResult::NotDone(why) => CallResult::Unknown(why),
        // An earlier attempt may have taken a lock that has ended since. The response only describes the current state.
        CallResult::Response { body, .. }
            if body["ok"] == false && matches!(operation, Operation::Acquire { .. } | Operation::Renew { .. }) =>
        {
            CallResult::Unknown(body.to_string())
        }
        known => known,
    }
}

/// True if the response says that the change took effect. A lock operation that had no effect (the lock was held, or nobody held it) may
/// take effect when it is repeated.
fn took_effect(operation: &Operation, body: &Value) -> bool {
    body["ok"] == true && !matches!(operation, Operation::Release(_))
}

/// A UUID of version 7, which consists of the time and random bits.
fn request_id(rng: &mut StdRng) -> String {
    let since_epoch = clock::since_epoch();
    let ms = since_epoch.as_millis() & 0xffff_ffff_ffff;
    let random = rng.random::<u128>() & 0x0fff_3fff_ffff_ffff_ffff;
    let hex = format!("{:032x}", ms << 80 | 7 << 76 | 0b10 << 62 | random);
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// Sends one operation, or several in a batch. Returns the result of each.
async fn send_operations(
    shared: &Shared,
    http: &Client,
    front: usize,
    operations: &[(Arc<Record>, Operation)],
) -> Vec<CallResult> {
    if let [(record, operation)] = operations {
        let (method, path, body) = operation.as_call(&record.name);
        return vec![requests::call(http, method, shared.url(front, &path), body.as_ref()).await];
    }
    let ops: Vec<_> = operations.iter().filter_map(|(record, operation)| operation.as_batch_op(&record.name)).collect();
    let result = requests::call(http, Method::POST, shared.url(front, "/kv/batch"), Some(&json!({ "ops": ops }))).await;
    let CallResult::Response { status, body } = result else {
        return vec![result; operations.len()];
    };
    let results = body["results"].as_array().map_or(&[][..], Vec::as_slice);
    if results.len() != operations.len() {
        let violation = format!("a batch of {} got the response {status} {body}", operations.len());
        return vec![CallResult::Invalid(violation); operations.len()];
    }
    let parse_result = |result: &Value| {
        let status = result["status"].as_u64().and_then(|status| u16::try_from(status).ok());
        requests::call_result(status.unwrap_or_default(), result.clone())
    };
    results.iter().map(parse_result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_that_is_denied_after_an_unknown_outcome_may_have_been_acquired() {
        let acquire = Operation::Acquire { id: 1, owned: false };
        let unknown = CallResult::Unknown("no response".to_owned());
        let rejected = || CallResult::Response { status: 200, body: json!({ "ok": false }) };
        assert!(matches!(merge_attempt(&unknown, &acquire, rejected()), CallResult::Unknown(_)));
        let not_done = CallResult::NotDone("no quorum".to_owned());
        assert!(matches!(merge_attempt(&not_done, &acquire, rejected()), CallResult::Response { .. }));
        assert!(matches!(merge_attempt(&unknown, &Operation::Release(None), rejected()), CallResult::Response { .. }));
    }
}
