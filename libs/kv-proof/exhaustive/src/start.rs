//! The first world. Values that exist at the start were written by the real state machines too.

use register::paxos::proposer::memory::MemoryLimits;
use register::paxos::proposer::{Action, Consistency, Coordinator, Event, Operation, Outcome, Retry};
use register::reconfiguration::CopyKey;
use register::repair::maintenance::{self, Ended, Maintenance};
use register::{Ballot, HlcTime, RequestId};

use crate::configuration::{FIRST_VALUE, Start};
use crate::documents::{self, Placement, key};
use crate::engine::{EPOCH_MS, Engine};
use crate::history::History;
use crate::node::Node;
use crate::process;
use crate::ring_change::RingStep;
use crate::topology::MAX_NODES;
use crate::verb::Verb;
use crate::world::World;

/// How long before the start the first value was written, in milliseconds.
const AGO_MS: u64 = 1_000;
/// The incarnation of the coordinator that wrote it, which is also the id of its request.
const WRITER: u64 = 9;

pub(crate) fn world(engine: &mut Engine<'_>) -> World {
    let mut nodes = match engine.plan.start {
        Start::Empty => Default::default(),
        Start::Holding { tombstone, without } => written(tombstone, without),
    };
    let ring = &engine.plan.ring;
    for node in &mut nodes {
        if ring.high_floors {
            node.floor = Ballot { time: HlcTime::from_unix_ms(EPOCH_MS - AGO_MS / 2), incarnation: WRITER };
        }
        if ring.steps.contains(&RingStep::Complete) {
            let accepted = node.accepted().map_or(Ballot::ZERO, |(ballot, _)| ballot);
            node.clock = Some(accepted.max(node.floor).time);
        }
    }
    let nodes = nodes.map(|node| engine.node(node));
    let reserve = engine.plan.reserve;
    let coordinators = 0..engine.plan.clocks_ahead_ms.len();
    let coordinators: Vec<u32> =
        coordinators.map(|number| engine.coordinators.number(process::coordinator(number, reserve))).collect();
    let history = engine.intern_history(History::default());
    let mut world = World::new(nodes, &coordinators, history, engine.first_mover());
    for document in 2..=engine.plan.ring.starts_under {
        enter(engine, &mut world, document);
    }
    world
}

/// Brings the nodes that are awake under the next document, without a fault.
fn enter(engine: &mut Engine<'_>, world: &mut World, document: u8) {
    let ring = &engine.plan.ring;
    let awake = (0..ring.nodes()).filter(|node| document == 2 || ring.asleep != Some(*node));
    for node in awake.clone() {
        if engine.newest(world.mover) < document {
            world.mover = engine.inspect(world.mover, node, world.nodes[node]);
        }
    }
    assert!(
        engine.newest(world.mover) >= document,
        "the key does not pass the verification before document {document}"
    );
    for node in awake {
        world.nodes[node] = engine.adopt(world, node, document).expect("a node takes the next document");
    }
    let placement = engine.placement(document).clone();
    if placement.lists.is_changing() && !placement.lists.is_joint() {
        copy(engine, world, &placement);
    }
}

/// Copies the key to its future homes.
fn copy(engine: &mut Engine<'_>, world: &mut World, at: &Placement) {
    let mut job = CopyKey::new(at.lists.clone());
    let mut actions = job.handle(Event::Start);
    while let Some(action) = actions.pop() {
        match action {
            maintenance::Action::End(ended) => assert_eq!(ended, Ended::Done(true), "a quorum holds the first value"),
            maintenance::Action::Send { round, rank, request } => {
                let node = &mut world.nodes[at.nodes[rank]];
                let decided = engine.nodes.get(*node).decide(&request);
                *node = engine.node(decided.node);
                let reply = decided.reply;
                actions.extend(job.handle(Event::Reply { round, rank, reply }));
            }
        }
    }
}

/// The nodes after a put (or delete) that did not reach one of them.
fn written(tombstone: bool, without: usize) -> [Node; MAX_NODES] {
    let verb = if tombstone { Verb::Delete } else { Verb::Put(FIRST_VALUE) };
    let retry = Retry::Never(RequestId(WRITER));
    let members = Placement::under(&documents::first()).members();
    let mut operation = Operation::new(key(), verb.command(), retry, Consistency::Quorum, members, true);
    let limits = process::coordinator(0, false).limits;
    let mut writer = Coordinator::new(WRITER, 0, limits, 0).with_memory(MemoryLimits::NONE);
    let mut nodes: [Node; MAX_NODES] = Default::default();
    let mut actions = operation.handle(&mut writer, EPOCH_MS - AGO_MS, Event::Start);
    while !actions.is_empty() {
        let mut more = Vec::new();
        for action in actions {
            let Action::Send { round, rank, request } = action else {
                if let Action::Done(outcome) = action {
                    assert!(matches!(outcome, Outcome::Answered { .. }), "two of three nodes are enough");
                }
                continue;
            };
            let event = if rank == without {
                // Reported as a failure, so that the operation contacts the spare.
                Event::Failed { round, rank, delivered: true, reason: String::new() }
            } else {
                let decided = nodes[rank].decide(&request);
                nodes[rank] = decided.node;
                Event::Reply { round, rank, reply: decided.reply }
            };
            more.extend(operation.handle(&mut writer, EPOCH_MS - AGO_MS, event));
        }
        actions = more;
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::NODES;

    #[test]
    fn the_two_nodes_that_responded_hold_the_value() {
        for without in 0..NODES {
            let holds = written(false, without).map(|node| node.accepted().is_some());
            for (rank, holds) in holds.into_iter().enumerate() {
                assert_eq!(holds, rank < NODES && rank != without, "n{rank} without n{without}");
            }
        }
    }
}
