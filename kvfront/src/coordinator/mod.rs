//! The coordinator: runs a client's command on the replicas of its key.
//!
//! There is no leader. Any kvfront can coordinate any key: it finds the replicas on the [ring](crate::ring), sends them the protocol's
//! messages, and responds once a quorum has replied. `register` decides what to send; this module adds sockets, timers and limits.
//!
//! | module | job |
//! | --- | --- |
//! | `bootstrap` | finds the ring document at start-up |
//! | `current` | holds the [`Coordinator`] of the newest ring document (the versioned cluster configuration) |
//! | `execute` | runs a command under one document, in the next three steps |
//! | `admission` | sheds load beyond `MAX_CONCURRENT_OPS` |
//! | `key_queue` | queues the writes to one key, so that they do not preempt each other |
//! | `driver` | feeds replies and time to the protocol's state machine |

pub(crate) mod admission;
pub(crate) mod bootstrap;
mod current;
mod driver;
mod execute;
pub(crate) mod key_queue;

pub use self::current::CoordinatorHandle;
pub(crate) use self::current::follow_successor;
pub use self::execute::Coordinator;
pub use crate::model::not_started::NotStarted;
