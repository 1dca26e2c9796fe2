//! Checks a node's responses for a [rollback](register::rollback).

use std::time::Duration;

use http::HeaderMap;
use register::membership::NodeStatus;
use register::rollback::internal::Files;
use register::rollback::{COMMIT_HEADER, KnownCommits};
use register::{EnvelopeReply, Standing};
use tokio::time::Instant;

use super::Transport;
use super::node::{KnownRefill, Node};
use super::post_error::PostError;
use super::send_queue::lock;

/// Why a node's responses are discarded.
pub(super) const ROLLED_BACK: &str = "it has gone back to an older state, and must be refilled";

/// Why the replies of a node do not count at the start of its refill.
pub(super) const REFILL_NOT_RECORDED: &str = "its disk was lost, and the other nodes have not recorded its refill yet";

impl Node {
    /// Compares the commit number in a response with what was known when its request was sent.
    fn compare_commit(
        &self,
        at_send: &KnownCommits,
        incarnation: u64,
        commit: u64,
        compare: impl FnOnce(&mut KnownCommits),
    ) {
        let is_behind = at_send.highest(incarnation) > Some(commit);
        if is_behind && self.newest.get().list_len() == 1 {
            tracing::warn!(node = %self.backend, "the node has gone back to an older state, and no other node has its keys: later writes are lost");
            self.health().update_commits(|known| *known = KnownCommits::default());
        } else if is_behind || at_send.rolled_back().is_some() {
            self.health().update_commits(compare);
            if at_send.rolled_back().is_none() {
                self.updates.send_replace(());
            }
        }
    }

    fn compare_files(&self, at_send: &KnownCommits, files: Files) {
        self.compare_commit(at_send, files.incarnation, files.commit, |known| {
            files.compare(known, at_send)
        });
    }

    /// The same for the reply to an envelope.
    pub(super) fn compare_reply(&self, at_send: &KnownCommits, reply: &EnvelopeReply) {
        let files = Files {
            incarnation: reply.incarnation,
            commit: reply.commit,
            standing: reply.standing,
            start_commit: None,
        };
        self.compare_files(at_send, files);
    }

    /// The same for a status. Once a refilled disk votes, the one that it has replaced is behind, whatever its commit number.
    pub(super) fn compare_status(&self, at_send: &KnownCommits, status: &NodeStatus, start_commit: Option<u64>) {
        self.compare_files(at_send, Files::of(status, start_commit));
        if status.standing != Standing::Voting {
            return;
        }
        let before = lock(&self.voted_as).replace((status.generation, status.incarnation));
        if let Some((_, replaced)) = before.filter(|(generation, _)| *generation < status.generation) {
            self.health().update_commits(|known| known.record(replaced, u64::MAX));
        }
    }

    /// Whether these replies must count as lost, because the node's former files could still vote.
    pub(super) fn is_from_unrecorded_refill(&self, reply: &EnvelopeReply) -> bool {
        matches!(reply.standing, Standing::Filling { .. }) && lock(&self.refill).counted != Some(reply.incarnation)
    }

    /// Fails if a response with these headers must be discarded.
    pub(super) fn check_commit(&self, at_send: &KnownCommits, headers: &HeaderMap) -> Result<(), PostError> {
        if let Some((incarnation, commit)) = parse_header(headers) {
            self.compare_commit(at_send, incarnation, commit, |known| {
                known.compare(at_send, incarnation, commit)
            });
        }
        if self.health().commits().discards(at_send) {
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
    /// What this kvfront knows of each node's commits.
    pub(crate) fn known_commits(&self) -> Vec<KnownCommits> {
        self.nodes.iter().map(|node| node.health().commits()).collect()
    }

    /// See [`KnownRefill`]. An incarnation that counted once keeps counting.
    pub(crate) fn update_refill(&self, node: usize, is_postponed: bool, counted: Option<u64>) {
        let node = &self.nodes[node];
        let mut known = lock(&node.refill);
        if is_postponed && !known.is_postponed {
            tracing::warn!(node = %node.backend, "the node's files are old; it serves nothing until a refill can finish, or its newest files are back");
        }
        *known = KnownRefill {
            is_postponed,
            counted: counted.or(known.counted),
        };
    }

    /// Whether the node responds, but with old files that cannot be refilled yet.
    pub(crate) fn is_refill_postponed(&self, node: usize) -> bool {
        lock(&self.nodes[node].refill).is_postponed
    }

    /// Whether the node is being refilled, or waits for that.
    pub(crate) fn needs_refill(&self, node: usize) -> bool {
        self.is_refill_postponed(node) || matches!(self.status(node).0.standing, Some(Standing::Filling { .. }))
    }

    /// Reports that a node has been voting with an old state.
    pub(crate) fn report_rollback(&self, node: usize) {
        let node = &self.nodes[node];
        tracing::error!(node = %node.backend, "the node has been voting after a rollback: reads may have been stale, and writes lost; it needs a refill");
        node.metrics.rollback();
        *lock(&node.rollback_found_at) = Some(Instant::now());
    }

    /// The time since the last such report.
    pub(crate) fn since_rollback(&self, node: usize) -> Option<Duration> {
        lock(&self.nodes[node].rollback_found_at).map(|at| at.elapsed())
    }
}
