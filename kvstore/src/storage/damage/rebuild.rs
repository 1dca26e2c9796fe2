//! Building a new database when the old one is damaged.
//!
//! Most of the database can be derived from the segments. The rest is in the memory of a running node, or in tables with checksums of
//! their own. If all of that is intact, the keys match their checksum, and no segment contradicts its manifest, nothing is lost, and the
//! node goes on voting.
//!
//! Otherwise the node cannot identify what it has lost, and is *salvaged*: it starts like a node with an empty disk, so that it is
//! refilled. Until then it holds every record that it could read, for manual recovery. They count in no quorum, and the old files are
//! [kept](crate::storage::database::files::keep).

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use register::Key;
use register::identity::Identity;
use register::membership::Peer;
use rusqlite::Connection;

use crate::storage::cluster::identity;
use crate::storage::cluster::placement::Placement;
use crate::storage::commit_log::replay::{self, LoggedRecords};
use crate::storage::database::checksums::{KeySum, Table, sum_keys};
use crate::storage::database::files;
use crate::storage::database::node_row::{self, NodeRow};
use crate::storage::database::open::{self, OpenError};
use crate::storage::database::rows::{self, Stored};
use crate::storage::database::schema;
use crate::storage::heap::{self, Extent, Fingerprints, Heap, HeapError, Segment, SegmentHash, manifest};
use crate::storage::read::view::View;
use crate::storage::space::reserve::Reserve;
use crate::storage::write::writer::Writer;

/// How often a start reads again after a read error, and the pause before each time. A transient error should not cost a refill.
const READ_RETRIES: usize = 3;
const READ_RETRY_AFTER: Duration = Duration::from_millis(500);

/// Runs `open`. If it fails because the database is damaged, rebuilds that and runs it again. Also returns whether it did.
pub(crate) fn open_or_rebuild<T>(path: &Path, open: impl Fn() -> Result<T, OpenError>) -> Result<(T, bool), OpenError> {
    let mut retries = 0..READ_RETRIES;
    let error = loop {
        match open() {
            Ok(opened) => return Ok((opened, false)),
            Err(error @ OpenError::InUse { .. }) => return Err(error),
            Err(error) if files::has_read_error(path) => match retries.next() {
                Some(_) => std::thread::sleep(READ_RETRY_AFTER),
                None => break error,
            },
            Err(error @ (OpenError::Corrupt { .. } | OpenError::Foreign { .. })) => break error,
            Err(error) => return Err(error),
        }
    };
    // Only segments beside it show that an unrecognisable file was a kvstore's.
    if !path.is_file() || !heap::segments_beside(path).is_ok_and(|segments| !segments.is_empty()) {
        return Err(error);
    }
    tracing::error!(?path, damage = error.damage(), "the database is damaged, and is being rebuilt");
    let lock = open::lock_database(path)?;
    RecoveredState::on_disk(path, 0).rebuild(path)?;
    drop(lock);
    Ok((open()?, true))
}

/// The state that could be recovered from a damaged database.
#[derive(Default)]
pub(crate) struct RecoveredState {
    /// None unless all of it is intact.
    state: Option<NodeState>,
    identity: Option<Identity>,
    logged: LoggedRecords,
    keys: KnownKeys,
    /// Of the segments whose manifest is known.
    hashes: HashMap<Extent, SegmentHash>,
}

struct NodeState {
    node: NodeRow,
    peers: Vec<Peer>,
    placement: Arc<Placement>,
    extents: Vec<Extent>,
}

/// The keys that have a record in the heap. The segments also have records that were dropped.
#[derive(Default)]
enum KnownKeys {
    #[default]
    Unknown,
    /// The rows of table `keys`, which may be wrong.
    Table(HashMap<KeySum, Key>),
    Index(Arc<View>),
}

/// The keys that segments and log have records of, each by its hash.
struct Survey {
    /// The commit number of each one's latest record in the segments.
    latest: HashMap<KeySum, u64>,
    all: HashSet<KeySum>,
    /// Those that are [known](KnownKeys) or logged.
    known: HashSet<KeySum>,
    /// Some entry is unreadable, or has been replaced by another.
    has_damage: bool,
}

impl RecoveredState {
    /// The state of a running node. None if its files have to be reopened, as it may then differ from the segments.
    pub(crate) fn in_memory(writer: &mut Writer) -> Option<Self> {
        if writer.needs_reopen() {
            return None;
        }
        writer.heap.sync().ok()?;
        let unapplied = writer.shared.view.unapplied();
        let logged = unapplied.records().iter();
        let segments = writer.heap.segments();
        let hashes = segments.map(|(segment, bytes, hash)| ((segment.number(), bytes), hash));
        Some(Self {
            state: Some(NodeState {
                node: writer.node,
                peers: writer.peers.clone(),
                placement: Arc::clone(&writer.placement),
                extents: writer.heap.segments().map(|(segment, bytes, _)| (segment.number(), bytes)).collect(),
            }),
            identity: writer.shared.identity.get(),
            logged: logged.map(|(key, pending)| (key.clone(), pending.stored.as_deref().cloned())).collect(),
            keys: KnownKeys::Index(Arc::clone(&writer.shared.view)),
            hashes: hashes.collect(),
        })
    }

    /// Reads all that can be read. A state before `min_commit` has lost commits.
    pub(crate) fn on_disk(path: &Path, min_commit: u64) -> Self {
        let Ok(old) = open::open_reader(path) else {
            return Self::default();
        };
        let logged = replay::read(&old).ok();
        let current = logged.as_ref().filter(|logged| logged.has_key_sum && logged.node.commit >= min_commit);
        let state = current.and_then(|logged| {
            Table::ALL.iter().try_for_each(|table| table.verify(&old)).ok()?;
            Some(NodeState {
                node: logged.node,
                peers: node_row::read_peers(&old).ok()?,
                placement: Arc::new(Placement::read(&old).ok()?),
                extents: heap::read_extents(&old).ok()?,
            })
        });
        let mut keys = HashMap::new();
        let listed = sum_keys(&old, |text| keys.extend(Key::from_text(text).map(|key| (KeySum::of(text), key))));
        let extents = state.iter().flat_map(|state| &state.extents);
        let hashes = extents.filter_map(|&(number, bytes)| {
            let (items, mut content) = (manifest::read(&old, number, bytes).ok()??, Vec::new());
            // The survey treats unreadable blocks as damage.
            let _ = Segment::open(path, number).ok()?.read_surviving(bytes, &mut content);
            Some(((number, bytes), manifest::hash(&items, &content)))
        });
        Self {
            hashes: hashes.collect(),
            state,
            identity: identity::read(&old).ok().flatten(),
            logged: logged.map_or_else(|| replay::read_surviving(&old), |logged| logged.records),
            keys: listed.map_or(KnownKeys::Unknown, |_| KnownKeys::Table(keys)),
        }
    }

    /// Writes the database that replaces the one at `path` when that is next opened. Nobody may have it open.
    pub(crate) fn rebuild(&self, path: &Path) -> Result<(), OpenError> {
        loop {
            match self.try_to_rebuild(path) {
                Err(error) if error.is_out_of_space() && Reserve::beside(path).release() => {}
                result => return result.map_err(|error| OpenError::of_heap(path, error)),
            }
        }
    }

    fn try_to_rebuild(&self, path: &Path) -> Result<(), HeapError> {
        let draft = files::create_draft(path)?;
        if let Some(state) = &self.state
            && let survey = self.survey(path, &state.extents)?
            && let Some(keys) = survey.keys_with_sum(state.node.key_sum)
        {
            self.write(path, &draft, state, &survey, &keys, &self.logged)?;
            tracing::warn!(?path, "the database was rebuilt, and nothing was lost; check the disk");
        } else {
            self.salvage(path, &draft)?;
        }
        files::commit_draft(path, &draft)
    }

    fn salvage(&self, path: &Path, draft: &Path) -> Result<(), HeapError> {
        let extents = heap::extents_of_files(path)?;
        let survey = self.survey(path, &extents)?;
        let mut logged = self.logged.clone();
        let keys = match &self.keys {
            KnownKeys::Index(_) => &survey.known,
            // With an intact state and intact segments, it is the table that is damaged.
            KnownKeys::Table(rows) if self.state.is_none() || survey.has_damage => {
                for (_, key) in rows.iter().filter(|(hash, _)| !survey.all.contains(hash)) {
                    logged.entry(key.clone()).or_insert_with(|| Some(Stored::placeholder(0)));
                }
                &survey.known
            }
            KnownKeys::Table(_) | KnownKeys::Unknown => &survey.all,
        };
        // A broken log may lack later records that the segments have.
        logged.retain(|key, stored| {
            let in_heap = survey.latest.get(&KeySum::of(key.as_text()));
            stored.as_ref().is_none_or(|stored| Some(&stored.commit) >= in_heap)
        });
        let commits = logged.values().flatten().map(|stored| stored.commit);
        let state = NodeState {
            node: NodeRow {
                commit: commits.chain(survey.latest.values().copied()).max().unwrap_or_default(),
                is_salvaged: true,
                ..NodeRow::blank(rand::random())
            },
            peers: Vec::new(),
            placement: Arc::default(),
            extents,
        };
        self.write(path, draft, &state, &survey, keys, &logged)?;
        let folder = files::keep(path, state.extents.iter().map(|(number, _)| *number))?;
        tracing::error!(
            ?folder,
            "the damaged keys cannot be identified, so this node counts as a lost disk; its files are kept for a rescue"
        );
        Ok(())
    }

    fn survey(&self, path: &Path, extents: &[Extent]) -> Result<Survey, HeapError> {
        let (mut latest, mut known, mut has_damage) = (HashMap::new(), HashSet::new(), false);
        let mut content = Vec::new();
        for &(number, bytes) in extents {
            let read = Segment::open(path, number)?.read_surviving(bytes, &mut content);
            // A running node still serves reads, so it can wait for a read error to pass.
            if matches!(self.keys, KnownKeys::Index(_)) {
                read?;
            }
            let items = manifest::survey(&content, |entry| {
                let hash = KeySum::of(entry.key);
                let commit = latest.entry(hash).or_default();
                *commit = entry.commit.max(*commit);
                let is_known = match &self.keys {
                    KnownKeys::Unknown => false,
                    KnownKeys::Table(rows) => rows.contains_key(&hash),
                    KnownKeys::Index(view) => view.location(entry.key).is_some(),
                };
                known.extend(is_known.then_some(hash));
                true
            });
            let differs = |expected: &SegmentHash| *expected != manifest::hash(&items, &content);
            has_damage |= manifest::has_gaps(&items) || self.hashes.get(&(number, bytes)).is_some_and(differs);
        }
        let mut all: HashSet<KeySum> = latest.keys().copied().collect();
        for keys in [&mut all, &mut known] {
            for (key, stored) in &self.logged {
                match stored {
                    Some(_) => keys.insert(KeySum::of(key.as_text())),
                    None => keys.remove(&KeySum::of(key.as_text())),
                };
            }
        }
        Ok(Survey { latest, all, known, has_damage })
    }

    /// Fills the draft with the latest records of `keys`, and then with `logged`.
    fn write(
        &self,
        path: &Path,
        draft: &Path,
        state: &NodeState,
        survey: &Survey,
        keys: &HashSet<KeySum>,
        logged: &LoggedRecords,
    ) -> Result<(), HeapError> {
        let mut connection = open::open_draft(draft)?;
        schema::create(&mut connection, state.node.incarnation)?;
        let new = connection.transaction()?;
        list_records(&new, path, &state.extents, |hash, commit| {
            keys.contains(&hash) && survey.latest.get(&hash) == Some(&commit)
        })?;
        let fingerprints = Fingerprints::default();
        let mut opened = Heap::open(path, &new, &fingerprints, true)?;
        // A folder of kept files may share the old segments.
        opened.heap.start_segment()?;
        replay::apply(&new, &mut opened, &fingerprints, logged)?;
        let mut node = NodeRow { records: 0, ..state.node };
        node.key_sum = sum_keys(&new, |_| node.records += 1)?;
        if self.state.as_ref().is_some_and(|intact| intact.node == state.node) {
            // The disk may have returned other bytes than during the survey.
            node.key_sum.verify(state.node.key_sum)?;
        }
        node.mark_log_flushed(0);
        node.update_all(&new)?;
        node_row::write_peers(&new, &state.peers)?;
        state.placement.write(&new)?;
        if let Some(identity) = &self.identity {
            identity::write(&new, identity)?;
        }
        Ok(new.commit()?)
    }
}

impl Survey {
    /// The keys that the node had, if they add up to `expected` and all their records are there.
    fn keys_with_sum(&self, expected: KeySum) -> Option<HashSet<KeySum>> {
        let sum = |keys: &HashSet<KeySum>| keys.iter().copied().fold(KeySum::default(), KeySum::plus);
        let mut known = self.known.clone();
        // If one row of the table is damaged, the difference is the hash of its key.
        known.extend(self.all.get(&expected.minus(sum(&known))));
        let mut candidates = [known, self.all.clone()].into_iter();
        candidates.find(|keys| !self.has_damage && sum(keys) == expected)
    }
}

/// Fills the tables `segments`, `manifest` and `keys` with the records that `counts` selects by key and commit number.
fn list_records(
    new: &Connection,
    path: &Path,
    extents: &[Extent],
    counts: impl Fn(KeySum, u64) -> bool,
) -> Result<(), HeapError> {
    let mut content = Vec::new();
    for &(number, bytes) in extents {
        // Unreadable blocks become gaps.
        let _ = Segment::open(path, number)?.read_surviving(bytes, &mut content);
        let mut written = Ok(());
        let items = manifest::survey(&content, |entry| {
            let counts = written.is_ok() && counts(KeySum::of(entry.key), entry.commit);
            if counts
                && let (Some(key), Ok(stored)) =
                    (Key::from_text(entry.key), entry.digest().and_then(|digest| entry.stored(digest)))
            {
                written = rows::put_key(new, &key, &stored);
            }
            counts
        });
        written?;
        manifest::append(new, number, 0, &items)?;
    }
    Ok(heap::write_extents(new, extents.iter().copied(), std::iter::empty())?)
}
