//! The messages of `POST /internal/refill`. Each response is the node's clock, followed by the result of the [`Step`].

use serde::{Deserialize, Serialize};

use super::at_rest::Holding;
use crate::membership::Epoch;
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::scan::Partitions;
use crate::state::{Key, State};

/// The route.
pub const PATH: &str = "/internal/refill";

/// One step of a refill.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RefillRequest {
    /// The sender's clock.
    pub clock: HlcTime,
    /// The sending coordinator's incarnation.
    pub sender: u64,
    /// The sender's ring.
    pub epoch: Epoch,
    /// What to do.
    pub step: Step,
}

/// Variants are encoded by index, so add new ones at the end.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Step {
    /// Do nothing. A kvfront of 0.1.3 sends it before it copies.
    Probe,
    /// To a voting node: store this [bar](super::with_bar). Returns its [status](crate::membership::NodeStatus).
    Bar(Ballot),
    /// To a voting node. Returns a [`Listing`].
    List(Range),
    /// To the node that is being filled: [store copies](super::decide_copy). Returns the keys that it rejects.
    Copy {
        /// The refill's incarnation.
        incarnation: u64,
        /// The keys, each with its ballot and state.
        records: Vec<(Key, Ballot, State)>,
    },
    /// To the same node: a compare-and-swap of its [`Progress`]. Returns the progress afterwards, if there is any.
    Advance {
        /// The refill's incarnation.
        incarnation: u64,
        /// The expected progress; none at the start.
        from: Option<Progress>,
        /// The new progress.
        to: Progress,
    },
}

/// A place in the order of keys.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Cursor {
    /// After the key with this text form.
    After(String),
    /// After all keys.
    End,
}

impl Cursor {
    /// Before all keys.
    pub const START: Self = Self::After(String::new());

    /// Whether the key with this text form lies before it.
    #[must_use]
    pub fn has_passed(&self, key: &str) -> bool {
        match self {
            Self::After(last) => key <= last.as_str(),
            Self::End => true,
        }
    }
}

/// The records to list. The ring's own keys and mere promises are left out.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Range {
    /// The node fails the request unless it has this bar.
    pub bar: Ballot,
    /// Text form of the last key already seen.
    pub after: String,
    /// The end of the range.
    pub up_to: Cursor,
    /// Only keys of these partitions.
    pub partitions: Partitions,
    /// The partitions whose states are to be sent.
    pub with_states: Partitions,
    /// The most [bytes](Listed::size_bytes), unless the first record has more. The node has a limit of its own.
    pub max_bytes: u64,
}

/// The beginning of a [`Range`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Listing {
    /// In key order.
    pub records: Vec<Listed>,
    /// They are complete up to here.
    pub reached: Cursor,
}

/// One record of a [`Listing`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Listed {
    /// The key.
    pub key: Key,
    /// What the node holds.
    pub holding: Holding,
    /// The ballot and the state, if they were requested.
    pub accepted: Option<(Ballot, State)>,
}

impl Listed {
    /// Its approximate size in a message.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        let state_bytes = self.accepted.as_ref().map_or(0, |(_, state)| state.size_bytes());
        (self.key.as_text().len() + size_of::<Holding>() + state_bytes) as u64
    }
}

/// How far a refill has come under one ring document. Its node keeps this in memory, because a restart begins a new refill anyway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The incarnation of the coordinator that stored it. Others leave the work to that one while it advances.
    pub driver: u64,
    /// All keys before this are done.
    pub cursor: Cursor,
    /// Their number.
    pub keys: u64,
}
