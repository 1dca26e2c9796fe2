//! The health of etcd, for `/ready`, `/cluster`, metrics and error messages.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use etcd::Health;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use register::paxos::proposer::Outcome;
use service::metrics::Metrics;
use service::{Heartbeat, Shutdown};

use super::EtcdEngine;
use crate::clocks::ClockError;
use crate::cluster_report::{Cluster, EngineName, EtcdMember, Member, NodeState, Phase, Standing};
use crate::model::response::{CommandResponse, OpError};

const CHECK_EVERY: Duration = Duration::from_millis(250);
/// `/ready` turns to 503 when no read has succeeded for this long. An election takes less.
pub(super) const MAX_SILENCE: Duration = Duration::from_secs(3);
/// etcd reports its time in whole seconds, and the response may take another second.
const CLOCK_PRECISION_MS: u64 = 1_000;
const ALARMS: [&str; 2] = ["NOSPACE", "CORRUPT"];

type Labelled = Family<[(&'static str, String); 1], Gauge>;

pub(super) struct Gauges {
    db_bytes: Labelled,
    quota_bytes: Labelled,
    is_leader: Labelled,
    alarm: Labelled,
}

impl Gauges {
    pub(super) fn new(registry: &Metrics) -> Self {
        let gauge = |name, help| registry.register(name, help, Labelled::default());
        Self {
            db_bytes: gauge("etcd_db_bytes", "Size of a member's database"),
            quota_bytes: gauge("etcd_quota_bytes", "Size at which a member raises NOSPACE"),
            is_leader: gauge("etcd_leader", "1 for the leader"),
            alarm: gauge("etcd_alarm", "1 while etcd has raised this alarm"),
        }
    }
}

impl EtcdEngine {
    /// Monitors the members, and keeps `/ready` and the gauges up to date. Shutdown also ends the watchers.
    pub(super) async fn keep_checking(self: Arc<Self>, gauges: Gauges, beat: Heartbeat, stop: Shutdown) {
        let check = async {
            loop {
                // A successful read proves that there is a quorum, and that we may access the keys.
                let read = self.store.header().await;
                self.watchers.record_quorum(read.is_ok());
                if let Err(error) = read {
                    beat.failed(error);
                } else {
                    match self.check_clock() {
                        Ok(()) => beat.ok(),
                        Err(error) => beat.failed_as(error.code(), error.to_string()),
                    }
                }
                self.set_gauges(&gauges);
                tokio::time::sleep(CHECK_EVERY).await;
            }
        };
        tokio::select! {
            () = self.store.cluster.follow(&self.store.layout.collected) => {}
            () = check => {}
            () = stop.stopped() => self.stop.stop(),
        }
    }

    fn set_gauges(&self, gauges: &Gauges) {
        let members = self.store.cluster.health();
        for member in members.iter() {
            let node = [("node", name_of(member).to_owned())];
            self.metrics.suspected(name_of(member), !member.is_up());
            self.metrics.voting(name_of(member), member.is_up());
            // No database is empty: 0 means that the member has not reported its size.
            if member.status.db_size > 0 {
                gauges.db_bytes.get_or_create(&node).set(member.status.db_size);
            }
            gauges.is_leader.get_or_create(&node).set(member.is_leader().into());
            if let Some(quota) = member.quota_bytes {
                gauges.quota_bytes.get_or_create(&node).set(quota.cast_signed());
            }
        }
        let raised = alarms(&members);
        for alarm in ALARMS {
            let is_raised = raised.contains(alarm);
            if gauges.alarm.get_or_create(&[("alarm", alarm.to_owned())]).set(is_raised.into()) == 0 && is_raised {
                tracing::error!(alarm, "etcd has raised an alarm and rejects writes");
            }
        }
    }

    /// Fails if the local clock was set back or differs from most members. Its versions would block keys, and locks would expire early.
    pub(super) fn check_clock(&self) -> Result<(), ClockError> {
        if let Some(ahead_ms) = self.clocks.ahead_of_wall_ms() {
            return Err(ClockError::SetBack { ahead_ms });
        }
        let members = self.store.cluster.health();
        let bound_ms = self.clocks.max_skew_ms() + CLOCK_PRECISION_MS;
        let mut wrong =
            members.iter().filter_map(|member| self.clock_ahead_ms(member)).filter(|ms| ms.unsigned_abs() > bound_ms);
        match wrong.nth(members.iter().filter(|member| member.clock.is_some()).count() / 2) {
            Some(ms) => Err(ClockError::DiffersFromEtcd { off_ms: ms.unsigned_abs() }),
            None => Ok(()),
        }
    }

    fn clock_ahead_ms(&self, member: &Health) -> Option<i64> {
        let (time, read_at) = member.clock?;
        let its_ms = i64::try_from((time + read_at.elapsed()).duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()?;
        Some(its_ms - self.clocks.now_unix_ms().cast_signed())
    }

    /// The response of an operation, or its error.
    pub(crate) fn response_of(&self, outcome: Outcome) -> Result<CommandResponse, OpError> {
        match outcome {
            Outcome::Unavailable { reason, .. } => Err(self.unavailable(reason)),
            outcome => CommandResponse::from_outcome(outcome, |_| None),
        }
    }

    /// The error of a call that has changed nothing.
    pub(super) fn unavailable(&self, reason: String) -> OpError {
        let members = self.store.cluster.health();
        let silent: Vec<_> =
            members.iter().filter(|member| member.error.is_some()).map(|member| member.url.clone()).collect();
        let (answered, needed) = (self.members - silent.len(), self.majority());
        if answered >= needed {
            OpError::Refused(reason)
        } else {
            OpError::Unavailable { answered, needed, of: self.members, silent, reason }
        }
    }

    pub(crate) fn cluster_id(&self) -> Option<String> {
        Some(format!("etcd-{:x}", self.store.cluster.id()?))
    }

    pub(crate) fn report(&self) -> Cluster {
        let members = self.store.cluster.health();
        let has_contact = members.iter().any(|member| member.answered_at.is_some());
        Cluster {
            engine: EngineName::Etcd,
            status: if has_contact { Phase::Serving } else { Phase::Starting },
            backends: self.members,
            up: members.iter().filter(|member| member.is_up()).count(),
            rf: self.majority(),
            quorum: self.majority(),
            incarnation: format!("{:016x}", self.clocks.incarnation()),
            hints_waiting: 0,
            counters: self.metrics.totals(),
            nodes: members.iter().map(member_report).collect(),
            alarms: Some(alarms(&members).into_iter().map(str::to_owned).collect()),
            own: None,
        }
    }
}

fn member_report(member: &Health) -> Member {
    let (state, error) = match &member.error {
        Some(error) => (NodeState::Down, Some(error.to_string())),
        None if member.is_up() => (NodeState::Up, None),
        None if member.status.is_learner => (NodeState::Suspected, Some("it is a learner".to_owned())),
        None => (NodeState::Suspected, Some("it has no leader".to_owned())),
    };
    Member::Etcd(EtcdMember {
        name: name_of(member).to_owned(),
        url: member.url.clone(),
        up: member.is_up(),
        state,
        standing: member.is_up().then_some(Standing::Voting),
        error,
        last_answer_ms_ago: member.answered_at.map(|at| at.elapsed().as_millis()),
        leader: member.is_leader(),
        version: member.status.version.clone(),
        db_bytes: member.status.db_size,
        quota_bytes: member.quota_bytes,
    })
}

fn name_of(member: &Health) -> &str {
    member.url.rsplit('/').next().unwrap_or_default()
}

/// The alarms of the members that are up. One that is down may not know that an alarm was disarmed.
fn alarms(members: &[Health]) -> BTreeSet<&str> {
    members.iter().filter(|member| member.is_up()).flat_map(Health::alarms).collect()
}
