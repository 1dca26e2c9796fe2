//! The distributor over HTTP, with receivers and a KV in this process.
//!
//! Each test has its own SQLite file, or with `TEST_POSTGRES=1` its own PostgreSQL database.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a panic here is the report")]

mod alerts;
mod amqp;
mod backup;
mod client_certificates;
mod customers;
mod delivery_health;
mod destinations;
mod downtime;
mod editing;
mod encryption;
mod endpoints;
mod erasure;
mod event_types;
mod events;
mod files;
mod filters;
mod gate;
mod keys;
mod lanes;
mod lists;
mod mail;
mod mail_server;
mod masks;
mod messages;
mod options;
mod ordering;
mod ownership;
mod pairs;
mod patches;
mod people;
mod postgres;
mod rate_limits;
mod reach;
mod receiver;
mod recipients;
mod repeated_items;
mod report_files;
mod report_formats;
mod report_tenants;
mod reporting;
mod reports;
mod rules;
mod service;
mod several;
mod sftp_keys;
mod signing;
mod sshd;
mod streams;
mod submissions;
mod tenants;
mod terms;
mod values;
mod warnings;

use test_support::eventually;
