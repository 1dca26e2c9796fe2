//! Reads and compare-and-swaps on etcd: each read is one `Range`, each swap one `Txn`. Concurrent ones are [sent
//! together](super::group_commit).

use std::sync::Arc;

use bytes::Bytes;
use etcd::Cluster;
use etcd::messages::{Compare, Header, KeyValue, RangeRequest, RangeResponse, RequestOp, ResponseUnion, TxnRequest};
use register::paxos::proposer::Consistency;
use register::{Key, State};

use super::cells::{Cell, CellError, Cells, Swap};
use super::group_commit::{Groups, Kind, Response, send_alone};
use super::layout::{Layout, encode};
use crate::config::etcd::EtcdTarget;

pub(super) struct Store {
    pub(super) cluster: Arc<Cluster>,
    pub(super) layout: Layout,
    reads: Groups,
    swaps: Groups,
    /// `BACKENDS_GROUP_WRITES`
    group_writes: bool,
}

impl Store {
    pub(super) fn new(target: EtcdTarget) -> Self {
        let cluster = Arc::new(Cluster::new(target.members, &target.security));
        let layout = Layout::new(&target.namespace);
        let marker = layout.grouped.clone();
        Self {
            reads: Groups::start(Arc::clone(&cluster), Kind::Reads),
            swaps: Groups::start(Arc::clone(&cluster), Kind::Swaps { marker }),
            group_writes: target.group_writes,
            cluster,
            layout,
        }
    }

    /// The cluster's id and its present revision.
    pub(super) async fn header(&self) -> Result<Header, etcd::Error> {
        let request = RangeRequest { key: self.layout.collected.clone(), ..RangeRequest::default() };
        Ok(self.cluster.call(&request).await?.header.unwrap_or_default())
    }

    /// The first keys of a range.
    pub(super) async fn first(&self, limit: usize, range: RangeRequest) -> Result<RangeResponse, etcd::Error> {
        if range.key >= range.range_end {
            return Ok(RangeResponse::default());
        }
        self.cluster.call(&RangeRequest { limit: limit.try_into().unwrap_or(i64::MAX), ..range }).await
    }

    /// An absent cell has the revision of the whole store.
    fn cell(&self, found: &[KeyValue], header: Option<&Header>) -> Result<Cell, CellError> {
        Ok(match found.first() {
            Some(found) => Cell { state: Some(self.layout.read_cell(found)?.1), revision: found.mod_revision },
            None => Cell { state: None, revision: header.map_or(0, |header| header.revision) },
        })
    }
}

impl Cells for Store {
    async fn read(&self, key: &Key, consistency: Consistency) -> Result<Cell, CellError> {
        let cell = self.layout.cell(key);
        if consistency == Consistency::One {
            let request = RangeRequest { key: cell, serializable: true, ..RangeRequest::default() };
            let found = self.cluster.call(&request).await?;
            return self.cell(&found.kvs, found.header.as_ref());
        }
        let Response { header, body } = self.reads.call(&cell, RequestOp::get(cell.clone())).await?;
        match body {
            ResponseUnion::Range(found) => self.cell(&found.kvs, header.as_ref()),
            _ => Err(other_response()),
        }
    }

    async fn swap(&self, key: &Key, read: &Cell, next: &State) -> Result<Swap, CellError> {
        let (layout, cell) = (&self.layout, self.layout.cell(key));
        let mut success = vec![RequestOp::put(cell.clone(), encode(next))];
        let compare = if read.state.is_some() {
            vec![Compare::changed_at(cell.clone(), read.revision)]
        } else {
            success.extend(key.is_data().then(|| RequestOp::put(layout.reversed(key), Bytes::new())));
            // A swap may wait in a paused member while its key is created, deleted, and its tombstone collected. It must fail then.
            vec![Compare::absent(cell.clone()), Compare::unchanged_since(layout.collected.clone(), read.revision)]
        };
        let (was_due, due) = (read.state.as_ref().and_then(|state| layout.due(key, state)), layout.due(key, next));
        if due != was_due {
            success.extend(was_due.map(RequestOp::delete));
            success.extend(due.map(|due| RequestOp::put(due, Bytes::new())));
        }
        let request = RequestOp::nested(TxnRequest { compare, success, failure: vec![RequestOp::get(cell.clone())] });
        let Response { header, body } = if self.group_writes {
            self.swaps.call(&cell, request).await?
        } else {
            send_alone(&self.cluster, &request).await?
        };
        match body {
            ResponseUnion::Txn(swap) if swap.succeeded => Ok(Swap::Done),
            ResponseUnion::Txn(swap) => self.cell(swap.found(), header.as_ref()).map(Swap::Conflict),
            _ => Err(other_response()),
        }
    }
}

fn other_response() -> CellError {
    CellError::Lost("etcd's response does not match the request".to_owned())
}

impl From<etcd::Error> for CellError {
    fn from(error: etcd::Error) -> Self {
        if error.is_no_space() {
            Self::Rejected(
                "etcd's quota is used up (NOSPACE): compact and defragment it, or raise --quota-backend-bytes; then run `etcdctl alarm disarm`"
                    .to_owned(),
            )
        } else if error.is_request_too_large() {
            Self::TooLarge
        } else if error.is_lasting() {
            Self::Rejected(error.to_string())
        } else {
            Self::Lost(error.to_string())
        }
    }
}
