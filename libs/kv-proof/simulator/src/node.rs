//! A node, modelled on kvstore: the register's acceptor with a disk, a clock, and a writer that commits queued requests together.
//!
//! Changes wait in a queue until the writer's next commit. The commit decides all of them in order of arrival, makes them durable, and then
//! responds. A crash before that loses the queue. No client has got a response to these requests, so a crash never has to undo anything,
//! unless a mutant is active.

use std::collections::BTreeMap;

use register::duplicates::Deliveries;
use register::membership::{DropRecords, NodeStatus};
use register::paxos::acceptor::{Change, Decision, decide, decide_as};
use register::paxos::ballot::{Clock, SkewError};
use register::reconfiguration::{NodeRingState, RingRules};
use register::repair::refill::at_rest::with_bar;
use register::revalidation::ChangeLog;
use register::{Ballot, HlcTime, Record, Reply, Request, Standing};

use crate::event::{Message, SimEvent};
use crate::ring::DocumentId;
use crate::rules::Rules;
use crate::time::MAX_SKEW_MS;

/// The capacity of a log of changes. It is small, so that it overflows.
const LOGGED_CHANGES: usize = 4;
/// The same for the messages whose copies it counts.
const REMEMBERED_MESSAGES: usize = 64;

/// A key for which a node abstains.
#[derive(Debug, Clone)]
pub(crate) struct Damage {
    /// An upper bound of the ballots that the node has promised or accepted.
    pub(crate) above: Ballot,
    /// The record, in case it becomes readable again. None if it was lost with a disk.
    pub(crate) unreadable: Option<Record>,
}

/// The contents of a node's disk.
#[derive(Debug, Clone)]
pub(crate) struct Disk {
    /// One record per key, and then that of the next ring document.
    pub(crate) records: Vec<Option<Record>>,
    /// The damaged keys. They have no entry in `records`.
    pub(crate) damaged: BTreeMap<usize, Damage>,
    /// The node's clock resumes above this.
    pub(crate) clock: HlcTime,
    /// The floor (the ballot promised for keys without a record), the standing (whether it votes), and the last known state of its peers.
    pub(crate) status: NodeStatus,
    /// The highest bar of another node's refill.
    pub(crate) bar: Ballot,
    /// Its ring document, unless that is the first.
    pub(crate) place: Option<NodeRingState>,
    /// The keys in partitions that it lost in a ring change and has not deleted yet, one bit each.
    pub(crate) stale_keys: u32,
    /// The changes that [`Node::changes`] gets before its next use, so that worlds without scans need not log them.
    pub(crate) changed_keys: Vec<usize>,
}

impl Disk {
    /// An empty database with this incarnation.
    pub(crate) fn new(keys: usize, incarnation: u64) -> Self {
        let status = NodeStatus { incarnation, ..NodeStatus::default() };
        Self {
            records: vec![None; keys + 1],
            damaged: BTreeMap::new(),
            clock: HlcTime::ZERO,
            status,
            bar: Ballot::ZERO,
            place: None,
            stale_keys: 0,
            changed_keys: Vec::new(),
        }
    }

    pub(crate) fn document(&self) -> DocumentId {
        let number = self.place.as_ref().map(|place| place.document.number);
        number.map_or(DocumentId::FIRST, DocumentId)
    }

    pub(crate) fn is_stale(&self, key: usize) -> bool {
        self.stale_keys != 0 && self.stale_keys >> key & 1 == 1
    }

    /// The record of a key, unless its partition is stale.
    pub(crate) fn record(&self, key: usize) -> Option<&Record> {
        self.records[key].as_ref().filter(|_| !self.is_stale(key))
    }

    /// The damage of a key, unless its partition is stale.
    pub(crate) fn damage(&self, key: usize) -> Option<&Damage> {
        self.damaged.get(&key).filter(|_| !self.is_stale(key))
    }

    /// Makes the node abstain for a key.
    pub(crate) fn mark_damaged(&mut self, key: usize, unreadable: Option<Record>) {
        let above = Ballot { time: self.clock.max(self.status.floor.time), incarnation: u64::MAX };
        self.records[key] = None;
        self.changed_keys.push(key);
        self.damaged.insert(key, Damage { above, unreadable });
    }

    /// A record becomes readable again, unless it was lost or replaced.
    pub(crate) fn make_readable(&mut self, key: usize) {
        if let Some(record) = self.damaged.get_mut(&key).and_then(|damage| damage.unreadable.take()) {
            self.damaged.remove(&key);
            self.records[key] = Some(record);
            self.changed_keys.push(key);
        }
    }

    fn decide(&self, key: usize, request: &Request) -> Decision {
        if self.is_stale(key) {
            let reason = "stale partition".to_owned();
            return Decision { reply: Reply::Failed { reason }, change: Change::Nothing };
        }
        let rules = self.place.as_ref().map_or_else(RingRules::default, |place| place.document.rules());
        let rules = with_bar(rules, self.bar);
        match self.damage(key) {
            Some(damage) => rules.decide_damaged(self.status.standing, damage.above, self.status.floor, request),
            None => rules.decide(self.status.standing, self.record(key), self.status.floor, request),
        }
    }
}

/// One simulated node.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) disk: Disk,
    /// An older copy of the disk, to go back to.
    pub(crate) backup: Option<Disk>,
    /// Its real disk, while it runs on an empty one.
    pub(crate) unmounted: Option<Disk>,
    /// The incarnation that has last resumed a snapshot.
    pub(crate) resumed: Option<u64>,
    pub(crate) deliveries: Deliveries,
    clock: Clock,
    /// Validates cached pages of scans.
    pub(crate) changes: ChangeLog,
    /// Error of its wall clock.
    pub(crate) offset_ms: i64,
    pub(crate) up: bool,
    pub(crate) paused: bool,
    /// Its disk is full, so no change can be committed.
    pub(crate) full: bool,
    /// Number of its starts. It shows which events belong to the time before a crash.
    pub(crate) start: u32,
    /// Changes that wait for the next commit.
    pub(crate) waiting: Vec<Message>,
    /// How many of them the running commit covers, in a world with slow syncs. Otherwise it covers all.
    pub(crate) committing: Option<usize>,
    /// Whether anything has changed since the last commit.
    changed: bool,
    /// Events that arrived while it was paused.
    pub(crate) deferred: Vec<SimEvent>,
    /// Undo log of the changes that were acknowledged before they were durable. Empty unless a mutant is active.
    undo: Vec<(usize, Option<Record>, Ballot)>,
}

impl Node {
    pub(crate) fn new(keys: usize, incarnation: u64) -> Self {
        Self {
            clock: Clock::new(incarnation, MAX_SKEW_MS, HlcTime::ZERO),
            disk: Disk::new(keys, incarnation),
            backup: None,
            unmounted: None,
            resumed: None,
            deliveries: Deliveries::new(REMEMBERED_MESSAGES, HlcTime::ZERO),
            changes: ChangeLog::new(0, LOGGED_CHANGES),
            offset_ms: 0,
            up: true,
            paused: false,
            full: false,
            start: 0,
            waiting: Vec::new(),
            committing: None,
            changed: false,
            deferred: Vec::new(),
            undo: Vec::new(),
        }
    }

    /// Merges the sender's clock and every ballot of the message, or rejects the message.
    pub(crate) fn observe(&mut self, message: &Message, wall_ms: u64) -> Result<(), SkewError> {
        self.observe_clock(message.clock.max(message.request.newest()), wall_ms)
    }

    /// Merges a sender's clock, or rejects it.
    pub(crate) fn observe_clock(&mut self, clock: HlcTime, wall_ms: u64) -> Result<(), SkewError> {
        self.clock.observe(clock, wall_ms)
    }

    /// A clock reading for a response.
    pub(crate) fn reading(&mut self, wall_ms: u64) -> HlcTime {
        self.clock.tick(wall_ms)
    }

    /// Serves a read from durable state.
    pub(crate) fn read(&self, key: usize, request: &Request, rules: Rules) -> Reply {
        let status = &self.disk.status;
        if rules.reads_only_durable_state() {
            return self.disk.decide(key, request).reply;
        }
        let (mut record, mut floor) = (self.disk.records[key].clone(), status.floor);
        for message in self.waiting.iter().filter(|message| usize::from(message.key) == key) {
            let decision = decide(record.as_ref(), floor, &message.request);
            apply(&mut record, &mut floor, decision);
        }
        decide_as(status.standing, record.as_ref(), floor, request).reply
    }

    /// Whether any waiting request changes a record. Rejections need no sync.
    pub(crate) fn needs_sync(&self) -> bool {
        let changes =
            |message: &Message| self.disk.decide(message.key.into(), &message.request).change != Change::Nothing;
        self.waiting.iter().any(changes)
    }

    /// Decides a change and applies it.
    pub(crate) fn change(&mut self, key: usize, request: &Request) -> Reply {
        if self.full {
            return Reply::Failed { reason: "disk full".to_owned() };
        }
        let decision = self.disk.decide(key, request);
        if decision.change != Change::Nothing {
            self.changed = true;
            self.disk.changed_keys.push(key);
            self.disk.damaged.remove(&key);
        }
        apply(&mut self.disk.records[key], &mut self.disk.status.floor, decision)
    }

    /// Like [`Self::change`], but a crash before [`Self::made_durable`] undoes it. Only a mutant uses this.
    pub(crate) fn change_in_memory(&mut self, key: usize, request: &Request) -> Reply {
        self.undo.push((key, self.disk.records[key].clone(), self.disk.status.floor));
        self.change(key, request)
    }

    /// Completes a commit.
    pub(crate) fn made_durable(&mut self) {
        self.undo.clear();
        if !std::mem::take(&mut self.changed) {
            return;
        }
        self.disk.status.commit += 1;
        self.disk.clock = self.disk.clock.max(self.clock.last()).max(self.disk.status.floor.time);
    }

    /// Loses everything that is not on disk.
    pub(crate) fn crash(&mut self, rules: Rules) {
        self.up = false;
        self.paused = false;
        self.waiting.clear();
        self.committing = None;
        self.changed = false;
        self.deferred.clear();
        self.start += 1;
        for (key, record, floor) in self.undo.drain(..).rev() {
            self.disk.records[key] = record;
            self.disk.status.floor = floor;
        }
        if !rules.persists_promises() {
            for place in &mut self.disk.records {
                if let Some(record) = place {
                    record.promised = record.accepted;
                }
                if place.as_ref().is_some_and(|record| record.accepted.is_zero()) {
                    *place = None;
                }
            }
        }
        if !rules.persists_damage() {
            self.disk.damaged.clear();
        }
        if !rules.persists_floor() {
            self.disk.status.floor = Ballot::ZERO;
        }
    }

    /// Starts again with the contents of the disk.
    pub(crate) fn restart(&mut self) {
        self.up = true;
        self.deliveries = Deliveries::new(REMEMBERED_MESSAGES, self.disk.clock);
        self.changes = ChangeLog::new(self.start.into(), LOGGED_CHANGES);
        self.disk.changed_keys.clear();
        self.disk.status = std::mem::take(&mut self.disk.status).after_restart();
        self.clock = Clock::new(self.disk.status.incarnation, MAX_SKEW_MS, self.disk.clock);
    }

    /// Whether the node is up and its votes count.
    pub(crate) fn votes(&self) -> bool {
        self.up && self.disk.status.standing == Standing::Voting && !self.runs_snapshot()
    }

    pub(crate) fn runs_snapshot(&self) -> bool {
        self.resumed == Some(self.disk.status.incarnation)
    }

    /// See [`Deliveries::may_be_duplicate`].
    pub(crate) fn may_be_duplicate(&self, message: &Message, is_recorded: bool) -> bool {
        self.deliveries.may_be_duplicate(message.id(), is_recorded, self.disk.status.standing)
    }

    /// Applies a membership decision.
    pub(crate) fn apply_membership(&mut self, status: Option<NodeStatus>, drop: DropRecords) {
        if let Some(status) = status {
            self.disk.status = status;
        }
        if drop != DropRecords::None {
            self.changes.record_all();
        }
        // A damaged record stays, but must not escape the decision by becoming readable later.
        for damage in self.disk.damaged.values_mut() {
            let dropped = damage.unreadable.take_if(|record| drop.drops(record.accepted, record.promised));
            if let (Some(_), DropRecords::Promises { up_to }) = (dropped, drop) {
                let floor = self.disk.status.floor.max(up_to);
                damage.unreadable = Some(Record { promised: floor, ..Record::empty(floor) });
            }
        }
        for place in &mut self.disk.records {
            if place.as_ref().is_some_and(|record| drop.drops(record.accepted, record.promised)) {
                *place = None;
            }
        }
    }
}

fn apply(record: &mut Option<Record>, floor: &mut Ballot, decision: Decision) -> Reply {
    match decision.change {
        Change::Nothing => {}
        Change::Put(new) => *record = Some(new),
        Change::Remove { floor: new } => {
            *record = None;
            *floor = new;
        }
    }
    decision.reply
}
