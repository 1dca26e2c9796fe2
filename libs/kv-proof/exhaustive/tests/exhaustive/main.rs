//! Explorations of the real protocol, and of wrong ones that they must detect.

mod plans;
mod protocol;
mod reductions;
mod ring;
mod wrong;
