//! One round of a scan: a page of the same range from each node that votes, all under one ring document.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use register::partition::PARTITIONS;
use register::reconfiguration::Stage;
use register::scan::{self, Partitions};
use tokio::time::{Instant, timeout_at};

use crate::coordinator::{Coordinator, CoordinatorHandle};
use crate::model::key_space::KeySpace;
use crate::model::response::OpError;
use crate::ring::Ring;
use crate::transport::{NodeError, ScanPage, check_source, check_voting};

/// Records requested beyond a node's expected share, to allow for tombstones and extra copies.
pub(crate) const PAGE_MARGIN: usize = 16;
/// Standard deviations requested beyond that share, as keys are spread by their hashes.
const PAGE_DEVIATIONS: usize = 3;
/// How long a round is retried under new ring documents. A joint phase whose next ring has no quorum ends sooner.
const NEXT_DOCUMENT_TIMEOUT: Duration = Duration::from_secs(2);

/// The range and direction of a scan.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct ScanRange {
    pub(crate) space: KeySpace,
    /// Only names that start with this.
    pub(crate) prefix: String,
    /// Only names after this one (before it, in reverse).
    pub(crate) after: Option<String>,
    /// From the last name to the first.
    pub(crate) reverse: bool,
}

/// The pages of one range by node. Nodes that are missing or have no vote yet are `None`.
pub(super) struct Round {
    pub(super) pages: Vec<Option<ScanPage>>,
    /// The first attempt, if `pages` may overlook a record that was moving. Only its keys count, not their states.
    pub(super) earlier: Vec<Option<ScanPage>>,
}

/// The pages of one range, and the coordinator under whose document all of them were read. The nodes must confirm
/// the `cached` ones.
pub(super) async fn pages(
    coordinators: &CoordinatorHandle,
    range: &ScanRange,
    wanted: usize,
    cached: &[Option<ScanPage>],
) -> Result<(Arc<Coordinator>, Round), OpError> {
    let mut deadline = None;
    loop {
        let coordinator = coordinators.current();
        let error = match complete_round(&coordinator, range, wanted, cached).await {
            Ok(round) => return Ok((coordinator, round)),
            Err(error) => error,
        };
        let deadline = *deadline.get_or_insert_with(|| Instant::now() + NEXT_DOCUMENT_TIMEOUT);
        let may_move =
            Instant::now() < deadline && (coordinator.is_outdated() || coordinator.ring.stage() == Stage::Joint);
        if !may_move || timeout_at(deadline, coordinator.outdated()).await.is_err() {
            return Err(error);
        }
    }
}

/// For each node, the number of partitions whose keys it holds at rest. During a change it has those of both rings.
fn held_partitions(ring: &Ring) -> Vec<usize> {
    let mut homes = ring.home_partitions();
    for (now, next) in homes.iter_mut().zip(ring.next_home_partitions().unwrap_or_default()) {
        *now = (*now + next).min(PARTITIONS);
    }
    homes
}

/// How many records to request from a node that is a home of `home_partitions` partitions, in order to resolve `wanted` keys.
fn page_limit(home_partitions: usize, wanted: usize) -> usize {
    // Binomial: each key is one of the node's with the same chance.
    let share = wanted * home_partitions / PARTITIONS;
    let deviation = (share * (PARTITIONS - home_partitions) / PARTITIONS).isqrt();
    (share + PAGE_DEVIATIONS * deviation).min(wanted) + PAGE_MARGIN
}

/// Fails if too many nodes are missing. While one is, it repeats its requests, unless the nodes confirm all pages. It also repeats them for
/// each node that fails meanwhile.
async fn complete_round(
    coordinator: &Coordinator,
    range: &ScanRange,
    wanted: usize,
    cached: &[Option<ScanPage>],
) -> Result<Round, OpError> {
    let (ring, nodes) = (&coordinator.ring, coordinator.transport.len());
    let homes = held_partitions(ring);
    // By node, why its request failed in an earlier round.
    let mut failed: Vec<Option<NodeError>> = vec![None; nodes];
    let (mut earlier, mut cached) = (Vec::new(), Cow::Borrowed(cached));
    loop {
        // Skip suspected nodes, which would only delay the scan, and non-voting nodes, whose responses do not count. Query them anyway if
        // too many nodes are unavailable.
        let unavailable: Vec<_> = (0..nodes).map(|node| why_unavailable(coordinator, node)).collect();
        let skip = ring.has_quorums(|node| unavailable[node].is_none() && failed[node].is_none());
        let why_left_out = |node: usize| {
            let unavailable = unavailable[node].as_ref().filter(|_| skip || !ring.is_voter(node));
            failed[node].as_ref().or(unavailable).cloned()
        };
        let leave_out: Vec<Option<NodeError>> = (0..nodes).map(why_left_out).collect();
        let all_available = voters(ring).all(|node| leave_out[node].is_none());
        let with_values = coordinator.ring.first_of(|node| leave_out[node].is_none());
        // A round ends with its shortest page, so longer ones would only waste the link.
        let queried = (0..nodes).filter(|&node| leave_out[node].is_none());
        let wanted = queried.map(|node| coordinator.transport.scan_limit(node)).fold(wanted, usize::min);
        let query = |((node, why_not), with_values): ((usize, &Option<NodeError>), Partitions)| {
            let (why_not, cached) = (why_not.clone(), &*cached);
            // Where a home is missing, spares may have any share.
            let share = if all_available { homes[node] } else { PARTITIONS };
            async move {
                match why_not {
                    Some(why) => Err(why),
                    None => page(coordinator, node, range, with_values, page_limit(share, wanted), cached).await,
                }
            }
        };
        let pages = join_all(leave_out.iter().enumerate().zip(with_values).map(query)).await;
        let missing = voters(ring).filter(|&node| pages[node].is_err()).count();
        let mut lacks_values = false;
        for (node, page) in pages.iter().enumerate() {
            if let Err(why) = page
                && leave_out[node].is_none()
            {
                // Another node has to send the values that were requested from this one.
                failed[node] = Some(why.clone());
                lacks_values = true;
            }
        }
        if !ring.has_quorums(|node| pages[node].is_ok()) {
            // A node that was skipped may be running after all.
            if lacks_values && ring.has_quorums(|node| failed[node].is_none()) {
                continue;
            }
            return Err(too_few(coordinator, &pages));
        }
        let pages: Vec<Option<ScanPage>> = pages.into_iter().map(Result::ok).collect();
        if !lacks_values {
            // All marks were taken before all confirmations, so there was a moment at which the nodes held exactly these pages.
            let is_unchanged = pages.iter().flatten().all(ScanPage::is_confirmed);
            if is_unchanged && !earlier.is_empty() {
                // Only the first attempt's pages say whether the cached ones are still valid.
                return Ok(Round { pages: earlier, earlier: Vec::new() });
            }
            if is_unchanged || missing == 0 || !earlier.is_empty() {
                return Ok(Round { pages, earlier });
            }
        }
        if earlier.is_empty() {
            let to_cached = |page: &ScanPage| Some(page.to_cached(&page.records(range.reverse).ok()?));
            cached = pages.iter().map(|page| page.as_ref().and_then(to_cached)).collect();
            earlier = pages;
        }
    }
}

fn voters(ring: &Ring) -> impl Iterator<Item = usize> {
    (0..ring.backends().len()).filter(|&node| ring.is_voter(node))
}

/// The reason not to expect a usable page from a node, if any.
fn why_unavailable(coordinator: &Coordinator, node: usize) -> Option<NodeError> {
    if !coordinator.ring.is_voter(node) {
        return Some(NodeError::Joining);
    }
    check_source(coordinator.transport.view(node)).err()
}

async fn page(
    coordinator: &Coordinator,
    node: usize,
    range: &ScanRange,
    with_values: Partitions,
    limit: usize,
    cached: &[Option<ScanPage>],
) -> Result<ScanPage, NodeError> {
    let text = |name: &str| range.space.key(name).as_text().to_owned();
    let range = scan::ScanRange {
        prefix: text(&range.prefix),
        after: range.after.as_deref().map(text),
        reverse: range.reverse,
        tell: with_values,
    };
    let limit = u32::try_from(limit).unwrap_or(u32::MAX);
    let page = coordinator.transport.scan(node, range, limit, cached.get(node).and_then(Option::as_ref)).await?;
    // The records of a node that does not vote prove nothing.
    check_voting(page.head.standing)?;
    Ok(page)
}

fn too_few(coordinator: &Coordinator, pages: &[Result<ScanPage, NodeError>]) -> OpError {
    let nodes = voters(&coordinator.ring).count();
    let failed: Vec<_> =
        voters(&coordinator.ring).filter_map(|node| pages[node].as_ref().err().map(|e| (node, e))).collect();
    let reason = failed
        .iter()
        .map(|(node, e)| format!("{}: {e}", node_label(coordinator, *node)))
        .collect::<Vec<_>>()
        .join("; ");
    // With zones, it also matters which nodes respond. So this is the least that could be enough.
    let answered = nodes - failed.len();
    OpError::Unavailable {
        answered,
        needed: (nodes - coordinator.ring.zones().most_missing()).max(answered + 1),
        of: nodes,
        silent: failed.iter().map(|(node, _)| node_label(coordinator, *node)).collect(),
        reason: coordinator.transport.clock_error().map_or(reason, |error| error.to_string()),
    }
}

pub(super) fn node_label(coordinator: &Coordinator, node: usize) -> String {
    coordinator.ring.backends()[node].to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_limit_is_the_node_s_share_plus_a_margin() {
        assert_eq!(page_limit(PARTITIONS, 100), 100 + 16);
        assert_eq!(page_limit(PARTITIONS / 2, 1_000), 500 + 3 * 15 + 16);
        assert_eq!(page_limit(PARTITIONS / 2, 1), 16);
    }
}
