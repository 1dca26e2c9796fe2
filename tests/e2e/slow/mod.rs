//! A slow link or disk costs time, and nothing else. `scripts/bench slow` measures how much.

mod cluster;
mod disk;
mod link;
