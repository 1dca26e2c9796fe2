//! Recovery from a failed sync: all files are closed and reopened, starting from data that is certainly on disk.
//!
//! If Linux cannot write a page, it reports that at the next sync, and only once. Then it treats the page as clean: it may drop the page
//! from memory, and further syncs succeed without it ([lost page
//! writes](https://knowledge.enterprisedb.com/hc/en-us/articles/13522554539164-Lost-async-page-write-Linux-and-fsync-errors)). So repeating
//! a failed sync is not enough. The data it covered has to be written again, from a place that still has it:
//!
//! - **The database file** has the pages that checkpoints copied there from SQLite's log. SQLite counts the copied pages, but syncs them
//!   only when a checkpoint reaches the end of the log. If that sync fails, pages of earlier checkpoints may be lost as well. The next
//!   checkpoint would not copy them again, and then the log would start over and overwrite the only copy. The count is in memory shared by
//!   all connections, and disappears when the last of them is closed. Whoever opens the database next starts with the first page of the
//!   log. All pages are there, because a log starts over only after a successful sync of the database. Closing a connection must not make a
//!   checkpoint, so all connections are opened with that option ([`open::open_readers`] and others). Read-only connections are closed too,
//!   because they read the copy of pages that count as copied.
//! - **SQLite's log** is read from the operating system's memory. A commit whose sync failed may look complete there without being on disk;
//!   after a power cut, all commits after it would be lost with it. [`rewrite_log`] overwrites the log with its own content and syncs it
//!   before SQLite reads it. So SQLite finds exactly what any later start would find. (Acknowledged commits are on disk whatever is dropped
//!   from memory, because their own syncs succeeded.)
//! - **The heap's segments** are valid up to the last heap checkpoint, which was committed after their sync. Later data is in the commit
//!   log and goes into new segments.
//!
//! During recovery, records are still read from memory and from the segments, which stay open; a checksum tells whether a record is what
//! was written. Lists and changes fail. If the disk does not recover, every further change triggers another attempt, and so do the probes
//! of the node's health check.
//!
//! A damaged database takes the same path, and is [rebuilt](crate::storage::damage::rebuild) while it is closed.

use std::path::Path;
use std::sync::Arc;

use register::identity::Identity;
use rusqlite::Connection;

use super::shared::Shared;
use super::writer::Writer;
use crate::storage::cluster::identity;
use crate::storage::commit_log::Unapplied;
use crate::storage::damage::rebuild::RecoveredState;
use crate::storage::damage::set_aside::EmptyNode;
use crate::storage::database::checkpoint::Checkpoints;
use crate::storage::database::files;
use crate::storage::database::open::{self, Loaded, OpenError, rewrite_log};
use crate::storage::error::damaged;
use crate::storage::heap;

/// The writer, with open files or without.
pub(crate) enum Files {
    Open(Box<Writer>),
    /// Holds the recovered state while the database has to be rebuilt.
    Closed(Box<Shared>, Option<Box<RecoveredState>>),
}

impl Files {
    /// Reopens the files if they are closed or have to be reopened. They stay closed if that fails.
    pub(crate) fn recovered(self) -> Self {
        let (mut shared, mut recovered) = match self {
            Self::Open(writer) if writer.shared.set_aside.is_some() => {
                let empty = EmptyNode::of(&writer);
                let shared = writer.close();
                // The old files are reopened then, and a coordinator decides again.
                if let Err(error) = empty.replace(&shared.path) {
                    tracing::error!(%error, "cannot set the files aside");
                }
                (shared, None)
            }
            Self::Open(mut writer) if writer.shared.view.has_damaged_database() => {
                writer.shared.metrics.damage_found.inc();
                let recovered = RecoveredState::in_memory(&mut writer).map(Box::new);
                (writer.close(), recovered)
            }
            Self::Open(writer) if !writer.needs_reopen() => return Self::Open(writer),
            Self::Open(writer) => (writer.close(), None),
            Self::Closed(shared, recovered) => (shared, recovered),
        };
        shared.health.reset();
        let rebuilt = recovered.as_ref().map_or(Ok(()), |recovered| recovered.rebuild(&shared.path));
        let is_rebuilt = recovered.take_if(|_| rebuilt.is_ok()).is_some();
        match rebuilt.and_then(|()| reopen(&shared)) {
            Ok(opened) => {
                if !is_rebuilt {
                    tracing::info!("database reopened with all acknowledged writes");
                }
                Self::Open(Box::new(shared.into_writer(opened)))
            }
            Err(error) => {
                shared.health.failed(&error.to_string());
                if error.is_out_of_space() {
                    // For the next attempt.
                    shared.space.release();
                }
                // A read error may pass, and until then the node serves reads.
                if recovered.is_none()
                    && matches!(error, OpenError::Corrupt { .. })
                    && !files::has_read_error(&shared.path)
                {
                    shared.metrics.damage_found.inc();
                    recovered =
                        Some(Box::new(RecoveredState::on_disk(&shared.path, shared.view.unapplied().node.commit)));
                }
                Self::Closed(shared, recovered)
            }
        }
    }
}

impl Shared {
    /// Publishes the reopened state to readers, and builds a writer for it.
    fn into_writer(mut self: Box<Self>, opened: Reopened) -> Writer {
        let Reopened {
            writer,
            checkpoints,
            readers,
            identity,
            loaded: Loaded { found, node, peers, placement, was_log_damaged },
        } = opened;
        self.clock.set_incarnation(node.incarnation);
        self.identity.set(identity);
        self.kept_folders.send_replace(files::kept_folders(&self.path));
        self.metrics.damage_found.inc_by(was_log_damaged.into());
        self.tree.reset(found.tree);
        self.view.reset(Unapplied::none(node), found.index, Arc::clone(&placement));
        self.feed.reset(node.incarnation, node.commit);
        // Only now, because the clock's lead is what keeps coordinators from using the old records.
        if self.set_aside.take().is_some_and(|former| former != node.incarnation) {
            self.clock.reset();
        }
        self.announce(&node, &placement);
        self.readers.connect(readers);
        Writer::new(self, writer, checkpoints, found.heap, node, peers)
    }
}

/// Everything that was reopened.
struct Reopened {
    writer: Connection,
    checkpoints: Checkpoints,
    readers: Vec<Connection>,
    identity: Option<Identity>,
    loaded: Loaded,
}

fn reopen(shared: &Shared) -> Result<Reopened, OpenError> {
    let path = &shared.path;
    let sqlite = |source| OpenError::of_sqlite(path, source);
    let of_heap = |error| OpenError::of_heap(path, error);
    files::finish_replacement(path).map_err(of_heap)?;
    rewrite_log(path).map_err(of_heap)?;
    let mut writer = open::open_writer(path).map_err(sqlite)?;
    open::prepare_writer(&writer).map_err(sqlite)?;
    check_wal_index_reset(&writer, path)?;
    let loaded = open::load(path, &writer, shared.view.fingerprints(), true, |_, _| {}).map_err(of_heap)?;
    // SQLite takes a damaged frame of its log for the end.
    if !loaded.node.is_salvaged && loaded.node.commit < shared.view.unapplied().node.commit {
        return Err(sqlite(damaged("its latest commits are missing")));
    }
    heap::sync_folder(path).map_err(of_heap)?;
    let seconds = shared.metrics.checkpoint_seconds.clone();
    Ok(Reopened {
        identity: identity::read(&writer).map_err(sqlite)?,
        checkpoints: Checkpoints::start(path, &mut writer, seconds, Arc::clone(&shared.health))?,
        readers: open::open_readers(path).map_err(sqlite)?,
        writer,
        loaded,
    })
}

/// Checks that SQLite has forgotten which pages were copied. It has not if another program holds the database open.
fn check_wal_index_reset(connection: &Connection, path: &Path) -> Result<(), OpenError> {
    let copied: i64 = connection
        .query_row("PRAGMA wal_checkpoint(NOOP)", [], |row| row.get(2))
        .map_err(|source| OpenError::of_sqlite(path, source))?;
    if copied > 0 {
        return Err(OpenError::HeldOpen { path: path.to_owned() });
    }
    Ok(())
}
