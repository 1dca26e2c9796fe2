//! The node's placement in the ring: its name, its ring document, and the *stale* partitions, which were taken from it and still have old
//! records. Stored in column `node.place` once the ring has changed.

use std::sync::Arc;

use register::membership::NodeStatus;
use register::message::Reply;
use register::partition::partition_of_text;
use register::reconfiguration::{AdoptionError, NodeRingState, RingRules};
use register::scan::Partitions;
use register::{Epoch, Key};
use rusqlite::Connection;

use crate::storage::database::checksums::Table;
use crate::storage::error::{RingError, damaged};

/// The document of a node that stores none. It comes from the coordinators' settings.
const FIRST_DOCUMENT: u64 = 1;

/// The error message for a key of a stale partition.
pub(crate) const STALE: &str = "this key's partition was taken from this node, which is still dropping its old records";

/// The stored [`NodeRingState`], if there is one. The default is a node under document 1.
#[derive(Debug, Default)]
pub struct Placement {
    place: Option<NodeRingState>,
    rules: RingRules,
    /// Counted once, so that no key is hashed while there are none.
    stale_partitions: u32,
}

/// A consistent snapshot of a node's ring state.
#[derive(Debug, Clone)]
pub(crate) struct RingState {
    /// The reason why it did not adopt the offered document.
    pub rejected: Option<AdoptionError>,
    /// Its status.
    pub status: NodeStatus,
    /// Its document and stale partitions.
    pub placement: Arc<Placement>,
    /// How many records it stores, stale ones included.
    pub records: u64,
    /// It has accepted a proposal for the next document.
    pub has_proposal: bool,
}

impl Placement {
    pub(crate) fn of(place: NodeRingState) -> Self {
        Self { rules: place.document.rules(), stale_partitions: place.stale.count(), place: Some(place) }
    }

    /// The stored value; none under document 1.
    #[must_use]
    pub(crate) fn place(&self) -> Option<&NodeRingState> {
        self.place.as_ref()
    }

    /// The number of the node's document.
    #[must_use]
    pub(crate) fn number(&self) -> u64 {
        self.place().map_or(FIRST_DOCUMENT, |place| place.document.number)
    }

    /// The acceptor's rules under this document.
    #[must_use]
    pub(crate) fn rules(&self) -> RingRules {
        self.rules
    }

    /// How many partitions are [stale](NodeRingState::stale).
    #[must_use]
    pub(crate) fn stale_partitions(&self) -> u32 {
        self.stale_partitions
    }

    /// Whether the node was in a ring, and its document no longer names it.
    #[must_use]
    pub(crate) fn has_left(&self) -> bool {
        self.place().is_some_and(|place| !place.is_member())
    }

    /// The stale partitions, unless there are none.
    pub(crate) fn stale(&self) -> Option<&Partitions> {
        self.place().filter(|_| self.stale_partitions > 0).map(|place| &place.stale)
    }

    /// [`NodeRingState::is_stale`] for the text form of a key: lists skip many keys, and should not allocate for each.
    pub(crate) fn is_stale(&self, key: &str) -> bool {
        self.stale().is_some_and(|stale| !key.starts_with(Key::RING) && stale.contains(partition_of_text(key)))
    }

    /// The reply to every request for a stale key.
    pub(crate) fn stale_reply() -> Reply {
        Reply::Failed { reason: STALE.to_owned() }
    }

    /// The register in which the next document is chosen.
    pub(crate) fn successor_key(&self) -> Key {
        match self.place() {
            Some(place) => place.document.successor_key(),
            None => Key::ring(&(FIRST_DOCUMENT + 1).to_string()),
        }
    }

    /// Checks a sender's epoch against the node's own, which belongs to this placement. A node without one accepts any.
    ///
    /// Rule: a node rejects every message that was sent under another ring document than its own. Otherwise the old list would keep
    /// deciding beside the new one.
    pub(crate) fn compare(&self, own: Option<Epoch>, sender: Epoch) -> Result<(), RingError> {
        match own {
            Some(own) if own != sender => {
                Err(RingError { own, sender, document: self.place().map(|place| place.document.number) })
            }
            _ => Ok(()),
        }
    }

    /// Reads the column. A place that cannot be understood is an error: without it the node would ignore the minimum ballot (`bar`) and
    /// serve stale records.
    pub(crate) fn read(connection: &Connection) -> rusqlite::Result<Self> {
        let sql = "SELECT place, epoch FROM node WHERE id = 0";
        let (json, epoch): (Option<String>, Option<i64>) =
            connection.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?)))?;
        let Some(json) = json else { return Ok(Self::default()) };
        let invalid = |why: &str| damaged(format!("the node's place in the ring cannot be read: {why}"));
        let place: NodeRingState = serde_json::from_str(&json).map_err(|error| invalid(&error.to_string()))?;
        if !place.stale.is_complete() {
            return Err(invalid("its set of stale partitions is incomplete"));
        }
        if epoch.map(i64::cast_unsigned) != Some(place.document.epoch.0) {
            return Err(invalid("its document does not have the node's epoch"));
        }
        Ok(Self::of(place))
    }

    /// Writes the column.
    pub(crate) fn write(&self, connection: &Connection) -> rusqlite::Result<()> {
        let json = self.place().map(serde_json::to_string).transpose();
        let json = json.map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)))?;
        Table::Node.change(connection, || connection.execute("UPDATE node SET place = ? WHERE id = 0", [json]))
    }
}
