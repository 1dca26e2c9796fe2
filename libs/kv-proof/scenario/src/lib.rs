//! Runs a script of requests and faults on the real protocol, one message at a time, and explains each step.
//!
//! The proposer, the acceptor and the repair jobs are those of `register`. This crate replaces only network, disks and clock. It has no
//! I/O and no randomness, so a script always gives the same [`Trace`]. `docs/learn/scenarios.md` describes the language.
//!
//! ```
//! let trace = scenario::run("ann put x 1\nrun\nbob get x\nrun", None).unwrap();
//! assert_eq!(trace.operations[1].response.as_deref(), Some("1"));
//! assert_eq!(trace.verdict.kind, scenario::VerdictKind::Linearizable);
//! ```
//!
//! | stage | modules |
//! | --- | --- |
//! | input | `script`, `parse`, `lessons`, `challenges` |
//! | execution | `runner` turns lines into steps of the `cluster`, which connects each `proposer` and `node` through the `network` |
//! | removing a rule | `rules`, `switch` |
//! | the verdict | `history`, `verdict`, and for a challenge `assessment` |
//! | output | `trace`, `narration`, `notation`, `choices`, `waiting`, `transcript`, `error` |

mod assessment;
mod challenges;
mod choices;
mod cluster;
mod error;
#[cfg(test)]
mod exercises;
mod history;
mod lessons;
mod names;
mod narration;
mod network;
mod node;
mod notation;
mod parse;
mod proposer;
#[cfg(test)]
mod random_walks;
mod rules;
mod runner;
mod script;
mod switch;
mod text;
mod trace;
mod transcript;
mod verdict;
mod waiting;

pub use challenges::Challenge;
pub use lessons::{Catalog, Lesson, Limits, catalog};
pub use parse::MAX_SCRIPT_BYTES;
pub use rules::Rule;
pub use runner::{MAX_STEPS, attempt, run};
pub use switch::Switch;
pub use text::Text;
pub use trace::{
    Assessment, Condition, Fate, LineError, Message, NodeState, Operation, RecordState, Role, Step, StepKind, Trace,
    Verdict, VerdictKind, Wait,
};
