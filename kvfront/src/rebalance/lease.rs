//! The lease that elects one kvfront to drive a ring change, and the progress that it publishes. Both are internal keys of the KV.
//!
//! The lock only saves work. Two drivers at a time are safe.

use std::sync::Arc;

use register::Key;
use register::command::{Answer, Command};
use register::paxos::proposer::Consistency;

use crate::background::maintenance::{MaintenanceError, into_result};
use crate::background::ring_progress::Progress;
use crate::coordinator::Coordinator;
use crate::model::command::KeyCommand;

/// Another kvfront takes over after this long without a renewal.
const TTL_MS: u64 = 3_000;
/// The TTL grows by this many write latencies, which a renewal and a report need on busy disks.
const TTL_WRITES: u64 = 6;

/// This kvfront's claim to drive under one document.
#[derive(Debug)]
pub(super) struct Lease {
    coordinator: Arc<Coordinator>,
    lock_key: Key,
    progress_key: Key,
    token: Arc<str>,
}

impl Lease {
    pub(super) fn new(coordinator: Arc<Coordinator>) -> Self {
        let document = coordinator.ring.document();
        Self {
            lock_key: document.driver_key(),
            progress_key: Key::ring(&format!("{}.progress", document.number)),
            token: format!("{:032x}", rand::random::<u128>()).into(),
            coordinator,
        }
    }

    /// Takes the lock if it is free; true when this kvfront holds it.
    pub(super) async fn take(&self) -> Result<bool, MaintenanceError> {
        // A read does not write to the nodes' disks, and does not get in the way of the holder's renewals.
        if let Answer::Value { value, .. } = self.run(&self.lock_key, Command::Get).await? {
            // An earlier attempt may have succeeded without a response.
            return if value.contains(&*self.token) { self.renew().await } else { Ok(false) };
        }
        let acquire = Command::Acquire { token: Arc::clone(&self.token), owner: None, ttl_ms: self.ttl_ms() };
        Ok(matches!(self.run(&self.lock_key, acquire).await?, Answer::Locked { .. }))
    }

    /// False when the lock has been lost.
    pub(super) async fn renew(&self) -> Result<bool, MaintenanceError> {
        let renew = Command::Renew { token: Arc::clone(&self.token), ttl_ms: self.ttl_ms() };
        Ok(matches!(self.run(&self.lock_key, renew).await?, Answer::Renewed { .. }))
    }

    pub(super) async fn publish(&self, progress: &Progress) -> Result<(), MaintenanceError> {
        let put = Command::Put {
            value: serde_json::to_string(progress).expect("progress has no map, so it is always valid JSON").into(),
            ttl_ms: None,
            fence: None,
        };
        self.run(&self.progress_key, put).await.map(drop)
    }

    /// The progress last published under this document.
    pub(super) async fn published(&self) -> Result<Option<Progress>, MaintenanceError> {
        let Answer::Value { value, .. } = self.run(&self.progress_key, Command::Get).await? else {
            return Ok(None);
        };
        let progress = serde_json::from_str(&value);
        // The next driver overwrites unreadable progress, so it must not stop this kvfront from taking the lease.
        Ok(progress.inspect_err(|error| tracing::warn!(%error, "the progress of the ring change is unreadable")).ok())
    }

    fn ttl_ms(&self) -> u64 {
        let Coordinator { ring, transport, .. } = &*self.coordinator;
        let (speed, _) = transport.compare(ring.preference(&self.lock_key).voters());
        TTL_MS + TTL_WRITES * speed.write_ms()
    }

    async fn run(&self, key: &Key, command: Command) -> Result<Answer, MaintenanceError> {
        let command = KeyCommand { key: key.clone(), command, consistency: Consistency::Quorum, request: None };
        into_result(self.coordinator.run(command).await)
    }
}
