//! kvfront over nodes in this process: real kvstores on port 0 with databases in temporary folders, and stand-ins that misbehave on
//! command. One binary, every test on its own cluster.

#![expect(
    clippy::unwrap_used,
    reason = "a panic in a test, its helpers included, is the report"
)]

mod changing;
mod collecting;
mod conditions;
mod consistency;
mod counters;
mod damage;
mod disks;
mod etcd_groups;
mod expiry;
mod faults;
mod following;
mod hints;
#[path = "../../../tests/idle_clock.rs"]
mod idle_clock;
mod kv;
mod lock_holders;
mod lock_waits;
mod locks;
mod membership;
mod on_etcd;
mod outdated_backends;
mod prefixes;
mod program;
mod released_paths;
mod repairing;
mod replication;
mod request_ids;
mod ring_reads;
mod ring_requests;
mod ring_support;
mod scans_and_batches;
#[path = "../../../tests/speed.rs"]
mod speed;
mod stand_in;
mod starting;
mod support;
mod watch;
mod watch_crowds;
