//! Finds the response that makes a history wrong.

use super::Checker;
use super::explore::SearchResult;
use crate::cut::known_at;
use crate::history::{Entry, ModelKind, Time};
use crate::model::{State, after};
use crate::violation::{Violation, ViolationKind};

pub(super) fn key_of(history: &[Entry]) -> u32 {
    history.first().map_or(0, |entry| entry.key)
}

pub(super) fn malformed(history: &[Entry]) -> Violation {
    let early = |entry: &Entry| entry.returned < entry.called;
    let stuck: Vec<usize> = (0..history.len()).filter(|&position| early(&history[position])).collect();
    let explanation = match stuck.first() {
        Some(&position) => {
            format!("`{}` of client {} was answered before it was asked", history[position], history[position].client)
        }
        None => "operations of a lock and of a register on one key".to_owned(),
    };
    Violation {
        key: key_of(history),
        kind: ViolationKind::Malformed,
        model: ModelKind::of(history),
        history: history.to_vec(),
        order: Vec::new(),
        stuck,
        explanation,
    }
}

impl Checker {
    /// The violation of a history that is not linearizable: the first response that makes it so, and an order that explains everything
    /// before.
    pub(super) fn explain(&mut self, history: &[Entry], model: ModelKind) -> Violation {
        let mut return_times: Vec<Time> = history.iter().filter(|e| e.is_certain()).map(|e| e.returned).collect();
        return_times.sort_unstable();
        return_times.dedup();
        let wrong = self.first_wrong(history, model, &return_times);
        let time = return_times.get(wrong).copied();
        let returned_then = |entry: &Entry| entry.is_certain() && Some(entry.returned) == time;
        let stuck: Vec<usize> = (0..history.len()).filter(|&position| returned_then(&history[position])).collect();
        let before = wrong.checked_sub(1).map(|before| return_times[before]);
        let (order, state) = self.order_until(history, model, before);
        let mut explanation = match before {
            Some(before) => format!(
                "all answers until {before} can be explained (an order that does so ends with {state}), but not"
            ),
            None => format!("a key that starts with {state} cannot give"),
        };
        for &position in &stuck {
            let entry = &history[position];
            explanation += &format!(" `{entry}` of client {}", entry.client);
        }
        explanation += &format!(", answered at {}", time.unwrap_or_default());
        Violation {
            key: key_of(history),
            kind: ViolationKind::NotLinearizable,
            model: Some(model),
            history: history.to_vec(),
            order,
            stuck,
            explanation,
        }
    }

    /// The index of the first response that makes the history wrong. The whole history is known to be wrong, so there is one.
    fn first_wrong(&mut self, history: &[Entry], model: ModelKind, return_times: &[Time]) -> usize {
        let (mut right, mut wrong) = (0, return_times.len().saturating_sub(1));
        while right < wrong {
            let middle = right.midpoint(wrong);
            let known: Vec<Entry> = known_at(history, return_times[middle]).map(|(_, entry)| entry).collect();
            if self.search(&known, model) == SearchResult::NoOrder {
                wrong = middle;
            } else {
                right = middle + 1;
            }
        }
        wrong
    }

    /// An order of the operations known at `time`, as indices in `history`, and the state that it leads to.
    fn order_until(&mut self, history: &[Entry], model: ModelKind, time: Option<Time>) -> (Vec<usize>, State) {
        let Some(time) = time else {
            return (Vec::new(), State::default());
        };
        let (positions, known): (Vec<usize>, Vec<Entry>) = known_at(history, time).unzip();
        let found = self.search(&known, model);
        let order = self.explorer.order(&self.steps, found);
        let state =
            order.iter().fold(State::default(), |state, &position| after(&known[position], state).unwrap_or(state));
        (order.into_iter().map(|position| positions[position]).collect(), state)
    }
}
