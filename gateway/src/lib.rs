//! The public REST API and the dashboard.
//!
//! Promises:
//! - An order answered with 201 is in the KV. Its record is also the outbox: the hint on the bus and the
//!   index entry follow in the background, with bounded queues. Losing them does not lose the order.
//! - With an `Idempotency-Key`, exactly one answer is 201, even if requests race or a gateway dies half-way;
//!   see `submit`.
//! - Many viewers cost no more KV reads than one; see `coalesce`.
//! - A client that hangs up never cancels a half-done write.
//!
//! Where to look:
//! - `routes`: what is served; `slashes`: paths with surplus slashes
//! - `submit`: how an order gets into the KV; `cancel`; `listing`: reads; `visibility`: who sees which order
//! - `control`: an operator's actions; `close`: ends an order, for `cancel` and `control`
//! - `index`, `hints`, `status`, `idempotency`: background loops
//! - `feed`: `GET /events`; `playback`: `GET /playback`; `cluster`: `GET /cluster`; `stats`: counts of deliveries
//! - `zones`: the city, and `/zones`
//! - `order_index`: finds orders by their reference
//! - `report`: the reports of real drones
//! - `alerts`: what is wrong now, and when each drone last reported
//! - `history`: archives and removes ended orders
//! - `page`: the dashboard's files; `openapi`: the API's document, and the page `/docs`

mod alerts;
mod app;
mod asset;
mod body;
mod cancel;
mod clock;
mod close;
mod cluster;
mod coalesce;
mod config;
mod control;
mod error;
mod feed;
mod handler;
mod hash;
mod hints;
mod history;
mod idempotency;
mod index;
mod listing;
mod openapi;
mod order_body;
mod order_index;
mod page;
mod playback;
mod quorum;
mod report;
mod retry;
mod routes;
mod run;
mod sender;
mod slashes;
mod stats;
mod status;
mod submit;
mod tiles;
mod traces;
mod visibility;
mod weight;
mod zones;

pub use cluster::{ChaosService, ChaosServices, ChaosTask, TaskState};
pub use config::Config;
pub use history::HistoryArgs;
pub use run::{run, run_switches, run_with_rabbit};
