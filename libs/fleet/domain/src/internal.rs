//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::condition::unreadable_hold::{has_unreadable_hold, replace_trouble};
pub use crate::control::stops::{Permission, Stop, Stops, drones_have_same_marks, have_same_marks};
pub use crate::delivery::assignment::{
    AssignmentRejection, AssignmentRequest, AssignmentState, RevisedEntry, aborted_pickups, with_aborted_pickup,
};
pub use crate::events::delivery_end::end_of;
pub use crate::keys::bookmark::ORDERS_READ;
pub use crate::keys::stops::{STOP_PREFIX, stop_key};
pub use crate::mission::ground::depends_on_stops;
pub use crate::mission::rule::stop::held_on_ground;
