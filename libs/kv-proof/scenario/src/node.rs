//! A node: the real acceptor, with a map for a disk. Each change is durable before its reply is sent, so a crash loses nothing.

use std::collections::BTreeMap;

use register::paxos::acceptor::{Change, Decision};
use register::reconfiguration::RingRules;
use register::{Ballot, HlcTime, Key, Record, Request, Standing, State};

use crate::names::NodeId;
use crate::notation::{self, Notation};
use crate::script::key_name;
use crate::trace::{NodeState, RecordState, Role};

#[derive(Debug)]
enum Stored {
    Intact(Record),
    /// The lost record had no ballot above `bound`.
    Damaged {
        bound: Ballot,
    },
}

#[derive(Debug, Default)]
pub(crate) struct Node {
    pub(crate) is_down: bool,
    disk: BTreeMap<Key, Stored>,
    floor: Ballot,
    /// The highest clock reading in any request so far.
    clock: HlcTime,
}

impl Node {
    pub(crate) fn record(&self, key: &Key) -> Option<&Record> {
        match self.disk.get(key)? {
            Stored::Intact(record) => Some(record),
            Stored::Damaged { .. } => None,
        }
    }

    pub(crate) fn accepted(&self, key: &Key) -> Option<(Ballot, State)> {
        let record = self.record(key)?;
        Some((record.accepted, record.state.clone()?))
    }

    pub(crate) fn damage_bound(&self, key: &Key) -> Option<Ballot> {
        match self.disk.get(key)? {
            Stored::Intact(_) => None,
            Stored::Damaged { bound } => Some(*bound),
        }
    }

    pub(crate) fn damage(&mut self, key: &Key) {
        let bound = Ballot { time: self.clock, incarnation: u64::MAX };
        self.disk.insert(key.clone(), Stored::Damaged { bound });
    }

    pub(crate) fn decide(&self, key: &Key, request: &Request) -> Decision {
        let ring = RingRules::default();
        match self.damage_bound(key) {
            Some(bound) => ring.decide_damaged(Standing::Voting, bound, self.floor, request),
            None => ring.decide(Standing::Voting, self.record(key), self.floor, request),
        }
    }

    pub(crate) fn commit(&mut self, key: &Key, request: &Request, change: Change) {
        self.clock = self.clock.max(request.newest());
        match change {
            Change::Nothing => {}
            Change::Put(record) => {
                self.disk.insert(key.clone(), Stored::Intact(record));
            }
            Change::Remove { floor } => {
                self.disk.remove(key);
                self.floor = floor;
            }
        }
    }

    pub(crate) fn state(&self, id: NodeId, notation: &Notation) -> NodeState {
        let records = self.disk.iter().map(|(key, stored)| match stored {
            Stored::Intact(record) => RecordState {
                key: key_name(key),
                value: record.state.as_ref().map(|state| notation::value(key, state)),
                accepted: notation.nonzero_ballot(record.accepted),
                promised: notation.nonzero_ballot(record.promised.max(record.accepted)),
                fence: record.state.as_ref().map(|state| state.fence).filter(|fence| *fence > 0),
                hint_for: record.hint_for.as_deref().map(str::to_owned),
                damaged: false,
            },
            Stored::Damaged { .. } => RecordState { key: key_name(key), damaged: true, ..RecordState::default() },
        });
        NodeState {
            name: id.name(),
            role: if id == NodeId::SPARE { Role::Spare } else { Role::Home },
            up: !self.is_down,
            floor: notation.nonzero_ballot(self.floor),
            records: records.collect(),
        }
    }
}
