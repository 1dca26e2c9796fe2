//! A register and a lock that run operations one by one. They are written independently of the checker's models, for comparison.

use linearizability::{Entry, Holder, Op, Value};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Machine {
    pub(crate) value: Value,
    owned: bool,
    pub(crate) fence: u64,
}

impl Machine {
    pub(crate) fn holder(&self) -> Option<Holder> {
        self.value.map(|token| Holder { owner: self.owned.then_some(token), fence: self.fence })
    }

    /// Runs the operation in `request` and ignores its response. Returns the entry with the real response.
    pub(crate) fn run(&mut self, request: &Entry) -> Entry {
        let mut response = *request;
        response.refused_below = None;
        match &mut response.op {
            Op::Read(seen) => *seen = self.value,
            Op::Write(_) | Op::Cas { .. } | Op::CasMissed { .. } | Op::Incr { .. } => return self.change(request),
            Op::Inspect(seen) => *seen = self.holder(),
            // Only reports the holder. Without one, the acquisition would not have failed.
            Op::AcquireMissed(_) => response.op = self.holder().map_or(Op::Inspect(None), Op::AcquireMissed),
            Op::Acquire { token, owned, took } => {
                *took = Some(self.value.is_none());
                if self.value.is_none() {
                    (self.value, self.owned) = (Some(*token), *owned);
                    self.fence = request.fence.unwrap_or(0).max(self.fence + 1);
                    response.fence = Some(self.fence);
                } else {
                    response.fence = None;
                }
            }
            Op::Release { token, freed } => {
                let may = match *token {
                    Some(token) => self.value == Some(token),
                    None => !self.owned,
                };
                *freed = Some(may || self.value.is_none());
                if may {
                    (self.value, self.owned) = (None, false);
                }
            }
            Op::Renew { token, held } => *held = Some(self.value == Some(*token)),
            Op::End(value) => {
                if self.value == Some(*value) {
                    (self.value, self.owned) = (None, false);
                }
            }
        }
        response
    }

    fn change(&mut self, request: &Entry) -> Entry {
        let mut response = *request;
        if request.fence.is_some_and(|fence| fence < self.fence) {
            response.refused_below = Some(self.fence);
            return response;
        }
        response.refused_below = None;
        let swap = |machine: &mut Self, new| {
            machine.value = new;
            machine.fence = request.fence.unwrap_or(machine.fence);
        };
        match &mut response.op {
            Op::Write(new) => swap(self, *new),
            Op::Cas { expected, new, swapped } => {
                *swapped = Some(self.value == *expected);
                if self.value == *expected {
                    swap(self, *new);
                }
            }
            // Only reports the current value. If that is the expected one, the CAS would not have failed.
            Op::CasMissed { found, .. } => *found = self.value,
            Op::Incr { by, result } => {
                *result = Some(self.value.unwrap_or(0) + by.get());
                swap(self, *result);
            }
            other => panic!("{other:?} changes nothing"),
        }
        response
    }

    /// The state after `entry`, if the machine would have given its response, or if the response is unknown.
    pub(crate) fn replay(mut self, entry: &Entry, certain: bool) -> Option<Self> {
        let before = self;
        let certain = certain || !unknown(&entry.op);
        if let Op::Acquire { took, .. } = entry.op {
            // The lock may choose any fence above the last one.
            let response = self.run(&Entry { fence: None, ..*entry });
            if certain && response.op != entry.op {
                return None;
            }
            if response.fence.is_some()
                && let Some(fence) = entry.fence
            {
                self.fence = fence;
                return (fence > before.fence && took != Some(false)).then_some(self);
            }
            return Some(self);
        }
        if let Op::CasMissed { expected, found } = entry.op
            && expected == found
        {
            return None;
        }
        let response = self.run(entry);
        (!certain || response.op == entry.op && response.refused_below == entry.refused_below).then_some(self)
    }
}

pub(crate) fn unknown(op: &Op) -> bool {
    matches!(
        op,
        Op::Cas { swapped: None, .. }
            | Op::Incr { result: None, .. }
            | Op::Acquire { took: None, .. }
            | Op::Release { freed: None, .. }
            | Op::Renew { held: None, .. }
    )
}
