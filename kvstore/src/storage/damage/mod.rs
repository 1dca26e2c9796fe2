//! Detection and repair of disk corruption.
//!
//! | damage | response |
//! |---|---|
//! | a record, in a segment or in the commit log | The node [abstains](register::damage) for that key until the others restore it |
//! | a segment | Its readable records are copied, and the file is deleted ([`repair`]) |
//! | the database | It is rebuilt. If that may have lost anything, the node counts as a lost disk ([`rebuild`]) |
//! | ballots from the future | The node continues empty, and is refilled ([`set_aside`]) |
//!
//! Damage is found by the request that meets it, at a start, or by the [`scrub`].

pub(super) mod rebuild;
mod repair;
pub(super) mod repair_state;
mod requests;
mod scrub;
pub(super) mod set_aside;
