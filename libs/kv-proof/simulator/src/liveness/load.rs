//! The course of a world that demands progress: clients with a fixed rate, an incident, a time to recover, and the verdict.

use super::kinds::Incident;
use super::state::Ending;
use crate::event::SimEvent;
use crate::ids::small;
use crate::nemesis::Heal;
use crate::slab::Id;
use crate::time::US_PER_MS;
use crate::world::{World, WorldError};

/// The step of clients and background work. Like all times here, it is in milliseconds.
const TICK_MS: u64 = 5;
const PROBE_EVERY_MS: u64 = 250;
const INCIDENT_AT_MS: u64 = 10_000;
/// The incident and all other faults end by then.
const FAULTS_END_AT_MS: u64 = 15_000;
/// Requests are measured for at least this long, and until repair has finished.
const MEASURED_MS: u64 = 20_000;
const REPAIRED_BY_MS: u64 = 150_000;
const BURST_FACTOR: u64 = 5;
/// A client retries a request that fails this often, after this pause.
const RETRIES: u32 = 3;
const RETRY_AFTER_MS: u64 = 200;
/// The share of the disks' time that records of progress may take, in percent.
const MAX_PROGRESS_PERCENT: u64 = 10;

impl World<'_> {
    /// Runs until the verdict, and then makes the hardware fast for the check of convergence.
    pub(crate) fn run_liveness(&mut self) {
        let conditions = self.live().conditions;
        let measured_from_ms = FAULTS_END_AT_MS + conditions.recovery_ms;
        let (mut now_ms, mut next_request_us) = (0, 0);
        while self.error.is_none() && (now_ms < measured_from_ms + MEASURED_MS || self.unrepaired().is_some()) {
            if now_ms == INCIDENT_AT_MS {
                self.begin_incident();
                // Nemeses strike only until here, so that their last faults end with the incident.
                self.limits.faults = 0;
            }
            while next_request_us <= self.now_us {
                let is_burst = conditions.incident == Some(Incident::Burst)
                    && (INCIDENT_AT_MS..FAULTS_END_AT_MS).contains(&now_ms);
                next_request_us += conditions.request_every_ms * US_PER_MS / if is_burst { BURST_FACTOR } else { 1 };
                self.request(RETRIES);
            }
            now_ms = self.tick(now_ms);
            if now_ms > REPAIRED_BY_MS
                && let Some(what) = self.unrepaired()
            {
                self.fail(WorldError::NoProgress(format!("{what}, with {conditions:?}")));
            }
        }
        while self.error.is_none() && !self.calls().ids(|_| true).is_empty() {
            now_ms = self.tick(now_ms);
        }
        let disk_ms = now_ms.saturating_sub(measured_from_ms) * self.nodes.len() as u64;
        let tally = std::mem::take(&mut self.live().tally);
        if tally.failed * 1_000 > tally.requests * conditions.failures_per_mille
            || tally.late * 10 > tally.requests
            || tally.progress_ms * 100 > disk_ms * MAX_PROGRESS_PERCENT
        {
            self.fail(WorldError::NoProgress(format!("{tally:?}, with {conditions:?}")));
        }
        self.liveness = None;
    }

    /// Advances the world by one step, and returns the new time.
    fn tick(&mut self, now_ms: u64) -> u64 {
        for front in 0..self.fronts.len() {
            if now_ms.is_multiple_of(PROBE_EVERY_MS) {
                (0..self.nodes.len()).for_each(|node| self.poll_peer(front, node));
            }
            self.pace_tasks(front);
        }
        self.drain_events(TICK_MS * US_PER_MS);
        self.now_us = (now_ms + TICK_MS) * US_PER_MS;
        now_ms + TICK_MS
    }

    fn begin_incident(&mut self) {
        let (node, lasts_us) = (self.rng.index(self.nodes.len()), (FAULTS_END_AT_MS - INCIDENT_AT_MS) * US_PER_MS);
        match self.live().conditions.incident {
            None => return,
            Some(Incident::Burst) => {}
            Some(Incident::Pause) => {
                for node in 0..self.nodes.len() {
                    self.nodes[node].paused = true;
                    self.after(lasts_us, SimEvent::Heal(Heal::NodeGoesOn(small(node))));
                }
            }
            Some(Incident::Outage) => _ = self.crash(node, lasts_us),
            Some(Incident::DiskLoss) => _ = self.lose_disk(node, lasts_us),
            Some(Incident::SlowDisk(sync_ms)) => self.live().sync_ms[node] = sync_ms,
        }
        self.faults += 1;
    }

    /// A client makes a request, whether or not its earlier ones have ended.
    pub(crate) fn request(&mut self, retries: u32) {
        if self.liveness.is_some() && !self.clients.is_empty() {
            self.live().next_key += 1;
            let turn = self.live().next_key;
            self.call(turn % self.clients.len(), turn % self.placements.len(), retries);
        }
    }

    /// Counts a request that has ended, and schedules its retry if it has failed.
    pub(crate) fn request_ended(&mut self, call: Id, called_us: u64, ending: Ending, retries: u32) {
        let is_served = ending == Ending::Served;
        self.release(call);
        if !is_served && retries > 0 {
            self.after(RETRY_AFTER_MS * US_PER_MS, SimEvent::Retry { retries: retries - 1 });
        }
        // At any speed, a put of a new key that a rising floor overtakes can have an unknown outcome. Its retry is measured.
        let is_exempt =
            ending == Ending::UnknownPut && self.live().first_raises_us.values().any(|at_us| *at_us >= called_us);
        if self.is_measured(called_us) && !is_exempt {
            let (took_ms, live) = ((self.now_us - called_us) / US_PER_MS, self.live());
            live.tally.requests += 1;
            live.tally.failed += u64::from(!is_served);
            live.tally.late += u64::from(is_served && took_ms > live.conditions.prompt_ms);
        }
    }

    pub(super) fn is_measured(&mut self, at_us: u64) -> bool {
        at_us >= (FAULTS_END_AT_MS + self.live().conditions.recovery_ms) * US_PER_MS
    }

    /// The repair that is left to do, if any. Beside a bypassed node or a duel, new hints keep coming.
    fn unrepaired(&mut self) -> Option<String> {
        if matches!(self.live().conditions.incident, Some(Incident::SlowDisk(_))) || self.placements.len() == 1 {
            return None;
        }
        if let Some(node) = self.nodes.iter().position(|node| !node.votes()) {
            return Some(format!("node {node} does not vote"));
        }
        let has_hint = |key: &usize| {
            let ranked = &self.newest_view().keys[*key];
            let spares = ranked.nodes[ranked.lists.homes()..].iter();
            spares
                .filter_map(|node| self.nodes[usize::from(*node)].disk.record(*key))
                .any(|record| record.state.is_some())
        };
        (0..self.placements.len()).find(has_hint).map(|key| format!("a spare still holds key {key}"))
    }
}
