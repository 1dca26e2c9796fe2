//! Failure detection: a node is suspected after failures or silence, and trusted again on its first good response of the same
//! kind. [`register::timing`] has the rules.
//!
//! A slow node looks like a dead one, so a suspicion may be wrong. That costs time but never correctness, which rests on quorums.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use register::rollback::KnownCommits;
use register::timing::{Access, NodeTiming};
use register::{Ballot, HlcTime, Standing};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::link::Link;
use super::send_queue::lock;
use crate::clocks::millis;

/// After a failed connection attempt, messages fail at once for this long instead of each trying to connect.
pub(super) const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// The status that a node includes in each successful response.
#[derive(Debug, Clone, Copy)]
pub(super) struct SelfReport {
    pub(super) clock: HlcTime,
    /// From the request to the response. The node read its clock at some time in between.
    pub(super) round_trip: Duration,
    pub(super) incarnation: u64,
    pub(super) commit: u64,
    pub(super) floor: Ballot,
    pub(super) standing: Standing,
}

/// The effect of a response on a node's known state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct HealthChange {
    /// The node was suspected until now.
    pub(super) recovered: bool,
    /// It had another incarnation or standing.
    pub(super) changed: bool,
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

/// Health of one node. Starts suspected: nothing is known of it yet.
#[derive(Debug)]
pub(super) struct Health {
    pub(super) link: Link,
    skewed: AtomicBool,
    /// Whether the last report says so. Each operation asks for the standing several times, so the usual one is outside the lock.
    votes: AtomicBool,
    /// Notified when the node becomes suspected or skewed.
    degraded: Notify,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last_response: Option<Instant>,
    last_read: Option<Instant>,
    last_report: Option<SelfReport>,
    learnt: bool,
    clock_ahead_ms: Option<i64>,
    clock_refusals: u64,
    error: Option<String>,
    /// The end of the pause after a failed connection attempt, and its error.
    down_until: Option<(Instant, String)>,
    /// When the newest request was sent whose connection then broke or stayed silent.
    lost_request_at: Option<Instant>,
    commits: KnownCommits,
}

impl Health {
    pub(super) fn new() -> Self {
        Self {
            link: Link::new(),
            skewed: AtomicBool::new(false),
            votes: AtomicBool::new(false),
            degraded: Notify::new(),
            state: Mutex::default(),
        }
    }

    pub(super) fn is_suspected(&self) -> bool {
        self.link.is_suspected()
    }

    pub(super) fn standing(&self) -> Option<Standing> {
        if self.votes.load(Ordering::Relaxed) {
            return Some(Standing::Voting);
        }
        lock(&self.state).last_report.map(|report| report.standing)
    }

    pub(super) fn is_skewed(&self) -> bool {
        self.skewed.load(Ordering::Relaxed)
    }

    pub(super) fn is_clock_known(&self) -> bool {
        lock(&self.state).learnt
    }

    /// True until the first envelope has succeeded or failed.
    pub(super) fn is_untried(&self) -> bool {
        let state = lock(&self.state);
        state.last_response.is_none() && state.error.is_none()
    }

    /// Records a successful response to an envelope.
    pub(super) fn record_response(&self, access: Access, report: SelfReport, now_unix_ms: u64) -> HealthChange {
        let mut state = lock(&self.state);
        state.last_response = Some(Instant::now());
        if access == Access::Read {
            state.last_read = state.last_response;
        }
        state.down_until = None;
        self.skewed.store(false, Ordering::Relaxed);
        HealthChange {
            changed: self.store_report(&mut state, report, now_unix_ms),
            recovered: self.recover(&mut state, |timing| timing.responded(access)),
        }
    }

    fn store_report(&self, state: &mut State, report: SelfReport, now_unix_ms: u64) -> bool {
        self.votes.store(report.standing == Standing::Voting, Ordering::Relaxed);
        state.store_report(report, now_unix_ms)
    }

    /// See [`NodeTiming::writer_responded`].
    pub(super) fn writer_responded(&self) -> HealthChange {
        HealthChange {
            recovered: self.recover(&mut lock(&self.state), NodeTiming::writer_responded),
            changed: false,
        }
    }

    /// Returns true if `record` ends a suspicion.
    fn recover(&self, state: &mut State, record: impl FnOnce(&mut NodeTiming)) -> bool {
        let (was_suspected, is_suspected) = self.link.detect(record);
        if !is_suspected {
            state.error = None;
        }
        was_suspected && !is_suspected
    }

    /// Records a good response to a call other than an envelope. It does not clear a suspicion, because envelopes may still fail.
    pub(super) fn reported(&self, report: SelfReport, now_unix_ms: u64) -> HealthChange {
        let mut state = lock(&self.state);
        self.skewed.store(false, Ordering::Relaxed);
        HealthChange {
            recovered: false,
            changed: self.store_report(&mut state, report, now_unix_ms),
        }
    }

    /// Records a rejection for clock skew, and how far the node's clock is ahead.
    pub(super) fn skewed(&self, ahead_ms: i64) {
        let mut state = lock(&self.state);
        state.clock_refusals += 1;
        self.skewed.store(true, Ordering::Relaxed);
        self.degraded.notify_one();
        state.clock_ahead_ms = Some(ahead_ms);
    }

    /// Records a failure. Returns true if the node was not suspected before.
    pub(super) fn suspect(&self, reason: &str) -> bool {
        self.suspect_by(reason, NodeTiming::failed)
    }

    /// Like [`Self::suspect`], for the failure or timeout that `record` records.
    pub(super) fn suspect_by(&self, reason: &str, record: impl FnOnce(&mut NodeTiming)) -> bool {
        let mut state = lock(&self.state);
        state.error = Some(reason.to_owned());
        let (was_suspected, _) = self.link.detect(record);
        self.degraded.notify_one();
        !was_suspected
    }

    /// No connection could be made: do not try again for a moment.
    pub(super) fn pause_connecting(&self, reason: String) {
        lock(&self.state).down_until = Some((Instant::now() + RECONNECT_PAUSE, reason));
    }

    /// Records that the connection of a request broke or stayed silent.
    pub(super) fn record_lost_request(&self, sent_at: Instant) {
        let mut state = lock(&self.state);
        state.lost_request_at = state.lost_request_at.max(Some(sent_at));
    }

    /// Whether a request that was sent after this time was lost.
    pub(super) fn has_lost_request_since(&self, at: Instant) -> bool {
        lock(&self.state).lost_request_at > Some(at)
    }

    /// Why no connection should be tried right now.
    pub(super) fn why_down(&self) -> Option<String> {
        let state = lock(&self.state);
        let (until, reason) = state.down_until.as_ref()?;
        (Instant::now() < *until).then(|| reason.clone())
    }

    /// Whether the node is suspected or skewed, or has served no read for `silence`. Only reads show the time of the link alone.
    pub(super) fn needs_probe(&self, silence: Duration) -> bool {
        self.trusted_until(silence).is_none()
    }

    /// Whether it has served a read or a probe so recently.
    pub(super) fn has_read_within(&self, span: Duration) -> bool {
        lock(&self.state).last_read.is_some_and(|at| at.elapsed() < span)
    }

    /// Waits until [`Self::needs_probe`]. Only one task may wait.
    pub(super) async fn until_probe_needed(&self, silence: Duration) {
        while let Some(until) = self.trusted_until(silence) {
            let _ = timeout_at(until, self.degraded.notified()).await;
        }
    }

    fn trusted_until(&self, silence: Duration) -> Option<Instant> {
        let until = lock(&self.state).last_read? + silence;
        (!self.is_suspected() && !self.is_skewed() && Instant::now() < until).then_some(until)
    }

    /// The highest commit shown under this incarnation while it voted.
    pub(super) fn commit_shown(&self, incarnation: u64) -> Option<u64> {
        self.commits().highest(incarnation)
    }

    pub(super) fn commits(&self) -> KnownCommits {
        lock(&self.state).commits
    }

    pub(super) fn update_commits(&self, update: impl FnOnce(&mut KnownCommits)) {
        update(&mut lock(&self.state).commits);
    }

    pub(super) fn status(&self) -> NodeStatus {
        let suspected = self.is_suspected();
        let state = lock(&self.state);
        let report = state.last_report;
        let hung = self
            .link
            .timing()
            .is_disk_hung()
            .then(|| "it serves reads, but a write is overdue".to_owned());
        NodeStatus {
            suspected,
            learnt: state.learnt,
            last_answer_ms_ago: state.last_response.map(|at| millis(at.elapsed())),
            error: hung
                .or_else(|| state.error.clone())
                .or_else(|| check_voting(report?.standing).err().map(|error| error.to_string())),
            clock_ahead_ms: state.clock_ahead_ms,
            clock_refusals: state.clock_refusals,
            is_skewed: self.is_skewed(),
            standing: report.map(|report| report.standing),
            incarnation: report.map(|report| report.incarnation),
            commit: report.map(|report| report.commit),
            floor: report.map(|report| report.floor),
        }
    }
}

impl State {
    /// Stores a node's report. Returns true if its incarnation or standing has changed.
    fn store_report(&mut self, report: SelfReport, now_unix_ms: u64) -> bool {
        let before = self.last_report.replace(report);
        self.learnt |= report.standing == Standing::Voting;
        let clock_ms = report.clock.unix_ms().cast_signed();
        let ahead_ms = clock_ms.wrapping_sub(now_unix_ms.cast_signed());
        // A slow response makes a correct clock look behind, by up to the round trip.
        let round_trip_ms = i64::try_from(report.round_trip.as_millis()).unwrap_or(i64::MAX);
        self.clock_ahead_ms = Some(ahead_ms - ahead_ms.clamp(-round_trip_ms, 0));
        if report.standing == Standing::Voting && self.commits.rolled_back().is_none() {
            self.commits.record(report.incarnation, report.commit);
        }
        before.is_none_or(|before| (before.incarnation, before.standing) != (report.incarnation, report.standing))
    }
}

/// The reason why a node does not vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotVoting {
    #[error("the cluster is being set up: this node is new and not admitted yet")]
    Blank,
    #[error("the cluster is being set up: this node has restarted and is being verified")]
    Returned,
    #[error("its disk was lost, and it is being filled from the others")]
    Filling,
}

/// Fails unless a node of this standing votes.
pub(crate) fn check_voting(standing: Standing) -> Result<(), NotVoting> {
    match standing {
        Standing::Voting => Ok(()),
        Standing::Blank => Err(NotVoting::Blank),
        Standing::Returned => Err(NotVoting::Returned),
        Standing::Filling { .. } => Err(NotVoting::Filling),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(incarnation: u64, commit: u64, standing: Standing) -> SelfReport {
        SelfReport {
            clock: HlcTime::from_unix_ms(1_000),
            round_trip: Duration::from_millis(800),
            incarnation,
            commit,
            floor: Ballot::ZERO,
            standing,
        }
    }

    #[test]
    fn a_node_s_clock_is_known_once_it_votes_and_changes_are_reported() {
        let health = Health::new();
        let updates = health.record_response(Access::Read, report(1, 0, Standing::Blank), 1_000);
        assert!(updates.recovered && updates.changed && !health.is_clock_known());
        assert!(health.status().error.unwrap().contains("being set up"));
        let again = health.record_response(Access::Read, report(1, 0, Standing::Blank), 1_000);
        assert!(!again.recovered && !again.changed);
        assert!(health.reported(report(1, 1, Standing::Voting), 900).changed);
        assert!(health.is_clock_known());
        assert_eq!(
            (health.status().error, health.status().clock_ahead_ms),
            (None, Some(100))
        );
        assert!(health.reported(report(2, 1, Standing::Voting), 1_000).changed);
    }

    #[tokio::test(start_paused = true)]
    async fn silence_suspicion_and_skew_each_wake_the_probe() {
        let events: [fn(&Health); 3] = [
            |_| (),
            |health| assert!(health.suspect("down")),
            |health| health.skewed(900),
        ];
        for (event, after_sec) in events.into_iter().zip([5, 1, 1]) {
            let (health, began) = (Health::new(), Instant::now());
            health.record_response(Access::Read, report(1, 0, Standing::Voting), 0);
            tokio::join!(health.until_probe_needed(Duration::from_secs(5)), async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                event(&health);
            });
            assert_eq!(began.elapsed().as_secs(), after_sec);
        }
    }

    #[test]
    fn a_slow_response_is_not_a_wrong_clock() {
        let health = Health::new();
        for (now_ms, ahead_ms) in [(1_700, 0), (3_000, -1_200), (600, 400)] {
            health.record_response(Access::Read, report(1, 0, Standing::Voting), now_ms);
            assert_eq!(health.status().clock_ahead_ms, Some(ahead_ms));
        }
    }

    #[test]
    fn the_highest_commit_of_each_incarnation_is_remembered() {
        let health = Health::new();
        for (incarnation, commit) in [(1, 10), (1, 7), (2, 3)] {
            health.record_response(Access::Read, report(incarnation, commit, Standing::Voting), 0);
        }
        health.record_response(Access::Read, report(2, 99, Standing::Returned), 0);
        assert_eq!((health.commit_shown(1), health.commit_shown(2)), (Some(10), Some(3)));
        for incarnation in 3..30 {
            health.record_response(Access::Read, report(incarnation, 1, Standing::Voting), 0);
        }
        assert_eq!((health.commit_shown(1), health.commit_shown(29)), (None, Some(1)));
    }

    #[test]
    fn a_rejection_for_skew_shows_in_the_status() {
        let health = Health::new();
        health.skewed(-3_600_000);
        let status = health.status();
        assert_eq!((status.clock_ahead_ms, status.clock_refusals), (Some(-3_600_000), 1));
        assert!(status.is_skewed);
    }
}
