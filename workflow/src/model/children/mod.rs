//! Steps that start workflows of their own: one for each item of a `for_each`, or one child workflow. Both are called children.
//!
//! A parent and its child never change in the same transaction. The parent sends [orders](messages::Order), the child sends
//! [reports](messages::Report), and each is an event for its receiver. They may cross, and orders may overtake each other. So the
//! parent numbers its orders with a *turn*: a child ignores an order of an earlier turn, and the parent a report of an earlier turn.
//!
//! ```text
//! run ─ all have ended ──────────────────────────────→ completed ─ the parent compensates → undo → compensated
//!     └ one fails, or the step is cancelled → cancel → undo → failed | cancelled
//! ```
//!
//! - `messages`: orders and reports; `tracker`: a step's record of its children; `scope`: the parent's values, for items
//! - `parent`, `child`: the rules of each side; `limits`: the limits that they share

mod child;
mod limits;
pub(crate) mod messages;
mod parent;
#[cfg(test)]
mod random_tests;
pub(crate) mod scope;
pub(crate) mod tracker;
