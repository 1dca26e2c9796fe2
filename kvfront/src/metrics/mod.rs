//! kvfront's Prometheus metrics. Names are prefixed with `kvfront_` in `/metrics`.

mod read_repairs;
mod ring;

use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use register::command::{Answer, Command};
use register::paxos::proposer::Outcome;
use service::metrics::{Metrics, latency_histogram};

pub(crate) use self::read_repairs::ReadRepairs;
use self::ring::RingMetrics;

/// Bounds of the envelope size histogram, in messages.
const ENVELOPE_BOUNDS: [f64; 13] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 2048.0, 4096.0];

/// The values of the label `call`.
pub(crate) const NODE_CALLS: [&str; 13] = [
    "exchange",
    "scan",
    "page",
    "hashes",
    "node",
    "refill",
    "disk",
    "damage",
    "expired",
    "changes",
    "ring",
    "identity",
    "set-aside",
];

/// The kinds of register operations, for the label `op`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpKind {
    Get,
    Put,
    Delete,
    Cas,
    Lock,
    Unlock,
    Renew,
    Inspect,
    Incr,
    Settle,
}

impl From<&Command> for OpKind {
    fn from(command: &Command) -> Self {
        match command {
            Command::Get => Self::Get,
            Command::Put { .. } => Self::Put,
            Command::Delete { .. } | Command::WriteIf { new: None, .. } => Self::Delete,
            Command::Cas { .. } | Command::WriteIf { .. } => Self::Cas,
            Command::Acquire { .. } => Self::Lock,
            Command::Release { .. } => Self::Unlock,
            Command::Renew { .. } => Self::Renew,
            Command::Inspect => Self::Inspect,
            Command::Increment { .. } => Self::Incr,
        }
    }
}

impl OpKind {
    const fn label(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Cas => "cas",
            Self::Lock => "lock",
            Self::Unlock => "unlock",
            Self::Renew => "renew",
            Self::Inspect => "inspect",
            Self::Incr => "incr",
            Self::Settle => "settle",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OpLabels {
    op: &'static str,
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct KindLabels {
    op: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NodeErrorLabels {
    node: String,
    call: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CollectedLabels {
    kind: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct WatchEventLabels {
    kind: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct WatchGapLabels {
    cause: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NodeLabels {
    node: String,
}

/// The counters, gauges and histograms of one kvfront.
#[derive(Debug)]
pub struct CoordinatorMetrics {
    pub(crate) ring: RingMetrics,
    ops: Family<OpLabels, Counter>,
    op_seconds: Family<KindLabels, Histogram>,
    ops_running: Gauge,
    ops_rejected_in_queue: Counter,
    cas_conflicts: Counter,
    read_repairs: Counter,
    envelope_requests: Histogram,
    node_errors: Family<NodeErrorLabels, Counter>,
    node_suspected: Family<NodeLabels, Gauge>,
    node_voting: Family<NodeLabels, Gauge>,
    node_joining: Family<NodeLabels, Gauge>,
    clock_rejections: Family<NodeLabels, Counter>,
    rollbacks: Counter,
    hints_waiting: Family<NodeLabels, Gauge>,
    hints_handed_over: Counter,
    scan_unresolved: Counter,
    keys_filled: Counter,
    collected: Family<CollectedLabels, Counter>,
    collection_waits: Gauge,
    unrestorable_keys: Gauge,
    partitions_differing: Gauge,
    keys_repaired: Counter,
    strays: Gauge,
    watchers: Gauge,
    watchers_rejected: Counter,
    watchers_dropped: Counter,
    watch_events: Family<WatchEventLabels, Counter>,
    watch_gaps: Family<WatchGapLabels, Counter>,
    watch_waits: Counter,
}

/// Counters since this kvfront started. Rates are the differences of two responses.
#[derive(Debug, Clone, Copy, serde::Serialize, schemars::JsonSchema)]
#[schemars(inline)]
pub(crate) struct Totals {
    cas_conflicts: u64,
    read_repairs: u64,
    keys_repaired: u64,
    keys_filled: u64,
    hints_handed_over: u64,
}

impl CoordinatorMetrics {
    /// Registers them all.
    #[must_use]
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            ring: RingMetrics::new(metrics),
            ops: metrics.register("ops", "Register operations by kind and outcome", Family::default()),
            op_seconds: metrics.register(
                "op_seconds",
                "Duration of register operations in seconds",
                Family::new_with_constructor(latency_histogram as fn() -> Histogram),
            ),
            ops_running: metrics.register("ops_running", "Register operations in progress", Gauge::default()),
            ops_rejected_in_queue: metrics.register(
                "ops_refuted",
                "Queued writes rejected from the result of the preceding write to the same key",
                Counter::default(),
            ),
            cas_conflicts: metrics.register(
                "cas_conflicts",
                "CAS operations rejected because the value or version did not match",
                Counter::default(),
            ),
            read_repairs: metrics.register(
                "read_repairs",
                "Copies that reads found behind and sent the newest to",
                Counter::default(),
            ),
            envelope_requests: metrics.register(
                "envelope_requests",
                "Messages per batch sent to a node",
                Histogram::new(ENVELOPE_BOUNDS),
            ),
            node_errors: metrics.register("node_errors", "Failed requests to a node", Family::default()),
            node_suspected: metrics.register(
                "node_suspected",
                "1 while a node is suspected to be down",
                Family::default(),
            ),
            node_voting: metrics.register(
                "node_voting",
                "1 while a node counts toward quorums; 0 before admission and during a refill",
                Family::default(),
            ),
            node_joining: metrics.register(
                "node_joining",
                "1 while a node is only in the next ring",
                Family::default(),
            ),
            clock_rejections: metrics.register(
                "clock_refusals",
                "Messages rejected by either side because clock skew exceeded MAX_CLOCK_SKEW_MS",
                Family::default(),
            ),
            rollbacks: metrics.register("rollbacks", "Nodes that were found voting with an old state", Counter::default()),
            hints_waiting: metrics.register("hints_waiting", "Hints a node held when last listed", Family::default()),
            hints_handed_over: metrics.register(
                "hints_handed_over",
                "Hints delivered to their home nodes",
                Counter::default(),
            ),
            scan_unresolved: metrics.register(
                "scan_doubts",
                "Scanned keys that needed a separate quorum read",
                Counter::default(),
            ),
            keys_filled: metrics.register(
                "keys_filled",
                "Keys processed successfully while refilling a node that lost its disk",
                Counter::default(),
            ),
            collected: metrics.register(
                "collected",
                "Records collected: expired values, tombstones and promises without a value",
                Family::default(),
            ),
            collection_waits: metrics.register(
                "collection_waits",
                "Tombstones that could not be collected in the last pass because one of their nodes is down",
                Gauge::default(),
            ),
unrestorable_keys: metrics.register("unrestorable_keys", "Damaged keys that have no quorum of readable copies, and wait for a rescue", Gauge::default()),
            partitions_differing: metrics.register(
                "partitions_differing",
                "Partitions whose replicas differed in the last comparison",
                Gauge::default(),
            ),
            keys_repaired: metrics.register(
                "keys_repaired",
                "Keys repaired because their replicas differed",
                Counter::default(),
            ),
            strays: metrics.register(
                "strays",
                "Records found in the last comparison on nodes that are not in their key's list",
                Gauge::default(),
            ),
            watchers: metrics.register("watchers", "Open watch streams", Gauge::default()),
            watchers_rejected: metrics.register(
                "watchers_refused",
                "Watch requests rejected because too many streams were open",
                Counter::default(),
            ),
            watchers_dropped: metrics.register(
                "watchers_dropped",
                "Watch streams closed by either side while waiting for a slow reader",
                Counter::default(),
            ),
            watch_events: metrics.register("watch_events", "Events sent to watchers", Family::default()),
            watch_gaps: metrics.register(
                "watch_gaps",
                "Gaps reported to watchers: the nodes no longer had the changes, too many were undecided, or nodes left the ring",
                Family::default(),
            ),
            watch_waits: metrics.register(
                "watch_waits",
                "Times a stream waited because its reader was slow",
                Counter::default(),
            ),
        }
    }

    /// The counters that `/cluster` shows.
    pub(crate) fn totals(&self) -> Totals {
        Totals {
            cas_conflicts: self.cas_conflicts.get(),
            read_repairs: self.read_repairs.get(),
            keys_repaired: self.keys_repaired.get(),
            keys_filled: self.keys_filled.get(),
            hints_handed_over: self.hints_handed_over.get(),
        }
    }

    pub(crate) fn read_repair(&self) {
        self.read_repairs.inc();
    }

    pub(crate) fn op_started(&self) {
        self.ops_running.inc();
    }

    /// An operation was dropped before its end, with the background job that it belonged to.
    pub(crate) fn op_dropped(&self) {
        self.ops_running.dec();
    }

    /// Counts a queued write that was rejected from the result of the preceding one.
    pub(crate) fn op_rejected_in_queue(&self, kind: OpKind, outcome: &Outcome, took: Duration) {
        self.op_started();
        self.op_done(kind, outcome, took);
        self.ops_rejected_in_queue.inc();
    }

    pub(crate) fn op_done(&self, kind: OpKind, outcome: &Outcome, took: Duration) {
        self.ops_running.dec();
        let labels = OpLabels { op: kind.label(), outcome: outcome_label(outcome) };
        self.ops.get_or_create(&labels).inc();
        self.op_seconds.get_or_create(&KindLabels { op: labels.op }).observe(took.as_secs_f64());
        let is_rejected = matches!(outcome, Outcome::Answered { answer: Answer::NotSwapped { .. }, .. });
        // A delete by version is rejected with the same response.
        if kind == OpKind::Cas && is_rejected {
            self.cas_conflicts.inc();
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "an envelope holds thousands of messages at most")]
    pub(crate) fn envelope(&self, requests: usize) {
        self.envelope_requests.observe(requests as f64);
    }

    pub(crate) fn node_error(&self, node: &str, call: &'static str) {
        self.node_errors.get_or_create(&NodeErrorLabels { node: node.to_owned(), call }).inc();
    }

    /// Drops the series of a node that has left the ring.
    pub(crate) fn forget_node(&self, node: &str) {
        let labels = NodeLabels { node: node.to_owned() };
        for gauges in [&self.node_suspected, &self.node_voting, &self.node_joining, &self.hints_waiting] {
            gauges.remove(&labels);
        }
        self.clock_rejections.remove(&labels);
        for call in NODE_CALLS {
            let node = node.to_owned();
            self.node_errors.remove(&NodeErrorLabels { node, call });
        }
    }

    pub(crate) fn suspected(&self, node: &str, suspected: bool) {
        self.node_suspected.get_or_create(&NodeLabels { node: node.to_owned() }).set(i64::from(suspected));
    }

    pub(crate) fn voting(&self, node: &str, voting: bool) {
        self.node_voting.get_or_create(&NodeLabels { node: node.to_owned() }).set(i64::from(voting));
    }

    pub(crate) fn joining(&self, node: &str, joining: bool) {
        self.node_joining.get_or_create(&NodeLabels { node: node.to_owned() }).set(i64::from(joining));
    }

    pub(crate) fn clock_rejection(&self, node: &str) {
        self.clock_rejections.get_or_create(&NodeLabels { node: node.to_owned() }).inc();
    }

    pub(crate) fn rollback(&self) {
        self.rollbacks.inc();
    }

    pub(crate) fn hints_waiting(&self, node: &str, waiting: usize) {
        let waiting = i64::try_from(waiting).unwrap_or(i64::MAX);
        self.hints_waiting.get_or_create(&NodeLabels { node: node.to_owned() }).set(waiting);
    }

    pub(crate) fn hint_handed_off(&self) {
        self.hints_handed_over.inc();
    }

    pub(crate) fn keys_filled(&self, keys: u64) {
        self.keys_filled.inc_by(keys);
    }

    pub(crate) fn collected(&self, kind: &'static str) {
        self.collected.get_or_create(&CollectedLabels { kind }).inc();
    }

    pub(crate) fn collection_waits(&self, records: usize) {
        self.collection_waits.set(i64::try_from(records).unwrap_or(i64::MAX));
    }

    pub(crate) fn unrestorable_keys(&self, keys: usize) {
        self.unrestorable_keys.set(i64::try_from(keys).unwrap_or(i64::MAX));
    }

    pub(crate) fn compared(&self, partitions_differing: usize, strays: usize) {
        self.partitions_differing.set(i64::try_from(partitions_differing).unwrap_or(i64::MAX));
        self.strays.set(i64::try_from(strays).unwrap_or(i64::MAX));
    }

    pub(crate) fn key_repaired(&self) {
        self.keys_repaired.inc();
    }

    pub(crate) fn watch_opened(&self) {
        self.watchers.inc();
    }

    pub(crate) fn watch_closed(&self) {
        self.watchers.dec();
    }

    pub(crate) fn watch_rejected(&self) {
        self.watchers_rejected.inc();
    }

    pub(crate) fn watcher_dropped(&self) {
        self.watchers_dropped.inc();
    }

    pub(crate) fn watch_events(&self, kind: &'static str, count: usize) {
        self.watch_events.get_or_create(&WatchEventLabels { kind }).inc_by(count as u64);
    }

    pub(crate) fn watch_gaps(&self, cause: &'static str, count: usize) {
        self.watch_events("gap", count);
        self.watch_gaps.get_or_create(&WatchGapLabels { cause }).inc_by(count as u64);
    }

    pub(crate) fn watch_waits(&self) {
        self.watch_waits.inc();
    }

    pub(crate) fn scan_unresolved(&self) {
        self.scan_unresolved.inc();
    }
}

fn outcome_label(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Answered { .. } => "answered",
        Outcome::Unavailable { .. } => "unavailable",
        Outcome::Unknown { .. } => "unknown",
        Outcome::Corrupt { .. } => "corrupt",
    }
}
