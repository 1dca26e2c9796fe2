//! Copies the keys at rest to the node, in key order. [`register::repair::refill::at_rest`] has the rules.
//!
//! The node keeps the progress, so any kvfront can continue. The one that stored it last is the *driver*. The others wait only while the
//! progress moves, so a driver that has died or is cut off holds nothing up.

use std::collections::HashSet;
use std::time::Duration;

use futures_util::future::try_join_all;
use register::Key;
use register::membership::NodeRequest;
use register::repair::refill::at_rest::may_copy;
use register::repair::refill::messages::{Cursor, Listed, Progress, Step};
use register::timing::RepairPace;
use tokio::time::Instant;

use super::error::RefillError;
use super::pass::{Pass, SizedKey, peer_of, send_to_all};
use super::sources::{MergedRange, Sources, sized_key};
use crate::clocks::millis;

/// A kvfront joins in once another's progress has stood still for this long.
const TAKE_OVER_AFTER: Duration = Duration::from_secs(5);
/// The most copies in one commit of the node.
const BATCH_RECORDS: usize = 1_024;
/// The most bytes of one, unless its first copy has more.
const BATCH_BYTES: u64 = 1 << 20;
/// So many copies count as one key of `REPAIR_KEYS_PER_SEC`. They write nothing on the nodes that serve the clients.
const COPIES_PER_TOKEN: u32 = 32;

/// Another kvfront's progress, and when this one first saw it.
pub(super) struct OtherDriver {
    incarnation: u64,
    progress: Progress,
    since: Instant,
}

impl Pass<'_> {
    pub(super) fn may_copy(&self) -> bool {
        let (ring, transport) = (&self.coordinator.ring, &self.coordinator.transport);
        // A key is known to be at rest only from what every other node of its list holds. A node that needs a refill itself has lost that,
        // so its lack of a newer state would prove nothing.
        may_copy(ring.document()) && !self.others.iter().any(|other| transport.view(*other).needs_refill())
    }

    /// Fills all keys but the ring's own. False if another kvfront drives.
    pub(super) async fn copy(&self, other: &mut Option<OtherDriver>) -> Result<bool, RefillError> {
        let driver = self.coordinator.clocks.incarnation();
        // This compare-and-swap succeeds only if no kvfront has begun, and returns the stored progress either way. Two drivers would be
        // safe, but would send every value twice.
        let mut progress = self.advance(None, Progress { driver, cursor: Cursor::START, keys: 0 }).await?;
        if progress.driver != driver && !self.has_stalled(&progress, other) {
            return Ok(false);
        }
        // A copy keeps its old ballot, so it supersedes no proposal that is still in flight. The bars end those proposals before the first
        // key is read, or one of them could still be chosen with a vote of the lost disk. A kvfront that takes over repeats this, because
        // the first driver may have died before it got here.
        self.raise_floors().await?;
        self.set_bars().await?;
        let (mut sources, mut pace) = (Sources::new(self, &progress.cursor), RepairPace::default());
        while progress.cursor != Cursor::End {
            let MergedRange { at_rest, mut unsettled, reached } = sources.next().await?;
            let keys = progress.keys + (at_rest.len() + unsettled.len()) as u64;
            let mut left = &at_rest[..];
            while !left.is_empty() {
                left = self.send_batch(left, &mut pace, &mut unsettled).await?;
            }
            // The whole range must be done before the cursor passes it. Any later pass continues at the cursor, so a key that was left
            // behind would be missing when the node votes.
            self.fill_each(unsettled).await?;
            let next = Progress { driver, cursor: reached, keys };
            progress = self.advance(Some(progress), next.clone()).await?;
            // Another kvfront has stored its progress first, and is the driver now.
            if progress != next {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn has_stalled(&self, progress: &Progress, other: &mut Option<OtherDriver>) -> bool {
        // Any progress, or a new refill, restarts the wait. Otherwise a driver that is merely slow would be joined by all other kvfronts.
        other.take_if(|seen| (seen.incarnation, &seen.progress) != (self.incarnation, progress));
        let seen = other.get_or_insert_with(|| OtherDriver {
            incarnation: self.incarnation,
            progress: progress.clone(),
            since: Instant::now(),
        });
        seen.since.elapsed() >= TAKE_OVER_AFTER
    }

    async fn advance(&self, from: Option<Progress>, to: Progress) -> Result<Progress, RefillError> {
        let step = Step::Advance { incarnation: self.incarnation, from, to };
        let stored: Option<Progress> = self.coordinator.transport.refill_step(self.node, step).await?;
        let stored = stored.ok_or(RefillError::Restarted)?;
        self.update_progress(|progress| progress.keys = stored.keys);
        Ok(stored)
    }

    /// Raises the bar of the other nodes to the refill's floor.
    async fn set_bars(&self) -> Result<(), RefillError> {
        let backends = self.coordinator.ring.backends();
        let set = |other: usize| async move {
            let status = self.send_step(other, Step::Bar(self.floor)).await?;
            Ok::<_, RefillError>(peer_of(&backends[other], &status))
        };
        let peers_with_bar = &try_join_all(self.others.iter().copied().map(set)).await?;
        // Rule: before a refill copies its first key, all nodes that take part record the commit with which each of the others has raised
        // its bar. Otherwise a node could lose its bar in a rollback without being noticed, and a late accept could form a quorum with a
        // vote of the lost disk.
        let record = |node: usize| async move {
            let mut peers = peers_with_bar.clone();
            peers.retain(|peer| peer.name != backends[node].name);
            send_to_all(self.coordinator, &[node], &NodeRequest::Remember { peers }).await
        };
        try_join_all(self.participants().map(record)).await.map(drop)
    }

    /// Sends as many of the copies as the link carries in a moment, and returns the rest. Those that the node rejects are `unsettled`.
    async fn send_batch<'c>(
        &self,
        copies: &'c [Listed],
        pace: &mut RepairPace,
        unsettled: &mut Vec<SizedKey>,
    ) -> Result<&'c [Listed], RefillError> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        for copy in copies.iter().take(BATCH_RECORDS) {
            // The first copy is sent whatever its size, or a value above the limit would stop the refill.
            if !records.is_empty() && bytes + copy.size_bytes() > pace.bytes().min(BATCH_BYTES) {
                break;
            }
            let (ballot, state) = copy.accepted.clone().expect("keys without a state are not copied");
            records.push((copy.key.clone(), ballot, state));
            bytes += copy.size_bytes();
        }
        let (sent, rest) = copies.split_at(records.len());
        let keys = u32::try_from(sent.len()).unwrap_or(u32::MAX);
        self.throttle.acquire_many(keys, COPIES_PER_TOKEN, self.beat).await;
        let (began, step) = (Instant::now(), Step::Copy { incarnation: self.incarnation, records });
        let rejected: HashSet<Key> = self.coordinator.transport.refill_step(self.node, step).await?;
        pace.record(bytes, millis(began.elapsed()));
        self.count_filled(sent.len().saturating_sub(rejected.len()) as u64);
        let rejected = sent.iter().filter(|copy| rejected.contains(&copy.key));
        // The node never takes a copy from above its floor, so such a rejection is normal. Any other may mean that the node is full, and
        // then committing the keys again would only write on the other nodes.
        if rejected.clone().flat_map(|copy| &copy.accepted).any(|(ballot, _)| *ballot < self.floor) {
            self.check_room().await?;
        }
        // The node also rejects all copies once it has dropped a record. It still needs these keys, so they are committed again.
        unsettled.extend(rejected.map(sized_key));
        Ok(rest)
    }
}
