//! The distributor's rules, without I/O.
//!
//! - `events`: what happens; `routing`: who gets it; `messages`: what is sent; `destinations`: where it goes
//! - `reports`: summaries of a period; `schema`: the JSON Schemas of tenants' own event types
//! - `tenants`: callers, ownership and limits; `secrets`: how they are stored, rotated and hidden
//! - `with_terms`: the requests that have terms beside their own fields
//! - `lists`, `page`: lists, statistics and pagination; `stored`: the stored form of values; `task`: the jobs

pub(crate) mod destinations;
pub(crate) mod events;
pub(crate) mod lists;
pub(crate) mod messages;
pub(crate) mod page;
pub(crate) mod reports;
pub(crate) mod routing;
pub(crate) mod schema;
pub(crate) mod secrets;
pub(crate) mod stored;
pub(crate) mod task;
pub(crate) mod tenants;
pub(crate) mod with_terms;
