//! The background work of coordinators: hinted handoff, tombstone collection, expiry and anti-entropy.

use std::rc::Rc;

use register::reconfiguration::RingRules;
use register::repair::hinted_handoff::Handoff;
use register::repair::tombstone_gc::{CollectTombstone, may_be_collected};
use register::{Ballot, HlcTime, Reply, Request, Standing};

use crate::event::SimEvent;
use crate::ids::{small, small_key};
use crate::task::Task;
use crate::time::US_PER_MS;
use crate::world::World;

/// A promise without an accepted value is dropped at this age, in milliseconds. No operation waits that long.
const UNUSED_PROMISE_MS: u64 = 10_000;
/// In worlds with ring changes, a pass is skipped while this many tasks are running.
const TASKS_MAX: u32 = 4;

/// Whether nodes under these rules allow the request. A coordinator starts no task that they would reject.
fn is_allowed(rules: &RingRules, request: &Request) -> bool {
    let decision = rules.decide(Standing::Voting, None, Ballot::ZERO, request);
    !matches!(decision.reply, Reply::Failed { .. })
}

impl World<'_> {
    pub(crate) fn background_soon(&mut self, front: usize) {
        let after = self.rng.range(US_PER_MS, self.plan.background_us);
        let start = self.fronts[front].start;
        let front = small(front);
        self.after(after, SimEvent::Background { front, start });
    }

    /// A coordinator's pass over the records of the nodes that it can reach.
    pub(crate) fn background(&mut self, front: usize, start: u32) {
        if self.fronts[front].start != start || self.faults_stopped {
            return;
        }
        if !self.is_serving(front) {
            self.request_clocks(front);
        } else if self.has_room_for_tasks(front) {
            self.repair_keys(front);
        }
        self.background_soon(front);
    }

    /// With a fixed ring, a coordinator makes passes only until one of them finds a task; the pinned worlds depend on that. With ring
    /// changes, damaged records, slow hardware or copies, it continues as its tasks end.
    pub(crate) fn keeps_making_passes(&self) -> bool {
        self.kind.changes.is_some() || self.plan.nemeses.has('x') || self.liveness.is_some() || self.kind.copies_keys()
    }

    fn has_room_for_tasks(&self, front: usize) -> bool {
        self.fronts[front].tasks < if self.keeps_making_passes() && self.liveness.is_none() { TASKS_MAX } else { 1 }
    }

    /// A coordinator's background task has ended.
    pub(crate) fn task_ended(&mut self, front: usize, task: &Task, done: bool) {
        if self.keeps_making_passes() {
            self.fronts[front].tasks = self.fronts[front].tasks.saturating_sub(1);
        }
        if let Task::Survey(survey) = task {
            self.survey_ended(front, survey, done);
        }
        if let Task::Refill { machine, filling, key } = task {
            let done = done || machine.is_blocked_by_damage() && self.abstain(front, *filling, *key);
            self.refill_ended(front, *filling, done);
        }
    }

    pub(crate) fn repair_keys(&mut self, front: usize) {
        self.restore_damaged(front);
        for key in 0..self.placements.len() {
            self.repair_key(front, key);
        }
    }

    fn repair_key(&mut self, front: usize, key: usize) {
        let view = self.view_of(front);
        let (document, rules) = (view.id(), view.document.rules());
        let settled = Rc::clone(self.view(view.settled_id()));
        let ranked = &settled.keys[key];
        let (homes, list) = (ranked.lists.homes(), ranked.nodes.len());
        let cut = self.fronts[front].requests_cut | self.fronts[front].responses_cut;
        let now_ms = self.wall_ms(self.fronts[front].offset_ms);
        // kvfront hands nothing to a home that does not vote. Such jobs would end at once, and make the link look fast to the refill.
        let is_missing = |node: &u8| !self.nodes[usize::from(*node)].votes();
        let is_postponed = self.liveness.is_some() && ranked.nodes[..homes].iter().any(is_missing);
        let mut differs = false;
        let mut home_holds = None;
        let mut ended = false;
        for (rank, &index) in ranked.nodes[..list].iter().enumerate() {
            let index = usize::from(index);
            let node = &self.nodes[index];
            if !node.votes() || node.paused || cut >> index & 1 == 1 || !self.accepts_document(index, document) {
                continue;
            }
            if node.disk.damage(key).is_some() {
                continue;
            }
            let record = node.disk.record(key);
            if rank < homes {
                let accepted = record.map(|record| record.accepted).unwrap_or_default();
                differs |= home_holds.is_some_and(|other| other != accepted);
                home_holds = Some(accepted);
            }
            let Some(record) = record else { continue };
            let Some(state) = &record.state else {
                let oldest = HlcTime::from_unix_ms(now_ms.saturating_sub(UNUSED_PROMISE_MS));
                let ballot = record.promised;
                if (ballot.time < oldest || self.faults_stopped) && is_allowed(&rules, &Request::Collect { ballot }) {
                    self.begin_soon(front, small_key(key), Task::DropPromise { ballot, rank });
                }
                continue;
            };
            ended |= state.is_expired(now_ms);
            let collect = rank < homes && may_be_collected(&self.placements[key].key, record.accepted, state);
            let (ballot, state) = (record.accepted, state.clone());
            // On slow hardware, tombstones are kept until the end, as `TOMBSTONE_KEEP_SEC` would keep them.
            if collect
                && self.liveness.is_none()
                && is_allowed(&rules, &Request::Collect { ballot })
                && (self.faults_stopped || self.rng.per_mille(500))
            {
                let task = Task::Collect(CollectTombstone::new(ballot, state, list));
                self.begin_soon(front, small_key(key), task);
            } else if rank >= homes && !is_postponed && is_allowed(&rules, &Request::Forget { ballot }) {
                let task = Task::HandOver(Handoff::new(ballot, state, homes, rank, list));
                self.begin_soon(front, small_key(key), task);
            }
        }
        if self.liveness.is_some() {
            // The homes differ during each slow write. kvfront ignores that by comparing twice.
            if ended {
                self.expire(front, key);
            }
            return;
        }
        // Commit the key's state again if its value has expired, or if anti-entropy finds that its replicas differ.
        if ended || differs && (self.faults_stopped || self.rng.per_mille(250)) {
            self.settle(front, small_key(key));
        }
    }

    /// The mutant `SweepByOwnClock`: a node deletes tombstones by its own clock, which the protocol forbids.
    pub(crate) fn sweep_by_own_clock(&mut self, index: usize) {
        const OLD_MS: u64 = 300;
        let wall_ms = self.wall_ms(self.nodes[index].offset_ms);
        let node = &mut self.nodes[index];
        if node.up && !node.paused {
            for entry in &mut node.disk.records {
                let is_old = entry.as_ref().is_some_and(|record| {
                    let dead = record.state.as_ref().is_some_and(register::State::is_tombstone);
                    dead && record.accepted.time.unix_ms() + OLD_MS < wall_ms
                });
                if is_old {
                    *entry = None;
                }
            }
        }
        if !self.faults_stopped {
            self.after(100 * US_PER_MS, SimEvent::SweepByOwnClock { node: small(index) });
        }
    }
}
