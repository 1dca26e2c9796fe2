//! Simulates a whole cluster of registers in one thread, driven by one seed.

mod background;
mod catalog;
mod client;
mod compat;
mod event;
mod faults;
mod front;
mod ids;
mod kind;
mod kinds;
mod measure;
mod membership;
mod mix;
mod mutants;
mod nemesis;
mod network;
mod node;
mod plan;
mod queue;
mod report;
mod rest;
mod ring;
mod rng;
mod run;
mod slab;
mod sweep;
mod task;
mod tilt;
mod time;
mod trace;
mod work;
mod world;

pub use catalog::{MUTANTS, pinned};
#[doc(hidden)]
pub use compat::*;
pub use kind::Kind;
pub use measure::{Effort, Found, Measured, TABLE_HEAD, measure, repin};
pub use mutants::{Catalogued, ShellMutant, Wrong};
pub use nemesis::{LETTERS, Nemeses, Nemesis};
pub use report::{Report, command, explain, write_svg};
pub use ring::{Changes, RingCounts};
pub use run::{Counts, Failure, Runner, Spec};
pub use sweep::{Sweep, Swept};
pub use tilt::{Burden, Sort, Tilt};
pub use work::Work;
pub use world::Limits;
