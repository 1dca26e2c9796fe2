//! Refills that copy the keys at rest. Every second coordinator commits all keys again instead, because both kinds of pass can meet in one
//! refill.

pub(crate) mod survey;

use register::paxos::acceptor::Change;
use register::repair::refill::Refill;
use register::repair::refill::at_rest::{decide_copy, may_copy};

use self::survey::{SentCopy, Survey};
use crate::event::SimEvent;
use crate::ids::small_key;
use crate::ring::Under;
use crate::task::Task;
use crate::time::US_PER_MS;
use crate::world::World;

/// Every copy arrives a second time within this many microseconds, which may be in a later refill.
const DUPLICATE_WITHIN_US: u64 = 4_000 * US_PER_MS;

impl World<'_> {
    /// Whether this coordinator sets bars and copies.
    pub(crate) fn copies(&self, front: usize) -> bool {
        self.kind.copies_keys() && front.is_multiple_of(2)
    }

    /// Starts the refill of one key.
    pub(crate) fn refill_key(&mut self, front: usize, survey: Survey) {
        if self.copies(front) && may_copy(&self.view_of(front).document) && survey.key != self.successor_slot() {
            self.begin_soon(front, small_key(survey.key), Task::Survey(survey));
        } else {
            self.commit_again(front, &survey);
        }
    }

    fn commit_again(&mut self, front: usize, survey: &Survey) {
        let Survey { filling, key, .. } = *survey;
        if let Some(current) = self.fronts[front].filling.as_ref().filter(|current| current.number == filling) {
            let machine = Refill::new(current.above, survey.lists.clone(), survey.target);
            self.begin_soon(front, small_key(key), Task::Refill { machine, filling, key });
        }
    }

    pub(crate) fn survey_ended(&mut self, front: usize, survey: &Survey, is_at_rest: bool) {
        let Some(filling) = self.fronts[front].filling.as_ref().filter(|filling| filling.number == survey.filling)
        else {
            return;
        };
        let (node, incarnation, document) = (filling.node, filling.incarnation, self.view_of(front).id());
        if !is_at_rest {
            return self.commit_again(front, survey);
        }
        if survey.accepted.is_none() || survey.target >= survey.lists.homes() {
            return self.refill_ended(front, survey.filling, true);
        }
        for (front, after) in [(Some(front), self.delay_us()), (None, self.rng.range(1, DUPLICATE_WITHIN_US))] {
            let what = SentCopy { survey: survey.clone(), node, incarnation, front };
            self.after(after, SimEvent::Copy(Box::new(Under { document, what })));
        }
    }

    pub(crate) fn on_copy(&mut self, Under { document, what: copy }: &Under<SentCopy>) {
        let is_stored = self.accepts_document(copy.node, *document) && self.store_copy(copy).is_some();
        match copy.front {
            Some(front) if is_stored => self.refill_ended(front, copy.survey.filling, true),
            Some(front) => self.commit_again(front, &copy.survey),
            None => {}
        }
    }

    fn store_copy(&mut self, copy: &SentCopy) -> Option<()> {
        let (node, key) = (&mut self.nodes[copy.node], copy.survey.key);
        let (disk, (ballot, state)) = (&mut node.disk, copy.survey.accepted.as_ref()?);
        if !node.up || node.paused || node.full || disk.is_stale(key) || disk.damage(key).is_some() {
            return None;
        }
        if let Change::Put(record) = decide_copy(&disk.status, disk.record(key), copy.incarnation, *ballot, state)? {
            disk.records[key] = Some(record);
            disk.changed_keys.push(key);
            disk.status.commit += 1;
            self.trace_line(format_args!("n{} stores a copy of k{key}", copy.node));
        }
        Some(())
    }
}
