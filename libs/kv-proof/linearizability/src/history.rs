//! Histories: the operations of the clients and their responses.

use std::fmt;
use std::num::NonZeroU32;

/// A point in time, in any unit that only grows (simulated milliseconds, monotonic nanoseconds, …). All clients must use the same clock.
pub type Time = u64;

/// The time of a response that never came. As the time of a call: the operation was never called.
pub const NEVER: Time = u64::MAX;

/// An interned value; `None` means absent. The result is correct in any case, but the search is fast only if every write has its own value.
pub type Value = Option<u32>;

/// The holder of a lock, as reported to other clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Holder {
    /// The token of its acquisition, if that was owned. So each owned acquisition has to use a name of its own.
    pub owner: Option<u32>,
    /// The fence of its acquisition.
    pub fence: u64,
}

/// An operation and its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Op {
    /// A read, and the value it returned.
    Read(Value),
    /// An unconditional write. With `None` it is a delete.
    Write(Value),
    /// A compare-and-swap by value. If every write has its own value, a compare-and-swap by version is equivalent. A delete by version is a
    /// swap to `None`.
    Cas {
        /// The expected value.
        expected: Value,
        /// The new value.
        new: Value,
        /// Whether it swapped; `None`: unknown.
        swapped: Option<bool>,
    },
    /// A failed compare-and-swap that reported the current value. Prefer it to `Cas { swapped: Some(false), .. }`, which omits that value.
    /// Without it the checker misses more errors, and long wrong histories become much harder to refute.
    CasMissed {
        /// The expected value.
        expected: Value,
        /// The value it found.
        found: Value,
    },
    /// Adds to the value, which is then a number and no mere name. An absent value counts as 0. The sum must fit a value.
    Incr {
        /// The amount to add.
        by: NonZeroU32,
        /// The value it made; `None`: unknown.
        result: Option<u32>,
    },
    /// Acquires a lock. The fence it got is in the entry.
    Acquire {
        /// A token that belongs to this acquisition only.
        token: u32,
        /// Whether the lock has an owner. If so, a release without its token does not free it.
        owned: bool,
        /// Whether it acquired the lock; `None`: unknown.
        took: Option<bool>,
    },
    /// A rejected acquisition that reported the holder. Prefer it to `Acquire { took: Some(false), .. }`, which omits the holder.
    AcquireMissed(Holder),
    /// An inspection of a lock, and the holder it returned; `None`: the lock was free.
    Inspect(Option<Holder>),
    /// Releases a lock.
    Release {
        /// The token of the lock. `None` releases it for any holder, unless the lock is owned.
        token: Option<u32>,
        /// True if the response was that the lock is free, even if it already was. False if another client holds it. `None`: unknown.
        freed: Option<bool>,
    },
    /// Extends the time of a lock.
    Renew {
        /// The token of the lock.
        token: u32,
        /// Whether the lock was still held; `None`: unknown.
        held: Option<bool>,
    },
    /// The expiry of a value, or of the lock with this token. No client calls it. It may happen at any moment from `called` on, or never if
    /// the value is gone before. If `returned` is set, it happens by that time. A lock that is renewed may expire from its first expiry
    /// time on, unless each renewal is known to have come in time.
    End(u32),
}

impl Op {
    /// True for operations on a lock, false for those on a register, none for an expiry, which may belong to either.
    pub(crate) fn is_of_lock(&self) -> Option<bool> {
        match self {
            Self::Read(_) | Self::Write(_) | Self::Cas { .. } | Self::CasMissed { .. } | Self::Incr { .. } => {
                Some(false)
            }
            Self::Acquire { .. } | Self::Release { .. } | Self::Renew { .. } => Some(true),
            Self::AcquireMissed(_) | Self::Inspect(_) => Some(true),
            Self::End(_) => None,
        }
    }

    /// The holder that the response names.
    pub(crate) fn holder(&self) -> Option<Holder> {
        match *self {
            Self::AcquireMissed(holder) => Some(holder),
            Self::Inspect(holder) => holder,
            _ => None,
        }
    }

    /// The number that an increment with a known result has found. 0 may also be an absent value.
    pub(crate) fn counted_from(&self) -> Option<u32> {
        match *self {
            Self::Incr { by, result } => result?.checked_sub(by.get()),
            _ => None,
        }
    }
}

/// One operation of one client on one key.
///
/// Leave an operation out of the history if it certainly had no effect (*unavailable*), or if it is a read without a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The client. It matters only for drawings.
    pub client: u32,
    /// The key. Keys do not interact, so each is checked separately.
    pub key: u32,
    /// The time of the call. Entries with [`NEVER`] are ignored.
    pub called: Time,
    /// The time of the response. [`NEVER`] means that the operation is pending for ever or that its outcome is unknown: it may take effect
    /// once, at any time after `called`, or never. An entry whose `op` has an unknown outcome counts as pending, whatever this field says.
    pub returned: Time,
    /// The fence of a write, or the fence that an acquisition got.
    pub fence: Option<u64>,
    /// The highest fence of the key, if this change was rejected because of it. It changed nothing then.
    pub refused_below: Option<u64>,
    /// The operation.
    pub op: Op,
}

impl Entry {
    /// An entry without a fence.
    #[must_use]
    pub const fn new(client: u32, key: u32, called: Time, returned: Time, op: Op) -> Self {
        Self { client, key, called, returned, fence: None, refused_below: None, op }
    }

    /// Adds a fence.
    #[must_use]
    pub const fn fenced(mut self, fence: u64) -> Self {
        self.fence = Some(fence);
        self
    }

    /// Marks the operation as rejected because the key had seen the fence `seen`.
    #[must_use]
    pub const fn refused(mut self, seen: u64) -> Self {
        self.refused_below = Some(seen);
        self
    }

    /// True if every explanation has to include the operation: it has returned, and its outcome is known.
    pub(crate) fn is_certain(&self) -> bool {
        let is_known = !matches!(
            self.op,
            Op::Cas { swapped: None, .. }
                | Op::Incr { result: None, .. }
                | Op::Acquire { took: None, .. }
                | Op::Release { freed: None, .. }
                | Op::Renew { held: None, .. }
        );
        self.returned != NEVER && (is_known || self.refused_below.is_some())
    }

    /// True for an increment that may or may not take effect. It may make any value.
    pub(crate) fn is_open_increment(&self) -> bool {
        matches!(self.op, Op::Incr { .. }) && !self.is_certain() && self.refused_below.is_none()
    }
}

/// The specification that a key has to follow. The key's operations determine which one applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ModelKind {
    /// A register with compare-and-swap and increments, whose writes may carry fences.
    Register,
    /// A lock. Every acquisition gets a higher fence than all before it.
    Lock,
}

impl ModelKind {
    /// The specification for the operations of one key; `None` if they mix register and lock operations. A key with only expiries is a
    /// register.
    #[must_use]
    pub fn of(history: &[Entry]) -> Option<Self> {
        let mut models = history.iter().filter_map(|entry| entry.op.is_of_lock());
        let lock = models.next().unwrap_or(false);
        models.all(|other| other == lock).then_some(if lock { Self::Lock } else { Self::Register })
    }
}

/// `7`, or `∅` for an absent value.
pub(crate) fn shown(value: Value) -> String {
    value.map_or_else(|| "∅".to_owned(), |value| value.to_string())
}

impl fmt::Display for Holder {
    /// `held by 3 with fence 5`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.owner {
            Some(owner) => write!(f, "held by {owner} with fence {}", self.fence),
            None => write!(f, "held with fence {}", self.fence),
        }
    }
}

impl fmt::Display for Op {
    /// The operation without its response: `cas 3→7`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Read(_) => f.write_str("read"),
            Self::Write(None) => f.write_str("delete"),
            Self::Write(value) => write!(f, "write {}", shown(value)),
            Self::Cas { expected, new, .. } => write!(f, "cas {}→{}", shown(expected), shown(new)),
            Self::CasMissed { expected, .. } => write!(f, "cas {}→…", shown(expected)),
            Self::Acquire { token, owned, .. } => write!(f, "acquire {token}{}", if owned { " (owned)" } else { "" }),
            Self::Incr { by, .. } => write!(f, "incr +{by}"),
            Self::AcquireMissed(_) => f.write_str("acquire"),
            Self::Inspect(_) => f.write_str("inspect"),
            Self::Release { token: None, .. } => f.write_str("release"),
            Self::Release { token: Some(token), .. } => write!(f, "release {token}"),
            Self::Renew { token, .. } => write!(f, "renew {token}"),
            Self::End(value) => write!(f, "{value} ends"),
        }
    }
}

impl fmt::Display for Entry {
    /// The operation with its response: `cas 3→7 fence 5 ok`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.op)?;
        if let Some(fence) = self.fence {
            write!(f, " fence {fence}")?;
        }
        if let Some(seen) = self.refused_below {
            return write!(f, " refused below {seen}");
        }
        let known = |succeeded: bool| if succeeded { " ok" } else { " failed" };
        match self.op {
            Op::End(_) => Ok(()),
            _ if !self.is_certain() => f.write_str(" ?"),
            Op::Read(value) | Op::Incr { result: value, .. } => write!(f, " → {}", shown(value)),
            Op::Inspect(None) => f.write_str(" → free"),
            Op::Inspect(Some(holder)) => write!(f, " → {holder}"),
            Op::AcquireMissed(holder) => write!(f, " failed, {holder}"),
            Op::CasMissed { found, .. } => write!(f, " found {}", shown(found)),
            Op::Write(_) => f.write_str(" ok"),
            Op::Cas { swapped: outcome, .. }
            | Op::Acquire { took: outcome, .. }
            | Op::Release { freed: outcome, .. }
            | Op::Renew { held: outcome, .. } => f.write_str(outcome.map_or(" ?", known)),
        }
    }
}
