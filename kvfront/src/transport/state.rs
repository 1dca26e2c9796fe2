//! All that this kvfront knows of one node, as a state machine: [`KnownState::apply`] takes an [`Event`], and [`KnownState::view`] gives the
//! snapshot that callers decide by. Neither reads a clock, locks or logs; `endpoint` does that for them.

#[cfg(test)]
mod tests;

use std::time::Duration;

use kv_api::{Capacity, DiskState, MemoryStatus, NodeDamage};
use register::damage::DamageStatus;
use register::reconfiguration::AdoptionError;
use register::rollback::KnownCommits;
use register::rollback::old_files::Files;
use register::timing::Access;
use register::{Ballot, Epoch, HlcTime, Standing};
use tokio::time::Instant;

use super::contact_log::ContactLog;
use super::identity::state::{Confirmed, IdentityState};
use super::link::Link;
use super::ring_results::RingReport;
use super::view::{Contact, Lifecycle, NodeView, SpaceStatus};
use crate::clocks::{ClockFault, millis};

/// After a failed connection attempt, messages fail at once for this long instead of each trying to connect.
pub(super) const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// The status that a node includes in its responses to envelopes and membership requests.
#[derive(Debug, Clone, Copy)]
pub(super) struct SelfReport {
    /// The ring document of the request.
    pub(super) epoch: Epoch,
    pub(super) clock: HlcTime,
    /// This machine's time at the response.
    pub(super) received_unix_ms: u64,
    /// From the request to the response. The node read its clock at some time in between.
    pub(super) round_trip: Duration,
    pub(super) incarnation: u64,
    pub(super) commit: u64,
    pub(super) floor: Ballot,
    pub(super) standing: Standing,
}

/// Something that this kvfront has learnt about a node.
#[derive(Debug)]
pub(super) enum Event<'a> {
    /// The discovery worker has decided who is at the URL.
    Identified(IdentityState),
    /// See [`Confirmed`].
    NameConfirmed(Option<Confirmed>),
    /// Its response to a ring call.
    RingReported(RingReport),
    /// It has accepted a ring document, or has rejected it for this reason.
    DocumentPushed(Option<AdoptionError>),

    /// It has served an envelope.
    Responded(Access, SelfReport),
    /// Its writer has served a membership request. Envelopes may still fail, so this ends a silence only while the node's files are old.
    WriterResponded {
        report: SelfReport,
        generation: u64,
        /// No envelope with writes waits for its response.
        is_idle: bool,
    },
    /// A request has failed, for this reason.
    Failed(&'a str),
    /// A response takes far longer than usual. It may still arrive.
    Overdue(Access, &'a str),
    /// A response is no longer waited for.
    TimedOut(Access, &'a str),
    ConnectFailed(String),
    /// The connection of a request that was sent at this time broke or stayed silent.
    RequestLost(Instant),
    /// A message was rejected, by it or by us, because its clock is ahead by so many milliseconds (negative: behind).
    Skewed(i64),
    /// Its clocks were compared with ours.
    ClockRead(Option<ClockFault>),

    /// A response has described its files. They are compared with the commits that were known when the request was sent.
    FilesReported(&'a KnownCommits, Files),
    /// The same for a response that has only an incarnation and a commit number.
    CommitReported(&'a KnownCommits, u64, u64),
    /// It has gone back, but no other node has its keys. So its old files count from now on.
    OnlyCopiesRolledBack,
    /// It was found voting with old files, and has been stopped.
    RollbackReported,
    /// The membership worker has made a plan.
    Planned {
        is_postponed: bool,
        /// The incarnation whose replies [count](register::voting::counted_refill) while it is filling.
        counted: Option<u64>,
    },

    CapacityReported(Capacity),
    DamageReported(&'a DamageStatus),
    /// So many of its damaged keys have no quorum.
    Unrestorable(u64),
    /// Whether a poll for its expired keys has succeeded.
    ExpiryPolled(bool),
}

/// See the [module](self). A new node is silent, because nothing is known of it yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct KnownState {
    pub(super) identity: IdentityState,
    pub(super) confirmed: Option<Confirmed>,
    pub(super) ring_report: Option<RingReport>,
    /// Its rejection of the last document sent to it.
    rejection: Option<AdoptionError>,

    /// Its response times, and the failure detector that builds on them.
    pub(crate) link: Link,
    pub(super) last_response: Option<Instant>,
    pub(super) last_read: Option<Instant>,
    pub(super) contact_log: ContactLog,
    /// Why it is suspected.
    pub(super) failure: Option<String>,
    /// The end of the pause after a failed connection attempt, and its error.
    pub(super) down_until: Option<(Instant, String)>,
    /// When the newest lost request was sent.
    pub(super) lost_request_at: Option<Instant>,

    /// It has voted, so its clock has been learnt.
    pub(crate) is_clock_known: bool,
    is_skewed: bool,
    clock_ahead_ms: Option<i64>,
    clock_refusals: u64,
    pub(crate) clock_fault: Option<ClockFault>,

    pub(super) last_report: Option<SelfReport>,
    pub(super) commits: KnownCommits,
    /// The generation and incarnation with which it was last seen voting.
    voted_as: Option<(u64, u64)>,
    is_postponed: bool,
    pub(super) counted_refill: Option<u64>,
    pub(crate) rollback_reported_at: Option<Instant>,

    /// Empty if its last request failed.
    pub(crate) capacity: Capacity,
    pub(super) damage: NodeDamage,
    /// Its last poll for expired keys has failed.
    pub(crate) lacks_expiry: bool,
}

impl KnownState {
    /// Returns whether the workers must look at the node again: it has another incarnation, standing or identity, or other files.
    pub(super) fn apply(&mut self, event: Event<'_>, now: Instant) -> bool {
        let rolled_back = self.commits.rolled_back();
        match event {
            Event::Identified(identity) => {
                let is_granted = identity != self.identity && matches!(identity, IdentityState::Granted(_));
                match (&self.identity, &identity) {
                    // Requests name the identity, so an earlier grant stays valid.
                    (IdentityState::Granted(_), IdentityState::Unreached(_)) => return false,
                    (_, IdentityState::Denied(reason)) => drop(self.apply(Event::Failed(reason), now)),
                    _ => {}
                }
                self.identity = identity;
                return is_granted;
            }
            Event::NameConfirmed(confirmed) => self.confirmed = confirmed,
            Event::RingReported(report) => {
                // A response to a later request may have overtaken it.
                if self.ring_report.as_ref().is_none_or(|last| last.asked_at <= report.asked_at) {
                    self.ring_report = Some(report);
                }
            }
            Event::DocumentPushed(rejection) => self.rejection = rejection,

            Event::Responded(access, report) => {
                (self.last_response, self.down_until) = (Some(now), None);
                if access == Access::Read {
                    self.last_read = Some(now);
                }
                self.link.timing.responded(access);
                return self.store_report(report);
            }
            Event::WriterResponded { report, generation, is_idle } => {
                if report.standing == Standing::Voting
                    && let Some((before, replaced)) = self.voted_as.replace((generation, report.incarnation))
                    && before < generation
                {
                    // Once a refilled disk votes, the one that it has replaced is behind, whatever its commit number.
                    self.commits.record(replaced, u64::MAX);
                }
                // It gets no probe while its files are old.
                if self.commits.rolled_back().is_some() {
                    self.last_response = Some(now);
                    self.link.timing.responded(Access::Read);
                }
                if is_idle {
                    self.link.timing.writer_responded();
                }
                return self.store_report(report);
            }
            Event::Failed(reason) | Event::Overdue(_, reason) | Event::TimedOut(_, reason) => {
                self.failure = Some(reason.to_owned());
                match event {
                    Event::Overdue(access, _) => self.link.timing.overdue(access),
                    Event::TimedOut(access, _) => self.link.timing.timed_out(access),
                    _ => self.link.timing.failed(),
                }
            }
            Event::ConnectFailed(reason) => self.down_until = Some((now + RECONNECT_PAUSE, reason)),
            Event::RequestLost(sent_at) => self.lost_request_at = self.lost_request_at.max(Some(sent_at)),
            Event::Skewed(ahead_ms) => {
                (self.is_skewed, self.clock_ahead_ms) = (true, Some(ahead_ms));
                self.clock_refusals += 1;
            }
            Event::ClockRead(fault) => self.clock_fault = fault,

            Event::FilesReported(at_send, files) => {
                files.compare(&mut self.commits, at_send);
                return self.commits.rolled_back() != rolled_back;
            }
            Event::CommitReported(at_send, incarnation, commit) => {
                self.commits.compare(at_send, incarnation, commit);
                return self.commits.rolled_back() != rolled_back;
            }
            Event::OnlyCopiesRolledBack => self.commits = KnownCommits::default(),
            Event::RollbackReported => self.rollback_reported_at = Some(now),
            // An incarnation that counted once keeps counting.
            Event::Planned { is_postponed, counted } => {
                (self.is_postponed, self.counted_refill) = (is_postponed, counted.or(self.counted_refill));
            }

            Event::CapacityReported(capacity) => self.capacity = capacity,
            Event::DamageReported(status) => {
                self.damage = NodeDamage {
                    keys: status.keys,
                    found: status.found,
                    salvaged: status.salvaged,
                    kept_folders: status.kept_folders.clone(),
                    unrestorable: self.damage.unrestorable.min(status.keys),
                };
            }
            Event::Unrestorable(keys) => self.damage.unrestorable = keys.min(self.damage.keys),
            Event::ExpiryPolled(is_ok) => self.lacks_expiry = !is_ok,
        }
        false
    }

    /// Returns whether its incarnation or standing has changed.
    fn store_report(&mut self, report: SelfReport) -> bool {
        if !self.link.timing.is_suspected() {
            self.failure = None;
        }
        let clock_ms = report.clock.unix_ms().cast_signed();
        let ahead_ms = clock_ms.wrapping_sub(report.received_unix_ms.cast_signed());
        // A slow response makes a correct clock look behind, by up to the round trip.
        let round_trip_ms = i64::try_from(report.round_trip.as_millis()).unwrap_or(i64::MAX);
        (self.is_skewed, self.clock_ahead_ms) = (false, Some(ahead_ms - ahead_ms.clamp(-round_trip_ms, 0)));
        if report.standing == Standing::Voting {
            self.is_clock_known = true;
            if self.commits.rolled_back().is_none() {
                self.commits.record(report.incarnation, report.commit);
            }
        }
        let before = self.last_report.replace(report);
        before.is_none_or(|before| (before.incarnation, before.standing) != (report.incarnation, report.standing))
    }

    pub(crate) fn view(&self) -> NodeView {
        let lifecycle = match self.standing() {
            None => Lifecycle::Unknown,
            Some(Standing::Blank | Standing::Returned) if self.is_postponed => Lifecycle::Postponed,
            Some(Standing::Blank) => Lifecycle::Blank,
            Some(Standing::Returned) => Lifecycle::Returned,
            Some(_) if self.commits.rolled_back().is_some() => Lifecycle::RolledBack,
            Some(Standing::Filling { .. }) => Lifecycle::Filling,
            Some(Standing::Voting) => Lifecycle::Voting,
        };
        let contact = match &self.link.timing {
            _ if self.rejection.is_some() || matches!(self.identity, IdentityState::Denied(_)) => Contact::Excluded,
            timing if timing.is_disk_hung() => Contact::DiskHung,
            timing if timing.is_suspected() => Contact::Silent,
            _ => Contact::Responding,
        };
        let room = match self.capacity {
            Capacity { disk: Some(disk), .. } if disk.state == DiskState::Full => SpaceStatus::DiskFull,
            Capacity { memory, .. } if memory.is_some_and(MemoryStatus::is_full) => SpaceStatus::MemoryFull,
            _ => SpaceStatus::Enough,
        };
        NodeView { lifecycle, contact, room, is_skewed: self.is_skewed }
    }

    pub(crate) fn standing(&self) -> Option<Standing> {
        self.last_report.map(|report| report.standing)
    }

    /// Whether requests to it name its identity.
    pub(crate) fn is_identified(&self) -> bool {
        matches!(self.identity, IdentityState::Granted(_))
    }

    /// Describes its rejection of the last document sent to it, if any.
    pub(super) fn rejection(&self) -> Option<String> {
        Some(format!("the node rejects the ring document: {}", self.rejection.as_ref()?))
    }

    /// The damage that it last reported, if any.
    pub(crate) fn damage(&self) -> Option<NodeDamage> {
        Some(self.damage.clone()).filter(|damage| *damage != NodeDamage::default())
    }

    /// Why it is suspected, or does not vote.
    pub(super) fn error(&self) -> Option<String> {
        let hung =
            (self.view().contact == Contact::DiskHung).then(|| "it serves reads, but a write is overdue".to_owned());
        let not_voting = || Some(self.view().why_not_voting()?.to_string());
        hung.or_else(|| self.failure.clone()).or_else(not_voting)
    }

    /// `is_time_confirmed`: this machine's clock has been confirmed.
    pub(crate) fn status(&self, now: Instant, is_time_confirmed: bool) -> NodeStatus {
        let report = self.last_report;
        let mut status = NodeStatus {
            suspected: !self.view().responds(),
            learnt: self.is_clock_known,
            last_answer_ms_ago: self.last_response.map(|at| millis(now - at)),
            error: self.error(),
            clock_ahead_ms: self.clock_ahead_ms,
            clock_refusals: self.clock_refusals,
            is_skewed: self.is_skewed,
            standing: self.standing(),
            incarnation: report.map(|report| report.incarnation),
            commit: report.map(|report| report.commit),
            floor: report.map(|report| report.floor),
        };
        // Other messages do not show why a node's clock is ahead, nor that it differs from a time that they do not carry yet.
        match self.clock_fault {
            Some(fault @ ClockFault::SetBack(_)) => status.error = Some(fault.to_string()),
            Some(fault @ ClockFault::Differs { ahead_ms }) if !is_time_confirmed => {
                status.error = Some(fault.to_string());
                (status.is_skewed, status.clock_ahead_ms) = (true, Some(ahead_ms));
            }
            _ => {}
        }
        status
    }
}

/// A snapshot, for `/cluster`.
#[derive(Debug, Clone)]
pub struct NodeStatus {
    /// It has failed or timed out, so other nodes are tried first.
    pub suspected: bool,
    /// True once it has voted and its clock has been learnt, since this kvfront started.
    pub learnt: bool,
    /// How long ago it last gave a good response, in milliseconds.
    pub last_answer_ms_ago: Option<u64>,
    /// Why it is suspected, or does not vote.
    pub error: Option<String>,
    /// How far its clock was ahead of ours (negative: behind) at its last response, in milliseconds. Less what the round trip explains.
    pub clock_ahead_ms: Option<i64>,
    /// Messages rejected, by it or by us, because the clocks were too far apart.
    pub clock_refusals: u64,
    /// The last exchange with it failed because the clocks were too far apart.
    pub is_skewed: bool,
    /// Whether it votes.
    pub standing: Option<Standing>,
    /// Changes when its database is new.
    pub incarnation: Option<u64>,
    /// Its last known commit number.
    pub commit: Option<u64>,
    /// Its last known floor.
    pub floor: Option<Ballot>,
}
