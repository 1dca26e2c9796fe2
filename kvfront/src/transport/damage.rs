//! `POST /internal/damage`: lists the records that a node cannot read.

use register::Key;
use register::damage::{Abstain, DamageReply, DamageRequest};
use register::timing::Access;

use super::Transport;
use super::connection::encode;
use super::error::NodeError;
use super::link::Timeouts;
use super::post_error::PostError;
use super::request::{Request, postcard_response};
use super::route::Route;
use super::state::Event;
use super::view::Lifecycle;

/// Damaged keys per page.
const PAGE_KEYS: u32 = 1_024;

/// The remedy if too many nodes wait for a refill.
const TOO_MANY_LOST: &str = "too many disks are lost or old for a refill: start these nodes on their newest files; if those are gone, save all nodes with `dronedispatch backup --from-nodes`, then restore that file into a new, empty cluster";

postcard_response!(DamageReply);

impl Transport {
    /// One page of a node's damaged keys; `None` if the request fails.
    pub(crate) async fn damaged_keys(&self, node: usize, after: Option<Key>) -> Option<DamageReply> {
        self.request_damage(node, None, after, PAGE_KEYS).await.ok()
    }

    /// Makes a node that is being filled abstain for some keys.
    pub(crate) async fn abstain(&self, node: usize, abstain: Abstain) -> Result<(), NodeError> {
        let reply = self.request_damage(node, Some(abstain), None, 1).await;
        reply.map(drop).map_err(NodeError::from)
    }

    /// Fails unless it is certain that a refill would not drop the only copies of salvaged records.
    pub(crate) async fn check_refillable(&self, node: usize) -> Result<(), NodeError> {
        if !self.has_only_copies(node) {
            return Ok(());
        }
        let reply = self.request_damage(node, None, None, 1).await?;
        if reply.status.salvaged { Err(NodeError::SalvagedOnlyCopies) } else { Ok(()) }
    }

    /// Why a node's refill waits for an operator, and the remedy, by the nodes' last reports.
    pub(crate) fn why_not_refillable(&self, node: usize) -> Option<String> {
        if self.has_only_copies(node) && self.nodes[node].state().damage.salvaged {
            return Some(NodeError::SalvagedOnlyCopies.to_string());
        }
        if !self.view(node).needs_refill() {
            return None;
        }
        if self.too_many_lost().is_some() {
            return Some(TOO_MANY_LOST.to_owned());
        }
        if let Some(why) = self.why_refill_lacks_room(node) {
            return Some(why.to_owned());
        }
        let mut sources = self.ring.refill_sources(node);
        let silent = sources.find(|&other| !self.view(other).responds())?;
        let loss = if self.view(node).lifecycle == Lifecycle::Postponed {
            "its files are old"
        } else {
            "its files were lost or old"
        };
        Some(format!(
            "{loss}, and its refill waits for {}: start that node, on an empty disk if its own is lost too",
            self.nodes[silent].backend()
        ))
    }

    /// How many nodes of the ring need a refill, if the others are no quorum.
    pub(crate) fn too_many_lost(&self) -> Option<usize> {
        let is_lost = |node: &usize| self.ring.is_in_settled(*node) && self.view(*node).needs_refill();
        let lost: Vec<usize> = (0..self.len()).filter(is_lost).collect();
        self.lacks_quorum_without(&lost).then_some(lost.len())
    }

    /// Whether these nodes cannot be refilled together. A single node is refilled in any ring.
    pub(crate) fn has_lost_too_many(&self, lost: &[usize]) -> bool {
        lost.len() > 1 && self.lacks_quorum_without(lost)
    }

    /// With one copy of each key, nodes share no keys, so a refill needs no quorum.
    fn lacks_quorum_without(&self, lost: &[usize]) -> bool {
        self.ring.list_len() > 1 && !self.ring.zones().tolerates(|node| lost.contains(&node))
    }

    fn has_only_copies(&self, node: usize) -> bool {
        self.ring.list_len() == 1 && self.ring.is_in_settled(node)
    }

    /// Records how many of a node's damaged keys have no quorum.
    pub(crate) fn set_unrestorable(&self, node: usize, keys: u64) {
        self.nodes[node].apply(Event::Unrestorable(keys));
    }

    async fn request_damage(
        &self,
        node: usize,
        abstain: Option<Abstain>,
        after: Option<Key>,
        limit: u32,
    ) -> Result<DamageReply, PostError> {
        let timeouts = match abstain {
            Some(_) => Timeouts::exchange(Access::Write),
            None => Timeouts::SHORT,
        };
        let request = DamageRequest {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch: self.ring.epoch(),
            abstain,
            after,
            limit,
        };
        let node = &self.nodes[node];
        let request = Request::new(Route::Damage, request.epoch, encode(&request)?, timeouts);
        let reply: DamageReply = node.call(request).await?.reply;
        node.apply(Event::DamageReported(&reply.status));
        Ok(reply)
    }
}
