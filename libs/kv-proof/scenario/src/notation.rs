//! Short labels for ballots, states and messages, such as `accept x=2 @5a`.

use register::command::LockHolder;
use register::message::{Held, Retired};
use register::{Ballot, HlcTime, Key, Reply, Request, State};

use crate::names::ProposerId;
use crate::script::key_name;

/// Numbers the clock readings of a run's ballots from 1.
///
/// All coordinators share one wall clock, and count up within a millisecond. So a reading that is new is also the highest, and the
/// numbers are ordered like the real ballots.
#[derive(Debug, Default)]
pub(crate) struct Notation {
    readings: Vec<HlcTime>,
}

impl Notation {
    /// Must see each request before its ballot is shown.
    pub(crate) fn observe(&mut self, request: &Request) {
        if request.newest() > self.readings.last().copied().unwrap_or_default() {
            self.readings.push(request.newest());
        }
    }

    pub(crate) fn ballot(&self, ballot: Ballot) -> String {
        let number = self.readings.partition_point(|reading| *reading <= ballot.time);
        let author = ProposerId::ALL.into_iter().find(|proposer| proposer.incarnation() == ballot.incarnation);
        // A bound that a node sets itself has no author, and is above all ballots with its number.
        format!("{number}{}", author.map_or("z", |author| &author.name()[..1]))
    }

    pub(crate) fn nonzero_ballot(&self, ballot: Ballot) -> Option<String> {
        (!ballot.is_zero()).then(|| self.ballot(ballot))
    }

    pub(crate) fn copy(&self, key: &Key, state: &State, ballot: Ballot) -> String {
        format!("{}={} @{}", key_name(key), value(key, state), self.ballot(ballot))
    }

    pub(crate) fn held(&self, key: &Key, held: &Held) -> String {
        match (&held.state, self.nonzero_ballot(held.floor)) {
            (Some(state), _) => self.copy(key, state, held.accepted),
            (None, Some(floor)) => format!("{}=none, floor {floor}", key_name(key)),
            (None, None) => format!("{}=none", key_name(key)),
        }
    }

    pub(crate) fn request(&self, key: &Key, request: &Request) -> String {
        let at = |verb, ballot: &Ballot| format!("{verb} {} {}", key_name(key), self.ballot(*ballot));
        match request {
            Request::Read | Request::ReadDigest => format!("read {}", key_name(key)),
            Request::Prepare { ballot } => at("prepare", ballot),
            Request::Accept { ballot, state, .. } => format!("accept {}", self.copy(key, state, *ballot)),
            Request::Install { ballot, state } | Request::Copy { ballot, state } => {
                format!("install {}", self.copy(key, state, *ballot))
            }
            Request::Forget { ballot } => at("forget", ballot),
            Request::Retire { ballot } => at("retire", ballot),
            Request::Collect { ballot } => at("collect", ballot),
        }
    }

    pub(crate) fn reply(&self, key: &Key, reply: &Reply) -> String {
        let label = match reply {
            Reply::Holds(held) => return self.held(key, held),
            Reply::Promised(held) => return format!("promised, {}", self.held(key, held)),
            Reply::Refused { higher } => return format!("rejected, seen {}", self.ballot(*higher)),
            Reply::Fenced { fence } => return format!("rejected, fence {fence}"),
            Reply::Accepted { .. } => "accepted",
            Reply::Installed => "installed",
            Reply::Forgotten => "forgotten",
            Reply::Retired(Retired::Holds) => "has tombstone",
            Reply::Retired(Retired::Refuses) => "has nothing",
            Reply::Retired(Retired::Older) => "has older",
            Reply::Retired(Retired::Newer) => "has newer",
            Reply::Failed { .. } if reply.is_abstention() => "damaged",
            Reply::Failed { .. } => "failed",
            Reply::Corrupt { .. } => "corrupt",
            Reply::Digest(_) => "digest",
        };
        label.to_owned()
    }
}

/// A key's number, or a lock's holder.
pub(crate) fn value(key: &Key, state: &State) -> String {
    let value = if key.is_data() { state.value.clone() } else { LockHolder::of(state).and_then(|holder| holder.owner) };
    value.as_deref().unwrap_or("tombstone").to_owned()
}
