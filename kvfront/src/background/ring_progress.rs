//! The progress of a ring change: written by the kvfront that drives it, and reported by all.

use std::sync::Arc;

use kv_api::PhaseSeen;
use parking_lot::Mutex;
use register::reconfiguration::Document;
use serde::{Deserialize, Serialize};

/// Documents of one change that are remembered: the first and the newest.
const MAX_PHASES: usize = 32;

/// The fields of [`kv_api::RingStatus`] that no document holds.
///
/// Its JSON is stored on the nodes and read by other kvfronts, so a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    pub(crate) keys_copied: Option<u64>,
    pub(crate) keys_left: Option<u64>,
    pub(crate) seconds_left: Option<u64>,
    pub(crate) waiting_for: Option<String>,
    pub(crate) tidying: bool,
    /// The key after which the current pass resumes, also under another driver.
    pub(crate) after: Option<String>,
    /// Local to each kvfront.
    #[serde(skip)]
    pub(crate) phases: Vec<PhaseSeen>,
    /// Identifies the change.
    #[serde(skip)]
    began_unix_ms: u64,
}

impl Progress {
    /// The initial progress under a newly adopted document. `before` is the progress under this kvfront's last document, if it has served
    /// under one.
    fn under(document: &Document, before: Option<Self>, now_unix_ms: u64) -> Self {
        let saw_transition = before.is_some();
        let before = before.filter(|before| before.began_unix_ms == document.began_unix_ms);
        let before = before.unwrap_or_default();
        let mut phases = before.phases;
        if saw_transition {
            phases.push(PhaseSeen { number: document.number, phase: document.stage().into(), at_ms: now_unix_ms });
        }
        if phases.len() > MAX_PHASES {
            phases.remove(1);
        }
        let is_changing = document.next_ring().is_some();
        Self {
            keys_copied: before.keys_copied.filter(|_| is_changing),
            keys_left: before.keys_left.filter(|_| is_changing),
            tidying: !is_changing && document.number > 1,
            phases,
            began_unix_ms: document.began_unix_ms,
            ..Self::default()
        }
    }
}

/// The progress under one document. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct SharedProgress(Arc<Mutex<Progress>>);

impl SharedProgress {
    /// For the document that a kvfront starts with.
    pub(crate) fn new(document: &Document) -> Self {
        Self(Arc::new(Mutex::new(Progress::under(document, None, 0))))
    }

    /// The progress carried over to a newly adopted document.
    pub(crate) fn carry_over(&self, document: &Document, now_unix_ms: u64) -> Self {
        Self(Arc::new(Mutex::new(Progress::under(document, Some(self.snapshot()), now_unix_ms))))
    }

    pub(crate) fn snapshot(&self) -> Progress {
        self.0.lock().clone()
    }

    pub(crate) fn is_cleaning_up(&self) -> bool {
        self.0.lock().tidying
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut Progress)) {
        change(&mut self.0.lock());
    }

    /// Sets or clears the reason why the change is blocked.
    pub(crate) fn wait_for(&self, why: Option<String>) {
        self.update(|progress| progress.waiting_for = why);
    }

    /// Adopts the progress that the driver has published.
    pub(crate) fn follow(&self, published: Progress) {
        self.update(|own| {
            *own = Progress {
                // A new driver may begin with a slightly older count.
                keys_copied: own.keys_copied.max(published.keys_copied),
                phases: std::mem::take(&mut own.phases),
                began_unix_ms: own.began_unix_ms,
                ..published
            };
        });
    }
}

#[cfg(test)]
mod tests {
    use register::Epoch;
    use register::reconfiguration::{Layout, Phase};

    use super::*;

    fn numbers(progress: &Progress) -> Vec<u64> {
        progress.phases.iter().map(|seen| seen.number).collect()
    }

    #[test]
    fn counts_and_phases_last_as_long_as_their_change() {
        let ring = Layout { nodes: vec![], rf: 1 };
        let first = Document::first(ring.clone(), Epoch(1));
        let begin = |settled: &Document| Document {
            number: settled.number + 1,
            phase: Phase::Copying(ring.clone()),
            began_unix_ms: settled.number,
            ..settled.clone()
        };
        let at_start = Progress::under(&first, None, 0);
        assert!(!at_start.tidying && at_start.phases.is_empty());

        let copying = begin(&first);
        let mut progress = Progress::under(&copying, Some(at_start), 0);
        (progress.keys_copied, progress.after) = (Some(7), Some("dk".into()));
        let joint = copying.join().unwrap();
        let progress = Progress::under(&joint, Some(progress), 0);
        assert_eq!((progress.keys_copied, &progress.after), (Some(7), &None));

        let settled = joint.abandon().unwrap();
        let slept = Progress::under(&begin(&settled), Some(progress.clone()), 0);
        assert_eq!((slept.keys_copied, numbers(&slept)), (None, vec![5]));
        let progress = Progress::under(&settled, Some(progress), 0);
        assert_eq!((progress.keys_copied, progress.tidying), (None, true));
        assert_eq!(numbers(&progress), [2, 3, 4]);
    }
}
