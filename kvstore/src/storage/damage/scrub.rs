//! The scrub: it slowly reads all of a node's files, so that damage is repaired before a second copy fails.

use std::sync::Arc;
use std::time::Duration;

use service::Shutdown;

use crate::storage::Store;
use crate::storage::commit_log::replay;
use crate::storage::database::checksums::Table;
use crate::storage::database::open;
use crate::storage::error::{StoreError, damaged};
use crate::storage::heap::{self, HeapError};
use crate::storage::read::pages::RecordSnapshot;
use crate::storage::write::job::{Job, SegmentsToScrub};
use crate::storage::write::writer::Writer;

/// The average speed: a gigabyte takes a quarter of an hour.
const BYTES_PER_SEC: u64 = 1024 * 1024;

impl Store {
    /// Scrubs until `shutdown`, with this pause before each pass. The start has just read everything.
    pub(crate) async fn keep_scrubbing(&self, pause: Duration, shutdown: Shutdown) {
        while shutdown.sleep(pause).await {
            if let Some(Err(error)) = shutdown.token().run_until_cancelled(self.scrub()).await {
                tracing::warn!(%error, "a pass of the scrub ended early");
            }
        }
    }

    /// One pass. The writer repairs what it finds.
    pub(crate) async fn scrub(&self) -> Result<(), StoreError> {
        let segments = self.submit(|responder| Job::Scrub { responder }).await?;
        self.readers.run_on_snapshot(&self.view, check_large_tables).await?;
        for (segment, bytes, hash) in segments {
            let Some(segment) = segment.upgrade() else { continue };
            self.readers.in_thread(move || segment.scrub(bytes, hash)).await?;
            tokio::time::sleep(Duration::from_millis(bytes * 1_000 / BYTES_PER_SEC)).await;
        }
        self.metrics.scrub_passes.inc();
        Ok(())
    }
}

impl Writer {
    /// Checks the parts of the database that change with every commit.
    pub(crate) fn begin_scrub(&mut self) -> Result<SegmentsToScrub, StoreError> {
        self.check_names();
        self.check_small_tables().map_err(HeapError::from).map_err(|error| {
            let reason = format!("cannot read the database: {error}");
            self.shared.view.check_error(&error);
            StoreError::Failed { reason }
        })?;
        Ok(self.heap.segments().map(|(segment, bytes, hash)| (Arc::downgrade(segment), bytes, hash)).collect())
    }

    /// Checks that a start would find the state that the writer has in memory.
    fn check_small_tables(&self) -> rusqlite::Result<()> {
        // A new connection has cached nothing, not even the header and the schema.
        let connection = open::open_reader(&self.shared.path)?;
        open::check_header(&connection)?;
        Table::ALL.iter().try_for_each(|table| table.verify(&connection))?;
        let logged = replay::read(&connection)?;
        let (stored, own) = (logged.node, self.node);
        if logged.is_intact
            && (stored.commit, stored.heap_version, stored.status(&[]))
                == (own.commit, own.heap_version, own.status(&[]))
        {
            return Ok(());
        }
        Err(damaged("the commit log does not hold what was committed"))
    }
}

fn check_large_tables(snapshot: &RecordSnapshot<'_>) -> Result<(), HeapError> {
    let connection = snapshot.connection();
    // Cached pages would hide the damage of their files.
    connection.execute_batch("PRAGMA shrink_memory")?;
    // This compares the indexes with table `keys`, and so covers its other columns.
    let verdict: String = connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if verdict != "ok" {
        return Err(damaged(verdict).into());
    }
    heap::verify_manifest(connection)?;
    snapshot.verify_keys()
}
