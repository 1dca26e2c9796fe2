//! Assigns the slots of charge points when several processes fly the fleet.
//!
//! Promises:
//! - The records never show more charging drones at a point (`charge_queue` 0, not full) than it has slots.
//!   This holds whichever processes are late, killed or restarted, and whatever becomes of their writes.
//! - Drones that need the charge come first, in the order of arrival, as with one process
//!   ([`domain::chargers`]). Taking a slot lasts a tick or two longer.
//! - When a fleet changes from one process to several, the new processes take over the slots assigned before
//!   in their first tick.
//!
//! **Why a shared list.** A process sees only its own drones, and its knowledge of others would be outdated.
//! Two processes that see the same free slot would both take it. So each charge point has a list in the KV
//! ([`Board`], key `charger:LAT,LON`) of the drones that stand there and of those that have a slot. It is
//! changed by compare-and-swap, and never gives more slots than there are. Each process adds its own drones.
//!
//! **The order of writes** guarantees the rest:
//!
//! - A drone's first record at the point has its time of arrival and shows it as waiting. Only then is it
//!   added to the list.
//! - A slot is taken in the list before the record shows it, and freed in the list only after the record has
//!   stopped showing it.
//! - A slot belongs to a drone and its time of arrival. When the drone has left, its record has another time
//!   or none, and never the same one again ([`Place::is_of`]). Then any process may remove it from the list.
//!   So the slots of a dead process become free when its drones are marked as lost.
//! - A swap of unknown outcome may still take effect later. The next successful swap rules that out, because
//!   it replaces the version that the first one expected. So a process relies only on slots from its own
//!   successful swaps that it has not tried to give back since.
//! - If the write of a record that shows a slot has an unknown outcome, the slot is kept until the record has
//!   changed.

use std::collections::{BTreeMap, BTreeSet};

use domain::chargers::{self, Place, Turn};
use domain::drone::Drone;
use domain::energy::FULL_PCT;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_api::MAX_BATCH_OPS;
use kv_client::{Kv, KvError, Version, Versioned, op};
use serde::{Deserialize, Serialize};

use crate::clock::Now;
use crate::shard::Part;

#[cfg(test)]
mod tests;

/// Most lists read: the charge points of the largest grid, and some from earlier grids.
const BOARDS_MAX: usize = 10_000;

/// How often the records of other processes' drones are checked while local drones wait, seconds. Those drones
/// may have left.
const LOOK_UP_SEC: f64 = 1.0;

/// The list of a charge point: the drones that stand there and need to charge.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Board {
    /// Number of changes. It makes every content unique, and so every version.
    #[serde(default)]
    pub changes: u64,
    /// The drones, sorted by turn.
    #[serde(default)]
    pub standing: Vec<BoardEntry>,
}

/// A drone on a [`Board`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct BoardEntry {
    /// The drone's id.
    pub drone: String,
    /// Its time of arrival in its record, Unix seconds.
    pub since: f64,
    /// Whether it gives way to drones that need the charge more.
    #[serde(default)]
    pub can_wait: bool,
    /// Whether it has a slot.
    #[serde(default)]
    pub slot: bool,
}

impl BoardEntry {
    /// Whether this is the stay of `drone` that began at `since`.
    fn is(&self, drone: &str, since: f64) -> bool {
        self.drone == drone && self.since.total_cmp(&since).is_eq()
    }

    fn turn(&self) -> Turn<'_> {
        Turn { can_wait: self.can_wait, since: self.since, drone: &self.drone }
    }
}

/// Boards and their versions by key; the version is `None` for a new board.
pub(crate) type Boards = BTreeMap<String, (Option<Version>, Board)>;

/// One compare-and-swap of a board.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// The board's key.
    pub key: String,
    /// The version it replaces.
    pub from: Option<Version>,
    /// The new content.
    pub to: Board,
}

/// A local drone, one that this process simulates, at a charge point.
#[derive(Debug, Clone)]
struct LocalDrone {
    /// The key of the point's board.
    board: String,
    /// Its time of arrival; `None` until its record has one.
    since: Option<f64>,
    can_wait: bool,
    /// The slots of the point.
    slots: usize,
    /// It is full, or the point has any number of slots.
    needs_no_slot: bool,
    /// Whether its record shows a slot.
    has_slot_in_record: bool,
    version: Version,
}

/// The drones of one process at charge points, and the slots it relies on.
#[derive(Debug)]
pub(crate) struct Slots {
    part: Part,
    /// `CHARGER_SLOTS`.
    default_slots: u32,
    locals: BTreeMap<String, LocalDrone>,
    /// Slots that this process took and has not tried to give back since: drone and time of arrival.
    held: BTreeMap<String, f64>,
    /// Drones whose write of a slot had an unknown outcome, with the version that it would have replaced.
    unknown_writes: BTreeMap<String, Version>,
    /// Whether a local drone may be on a list.
    is_listed: bool,
    /// Whether this process has read the lists before.
    has_read_boards: bool,
    looked_up_sec: f64,
}

impl Slots {
    /// The slots of `part`, with `slots` at each charge point that has no number of its own; 0 means any number.
    #[must_use]
    pub(crate) fn new(part: Part, slots: u32) -> Self {
        Self {
            part,
            default_slots: slots,
            locals: BTreeMap::new(),
            held: BTreeMap::new(),
            unknown_writes: BTreeMap::new(),
            is_listed: true,
            has_read_boards: false,
            looked_up_sec: f64::NEG_INFINITY,
        }
    }

    /// The place of each drone in `fleet` (this part, with all own confirmed writes) that stands at its charge point, by id.
    /// Takes and gives back slots as needed.
    ///
    /// # Errors
    /// When the KV does not respond. The next call continues from the KV's state.
    pub(crate) async fn settle<'a>(
        &mut self,
        kv: &Kv,
        fleet: impl Iterator<Item = &'a Versioned<Drone>>,
        zones: &ZonesConfig,
        now: Now,
    ) -> Result<BTreeMap<String, Place>, KvError> {
        self.see(fleet, zones, now.unix_sec);
        let mut boards = Boards::new();
        if self.needs_boards() {
            boards = read_boards(kv).await?;
            let gone = self.gone(kv, &boards, now.steady_sec).await?;
            let changes = self.changes(&boards, &gone);
            self.swap(kv, changes, &mut boards).await?;
        }
        Ok(self.places(&boards, now.unix_sec))
    }

    /// Records where this part's drones stand, as just read.
    pub(crate) fn see<'a>(
        &mut self,
        fleet: impl Iterator<Item = &'a Versioned<Drone>>,
        zones: &ZonesConfig,
        unix_sec: f64,
    ) {
        self.locals.clear();
        let mut unknown_writes = std::mem::take(&mut self.unknown_writes);
        for Versioned { value: drone, version, .. } in fleet {
            if let Some(replaced) = unknown_writes.remove(&drone.id).filter(|replaced| replaced == version) {
                self.unknown_writes.insert(drone.id.clone(), replaced);
            }
            if drone.is_frozen(unix_sec) || !chargers::stands_at_charger(drone, zones) {
                continue;
            }
            let slots = chargers::slots_of(drone, zones, self.default_slots) as usize;
            let local = LocalDrone {
                board: keys::charger(chargers::point_of(drone, zones)),
                since: drone.charge_since,
                can_wait: chargers::can_wait(drone),
                slots,
                needs_no_slot: slots == 0 || drone.battery >= FULL_PCT,
                has_slot_in_record: drone.charge_queue == Some(0),
                version: version.clone(),
            };
            self.locals.insert(drone.id.clone(), local);
        }
    }

    /// Records that a write from the version `from`, which shows a slot, had an unknown outcome.
    pub(crate) fn doubt(&mut self, id: &str, from: &Version) {
        self.unknown_writes.insert(id.to_owned(), from.clone());
    }

    /// Whether the lists must be read: a local drone needs a slot, or may still be on a list.
    fn needs_boards(&self) -> bool {
        self.is_listed || self.locals.values().any(|local| !local.needs_no_slot)
    }

    /// Drones of other processes on the lists where local drones wait. Their records show whether they are
    /// still there.
    #[must_use]
    pub(crate) fn strangers(&self, boards: &Boards) -> BTreeSet<String> {
        let waits = |local: &&LocalDrone| !local.needs_no_slot && !local.has_slot_in_record;
        let wanted: BTreeSet<&String> = self.locals.values().filter(waits).map(|local| &local.board).collect();
        let wanted = boards.iter().filter(|(key, _)| wanted.contains(key));
        wanted
            .flat_map(|(_, (_, board))| &board.standing)
            .filter(|entry| !self.part.holds(&entry.drone))
            .map(|entry| entry.drone.clone())
            .collect()
    }

    /// The swaps that bring the lists up to date with this part's drones, including their slots. `gone` has
    /// the drones of other processes that have left, with their times of arrival.
    pub(crate) fn changes(&mut self, boards: &Boards, gone: &[(String, f64)]) -> Vec<Change> {
        self.mark_unrecorded_slots_unknown(boards);
        let ours = self.locals.values().filter(|local| local.since.is_some() && !local.needs_no_slot);
        let keys: BTreeSet<String> = boards.keys().cloned().chain(ours.map(|local| local.board.clone())).collect();
        let none = (None, Board::default());
        let mut changes = Vec::new();
        for key in keys {
            let (version, board) = boards.get(&key).unwrap_or(&none);
            let standing = self.updated_entries(&key, board, gone);
            let is_unconfirmed = |entry: &BoardEntry| {
                entry.slot && self.part.holds(&entry.drone) && !self.is_held(&entry.drone, entry.since)
            };
            if standing == board.standing && !standing.iter().any(is_unconfirmed) {
                continue;
            }
            // From here on the swap may take effect, whatever its reported outcome.
            for before in &board.standing {
                if !standing.iter().any(|after| after.slot && after.is(&before.drone, before.since)) {
                    self.held.remove(&before.drone);
                }
            }
            changes.push(Change {
                key,
                from: version.clone(),
                to: Board { changes: board.changes.wrapping_add(1), standing },
            });
        }
        changes
    }

    /// At this process's first read, the last writes of its predecessor may still be pending. So slots that
    /// records do not show yet are treated as writes of unknown outcome.
    fn mark_unrecorded_slots_unknown(&mut self, boards: &Boards) {
        if std::mem::replace(&mut self.has_read_boards, true) {
            return;
        }
        let given = boards.values().flat_map(|(_, board)| &board.standing).filter(|entry| entry.slot);
        for entry in given {
            if let Some(local) = self.locals.get(&entry.drone).filter(|local| !local.has_slot_in_record) {
                self.unknown_writes.insert(entry.drone.clone(), local.version.clone());
            }
        }
    }

    /// The new content of the board `key`: the drones by turn, and the slots of local drones.
    fn updated_entries(&self, key: &str, board: &Board, gone: &[(String, f64)]) -> Vec<BoardEntry> {
        let mut standing = board.standing.clone();
        standing.retain(|entry| {
            if self.part.holds(&entry.drone) {
                self.local(key, &entry.drone).is_some_and(|local| local.since == Some(entry.since))
            } else {
                !gone.iter().any(|(drone, since)| entry.is(drone, *since))
            }
        });
        for (drone, local) in self.locals.iter().filter(|(_, local)| local.board == key && !local.needs_no_slot) {
            let Some(since) = local.since else { continue };
            match standing.iter_mut().find(|entry| entry.drone == *drone) {
                Some(entry) => entry.can_wait = local.can_wait,
                None => {
                    standing.push(BoardEntry { drone: drone.clone(), since, can_wait: local.can_wait, slot: false })
                }
            }
        }
        standing.sort_by(|a, b| a.turn().compare(&b.turn()));
        let ours = |entry: &BoardEntry| self.local(key, &entry.drone);
        // Only local drones change below, so a board without any needs no number.
        let local = self.locals.values().find(|local| local.board == key);
        let slots = local.map_or(0, |local| local.slots);
        for entry in standing.iter_mut().skip(slots) {
            // This drone is no longer among the first in the queue. Its slot is given back once its record does not
            // show it.
            let is_free =
                |local: &LocalDrone| !local.has_slot_in_record && !self.unknown_writes.contains_key(&entry.drone);
            entry.slot &= !ours(entry).is_some_and(is_free);
        }
        let mut given = standing.iter().filter(|entry| entry.slot).count();
        for entry in standing.iter_mut().take(slots) {
            if given < slots && !entry.slot && ours(entry).is_some() {
                entry.slot = true;
                given += 1;
            }
        }
        standing
    }

    /// The local drone `id`, if it stands at the charge point of `key` and needs to charge.
    fn local(&self, key: &str, id: &str) -> Option<&LocalDrone> {
        self.locals.get(id).filter(|local| local.board == key && !local.needs_no_slot)
    }

    /// Records a successful swap.
    pub(crate) fn swapped(&mut self, change: &Change) {
        for entry in change.to.standing.iter().filter(|entry| entry.slot) {
            if self.part.holds(&entry.drone) {
                self.held.insert(entry.drone.clone(), entry.since);
            }
        }
    }

    fn is_held(&self, drone: &str, since: f64) -> bool {
        self.held.get(drone) == Some(&since)
    }

    /// The places of local drones at charge points after the swaps, by id.
    pub(crate) fn places(&mut self, boards: &Boards, unix_sec: f64) -> BTreeMap<String, Place> {
        let all = boards.values().flat_map(|(_, board)| &board.standing);
        self.is_listed = all.clone().any(|entry| self.part.holds(&entry.drone));
        self.held.retain(|drone, since| {
            let local = self.locals.get(drone);
            local.is_some_and(|local| local.since == Some(*since) && !local.needs_no_slot)
        });
        let place = |(drone, local): (&String, &LocalDrone)| {
            let since = local.since.unwrap_or(unix_sec);
            let queue = if local.needs_no_slot { 0 } else { self.queue(drone, local, since, boards) };
            (drone.clone(), Place { since, queue })
        };
        self.locals.iter().map(place).collect()
    }

    fn queue(&self, drone: &str, local: &LocalDrone, since: f64, boards: &Boards) -> u32 {
        let standing = boards.get(&local.board).map_or(&[][..], |(_, board)| &board.standing);
        let turn = Turn { can_wait: local.can_wait, since, drone };
        let before = standing.iter().filter(|entry| entry.turn().compare(&turn).is_lt()).count();
        let has_slot = standing.iter().any(|entry| entry.slot && entry.is(drone, since));
        if before < local.slots && has_slot && self.is_held(drone, since) {
            return 0;
        }
        u32::try_from((before + 1).saturating_sub(local.slots).max(1)).unwrap_or(u32::MAX)
    }

    /// Finds drones of other processes that have left the lists where local drones wait, with their times of
    /// arrival.
    async fn gone(&mut self, kv: &Kv, boards: &Boards, steady_sec: f64) -> Result<Vec<(String, f64)>, KvError> {
        if steady_sec - self.looked_up_sec < LOOK_UP_SEC {
            return Ok(Vec::new());
        }
        let strangers: Vec<String> = self.strangers(boards).into_iter().collect();
        let mut since = BTreeMap::new();
        for ids in strangers.chunks(MAX_BATCH_OPS) {
            let ops = ids.iter().map(|id| op::get(keys::drone(id))).collect();
            for (id, result) in ids.iter().zip(kv.batch(ops, false).await?) {
                match result.into_got::<Drone>() {
                    Ok(found) => since.insert(id.clone(), found.and_then(|found| found.value.charge_since)),
                    // A drone with an invalid record counts as having left.
                    Err(KvError::Decode { .. }) => since.insert(id.clone(), None),
                    Err(_) => continue,
                };
            }
        }
        self.looked_up_sec = steady_sec;
        Ok(gone(boards, &since))
    }

    /// Sends the swaps, and updates `boards` with the successful ones.
    async fn swap(&mut self, kv: &Kv, changes: Vec<Change>, boards: &mut Boards) -> Result<(), KvError> {
        for changes in changes.chunks(MAX_BATCH_OPS) {
            let ops = changes
                .iter()
                .map(|change| op::cas(change.key.clone(), change.from.as_ref(), &change.to))
                .collect::<Result<_, _>>()?;
            for (change, result) in changes.iter().zip(kv.batch(ops, false).await?) {
                match result.into_swap() {
                    Ok(kv_client::Swap::Done(version)) => {
                        self.swapped(change);
                        boards.insert(change.key.clone(), (Some(version), change.to.clone()));
                    }
                    // Another process was faster, or the outcome is unknown. The next tick reads the board
                    // again.
                    Ok(_) => {}
                    Err(error) => tracing::debug!(key = change.key, %error, "not swapped"),
                }
            }
        }
        Ok(())
    }
}

/// Drones on the lists that have left: `since` has the times of arrival in the records that were read.
#[must_use]
pub(crate) fn gone(boards: &Boards, since: &BTreeMap<String, Option<f64>>) -> Vec<(String, f64)> {
    let all = boards.values().flat_map(|(_, board)| &board.standing);
    let left = all.filter(|entry| since.get(&entry.drone).is_some_and(|since| *since != Some(entry.since)));
    left.map(|entry| (entry.drone.clone(), entry.since)).collect()
}

async fn read_boards(kv: &Kv) -> Result<Boards, KvError> {
    let page = kv.scan_all::<Board>(keys::CHARGER_PREFIX, BOARDS_MAX).await?;
    let board = |item| match item {
        Ok(Versioned { key, version, value }) => (key, (Some(version), value)),
        // An invalid value is replaced by a list.
        Err(kv_client::BadItem { key, version, .. }) => (key, (version, Board::default())),
    };
    Ok(page.items.into_iter().map(board).collect())
}
