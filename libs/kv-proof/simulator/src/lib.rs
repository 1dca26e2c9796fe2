//! Deterministic simulation of a KV cluster: the real protocol code on a simulated network, disks and clocks, in one thread.
//!
//! A [`Kind`] is a scenario, and a *world* is the cluster that one seed generates from it. A `Nemesis` is a type of fault, as in Jepsen.
//! A world passes if its clients' history is linearizable and its replicas converge. Some must also make progress on slow
//! hardware (`liveness.rs`). Start reading at `run.rs` and `world.rs`.

mod background;
mod catalog;
mod client;
mod convergence;
mod coordinator;
mod copies;
mod damage;
mod event;
mod faults;
mod generator;
mod ids;
mod kind;
mod kinds;
mod liveness;
mod measure;
mod membership;
mod mutants;
mod nemesis;
mod network;
mod node;
mod overrides;
mod plan;
mod queue;
mod report;
mod ring;
mod rng;
mod rollback;
mod rules;
mod run;
mod scan;
mod slab;
mod sweep;
mod task;
mod time;
mod trace;
mod workload;
mod world;

pub use catalog::{MUTANTS, pinned};
pub use kind::Kind;
pub use measure::{Effort, Found, Measured, TABLE_HEAD, measure, repin};
pub use mutants::{Catalogued, ShellMutant, Wrong};
pub use nemesis::{LETTERS, Nemeses};
pub use overrides::{Burden, Sort, Tilt};
pub use report::{Report, command, explain, write_svg};
pub use ring::{Changes, RingCounts};
pub use run::{Counts, Failure, Runner, Spec};
pub use sweep::{Sweep, Swept};
pub use workload::Work;
pub use world::Limits;
