//! The public REST API and the dashboard.
//!
//! Promises:
//! - An order that got 201 is in the KV. Its record is also the outbox: the notification on the bus and the
//!   index entry follow in the background, with bounded queues. Losing them does not lose the order.
//! - With an `Idempotency-Key`, exactly one response is 201, even if requests race or a gateway dies half-way;
//!   see `orders::submit`.
//! - Many viewers cost no more KV reads than one; see `kv::coalesce`.
//! - A client that hangs up never cancels a half-done write.
//!
//! Where to look. A module imports only modules that are listed after it:
//! - `run`: start-up; `routes`: the route table; `app`: builds the state of each feature
//! - `fleet_kind`: whether the data are real or a demo
//! - `control`: an operator's actions; `report`: the reports of real drones; `overview`: `GET /stats` and `GET /slo`
//! - `cluster`: `GET /cluster` and fault injection; `scenarios`: the KV's protocol on a simulated cluster
//! - `openapi`: the API's document, and the page `/docs`; `config`: the settings
//! - `dashboard`: its files, and `GET /playback`; `feed`: `GET /events`
//! - `drones`: reads drones; `orders`: places, reads and cancels orders
//! - `alerts`: what is wrong now, and when each drone last reported
//! - `removal`: deletes old orders; `order_index`: finds orders by their reference; `archive`: keeps ended orders in PostgreSQL
//! - `stats`: counts of deliveries; `zones`: the city, and `/zones`; `idempotency`: the entries of idempotency keys
//! - `api`: helpers for handlers; `kv`: retries and shared reads of the KV; `clock` and `hash`

mod alerts;
mod api;
mod app;
mod archive;
mod clock;
mod cluster;
mod config;
mod control;
mod dashboard;
mod drones;
mod feed;
mod fleet_kind;
mod hash;
mod idempotency;
mod kv;
mod openapi;
mod order_index;
mod orders;
mod overview;
mod removal;
mod report;
mod routes;
mod run;
mod scenarios;
mod stats;
mod zones;

pub use archive::HistoryArgs;
pub use cluster::{ChaosService, ChaosServices, ChaosTask, TaskState};
pub use config::Config;
pub use run::{run, run_switches, run_with_rabbit};
