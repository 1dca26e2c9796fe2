//! The jobs in the writer's queue, and their responses.

use std::sync::Weak;

use kv_http::SetAside;
use register::command::{Answer, Command};
use register::damage::Abstain;
use register::identity::Assignment;
use register::membership::{NodeRequest, NodeStatus};
use register::message::{Reply, Request};
use register::reconfiguration::Adoption;
use register::rollback::old_files::Amendment;
use register::{Ballot, Epoch, Key, RequestId};
use tokio::sync::oneshot;

use crate::storage::cluster::placement::RingState;
use crate::storage::cluster::sweep_state::SweepStep;
use crate::storage::error::StoreError;
use crate::storage::heap::{HeapError, Segment, SegmentHash};

/// The sender of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A coordinator under this epoch. The response depends on the node's standing.
    Coordinator(Epoch),
    /// A coordinator that sends the copies of the refill with this incarnation.
    Refill { epoch: Epoch, incarnation: u64 },
    /// This node's own KV API. It always works, because it acts on one replica, outside the cluster's guarantee.
    Local,
}

/// Each segment with its length and hash. The references are weak, so that a file deleted during the pass frees its space.
pub(crate) type SegmentsToScrub = Vec<(Weak<Segment>, u64, SegmentHash)>;

/// A job for the writer.
#[derive(Debug)]
pub(crate) enum Job {
    /// Decide protocol requests in order.
    Decide { requests: Vec<(Key, Request)>, from: Origin, responder: oneshot::Sender<Result<Vec<Reply>, StoreError>> },
    /// Change a key with a ballot of the node's own.
    Change { key: Key, command: Command, request: RequestId, responder: oneshot::Sender<Result<Answer, StoreError>> },
    /// Decide a request about the node itself, from a coordinator of this ring.
    Node {
        request: NodeRequest,
        amendment: Option<Amendment>,
        epoch: Epoch,
        responder: oneshot::Sender<Result<Option<(bool, NodeStatus)>, StoreError>>,
    },
    /// Store the bar of another node's refill.
    Bar { bar: Ballot, epoch: Epoch, responder: oneshot::Sender<Result<NodeStatus, StoreError>> },
    /// Adopt a ring document, if one is given, and return the state of the ring.
    Ring { adoption: Option<Box<Adoption>>, responder: oneshot::Sender<Result<RingState, StoreError>> },
    /// Store the node's identity, and return whether the assignment fits.
    Identity { assignment: Assignment, responder: oneshot::Sender<Result<bool, StoreError>> },
    /// Continue with an empty database, and return whether the request fits.
    SetAside { request: SetAside, responder: oneshot::Sender<Result<bool, StoreError>> },
    /// Mark keys as damaged, for a coordinator of this ring.
    Abstain { request: Abstain, epoch: Epoch, responder: oneshot::Sender<Result<(), StoreError>> },
    /// Begin a pass of the scrub.
    Scrub { responder: oneshot::Sender<Result<SegmentsToScrub, StoreError>> },
    /// Do one step of the sweep, and return the next one. Only a sender that has just verified table `keys` may end it.
    Sweep { may_end: bool, responder: oneshot::Sender<Result<SweepStep, StoreError>> },
    /// Try a commit, to learn whether the disk works again.
    Probe { responder: oneshot::Sender<Result<(), StoreError>> },
    /// Measure the disk, repair damage, and reclaim garbage if space is tight.
    CheckSpace,
    /// Take no further jobs, finish the queue, and end.
    Stop,
    /// Run SQL statements; for tests.
    #[cfg(test)]
    Sql { sql: &'static str, responder: oneshot::Sender<Result<(), StoreError>> },
    /// Panic; for tests.
    #[cfg(test)]
    Panic { responder: oneshot::Sender<Result<(), StoreError>> },
}

impl Job {
    /// Fails the job without running it, because nothing can be written.
    pub(crate) fn reject(self) {
        let error =
            || StoreError::Failed { reason: "the disk has failed, and its data has not been reloaded yet".to_owned() };
        match self {
            Self::Decide { responder, .. } => drop(responder.send(Err(error()))),
            Self::Change { responder, .. } => drop(responder.send(Err(error()))),
            Self::Node { responder, .. } => drop(responder.send(Err(error()))),
            Self::Ring { responder, .. } => drop(responder.send(Err(error()))),
            Self::Identity { responder, .. } | Self::SetAside { responder, .. } => drop(responder.send(Err(error()))),
            Self::Bar { responder, .. } => drop(responder.send(Err(error()))),
            Self::Sweep { responder, .. } => drop(responder.send(Err(error()))),
            Self::Scrub { responder } => drop(responder.send(Err(error()))),
            Self::Probe { responder } | Self::Abstain { responder, .. } => drop(responder.send(Err(error()))),
            Self::CheckSpace | Self::Stop => {}
            #[cfg(test)]
            Self::Sql { responder, .. } | Self::Panic { responder } => drop(responder.send(Err(error()))),
        }
    }

    /// The number of requests it adds to a batch.
    pub(crate) fn request_count(&self) -> usize {
        match self {
            Self::Decide { requests, .. } => requests.len(),
            Self::CheckSpace => 0,
            _ => 1,
        }
    }
}

/// A failed commit.
pub(crate) enum CommitError {
    /// Nothing was changed, for certain.
    Nothing(String),
    /// Nothing was changed, because the disk is full.
    NoSpace(String),
    /// The changes may still take effect after a crash.
    Unknown(String),
}

impl CommitError {
    pub(crate) fn reason(&self) -> &str {
        let (Self::Nothing(reason) | Self::NoSpace(reason) | Self::Unknown(reason)) = self;
        reason
    }
}

/// Maps an error that happened before the COMMIT.
#[expect(clippy::needless_pass_by_value, reason = "the shape `map_err` takes")]
pub(crate) fn not_written(error: HeapError) -> CommitError {
    let reason = format!("cannot write the database: {error}");
    if error.is_out_of_space() { CommitError::NoSpace(reason) } else { CommitError::Nothing(reason) }
}

impl From<CommitError> for StoreError {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Nothing(reason) | CommitError::NoSpace(reason) => Self::Failed { reason },
            CommitError::Unknown(reason) => Self::Unknown { reason },
        }
    }
}

/// A response that is held back until the commit.
pub(crate) enum PendingReply {
    Decide(Vec<Reply>, oneshot::Sender<Result<Vec<Reply>, StoreError>>),
    Change(Result<Answer, StoreError>, oneshot::Sender<Result<Answer, StoreError>>),
}

impl PendingReply {
    /// Sends the response after a successful commit.
    pub(crate) fn send(self) {
        // A receiver that has gone away does not want its response. The change stands all the same.
        match self {
            Self::Decide(replies, responder) => drop(responder.send(Ok(replies))),
            Self::Change(result, responder) => drop(responder.send(result)),
        }
    }

    /// Sends the error after a failed commit.
    pub(crate) fn fail(self, error: &CommitError) {
        match (self, error) {
            (Self::Decide(replies, responder), CommitError::Nothing(reason) | CommitError::NoSpace(reason)) => {
                let failed = replies.iter().map(|_| Reply::Failed { reason: reason.clone() }).collect();
                drop(responder.send(Ok(failed)));
            }
            (Self::Decide(_, responder), CommitError::Unknown(reason)) => {
                drop(responder.send(Err(StoreError::Unknown { reason: reason.clone() })));
            }
            (Self::Change(_, responder), CommitError::Nothing(reason) | CommitError::NoSpace(reason)) => {
                drop(responder.send(Err(StoreError::Failed { reason: reason.clone() })));
            }
            (Self::Change(_, responder), CommitError::Unknown(reason)) => {
                drop(responder.send(Err(StoreError::Unknown { reason: reason.clone() })));
            }
        }
    }
}
