//! Scripted histories. Unlike a seed, each keeps its meaning when the servers change.

mod hardware;
mod old_files;
mod watches;
