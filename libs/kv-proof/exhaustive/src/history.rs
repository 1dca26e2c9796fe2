//! The history that the clients have observed. It omits everything that does not matter to the checker.

use std::fmt;

use linearizability::{Entry, NEVER, Op, check};
use register::command::Answer;
use register::paxos::proposer::Outcome;

use crate::configuration::{Configuration, FIRST_VALUE, MAX_PROCESSES, Start};
use crate::error::SafetyError;
use crate::verb::Verb;

/// What a client learned about its operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ClientAnswer {
    /// Nothing yet, or that the outcome is unknown. The operation may take effect at any time, or never.
    Pending,
    /// The answer.
    Answer(Op),
    /// That nothing was changed. For a read: that it failed.
    NoEffect,
}

impl fmt::Display for ClientAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pending => f.write_str("that its outcome is unknown"),
            Self::NoEffect => f.write_str("that nothing was done"),
            Self::Answer(op) => write!(f, "{}", Entry::new(0, 0, 0, 0, *op)),
        }
    }
}

/// One operation of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ObservedOperation {
    /// The operations that had been answered when this one was called, one bit each. Nothing else about the order of events matters: an order
    /// of the operations explains the history exactly if it never puts an operation before one that was answered before it was called.
    before: u8,
    answer: ClientAnswer,
}

/// The operations that were called. The last entry stands for the expiry of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct History {
    lines: [Option<ObservedOperation>; MAX_PROCESSES + 1],
}

const END: usize = MAX_PROCESSES;
/// A time after all calls.
const LAST: u64 = 1_000;
/// Time between two calls, with room for answers.
const GAP: u64 = 10;

impl History {
    fn answered(&self) -> u8 {
        let answered = |line: &Option<ObservedOperation>| matches!(line, Some(line) if matches!(line.answer, ClientAnswer::Answer(_)));
        let places = self.lines.iter().enumerate().filter(|(_, line)| answered(line));
        places.fold(0, |all, (place, _)| all | 1 << place)
    }

    /// Adds the call of an operation.
    pub(crate) fn call(mut self, place: usize) -> Self {
        self.lines[place] = Some(ObservedOperation {
            before: self.answered(),
            answer: ClientAnswer::Pending,
        });
        self
    }

    /// From here on, values with a time to live may expire.
    pub(crate) fn may_end(self) -> Self {
        if self.lines[END].is_some() {
            self
        } else {
            self.call(END)
        }
    }

    /// Adds the answer to an operation.
    pub(crate) fn with_answer(mut self, place: usize, answer: ClientAnswer) -> Self {
        if let Some(line) = &mut self.lines[place] {
            line.answer = answer;
            if answer == ClientAnswer::NoEffect {
                line.before = 0;
            }
        }
        self
    }

    /// Checks whether the history is linearizable.
    pub(crate) fn judge(&self, plan: &Configuration) -> Result<(), SafetyError> {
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
        for (place, line) in self.lines.iter().enumerate() {
            let Some(line) = line else { continue };
            let op = match (line.answer, plan.operations.get(place)) {
                (ClientAnswer::NoEffect, _) => continue,
                (ClientAnswer::Answer(op), _) => op,
                (ClientAnswer::Pending, Some(planned)) => match pending(planned.verb) {
                    Some(op) => op,
                    None => continue,
                },
                (ClientAnswer::Pending, None) => {
                    match plan.operations.iter().find_map(|planned| ending(planned.verb)) {
                        Some(value) => Op::End(value),
                        None => continue,
                    }
                }
            };
            let client = u32::try_from(place + 1).unwrap_or(u32::MAX);
            entries.push(Entry::new(client, 0, called(line), self.returned(place, line), op));
        }
        entries
    }

    /// A time just before the first call that came after this answer.
    fn returned(&self, place: usize, line: &ObservedOperation) -> u64 {
        if line.answer == ClientAnswer::Pending {
            return NEVER;
        }
        let saw = |other: &&ObservedOperation| other.before & 1 << place != 0;
        let first = self.lines.iter().flatten().filter(saw).map(called).min();
        first.map_or(LAST, |first| first - GAP / 2)
    }
}

/// The time of an operation's call. The set of answered operations only grows, so its size at each call gives the order of the calls.
fn called(line: &ObservedOperation) -> u64 {
    GAP + GAP * u64::from(line.before.count_ones())
}

fn pending(verb: Verb) -> Option<Op> {
    match verb {
        Verb::Get => None,
        Verb::Put(value) | Verb::PutEnding(value) => Some(Op::Write(Some(value))),
        Verb::Delete => Some(Op::Write(None)),
        Verb::Cas(expected, new) => Some(Op::Cas {
            expected,
            new: Some(new),
            swapped: None,
        }),
    }
}

fn ending(verb: Verb) -> Option<u32> {
    match verb {
        Verb::PutEnding(value) => Some(value),
        _ => None,
    }
}

/// What the client learns from an outcome.
///
/// # Errors
/// If the protocol must never give this outcome to a client.
pub(crate) fn client_answer(verb: Verb, outcome: &Outcome) -> Result<ClientAnswer, SafetyError> {
    let answer = match outcome {
        Outcome::Answered { answer, .. } => answer,
        Outcome::Unavailable { .. } => return Ok(ClientAnswer::NoEffect),
        Outcome::Unknown { .. } if verb == Verb::Get => return Ok(ClientAnswer::NoEffect),
        Outcome::Unknown { .. } => return Ok(ClientAnswer::Pending),
        Outcome::Corrupt { ballot } => return Err(SafetyError::CorruptOutcome(*ballot)),
    };
    let op = match (verb, answer) {
        (Verb::Get, Answer::Value { value, .. }) => Op::Read(Some(number(value)?)),
        (Verb::Get, Answer::Absent) => Op::Read(None),
        (Verb::Put(value) | Verb::PutEnding(value), Answer::Written { .. }) => Op::Write(Some(value)),
        (Verb::Delete, Answer::Written { .. }) => Op::Write(None),
        (Verb::Cas(expected, new), Answer::Swapped { .. }) => Op::Cas {
            expected,
            new: Some(new),
            swapped: Some(true),
        },
        (Verb::Cas(expected, _), Answer::NotSwapped { current, .. }) => Op::CasMissed {
            expected,
            found: current.as_deref().map(number).transpose()?,
        },
        _ => {
            return Err(SafetyError::UnexpectedResponse {
                verb,
                found: Box::new(answer.clone()),
            });
        }
    };
    Ok(ClientAnswer::Answer(op))
}

fn number(text: &str) -> Result<u32, SafetyError> {
    text.parse()
        .map_err(|_| SafetyError::UnwrittenValue { value: text.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounds::Bounds;

    const PUT: ClientAnswer = ClientAnswer::Answer(Op::Write(Some(10)));

    fn plan() -> Configuration {
        Configuration::concurrent(&[Verb::Put(10), Verb::Get, Verb::Get], Bounds::rounds(1))
    }

    fn saw(value: Option<u32>) -> ClientAnswer {
        ClientAnswer::Answer(Op::Read(value))
    }

    #[test]
    fn what_was_read_once_must_not_be_unread() {
        let once = History::default().call(0).call(1).with_answer(1, saw(Some(10))).call(2);
        assert!(once.with_answer(2, saw(Some(10))).judge(&plan()).is_ok());
        assert!(once.with_answer(2, saw(None)).judge(&plan()).is_err());
    }

    #[test]
    fn concurrent_reads_may_see_either() {
        let both = History::default().call(0).call(1).call(2);
        let either = both.with_answer(1, saw(Some(10))).with_answer(2, saw(None));
        assert!(either.judge(&plan()).is_ok());
        assert!(either.with_answer(0, PUT).judge(&plan()).is_ok());
        let no_effect = both
            .with_answer(0, ClientAnswer::NoEffect)
            .with_answer(1, saw(Some(10)));
        assert!(no_effect.judge(&plan()).is_err(), "nobody wrote it");
    }

    #[test]
    fn the_order_of_answers_between_calls_is_forgotten() {
        let called = History::default().call(0).call(1);
        let put_first = called.with_answer(0, PUT).with_answer(1, saw(None)).call(2);
        let get_first = called.with_answer(1, saw(None)).with_answer(0, PUT).call(2);
        assert_eq!(put_first, get_first);
        assert!(
            put_first.with_answer(2, saw(None)).judge(&plan()).is_err(),
            "it was written before"
        );
    }
}
