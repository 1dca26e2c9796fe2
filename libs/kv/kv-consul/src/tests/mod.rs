//! Several adapters on one store in memory, on a paused clock. `tests/consul` compares the HTTP API with a real Consul.

mod deadlines;
mod interleavings;
mod lists;
mod memory;
mod rig;
mod rules;
