//! Begins and abandons changes of the ring. Each is one proposal of the next document, so nothing is ever half done.

use std::sync::Arc;

use kv_api::{RingBody, RingPreview};
use register::membership::ObservedNode;
use register::reconfiguration::{Document, Layout, Obstacle};

use super::layout::next_ring;
use super::preview;
use super::probe::{Members, ProbeResult};
use super::rejection::{NodeProblem, Rejection};
use crate::coordinator::{Coordinator, CoordinatorHandle};
use crate::model::response::OpError;
use crate::ring::{PARTITIONS, Ring};

/// How often a request starts over because the ring has a newer document.
const ATTEMPTS_MAX: usize = 8;

/// Begins the change that `body` requests, unless it is in progress already.
pub(crate) async fn begin(coordinators: &CoordinatorHandle, body: &RingBody) -> Result<(), Rejection> {
    let (coordinator, members) = newest(coordinators).await?;
    let document = coordinator.ring.document();
    let next = next_ring(document, body, &|entry| coordinators.parse_backend(entry));
    // A retry still names the number at which its change began.
    let is_repeated = document.next_ring().is_some_and(|ring| next.as_ref() == Ok(ring));
    let oldest = if is_repeated { document.settled_at } else { document.number };
    if let Some(expected) = body.if_number.filter(|number| !(oldest..=document.number).contains(number)) {
        let actual = document.number;
        return Err(Rejection::Outdated { expected, actual });
    }
    let next = next?;
    if is_repeated {
        return Ok(());
    }
    check_without_nodes(document, &next)?;
    let now_unix_ms = coordinator.clocks.now_unix_ms();

    let checked = async {
        let ProbeResult { seen, not_empty } = members.probe(&coordinator, &next).await?;
        let proposal = match document.begin_change(next.clone(), &seen, now_unix_ms) {
            Err(Obstacle::TooManyAway { names, .. }) if document.ring.has_zones() => Err(Rejection::ZonesAway(names)),
            result => result.map_err(Rejection::from),
        }?;
        if let Some((node, records)) = not_empty {
            let problem = NodeProblem::NotEmpty(records);
            return Err(Rejection::Node { node, problem });
        }
        check_absent(&proposal, &seen)?;
        Ok(proposal)
    };
    let chosen = match checked.await {
        Ok(proposal) => coordinators.propose(&proposal).await?,
        // A concurrent request may have taken the newcomers meanwhile.
        Err(rejection) => match newest(coordinators).await?.0.ring.document() {
            newer if newer.number > document.number => newer.clone(),
            _ => return Err(rejection),
        },
    };
    if chosen.next_ring() == Some(&next) || chosen.ring == next { Ok(()) } else { Err(Rejection::Overtaken) }
}

/// A preview of the change that `body` requests. No node is contacted, so [`begin`] may still reject it.
pub(crate) fn preview(coordinators: &CoordinatorHandle, body: &RingBody) -> Result<RingPreview, Rejection> {
    let coordinator = coordinators.current();
    let document = coordinator.ring.document();
    if let Some(expected) = body.if_number.filter(|number| *number != document.number) {
        let actual = document.number;
        return Err(Rejection::Outdated { expected, actual });
    }
    let next = next_ring(document, body, &|entry| coordinators.parse_backend(entry))?;
    check_without_nodes(document, &next)?;
    Ok(preview::of(document, &next).map_err(|error| OpError::Internal(error.to_string()))?)
}

/// These obstacles do not depend on the nodes' state, so they are checked before any new URL is contacted.
fn check_without_nodes(document: &Document, next: &Layout) -> Result<(), Obstacle> {
    match document.begin_change(next.clone(), &[], 0) {
        Err(obstacle @ (Obstacle::ChangeUnderWay | Obstacle::NothingToChange | Obstacle::TooFewNodes { .. })) => {
            Err(obstacle)
        }
        _ => Ok(()),
    }
}

/// Abandons the change that is in progress. The driver may win the next document, so this retries until the change has ended.
pub(crate) async fn abandon(coordinators: &CoordinatorHandle) -> Result<(), Rejection> {
    let first = newest(coordinators).await?.0.ring.document().clone();
    let mut proposal = first.abandon().ok_or(Rejection::NoChange)?;
    for _ in 0..ATTEMPTS_MAX {
        let chosen = coordinators.propose(&proposal).await?;
        match chosen.abandon() {
            Some(again) if chosen.settled_at == first.settled_at => proposal = again,
            _ if chosen.formed_at == first.formed_at => return Ok(()),
            _ => return Err(Rejection::Completed),
        }
    }
    Err(Rejection::KeepsChanging)
}

/// The coordinator for the newest document that any member has. Another kvfront may have changed the ring a moment ago.
async fn newest(coordinators: &CoordinatorHandle) -> Result<(Arc<Coordinator>, Members), Rejection> {
    for _ in 0..ATTEMPTS_MAX {
        let coordinator = coordinators.current();
        let members = Members::query(&coordinator).await;
        if !coordinator.is_outdated() {
            return Ok((coordinator, members));
        }
    }
    Err(Rejection::KeepsChanging)
}

/// Rejects a change that could only wait for nodes that stay in the ring and do not respond.
fn check_absent(proposal: &Document, seen: &[ObservedNode]) -> Result<(), Rejection> {
    let stays = |name: &str| proposal.next_ring().is_some_and(|next| next.member(name).is_some());
    let absent = seen.iter().filter(|seen| seen.status.is_none() && stays(&seen.name));
    let absent: Vec<Arc<str>> = absent.map(|seen| Arc::clone(&seen.name)).collect();
    if absent.is_empty() {
        return Ok(());
    }
    let ring = Ring::of(proposal.clone(), &[]).map_err(|error| OpError::Internal(error.to_string()))?;
    let lists = || (0..PARTITIONS).filter_map(|partition| ring.preference_of_partition(partition));
    for list in lists() {
        let present = (0..list.names.len()).filter(|&rank| !absent.contains(&list.names[rank]));
        if !list.lists.is_future_quorum(present) {
            return Err(Rejection::NoNextQuorum(absent));
        }
    }
    let mut receivers = lists().flat_map(|list| list.lists.future_homes().iter().map(|&rank| &list.names[rank]));
    match receivers.find(|name| absent.contains(name)) {
        Some(name) => Err(Rejection::ReceiverDown(Arc::clone(name))),
        None => Ok(()),
    }
}
