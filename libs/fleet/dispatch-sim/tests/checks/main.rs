//! Whole simulation runs, through the public interface.

mod benchmarks;
mod fleets;
mod worlds;
