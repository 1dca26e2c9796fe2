//! Group commit: concurrent single-key calls share one transaction, because etcd's cost is mostly per request, not per key.
//!
//! A call is never delayed to fill a group. Groups form only while [`MAX_IN_FLIGHT`] transactions are in progress, or from the keys of one batch.
//! Each swap is a nested transaction with its own conditions, so it succeeds or fails alone.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use etcd::messages::{Header, RequestOp, RequestUnion, ResponseUnion, TxnRequest};
use etcd::{Cluster, Error};
use futures_util::future::join_all;
use register::hash::stable_hash;
use tokio::sync::{Semaphore, mpsc, oneshot};

/// Transactions in progress at a time.
const MAX_IN_FLIGHT: usize = 4;
/// Most calls in a group. etcd allows 128 operations by default, and counts those of one nested transaction too.
const CALLS_MAX: usize = 120;
/// Most bytes in a group of several calls: a third of etcd's default limit.
const BYTES_MAX: usize = 512 * 1024;

/// The order of a cell's change among those of one revision. It follows from the key alone, so a watcher can resume within a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ordinal(pub(super) u64);

impl Ordinal {
    /// After every change.
    pub(super) const END: Self = Self(u64::MAX);

    pub(super) fn of(cell: &[u8]) -> Self {
        Self(stable_hash(cell) >> 1)
    }
}

/// The response to one call.
#[derive(Debug)]
pub(super) struct Response {
    /// The header of the whole transaction.
    pub(super) header: Option<Header>,
    pub(super) body: ResponseUnion,
}

/// The type of the calls in a queue.
#[derive(Debug, Clone)]
pub(super) enum Kind {
    /// Ranges. Without writes among them, etcd serves a transaction as it does a linearizable read.
    Reads,
    /// Transactions. etcd applies its quota only to puts at the top level, so each group also writes this key.
    Swaps { marker: Bytes },
}

struct Call {
    ordinal: Ordinal,
    request: RequestOp,
    caller: oneshot::Sender<Result<Response, Error>>,
}

/// A queue of calls. Its length is bounded by kvfront's operation slots.
pub(super) struct Groups(mpsc::UnboundedSender<Call>);

impl Groups {
    /// Starts the task that sends the groups. It ends when the result is dropped.
    pub(super) fn start(cluster: Arc<Cluster>, kind: Kind) -> Self {
        let (calls, queue) = mpsc::unbounded_channel();
        tokio::spawn(send_all(cluster, kind, queue));
        Self(calls)
    }

    /// Sends a call on this cell once. If the future is dropped before its group leaves, nothing is sent.
    pub(super) async fn call(&self, cell: &[u8], request: RequestOp) -> Result<Response, Error> {
        let (caller, response) = oneshot::channel();
        let ordinal = Ordinal::of(cell);
        // A failure drops `caller`, which the next line reports.
        drop(self.0.send(Call { ordinal, request, caller }));
        let stopped = |_| Err(Error::Lost("kvfront is stopping".to_owned()));
        response.await.unwrap_or_else(stopped)
    }
}

async fn send_all(cluster: Arc<Cluster>, kind: Kind, mut queue: mpsc::UnboundedReceiver<Call>) {
    let permits = Arc::new(Semaphore::new(MAX_IN_FLIGHT));
    let mut waiting = VecDeque::new();
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        if waiting.is_empty() {
            let Some(call) = queue.recv().await else { return };
            waiting.push_back(call);
        }
        waiting.extend(std::iter::from_fn(|| queue.try_recv().ok()));
        let (cluster, kind, group) = (Arc::clone(&cluster), kind.clone(), next_group(&mut waiting));
        tokio::spawn(async move {
            send(&cluster, &kind, group).await;
            drop(permit);
        });
    }
}

/// Takes the calls that have waited longest, and sorts them by ordinal. Of calls with one ordinal it takes the first: etcd rejects a
/// transaction that writes a key twice.
fn next_group(waiting: &mut VecDeque<Call>) -> Vec<Call> {
    let (mut group, mut repeated, mut bytes) = (BTreeMap::new(), Vec::new(), 0);
    while group.len() < CALLS_MAX
        && let Some(call) = waiting.pop_front()
    {
        if call.caller.is_closed() {
            continue;
        }
        if group.contains_key(&call.ordinal) {
            repeated.push(call);
            continue;
        }
        bytes += call.request.bytes();
        if bytes > BYTES_MAX && !group.is_empty() {
            waiting.push_front(call);
            break;
        }
        group.insert(call.ordinal, call);
    }
    repeated.into_iter().rev().for_each(|call| waiting.push_front(call));
    group.into_values().collect()
}

async fn send(cluster: &Cluster, kind: &Kind, group: Vec<Call>) {
    if group.len() > 1 {
        match send_together(cluster, kind, &group).await {
            Ok(responses) => return respond(group, responses.into_iter().map(Ok)),
            // The operator may have lowered etcd's limits. Nothing has been written.
            Err(error) if error.is_request_too_large() || error.has_too_many_operations() => {}
            Err(Error::TooLarge) if matches!(kind, Kind::Reads) => {}
            Err(error) => return respond(group, std::iter::repeat_with(|| Err(error.clone()))),
        }
    }
    let results = join_all(group.iter().map(|call| send_alone(cluster, &call.request))).await;
    respond(group, results.into_iter());
}

fn respond(group: Vec<Call>, results: impl Iterator<Item = Result<Response, Error>>) {
    for (call, result) in group.into_iter().zip(results) {
        // The caller may have timed out.
        drop(call.caller.send(result));
    }
}

async fn send_together(cluster: &Cluster, kind: &Kind, group: &[Call]) -> Result<Vec<Response>, Error> {
    let mut success: Vec<RequestOp> = group.iter().map(|call| call.request.clone()).collect();
    if let Kind::Swaps { marker } = kind {
        success.push(RequestOp::put(marker.clone(), Bytes::new()));
    }
    let request = TxnRequest { success, ..TxnRequest::default() };
    let all = cluster.call(&request).await?;
    let response = |body| Response { header: all.header.clone(), body };
    let bodies = all.responses.into_iter().map_while(|one| one.response);
    let responses: Vec<Response> = bodies.take(group.len()).map(response).collect();
    if responses.len() < group.len() {
        return Err(Error::Lost("a transaction's response is incomplete".to_owned()));
    }
    Ok(responses)
}

/// Sends a range or a transaction as a request of its own.
pub(super) async fn send_alone(cluster: &Cluster, request: &RequestOp) -> Result<Response, Error> {
    let (header, body) = match &request.request {
        Some(RequestUnion::Range(range)) => {
            let found = cluster.call(range).await?;
            (found.header.clone(), ResponseUnion::Range(found))
        }
        Some(RequestUnion::Txn(swap)) => {
            let done = cluster.call(swap).await?;
            (done.header.clone(), ResponseUnion::Txn(done))
        }
        _ => return Err(Error::Unreachable("the call is neither a read nor a swap".to_owned())),
    };
    Ok(Response { header, body })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ordinals in each group that these calls form. A call is its ordinal, its size, and whether its caller still waits.
    fn groups(calls: impl IntoIterator<Item = (u64, usize, bool)>) -> Vec<Vec<u64>> {
        let (mut waiting, mut callers) = (VecDeque::new(), Vec::new());
        for (ordinal, bytes, is_awaited) in calls {
            let (caller, response) = oneshot::channel();
            callers.extend(is_awaited.then_some(response));
            waiting.push_back(Call {
                ordinal: Ordinal(ordinal),
                request: RequestOp::put(Bytes::new(), vec![0; bytes].into()),
                caller,
            });
        }
        let next = || (!waiting.is_empty()).then(|| next_group(&mut waiting));
        let ordinals = |group: Vec<Call>| group.iter().map(|call| call.ordinal.0).collect();
        std::iter::from_fn(next).map(ordinals).collect()
    }

    #[test]
    fn a_group_is_sorted_and_has_no_cell_twice_and_no_abandoned_call() {
        let calls = [(5, 1, true), (2, 1, true), (5, 1, true), (3, 1, false), (1, 1, true)];
        assert_eq!(groups(calls), [vec![1, 2, 5], vec![5]]);
    }

    #[test]
    fn a_group_is_limited_in_calls_and_bytes() {
        let lengths: Vec<_> = groups((0..130).map(|ordinal| (ordinal, 1, true))).iter().map(Vec::len).collect();
        assert_eq!(lengths, [CALLS_MAX, 130 - CALLS_MAX]);
        let calls = [(1, 1, true), (2, 2 * BYTES_MAX, true), (3, 1, true), (4, 1, true)];
        assert_eq!(groups(calls), [vec![1], vec![2], vec![3, 4]]);
    }
}
