//! Worlds that check progress as well as safety: the faults end, the slowness stays, and then requests must succeed and repair must finish.
//!
//! - `kinds`: the hardware, the load and the demands of each kind.
//! - `lanes`: kvfront's transport over a link of limited bandwidth, with the rules of [`register::timing`].
//! - `load`: clients with a fixed rate, the incident, and the verdict.
//! - `repair`: background work in paced groups.
//!
//! Pages and membership requests take no bandwidth here, and no value is large enough for a lane of its own.

mod kinds;
mod lanes;
mod load;
mod repair;
pub(crate) mod state;

pub(crate) use self::kinds::{KINDS, conditions_of};
