//! Explains what fails because the disk or the memory of some nodes is full.

use super::{Lifecycle, SpaceStatus, Transport};
use crate::ring::Preference;

impl Transport {
    /// Whether a quorum may count on the node for a key that it does not hold yet.
    fn takes_new_keys(&self, node: usize) -> bool {
        self.view(node).may_count() && !self.view(node).is_full()
    }

    /// Names the full ones among these nodes that `lack_room`, and the remedy.
    pub(crate) fn describe_shortage(
        &self,
        nodes: impl Iterator<Item = usize> + Clone,
        lack_room: impl Fn(usize) -> bool,
    ) -> Option<String> {
        let is_missing = |node: &usize| self.ring.is_voter(*node) && !self.view(*node).is_source();
        let missing = nodes.clone().filter(is_missing);
        let remedy = self
            .names(missing.clone().filter(|node| !self.view(*node).responds()))
            .map(|down| format!("; start {down}, on an empty disk if its own is lost"));
        let outage = self.names(missing).map(|missing| {
            format!(
                "until {missing} votes again, even reads need room, and deleted keys are not collected{}",
                remedy.unwrap_or_default()
            )
        });
        let describe = move |room: SpaceStatus, part: &str, advice: &str| {
            let names = self.names(nodes.clone().filter(|node| self.view(*node).room == room && lack_room(*node)))?;
            Some(format!("the {part} is full on {names}: {}", outage.as_deref().unwrap_or(advice)))
        };
        let disk_advice = "new keys and longer values are rejected; delete keys or add space";
        let memory_advice = "new keys are rejected; delete keys, or add memory or nodes";
        describe(SpaceStatus::DiskFull, "disk", disk_advice)
            .or_else(|| describe(SpaceStatus::MemoryFull, "memory", memory_advice))
    }

    /// The cause, if a key's nodes would be a quorum but for their room.
    pub(crate) fn why_no_room(&self, list: &Preference) -> Option<String> {
        let is_blocked =
            !list.is_quorum(|node| self.takes_new_keys(node)) && list.is_quorum(|node| self.view(node).may_count());
        is_blocked.then(|| self.describe_shortage(list.voters().iter().copied(), |_| true))?
    }

    /// Describes the requests that full nodes make fail, or else a refill that waits for room.
    pub(crate) fn lack_of_room(&self) -> Option<String> {
        let mut nodes = 0..self.len();
        nodes.clone().find(|node| self.view(*node).is_full())?;
        let share = self.ring.quorum_share(|node| self.view(node).may_count())
            - self.ring.quorum_share(|node| self.takes_new_keys(node));
        let refill =
            |node: usize| Some(format!("{}: {}", self.ring.backends()[node].name, self.why_refill_lacks_room(node)?));
        let requests = self.describe_shortage(nodes.clone(), |_| true).filter(|_| share > 0.0).map(|cause| {
            format!("new records have no quorum with room in {} % of the ring; {cause}", (100.0 * share).ceil())
        });
        match (nodes.find_map(refill), requests) {
            (Some(refill), Some(requests)) => Some(format!("{refill}; {requests}")),
            (refill, requests) => refill.or(requests),
        }
    }

    /// The cause and the remedy, if the node is full before the end of its refill.
    pub(crate) fn why_refill_lacks_room(&self, node: usize) -> Option<&'static str> {
        match (self.view(node).lifecycle, self.view(node).room) {
            (Lifecycle::Filling, SpaceStatus::DiskFull) => {
                Some("its disk is full, so its refill waits: add space, or give it a larger, empty disk")
            }
            (Lifecycle::Filling, SpaceStatus::MemoryFull) => Some(
                "its memory is full, so its refill waits: restart it with more memory (SERVICE_MEMORY), and empty its disk if its \
                 files were old",
            ),
            _ => None,
        }
    }

    fn names(&self, nodes: impl Iterator<Item = usize>) -> Option<String> {
        let mut names: Vec<&str> = nodes.map(|node| &*self.ring.backends()[node].name).collect();
        names.sort();
        (!names.is_empty()).then(|| names.join(", "))
    }
}
