//! Drops the records that a membership request outdates: promises below a raised floor, or a node's records from before its refill.
//!
//! There may be millions, so the writer drops them in steps between batches, and the request ends after the last. A repeated request
//! continues the same walk. The floor rises first, so no such record can appear behind it.

use std::sync::Arc;

use register::membership::DropRecords;
use register::{Key, Standing};

use super::drops_state::Walk;
use crate::storage::database::rows::{self, DAMAGED, KeyChange, Stored};
use crate::storage::heap::HeapError;
use crate::storage::write::batch::load_change;
use crate::storage::write::job::{CommitError, not_written};
use crate::storage::write::writer::Writer;

/// Maximum keys that one step visits.
const VISITED_AT_ONCE: usize = if cfg!(test) { 8 } else { 1_024 };
/// Maximum records and bytes that one step reads.
const READ_AT_ONCE: u64 = if cfg!(test) { 4 } else { 64 };
const BYTES_AT_ONCE: usize = 1 << 20;
/// The disk space that a step needs for each record, whose rows may lie on pages of their own.
const ROOM_PER_RECORD: u64 = 32 << 10;

/// The records without a value.
const PROMISES_SQL: &str = "SELECT key, ended_commit FROM keys INDEXED BY ended
    WHERE ended_commit > ?1 AND ends_at_ms IS NULL AND ?2 IS NOT NULL ORDER BY ended_commit";
const ALL_SQL: &str = "SELECT key, ?1 FROM keys WHERE key > ?2 ORDER BY key";

impl Writer {
    /// Does one step, and returns whether all records of this `drop` are gone. A walk for another request ends first.
    pub(super) fn drop_step(&mut self, drop: DropRecords) -> Result<bool, CommitError> {
        if self.drops.is_done(drop) {
            return Ok(true);
        }
        // A node that has left its refill must keep what it gets afterwards.
        let is_current = |walk: &Walk| match walk.drop {
            DropRecords::Accepted { up_to } => self.node.standing == Standing::Filling { above: up_to },
            _ => true,
        };
        let mut walk = match self.drops.walk.clone().filter(is_current) {
            Some(walk) => walk,
            None => self.begin_walk(drop)?,
        };
        let mut changes = Vec::new();
        let visited = self.visit(&mut walk, &mut changes);
        let is_end = visited.inspect_err(|error| self.shared.view.check_error(error)).map_err(not_written)?;
        changes.sort_by_key(|(key, _)| key.clone());
        walk.dropped += changes.len();
        self.commit_changes(self.node.commit, changes)?;
        if is_end && walk.dropped > 0 {
            tracing::info!(records = walk.dropped, drop = ?walk.drop, "records were dropped");
        }
        self.drops.walk = Some(walk);
        if is_end {
            self.drops.end_walk();
        }
        Ok(self.drops.is_done(drop))
    }

    /// Raises the floor, and empties the commit log, so that table `keys` lists every record.
    fn begin_walk(&mut self, drop: DropRecords) -> Result<Walk, CommitError> {
        let mut node = self.node;
        if let DropRecords::Promises { up_to } = drop {
            node.floor = node.floor.max(up_to);
        }
        // The floor is durable before the first promise goes. Otherwise the node would briefly have neither, and could accept a ballot that
        // it had promised to reject.
        self.commit_row(node)?;
        Ok(Walk { drop, after_commit: 0, after_key: String::new(), dropped: 0 })
    }

    /// Advances the walk, and adds its `changes`. Returns whether it has reached the end.
    fn visit(&self, walk: &mut Walk, changes: &mut Vec<(Key, KeyChange)>) -> Result<bool, HeapError> {
        let only_promises = matches!(walk.drop, DropRecords::Promises { .. });
        let mut statement = self.connection.prepare_cached(if only_promises { PROMISES_SQL } else { ALL_SQL })?;
        let mut found = statement.query((walk.after_commit, &walk.after_key))?;
        let (view, mut bytes) = (&self.shared.view, 0);
        let mut reads_left = (self.shared.space.room() / ROOM_PER_RECORD).clamp(1, READ_AT_ONCE);
        for _ in 0..VISITED_AT_ONCE {
            let Some(row) = found.next()? else { return Ok(true) };
            (walk.after_key, walk.after_commit) = (row.get(0)?, row.get(1)?);
            let key = rows::key_of(&walk.after_key)?;
            // Stale records are left to the sweep. The index tells a tombstone from a promise without a read.
            if self.placement.is_stale(key.as_text()) || only_promises && ![0, DAMAGED].contains(&view.digest(&key)) {
                continue;
            }
            let change = load_change(view, &key);
            bytes += change.now.as_ref().map_or(0, |stored| stored.record.size_bytes());
            changes.extend(self.dropped(walk.drop, &key, change).map(|change| (key, change)));
            reads_left -= 1;
            if reads_left == 0 || bytes >= BYTES_AT_ONCE {
                break;
            }
        }
        Ok(false)
    }

    /// The change that drops this record, if it is to go.
    fn dropped(&self, drop: DropRecords, key: &Key, change: KeyChange) -> Option<KeyChange> {
        if change.damage().is_none() {
            let record = &change.now.as_ref()?.record;
            return drop.drops(record.accepted, record.promised).then_some(KeyChange {
                now: None,
                changed: true,
                ..change
            });
        }
        // It may be among those to drop, so it must not count if it becomes readable again. The node goes on abstaining.
        let on_disk = self.shared.view.location(key.as_text()).and_then(|location| location.read_again(key).ok());
        let is_replaced = on_disk.is_some_and(|stored| stored.is_placeholder());
        (!is_replaced).then(|| change.replaced_by(Arc::new(Stored::placeholder(self.node.commit))))
    }
}
