//! Scans with [cached pages](register::revalidation), modelled on kvfront and kvstore.
//!
//! A scan promises for each key what a get does. So here it serves a client's get, from pages around that key, and the linearizability
//! checker verifies the result. The world also fails as soon as a cached page or response differs from a fresh one.

pub(crate) mod state;

use std::rc::Rc;

use register::Ballot;
use register::command::Answer;
use register::paxos::proposer::Outcome;
use register::revalidation::{Condition, Merged, PageCounts, Validation};
use register::scan::{Partitions, ScanRange};

use self::state::{Exchange, Page, Replica, Round, Scan, Step};
use crate::event::SimEvent;
use crate::ids::small;
use crate::slab::Id;
use crate::time::US_PER_MS;
use crate::world::{World, WorldError};

/// Records in a page. Its range begins so that it always reaches the key of the get.
const PAGE_RECORDS: usize = 2;

impl World<'_> {
    /// Requests a page from each voter of the key.
    pub(crate) fn begin_scan(&mut self, front: usize, call: Id, key: usize) {
        let view = Rc::clone(self.view_of(front));
        let cached = self.fronts[front].scans.cache.get(&key).cloned().unwrap_or_default();
        let ranked = &view.keys[key];
        for &node in &ranked.nodes[..ranked.lists.voters()] {
            let exchange = Exchange {
                front: small(front),
                node,
                call,
                key,
                document: view.id(),
                page: cached.pages.get(&node).cloned(),
            };
            self.send_scan(Step::Request, exchange);
        }
        let scan = Scan { key, view, merged: cached.merged, round: Round::default() };
        self.fronts[front].scans.waiting.insert(call, scan);
        let front = small(front);
        self.after(self.plan.limits.phase_ms * US_PER_MS, SimEvent::ScanTimeout { front, call });
    }

    fn send_scan(&mut self, step: Step, exchange: Exchange) {
        let front = &self.fronts[usize::from(exchange.front)];
        let is_cut = (front.requests_cut | front.responses_cut) >> exchange.node & 1 == 1;
        if !is_cut && !self.chance(self.plan.loss_per_mille) {
            let after = self.delay_us();
            self.after(after, SimEvent::Scan(step, Box::new(exchange)));
        }
    }

    pub(crate) fn scan_step(&mut self, step: Step, exchange: Exchange) {
        let node = usize::from(exchange.node);
        match step {
            Step::Response => self.on_page(exchange),
            _ if !self.nodes[node].votes() || !self.accepts_document(node, exchange.document) => {}
            Step::Request => self.on_scan_request(node, exchange),
            Step::Read => self.on_page_read(node, exchange),
        }
    }

    fn on_scan_request(&mut self, node: usize, mut exchange: Exchange) {
        let validation = self.validate(node, exchange.key, exchange.page.as_ref());
        let fresh = self.read_page(node, exchange.key, validation);
        let Some(cached) = exchange.page.as_mut().filter(|_| validation.is_confirmed) else {
            exchange.page = Some(fresh);
            let after = self.delay_us();
            return self.after(after, SimEvent::Scan(Step::Read, Box::new(exchange)));
        };
        if cached.records != fresh.records || cached.end && !fresh.end {
            self.fail(WorldError::Inconsistent(format!("node {node} confirms {cached:?}, but has {fresh:?}")));
        }
        cached.validation = validation;
        self.send_scan(Step::Response, exchange);
    }

    /// Reading takes time, in which the node commits other changes.
    fn on_page_read(&mut self, node: usize, mut exchange: Exchange) {
        let Some(page) = &mut exchange.page else { return };
        if self.rules.marks_before_reading() {
            *page = self.read_page(node, exchange.key, page.validation);
        } else {
            page.validation = self.validate(node, exchange.key, None);
        }
        self.send_scan(Step::Response, exchange);
    }

    fn validate(&mut self, node: usize, key: usize, cached: Option<&Page>) -> Validation {
        let text = |key: usize| self.placements[key].key.as_text();
        let range = ScanRange {
            prefix: String::new(),
            after: key.checked_sub(PAGE_RECORDS).map(|key| text(key).to_owned()),
            reverse: false,
            tell: Partitions::default(),
        };
        let condition = cached.map(|page| {
            let last_key = page.records.keys().next_back().map(|key| text(*key));
            Condition::new(page.validation.mark, last_key, page.end)
        });
        let node = &mut self.nodes[node];
        let lag = usize::from(!self.rules.logs_changes_atomically());
        let logged = node.disk.changed_keys.len().saturating_sub(lag);
        for placement in node.disk.changed_keys.drain(..logged).filter_map(|key| self.placements.get(key)) {
            node.changes.record(placement.key.clone());
        }
        node.changes.validate(&range, condition.as_ref())
    }

    fn read_page(&self, node: usize, key: usize, validation: Validation) -> Page {
        let disk = &self.nodes[node].disk;
        let replica = |key| match disk.record(key) {
            Some(record) => Some((key, Replica::Readable(record.accepted, record.state.clone()))),
            None => disk.damage(key).map(|_| (key, Replica::Damaged)),
        };
        let mut records = ((key + 1).saturating_sub(PAGE_RECORDS)..self.placements.len()).filter_map(replica);
        Page { records: records.by_ref().take(PAGE_RECORDS).collect(), end: records.next().is_none(), validation }
    }

    fn on_page(&mut self, exchange: Exchange) {
        let front = usize::from(exchange.front);
        if let (Some(scan), Some(page)) = (self.fronts[front].scans.waiting.get_mut(&exchange.call), exchange.page) {
            scan.round.pages.insert(exchange.node, page);
            if scan.round.pages.len() == scan.view.keys[scan.key].lists.voters() {
                self.merge_scan(front, exchange.call);
            }
        }
    }

    /// Responds from the pages that have arrived, or begins a get if they do not resolve the key.
    pub(crate) fn merge_scan(&mut self, front: usize, call: Id) {
        let Some(scan) = self.fronts[front].scans.waiting.remove(&call) else {
            return;
        };
        let now_ms = self.wall_ms(self.fronts[front].offset_ms);
        let fresh = scan.resolve(now_ms);
        let reused = scan.merged.as_ref().and_then(|merged| merged.reuse(scan.counts(), now_ms)).cloned();
        if reused.is_some() && reused != fresh {
            self.fail(WorldError::Inconsistent(format!("a scan reuses {reused:?}, but its pages give {fresh:?}")));
        }
        if let Some(answer) = reused.or(fresh) {
            let copies = scan.round.pages.len();
            self.cache_scan(front, scan, answer.clone(), 0);
            self.call_ended(call, Outcome::Answered { answer, copies });
        } else {
            self.fronts[front].scans.unresolved.insert(call, scan);
            self.begin_call(front, call, None);
        }
    }

    /// Ends the scan that waited for this call's get, if there is one.
    pub(crate) fn end_unresolved_scan(&mut self, front: usize, call: Id, outcome: &Outcome) {
        if let Some(scan) = self.fronts[front].scans.unresolved.remove(&call)
            && let Outcome::Answered { answer, .. } = outcome
        {
            self.cache_scan(front, scan, answer.clone(), 1);
        }
    }

    fn cache_scan(&mut self, front: usize, mut scan: Scan, answer: Answer, gets: usize) {
        let replicas = scan.round.pages.values().flat_map(|page| page.records.values());
        let expires_at_ms = replicas.filter_map(|replica| replica.state()?.expires_at_ms).min();
        scan.round.merged = Merged::new(answer, scan.counts(), gets, expires_at_ms);
        self.fronts[front].scans.cache.insert(scan.key, scan.round);
    }
}

impl Scan {
    fn counts(&self) -> PageCounts {
        let pages = &self.round.pages;
        let confirmed = pages.values().filter(|page| page.validation.is_confirmed).count();
        let sent = pages.len() - confirmed;
        PageCounts { confirmed, sent }
    }

    /// The key is absent if no home has it. Otherwise a quorum must hold one state that has not expired.
    fn resolve(&self, now_ms: u64) -> Option<Answer> {
        let (ranked, empty) = (&self.view.keys[self.key], Replica::Readable(Ballot::ZERO, None));
        let replica = |rank: usize| {
            let page = self.round.pages.get(&ranked.nodes[rank])?;
            Some(page.records.get(&self.key).unwrap_or(&empty))
        };
        let voters = 0..ranked.lists.voters();
        let Some(first) = voters.clone().filter_map(replica).find(|replica| **replica != empty) else {
            return (0..ranked.lists.homes()).all(|rank| replica(rank).is_some()).then_some(Answer::Absent);
        };
        let holders = voters.filter(|rank| replica(*rank) == Some(first));
        let state = first.state().filter(|_| ranked.lists.is_quorum(holders))?;
        let Some(value) = state.value.clone() else {
            return Some(Answer::Absent);
        };
        let version = state.version;
        state.expires_at_ms.is_none_or(|at| now_ms < at).then_some(Answer::Value { value, version })
    }
}
