//! The dispatcher's engine in a small city under a virtual clock: whole lives of orders, and everything that may go wrong on the way.

#![expect(clippy::unwrap_used, reason = "helpers of tests may panic as well: that is the report")]

mod as_simulated;
mod bad_telemetry;
mod charging;
mod city;
mod compare;
mod confirmations;
mod control;
mod crashes;
mod energy;
mod faults;
mod fleet_kind;
mod fleet_size;
mod flights;
mod large_rounds;
mod lost_drones;
mod many_dispatchers;
mod missions;
mod no_fly;
mod orders;
mod outlooks;
mod reach;
mod reconcile;
mod reposition;
mod requests;
mod scheduled;
mod sequences;
mod small_fleets;
mod starvation;
mod support;
mod swaps;
mod waits;
mod work;
