//! Scripted histories. Unlike a seed, each keeps its meaning when the servers change.

mod clocks;
mod hardware;
mod old_files;
mod watches;
