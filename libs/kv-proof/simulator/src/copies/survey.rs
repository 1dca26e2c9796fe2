//! The reads that show whether a key is at rest. kvfront makes them for whole pages of keys.

use register::paxos::proposer::Event;
use register::repair::maintenance::{Action, Ended, Maintenance};
use register::repair::refill::at_rest::{Holding, Role, is_at_rest, read_order, was_never_chosen};
use register::state::digest_of;
use register::{Ballot, Lists, Reply, Request, State};

/// Reads the key's other nodes one after the other. Done if the key is at rest.
#[derive(Debug, Clone)]
pub(crate) struct Survey {
    /// The number of the coordinator's refill.
    pub(crate) filling: u32,
    pub(crate) key: usize,
    pub(crate) lists: Lists,
    /// The rank of the node that is being refilled.
    pub(crate) target: usize,
    /// The state of a home.
    pub(crate) accepted: Option<(Ballot, State)>,
    found: Vec<(Role, Holding)>,
}

impl Survey {
    pub(crate) fn new(filling: u32, key: usize, lists: Lists, target: usize) -> Self {
        Self { filling, key, lists, target, accepted: None, found: Vec::new() }
    }

    /// The node to read next.
    fn next(&self) -> Option<(usize, Role)> {
        let ranks = |role| match role {
            Role::Home => 0..self.lists.homes(),
            Role::Spare => self.lists.homes()..self.lists.voters(),
        };
        let all = read_order().into_iter().flat_map(|role| ranks(role).map(move |rank| (rank, role)));
        all.filter(|(rank, _)| *rank != self.target).nth(self.found.len())
    }
}

impl Maintenance for Survey {
    fn handle(&mut self, event: Event) -> Vec<Action> {
        match (event, self.next()) {
            (Event::Start, _) => {}
            (Event::Reply { rank, reply: Reply::Holds(held), .. }, Some((asked, role))) if rank == asked => {
                let holding = held
                    .state
                    .as_ref()
                    .map_or(Holding::Nothing, |state| Holding::State(digest_of(held.accepted, state)));
                self.found.push((role, holding));
                self.accepted = held.state.map(|state| (held.accepted, state));
            }
            _ => return vec![Action::End(Ended::Done(false))],
        }
        vec![match self.next() {
            Some((rank, _)) => Action::Send { round: 1, rank, request: Request::Read },
            None if was_never_chosen(self.found.iter().copied()) => {
                self.accepted = None;
                Action::End(Ended::Done(true))
            }
            None => Action::End(Ended::Done(is_at_rest(self.found.iter().copied()))),
        }]
    }
}

/// A copy on its way to a node.
#[derive(Debug, Clone)]
pub(crate) struct SentCopy {
    pub(crate) survey: Survey,
    pub(crate) node: usize,
    pub(crate) incarnation: u64,
    /// The coordinator that waits for the response; none for a duplicate.
    pub(crate) front: Option<usize>,
}
