//! Events and their types.
//!
//! - `event`: an event, and patterns for its name; `order`, `order_step`, `alert`: the events of orders and alerts
//! - `event_types`: the catalogue; `generation`: keeps new types from receivers that were stored earlier
//! - `fields`: whether a payload can have a field; `sample`: payloads for test messages

pub(crate) mod alert;
pub(crate) mod event;
pub(crate) mod event_types;
pub(crate) mod fields;
pub(crate) mod generation;
pub(crate) mod order;
pub(crate) mod order_step;
pub(crate) mod sample;
