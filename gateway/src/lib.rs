//! The public REST API and the dashboard.
//!
//! Promises:
//! - An order answered with 201 is in the KV. Its record is also the outbox: the notification on the bus and the
//!   index entry follow in the background, with bounded queues. Losing them does not lose the order.
//! - With an `Idempotency-Key`, exactly one answer is 201, even if requests race or a gateway dies half-way;
//!   see `orders::submit`.
//! - Many viewers cost no more KV reads than one; see `kv::coalesce`.
//! - A client that hangs up never cancels a half-done write.
//!
//! Where to look:
//! - `api`: the routes; `run`: start-up; `app`: the shared state
//! - `orders`: placing, reading and cancelling orders; `control`: an operator's actions
//! - `kv`: retries and shared reads of the KV
//! - `feed`: `GET /events`; `cluster`: `GET /cluster`; `stats`: counts of deliveries
//! - `zones`: the city, and `/zones`
//! - `order_index`: finds orders by their reference
//! - `report`: the reports of real drones
//! - `alerts`: what is wrong now, and when each drone last reported
//! - `history`: archives and removes ended orders
//! - `scenarios`: the KV's protocol on a simulated cluster
//! - `dashboard`: its files, and `GET /playback`; `openapi`: the API's document, and the page `/docs`

mod alerts;
mod api;
mod app;
mod clock;
mod cluster;
mod config;
mod control;
mod dashboard;
mod feed;
mod hash;
mod history;
mod kv;
mod openapi;
mod order_index;
mod orders;
mod report;
mod run;
mod scenarios;
mod stats;
mod zones;

pub use cluster::{ChaosService, ChaosServices, ChaosTask, TaskState};
pub use config::Config;
pub use history::HistoryArgs;
pub use run::{run, run_switches, run_with_rabbit};
