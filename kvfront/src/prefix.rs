//! Counts and deletes the keys with a prefix, on either engine: scans, and a delete of its own for each key.
//!
//! Neither is atomic. A request works in steps until its [`Budget`] is spent, and then returns the key at which to continue.

use std::time::Duration;

use access::{AUDIT_PREFIX, AUTH_PREFIX};
use kv_api::{CountAnswer, DeletePrefixAnswer, DeletePrefixFailure, MAX_SCAN_LIMIT, RawValue};
use register::Key;
use register::command::{Command, Expect, Precondition, VersionSet};
use register::paxos::proposer::Consistency;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use tokio::time::Instant;

use crate::engine::Engine;
use crate::model::command::KeyCommand;
use crate::model::response::OpError;
use crate::scan::ScanRange;

/// The API keys and the audit log. No role `kv:PREFIX` reaches them, and no prefix delete.
pub(crate) const RESERVED: [&str; 2] = [AUTH_PREFIX, AUDIT_PREFIX];
/// Most keys that one step deletes, all at once. So a step that meets an outage ends after one operation's timeout.
pub(crate) const STEP_KEYS: usize = 128;
/// Bytes of values that one step deletes, unless a single value has more. Nodes send each value once more, and slow ones would miss their
/// timeout with many large ones, in every attempt.
const STEP_BYTES: usize = 1 << 20;
/// No step begins later than this after the first.
const WORK_TIME: Duration = Duration::from_secs(3);
/// Most attempts at one key. The outcome of a delete is unknown if a plain put overtakes it, which is common at a busy key.
const ATTEMPTS_MAX: usize = 4;

/// The reserved prefix that this key or prefix lies in.
pub(crate) fn reserved_prefix_of(key: &str) -> Option<&'static str> {
    RESERVED.into_iter().find(|prefix| key.starts_with(prefix))
}

/// How long a request may continue. Its first step always runs, so that repeated requests reach the end.
struct Budget<'a> {
    engine: &'a Engine,
    until: Instant,
}

impl<'a> Budget<'a> {
    fn start(engine: &'a Engine) -> Self {
        let until = Instant::now() + WORK_TIME;
        Self { engine, until }
    }

    /// It also ends when operation slots run short, so that the request returns its own.
    fn is_spent(&self) -> bool {
        Instant::now() >= self.until || self.engine.room_for(STEP_KEYS).is_err()
    }
}

/// A page of a scan, of whose items only `T` is read.
#[derive(Deserialize)]
struct Page<T> {
    items: Vec<T>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct Listed {
    key: String,
    value: Box<RawValue>,
}

/// The keys of a page that may be deleted, in steps.
fn steps(items: Vec<Listed>) -> Vec<Vec<String>> {
    let (mut steps, mut bytes) = (Vec::<Vec<String>>::new(), 0);
    for Listed { key, value } in items.into_iter().filter(|item| reserved_prefix_of(&item.key).is_none()) {
        bytes += value.get().len();
        match steps.last_mut() {
            Some(step) if step.len() < STEP_KEYS && bytes <= STEP_BYTES => step.push(key),
            _ => {
                steps.push(vec![key]);
                bytes = value.get().len();
            }
        }
    }
    steps
}

async fn page<T: DeserializeOwned>(engine: &Engine, range: &ScanRange) -> Result<Page<T>, OpError> {
    let body = engine.scan(range.clone(), MAX_SCAN_LIMIT).await?;
    serde_json::from_slice(&body).map_err(|error| OpError::Internal(error.to_string()))
}

/// Counts the keys that a scan of `range` returns.
pub(crate) async fn count(engine: &Engine, mut range: ScanRange) -> Result<CountAnswer, OpError> {
    let (budget, mut count) = (Budget::start(engine), 0);
    loop {
        let Page { items, next } = page::<IgnoredAny>(engine, &range).await?;
        count += items.len() as u64;
        if next.is_none() || budget.is_spent() {
            let complete = next.is_none();
            return Ok(CountAnswer { count, complete, next });
        }
        range.after = next;
    }
}

/// A delete that an error has stopped.
#[derive(Debug)]
pub(crate) struct Interrupted {
    pub(crate) cause: OpError,
    pub(crate) progress: DeletePrefixFailure,
}

/// Deletes the keys that a scan of `range` returns, except the [`RESERVED`] ones.
pub(crate) async fn delete(engine: &Engine, range: ScanRange) -> Result<DeletePrefixAnswer, Interrupted> {
    let mut deletion = Deletion { engine, budget: Budget::start(engine), range, deleted: 0 };
    let ended = deletion.run().await;
    let (deleted, next) = (deletion.deleted, deletion.range.after);
    match ended {
        Ok(complete) => Ok(DeletePrefixAnswer { ok: true, deleted, complete, next: next.filter(|_| !complete) }),
        Err(cause) => Err(Interrupted { cause, progress: DeletePrefixFailure { deleted, next } }),
    }
}

struct Deletion<'a> {
    engine: &'a Engine,
    budget: Budget<'a>,
    /// The remaining range. `after` never passes a key whose delete has failed.
    range: ScanRange,
    deleted: u64,
}

impl Deletion<'_> {
    /// Returns whether it has reached the end of the range.
    async fn run(&mut self) -> Result<bool, OpError> {
        loop {
            let Page { items, next } = page::<Listed>(self.engine, &self.range).await?;
            for (index, step) in steps(items).iter().enumerate() {
                if index > 0 && self.budget.is_spent() {
                    return Ok(false);
                }
                self.step(step).await?;
            }
            let Some(next) = next else { return Ok(true) };
            self.range.after = Some(past_reserved(next));
            if self.budget.is_spent() {
                return Ok(false);
            }
        }
    }

    /// Fails with an unknown outcome if any key has one, and otherwise with the first error.
    async fn step(&mut self, keys: &[String]) -> Result<(), OpError> {
        let is_unknown = |result: &Result<bool, OpError>| matches!(result, Err(OpError::Unknown(_)));
        let mut results = self.remove_all(keys.iter()).await;
        for _ in 1..ATTEMPTS_MAX {
            let unknown: Vec<usize> = (0..keys.len()).filter(|&at| is_unknown(&results[at])).collect();
            if unknown.is_empty() || self.budget.is_spent() {
                break;
            }
            let retried = self.remove_all(unknown.iter().map(|&at| &keys[at])).await;
            for (at, result) in unknown.into_iter().zip(retried) {
                // If the key is absent now, it stays unknown who has removed it.
                if result == Ok(true) {
                    results[at] = result;
                }
            }
        }
        self.deleted += results.iter().filter(|result| **result == Ok(true)).count() as u64;
        let done = results.iter().take_while(|result| result.is_ok()).count();
        if let Some(last) = keys[..done].last() {
            self.range.after = Some(last.clone());
        }
        let cause = results.iter().position(is_unknown).unwrap_or(done);
        results.into_iter().nth(cause).transpose().map(drop)
    }

    /// For each key, whether it had a value to remove.
    async fn remove_all(&self, keys: impl Iterator<Item = &String>) -> Vec<Result<bool, OpError>> {
        let commands = keys.map(|key| removal(key)).collect();
        let responses = self.engine.run_all(commands, STEP_KEYS).await.into_iter();
        responses.map(|response| Ok(response?.for_delete()?.ok)).collect()
    }
}

/// A delete with `If-Match: *`. Unlike a plain one, it reports whether there was a value, and keeps the key's history of request ids.
fn removal(key: &str) -> KeyCommand {
    let exists = Precondition { one_of: Some(VersionSet::Any), none_of: None };
    KeyCommand {
        key: Key::data(key),
        command: Command::WriteIf { expect: Expect::Versions(exists), new: None, ttl_ms: None, fence: None },
        consistency: Consistency::Quorum,
        request: None,
    }
}

/// Moves a position inside a reserved prefix to its end, so that a long audit log is not read needlessly.
fn past_reserved(after: String) -> String {
    match reserved_prefix_of(&after) {
        Some(prefix) => after.max(format!("{prefix}{}", char::MAX)),
        None => after,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_limited_by_keys_and_by_bytes() {
        let sizes = [STEP_BYTES + 1, STEP_BYTES / 2, STEP_BYTES / 2].into_iter().chain([1; STEP_KEYS + 1]);
        let item = |bytes| Listed { key: "k".to_owned(), value: RawValue::from_string("1".repeat(bytes)).unwrap() };
        let lengths: Vec<_> = steps(sizes.map(item).collect()).iter().map(Vec::len).collect();
        assert_eq!(lengths, [1, 2, STEP_KEYS, 1]);
    }

    #[test]
    fn skipping_reserved_keys_never_goes_back_or_past_another_key() {
        for inside in ["audit:", "audit:0001", "audit:\u{10FFFF}z"] {
            let moved = past_reserved(inside.to_owned());
            assert!(*moved >= *inside && *moved > *"audit:z" && *moved < *"audit;", "{moved}");
        }
        assert_eq!(past_reserved("audit".to_owned()), "audit");
    }
}
