//! The state that a test shares with the fake server: the data, the planned faults, and the calls so far.

use std::collections::VecDeque;
use std::time::Duration;

use super::store::Store;

/// A kind of call. Tests choose which kind is to fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Call {
    /// `GET /kv/{key}`
    Get,
    /// `PUT /kv/{key}`
    Put,
    /// `POST /kv/cas`
    Cas,
    /// `DELETE /kv/{key}`
    Delete,
    /// `GET /kv`
    Scan,
    /// `POST /kv/batch`
    Batch,
    /// `POST /lock/acquire/{key}`
    Acquire,
    /// `POST /lock/renew/{key}`
    Renew,
    /// `POST /lock/release/{key}`
    Release,
    /// `GET /health`
    Health,
    /// `GET /watch`
    Watch,
    /// `GET /cluster`
    Cluster,
    /// `POST /kv/incr`
    Incr,
    /// `GET /count`
    Count,
    /// `DELETE /kv`
    DeletePrefix,
    /// `GET /lock/{key}`
    LockStatus,
    /// `GET /locks`
    Locks,
    /// `GET /locks/watch`
    WatchLocks,
}

/// A way to fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// 503; nothing is changed.
    Unavailable,
    /// 503 with `"outcome":"unknown"`; nothing is changed.
    UnknownNotDone,
    /// 503 with `"outcome":"unknown"`; the call is executed nevertheless.
    UnknownDone,
    /// The call is executed, but the connection breaks in the middle of the response.
    LostAnswer,
    /// 503 with `"outcome":"unknown"`; only this many operations of a batch or deletes of a prefix are executed, and no other call.
    UnknownAfter(usize),
}

pub(super) type Hook = Box<dyn FnOnce(&mut Store) + Send>;

#[derive(Default)]
pub(super) struct Inner {
    pub(super) store: Store,
    pub(super) faults: VecDeque<(Call, Fault)>,
    pub(super) outage: Option<Fault>,
    pub(super) delay: Duration,
    pub(super) hooks: Vec<(Call, Hook)>,
    pub(super) seen: Vec<Call>,
    pub(super) probes: usize,
    pub(super) silent_nodes: usize,
    pub(super) ignores_wait: bool,
    pub(super) waits: usize,
}
