//! The proposer's state machine for one operation: its state and its event handling. Each phase has a file beside this one.

use super::evidence::{Evidence, UnresolvedFloors};
use super::memory::Reservation;
use super::retry::Retry;
use super::round::Round;
use super::{Action, Consistency, Coordinator, Event, Members, Outcome};
use crate::command::{self, Answer, Command};
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::message::Request;
use crate::state::{Key, RequestId, State};

/// Larger values are not used to reject waiting changes, because comparing them with many changes would be slow.
const EARLY_REJECTION_MAX_BYTES: usize = 2_048;

/// The round number of fire-and-forget requests.
pub(super) const FIRE_AND_FORGET: u32 = 0;

/// An operation's timers. A timer id encodes the kind and the round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Timer {
    Deadline,
    /// A primary replica (home) is slow: contact the fallback nodes (spares), or stop waiting if none could help.
    Spare,
    /// Stop waiting for this round.
    Phase,
    /// The backoff before a retry is over.
    Backoff,
}

impl Timer {
    const KINDS: u32 = 4;

    pub(super) fn number(self, round: u32) -> u32 {
        round * Self::KINDS + self as u32
    }

    fn of(number: u32) -> (Self, u32) {
        let kind = match number % Self::KINDS {
            0 => Self::Deadline,
            1 => Self::Spare,
            2 => Self::Phase,
            _ => Self::Backoff,
        };
        (kind, number / Self::KINDS)
    }
}

/// A change with an unknown outcome: some nodes may have accepted it, but no quorum has acknowledged it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct UnresolvedChange {
    /// The ballot it was sent at.
    pub(super) ballot: Ballot,
    /// This operation generated the ballot; it was not a reservation (a prepare piggybacked on an earlier operation's accept).
    pub(super) is_own_ballot: bool,
    /// The response, if the change turns out to have taken effect.
    pub(super) answer: Answer,
}

impl UnresolvedChange {
    pub(super) fn new(ballot: Ballot, basis: Basis, answer: Answer) -> Self {
        Self { ballot, is_own_ballot: basis != Basis::Cache, answer }
    }
}

/// The purpose of an accept round.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// The command's own change.
    Change { answer: Answer },
    /// The command changes nothing. A rejection, a read or a retried request first commits the state that its response is based on.
    Confirm { answer: Answer },
    /// Resolves a lost change by committing a state that includes it.
    Adopt { lost: UnresolvedChange },
    /// Resolves a lost change by committing an older state at a higher ballot, so that the change can never be chosen.
    Abort { lost: UnresolvedChange },
}

/// The source of the state from which a proposal was computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Basis {
    /// Nothing: a blind write.
    Nothing,
    /// The fast path's cache.
    Cache,
    /// The promises of a quorum.
    Promises,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// Not started, or backing off before this step.
    Paused(Next),
    Read,
    /// The command fails on the cached state: a read checks whether that state is still current.
    Revalidate {
        cached: Reservation,
    },
    /// The newest state goes to the nodes that lack it.
    WriteBack {
        answer: Answer,
    },
    Prepare {
        ballot: Ballot,
    },
    Accept {
        ballot: Ballot,
        purpose: Purpose,
        basis: Basis,
    },
    /// A prepare at a higher ballot, to learn the outcome of a lost change.
    Learn {
        lost: UnresolvedChange,
        ballot: Ballot,
    },
    Ended,
}

/// The step that follows a backoff.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Next {
    Begin,
    Prepare,
    Learn(UnresolvedChange),
}

/// The measurements of a [paced](Operation::paced) operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pacing {
    /// The usual time of a round of writes.
    pub(super) write_ms: u64,
    /// The start of the current round, until its first reply.
    pub(super) round_began_unix_ms: Option<u64>,
}

/// One operation on one register. See the [module](super).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    pub(super) key: Key,
    pub(super) command: Command,
    pub(super) retry: Retry,
    /// The earliest time at which another attempt may have been made. This attempt proceeds only if the lineage reaches back that far.
    pub(super) other_attempts_from: Option<HlcTime>,
    /// Time of the first ballot used.
    pub(super) first_ballot: Option<HlcTime>,
    pub(super) consistency: Consistency,
    pub(super) members: Members,
    pub(super) read_repair: bool,
    /// Commit the newest state at a new ballot even if all nodes agree on it.
    pub(super) settle: bool,
    /// Read the state before changing it, even for a blind command.
    pub(super) needs_prepare: bool,
    /// See [`Self::concurrent`].
    pub(super) concurrent: bool,
    /// See [`Self::paced`].
    pub(super) pacing: Option<Pacing>,
    pub(super) phase: Phase,
    pub(super) round: Round,
    /// The highest ballot seen in a rejection.
    pub(super) seen: Ballot,
    /// The floors (bounds on dropped records' ballots) that may have hidden a newer state from an earlier round.
    pub(super) unresolved: UnresolvedFloors,
    /// A home has failed to respond, so each further round also goes to the spares.
    pub(super) spares_at_once: bool,
    pub(super) tries: u32,
    /// What its request's earlier waits have left of the usual deadline.
    pub(super) time_left_ms: Option<u64>,
    /// The deadline, by the coordinator's clock.
    pub(super) deadline_unix_ms: u64,
    pub(super) chosen: ChosenState,
}

/// The state that the response is based on. A quorum held it at some moment during the operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ChosenState {
    /// None, or it is not known.
    Nothing,
    /// The state of the last accept round.
    Accepted,
    /// This state, which was read.
    Found(State),
}

/// Whether the state is small enough to be compared with many waiting changes.
fn is_quick_to_compare(state: &State) -> bool {
    let length = state.value.as_ref().map_or(0, |value| value.len());
    length <= EARLY_REJECTION_MAX_BYTES
}

pub(super) struct Context<'a> {
    pub(super) coordinator: &'a mut Coordinator,
    pub(super) now_unix_ms: u64,
    pub(super) actions: Vec<Action>,
}

impl Operation {
    /// A new operation on `key`. `retry` identifies the request across all its attempts.
    #[must_use]
    pub fn new(
        key: Key,
        command: Command,
        retry: Retry,
        consistency: Consistency,
        members: Members,
        read_repair: bool,
    ) -> Self {
        let may_be_one = match command {
            Command::Get => true,
            // With a single ack, a retry cannot determine whether the change was made. So a put that must take effect only once uses a
            // quorum.
            Command::Put { fence: None, .. } => !retry.has_client_id(),
            _ => false,
        };
        let nodes = members.lists.voters();
        let suspected = members.suspected_home().is_some();
        Self {
            key,
            command,
            retry,
            other_attempts_from: retry.not_before(),
            first_ballot: None,
            consistency: if may_be_one { consistency } else { Consistency::Quorum },
            members,
            read_repair,
            settle: false,
            needs_prepare: false,
            concurrent: false,
            pacing: None,
            phase: Phase::Paused(Next::Begin),
            round: Round::new(FIRE_AND_FORGET, Request::Read, nodes),
            seen: Ballot::ZERO,
            unresolved: UnresolvedFloors::new(),
            spares_at_once: suspected,
            tries: 0,
            time_left_ms: None,
            deadline_unix_ms: u64::MAX,
            chosen: ChosenState::Nothing,
        }
    }

    /// The identity change: commits the newest state again at a new ballot, which supersedes older promises and partial writes. Responds
    /// like a get.
    #[must_use]
    pub fn settle(key: Key, request: RequestId, members: Members) -> Self {
        let retry = Retry::Never(request);
        Self {
            settle: true,
            needs_prepare: true,
            ..Self::new(key, Command::Get, retry, Consistency::Quorum, members, true)
        }
    }

    /// Marks the operation as concurrent with others on the same key and coordinator. Their ballots may overtake any reservation, so it
    /// neither reads nor fills the fast path's cache.
    #[must_use]
    pub fn concurrent(self) -> Self {
        Self { concurrent: true, ..self }
    }

    /// Gives an operation that has not started `left_ms` instead of the usual deadline, such as after a wait in a queue.
    pub const fn set_time_left(&mut self, left_ms: u64) {
        self.time_left_ms = Some(left_ms);
    }

    pub(super) fn request(&self) -> RequestId {
        self.retry.request()
    }

    /// The rejection that another change of the same key gets on the state that this operation's response is based on. None if the change
    /// is not rejected, if the state is not known, or if the value is too large to be compared with many waiting changes.
    ///
    /// A quorum held that state at some moment during this operation. So the rejection is valid only for a change that was requested before
    /// this operation started, and is still waiting.
    #[must_use]
    pub(crate) fn rejection_for(&self, change: &Command, request: RequestId) -> Option<Answer> {
        let state = match &self.chosen {
            ChosenState::Found(state) => Some(state),
            _ => self.wrote(),
        };
        command::timeless_rejection(change, state.filter(|state| is_quick_to_compare(state))?, request)
    }

    /// The state that the last round wrote to a quorum, if it is small enough for [`Self::rejection_for`].
    #[must_use]
    pub(crate) fn wrote(&self) -> Option<&State> {
        match (&self.chosen, &self.round.request) {
            (ChosenState::Accepted, Request::Accept { state, .. }) => {
                Some(state).filter(|state| is_quick_to_compare(state))
            }
            _ => None,
        }
    }

    /// The operation's key.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// Handles one event and returns the actions to take. No actions follow [`Action::Done`].
    pub fn handle(&mut self, coordinator: &mut Coordinator, now_unix_ms: u64, event: Event) -> Vec<Action> {
        let mut cx = Context { coordinator, now_unix_ms, actions: Vec::new() };
        if matches!(self.phase, Phase::Ended) {
            return cx.actions;
        }
        // A suspended process may resume here after the deadline, when it must not send anything more.
        if now_unix_ms > self.deadline_unix_ms {
            self.give_up(&mut cx, "the deadline has passed");
            return cx.actions;
        }
        match event {
            Event::Start => {
                let deadline_ms = self.deadline_ms(cx.coordinator.limits.deadline_ms);
                self.deadline_unix_ms = now_unix_ms.saturating_add(deadline_ms);
                cx.wake(Timer::Deadline.number(0), deadline_ms);
                self.begin(&mut cx, Next::Begin);
            }
            Event::Reply { round, rank, reply } if self.is_current_round(round) => {
                match self.round.record_reply(rank, reply) {
                    Ok(()) => {
                        self.set_deferred_spare_timer(&mut cx);
                        self.advance(&mut cx);
                    }
                    Err(ballot) => self.end(&mut cx, Outcome::Corrupt { ballot }),
                }
            }
            Event::Failed { round, rank, delivered, reason } if self.is_current_round(round) => {
                self.round.fail(rank, delivered, reason);
                self.advance(&mut cx);
            }
            Event::Wake { timer } => self.wake(&mut cx, timer),
            // This belongs to a round that was abandoned. A promise or an ack for an earlier ballot says nothing about the current one.
            Event::Reply { .. } | Event::Failed { .. } => {}
        }
        cx.actions
    }

    pub(super) fn advance(&mut self, cx: &mut Context<'_>) {
        // Retrying until the deadline would not help, and a scan or a batch may meet thousands of such keys.
        let readable = (0..self.members.lists.voters()).filter(|rank| !self.round.abstaining.contains(rank));
        if !self.round.abstaining.is_empty() && !self.is_enough(self.consistency, readable) {
            return self.give_up(cx, "too many copies of the key are damaged, so it needs a rescue (see GET /damage)");
        }
        // A home has failed, so there is no need to wait for the timer.
        if self.round.home_failed(self.members.lists.homes()) {
            self.spares_at_once = true;
            self.send_to_spares(cx);
        }
        match &self.phase {
            Phase::Read => self.on_read_reply(cx),
            Phase::Revalidate { .. } => self.on_revalidation_reply(cx),
            Phase::WriteBack { .. } => self.on_write_back_reply(cx),
            Phase::Prepare { ballot } => {
                let ballot = *ballot;
                self.on_prepare_reply(cx, ballot);
            }
            Phase::Accept { .. } => self.on_accept_reply(cx),
            Phase::Learn { lost, ballot } => {
                let (lost, ballot) = (lost.clone(), *ballot);
                self.on_learn_reply(cx, &lost, ballot);
            }
            Phase::Paused(_) | Phase::Ended => {}
        }
    }

    /// Evaluates the round's replies. `None` if there are too few, or if they show corruption, which ends the operation.
    pub(super) fn evidence(&mut self, cx: &mut Context<'_>, consistency: Consistency) -> Option<Evidence> {
        if !self.is_enough(consistency, self.round.reported()) {
            return None;
        }
        match Evidence::evaluate(self.round.held(), self.members.lists.homes()) {
            Ok(evidence) => Some(evidence),
            Err(ballot) => {
                self.end(cx, Outcome::Corrupt { ballot });
                None
            }
        }
    }

    fn is_current_round(&self, round: u32) -> bool {
        round == self.round.number && !matches!(self.phase, Phase::Paused(_))
    }

    fn wake(&mut self, cx: &mut Context<'_>, timer: u32) {
        match Timer::of(timer) {
            (Timer::Deadline, _) => self.give_up(cx, "the deadline has passed"),
            (_, round) if round != self.round.number => {}
            (Timer::Backoff, _) => {
                if let Phase::Paused(next) = &self.phase {
                    let next = next.clone();
                    self.begin(cx, next);
                }
            }
            (Timer::Spare, _) if !matches!(self.phase, Phase::Paused(_)) => {
                if self.round.waiting() > 0 {
                    // A node that is slow now will probably be slow in the next round too.
                    self.round.late = true;
                    self.spares_at_once = true;
                    // After a rejection, the operation needs a higher ballot anyway. An accept that a spare stored now would only leave the
                    // outcome in doubt.
                    if self.round.rejections() == 0 {
                        self.send_to_spares(cx);
                    }
                    self.advance(cx);
                }
            }
            (Timer::Phase, _) if !matches!(self.phase, Phase::Paused(_)) && self.may_time_out() => {
                self.round.time_out();
                self.spares_at_once = true;
                self.advance(cx);
            }
            (Timer::Spare | Timer::Phase, _) => {}
        }
    }
}

impl Context<'_> {
    pub(super) fn wake(&mut self, timer: u32, after_ms: u64) {
        self.actions.push(Action::Wake { timer, after_ms });
    }
}
