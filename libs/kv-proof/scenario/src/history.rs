//! The clients' requests and responses, as the linearizability checker needs them. Its time is the step number.

use std::num::NonZeroU32;

use linearizability::{Entry, NEVER, Op};
use register::command::{Answer, Command, Expect};
use register::paxos::proposer::{Outcome, Retry};
use register::{HlcTime, Key, RequestId};

use crate::error::StepError;
use crate::names::ProposerId;
use crate::proposer::Machine;
use crate::script::{ClientRequest, Verb};
use crate::trace::Operation;

/// The lease of every lock.
pub(crate) const LEASE_MS: u64 = 10_000;
/// Keys and locks in one scenario. Every step lists all their records.
pub(crate) const MAX_KEYS: usize = 4;
/// Requests in one scenario, without retries. Each try of the checker takes longer with every unknown outcome.
const MAX_REQUESTS: usize = 40;
/// A read whose request id is a multiple of this requests values from both homes. Others request a digest from one, which would add
/// messages that no lesson is about.
const FULL_READ_ID: u64 = 64;

/// A request, across its retries.
#[derive(Debug)]
struct Call {
    client: ProposerId,
    request: ClientRequest,
    command: Command,
    id: RequestId,
    called_ms: u64,
    entry: Entry,
    /// The first step at which its lease may have expired.
    lease_end: Option<usize>,
}

impl Call {
    /// Only these carry a client's request id. With one, a put would not be a blind write.
    fn is_retryable(&self) -> bool {
        matches!(self.request.verb, Verb::Cas { .. } | Verb::Incr)
    }

    fn machine(&self, retry: Retry) -> Machine {
        Machine::operation(self.request.key.clone(), self.command.clone(), retry)
    }
}

#[derive(Debug, Default)]
pub(crate) struct History {
    pub(crate) keys: Vec<Key>,
    /// One for each attempt.
    pub(crate) operations: Vec<Operation>,
    calls: Vec<Call>,
}

impl History {
    /// Records a new request, and returns its state machine.
    pub(crate) fn call(
        &mut self,
        client: ProposerId,
        request: &ClientRequest,
        step: usize,
        now_ms: u64,
    ) -> Result<Machine, StepError> {
        if self.is_full() {
            return Err(StepError::TooManyRequests { max: MAX_REQUESTS });
        }
        let number = small(self.calls.len() + 1);
        let (command, op) = self.translate(client, request, number)?;
        let mut entry = Entry::new(small(client.0), self.key_number(&request.key)?, step as u64, NEVER, op);
        if let Command::Put { fence, .. } = command {
            entry.fence = fence;
        }
        let id = RequestId(u64::from(number) * FULL_READ_ID);
        let call = Call { client, request: request.clone(), command, id, called_ms: now_ms, entry, lease_end: None };
        let machine = call.machine(if call.is_retryable() { Retry::First(id) } else { Retry::Never(id) });
        self.calls.push(call);
        self.add_attempt(client, request.to_string(), step);
        Ok(machine)
    }

    /// Records another attempt at the client's last request. For the checker, all attempts are one operation.
    pub(crate) fn retry(&mut self, client: ProposerId, step: usize) -> Result<(ClientRequest, Machine), StepError> {
        let call = self.unresolved(client).ok_or(StepError::NothingToRetry(client))?;
        let machine =
            call.machine(Retry::Repeated { request: call.id, not_before: HlcTime::from_unix_ms(call.called_ms) });
        let request = call.request.clone();
        self.add_attempt(client, format!("retry {request}"), step);
        Ok((request, machine))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.calls.len() == MAX_REQUESTS
    }

    pub(crate) fn can_retry(&self, client: ProposerId) -> bool {
        self.unresolved(client).is_some()
    }

    /// The token and the fence of the last lock that the client was granted: of this lock, or of any.
    pub(crate) fn last_grant(&self, client: ProposerId, lock: Option<&Key>) -> Option<(u32, u64)> {
        self.calls.iter().rev().find_map(|call| match call.entry.op {
            Op::Acquire { token, .. } if call.client == client && lock.is_none_or(|lock| *lock == call.request.key) => {
                Some((token, call.entry.fence?))
            }
            _ => None,
        })
    }

    /// The highest value in any request so far.
    pub(crate) fn highest_value(&self) -> u32 {
        let written = self.calls.iter().map(|call| match call.request.verb {
            Verb::Put(new) | Verb::FencedPut(new) | Verb::Cas { new, .. } => new,
            _ => 0,
        });
        written.max().unwrap_or(0)
    }

    /// Ends the client's current attempt.
    pub(crate) fn respond(&mut self, client: ProposerId, outcome: &Outcome, step: usize) {
        let call = self.calls.iter_mut().rfind(|call| call.client == client);
        let attempt = self.operations.iter_mut().rfind(|attempt| attempt.client == client.name());
        let (Some(call), Some(attempt)) = (call, attempt) else {
            return;
        };
        (attempt.returned, attempt.response) = (Some(step), Some(response(outcome)));
        match outcome {
            Outcome::Answered { answer, .. } => {
                call.entry.returned = step as u64;
                record_result(&mut call.entry, answer);
            }
            // The store claims that nothing was changed. Removing the entry makes the checker hold it to that.
            Outcome::Unavailable { .. } => call.entry.called = NEVER,
            // The entry stays pending: it may take effect at any time, or never.
            Outcome::Unknown { .. } | Outcome::Corrupt { .. } => {}
        }
    }

    pub(crate) fn expire_leases(&mut self, step: usize, now_ms: u64) {
        for call in &mut self.calls {
            if call.request.verb == Verb::Lock && call.called_ms + LEASE_MS <= now_ms {
                call.lease_end.get_or_insert(step);
            }
        }
    }

    /// The history as the checker's input.
    pub(crate) fn entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for Call { entry, command, lease_end, .. } in &self.calls {
            let is_pending_read = command.is_read() && entry.returned == NEVER;
            if !is_pending_read && !self.is_early_rejection(entry) {
                entries.push(*entry);
            }
            if let (Op::Acquire { token, .. }, Some(step)) = (entry.op, lease_end) {
                entries.push(Entry::new(entry.client, entry.key, *step as u64, NEVER, Op::End(token)));
            }
        }
        entries
    }

    /// Whether a write was rejected for the higher fence of an unfinished write. The store allows that, because the fence proves that
    /// the lock has a newer holder. The checker knows only the fences of writes that took effect, so it cannot check this response.
    fn is_early_rejection(&self, rejected: &Entry) -> bool {
        let entries = self.calls.iter().map(|call| &call.entry);
        let mut causes = entries.filter(|other| other.key == rejected.key && other.fence == rejected.refused_below);
        rejected.fence < rejected.refused_below
            && causes.clone().any(|cause| cause.called < rejected.returned)
            && !causes.any(|cause| cause.refused_below.is_none() && cause.returned < rejected.called)
    }

    fn unresolved(&self, client: ProposerId) -> Option<&Call> {
        let last = self.calls.iter().rfind(|call| call.client == client)?;
        (last.is_retryable() && last.entry.called != NEVER && last.entry.returned == NEVER).then_some(last)
    }

    fn add_attempt(&mut self, client: ProposerId, request: String, called: usize) {
        self.operations.push(Operation { client: client.name(), request, called, returned: None, response: None });
    }

    fn key_number(&mut self, key: &Key) -> Result<u32, StepError> {
        if let Some(index) = self.keys.iter().position(|known| known == key) {
            return Ok(small(index));
        }
        if self.keys.len() == MAX_KEYS {
            return Err(StepError::TooManyKeys { key: key.clone(), max: MAX_KEYS });
        }
        self.keys.push(key.clone());
        Ok(small(self.keys.len() - 1))
    }

    /// The request as the proposer's command and as the checker's operation. `number` is unique, and serves as a lock's token.
    fn translate(&self, client: ProposerId, request: &ClientRequest, number: u32) -> Result<(Command, Op), StepError> {
        let text = |number: u32| number.to_string().into();
        let put = |value, fence| (Command::Put { value: text(value), ttl_ms: None, fence }, Op::Write(Some(value)));
        let grant =
            |lock| self.last_grant(client, lock).ok_or_else(|| StepError::NoLock { client, request: request.clone() });
        Ok(match request.verb {
            Verb::Get => (Command::Get, Op::Read(None)),
            Verb::Put(value) => put(value, None),
            Verb::FencedPut(value) => put(value, Some(grant(None)?.1)),
            Verb::Delete => (Command::Delete { version: None, fence: None }, Op::Write(None)),
            Verb::Cas { expected, new } => (
                Command::Cas { expect: Expect::Value(expected.into()), new: text(new), fence: None },
                Op::Cas { expected, new: Some(new), swapped: None },
            ),
            Verb::Incr => (
                Command::Increment { by: 1, ttl_ms: None, fence: None },
                Op::Incr { by: NonZeroU32::MIN, result: None },
            ),
            Verb::Lock => (
                Command::Acquire { token: text(number), owner: Some(client.name().into()), ttl_ms: LEASE_MS },
                Op::Acquire { token: number, owned: true, took: None },
            ),
            Verb::Unlock => {
                let token = Some(grant(Some(&request.key))?.0);
                (Command::Release { token: token.map(text) }, Op::Release { token, freed: None })
            }
        })
    }
}

fn record_result(entry: &mut Entry, answer: &Answer) {
    match (&mut entry.op, answer) {
        (_, Answer::FenceTooLow { seen }) => entry.refused_below = Some(*seen),
        (Op::Read(found), Answer::Value { value, .. }) => *found = value.parse().ok(),
        (&mut Op::Cas { expected, .. }, Answer::NotSwapped { current, .. }) => {
            let found = current.as_ref().and_then(|value| value.parse().ok());
            entry.op = Op::CasMissed { expected, found };
        }
        (Op::Cas { swapped, .. }, Answer::Swapped { .. }) => *swapped = Some(true),
        (Op::Incr { result, .. }, Answer::Incremented { value, .. }) => *result = u32::try_from(*value).ok(),
        (Op::Acquire { took, .. }, Answer::Locked { fence, .. }) => (*took, entry.fence) = (Some(true), Some(*fence)),
        (Op::Acquire { took, .. }, Answer::LockHeld { .. }) => *took = Some(false),
        (Op::Release { freed, .. }, Answer::Released(is_free)) => *freed = Some(*is_free),
        // The entries of a write and of a read that found nothing are complete already.
        _ => {}
    }
}

/// The response as the client sees it.
pub(crate) fn response(outcome: &Outcome) -> String {
    let answer = match outcome {
        Outcome::Answered { answer, .. } => answer,
        Outcome::Unavailable { .. } => return "unavailable".to_owned(),
        Outcome::Unknown { .. } => return "unknown".to_owned(),
        Outcome::Corrupt { .. } => return "corrupt".to_owned(),
    };
    match answer {
        Answer::Value { value, .. } => value.to_string(),
        Answer::Absent => "none".to_owned(),
        Answer::Incremented { value, .. } => value.to_string(),
        Answer::NotSwapped { current, .. } => format!("failed, found {}", current.as_deref().unwrap_or("none")),
        Answer::FenceTooLow { seen } => format!("rejected, seen fence {seen}"),
        Answer::Locked { fence, .. } => format!("ok, fence {fence}"),
        Answer::LockHeld { owner: Some(owner), .. } => format!("failed, held by {owner}"),
        Answer::Written { .. } | Answer::Swapped { .. } | Answer::Released(true) => "ok".to_owned(),
        _ => "failed".to_owned(),
    }
}

fn small(count: usize) -> u32 {
    u32::try_from(count).expect("the step limit bounds every count")
}
