//! Generates histories from clients of a real machine. They are correct by construction.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use linearizability::{Entry, Holder, ModelKind, NEVER, Op, Value};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::machine::Machine;

/// The parameters of a workload.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Workload {
    pub(crate) model: ModelKind,
    pub(crate) operations: usize,
    pub(crate) clients: u32,
    /// Chance that the client does not learn the outcome.
    pub(crate) unknown: f64,
    /// Chance of a fence.
    pub(crate) fenced: f64,
    /// Chance that a value or a lock expires.
    pub(crate) ending: f64,
    /// Chance of a write or delete. The rest are reads and CAS.
    pub(crate) blind: f64,
    /// Whether a failed CAS or acquisition reports the current value.
    pub(crate) missed: bool,
    /// Chance of an increment or, for a lock, of an inspection.
    pub(crate) counts_or_inspects: f64,
}

pub(crate) const REGISTER: Workload = Workload {
    model: ModelKind::Register,
    operations: 15,
    clients: 4,
    unknown: 0.05,
    fenced: 0.0,
    ending: 0.0,
    blind: 0.25,
    missed: false,
    counts_or_inspects: 0.0,
};

pub(crate) const LOCK: Workload = Workload { model: ModelKind::Lock, ..REGISTER };

pub(crate) const COUNTER: Workload = Workload { blind: 0.1, missed: true, counts_or_inspects: 0.6, ..REGISTER };

pub(crate) const INSPECTED_LOCK: Workload = Workload { missed: true, counts_or_inspects: 0.3, ..LOCK };

/// An operation that has not happened yet.
struct Slot {
    client: u32,
    called: u64,
    returned: u64,
    what: Effect,
}

#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Reported,
    /// It happens, but the client does not learn that.
    Unreported,
    /// It does not happen, and the client does not learn that.
    Lost,
    Ends(u32),
}

struct Run {
    workload: Workload,
    rng: StdRng,
    machine: Machine,
    slots: BTreeMap<(u64, u32), Slot>,
    /// For each client: the last value it saw, or the last token it got.
    seen: Vec<Value>,
    history: Vec<Entry>,
}

impl Workload {
    /// The history of one run, sorted by the moments at which its operations took effect.
    pub(crate) fn history(self, seed: u64) -> Vec<Entry> {
        let mut run = Run {
            workload: self,
            rng: StdRng::seed_from_u64(seed),
            machine: Machine::default(),
            slots: BTreeMap::new(),
            seen: vec![None; self.clients as usize],
            history: Vec::new(),
        };
        run.plan();
        let mut fresh = 0;
        while let Some(((now, _), slot)) = run.slots.pop_first() {
            fresh += 1;
            run.happen(now, &slot, fresh);
        }
        run.history
    }
}

impl Run {
    fn plan(&mut self) {
        let (clients, mut now) = (self.workload.clients, vec![0; self.workload.clients as usize]);
        for i in 0..self.workload.operations {
            let client = u32::try_from(i).expect("few") % clients;
            let called = now[client as usize] + self.rng.random_range(0..30);
            let mut happens = called + self.rng.random_range(0..20);
            let mut returned = happens + self.rng.random_range(0..20);
            now[client as usize] = returned + 1;
            let mut what = Effect::Reported;
            if self.rng.random_bool(self.workload.unknown) {
                what = [Effect::Unreported, Effect::Lost][self.rng.random_range(0..2)];
                returned = NEVER;
                happens = called + self.rng.random_range(0..400);
            }
            let slot = Slot { client, called, returned, what };
            self.slots.insert((happens, u32::try_from(i).expect("few")), slot);
        }
    }

    fn happen(&mut self, now: u64, slot: &Slot, fresh: u32) {
        let mut request = Entry::new(slot.client, 7, slot.called, slot.returned, Op::Read(None));
        if let Effect::Ends(value) = slot.what {
            request.op = Op::End(value);
            self.machine.run(&request);
            return self.history.push(request);
        }
        let chance = self.workload.counts_or_inspects;
        let counts_or_inspects = chance > 0.0 && self.rng.random_bool(chance);
        request.op = match self.workload.model {
            ModelKind::Register if counts_or_inspects => {
                Op::Incr { by: NonZeroU32::MIN.saturating_add(self.rng.random_range(0..3)), result: None }
            }
            ModelKind::Lock if counts_or_inspects => Op::Inspect(None),
            ModelKind::Register => self.choose_change(slot.client, fresh),
            ModelKind::Lock => self.choose_lock(slot.client, fresh),
        };
        if matches!(request.op, Op::Write(_) | Op::Cas { .. } | Op::Incr { .. })
            && self.rng.random_bool(self.workload.fenced)
        {
            request.fence = Some((self.machine.fence + self.rng.random_range(0..4)).saturating_sub(1));
        }
        if slot.what == Effect::Reported {
            let response = self.machine.run(&request);
            self.remember(slot.client, &response);
            self.history.push(self.with_what_was_found(response));
        } else {
            if slot.what == Effect::Unreported {
                // The client does not learn the fence of such an acquisition, which need not be the lowest possible one.
                let is_inspected = chance > 0.0 && self.workload.model == ModelKind::Lock;
                let fence = is_inspected.then_some(self.machine.fence + 2).or(request.fence);
                self.machine.run(&Entry { fence, ..request });
            }
            self.history.push(request);
        }
        let (Op::Write(Some(value)) | Op::Acquire { token: value, .. }) = request.op else {
            return;
        };
        if self.rng.random_bool(self.workload.ending) {
            let end = Slot { client: 99, called: now + 20, returned: NEVER, what: Effect::Ends(value) };
            let order = u32::MAX - fresh;
            self.slots.insert((now + 20 + self.rng.random_range(0..40), order), end);
        }
    }

    fn choose_change(&mut self, client: u32, fresh: u32) -> Op {
        let blind = self.workload.blind;
        match self.rng.random_range(0.0..1.0) {
            at if at < blind * 0.8 => Op::Write(Some(fresh)),
            at if at < blind => Op::Write(None),
            at if at < f64::midpoint(blind, 1.0) => Op::Read(None),
            _ => Op::Cas {
                expected: if self.rng.random_bool(0.5) { self.seen[client as usize] } else { self.machine.value },
                new: Some(fresh),
                swapped: None,
            },
        }
    }

    fn choose_lock(&mut self, client: u32, fresh: u32) -> Op {
        let owned = self.rng.random_bool(0.5);
        let own = self.seen[client as usize];
        match (self.rng.random_range(0..10), own) {
            (0..4, Some(_)) => Op::Release { token: own, freed: None },
            (4..6, Some(token)) => Op::Renew { token, held: None },
            (6, _) => Op::Release { token: None, freed: None },
            _ => Op::Acquire { token: fresh, owned, took: None },
        }
    }

    fn remember(&mut self, client: u32, response: &Entry) {
        match response.op {
            Op::Read(value) | Op::Write(value) => self.seen[client as usize] = value,
            Op::Acquire { token, took: Some(true), .. } => self.seen[client as usize] = Some(token),
            _ => {}
        }
    }

    /// Turns a failed CAS or acquisition into one that reports the current value, if the workload has these.
    fn with_what_was_found(&self, mut response: Entry) -> Entry {
        if let Op::Cas { expected, swapped: Some(false), .. } = response.op
            && self.workload.missed
            && response.refused_below.is_none()
        {
            let found = self.machine.value;
            response.op = Op::CasMissed { expected, found };
        }
        if let (Op::Acquire { took: Some(false), .. }, Some(holder)) = (response.op, self.machine.holder())
            && self.workload.missed
        {
            response.op = Op::AcquireMissed(holder);
        }
        response
    }
}

/// The history with one response changed.
pub(crate) fn with_changed_response(history: &[Entry], seed: u64) -> Vec<Entry> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut history = history.to_vec();
    let position = rng.random_range(0..history.len());
    let one = rng.random_range(1..=u32::try_from(history.len()).expect("few"));
    let some = Some(one);
    let entry = &mut history[position];
    match &mut entry.op {
        Op::Read(value) | Op::Write(value) => *value = some,
        Op::CasMissed { found, .. } => *found = some,
        Op::Cas { swapped: outcome, .. }
        | Op::Acquire { took: outcome, .. }
        | Op::Release { freed: outcome, .. }
        | Op::Renew { held: outcome, .. } => *outcome = outcome.map(|yes| !yes),
        Op::End(value) => *value = one,
        Op::Incr { result, .. } => *result = result.map(|value| value + one % 3),
        Op::Inspect(seen @ None) => *seen = Some(Holder { owner: some, fence: 1 }),
        Op::Inspect(Some(holder)) | Op::AcquireMissed(holder) if one % 2 == 0 => holder.fence += 1,
        Op::Inspect(Some(holder)) | Op::AcquireMissed(holder) => holder.owner = holder.owner.xor(some),
    }
    if rng.random_bool(0.5) {
        entry.fence = entry.fence.map(|fence| (fence + 2).saturating_sub(rng.random_range(0..5)));
    }
    history
}
