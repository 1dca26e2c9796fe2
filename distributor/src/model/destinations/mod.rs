//! Who receives messages, and how.
//!
//! - `destination`: a registered receiver; `edit`: a request to change it; `sending`: the part of it that an attempt needs
//! - `configuration`, `client_certificate`: how it is reached; `placement`: topic, key and partition in Kafka
//! - `destination_filter`, `transform`, `masked_fields`: which events it gets, and in which form
//! - `health_check`, `delivery_health`: whether it works

pub(crate) mod client_certificate;
pub(crate) mod configuration;
pub(crate) mod delivery_health;
pub(crate) mod destination;
pub(crate) mod destination_filter;
pub(crate) mod edit;
pub(crate) mod health_check;
pub(crate) mod masked_fields;
pub(crate) mod placement;
pub(crate) mod sending;
pub(crate) mod transform;
