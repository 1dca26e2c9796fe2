//! The whole system as users run it: real programs, real sockets, and free ports everywhere.
//!
//! A test that needs a tool is ignored with the reason `needs …`, and fails if it is run without it. One that takes long is ignored with
//! `long: …`. `--include-ignored` runs both kinds.
//!
//! - `process`: starts, kills, pauses and restarts one program. `cluster`: starts kvstores and kvfronts for all tests.
//! - `system`: all programs, connected as in the compose file.
//! - `installation`: `dronedispatch up` with its commands, and a shop beside it.
//! - `one_command`: `dronedispatch up`. `orders`: the API that order generators rely on. `kv`: the guarantees of the KV.
//! - `real_fleet`: real data are never simulated.
//! - `faults`: programs killed and stopped under load. `contract`: bad input.
//! - `fleet`: every order ends properly while programs are killed at random.
//! - `take_over`: another dispatcher takes over the work of a killed one in time.
//! - `shards`: several drone-sims share a fleet.
//! - `synced`: a write is on two disks before it is acknowledged, and survives failing syncs.
//! - `identity`: wrong URLs and copied files harm no cluster.
//! - `full_disks`: the KV on small file systems that fill up.
//! - `slow`: the KV recovers from an overloaded link, and reports a hung disk.
//! - `damage`: a node's disk returns wrong bytes or errors.
//! - `released`: data folders of released versions.
//! - `backup`: taken under load, and restored; its `drill` loses a whole closed installation.
//! - `history`: ended orders go to PostgreSQL while gateways die.
//! - `downtime`: everything stops with work under way, and returns 9 and 100 days later.
//! - `on_etcd`: the whole system, TLS and clocks with etcd as the engine.
//! - `no_fly`: no drone flies over a no-fly zone.
//! - `city_files`: `up --city` and `dronedispatch city`.
//! - `twice`: every order is sent twice while programs die.
//! - `traces`: each order has a single trace.
//! - `examples`: the example programs of the manual.
//! - `workflows`: the example workflows, from the command line.
//! - `overload`: far more requests at once than a kvfront accepts.
//! - `bursts`: every server stays within its memory limit of Compose.
//! - `register`: the KV alone. A checker verifies every response while one node after the other has a fault.

mod backup;
mod bursts;
mod city_files;
mod cluster;
mod contract;
mod damage;
#[cfg(target_os = "linux")]
mod downtime;
mod examples;
mod faults;
mod fleet;
mod full_disks;
mod history;
mod identity;
mod installation;
mod kv;
mod large_values;
mod no_fly;
mod on_etcd;
mod one_command;
mod orders;
mod overload;
mod process;
mod real_fleet;
mod register;
mod released;
mod shards;
mod slow;
mod synced;
mod system;
mod take_over;
mod traces;
mod twice;
mod workflows;
