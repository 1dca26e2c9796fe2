//! Applies [`register::timing`] to the nodes of a key: which of them to bypass, and whether their links have room for another write.

use std::sync::Arc;
use std::time::Duration;

use register::timing::{ADMISSION_WAIT_MS, Comparison, NodeTiming};
use tokio::time::{Instant, timeout};

use super::send_queue::lock;
use super::{SUSPECT_AFTER, Transport};
use crate::ring::Preference;

/// A smaller value needs no permit. So locks and counters pass even while large values congest the link.
const FREE_BYTES: usize = 512;

/// Counts a value as on its way to some nodes, until it is dropped. The default counts nothing.
#[derive(Debug, Default)]
pub(crate) struct WritePermit(Option<(Arc<Transport>, Vec<usize>, u64)>);

impl Drop for WritePermit {
    fn drop(&mut self) {
        if let Some((transport, nodes, bytes)) = &self.0 {
            for &node in nodes {
                transport.nodes[node].health.timing().release(*bytes);
            }
            transport.pool.write_ended.notify_one();
        }
    }
}

impl Transport {
    /// A snapshot of a node's measurements.
    pub(crate) fn timing(&self, node: usize) -> NodeTiming {
        self.nodes[node].health.timing().clone()
    }

    /// Compares these nodes, and says for each whether it is suspected or lags.
    pub(crate) fn compare(&self, nodes: &[usize]) -> (Comparison, Vec<bool>) {
        let now = Instant::now();
        let speeds: Vec<_> = nodes.iter().map(|&node| self.nodes[node].health.speed(now)).collect();
        let comparison = Comparison::of(&speeds);
        (
            comparison,
            speeds.iter().map(|speed| comparison.is_bypassed(speed)).collect(),
        )
    }

    /// Whether a large response of this node is arriving.
    pub(crate) fn is_receiving(&self, node: usize) -> bool {
        let received_at = *lock(&self.nodes[node].received_at);
        received_at.is_some_and(|at| at.elapsed() < SUSPECT_AFTER / 2) && !self.is_suspected(node)
    }

    /// Admits a value, if a quorum of the nodes that would get it has room.
    pub(crate) fn try_admit(self: &Arc<Self>, preference: &Preference, bytes: usize) -> Option<WritePermit> {
        if bytes < FREE_BYTES {
            return Some(WritePermit::default());
        }
        let (voters, homes) = (preference.voters(), preference.homes());
        let uses_spares = self.compare(voters).1[..homes].contains(&true);
        let nodes = if uses_spares { voters } else { &voters[..homes] };
        let timing = |node: usize| self.nodes[node].health.timing();
        preference
            .is_quorum(|node| nodes.contains(&node) && timing(node).has_room())
            .then(|| {
                nodes.iter().for_each(|&node| timing(node).admit(bytes as u64));
                WritePermit(Some((Arc::clone(self), nodes.to_vec(), bytes as u64)))
            })
    }

    /// Waits in line until [`Self::try_admit`] succeeds. `None` if that takes too long.
    pub(crate) async fn admit(self: &Arc<Self>, preference: &Preference, bytes: usize) -> Option<WritePermit> {
        let admitted = async {
            let _first_in_line = self.pool.waiting_writes.lock().await;
            loop {
                // Without a quorum, it would fail a whole deadline after this wait.
                if preference.is_quorum(|node| !self.is_suspected(node))
                    && let Some(permit) = self.try_admit(preference, bytes)
                {
                    return permit;
                }
                let _ = timeout(SUSPECT_AFTER / 4, self.pool.write_ended.notified()).await;
            }
        };
        timeout(Duration::from_millis(ADMISSION_WAIT_MS), admitted).await.ok()
    }
}
