//! The result of a check that did not pass.

use crate::history::{Entry, ModelKind};

/// The kind of a violation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ViolationKind {
    /// No order of the operations explains every response.
    NotLinearizable,
    /// Two clients held the lock at once.
    TwoHolders,
    /// The search used up its budget without a result. This must never count as a pass.
    Undecided,
    /// The history is malformed: a response before its call, or operations of both a lock and a register on one key.
    Malformed,
}

/// The history of one key that did not pass. It displays itself with its [`timeline`](crate::timeline).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The key.
    pub key: u32,
    /// The kind of violation.
    pub kind: ViolationKind,
    /// The specification of the key; `None` if its operations do not determine it.
    pub model: Option<ModelKind>,
    /// All operations of the key, sorted by their call.
    pub history: Vec<Entry>,
    /// The longest order found that explains part of the history, as indices into `history`. No operation can follow it.
    pub order: Vec<usize>,
    /// The indices in `history` of the operations where the search got stuck: one of them had to come next, but none could.
    pub stuck: Vec<usize>,
    /// An explanation of one or more lines: what was expected, and what was found.
    pub explanation: String,
}
