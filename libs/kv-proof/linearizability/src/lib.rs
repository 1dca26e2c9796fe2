//! Checks whether a single register (or lock) could have given the responses that clients got.
//!
//! # What is checked
//!
//! Clients call operations of a store and get responses. Each operation lasts from its call to its response, and may overlap others. The
//! history is *linearizable* if one can choose a moment for each operation, between its call and its response, such that a single register
//! that runs the operations one by one at these moments gives exactly the same responses. Then nobody can distinguish the store from a
//! single register, however many nodes it has and whatever fails. Each key can be checked separately: if the history of every key is
//! linearizable, the whole history is.
//!
//! An operation with an unknown outcome has [`NEVER`] as the time of its response: it may take effect once at any time after its call, or
//! not at all. An operation that certainly had no effect does not belong in the history.
//!
//! There are two specifications ([`ModelKind`]). The operations of a key determine which one applies:
//!
//! - a *register* with reads, writes, deletes, compare-and-swap and increments. Its state is a value, and the highest fence of a change. A
//!   change with a lower fence must be rejected with exactly that number. A change without a fence is always allowed and keeps the number.
//! - a *lock*. Its state is the holder's token, whether it is owned, and the last fence. An acquisition requires a free lock and gets a
//!   higher fence than all before it. The lock is released by its token, without a token if it has no owner, or by an [`Op::End`]. An
//!   inspection and a rejected acquisition must name the holder's owner and fence.
//!
//! An [`Op::End`] stands for the expiry of a value or a lock; no client calls it. [`one_holder`] checks separately which clients may
//! rely on holding an expiring lock at a given time.
//!
//! ```
//! use linearizability::{Entry, Op, check};
//!
//! let mut history = vec![
//!     Entry::new(0, 1, 0, 5, Op::Write(Some(3))), // client 0, key 1, from 0 to 5
//!     Entry::new(1, 1, 2, 9, Op::Cas { expected: Some(3), new: Some(7), swapped: Some(true) }),
//!     Entry::new(2, 1, 4, 12, Op::Read(Some(3))),
//! ];
//! assert!(check(&history).is_ok());
//!
//! history[2].called = 10; // after the CAS had returned: 3 was gone
//! let violation = check(&history).unwrap_err();
//! assert_eq!(violation.history[violation.stuck[0]].op, Op::Read(Some(3)));
//! ```
//!
//! # How to read a timeline
//!
//! A [`Violation`] displays itself as a [`timeline`]; call [`shrink()`] on its history first. This is the one of the history above:
//!
//! ```text
//! time  c0  c1  c2
//!    0  ┬            c0 ▸ write 3
//!    2  │   ┬        c1 ▸ cas 3→7
//!    5  ┴   │        c0 ◂ write 3 ok  #1
//!    9      ┴        c1 ◂ cas 3→7 ok  #2
//!   10          ┬    c2 ▸ read
//!   12          ┴    c2 ◂ read → 3  ✗
//! ```
//!
//! There is one lane per client; an operation lasts from its call (`┬`) to its response (`┴`). Time flows down and is not to scale. `✗`
//! marks the first response that makes the history impossible to explain. The numbers `#1`, `#2` give an order that explains all responses
//! before it. There may be other such orders, and operations without a number need not have happened. To find the mistake, look for an
//! earlier response that contradicts the marked one. Here it is the CAS: it returned before the read was called, so no read may return 3
//! again. `?` stands for a response that never came, `∅` for an absent value, and the lane `·` for values that may expire from then on.
//!
//! # How it works
//!
//! The checker uses Wing & Gong's search (1993) with Lowe's cache of configurations (2017), see `search/explore.rs`. The problem is hard in
//! general, so the search has a budget. A history that is not decided within it is reported as [`ViolationKind::Undecided`] and never
//! passes. Thousands of operations on one key stay within the budget because nearly every write has its own value.

mod cut;
mod history;
mod holder;
mod model;
mod search;
mod shrink;
pub mod timeline;
mod violation;

pub use history::{Entry, Holder, ModelKind, NEVER, Op, Time, Value};
pub use holder::one_holder;
pub use search::{Checker, Stats, check};
pub use shrink::shrink;
pub use violation::{Violation, ViolationKind};
