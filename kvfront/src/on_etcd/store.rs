//! Cells in etcd: each read is one `Range`, each swap one `Txn`.

use bytes::Bytes;
use etcd::Cluster;
use etcd::messages::{Compare, Header, KeyValue, RangeRequest, RangeResponse, RequestOp, TxnRequest};
use register::proposer::Consistency;
use register::{Key, State};

use super::layout::{Layout, encode};
use crate::cells::{Cell, CellError, Cells, Swap};

pub(super) struct Store {
    pub(super) cluster: Cluster,
    pub(super) layout: Layout,
}

impl Store {
    /// The cluster's id and its present revision.
    pub(super) async fn header(&self) -> Result<Header, etcd::Error> {
        let request = RangeRequest {
            key: self.layout.collected.clone(),
            ..RangeRequest::default()
        };
        Ok(self.cluster.call(&request).await?.header.unwrap_or_default())
    }

    /// The first keys of a range.
    pub(super) async fn first(&self, limit: usize, range: RangeRequest) -> Result<RangeResponse, etcd::Error> {
        if range.key >= range.range_end {
            return Ok(RangeResponse::default());
        }
        self.cluster
            .call(&RangeRequest {
                limit: limit.try_into().unwrap_or(i64::MAX),
                ..range
            })
            .await
    }

    /// An absent cell has the revision of the whole store.
    fn cell(&self, found: &[KeyValue], header: Option<&Header>) -> Result<Cell, CellError> {
        Ok(match found.first() {
            Some(found) => Cell {
                state: Some(self.layout.read_cell(found)?.1),
                revision: found.mod_revision,
            },
            None => Cell {
                state: None,
                revision: header.map_or(0, |header| header.revision),
            },
        })
    }
}

impl Cells for Store {
    async fn read(&self, key: &Key, consistency: Consistency) -> Result<Cell, CellError> {
        let request = RangeRequest {
            key: self.layout.cell(key),
            serializable: consistency == Consistency::One,
            ..RangeRequest::default()
        };
        let answer = self.cluster.call(&request).await?;
        self.cell(&answer.kvs, answer.header.as_ref())
    }

    async fn swap(&self, key: &Key, read: &Cell, next: &State) -> Result<Swap, CellError> {
        let (layout, cell) = (&self.layout, self.layout.cell(key));
        let mut success = vec![RequestOp::put(cell.clone(), encode(next))];
        let compare = if read.state.is_some() {
            vec![Compare::changed_at(cell.clone(), read.revision)]
        } else {
            success.extend(
                key.is_data()
                    .then(|| RequestOp::put(layout.reversed(key), Bytes::new())),
            );
            // A swap may wait in a paused member while its key is created, deleted, and its tombstone collected. It must fail then.
            vec![
                Compare::absent(cell.clone()),
                Compare::unchanged_since(layout.collected.clone(), read.revision),
            ]
        };
        let (was_due, due) = (
            read.state.as_ref().and_then(|state| layout.due(key, state)),
            layout.due(key, next),
        );
        if due != was_due {
            success.extend(was_due.map(RequestOp::delete));
            success.extend(due.map(|due| RequestOp::put(due, Bytes::new())));
        }
        let answer = self
            .cluster
            .call(&TxnRequest {
                compare,
                success,
                failure: vec![RequestOp::get(cell)],
            })
            .await?;
        if answer.succeeded {
            Ok(Swap::Done)
        } else {
            self.cell(answer.found(), answer.header.as_ref()).map(Swap::Other)
        }
    }
}

impl From<etcd::Error> for CellError {
    fn from(error: etcd::Error) -> Self {
        if error.is_no_space() {
            Self::Refused(
                "etcd's quota is used up (NOSPACE): compact and defragment it, or raise --quota-backend-bytes; then run `etcdctl alarm disarm`"
                    .to_owned(),
            )
        } else if error.is_request_too_large() {
            Self::TooLarge
        } else if error.is_lasting() {
            Self::Refused(error.to_string())
        } else {
            Self::Lost(error.to_string())
        }
    }
}
