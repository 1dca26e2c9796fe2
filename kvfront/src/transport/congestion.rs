//! Applies [`register::timing`] to the nodes of a key: which of them to bypass, and whether their links have room for another value.

use std::sync::Arc;
use std::time::Duration;

use register::timing::{ADMISSION_WAIT_MS, Comparison};
use register::{Ballot, Key, Standing};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout};

use super::view::Lifecycle;
use super::{SUSPECT_AFTER, Transport};
use crate::ring::Preference;

/// A smaller value needs no permit. So locks and counters pass even while large values congest the link.
const FREE_BYTES: usize = 512;
/// The same for fetched values. The limit is higher, because a single large one takes all the room.
const FREE_FETCHED_BYTES: usize = 4 << 10;
/// A read waits this long for the only node whose link is narrow. The others can then still serve it in time.
const SINGLE_LINK_WAIT: Duration = Duration::from_millis(1_200);

/// The bytes of values that an operation is expected to move.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Traffic {
    /// To each of its nodes.
    pub(crate) sent: usize,
    /// From all of them.
    pub(crate) fetched: usize,
}

/// Room for an operation's [`Traffic`], until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct LinkPermit {
    _sent: WritePermit,
    _fetched: Option<OwnedSemaphorePermit>,
}

/// Counts a value as on its way to some nodes, until it is dropped. The default counts nothing.
#[derive(Debug, Default)]
struct WritePermit(Option<(Arc<Transport>, Vec<usize>, u64)>);

impl Drop for WritePermit {
    fn drop(&mut self) {
        if let Some((transport, nodes, bytes)) = &self.0 {
            for &node in nodes {
                transport.nodes[node].endpoint.measure(|link| link.timing.release(*bytes));
            }
            transport.pool.write_ended.notify_one();
        }
    }
}

impl Transport {
    /// Compares these nodes, and says for each whether to bypass it: it lags, or may not count in a quorum.
    pub(crate) fn compare(&self, nodes: &[usize]) -> (Comparison, Vec<bool>) {
        let now = Instant::now();
        let speeds: Vec<_> = nodes.iter().map(|&node| self.nodes[node].state().link.speed(now)).collect();
        let comparison = Comparison::of(&speeds);
        let is_avoided = |(speed, &node)| comparison.is_bypassed(speed) || !self.view(node).may_count();
        (comparison, speeds.iter().zip(nodes).map(is_avoided).collect())
    }

    /// Whether the node's refill rules this ballot out.
    ///
    /// Rule: no accept goes to a node whose refill has a floor at or above its ballot. Otherwise that node's failure would count as a lost
    /// response, because its lost disk may have accepted a duplicate, and another coordinator's put could hide the outcome.
    pub(crate) fn is_below_refill(&self, node: usize, ballot: Ballot) -> bool {
        self.view(node).lifecycle == Lifecycle::Filling
            && matches!(self.nodes[node].state().standing(), Some(Standing::Filling { above }) if ballot <= above)
    }

    /// Whether several nodes are behind a narrow link. They probably share it, so no other node would be faster.
    fn is_link_narrow(&self) -> bool {
        self.nodes.iter().filter(|node| node.state().link.is_narrow()).count() >= self.len().min(2)
    }

    /// Whether a transfer is filling such a link.
    fn is_link_busy(&self) -> bool {
        self.is_link_narrow() && self.nodes.iter().any(|node| node.state().link.is_busy())
    }

    /// Whether a read that has waited so long for this node is only held up by the link.
    pub(crate) fn is_held_up(&self, node: usize, waited: Duration) -> bool {
        let is_receiving = self.nodes[node].state().link.is_receiving();
        self.is_link_busy() && self.view(node).responds() || is_receiving && waited < SINGLE_LINK_WAIT
    }

    /// The size of a key's value, if the link is narrow. With `may_guess`, an unknown one counts like the recent ones.
    pub(crate) fn expected_size(&self, key: &Key, may_guess: bool) -> Option<usize> {
        self.is_link_narrow().then(|| self.pool.downlink.size_of(key, may_guess))
    }

    /// The usual time of an operation with so many rounds of writes. The fastest home's link counts, as a spare can replace a slow one.
    pub(crate) fn usual_time(&self, preference: &Preference, rounds: u32, traffic: Traffic) -> Duration {
        let round = Duration::from_millis(self.compare(preference.voters()).0.write_ms());
        let homes = &preference.voters()[..preference.homes()];
        // A read fetches the value from one home, and a prepare from each.
        let fetched = traffic.fetched / if rounds == 0 { 1 } else { homes.len() };
        let transfer_time = |&node: &usize| self.nodes[node].state().link.transfer_time(traffic.sent, fetched);
        rounds * round + homes.iter().map(transfer_time).min().unwrap_or_default()
    }

    /// Admits an operation, if the links have room in both directions.
    pub(crate) fn try_admit(self: &Arc<Self>, preference: &Preference, traffic: Traffic) -> Option<LinkPermit> {
        Some(LinkPermit {
            _fetched: match traffic.fetched {
                ..FREE_FETCHED_BYTES => None,
                bytes => Some(self.pool.downlink.try_reserve(bytes)?),
            },
            _sent: self.try_admit_write(preference, traffic.sent)?,
        })
    }

    /// Admits a value, if a quorum of the nodes that would get it has room.
    fn try_admit_write(self: &Arc<Self>, preference: &Preference, bytes: usize) -> Option<WritePermit> {
        if bytes < FREE_BYTES {
            return Some(WritePermit::default());
        }
        let (voters, homes) = (preference.voters(), preference.homes());
        let uses_spares = self.compare(voters).1[..homes].contains(&true);
        let nodes = if uses_spares { voters } else { &voters[..homes] };
        preference.is_quorum(|node| nodes.contains(&node) && self.nodes[node].state().link.timing.has_room()).then(
            || {
                for &node in nodes {
                    self.nodes[node].endpoint.measure(|link| link.timing.admit(bytes as u64));
                }
                WritePermit(Some((Arc::clone(self), nodes.to_vec(), bytes as u64)))
            },
        )
    }

    /// Waits in line for the room that [`Self::try_admit`] lacked. `None` if that takes too long.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        preference: &Preference,
        traffic: Traffic,
        max_wait: Duration,
    ) -> Option<LinkPermit> {
        let admitted = async {
            let fetched = match traffic.fetched {
                ..FREE_FETCHED_BYTES => None,
                bytes => self.pool.downlink.reserve(bytes).await,
            };
            let _first_in_line = match traffic.sent {
                ..FREE_BYTES => None,
                _ => Some(self.pool.waiting_writes.lock().await),
            };
            loop {
                // Without a quorum, its value would waste the link.
                if preference.is_quorum(|node| self.view(node).may_count())
                    && let Some(sent) = self.try_admit_write(preference, traffic.sent)
                {
                    return LinkPermit { _sent: sent, _fetched: fetched };
                }
                let _ = timeout(SUSPECT_AFTER / 4, self.pool.write_ended.notified()).await;
            }
        };
        timeout(max_wait.min(Duration::from_millis(ADMISSION_WAIT_MS)), admitted).await.ok()
    }
}
