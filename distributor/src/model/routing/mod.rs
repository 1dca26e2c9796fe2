//! Routes events to destinations.
//!
//! - `rule`, `subscription`: what users set up; `filter`: the events that they select; `change`: partial updates
//! - `allowance`, `diagnostics`: the limits and the warnings of users' expressions
//! - `rule_input`, `replacement`: how a rule's template meets masks and filters

pub(crate) mod allowance;
pub(crate) mod change;
pub(crate) mod diagnostics;
pub(crate) mod filter;
pub(crate) mod replacement;
pub(crate) mod rule;
pub(crate) mod rule_input;
pub(crate) mod subscription;
