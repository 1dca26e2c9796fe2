//! Detects a node that has gone back in time, such as a virtual machine that resumes an older snapshot with its memory.
//!
//! Such a node has not restarted, so it still votes. But a commit number never decreases within an *incarnation*, one database of a node.
//! Responses can overtake each other, so each is compared with what was known when its request was sent.

pub mod old_files;

use crate::mutants::Mutant;

/// The response header `INCARNATION/COMMIT`, both decimal, from *before* the node handled the request. The bodies of pages have no commit
/// number, and that of a write includes its own changes.
pub const COMMIT_HEADER: &str = "kv-commit";

/// The incarnations that are remembered. The other nodes' records reveal an older one.
const INCARNATIONS: usize = 4;

/// What a coordinator knows of one node's commits. Each request keeps a copy from the moment that it was sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct KnownCommits {
    /// Incarnations with their highest commits, the newest first.
    highest: [Option<(u64, u64)>; INCARNATIONS],
    /// The incarnation that was found behind, until another one responds or its newest files are back.
    rolled_back: Option<u64>,
    /// The old files were last seen serving, so a higher commit number proves nothing.
    may_catch_up: bool,
    /// The number of such findings.
    rollbacks: u32,
}

impl KnownCommits {
    /// The highest recorded commit of an incarnation.
    #[must_use]
    pub fn highest(&self, incarnation: u64) -> Option<u64> {
        let mut known = self.highest.iter().flatten();
        known.find(|(of, _)| *of == incarnation).map(|(_, commit)| *commit)
    }

    /// The incarnation that must be refilled, if any.
    #[must_use]
    pub const fn rolled_back(&self) -> Option<u64> {
        self.rolled_back
    }

    pub(crate) const fn may_catch_up(&self) -> bool {
        self.may_catch_up
    }

    /// Records the commit number of a voting node.
    pub fn record(&mut self, incarnation: u64, commit: u64) {
        if let Some((_, known)) = self.highest.iter_mut().flatten().find(|(of, _)| *of == incarnation) {
            *known = commit.max(*known);
        } else {
            self.highest.rotate_right(1);
            self.highest[0] = Some((incarnation, commit));
        }
    }

    /// Compares a response with what was known `at_send`. The finding outlasts it, because further writes let the number catch up.
    pub fn compare(&mut self, at_send: &Self, incarnation: u64, commit: u64) {
        if at_send.highest(incarnation) > Some(commit) {
            self.rolled_back = Some(incarnation);
            self.rollbacks = self.rollbacks.wrapping_add(1);
        } else if self.rollbacks == at_send.rollbacks {
            self.rolled_back.take_if(|old| *old != incarnation);
        }
    }

    /// Rule: a response counts as lost if its commit number is below the one that the coordinator knew when it sent the request. So do all
    /// later responses of that node, until it is refilled or its newest files return. Status responses are exempt, and so is a ring with
    /// `RF=1`. Otherwise a node that resumes a snapshot together with its memory, and so never restarts, would serve old values.
    ///
    /// They count as lost, not as rejections, because the node may have applied the requests.
    #[must_use]
    pub fn discards(&self, at_send: &Self) -> bool {
        (at_send.rolled_back.is_some() || self.rollbacks != at_send.rollbacks) && !Mutant::OldReplyCounted.is_active()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a response to a request that was sent just now counts.
    fn counts(known: &mut KnownCommits, incarnation: u64, commit: u64) -> bool {
        let at_send = *known;
        known.compare(&at_send, incarnation, commit);
        known.record(incarnation, commit);
        !known.discards(&at_send)
    }

    #[test]
    fn a_response_that_was_overtaken_counts() {
        let mut known = KnownCommits::default();
        assert!(counts(&mut known, 1, 5));
        let early = known;
        assert!(counts(&mut known, 1, 9));
        known.compare(&early, 1, 5);
        assert!(!known.discards(&early));
        assert!(counts(&mut known, 2, 0), "another database has its own numbers");
    }

    #[test]
    fn a_node_that_was_behind_counts_again_only_under_a_new_incarnation() {
        let mut known = KnownCommits::default();
        assert!(counts(&mut known, 1, 9));
        let early = known;
        assert!(!counts(&mut known, 1, 8));
        assert!(!counts(&mut known, 1, 20), "its number has caught up, but not its data");
        assert_eq!(known.rolled_back(), Some(1));
        counts(&mut known, 2, 20);
        assert!(counts(&mut known, 2, 20));
        known.compare(&early, 1, 10);
        assert!(known.discards(&early), "a late response from before the refill");
    }
}
