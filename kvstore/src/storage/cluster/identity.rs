//! The node's name and cluster id: table `identity`.

use std::path::{Path, PathBuf};

use register::identity::{Assignment, ClusterId, Identity};
use rusqlite::{Connection, OptionalExtension};

use crate::storage::database::checksums::Table;
use crate::storage::database::open::{self, OpenError, Opened};
use crate::storage::error::{StoreError, damaged};
use crate::storage::heap::Fingerprints;
use crate::storage::write::job::not_written;
use crate::storage::write::writer::Writer;

impl Writer {
    /// Stores the identity if the assignment fits the node, and returns whether it does.
    pub(crate) fn decide_identity(&mut self, assignment: Assignment) -> Result<bool, StoreError> {
        let own = self.shared.identity.get();
        let fits = assignment.fits(own.as_ref(), &self.node.status(&self.peers));
        let identity = assignment.identity;
        if fits && own.as_ref() != Some(&identity) {
            self.monitored(|writer| {
                writer.begin().map_err(|error| not_written(error.into()))?;
                writer.transact(|writer| Ok(write(&writer.connection, &identity)?))
            })?;
            tracing::info!(%identity, "this node has received its cluster id and name");
            self.shared.identity.set(Some(identity));
        }
        Ok(fits)
    }
}

/// The files of a node that is not running. No kvstore can start on them meanwhile.
#[derive(Debug)]
pub struct StoppedNode {
    path: PathBuf,
    opened: Opened,
}

impl StoppedNode {
    /// Opens the database as a kvstore's start does.
    ///
    /// # Errors
    /// There is none, it is in use, or it cannot be used.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        let path = path.to_owned();
        // Opening would create a database here.
        if !path.metadata().is_ok_and(|file| file.len() > 0) {
            let what = "is missing or empty".to_owned();
            return Err(OpenError::Foreign { path, what });
        }
        let opened = open::open(&path, &Fingerprints::default(), rand::random(), false)?;
        Ok(Self { path, opened })
    }

    /// Moves the node to this cluster, with its name and its keys. Returns the id that it had.
    ///
    /// # Errors
    /// The database cannot be written.
    pub fn set_cluster(self, cluster: ClusterId) -> Result<Option<ClusterId>, OpenError> {
        let change = |mut connection: Connection| {
            let transaction = connection.transaction()?;
            let (before, name) = read(&transaction)?.map_or((None, None), |own| (Some(own.cluster), own.name));
            write(&transaction, &Identity { cluster, name })?;
            transaction.commit()?;
            open::checkpoint_and_close(connection).map(|()| before)
        };
        change(self.opened.writer).map_err(|source| OpenError::of_sqlite(&self.path, source))
    }
}

pub(crate) fn read(connection: &Connection) -> rusqlite::Result<Option<Identity>> {
    Table::Identity.verify(connection)?;
    let found = connection.query_row("SELECT cluster, name FROM identity", [], |row| {
        let cluster = row.get_ref(0)?.as_str()?.parse::<ClusterId>();
        Ok(Identity { cluster: cluster.map_err(|error| damaged(error.to_string()))?, name: row.get(1)? })
    });
    found.optional()
}

pub(crate) fn write(connection: &Connection, identity: &Identity) -> rusqlite::Result<()> {
    let sql = "REPLACE INTO identity (id, cluster, name) VALUES (0, ?, ?)";
    let row = (identity.cluster.to_string(), identity.name.as_deref());
    Table::Identity.change(connection, || connection.execute(sql, row))
}
