//! What one transaction does: each operation applies the rules of `model` and stores the result with `store`.
//!
//! A transaction may be repeated, so an operation has no effect outside it. After a commit whose reply was lost, submissions,
//! batches, reports and added rules find their own rows; the other operations run again.
//!
//! - `submit`: accepts submissions and batches; `routing`: finds the receivers of an event
//! - `completion`: what follows when a distribution ends; `control`: cancels and replays; `obstacles`: why not to send again
//! - `configure`: stores destinations, rules and subscriptions; `reports`: sends a report
//! - `change`, `delete`: change and delete those; `references`: what names a destination
//! - `callbacks`: the secret that signs them; `privacy`: exports and erases
//! - `tenants`, `data_types`: change a tenant's settings and schemas
//! - `messages`: opens, cancels and resends a message; `notices`: reports a destination's trouble
//! - `progress`: publishes the starts and steps of workflows; `expected`: the payloads that a receiver can expect
//! - `addresses`: warns of addresses that bypass a destination's masks or do not suit it

pub(crate) mod addresses;
pub(crate) mod callbacks;
pub(crate) mod change;
pub(crate) mod completion;
pub(crate) mod configure;
mod context;
pub(crate) mod control;
pub(crate) mod data_types;
pub(crate) mod delete;
pub(crate) mod expected;
pub(crate) mod messages;
pub(crate) mod notices;
mod obstacles;
pub(crate) mod privacy;
pub(crate) mod progress;
mod references;
pub(crate) mod report_files;
pub(crate) mod reports;
pub(crate) mod routing;
pub(crate) mod submit;
pub(crate) mod tenants;

pub(crate) use self::context::{Context, Storage};
