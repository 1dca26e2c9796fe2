//! kvfront over nodes in this process: real kvstores on port 0 with databases in temporary folders, and fake nodes that misbehave on
//! command. One binary, every test on its own cluster. Those that mostly wait run [on virtual time](simulated).

#![expect(clippy::unwrap_used, reason = "a panic in a test, its helpers included, is the report")]

mod anti_entropy;
mod conditions;
mod consistency;
mod counters;
mod damage;
mod disks;
mod empty_nodes;
mod etcd_groups;
mod expiry;
mod fake_node;
mod faults;
mod hints;
mod kv;
mod lock_holders;
mod lock_waits;
mod locks;
mod many_watchers;
mod membership;
mod on_etcd;
mod outdated_backends;
mod poll_backoff;
mod prefixes;
mod program;
mod replication;
mod request_ids;
mod ring_changes;
mod ring_reads;
mod ring_requests;
mod ring_support;
mod ring_sync;
mod rollbacks;
mod scan_cache;
mod scans_and_batches;
mod simulated;
mod slow_link;
mod startup;
mod support;
mod tombstone_gc;
mod unidentified_nodes;
mod watch;
