//! Tests of the engine, the store and the worker together.

mod crashes;
mod schedule_crashes;
mod tree_limits;
