//! Fleets of one to five real drones that do not always do as planned. The dispatcher is judged by what then happens.

mod cases;
mod estimates;
mod priorities;
mod properties;
mod town;
