//! Checks a node's responses for a [rollback](register::rollback).

use std::time::Duration;

use http::HeaderMap;
use register::Standing;
use register::membership::NodeStatus;
use register::rollback::{COMMIT_HEADER, KnownCommits};
use tokio::time::Instant;

use super::Transport;
use super::connection::PostError;
use super::node::Node;
use super::send_queue::lock;

/// Why a node's responses are discarded.
pub(super) const ROLLED_BACK: &str = "it has gone back to an older state, and must be refilled";

impl Node {
    /// Compares the commit number in a response with what was known when its request was sent.
    pub(super) fn compare_commit(&self, at_send: &KnownCommits, incarnation: u64, commit: u64) {
        let is_behind = at_send.highest(incarnation) > Some(commit);
        if is_behind && self.newest.get().list_len() == 1 {
            tracing::warn!(node = %self.backend, "the node has gone back to an older state, and no other node has its keys: later writes are lost");
            self.health.update_commits(|known| *known = KnownCommits::default());
        } else if is_behind || at_send.rolled_back().is_some() {
            self.health
                .update_commits(|known| known.compare(at_send, incarnation, commit));
            if at_send.rolled_back().is_none() {
                self.updates.send_replace(());
            }
        }
    }

    /// The same for a status. Once a refilled disk votes, the one that it has replaced is behind, whatever its commit number.
    pub(super) fn compare_status(&self, at_send: &KnownCommits, status: &NodeStatus) {
        self.compare_commit(at_send, status.incarnation, status.commit);
        if status.standing != Standing::Voting {
            return;
        }
        let before = lock(&self.voted_as).replace((status.generation, status.incarnation));
        if let Some((_, replaced)) = before.filter(|(generation, _)| *generation < status.generation) {
            self.health.update_commits(|known| known.record(replaced, u64::MAX));
        }
    }

    /// Fails if a response with these headers must be discarded.
    pub(super) fn check_commit(&self, at_send: &KnownCommits, headers: &HeaderMap) -> Result<(), PostError> {
        if let Some((incarnation, commit)) = parse_header(headers) {
            self.compare_commit(at_send, incarnation, commit);
        }
        if self.health.commits().discards(at_send) {
            return Err(PostError::sent(ROLLED_BACK));
        }
        Ok(())
    }
}

fn parse_header(headers: &HeaderMap) -> Option<(u64, u64)> {
    let (incarnation, commit) = headers.get(COMMIT_HEADER)?.to_str().ok()?.split_once('/')?;
    incarnation.parse().ok().zip(commit.parse().ok())
}

impl Transport {
    /// The node's incarnation, if that was found behind.
    pub(crate) fn rolled_back(&self, node: usize) -> Option<u64> {
        self.nodes[node].health.commits().rolled_back()
    }

    /// Reports that a node has been voting with an old state.
    pub(crate) fn report_rollback(&self, node: usize) {
        let node = &self.nodes[node];
        tracing::error!(node = %node.backend, "the node has been voting after a rollback: reads may have been stale, and writes lost; it will be filled");
        node.metrics.rollback();
        *lock(&node.rollback_found_at) = Some(Instant::now());
    }

    /// The time since the last such report.
    pub(crate) fn since_rollback(&self, node: usize) -> Option<Duration> {
        lock(&self.nodes[node].rollback_found_at).map(|at| at.elapsed())
    }
}
