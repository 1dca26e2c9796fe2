//! Scripted histories. Unlike a seed, each keeps its meaning when the servers change.

mod clocks;
mod deadlines;
mod hardware;
mod old_files;
mod repair;
mod reservations;
mod scans;
mod watches;
