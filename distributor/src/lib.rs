//! Sends order events, reports and other programs' results to those who subscribed.
//!
//! A *distribution* is what somebody submits. A *delivery* is one distribution on its way to one *destination*. An
//! *order* is what a drone flies.
//!
//! Promises:
//! - What was accepted arrives, or ends as a failed delivery that can be replayed. A delivery is a job of the crate
//!   `jobs`, created in the transaction that accepts the distribution.
//! - A delivery may arrive more than once, always under the same `webhook-id`.
//! - A destination that does not answer delays only its own deliveries.
//!
//! Where to look:
//! - `api`: the HTTP routes; `openapi`: its description
//! - `caller`: who sends a request; `creator`: what customers may see; `unassigned`: rows without a creator
//! - `destination`: who receives; `audience`: the receivers of an `event`; `subscriber`, `rules` and `filter`: what decides about that
//! - `patterns` and `ignored`: warnings about a request; `diagnostics`: warnings from evaluating a stored filter; `allowance`: how
//!   much work that may take
//! - `submission` and `batch`: what programs ask to send; `distribution`: what is sent; `status` and `batch_progress`: what
//!   became of it
//! - `delivery`: one attempt and its result; `channels`: the protocols; `webhook`: the message; `health`: whether a
//!   receiver works
//! - `orders`: events from the orders in the KV; `reporting`: reports, and who gets them when; `stream`: events for those who
//!   read them live
//! - `vault`: how secrets are stored; `tables` and `stored_chain`: the database; `sweep`: what is deleted when; `privacy`: what is known about a
//!   person; `audit`: who changed what; `stats`: how much was sent

mod allowance;
mod api;
mod audience;
mod audit;
mod batch;
mod batch_progress;
mod caller;
mod channels;
mod config;
mod creator;
mod delivery;
mod destination;
mod diagnostics;
mod distribution;
mod event;
mod filter;
mod health;
mod ignored;
mod openapi;
mod orders;
mod patterns;
mod privacy;
mod quota;
mod reporting;
mod rules;
mod run;
mod stats;
mod status;
mod stored_chain;
mod stream;
mod submission;
mod subscriber;
mod sweep;
mod tables;
mod unassigned;
mod vault;
mod webhook;

pub use config::Config;
pub use run::run;
