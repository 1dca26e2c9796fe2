//! The city in the KV: stored in chunks, switched by one CAS, and followed by every program.
//!
//! | key | holds |
//! |---|---|
//! | `zones_config` | the *head*: a small city whole, or a large one without its geometry and with a reference to [`Chunks`] |
//! | `zones_fallback` | the last head that could be used |
//! | `zones_geometry:ID:N` | chunk N of a geometry. Every write has a new ID, so chunks never change |
//! | `zones_geometry:ID:spare:N` | a copy for `zones_fallback`, so that a damaged chunk does not take the last good city with it |
//!
//! Guarantees:
//! - A reader gets one whole city, never parts of two: [`store`] writes the chunks first, and then switches the head.
//! - Only [`store`] writes `zones_config`, and only over the version that its caller has seen.
//! - While the head cannot be used, every [`Follower`] uses the fallback and has a [`Problem`].
//! - The [`Sweeper`] removes chunks that no head refers to, and that no writer can still refer to.

mod chunks;
mod follower;
mod head;
mod load;
mod problem;
mod snapshot;
mod source;
mod store;
mod sweeper;
mod work;

pub use chunks::{Chunks, SetId};
pub use follower::Follower;
pub use head::Tag;
pub use load::Loaded;
pub use problem::Problem;
pub use snapshot::{Origin, Snapshot, Status};
pub use source::{Found, Source};
pub use store::{StoreError, store};
pub use sweeper::{Sweeper, Swept};
