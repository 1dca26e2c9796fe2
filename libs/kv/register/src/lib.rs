//! The replicated register: keeps reads, writes, CAS and locks of one key linearizable on any two of three nodes.
//!
//! Sans-I/O: messages go in, messages come out, time is passed in. There are no sockets, no disk, no `async` and no clock here, so the
//! very same code runs behind HTTP and SQLite and under a seeded simulator.
//!
//! | concept | file |
//! | --- | --- |
//! | consistent hashing | [`partition.rs`](partition), then `kvfront/src/ring/consistent_hashing.rs` |
//! | last write wins | [`command/lww.rs`](command::lww) |
//! | read repair | [`paxos/proposer/read_repair.rs`](paxos::proposer::read_repair) |
//! | hinted handoff | [`repair/hinted_handoff.rs`](repair::hinted_handoff) |
//! | compare-and-swap | [`command/cas.rs`](command::cas) |
//! | locks, leases and fencing | [`command/lock.rs`](command::lock), [`command/fence.rs`](command::fence) |
//! | consensus (CASPaxos) | [`paxos.rs`](paxos), [`paxos/acceptor.rs`](paxos::acceptor), [`paxos/proposer.rs`](paxos::proposer) |
//! | quorums | [`paxos/quorum.rs`](paxos::quorum) |
//! | hybrid logical clocks | [`paxos/ballot.rs`](paxos::ballot) |
//! | Merkle trees, for anti-entropy | [`repair/merkle.rs`](repair::merkle) |
//! | garbage collection of tombstones | [`repair/tombstone_gc.rs`](repair::tombstone_gc) |
//! | recovery from a lost disk | [`membership.rs`](membership), `voting.rs`, [`repair/refill.rs`](repair::refill) |
//! | nodes that resume a snapshot | [`rollback.rs`](rollback) |
//! | messages that arrive twice | [`duplicates.rs`](duplicates) |
//! | adding and removing nodes | [`reconfiguration.rs`](reconfiguration) |
//! | availability zones | `reconfiguration/zones.rs` |
//! | failure detection, congestion control | [`timing.rs`](timing) |
//! | cached scan pages | [`revalidation.rs`](revalidation) |
//! | node and cluster identity | [`identity.rs`](identity) |
//! | stored records and wire messages | [`state.rs`](state), [`message.rs`](message), [`failure.rs`](failure) |
//! | invariants, checked at run time | [`invariant.rs`](invariant) |
//! | named rules, and mutation testing | [`mutants.rs`](mutants) |
//!
//! # Three nodes
//!
//! Nodes 0 and 1 are the key's *homes*, and node 2 is its *spare*. A write misses one home, and the next read repairs it.
//!
//! ```
//! use std::collections::VecDeque;
//!
//! use register::command::{Answer, Command};
//! use register::paxos::acceptor::{Change, decide};
//! use register::paxos::proposer::{Action, Consistency, Coordinator, Event, Limits, Members, Operation, Outcome, Retry};
//! use register::{Ballot, Key, Lists, Record, RequestId};
//!
//! const NOW_MS: u64 = 1_700_000_000_000;
//!
//! struct Cluster {
//!     coordinator: Coordinator,
//!     disks: [Option<Record>; 3],
//!     down: Option<usize>,
//! }
//!
//! impl Cluster {
//!     /// Plays the network: carries messages between proposer and acceptors until the operation ends.
//!     fn run(&mut self, id: u64, command: Command) -> Answer {
//!         let names = vec!["a".into(), "b".into(), "c".into()];
//!         let members = Members { lists: Lists::one(2, 3), names, suspected: vec![false; 3] };
//!         let retry = Retry::Never(RequestId(id));
//!         let mut operation = Operation::new(Key::data("k"), command, retry, Consistency::Quorum, members, true);
//!         let mut events = VecDeque::from([Event::Start]);
//!         while let Some(event) = events.pop_front() {
//!             for action in operation.handle(&mut self.coordinator, NOW_MS, event) {
//!                 match action {
//!                     Action::Send { round, rank, .. } if self.down == Some(rank) => {
//!                         events.push_back(Event::Failed { round, rank, delivered: false, reason: "down".into() });
//!                     }
//!                     Action::Send { round, rank, request } => {
//!                         let decision = decide(self.disks[rank].as_ref(), Ballot::ZERO, &request);
//!                         if let Change::Put(record) = decision.change {
//!                             self.disks[rank] = Some(record);
//!                         }
//!                         events.push_back(Event::Reply { round, rank, reply: decision.reply });
//!                     }
//!                     Action::Wake { .. } => {} // Nothing is slow here, so no timer fires.
//!                     Action::Done(Outcome::Answered { answer, .. }) => return answer,
//!                     Action::Done(failure) => panic!("{failure:?}"),
//!                 }
//!             }
//!         }
//!         panic!("no quorum")
//!     }
//!
//!     fn copies(&self) -> [Option<&str>; 3] {
//!         self.disks.each_ref().map(|disk| disk.as_ref()?.state.as_ref()?.value.as_deref())
//!     }
//! }
//!
//! let (incarnation, max_skew_ms, seed) = (1, 500, 7);
//! let coordinator = Coordinator::new(incarnation, max_skew_ms, Limits::default(), seed);
//! let mut cluster = Cluster { coordinator, disks: [None, None, None], down: None };
//! let put = |json: &str| Command::Put { value: json.into(), ttl_ms: None, fence: None };
//!
//! // A write goes to both homes.
//! cluster.run(1, put("1"));
//! assert_eq!(cluster.copies(), [Some("1"), Some("1"), None]);
//!
//! // While a home is down, the spare takes its copy.
//! cluster.down = Some(1);
//! cluster.run(2, put("2"));
//! assert_eq!(cluster.copies(), [Some("2"), Some("1"), Some("2")]);
//!
//! // The home is back. The last write wins, and the read repairs the stale copy.
//! cluster.down = None;
//! assert!(matches!(cluster.run(3, Command::Get), Answer::Value { value, .. } if &*value == "2"));
//! assert_eq!(cluster.copies(), [Some("2"); 3]);
//! ```

pub mod command;
pub mod damage;
pub mod display;
pub mod duplicates;
pub mod expiry;
pub mod failure;
pub mod hash;
pub mod identity;
pub mod invariant;
pub mod membership;
pub mod message;
pub mod mutants;
pub mod partition;
pub mod paxos;
pub mod reconfiguration;
pub mod repair;
pub mod revalidation;
pub mod rollback;
pub mod scan;
pub mod state;
pub mod timing;
pub mod voting;

pub use membership::{Epoch, Standing};
pub use message::{Envelope, EnvelopeReply, Reply, Request};
pub use paxos::ballot::{Ballot, HlcTime};
pub use paxos::quorum::Lists;
pub use state::{Key, Lineage, Record, RequestId, State};
