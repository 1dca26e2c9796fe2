//! Lists: pages of records in key order or commit order.
//!
//! SQLite provides the order, from a snapshot of table `keys`. The records come from the heap, or from the commit log if the heap does not
//! have them yet. No list has keys of stale partitions, and only [`List::Keys`] has the ring's own keys.

mod key_range;
pub(crate) mod refill;

use std::collections::HashSet;
use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

use register::message::{List, PageRecord};
use register::partition::partition_of_text;
use register::repair::merkle::leaf_of_text;
use register::scan::{BallotBytes, Partitions, ScanRange, ScanRecord, ScanValue};
use register::{Ballot, Key, Standing, State};
use rusqlite::{Connection, OptionalExtension, Params};

use super::view::View;
use crate::storage::cluster::placement::Placement;
use crate::storage::commit_log::Unapplied;
use crate::storage::database::checksums::{KeySum, sum_keys};
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::rows::{self, DAMAGED, Stored, unsigned};
use crate::storage::error::damaged;
use crate::storage::heap::{Fingerprint, HeapError, IndexEntry, ReadBuffer, RecordLocation, Segments};
use key_range::KeyRange;

/// A page ends early once its values exceed this many bytes, so that no response grows without bound.
pub(crate) const MAX_PAGE_BYTES: usize = 4 * 1024 * 1024;

/// Keys per lookup in the heap's index.
const LOOKED_UP_KEYS: usize = if cfg!(test) { 2 } else { 256 };

/// Keys that a walk visits in one snapshot, whether it selects them or not. This takes a few milliseconds.
const MAX_VISITED_KEYS: usize = 4_096;

/// One page of records, read from one snapshot.
#[derive(Debug, Clone)]
pub struct Page {
    /// The records.
    pub records: Vec<PageRecord>,
    /// True when there is nothing after the last record.
    pub end: bool,
    /// The node's floor in that snapshot.
    pub floor: Ballot,
    /// The number of the last change in that snapshot.
    pub commit: u64,
    /// The node's incarnation in that snapshot.
    pub incarnation: u64,
    /// Whether the node voted in that snapshot.
    pub standing: Standing,
    /// The keys among the records whose own record is damaged. Lists in commit order leave them out.
    pub(crate) damaged: Vec<Key>,
}

/// One page of a scan, read from one snapshot.
#[derive(Debug, Clone)]
pub struct ScanPage {
    /// The encoded records ([`register::scan::ScanRecord`]), one after the other.
    pub records: Vec<u8>,
    /// The number of records.
    pub count: u32,
    /// As in [`Page`].
    pub end: bool,
    /// As in [`Page`].
    pub floor: Ballot,
    /// As in [`Page`].
    pub incarnation: u64,
    /// As in [`Page`].
    pub standing: Standing,
}

/// Hints in commit order.
pub(crate) const HINTS_SQL: &str =
    "SELECT key, hint_commit, NULL FROM keys WHERE hint_commit > ?1 ORDER BY hint_commit";
/// Records without a value, and the first `?3` values that have expired by `?2`, in commit order. Only the latter need sorting, and there
/// are few unless many expire at once.
pub(crate) const ENDED_SQL: &str = "
    SELECT key, ended_commit, ends_at_ms FROM keys WHERE ended_commit > ?1 AND ends_at_ms IS NULL
    UNION ALL
    SELECT * FROM (
        SELECT key, ended_commit, ends_at_ms FROM keys INDEXED BY expiring
        WHERE ends_at_ms <= ?2 AND ended_commit > ?1 ORDER BY ended_commit LIMIT ?3
    )
    ORDER BY ended_commit";

/// A consistent snapshot of all records.
pub(crate) struct RecordSnapshot<'a> {
    /// A connection with an open read transaction.
    keys: &'a Connection,
    view: &'a View,
    /// The records that the heap did not have shortly before that transaction began.
    unapplied: Arc<Unapplied>,
    /// The node's placement at the moment of `unapplied`.
    placement: Arc<Placement>,
}

/// The order of a list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    Key,
    KeyReverse,
    Commit,
}

/// The next key of a list.
#[derive(Clone, Copy)]
struct ListedKey<'a> {
    key: &'a str,
    /// Its commit number and the expiry of its value; only set in lists by commit.
    commit: u64,
    ends_at_ms: Option<u64>,
}

/// A filter's decision on a key.
enum Selection {
    Take,
    Skip,
    /// Stop before this key.
    Stop,
}

/// Records that the heap does not have yet, in the order of a list; none for dropped records.
type UnappliedRecords<'a> = Box<dyn Iterator<Item = (&'a Key, Option<&'a Stored>)> + 'a>;

impl<'a> RecordSnapshot<'a> {
    /// Combines a read transaction with the unapplied records taken shortly before it. Returns none if the heap may meanwhile hold records
    /// newer than these; then take both again.
    pub(crate) fn new(
        keys: &'a Connection,
        view: &'a View,
        unapplied: Arc<Unapplied>,
        placement: Arc<Placement>,
    ) -> rusqlite::Result<Option<Self>> {
        // The heap gets newer records only when `heap_version` changes. Within a version, some unapplied records may reach the heap, but
        // they are identical there.
        let is_same_version = NodeRow::read(keys)?.heap_version == unapplied.node.heap_version;
        Ok(is_same_version.then_some(Self { keys, view, unapplied, placement }))
    }

    /// The connection, with its open read transaction.
    pub(crate) fn connection(&self) -> &Connection {
        self.keys
    }

    /// The records whose rows in table `keys` may be missing or out of date.
    pub(crate) fn unapplied(&self) -> &Unapplied {
        &self.unapplied
    }

    /// Checks that table `keys` omits no key, and has no other. This reads all of it.
    pub(crate) fn verify_keys(&self) -> Result<(), HeapError> {
        let (pending, mut logged) = (self.unapplied.records(), KeySum::default());
        let rows = sum_keys(self.keys, |key| logged.change(key, pending.contains_key(key), false))?;
        for (key, pending) in pending {
            logged.change(key.as_text(), false, pending.stored.is_some());
        }
        Ok(rows.plus(logged).verify(self.unapplied.node.key_sum)?)
    }

    /// Whether a key belongs to a partition whose records count.
    pub(crate) fn is_in_partition(&self, key: &str) -> bool {
        !key.starts_with(Key::RING) && !self.placement.is_stale(key)
    }

    /// Calls `each` for the records of a list that `pick` selects, in order, until `each` or `pick` stops it. Returns true if the end of
    /// the list was reached. `is_inside` sees each row first, and says whether it still belongs to the list.
    fn list<'s>(
        &'s self,
        (sql, parameters): (&str, impl Params),
        (pending, order): (UnappliedRecords<'s>, Order),
        mut is_inside: impl FnMut(&str) -> Result<bool, HeapError>,
        mut pick: impl FnMut(ListedKey<'_>) -> Selection,
        each: impl FnMut(ListedRecord<'_>) -> Result<ControlFlow<()>, HeapError>,
    ) -> Result<bool, HeapError> {
        let mut picked = LookupBatch::new(self, each);
        let mut take = |next: ListedKey<'_>, stored| match pick(next) {
            Selection::Take => picked.add(next.key, stored),
            Selection::Skip => Ok(ControlFlow::Continue(())),
            Selection::Stop => Ok(ControlFlow::Break(())),
        };
        let mut statement = self.keys.prepare_cached(sql)?;
        let mut rows = statement.query(parameters)?;
        let mut pending = pending.peekable();
        let mut is_end = true;
        'all: loop {
            let row = rows.next()?;
            let next = match row {
                None => None,
                Some(row) => {
                    let by_commit = order == Order::Commit;
                    Some(ListedKey {
                        key: row.get_ref(0)?.as_str().map_err(rusqlite::Error::from)?,
                        commit: if by_commit { unsigned(row, 1)? } else { 0 },
                        ends_at_ms: if by_commit {
                            row.get::<_, Option<i64>>(2)?.map(i64::cast_unsigned)
                        } else {
                            None
                        },
                    })
                }
            };
            let next = match next {
                Some(next) => is_inside(next.key)?.then_some(next),
                None => None,
            };
            let comes_first = |(key, stored): &(&Key, Option<&Stored>)| match (next, order) {
                (None, _) => true,
                (Some(next), Order::Key) => key.as_text() < next.key,
                (Some(next), Order::KeyReverse) => key.as_text() > next.key,
                (Some(next), Order::Commit) => stored.is_some_and(|stored| stored.commit < next.commit),
            };
            while let Some((key, stored)) = pending.next_if(comes_first) {
                if let Some(stored) = stored
                    && take(ListedKey::of(key, stored), Some(stored))?.is_break()
                {
                    is_end = false;
                    break 'all;
                }
            }
            let Some(next) = next else { break };
            if !self.unapplied.records().contains_key(next.key) && take(next, None)?.is_break() {
                is_end = false;
                break;
            }
        }
        Ok(picked.flush()?.is_continue() && is_end)
    }

    /// [`Self::list`] for a range of keys.
    fn list_keys(
        &self,
        keys: &KeyRange<'_>,
        pick: impl FnMut(ListedKey<'_>) -> Selection,
        each: impl FnMut(ListedRecord<'_>) -> Result<ControlFlow<()>, HeapError>,
    ) -> Result<bool, HeapError> {
        let order = if keys.reverse { Order::KeyReverse } else { Order::Key };
        let pending = (self.unapplied_in(keys, order), order);
        // A damaged key can make SQLite start too late, or look like the end of the range. So the rows on both sides are checked too.
        let (ahead, behind) = keys.sql();
        let before = self.keys.prepare_cached(behind)?.query_row([keys.start()], |row| row.get::<_, String>(0));
        let mut previous = before.optional()?;
        previous.as_deref().map_or(Ok(()), |key| self.check_exists(key))?;
        let is_inside = |key: &str| {
            if previous.as_deref().is_some_and(|previous| !keys.is_in_order(previous, key)) {
                return Err(damaged(format!("table keys: {key:?} is out of order")).into());
            }
            key.clone_into(previous.get_or_insert_default());
            if keys.contains(key) { Ok(true) } else { self.check_exists(key).map(|()| false) }
        };
        self.list((ahead, [keys.start()]), pending, is_inside, pick, each)
    }

    /// Checks a row of table `keys` against the index in memory.
    fn check_exists(&self, key: &str) -> Result<(), HeapError> {
        if self.unapplied.records().contains_key(key) || self.view.location(key).is_some() {
            Ok(())
        } else if self.view.unapplied().node.heap_version == self.unapplied.node.heap_version {
            Err(missing(key))
        } else {
            Err(HeapError::StaleSnapshot)
        }
    }

    /// The unapplied records in a range of keys.
    fn unapplied_in(&self, keys: &KeyRange<'_>, order: Order) -> UnappliedRecords<'_> {
        let (low, high) = (keys.low, keys.high.clone());
        let from = self.unapplied.from(if keys.low_is_excluded { Bound::Excluded(low) } else { Bound::Included(low) });
        let range = from
            .take_while(move |(key, _)| high.as_deref().is_none_or(|high| key.as_text() < high))
            .map(|(key, pending)| (key, pending.stored.as_deref()));
        if order == Order::KeyReverse {
            let mut range: Vec<_> = range.collect();
            range.reverse();
            return Box::new(range.into_iter());
        }
        Box::new(range)
    }

    /// The unapplied records that `wanted` selects, with commit numbers above `commit`, in commit order.
    fn unapplied_after(&self, commit: u64, wanted: impl Fn(&Stored) -> bool) -> UnappliedRecords<'_> {
        let records = self.unapplied.records().iter();
        let stored = records.filter_map(|(key, pending)| Some((key, pending.stored.as_deref()?)));
        let mut found: Vec<_> = stored.filter(|(_, stored)| stored.commit > commit && wanted(stored)).collect();
        found.sort_unstable_by_key(|(_, stored)| stored.commit);
        Box::new(found.into_iter().map(|(key, stored)| (key, Some(stored))))
    }

    fn page(&self, records: Vec<PageRecord>, damaged: Vec<Key>, end: bool) -> Page {
        let node = &self.unapplied.node;
        Page {
            records,
            damaged,
            end,
            floor: node.floor,
            commit: node.commit,
            incarnation: node.incarnation,
            standing: node.standing,
        }
    }
}

impl<'a> ListedKey<'a> {
    fn of(key: &'a Key, stored: &Stored) -> Self {
        Self { key: key.as_text(), commit: stored.commit, ends_at_ms: rows::ends_at_ms(&stored.record) }
    }
}

/// A record of a list, and where it is.
enum ListedRecord<'a> {
    UnappliedRecord(&'a str, &'a Stored),
    InHeap(&'a str, InHeap<'a>, &'a mut ReadBuffer),
}

/// The index entry of a record in the heap.
struct InHeap<'a> {
    key: Fingerprint,
    index_entry: IndexEntry,
    segments: &'a Segments,
    view: &'a View,
}

impl InHeap<'_> {
    /// Runs `read` on the record's location. None if the record is damaged.
    fn read<T>(&self, key: &str, read: impl FnOnce(&RecordLocation) -> Result<T, HeapError>) -> Option<T> {
        let location = self.segments.location(self.key, self.index_entry)?;
        let found = read(&location).ok();
        if found.is_none() {
            self.view.report_damage(&Key::from_text(key)?, &location);
        }
        found
    }
}

impl<'a> ListedRecord<'a> {
    fn key(&self) -> &'a str {
        match self {
            Self::UnappliedRecord(key, _) | Self::InHeap(key, ..) => key,
        }
    }

    /// The digest of the record, see [`register::state::copy_digest`].
    fn digest(&self) -> u64 {
        match self {
            Self::UnappliedRecord(_, stored) => stored.digest,
            Self::InHeap(_, found, _) => found.index_entry.digest,
        }
    }

    /// The complete record of this key; none if it is damaged.
    fn page_record(self, key: &Key) -> Option<PageRecord> {
        match self {
            Self::UnappliedRecord(_, stored) => Some(page_record(key.clone(), stored)),
            Self::InHeap(text, found, buffer) => {
                let stored = found.read(text, |location| buffer.read_stored(location, key))?;
                Some(page_record(key.clone(), &stored))
            }
        }
    }

    /// Calls `visit` with the record's value as a scan returns it, unless the record is damaged. Nothing is copied.
    fn with_value<T>(self, visit: impl FnOnce(ScanValue<'_>) -> T) -> Option<T> {
        match self {
            Self::UnappliedRecord(_, stored) => {
                let state = stored.record.state.as_ref();
                let version = state.map_or(Ballot::ZERO, |state| state.version).to_bytes();
                Some(visit(ScanValue {
                    value: state.and_then(|state| state.value.as_deref()),
                    version: BallotBytes::of(&version),
                    expires_at_ms: state.and_then(|state| state.expires_at_ms),
                }))
            }
            Self::InHeap(key, found, buffer) => found.read(key, |location| {
                buffer.read(location, key, |entry| {
                    Ok(visit(ScanValue {
                        value: entry.value,
                        version: entry.version,
                        expires_at_ms: entry.expires_at_ms,
                    }))
                })
            }),
        }
    }
}

fn missing(key: &str) -> HeapError {
    HeapError::Missing { key: key.to_owned() }
}

/// Selected records that wait for a common lookup in the heap's index.
struct LookupBatch<'a, E> {
    snapshot: &'a RecordSnapshot<'a>,
    /// The text forms of the keys, one after the other.
    texts: String,
    records: Vec<(Range<usize>, Option<&'a Stored>)>,
    has_emitted: bool,
    each: E,
}

impl<'a, E: FnMut(ListedRecord<'_>) -> Result<ControlFlow<()>, HeapError>> LookupBatch<'a, E> {
    fn new(snapshot: &'a RecordSnapshot<'a>, each: E) -> Self {
        Self { snapshot, texts: String::new(), records: Vec::new(), has_emitted: false, each }
    }

    fn add(&mut self, key: &str, stored: Option<&'a Stored>) -> Result<ControlFlow<()>, HeapError> {
        let begin = self.texts.len();
        self.texts.push_str(key);
        self.records.push((begin..self.texts.len(), stored));
        if self.records.len() < LOOKED_UP_KEYS {
            return Ok(ControlFlow::Continue(()));
        }
        self.flush()
    }

    fn flush(&mut self) -> Result<ControlFlow<()>, HeapError> {
        if self.records.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let (texts, records) = (std::mem::take(&mut self.texts), std::mem::take(&mut self.records));
        let RecordSnapshot { view, unapplied, .. } = self.snapshot;
        let in_heap = records.iter().filter(|(_, stored)| stored.is_none());
        let in_heap: Vec<_> = in_heap.map(|(key, _)| view.fingerprints().of(&texts[key.clone()])).collect();
        let Some((entries, segments)) = view.index_entries_at(&in_heap, unapplied.node.heap_version) else {
            // The heap has newer records by now. If some records of this page were already returned, the page ends here. Otherwise the list
            // has to start again.
            return if self.has_emitted { Ok(ControlFlow::Break(())) } else { Err(HeapError::StaleSnapshot) };
        };
        self.has_emitted = true;
        let mut in_heap = in_heap.into_iter().zip(entries).map(|(key, index_entry)| {
            let (index_entry, segments) = (index_entry?, &*segments);
            Some(InHeap { key, index_entry, segments, view })
        });
        // Every batch needs a new buffer: bytes read ahead earlier may have been overwritten.
        let mut buffer = ReadBuffer::default();
        for (key, stored) in records {
            let key = &texts[key];
            let found = match stored {
                Some(stored) => ListedRecord::UnappliedRecord(key, stored),
                None => ListedRecord::InHeap(key, in_heap.next().flatten().ok_or_else(|| missing(key))?, &mut buffer),
            };
            let flow = (self.each)(found);
            if flow?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// Typical size of a record in a scan, without key and value.
const SCAN_RECORD_BYTES: usize = 64;

/// A page of a scan. Its records are encoded one after the other.
pub(crate) fn read_scan(snapshot: &RecordSnapshot<'_>, range: &ScanRange, limit: usize) -> Result<ScanPage, HeapError> {
    let keys = KeyRange::new(&range.prefix, range.after.as_deref(), range.reverse);
    let (mut records, mut count) = (Vec::with_capacity(limit * SCAN_RECORD_BYTES), 0);
    let mut left = limit + 1;
    let pick = |next: ListedKey<'_>| take_from(&mut left, snapshot.is_in_partition(next.key));
    let collect = |found: ListedRecord<'_>| {
        if count >= limit || records.len() >= MAX_PAGE_BYTES {
            return Ok(ControlFlow::Break(()));
        }
        write_scan_record(found, &range.tell, &mut records)?;
        count += 1;
        Ok(ControlFlow::Continue(()))
    };
    let end = snapshot.list_keys(&keys, pick, collect)?;
    let node = &snapshot.unapplied.node;
    Ok(ScanPage {
        records,
        count: u32::try_from(count).unwrap_or(u32::MAX),
        end,
        floor: node.floor,
        incarnation: node.incarnation,
        standing: node.standing,
    })
}

/// Appends a record to a scan's response. Its value is included, and read, only if its key's partition is in `with_values`.
fn write_scan_record(found: ListedRecord<'_>, with_values: &Partitions, to: &mut Vec<u8>) -> Result<(), HeapError> {
    let (key, digest) = (found.key(), found.digest());
    let mut write = |digest, told: Option<ScanValue<'_>>| postcard::to_extend(&ScanRecord { key, digest, told }, to);
    let written = match digest {
        DAMAGED => None,
        _ if digest == 0 || !with_values.contains(partition_of_text(key)) => Some(write(digest, None)),
        _ => found.with_value(|told| write(digest, Some(told))),
    };
    // A damaged record agrees with no other copy, so the coordinator reads the key from a quorum.
    let written = written.unwrap_or_else(|| write(rand::random::<u64>().max(1), None));
    written.map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)).into())
}

/// Selects the next `left` records that are listed, then stops.
fn take_from(left: &mut usize, is_listed: bool) -> Selection {
    match left.checked_sub(1) {
        Some(_) if !is_listed => Selection::Skip,
        Some(fewer) => {
            *left = fewer;
            Selection::Take
        }
        None => Selection::Stop,
    }
}

/// A page of a list for which an index finds exactly the listed records.
pub(crate) fn read_page(snapshot: &RecordSnapshot<'_>, list: &List, limit: usize) -> Result<Page, HeapError> {
    let (mut records, mut damaged, mut bytes) = (Vec::new(), Vec::new(), 0);
    let mut left = limit + 1;
    let pick = |next: ListedKey<'_>| {
        let is_listed = match list {
            List::Keys { .. } => !snapshot.placement.is_stale(next.key),
            // Damaged hints must not use up the page.
            _ => {
                snapshot.is_in_partition(next.key)
                    && !Key::from_text(next.key).is_some_and(|key| snapshot.view.is_damaged(&key))
            }
        };
        take_from(&mut left, is_listed)
    };
    let collect = |found: ListedRecord<'_>| {
        if records.len() + damaged.len() >= limit || bytes >= MAX_PAGE_BYTES {
            return Ok(ControlFlow::Break(()));
        }
        let key = rows::key_of(found.key())?;
        let Some(record) = found.page_record(&key) else {
            damaged.extend(matches!(list, List::Keys { .. }).then_some(key));
            return Ok(ControlFlow::Continue(()));
        };
        bytes += size_of::<Stored>() + record.held.state.as_ref().map_or(0, State::size_bytes);
        records.push(record);
        Ok(ControlFlow::Continue(()))
    };
    let end = match list {
        List::Keys { prefix, after, reverse } => {
            snapshot.list_keys(&KeyRange::new(prefix, after.as_deref(), *reverse), pick, collect)?
        }
        List::Hints { after_commit } => {
            let pending = snapshot.unapplied_after(*after_commit, rows::is_hint);
            let after_commit = [after_commit.cast_signed()];
            snapshot.list((HINTS_SQL, after_commit), (pending, Order::Commit), |_| Ok(true), pick, collect)?
        }
        // These need a [`Walk`].
        List::Ended { .. } | List::Leaves { .. } => return Err(rusqlite::Error::InvalidQuery.into()),
    };
    Ok(snapshot.page(records, damaged, end))
}

fn page_record(key: Key, stored: &Stored) -> PageRecord {
    PageRecord {
        key,
        commit: stored.commit,
        // The node's floor matters only for keys without a record.
        held: register::paxos::acceptor::held(Some(&stored.record), Ballot::ZERO),
        hint_for: stored.record.hint_for.clone(),
    }
}

/// A list that visits more records than it selects, and its progress.
#[derive(Debug, Clone)]
pub(crate) enum Walk {
    /// The index of records with no value or with a TTL, in commit order.
    Ended { after_commit: u64, expired_at_ms: u64 },
    /// All records in key order.
    Leaves { leaves: Arc<HashSet<usize>>, after: String },
}

impl Walk {
    /// The walk for a list, or the list itself if it does not need one.
    pub(crate) fn new(list: List) -> Result<Self, List> {
        match list {
            List::Ended { after_commit, expired_at_ms } => Ok(Self::Ended { after_commit, expired_at_ms }),
            List::Leaves { leaves, after } => {
                let leaves = leaves.into_iter().filter_map(|leaf| usize::try_from(leaf).ok());
                Ok(Self::Leaves {
                    leaves: Arc::new(leaves.collect()),
                    // Every key is above the empty text.
                    after: after.unwrap_or_default(),
                })
            }
            other => Err(other),
        }
    }

    /// Selects among the next [`MAX_VISITED_KEYS`] keys. Call it again to continue after them if nothing was found.
    pub(crate) fn step(&mut self, snapshot: &RecordSnapshot<'_>, limit: usize) -> Result<Page, HeapError> {
        let (mut visited, mut records, mut damaged, mut bytes) = (0, Vec::new(), Vec::new(), 0);
        let before = self.clone();
        let pick = |next: ListedKey<'_>| {
            if visited >= MAX_VISITED_KEYS {
                return Selection::Stop;
            }
            visited += 1;
            if self.visit(next) && snapshot.is_in_partition(next.key) { Selection::Take } else { Selection::Skip }
        };
        let with_states = matches!(before, Self::Ended { .. });
        let collect = |found: ListedRecord<'_>| {
            if records.len() + damaged.len() >= limit || bytes >= MAX_PAGE_BYTES {
                return Ok(ControlFlow::Break(()));
            }
            let key = rows::key_of(found.key())?;
            match found.page_record(&key) {
                Some(mut record) => {
                    record.held.state = record.held.state.filter(|_| with_states);
                    bytes += record.held.state.as_ref().map_or(0, State::size_bytes) + record.key.as_text().len();
                    records.push(record);
                }
                None => damaged.extend(matches!(before, Self::Leaves { .. }).then_some(key)),
            }
            Ok(ControlFlow::Continue(()))
        };
        let end = match &before {
            Self::Ended { after_commit, expired_at_ms } => {
                let pending = snapshot.unapplied_after(*after_commit, |stored| rows::may_end(&stored.record));
                // More than a step can visit, even if the commit log replaces some of them.
                let values =
                    i64::try_from(MAX_VISITED_KEYS + snapshot.unapplied.records().len() + 1).unwrap_or(i64::MAX);
                let bounds = [after_commit.cast_signed(), rows::signed_ms(*expired_at_ms), values];
                snapshot.list((ENDED_SQL, bounds), (pending, Order::Commit), |_| Ok(true), pick, collect)?
            }
            Self::Leaves { after, .. } => snapshot.list_keys(&KeyRange::new("", Some(after), false), pick, collect)?,
        };
        Ok(snapshot.page(records, damaged, end))
    }

    /// Records the progress, and decides whether the record is selected.
    fn visit(&mut self, next: ListedKey<'_>) -> bool {
        match self {
            Self::Ended { after_commit, expired_at_ms } => {
                *after_commit = next.commit;
                next.ends_at_ms.is_none_or(|at| at <= *expired_at_ms)
            }
            Self::Leaves { leaves, after } => {
                next.key.clone_into(after);
                leaves.contains(&leaf_of_text(next.key))
            }
        }
    }
}
