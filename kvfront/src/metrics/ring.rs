//! The gauges of the ring and of its change.

use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use register::reconfiguration::{Document, Stage};
use service::metrics::Metrics;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ZoneLabels {
    node: String,
    zone: String,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct RingMetrics {
    number: Gauge,
    phase: Gauge,
    changing: Gauge,
    may_be_missing: Gauge,
    node_zone: Family<ZoneLabels, Gauge>,
    pub(crate) quorum_share: Gauge<f64, AtomicU64>,
    keys_copied: Gauge,
    keys_left: Gauge,
    cleaning_up: Gauge,
}

impl RingMetrics {
    pub(super) fn new(metrics: &Metrics) -> Self {
        Self {
            number: metrics.register("ring_number", "The number of the ring's document", Gauge::default()),
            phase: metrics.register("ring_phase", "0 settled, 1 copying, 2 joint", Gauge::default()),
            changing: metrics.register("ring_changing", "1 while the ring changes", Gauge::default()),
            may_be_missing: metrics.register(
                "ring_may_be_missing",
                "Nodes of the settled ring that may be down while every key has a quorum",
                Gauge::default(),
            ),
            node_zone: metrics.register(
                "node_zone",
                "1 for each node of the settled ring, with its availability zone",
                Family::default(),
            ),
            quorum_share: metrics.register(
                "ring_quorum_share",
                "Share of the keys that have a quorum, from 0 to 1",
                Gauge::default(),
            ),
            keys_copied: metrics.register(
                "ring_keys_copied",
                "Keys that the current ring change has copied to their new nodes",
                Gauge::default(),
            ),
            keys_left: metrics.register(
                "ring_keys_left",
                "Estimated keys that the current ring change has yet to copy",
                Gauge::default(),
            ),
            cleaning_up: metrics.register(
                "ring_tidying",
                "1 while copies that the last change left over are being dropped",
                Gauge::default(),
            ),
        }
    }

    pub(crate) fn document(&self, document: &Document) {
        set(&self.number, document.number);
        self.phase.set(match document.stage() {
            Stage::Settled => 0,
            Stage::Copying => 1,
            Stage::Joint => 2,
        });
        self.changing.set(i64::from(document.next_ring().is_some()));
        set(&self.may_be_missing, document.ring.may_be_missing() as u64);
        self.node_zone.clear();
        for node in &document.ring.nodes {
            if let Some(zone) = node.zone() {
                let (node, zone) = (node.name.to_string(), zone.to_owned());
                self.node_zone.get_or_create(&ZoneLabels { node, zone }).set(1);
            }
        }
    }

    pub(crate) fn progress(&self, keys_copied: u64, keys_left: u64, cleaning_up: bool) {
        set(&self.keys_copied, keys_copied);
        set(&self.keys_left, keys_left);
        self.cleaning_up.set(i64::from(cleaning_up));
    }
}

fn set(gauge: &Gauge, value: u64) {
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
}
