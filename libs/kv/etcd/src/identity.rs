//! Which cluster is ours. Another etcd may take a member's address, and would serve every call from other keys.
//!
//! Ours is the cluster that most members show at addresses that DNS leads to. It stays ours until that holds for another one, as after a
//! restore. An id of 0 says nothing: some proxies and substitutes of etcd send it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

/// How long the first connection waits for a majority. After that it is enough that all members that responded agree.
const MAJORITY_WAIT: Duration = Duration::from_secs(1);

/// What a member's connection has shown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Shown {
    pub(crate) cluster: u64,
    /// Whether DNS leads to the connection's address.
    pub(crate) is_current: bool,
}

/// Why a connection or a response must not be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("it belongs to another cluster, {shown:x}; expected {ours:x}")]
    Foreign { shown: u64, ours: u64 },
    #[error("DNS no longer leads to it, and it names no cluster")]
    Unnamed,
    #[error("DNS no longer leads to it, and its cluster is unknown")]
    Unknown,
    #[error("the members belong to different clusters, and none has a majority")]
    Disputed,
}

#[derive(Debug)]
struct State {
    ours: Option<u64>,
    /// By member. The default stands for one that cannot be reached.
    shown: Vec<Shown>,
}

impl State {
    fn follow_majority(&mut self, cluster: u64) {
        let agrees = |shown: &&Shown| shown.cluster == cluster && shown.is_current;
        if cluster == 0 || 2 * self.shown.iter().filter(agrees).count() <= self.shown.len() {
            return;
        }
        let former = self.ours.replace(cluster);
        if let Some(former) = former.filter(|former| *former != cluster) {
            tracing::warn!(
                "most etcd members now belong to the cluster {cluster:x} instead of {former:x}; following it"
            );
        }
    }

    /// Takes a member's cluster as the first one, unless another member disputes it. Returns whether it did.
    fn begin_with(&mut self, shown: Shown) -> bool {
        let is_undisputed = self.shown.iter().all(|other| [0, shown.cluster].contains(&other.cluster));
        let may_begin = self.ours.is_none() && is_undisputed && shown.is_current;
        if may_begin {
            self.ours = Some(shown.cluster);
            tracing::warn!("most etcd members do not respond; using the cluster {:x} of the others", shown.cluster);
        }
        may_begin
    }
}

/// Shared by all members.
#[derive(Debug)]
pub(crate) struct Identity(watch::Sender<State>);

impl Identity {
    pub(crate) fn new(members: usize) -> Self {
        let shown = vec![Shown::default(); members];
        Self(watch::Sender::new(State { ours: None, shown }))
    }

    pub(crate) fn ours(&self) -> Option<u64> {
        self.0.borrow().ours
    }

    /// Replaces what a member has shown. Returns whether that is news.
    pub(crate) fn record(&self, member: usize, shown: Shown) -> bool {
        self.0.send_if_modified(|state| {
            let is_news = std::mem::replace(&mut state.shown[member], shown) != shown;
            state.follow_majority(shown.cluster);
            is_news
        })
    }

    /// Decides on a new connection, after [`Self::record`].
    pub(crate) async fn admit(&self, shown: Shown) -> Result<(), Rejection> {
        if shown.cluster == 0 {
            return match self.ours() {
                Some(_) if !shown.is_current => Err(Rejection::Unnamed),
                _ => Ok(()),
            };
        }
        drop(timeout(MAJORITY_WAIT, self.0.subscribe().wait_for(|state| state.ours.is_some())).await);
        self.0.send_if_modified(|state| state.begin_with(shown));
        match self.ours() {
            Some(_) => self.check(shown.cluster),
            None if !shown.is_current => Err(Rejection::Unknown),
            None => Err(Rejection::Disputed),
        }
    }

    /// Checks the id of a response, or the one that a connection has shown.
    pub(crate) fn check(&self, cluster: u64) -> Result<(), Rejection> {
        match self.ours() {
            Some(ours) if cluster != 0 && cluster != ours => Err(Rejection::Foreign { shown: cluster, ours }),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn admits(identity: &Identity, member: usize, cluster: u64, is_current: bool) -> bool {
        let shown = Shown { cluster, is_current };
        identity.record(member, shown);
        identity.admit(shown).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_to_respond_does_not_decide() {
        let identity = Identity::new(3);
        let admitted =
            tokio::join!(admits(&identity, 0, 9, true), admits(&identity, 1, 1, true), admits(&identity, 2, 1, true));
        assert_eq!(admitted, (false, true, true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_minority_is_enough_at_first_unless_it_is_disputed() {
        assert!(admits(&Identity::new(3), 0, 1, true).await);
        let identity = Identity::new(3);
        let admitted = tokio::join!(admits(&identity, 0, 9, true), admits(&identity, 1, 1, true));
        assert_eq!(admitted, (false, false));
    }

    #[tokio::test(start_paused = true)]
    async fn another_cluster_needs_a_majority_that_dns_leads_to() {
        let identity = Identity::new(3);
        for (member, cluster, is_current, is_admitted, ours) in [
            (0, 0, false, true, None),
            (0, 1, true, true, Some(1)),
            (1, 1, false, true, Some(1)),
            (1, 0, true, true, Some(1)),
            (2, 0, true, true, Some(1)),
            (2, 0, false, false, Some(1)),
            (1, 9, true, false, Some(1)),
            (2, 9, false, false, Some(1)),
            (2, 9, true, true, Some(9)),
            (0, 1, true, false, Some(9)),
        ] {
            let admitted = admits(&identity, member, cluster, is_current).await;
            assert_eq!((admitted, identity.ours()), (is_admitted, ours), "{member} {cluster}");
        }
        assert!(identity.check(0).is_ok() && identity.check(9).is_ok() && identity.check(1).is_err());
    }
}
