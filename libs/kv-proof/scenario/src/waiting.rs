//! Says what each unfinished request waits for, and which moves help.

use register::Key;

use crate::names::{NODES, NodeId, ProposerId};
use crate::network::Network;
use crate::node::Node;
use crate::proposer::Proposer;
use crate::rules;
use crate::script::Action;
use crate::switch::Switch;
use crate::text::{Text, text};
use crate::trace::{Fate, Wait};

/// Too few nodes can vote on a key.
pub(crate) struct Outage {
    /// Such as "n2 is down and n3 is down".
    pub(crate) causes: Text,
    down: Vec<NodeId>,
}

impl Outage {
    pub(crate) fn of(key: &Key, nodes: &[Node; NODES], without: Option<Switch>) -> Option<Self> {
        let has = |rule| without.is_none_or(|switch| switch.rule() != rule);
        let (mut causes, mut down) = (Vec::new(), Vec::new());
        for (id, node) in NodeId::ALL.into_iter().zip(nodes) {
            if node.is_down {
                causes.push(text!("{id} is down", "{id} è fermo"));
                down.push(id);
            } else if node.damage_bound(key).is_some() && has(&rules::ABSTAIN) {
                causes.push(text!("{id} has a damaged record", "{id} ha un record danneggiato"));
            }
        }
        let quorum = if has(&rules::MAJORITY) { NODES / 2 + 1 } else { 1 };
        let is_lost = NODES - causes.len() < quorum;
        Text::list(causes).filter(|_| is_lost).map(|causes| Self { causes, down })
    }
}

pub(crate) fn explain(
    id: ProposerId,
    proposer: &Proposer,
    network: &Network,
    outage: Option<Outage>,
    now_ms: u64,
) -> Wait {
    let in_flight = network.with_fate(Fate::InFlight).filter(|(_, packet)| proposer.awaits(packet));
    let mut moves: Vec<_> = in_flight.map(|(message, _)| Action::Deliver(message)).collect();
    let nodes = Text::list(proposer.awaited().map(|node| text!("{node}", "{node}")));
    let is_overdue = proposer.is_overdue(now_ms);
    let mut text = match nodes {
        _ if is_overdue => text!(
            "{id} is past the request’s deadline, and gives up at the next event.",
            "{id} ha superato la scadenza della richiesta e rinuncia al prossimo evento."
        ),
        Some(Text { en, it }) if moves.is_empty() => text!(
            "{id} waits for {en}, but the request or its reply was lost. Only a timer ends this wait.",
            "{id} attende {it}, ma la richiesta o la sua risposta è andata persa. Solo un timer pone fine all’attesa."
        ),
        Some(Text { en, it }) => text!("{id} waits for a reply from {en}.", "{id} attende una risposta da {it}."),
        None => text!(
            "{id} waits for a timer, because the last round has failed.",
            "{id} attende un timer, perché l’ultimo round è fallito."
        ),
    };
    if let Some(Outage { causes: Text { en, it }, down }) = outage.filter(|_| !is_overdue) {
        let reason = text!("No quorum is available: {en}.", "Nessun quorum è disponibile: {it}.");
        text = text.join(" ", &reason);
        moves.extend(down.into_iter().map(Action::Restart).chain([Action::Deadline(id)]));
    } else if moves.is_empty() {
        moves.push(Action::Timeout(id));
    }
    Wait { client: id.name(), text, moves: moves.iter().map(Action::to_string).collect() }
}
