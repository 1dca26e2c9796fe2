//! The messages of etcd's v3 API that we use, with the published field numbers. Fields that are not read
//! are left out: the decoder skips unknown ones.

#![expect(missing_docs, reason = "the names are those of etcd's rpc.proto, which documents them")]

use bytes::Bytes;
use prost::{Message, Oneof};

/// `Compare.CompareTarget`: the revision at which the key was created. It is 0 if the key does not exist.
const TARGET_CREATE: i32 = 1;
/// `Compare.CompareTarget`: the revision at which the key was last changed.
const TARGET_MOD: i32 = 2;
/// `Compare.CompareResult`
const EQUAL: i32 = 0;
const LESS: i32 = 2;
/// `WatchCreateRequest.FilterType`
pub const NO_DELETES: i32 = 1;

#[derive(Clone, PartialEq, Message)]
pub struct Header {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,

    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    #[prost(int64, tag = "3")]
    pub revision: i64,
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    #[prost(int64, tag = "3")]
    pub limit: i64,
    #[prost(bool, tag = "7")]
    pub serializable: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct RangeResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,

    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    #[prost(bool, tag = "3")]
    pub more: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub struct PutResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
}

#[derive(Clone, PartialEq, Message)]
pub struct DeleteRangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub struct DeleteRangeResponse {
    #[prost(int64, tag = "2")]
    pub deleted: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Compare {
    #[prost(int32, tag = "1")]
    pub result: i32,

    #[prost(int32, tag = "2")]
    pub target: i32,
    #[prost(bytes = "bytes", tag = "3")]
    pub key: Bytes,
    #[prost(oneof = "TargetUnion", tags = "5, 6")]
    pub to: Option<TargetUnion>,
}

#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
pub enum TargetUnion {
    #[prost(int64, tag = "5")]
    CreateRevision(i64),
    #[prost(int64, tag = "6")]
    ModRevision(i64),
}

#[derive(Clone, PartialEq, Message)]
pub struct RequestOp {
    #[prost(oneof = "RequestUnion", tags = "1, 2, 3, 4")]
    pub request: Option<RequestUnion>,
}

#[derive(Clone, PartialEq, Oneof)]
pub enum RequestUnion {
    #[prost(message, tag = "1")]
    Range(RangeRequest),
    #[prost(message, tag = "2")]
    Put(PutRequest),
    #[prost(message, tag = "3")]
    Delete(DeleteRangeRequest),
    #[prost(message, tag = "4")]
    Txn(TxnRequest),
}

#[derive(Clone, PartialEq, Message)]
pub struct ResponseOp {
    #[prost(oneof = "ResponseUnion", tags = "1, 2, 4")]
    pub response: Option<ResponseUnion>,
}

#[derive(Clone, PartialEq, Oneof)]
pub enum ResponseUnion {
    #[prost(message, tag = "1")]
    Range(RangeResponse),
    #[prost(message, tag = "2")]
    Put(PutResponse),
    #[prost(message, tag = "4")]
    Txn(TxnResponse),
}

#[derive(Clone, PartialEq, Message)]
pub struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<RequestOp>,
    #[prost(message, repeated, tag = "3")]
    pub failure: Vec<RequestOp>,
}

#[derive(Clone, PartialEq, Message)]
pub struct TxnResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
    #[prost(message, repeated, tag = "3")]
    pub responses: Vec<ResponseOp>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct StatusRequest {}

#[derive(Clone, PartialEq, Message)]
pub struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(string, tag = "2")]
    pub version: String,
    #[prost(int64, tag = "3")]
    pub db_size: i64,
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    #[prost(uint64, tag = "6")]
    pub raft_term: u64,
    #[prost(string, repeated, tag = "8")]
    pub errors: Vec<String>,
    #[prost(bool, tag = "10")]
    pub is_learner: bool,
}

/// Lists all alarms: the fields that are left out default to `GET`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct AlarmRequest {}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AlarmResponse {
    #[prost(message, repeated, tag = "2")]
    pub alarms: Vec<AlarmMember>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct AlarmMember {
    #[prost(int32, tag = "2")]
    pub alarm: i32,
}

impl AlarmMember {
    /// The name of its `AlarmType`.
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        match self.alarm {
            1 => "NOSPACE",
            2 => "CORRUPT",
            _ => "UNKNOWN",
        }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AuthenticateRequest {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub password: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AuthenticateResponse {
    #[prost(string, tag = "2")]
    pub token: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    pub create_request: Option<WatchCreateRequest>,
}

#[derive(Clone, PartialEq, Message)]
pub struct WatchCreateRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
    #[prost(bool, tag = "4")]
    pub progress_notify: bool,
    #[prost(int32, repeated, tag = "5")]
    pub filters: Vec<i32>,
    #[prost(bool, tag = "8")]
    pub fragment: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct WatchResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(bool, tag = "3")]
    pub created: bool,
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
    #[prost(bool, tag = "7")]
    pub fragment: bool,
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<Event>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Event {
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
}

/// A request, with its method and its response.
pub trait Call: Message {
    type Response: Message + Default;
    const PATH: &str;

    /// Whether a member without a leader should reject it at once, instead of letting it wait.
    fn needs_leader(&self) -> bool {
        true
    }
}

impl Call for RangeRequest {
    type Response = RangeResponse;
    const PATH: &str = "/etcdserverpb.KV/Range";

    fn needs_leader(&self) -> bool {
        !self.serializable
    }
}

impl Call for PutRequest {
    type Response = PutResponse;
    const PATH: &str = "/etcdserverpb.KV/Put";
}

impl Call for DeleteRangeRequest {
    type Response = DeleteRangeResponse;
    const PATH: &str = "/etcdserverpb.KV/DeleteRange";
}

impl Call for TxnRequest {
    type Response = TxnResponse;
    const PATH: &str = "/etcdserverpb.KV/Txn";
}

impl Call for StatusRequest {
    type Response = StatusResponse;
    const PATH: &str = "/etcdserverpb.Maintenance/Status";

    fn needs_leader(&self) -> bool {
        false
    }
}

impl Call for AlarmRequest {
    type Response = AlarmResponse;
    const PATH: &str = "/etcdserverpb.Maintenance/Alarm";
}

impl Call for AuthenticateRequest {
    type Response = AuthenticateResponse;
    const PATH: &str = "/etcdserverpb.Auth/Authenticate";
}

impl Call for WatchRequest {
    type Response = WatchResponse;
    const PATH: &str = "/etcdserverpb.Watch/Watch";
}

impl Compare {
    #[must_use]
    pub fn absent(key: Bytes) -> Self {
        Self { result: EQUAL, target: TARGET_CREATE, key, to: Some(TargetUnion::CreateRevision(0)) }
    }

    #[must_use]
    pub fn changed_at(key: Bytes, revision: i64) -> Self {
        Self { result: EQUAL, target: TARGET_MOD, key, to: Some(TargetUnion::ModRevision(revision)) }
    }

    /// It also holds for an absent key.
    #[must_use]
    pub fn unchanged_since(key: Bytes, revision: i64) -> Self {
        Self { result: LESS, ..Self::changed_at(key, revision + 1) }
    }
}

impl RequestOp {
    #[must_use]
    pub fn get(key: Bytes) -> Self {
        Self { request: Some(RequestUnion::Range(RangeRequest { key, ..RangeRequest::default() })) }
    }

    #[must_use]
    pub fn put(key: Bytes, value: Bytes) -> Self {
        Self { request: Some(RequestUnion::Put(PutRequest { key, value })) }
    }

    #[must_use]
    pub fn delete(key: Bytes) -> Self {
        Self { request: Some(RequestUnion::Delete(DeleteRangeRequest { key })) }
    }

    #[must_use]
    pub fn nested(request: TxnRequest) -> Self {
        Self { request: Some(RequestUnion::Txn(request)) }
    }

    /// Its size in a request.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.encoded_len()
    }
}

impl TxnResponse {
    /// The result of its first operation, if that is a read.
    #[must_use]
    pub fn found(&self) -> &[KeyValue] {
        match self.responses.first().and_then(|first| first.response.as_ref()) {
            Some(ResponseUnion::Range(found)) => &found.kvs,
            _ => &[],
        }
    }
}
