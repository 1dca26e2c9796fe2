//! The distributor's rules, without I/O.
//!
//! - `destination`, `sending`, `configuration`, `health_check`: who receives, and how; `vault`: how their secrets are stored
//! - `masking`, `masked_url`: how responses hide those; `keyring`: what signs; `change`: partial changes of rules and subscriptions
//! - `destination_filter`, `transform`, `masked_fields`, `client_certificate`: the options of a destination
//! - `submission`: what programs may send; `distribution`: what is sent, and its status; `webhook`: the message
//! - `event`, `order`, `order_step`, `alert`, `delivery_health`: what happens;
//!   `rule`, `filter`, `generation`: what decides about it; `allowance`, `diagnostics`:
//!   the limits and the warnings of users' expressions
//! - `subscription`: who gets reports; `due`, `schedule`, `period`: when; `report`, `tally`: what they say
//! - `presentation`, `local_time`, `spreadsheet`, `order_table`, `report_file`: how people get them; `all_tenants`: who may count all orders
//! - `event_types`: the catalogue of what is sent; `schema`: the JSON Schemas of tenants' own types; `tenant`: their limits
//! - `caller`: who sends a request; `ownership`: whose rows they read; `page`: which part of a list they get; `task`: the jobs
//! - `message`, `lists`: how messages are found and counted; `waiting`: why one has not arrived

pub(crate) mod alert;
pub(crate) mod all_tenants;
pub(crate) mod allowance;
pub(crate) mod caller;
pub(crate) mod change;
pub(crate) mod client_certificate;
pub(crate) mod configuration;
pub(crate) mod delivery_health;
pub(crate) mod destination;
pub(crate) mod destination_filter;
pub(crate) mod diagnostics;
pub(crate) mod distribution;
pub(crate) mod due;
pub(crate) mod event;
pub(crate) mod event_types;
pub(crate) mod filter;
pub(crate) mod generation;
pub(crate) mod health_check;
pub(crate) mod keyring;
pub(crate) mod lists;
pub(crate) mod local_time;
pub(crate) mod masked_fields;
pub(crate) mod masked_url;
pub(crate) mod masking;
pub(crate) mod message;
pub(crate) mod order;
pub(crate) mod order_step;
pub(crate) mod order_table;
pub(crate) mod ownership;
pub(crate) mod page;
pub(crate) mod period;
pub(crate) mod placement;
pub(crate) mod presentation;
pub(crate) mod report;
pub(crate) mod report_file;
pub(crate) mod rule;
pub(crate) mod schedule;
pub(crate) mod schema;
pub(crate) mod sending;
pub(crate) mod spreadsheet;
pub(crate) mod stored;
pub(crate) mod submission;
pub(crate) mod subscription;
pub(crate) mod tally;
pub(crate) mod task;
pub(crate) mod tenant;
pub(crate) mod transform;
pub(crate) mod vault;
pub(crate) mod waiting;
pub(crate) mod webhook;
