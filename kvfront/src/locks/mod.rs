//! Waiting for locks and inspecting them, on either engine.
//!
//! A lock is a lease: it expires unless it is renewed, so a crashed holder cannot block the others forever. Acquiring, renewing and releasing
//! are single commands (`libs/kv/register/src/command/lock.rs`). This module adds what takes more than one.
//!
//! - `status`: who holds a lock, and the list of those that are held.
//! - `waiters`: the acquisitions that wait in this kvfront, and their one subscription to changes of locks.
//! - `queue`: the waiters of one lock, of which only the first acts. `waiter`: one acquisition, from its arrival to its response.
//! - `history`: a lock's observed changes, which keep a `Request-Id` valid for longer than the lock remembers it.

mod history;
mod queue;
pub(crate) mod status;
mod waiter;
mod waiters;

pub(crate) use self::waiter::Acquisition;
pub(crate) use self::waiters::{MAX_LOCK_WAITERS, Waiters};
