//! Emptying a node that has seen ballots from the future. Its files are [kept](files::keep), like those of a salvaged node.
//!
//! It keeps its identity, ring and generation, so it looks like a node whose refill was interrupted, and is never admitted as new.

use std::path::Path;
use std::sync::Arc;

use kv_http::{SetAside, SetBack};
use register::identity::Identity;
use register::membership::Peer;

use crate::storage::cluster::identity;
use crate::storage::cluster::placement::Placement;
use crate::storage::database::node_row::{self, NodeRow};
use crate::storage::database::{files, open, schema};
use crate::storage::heap::{self, HeapError};
use crate::storage::write::writer::Writer;

/// The state that outlives the records.
pub(crate) struct EmptyNode {
    node: NodeRow,
    peers: Vec<Peer>,
    placement: Arc<Placement>,
    identity: Option<Identity>,
}

impl Writer {
    /// Returns whether the request fits the node. If so, its files are replaced after this batch.
    pub(crate) fn decide_set_aside(&mut self, request: SetAside) -> bool {
        let clock = &self.shared.clock;
        let fits = request.incarnation == self.node.incarnation
            && clock.now_unix_ms() <= request.expires_at_ms
            && clock.set_back().is_some_and(SetBack::is_lasting);
        if fits {
            self.shared.set_aside = Some(request.incarnation);
        }
        fits
    }
}

impl EmptyNode {
    pub(crate) fn of(writer: &Writer) -> Self {
        Self {
            node: NodeRow {
                generation: writer.node.generation,
                epoch: writer.node.epoch,
                // These never decrease while the process runs.
                commit: writer.node.commit,
                heap_version: writer.node.heap_version + 1,
                ..NodeRow::blank(rand::random())
            },
            peers: writer.peers.clone(),
            placement: Arc::clone(&writer.placement),
            identity: writer.shared.identity.get(),
        }
    }

    /// Writes the database that replaces the one at `path` when that is next opened. Nobody may have it open.
    pub(crate) fn replace(&self, path: &Path) -> Result<(), HeapError> {
        let draft = files::create_draft(path)?;
        self.write(&draft)?;
        let segments = heap::segments_beside(path)?;
        let folder = files::keep(path, segments.into_iter().map(|(number, _)| number))?;
        files::commit_draft(path, &draft)?;
        tracing::warn!(
            ?folder,
            "this node's clock was set back, so its files were set aside; it continues empty, and will be filled"
        );
        Ok(())
    }

    fn write(&self, draft: &Path) -> rusqlite::Result<()> {
        let mut connection = open::open_draft(draft)?;
        schema::create(&mut connection, self.node.incarnation)?;
        let new = connection.transaction()?;
        self.node.update_all(&new)?;
        node_row::write_peers(&new, &self.peers)?;
        self.placement.write(&new)?;
        if let Some(identity) = &self.identity {
            identity::write(&new, identity)?;
        }
        new.commit()
    }
}
