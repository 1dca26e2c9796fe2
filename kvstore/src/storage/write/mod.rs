//! The write path. A [`job`] waits in a queue, from which the [`thread`] takes many at once. The [`writer`] runs the acceptor on them as
//! a [`batch`], and responds after their [`commit`]. After a failed sync, [`recovery`] reopens the files.

pub(super) mod batch;
mod commit;
pub(super) mod job;
mod recovery;
pub(super) mod shared;
pub(super) mod thread;
pub(super) mod writer;
