//! The mission rule, which decides what a drone does now: continue, hold, charge first, return its parcel, or stay on the ground.
//!
//! [`Rule::decide`] is a pure function of a drone's record, its order and the zones in force. The dispatcher, the report API and drone-sim
//! all follow it, so none of them needs another to keep a drone safe.
//!
//! - No drone is sent into a zone in force, except to land at a charger before the zone applies.
//! - No drone takes off inside a zone that applies, or while it is stopped and not recalled.
//! - A drone turns to a charger while it still has a reserve for the way there.
//! - Decisions do not oscillate. [`Decision::apply`] stores an interruption in the record, and resuming takes more battery than continuing.
//!
//! | module | job |
//! |---|---|
//! | `rule` | decides; `rule::stop` for stopped drones, and `rule::notice` before a closure |
//! | `ground` | whether a drone is on the ground |
//! | `reserve` | the battery levels at which decisions change |
//! | `stopover` | the chargers over which a parcel reaches its destination |
//! | `waiting` | where an idle drone may fly to wait for orders |
//! | `decision` | the result, and the record that follows from it |
//! | `goal` | the result as a real drone gets it, with waypoints |
//! | `trouble`, `record` | an interruption and its reason, as stored in a drone's record |

mod decision;
mod goal;
mod ground;
mod record;
mod reserve;
mod rule;
mod stopover;
pub(crate) mod trouble;
mod waiting;

pub use self::decision::Decision;
pub use self::goal::{Goal, GoalAction};
pub use self::rule::{Rule, is_in_closed_airspace};
pub use self::trouble::{Action, Reason, Trouble};

#[cfg(test)]
mod tests;
