//! The layout of a picture: lanes and the order of events.

use std::collections::BTreeMap;

use crate::history::{Entry, NEVER, Op, Time};

/// The call or the response of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) at: Time,
    /// The operation's index in the history.
    pub(super) entry: usize,
    pub(super) is_call: bool,
}

/// One column (or row) of operations that do not overlap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Lane {
    /// `None` for expiries, which no client calls.
    pub(super) client: Option<u32>,
}

/// The lanes of a history, and its events in order.
pub(super) struct Layout {
    pub(super) lanes: Vec<Lane>,
    /// For each entry: its lane.
    pub(super) lane_of: Vec<usize>,
    /// Among events with equal times, calls come before responses, because such operations count as overlapping.
    pub(super) events: Vec<Event>,
}

impl Layout {
    /// The layout of a history that is sorted by call. A client with several operations at once gets several lanes.
    pub(super) fn of(history: &[Entry]) -> Self {
        let mut by_client: BTreeMap<(bool, u32), Vec<Time>> = BTreeMap::new();
        let mut positions = Vec::new();
        for entry in history {
            let is_expiry = matches!(entry.op, Op::End(_));
            let client = (is_expiry, if is_expiry { 0 } else { entry.client });
            let free_from = by_client.entry(client).or_default();
            // An expiry has no duration in its lane. It only marks the earliest moment at which it may happen.
            let until = if is_expiry { entry.called } else { entry.returned };
            let lane = free_from.iter().position(|&free| free != NEVER && free < entry.called);
            let lane = lane.unwrap_or_else(|| {
                free_from.push(0);
                free_from.len() - 1
            });
            free_from[lane] = until;
            positions.push((client, lane));
        }
        let mut lanes = Vec::new();
        let mut first_of = BTreeMap::new();
        for (&(is_expiry, client), used) in &by_client {
            first_of.insert((is_expiry, client), lanes.len());
            let lane = Lane { client: (!is_expiry).then_some(client) };
            lanes.extend(used.iter().map(|_| lane));
        }
        Self {
            lanes,
            lane_of: positions.into_iter().map(|(client, lane)| first_of[&client] + lane).collect(),
            events: events(history),
        }
    }
}

fn events(history: &[Entry]) -> Vec<Event> {
    let mut events = Vec::new();
    for (position, entry) in history.iter().enumerate() {
        let event = |at, is_call| Event { at, entry: position, is_call };
        events.push(event(entry.called, true));
        if entry.returned != NEVER {
            events.push(event(entry.returned, false));
        }
    }
    events.sort_by_key(|event| (event.at, !event.is_call));
    events
}
