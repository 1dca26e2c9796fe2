//! A change of the ring, from its request to the tidying after it. [`register::ring`] holds the rules, and says why they are safe.
//!
//! | module | job |
//! | --- | --- |
//! | [`request`] | begins or abandons a change, once its [`layout`] is valid and a [`probe`] of the nodes finds no [`rejection`] |
//! | [`mover`] | the worker: follows the change, and drives it while this kvfront holds the [`lease`] |
//! | [`copying`] | fills the future homes, then proposes the joint document |
//! | [`joint`] | looks at every list that changes, then proposes the next ring; goes back to copying if that ring is not well |
//! | [`tidying`] | leaves each key on its homes and nowhere else |
//! | [`progress`] | what every kvfront shows of it |
//!
//! All three phases find their work alike: [`trees`] says which leaves differ, and [`listing`] which keys. So the next driver does
//! only what is left. Everything here lies under one document, and ends with it.

mod batches;
mod copy_keys;
mod copying;
mod driving;
mod estimate;
mod joint;
mod layout;
mod lease;
mod listing;
mod mover;
mod needs;
mod nodes;
mod probe;
mod progress;
mod rejection;
pub(crate) mod request;
mod tidying;
mod trees;

pub(crate) use self::mover::Mover;
pub(crate) use self::nodes::role;
pub(crate) use self::progress::{Board, Progress};
pub(crate) use self::rejection::Rejection;
