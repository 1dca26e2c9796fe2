//! Carries out workflows: JSON documents that say which services to call in which order, what to wait for, which people to ask, and how
//! to undo each step if a later one fails.
//!
//! Promises:
//! - A step is called again until it has a clear answer, always under the same idempotency key, whatever crashes in between.
//! - When a workflow fails or is cancelled, what was done is undone, the last thing first, each exactly once.
//! - No service is called before the call is committed to the database.
//! - Workflows that start one another come to an end.
//!
//! Where to look:
//! - `core`: what a workflow does next, without I/O
//! - `engine`: applies events to stored workflows; `log`: records them; `tell`: sends notifications
//! - `caller`: the jobs, above all calls; `sending`: requests; `responses`: what they return; `callbacks`: results that come later
//! - `starts`: how workflows start, by a `start_request` or by `triggers`; `chains`: the limits of workflows that start workflows
//! - `external_events`: events from elsewhere; `services`: what may be called
//! - `definitions`, `workflows` and `overview`: what the API stores and shows; `api`: the routes; `openapi`: their description
//! - `database`: which one is used; `tables`: its schema; `sweep`: retention; `metrics`: counters and gauges

mod api;
mod callbacks;
mod caller;
mod chains;
mod config;
mod core;
#[cfg(test)]
mod crashes;
mod database;
mod definitions;
mod engine;
mod external_events;
mod job_kinds;
mod log;
mod metrics;
mod openapi;
mod overview;
mod own_services;
mod responses;
mod run;
mod sending;
mod services;
mod start_request;
mod starts;
mod sweep;
mod tables;
mod tell;
mod triggers;
mod workflows;

pub use config::Config;
pub use run::run;
