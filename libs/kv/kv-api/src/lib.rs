//! The JSON shapes, limits and key rules of the KV API: one place for what kvfront and kvstore serve and `kv-client` speaks.
//!
//! Values travel as raw JSON text ([`RawValue`]), so that a number comes back exactly as it was written.

mod answers;
mod batch_op;
mod bodies;
mod capacity;
pub mod check_codes;
pub mod consul;
mod counter;
mod damage;
mod disk;
mod export;
mod feed_run;
mod holders;
mod lock;
mod node_report;
mod prefix;
mod received;
mod request;
pub mod reserved;
mod ring;
mod rules;
pub mod schema;
mod token;
mod zones;

pub use register::reconfiguration::{Zones, list_len_of, split_zone};
pub use serde_json::value::RawValue;

pub use answers::{AnswerError, stored_value};
pub use batch_op::{BatchAnswer, BatchBody, BatchOp, NamedOp};
pub use bodies::*;
pub use capacity::{Capacity, MemoryStatus};
pub use counter::{DEFAULT_INCREMENT, IncrAnswer, IncrRequest};
pub use damage::{DamageReport, DamagedKey, KeyKind, MAX_DAMAGE_REPORT_KEYS, NodeDamage, RescueAnswer, RescueBody};
pub use disk::{DiskState, DiskStatus, MAX_COUNTER_BYTES, is_growth};
pub use export::{ExportItem, ExportPage, ExportQuery};
pub use feed_run::FeedRun;
pub use lock::{
    AcquireQuery, LockAnswer, LockChange, LockPage, LockStatus, LocksQuery, OkAnswer, ReleaseQuery, RenewQuery,
    WaitingAcquireQuery,
};
pub use node_report::{HINTS_HEADER, NodeReport};
pub use prefix::{CountAnswer, CountQuery, DeletePrefixAnswer, DeletePrefixFailure, DeletePrefixQuery};
pub use received::{CasRequest, DeleteQuery, IgnoredField, Operation, ReceivedBatch, ReceivedOp};
pub use request::{ParseRequestNameError, REQUEST_ATTEMPT_HEADER, REQUEST_ID_HEADER, RequestName};
pub use ring::{
    ChangeEnd, MAX_RING_NODES, NodeDescription, NodeEntry, NodeRole, NodeStanding, PhaseSeen, RingBody, RingNode,
    RingPhase, RingStatus,
};
pub use rules::*;
pub use token::Token;
pub use zones::{NodePreview, NodesByZone, RingPreview, nodes_by_zone, zone_in};
