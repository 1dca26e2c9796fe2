//! A model checker that explores every execution of a small register within stated bounds, using the real state machines.
//!
//! There is one key with two homes and a spare, two or three coordinators, and a few operations. A *world* is one global state: nodes,
//! processes, coordinators, ring documents and messages in flight.
//!
//! [`explore`] visits every world that can be reached from the start of a
//! [`Configuration`], breadth first. It stops at the first violation and reports a shortest path to it.
//!
//! # What is real
//! The acceptor's `decide`, the proposer's `Operation` with its `Coordinator` (clock, ballots, reservations), `HandOver` and `Collect` are
//! the code of `libs/kv/register`, compiled with its deliberate mistakes. So are the ring's `Document`, `adopt`, `RingRules`, `CopyKey` and
//! `Verification`. Modelled here is only that a node rejects requests under an older document, and that documents are written once.
//!
//! # What may happen
//! - A message in flight may arrive at any moment, in any order, or never. This covers loss, delay, partitions and crashed nodes: a node
//!   sends a response only when its content is durable, so a crash loses nothing but messages.
//! - Timers that are armed (spare, phase, pause) may fire at any moment, in any order. Wall clocks stand still or jump (bounded).
//! - A client may call an operation as soon as [`Planned::after`] allows it. Earlier operations that still run reach their deadline at that
//!   moment. An operation that takes no further step stands for a coordinator that died. Every prefix of an execution contains such
//!   operations, and every prefix is checked. An operation at another coordinator stands for a restart with empty memory.
//! - Requests may be repeated and connections refused, each a bounded number of times.
//!
//! # A ring that changes
//! A [`RingChange`] moves the key to other lists, out of five nodes. Every request is sent under one document.
//! - A document is written as early as the protocol allows: at once, or for [`RingStep::Complete`] when the key has passed the
//!   verification. That misses nothing, because nobody has to learn of it.
//! - A node may take any written document at any moment, and takes it at the latest with a request under it. With
//!   [`RingChange::lazy_nodes`] it takes it only then. That leaves out early rejections, which differ from lost requests only in that the
//!   sender learns of them. A test compares the histories.
//! - The mover may inspect any node of both lists at any moment, any number of times.
//! - An operation is called under [`Planned::document`], however old that is by then, and may move to [`Planned::moves_to`] at any moment.
//! - A node that has slept through a whole ring is not refilled: it stays out.
//!
//! # What is checked
//! After every response, the history so far (including pending operations) must be linearizable; `libs/kv-proof/linearizability` checks
//! that. After every request, no promise, accepted ballot or floor of a node may have fallen, a node must not accept what it rejected
//! before, and each ballot must have only one state. When a node adopts a document, neither its document nor the ring's bar or floor may
//! fall.
//!
//! # What "exhaustive" means
//! If an exploration finds nothing, then no execution of the configuration violates these rules, provided that each operation begins at
//! most [`Bounds::rounds`] rounds, at most [`Bounds::timeouts`] spare and phase timers fire, at most [`Bounds::lost_answers`] responses to
//! requests that changed a node are lost (with prompt responses), and the other bounds hold. Requests may be lost without bound.
//! [`Report::beyond`] counts what was cut off. Worlds are told apart by 128-bit fingerprints. Among 10^8 worlds, the chance that two share
//! one is below 10^-22.
//!
//! # What is left out, and why nothing is missed
//! - *Idle messages* ([`Configuration::drop_refused`]) are dropped. These are responses that no process awaits (a machine's round numbers
//!   only grow, and it takes one response per node and round), and requests whose response no process awaits and which the node rejects. A
//!   node that rejects a request rejects it for ever, and this is checked too.
//! - *Deadlines* are reached only just before the call of an operation that has to wait for them. A deadline sends no message and tells the
//!   client nothing that could be ordered with other events, so every other execution can be rearranged into one of these.
//! - *A last read* that comes after everything else is called at once. Its requests may still arrive at any later time.
//! - *Prompt responses* ([`Configuration::prompt_answers`]) arrive at once or never. A late response is added to the set of responses of
//!   its round, and nobody sees it before the operation moves on. Take the responses that made the operation move on, let them arrive at
//!   once, and lose the others. Then the operation moves on when the last of these responses was given, or earlier. It sends the same
//!   messages, which may arrive as late as before, and it returns earlier, which only adds to what the history has to explain. This
//!   argument depends on how rounds are evaluated at present, and it holds only for coordinators that do not run two operations at a time.
//!   So a test compares the histories with and without prompt responses, and one exploration does without them.
//!
//! # Requests repeated by the transport
//! A change that all nodes rejected counts as never sent. That is wrong if a node accepted an earlier copy, and the sender sees only the
//! rejection of a later one. Real nodes withhold such a rejection (`register::duplicates`), which makes it a lost response. The nodes here
//! do not, so [`Bounds::transport_repeats`] shows within a few steps why that is needed. [`Bounds::duplicates`] covers the copies that
//! arrive *after* the delivery that got the response.
//!
//! # Why not `stateright`
//! `stateright` 0.31 has 65 crates in its dependency tree (an HTTP server and a browser interface among them). It hashes whole states field
//! by field into 64-bit fingerprints, and keeps a path with each waiting state. Here a world is an array of some twenty numbers. Each state
//! of a part is stored once (the "collapse compression" of SPIN, Holzmann 1997), and each step of a state machine is computed once and then
//! looked up. This takes tens of bytes per world, and requires of the register's types only `Clone` and `Debug`.

mod bounds;
mod configuration;
mod delivery;
mod documents;
mod engine;
mod error;
mod fingerprint;
mod history;
mod message;
mod mistake;
mod mover;
mod narration;
mod node;
mod process;
mod ring_change;
mod search;
mod start;
mod step;
mod succession;
mod topology;
mod transitions;
mod verb;
mod world;

pub use bounds::Bounds;
pub use configuration::{Chore, Configuration, FIRST_VALUE, Planned, PlannedChore, Start};
pub use mistake::Mistake;
pub use ring_change::{FIRST_LIST, RingChange, RingStep};
pub use search::{Counterexample, Report, explore, explore_with};
pub use topology::NODES;
pub use verb::Verb;
