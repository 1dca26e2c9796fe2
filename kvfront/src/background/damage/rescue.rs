//! Rescues a key that has no quorum of readable copies: *all* surviving nodes promise a ballot, and their newest state is declared chosen.
//!
//! This breaks linearizability if the last write reached only the damaged nodes. So only an operator starts it.

use kv_api::RescueAnswer;
use register::failure::Failure;
use register::message::Held;
use register::reconfiguration::Stage;
use register::{Ballot, Key, Lineage, Reply, Request, State};

use crate::background::maintenance::{MaintenanceError, into_result, request_many};
use crate::coordinator::Coordinator;

/// Why a key was not rescued.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RescueError {
    #[error("key: {0:?} needs no rescue; expected a key and kind that GET /damage lists as not restorable")]
    NotNeeded(String),
    #[error("the rescue did not finish, and can be repeated: {0}")]
    Interrupted(#[from] Interruption),
}

/// The cause of [`RescueError::Interrupted`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum Interruption {
    #[error("the ring is in its joint phase")]
    JointPhase,
    #[error("a concurrent request for the key preempted it")]
    Preempted,
    #[error(transparent)]
    Failed(#[from] MaintenanceError),
}

/// Makes the newest surviving copy, or the key's absence, its current state.
pub(crate) async fn rescue(coordinator: &Coordinator, key: &Key) -> Result<RescueAnswer, RescueError> {
    if coordinator.ring.stage() == Stage::Joint {
        // The old list alone may still have a quorum, and the change returns to it.
        return Err(Interruption::JointPhase.into());
    }
    let list = coordinator.ring.preference(key);
    let is_known = |reply: &Reply| matches!(reply, Reply::Holds(_)) || reply.is_loss();
    let reads = query_all(coordinator, key, list.voters(), Request::Read, is_known).await?;
    let (mut survivors, mut is_damaged) = (Vec::new(), false);
    for (node, reply) in reads {
        match reply.failure() {
            Some(loss) => is_damaged |= loss == Failure::Damaged,
            None => survivors.push(node),
        }
    }
    if list.is_quorum(|node| survivors.contains(&node)) || !is_damaged {
        return Err(RescueError::NotNeeded(key.name().to_owned()));
    }

    // The reads have merged the nodes' clocks, so this lies above their lost promises.
    let ballot = Ballot { time: coordinator.clocks.tick(), incarnation: coordinator.clocks.incarnation() };
    let is_promised = |reply: &Reply| matches!(reply, Reply::Promised(_));
    let promises = query_all(coordinator, key, &survivors, Request::Prepare { ballot }, is_promised).await?;
    let (source, state) = surviving_state(&promises, ballot);
    let found = !state.is_tombstone() && !state.is_expired(ballot.time.unix_ms());
    let source = source.map(|node| coordinator.ring.backends()[node].name.to_string());
    tracing::warn!(?key, found, source, "rescuing a damaged key: later writes than the surviving copy are lost");

    // An install ignores promises, so clients that keep retrying the key cannot block the rescue.
    let install = Request::Install { ballot, state };
    request_many(coordinator, list.voters().iter().map(|node| (*node, key.clone(), install.clone())).collect()).await;
    // A quorum is enough: it restores the remaining nodes.
    into_result(coordinator.settle(key).await).map_err(Interruption::Failed)?;
    Ok(RescueAnswer { found, source })
}

/// The node with the newest copy, and that copy as a new write at `ballot`. Watchers may have seen later versions, and must see this one.
fn surviving_state(promises: &[(usize, Reply)], ballot: Ballot) -> (Option<usize>, State) {
    let copies = promises.iter().filter_map(|(node, reply)| match reply {
        Reply::Promised(Held { accepted, state: Some(state), .. }) => Some((*accepted, (*node, state))),
        _ => None,
    });
    let (source, newest) = copies.clone().max_by_key(|(accepted, _)| *accepted).map(|(_, copy)| copy).unzip();
    let state = State {
        value: newest.and_then(|state| state.value.clone()),
        version: ballot,
        fence: copies.map(|(_, (_, state))| state.fence).max().unwrap_or(0),
        expires_at_ms: newest.and_then(|state| state.expires_at_ms),
        lineage: Lineage { since: ballot, changes: Vec::new() },
    };
    (source, state)
}

/// The reply of each node. It fails unless all are as expected: an unresponsive node may hold the newest copy.
async fn query_all(
    coordinator: &Coordinator,
    key: &Key,
    nodes: &[usize],
    request: Request,
    is_expected: fn(&Reply) -> bool,
) -> Result<Vec<(usize, Reply)>, Interruption> {
    let requests = nodes.iter().map(|node| (*node, key.clone(), request.clone())).collect();
    let replies = request_many(coordinator, requests).await;
    let check = |(node, reply)| match reply {
        Ok(reply) if is_expected(&reply) => Ok((node, reply)),
        Ok(Reply::Refused { .. }) => Err(Interruption::Preempted),
        other => Err(MaintenanceError::of_reply(coordinator, node, other).into()),
    };
    nodes.iter().copied().zip(replies).map(check).collect()
}
