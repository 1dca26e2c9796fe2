//! The node's own durable state: tables `node` (a single row) and `peers`.

use std::sync::Arc;

use register::membership::{NodeStatus, Peer};
use register::{Ballot, Epoch, HlcTime, Standing};
use rusqlite::{Connection, params};

use super::checksums::{KeySum, Table};
use super::rows::{ListedRow, ballot_from_sql, ballot_to_sql, unsigned};
use crate::storage::error::damaged;

/// The version of a database that has stored a [bar](NodeRow::bar). Its tables are those of version 7, whose releases would ignore the bar.
pub(crate) const BARRED_VERSION: i32 = 8;

/// The row of table `node`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeRow {
    /// Drawn when the database is created, and again when the node has to be refilled.
    pub(crate) incarnation: u64,
    /// How often the node has started over without its data.
    pub(crate) generation: u64,
    /// Whether its votes count.
    pub(crate) standing: Standing,
    /// The ring it belongs to.
    pub(crate) epoch: Option<Epoch>,
    /// No dropped record had a ballot above this.
    pub(crate) floor: Ballot,
    /// The highest [bar](register::repair::refill::at_rest::with_bar) of another node's refill. The node's own refill replaces it with a
    /// higher promise for each key, so the two share the column `filling_above`.
    pub(crate) bar: Ballot,
    /// Number of the last change.
    pub(crate) commit: u64,
    /// The commit number found at the restart. It is reported instead of `commit` while the standing is [`Standing::Returned`].
    pub(crate) returned_commit: u64,
    /// High-water mark of the node's clock: no ballot that is stored or was drawn for a stored change is above it.
    pub(crate) clock: HlcTime,
    /// Number of records.
    pub(crate) records: u64,
    /// Number of hints.
    pub(crate) hints: u64,
    /// The first position in the commit log whose records may be missing in the heap.
    pub(crate) log_start: u64,
    /// The first position whose records are certainly missing in the heap.
    pub(crate) log_fresh: u64,
    /// The heap's version, in column `turn`. Incremented by every commit after which the heap may hold records that are newer than a
    /// reader's copy of the unapplied ones.
    pub(crate) heap_version: u64,
    /// The checksum of the keys that have a record.
    pub(crate) key_sum: KeySum,
    /// Its records come from a damaged database, and it has not been refilled since.
    pub(crate) is_salvaged: bool,
}

impl NodeRow {
    /// The row of a node with a new database.
    pub(crate) fn blank(incarnation: u64) -> Self {
        Self {
            incarnation,
            generation: 0,
            standing: Standing::Blank,
            epoch: None,
            floor: Ballot::ZERO,
            bar: Ballot::ZERO,
            commit: 0,
            returned_commit: 0,
            clock: HlcTime::ZERO,
            records: 0,
            hints: 0,
            log_start: 0,
            log_fresh: 0,
            heap_version: 0,
            key_sum: KeySum::default(),
            is_salvaged: false,
        }
    }

    /// The status that coordinators get.
    pub(crate) fn status(&self, peers: &[Peer]) -> NodeStatus {
        NodeStatus {
            generation: self.generation,
            incarnation: self.incarnation,
            standing: self.standing,
            epoch: self.epoch,
            floor: self.floor,
            commit: self.reported_commit(),
            peers: peers.to_vec(),
        }
    }

    /// The commit number that coordinators get. While it is unknown whether the disk is an old copy, it is the number found at the restart:
    /// changes through the node's own API must not make the disk look newer.
    pub(crate) fn reported_commit(&self) -> u64 {
        match self.standing {
            Standing::Returned => self.returned_commit,
            _ => self.commit,
        }
    }

    /// No ballot that the node has stored is above this one.
    pub(crate) fn ballot_bound(&self) -> Ballot {
        Ballot { time: self.clock, incarnation: u64::MAX }
    }

    /// Updates the row for the start of a new process.
    pub(crate) fn begin(&mut self, peers: &[Peer]) {
        let before = self.standing;
        self.apply_status(&self.status(peers).after_restart());
        if self.standing != before {
            self.returned_commit = self.commit;
        }
    }

    /// Applies a membership decision. The commit number stays, because only the writer changes it.
    pub(crate) fn apply_status(&mut self, status: &NodeStatus) {
        self.generation = status.generation;
        self.incarnation = status.incarnation;
        self.standing = status.standing;
        self.epoch = status.epoch;
        self.floor = status.floor;
        if matches!(status.standing, Standing::Filling { .. }) {
            self.bar = Ballot::ZERO;
        }
        self.is_salvaged &= status.standing != Standing::Voting;
    }

    /// Subtracts dropped records from the counts and the key checksum.
    pub(crate) fn subtract_dropped(&mut self, dropped: &[ListedRow]) {
        let hints = dropped.iter().filter(|row| row.is_hint).count();
        self.records = self.records.saturating_sub(dropped.len() as u64);
        self.hints = self.hints.saturating_sub(hints as u64);
        for row in dropped {
            self.key_sum.change(row.key.as_text(), true, false);
        }
    }

    /// Records that the heap has every record: the log is empty and continues at this position.
    pub(crate) fn mark_log_flushed(&mut self, next: u64) {
        (self.log_start, self.log_fresh) = (next, next);
        self.heap_version += 1;
    }

    /// Inserts the row of a new database, and the first checksums.
    pub(crate) fn create(&self, connection: &Connection) -> rusqlite::Result<()> {
        let sql = "INSERT INTO node (id, incarnation, commit_number, clock, records, hints) VALUES (0, 0, 0, 0, 0, 0)";
        connection.execute(sql, [])?;
        Table::ALL.iter().try_for_each(|table| table.store_checksum(connection))?;
        self.update_all(connection)
    }

    pub(crate) fn read(connection: &Connection) -> rusqlite::Result<Self> {
        let sql = "SELECT incarnation, floor, commit_number, clock, records, hints, generation, standing, filling_above, epoch, \
                   returned_commit, log_start, log_fresh, turn, key_sum, is_salvaged FROM node WHERE id = 0";
        connection.prepare_cached(sql)?.query_row([], |row| {
            let (standing, bar) = standing_from_sql(row.get(7)?, ballot_from_sql(row, 8)?)?;
            Ok(Self {
                incarnation: unsigned(row, 0)?,
                floor: ballot_from_sql(row, 1)?,
                commit: unsigned(row, 2)?,
                clock: HlcTime::from_bits(unsigned(row, 3)?),
                records: unsigned(row, 4)?,
                hints: unsigned(row, 5)?,
                generation: unsigned(row, 6)?,
                standing,
                bar,
                epoch: row.get::<_, Option<i64>>(9)?.map(|epoch| Epoch(epoch.cast_unsigned())),
                returned_commit: unsigned(row, 10)?,
                log_start: unsigned(row, 11)?,
                log_fresh: unsigned(row, 12)?,
                heap_version: unsigned(row, 13)?,
                key_sum: KeySum(unsigned(row, 14)?),
                is_salvaged: row.get(15)?,
            })
        })
    }

    /// Writes the columns that change when records are committed.
    pub(crate) fn update(&self, connection: &Connection) -> rusqlite::Result<()> {
        let sql = "UPDATE node SET floor = ?, commit_number = ?, clock = ?, records = ?, hints = ?, log_start = ?, log_fresh = ?, \
                   turn = ?, key_sum = ? WHERE id = 0";
        let mut statement = connection.prepare_cached(sql)?;
        let values = params![
            ballot_to_sql(self.floor),
            self.commit.cast_signed(),
            self.clock.to_bits().cast_signed(),
            self.records.cast_signed(),
            self.hints.cast_signed(),
            self.log_start.cast_signed(),
            self.log_fresh.cast_signed(),
            self.heap_version.cast_signed(),
            self.key_sum.0.cast_signed(),
        ];
        Table::Node.change(connection, || statement.execute(values))
    }

    /// Writes the whole row.
    pub(crate) fn update_all(&self, connection: &Connection) -> rusqlite::Result<()> {
        self.update(connection)?;
        let sql = "UPDATE node SET incarnation = ?, generation = ?, standing = ?, filling_above = ?, epoch = ?, returned_commit = ?, \
                   is_salvaged = ? WHERE id = 0";
        let (standing, above) = standing_to_sql(self.standing, self.bar);
        let version = || connection.pragma_query_value(None, "user_version", |row| row.get::<_, i32>(0));
        if !self.bar.is_zero() && version()? < BARRED_VERSION {
            connection.pragma_update(None, "user_version", BARRED_VERSION)?;
        }
        let values = params![
            self.incarnation.cast_signed(),
            self.generation.cast_signed(),
            standing,
            ballot_to_sql(above),
            self.epoch.map(|epoch| epoch.0.cast_signed()),
            self.returned_commit.cast_signed(),
            self.is_salvaged,
        ];
        Table::Node.change(connection, || connection.prepare_cached(sql)?.execute(values))
    }
}

const BLANK: i64 = 0;
const FILLING: i64 = 1;
const VOTING: i64 = 2;
const RETURNED: i64 = 3;

fn standing_to_sql(standing: Standing, bar: Ballot) -> (i64, Ballot) {
    match standing {
        Standing::Blank => (BLANK, bar),
        Standing::Filling { above } => (FILLING, above),
        Standing::Voting => (VOTING, bar),
        Standing::Returned => (RETURNED, bar),
    }
}

/// The standing and the bar.
fn standing_from_sql(standing: i64, ballot: Ballot) -> rusqlite::Result<(Standing, Ballot)> {
    match standing {
        BLANK => Ok((Standing::Blank, ballot)),
        FILLING => Ok((Standing::Filling { above: ballot }, Ballot::ZERO)),
        VOTING => Ok((Standing::Voting, ballot)),
        RETURNED => Ok((Standing::Returned, ballot)),
        other => Err(damaged(format!("{other} is not a valid node standing"))),
    }
}

/// The peers that the node remembers, by name.
pub(crate) fn read_peers(connection: &Connection) -> rusqlite::Result<Vec<Peer>> {
    let sql = "SELECT name, generation, incarnation, commit_number FROM peers ORDER BY name";
    let mut statement = connection.prepare_cached(sql)?;
    let peers = statement.query_map([], |row| {
        Ok(Peer {
            name: Arc::from(row.get_ref(0)?.as_str()?),
            generation: unsigned(row, 1)?,
            incarnation: unsigned(row, 2)?,
            commit: unsigned(row, 3)?,
        })
    })?;
    peers.collect()
}

/// Replaces all remembered peers. There are only a few.
pub(crate) fn write_peers(connection: &Connection, peers: &[Peer]) -> rusqlite::Result<()> {
    Table::Peers.verify(connection)?;
    connection.prepare_cached("DELETE FROM peers")?.execute([])?;
    let sql = "INSERT INTO peers (name, generation, incarnation, commit_number) VALUES (?, ?, ?, ?)";
    let mut insert = connection.prepare_cached(sql)?;
    for peer in peers {
        insert.execute(params![
            peer.name.as_ref(),
            peer.generation.cast_signed(),
            peer.incarnation.cast_signed(),
            peer.commit.cast_signed(),
        ])?;
    }
    Table::Peers.store_checksum(connection)
}
