//! What a node does about bytes that its disk has damaged.
//!
//! | damage | response |
//! |---|---|
//! | a record, in a segment or in the commit log | The node [abstains](register::damage) for that key until the others restore it |
//! | a segment | Its readable records move on, and the file is deleted ([`mend`]) |
//! | the database | It is built anew. If that may have lost anything, the node counts as a lost disk ([`rebuild`]) |
//!
//! Damage is found by the request that meets it, at a start, or by the [`scrub`].

pub(super) mod files;
mod mend;
pub(super) mod rebuild;
mod requests;
mod scrub;
