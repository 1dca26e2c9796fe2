//! The history that the clients have observed. It omits everything that does not matter to the checker.

use std::fmt;

use linearizability::{Entry, NEVER, Op, check};
use register::command::Answer;
use register::paxos::proposer::Outcome;

use crate::configuration::{Configuration, FIRST_VALUE, MAX_PROCESSES, Start};
use crate::error::SafetyError;
use crate::verb::Verb;

/// An operation's result, as its client knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ClientResult {
    /// Nothing yet, or that the outcome is unknown. The operation may take effect at any time, or never.
    Pending,
    /// The response.
    Completed(Op),
    /// That nothing was changed. For a read: that it failed.
    NoEffect,
}

impl fmt::Display for ClientResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pending => f.write_str("that its outcome is unknown"),
            Self::NoEffect => f.write_str("that nothing was done"),
            Self::Completed(op) => write!(f, "{}", Entry::new(0, 0, 0, 0, *op)),
        }
    }
}

/// One operation of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ObservedOperation {
    /// The operations that had returned when this one was called, one bit each. Nothing else about the order of events matters: an order
    /// of the operations explains the history exactly if it never puts an operation before one that returned before it was called.
    before: u8,
    response: ClientResult,
}

/// The operations that were called. The last entry stands for the expiry of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct History {
    lines: [Option<ObservedOperation>; MAX_PROCESSES + 1],
}

const END: usize = MAX_PROCESSES;
/// A time after all calls.
const LAST: u64 = 1_000;
/// Time between two calls, with room for responses.
const GAP: u64 = 10;

impl History {
    fn completed(&self) -> u8 {
        let completed = |line: &Option<ObservedOperation>| matches!(line, Some(line) if matches!(line.response, ClientResult::Completed(_)));
        let slots = self.lines.iter().enumerate().filter(|(_, line)| completed(line));
        slots.fold(0, |all, (slot, _)| all | 1 << slot)
    }

    /// Adds the call of an operation.
    pub(crate) fn call(mut self, slot: usize) -> Self {
        self.lines[slot] = Some(ObservedOperation { before: self.completed(), response: ClientResult::Pending });
        self
    }

    /// From here on, values with a time to live may expire.
    pub(crate) fn may_end(self) -> Self {
        if self.lines[END].is_some() { self } else { self.call(END) }
    }

    /// Adds the response to an operation.
    pub(crate) fn with_response(mut self, slot: usize, response: ClientResult) -> Self {
        if let Some(line) = &mut self.lines[slot] {
            line.response = response;
            if response == ClientResult::NoEffect {
                line.before = 0;
            }
        }
        self
    }

    /// Checks whether the history is linearizable.
    pub(crate) fn check(&self, plan: &Configuration) -> Result<(), SafetyError> {
        check(&self.entries(plan)).map(|_| ()).map_err(SafetyError::History)
    }

    /// The history as one line, for comparing explorations.
    pub(crate) fn line(&self, plan: &Configuration) -> String {
        let entries = self.entries(plan);
        let shown = entries.iter().map(|entry| {
            let (client, called, returned) = (entry.client, entry.called, entry.returned.min(LAST));
            format!("{client}: {entry} ({called} to {returned})")
        });
        shown.collect::<Vec<_>>().join(", ")
    }

    fn entries(&self, plan: &Configuration) -> Vec<Entry> {
        let mut entries = Vec::new();
        if let Start::Holding { tombstone, .. } = plan.start {
            entries.push(Entry::new(0, 0, 0, 0, Op::Write((!tombstone).then_some(FIRST_VALUE))));
        }
        for (slot, line) in self.lines.iter().enumerate() {
            let Some(line) = line else { continue };
            let op = match (line.response, plan.operations.get(slot)) {
                (ClientResult::NoEffect, _) => continue,
                (ClientResult::Completed(op), _) => op,
                (ClientResult::Pending, Some(planned)) => match pending(planned.verb) {
                    Some(op) => op,
                    None => continue,
                },
                (ClientResult::Pending, None) => {
                    match plan.operations.iter().find_map(|planned| ending(planned.verb)) {
                        Some(value) => Op::End(value),
                        None => continue,
                    }
                }
            };
            let client = u32::try_from(slot + 1).unwrap_or(u32::MAX);
            entries.push(Entry::new(client, 0, called(line), self.returned(slot, line), op));
        }
        entries
    }

    /// A time just before the first call that came after this response.
    fn returned(&self, slot: usize, line: &ObservedOperation) -> u64 {
        if line.response == ClientResult::Pending {
            return NEVER;
        }
        let saw = |other: &&ObservedOperation| other.before & 1 << slot != 0;
        let first = self.lines.iter().flatten().filter(saw).map(called).min();
        first.map_or(LAST, |first| first - GAP / 2)
    }
}

/// The time of an operation's call. The set of completed operations only grows, so its size at each call gives the order of the calls.
fn called(line: &ObservedOperation) -> u64 {
    GAP + GAP * u64::from(line.before.count_ones())
}

fn pending(verb: Verb) -> Option<Op> {
    match verb {
        Verb::Get => None,
        Verb::Put(value) | Verb::PutEnding(value) => Some(Op::Write(Some(value))),
        Verb::Delete => Some(Op::Write(None)),
        Verb::Cas(expected, new) => Some(Op::Cas { expected, new: Some(new), swapped: None }),
    }
}

fn ending(verb: Verb) -> Option<u32> {
    match verb {
        Verb::PutEnding(value) => Some(value),
        _ => None,
    }
}

/// The client's result for an outcome.
///
/// # Errors
/// If the protocol must never give this outcome to a client.
pub(crate) fn client_result(verb: Verb, outcome: &Outcome) -> Result<ClientResult, SafetyError> {
    let response = match outcome {
        Outcome::Answered { answer: response, .. } => response,
        Outcome::Unavailable { .. } => return Ok(ClientResult::NoEffect),
        Outcome::Unknown { .. } if verb == Verb::Get => return Ok(ClientResult::NoEffect),
        Outcome::Unknown { .. } => return Ok(ClientResult::Pending),
        Outcome::Corrupt { ballot } => return Err(SafetyError::CorruptOutcome(*ballot)),
    };
    let op = match (verb, response) {
        (Verb::Get, Answer::Value { value, .. }) => Op::Read(Some(number(value)?)),
        (Verb::Get, Answer::Absent) => Op::Read(None),
        (Verb::Put(value) | Verb::PutEnding(value), Answer::Written { .. }) => Op::Write(Some(value)),
        (Verb::Delete, Answer::Written { .. }) => Op::Write(None),
        (Verb::Cas(expected, new), Answer::Swapped { .. }) => Op::Cas { expected, new: Some(new), swapped: Some(true) },
        (Verb::Cas(expected, _), Answer::NotSwapped { current, .. }) => {
            Op::CasMissed { expected, found: current.as_deref().map(number).transpose()? }
        }
        _ => {
            return Err(SafetyError::UnexpectedResponse { verb, found: Box::new(response.clone()) });
        }
    };
    Ok(ClientResult::Completed(op))
}

fn number(text: &str) -> Result<u32, SafetyError> {
    text.parse().map_err(|_| SafetyError::UnwrittenValue { value: text.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounds::Bounds;

    const PUT: ClientResult = ClientResult::Completed(Op::Write(Some(10)));

    fn plan() -> Configuration {
        Configuration::concurrent(&[Verb::Put(10), Verb::Get, Verb::Get], Bounds::rounds(1))
    }

    fn saw(value: Option<u32>) -> ClientResult {
        ClientResult::Completed(Op::Read(value))
    }

    #[test]
    fn a_later_read_must_not_return_an_older_value() {
        let once = History::default().call(0).call(1).with_response(1, saw(Some(10))).call(2);
        assert!(once.with_response(2, saw(Some(10))).check(&plan()).is_ok());
        assert!(once.with_response(2, saw(None)).check(&plan()).is_err());
    }

    #[test]
    fn concurrent_reads_may_see_either() {
        let both = History::default().call(0).call(1).call(2);
        let either = both.with_response(1, saw(Some(10))).with_response(2, saw(None));
        assert!(either.check(&plan()).is_ok());
        assert!(either.with_response(0, PUT).check(&plan()).is_ok());
        let no_effect = both.with_response(0, ClientResult::NoEffect).with_response(1, saw(Some(10)));
        assert!(no_effect.check(&plan()).is_err(), "nobody wrote it");
    }

    #[test]
    fn the_order_of_responses_between_calls_is_ignored() {
        let called = History::default().call(0).call(1);
        let put_first = called.with_response(0, PUT).with_response(1, saw(None)).call(2);
        let get_first = called.with_response(1, saw(None)).with_response(0, PUT).call(2);
        assert_eq!(put_first, get_first);
        assert!(put_first.with_response(2, saw(None)).check(&plan()).is_err(), "it was written before");
    }
}
