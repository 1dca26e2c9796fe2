//! Checks a node's responses for a [rollback](register::rollback).

use http::HeaderMap;
use register::rollback::old_files::Files;
use register::rollback::{COMMIT_HEADER, KnownCommits};
use register::{EnvelopeReply, Standing};

use super::Transport;
use super::node::Node;
use super::post_error::PostError;
use super::state::Event;

/// Why the replies of a node do not count at the start of its refill.
pub(super) const REFILL_NOT_RECORDED: &str = "its disk was lost, and the other nodes have not recorded its refill yet";

impl Node {
    /// Compares the commit number in a response with what was known when its request was sent. The usual case needs no event.
    fn compare_commit(&self, at_send: &KnownCommits, incarnation: u64, commit: u64, event: Event<'_>) {
        let is_behind = at_send.highest(incarnation) > Some(commit);
        if is_behind && self.newest.get().list_len() == 1 {
            tracing::warn!(node = %self.backend(), "the node has gone back to an older state, and no other node has its keys: later writes are lost");
            self.apply(Event::OnlyCopiesRolledBack);
        } else if is_behind || at_send.rolled_back().is_some() {
            self.apply(event);
        }
    }

    pub(super) fn compare_files(&self, at_send: &KnownCommits, files: Files) {
        self.compare_commit(at_send, files.incarnation, files.commit, Event::FilesReported(at_send, files));
    }

    /// Whether these replies must count as lost, because the node's former files could still vote.
    pub(super) fn is_from_unrecorded_refill(&self, reply: &EnvelopeReply) -> bool {
        matches!(reply.standing, Standing::Filling { .. }) && self.state().counted_refill != Some(reply.incarnation)
    }

    /// Fails if a response with these headers must be discarded.
    pub(super) fn check_commit(&self, at_send: &KnownCommits, headers: &HeaderMap) -> Result<(), PostError> {
        if let Some((incarnation, commit)) = parse_header(headers) {
            self.compare_commit(at_send, incarnation, commit, Event::CommitReported(at_send, incarnation, commit));
        }
        if self.state().commits.discards(at_send) {
            return Err(PostError::RolledBack { is_sent: true });
        }
        Ok(())
    }
}

fn parse_header(headers: &HeaderMap) -> Option<(u64, u64)> {
    let (incarnation, commit) = headers.get(COMMIT_HEADER)?.to_str().ok()?.split_once('/')?;
    incarnation.parse().ok().zip(commit.parse().ok())
}

impl Transport {
    /// The known commits of each node.
    pub(crate) fn known_commits(&self) -> Vec<KnownCommits> {
        self.nodes.iter().map(|node| node.state().commits).collect()
    }

    /// See [`Event::Planned`].
    pub(crate) fn update_refill(&self, node: usize, is_postponed: bool, counted: Option<u64>) {
        self.nodes[node].apply(Event::Planned { is_postponed, counted });
    }

    /// Reports that a node has been voting with an old state.
    pub(crate) fn report_rollback(&self, node: usize) {
        let node = &self.nodes[node];
        tracing::error!(node = %node.backend(), "the node has been voting after a rollback: reads may have been stale, and writes lost; it needs a refill");
        node.metrics.rollback();
        node.apply(Event::RollbackReported);
    }
}
