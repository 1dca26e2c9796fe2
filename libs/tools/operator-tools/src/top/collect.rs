//! Collects the state of all services at one moment. A service that does not answer is listed, and the others are still
//! shown.

use std::collections::BTreeMap;

use anyhow::Context as _;
use domain::control::OutOfService;
use http_client::Credentials;
use kv_api::{RingPhase, RingStatus};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::time::Instant;

use super::trouble::Trouble;
use crate::gateway::Gateway;

/// The number of newest orders that are read.
pub(super) const ORDERS_READ: usize = 200;

/// Asks all services.
#[derive(Debug)]
pub(super) struct Collector {
    pub(super) lb: Gateway,
    kvfront: Gateway,
}

/// Their answers.
#[derive(Debug, Clone, Default)]
pub(super) struct Snapshot {
    pub(super) stats: Option<Stats>,
    pub(super) drones: Vec<Drone>,
    pub(super) newest: Vec<Order>,
    /// The orders with the reference that was searched for, if there is one.
    pub(super) found: Option<Vec<Order>>,
    pub(super) cluster: Option<Cluster>,
    pub(super) traffic: Option<Traffic>,
    pub(super) trouble: Trouble,
    /// How long `GET /stats` took, if it succeeded.
    pub(super) response_ms: Option<f64>,
    /// Which services did not answer, and why.
    pub(super) errors: Vec<String>,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Stats {
    pub(super) now: f64,
    pub(super) deliveries: BTreeMap<String, Value>,
}

/// A drone with invalid telemetry lacks the fields that cannot be used.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Drone {
    pub(super) id: String,
    pub(super) status: Option<String>,
    pub(super) battery: Option<f64>,
    #[serde(rename = "type")]
    pub(super) kind: Option<String>,
    pub(super) zone: Option<String>,
    pub(super) pos: Option<Point>,
    pub(super) current_delivery: Option<String>,
    pub(super) reported_at: Option<f64>,
    pub(super) silent: bool,
    pub(super) stranded: bool,
    pub(super) telemetry_error: Option<String>,
    pub(super) out_of_service: Option<OutOfService>,
    /// The other fields, for [`domain::condition::Condition`].
    #[serde(flatten)]
    pub(super) extra: Map<String, Value>,
}

#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct Point {
    pub(super) lat: f64,
    pub(super) lon: f64,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Order {
    pub(super) drone_id: Option<String>,
    pub(super) reference: Option<String>,
    pub(super) weight: Option<f64>,
    pub(super) origin: Option<Point>,
    pub(super) destination: Option<Point>,
    pub(super) waits_for: Option<String>,
    pub(super) delivery_eta: Option<f64>,
    #[serde(flatten)]
    pub(super) order: slo::Order,
}

#[derive(Debug, Clone, Deserialize, serde::Serialize)]
pub(super) struct Cluster {
    pub(super) up: u64,
    pub(super) backends: u64,
    pub(super) hints_waiting: u64,
    pub(super) nodes: Vec<Node>,
    /// Absent on etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) change: Option<RingStatus>,
}

#[derive(Debug, Clone, Deserialize, serde::Serialize)]
pub(super) struct Node {
    pub(super) name: String,
    /// Its availability zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) zone: Option<String>,
    pub(super) up: bool,
    pub(super) standing: Option<String>,
    pub(super) hints_waiting: Option<u64>,
    pub(super) clock_ahead_ms: Option<i64>,
}

/// lb's counters.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Traffic {
    pub(super) requests: f64,
    pub(super) errors: f64,
    pub(super) in_flight: f64,
    pub(super) backends: f64,
}

#[derive(Deserialize)]
struct Items<T> {
    items: Vec<T>,
}

impl Collector {
    pub(super) fn new(lb: &str, kvfront: &str, credentials: &Credentials) -> anyhow::Result<Self> {
        let kvfront = kvfront.split(',').next().unwrap_or_default().trim();
        Ok(Self { lb: Gateway::new(lb, credentials)?, kvfront: Gateway::new(kvfront, credentials)? })
    }

    /// The current answers of all services.
    pub(super) async fn collect(&self) -> Snapshot {
        let newest = format!("/deliveries?limit={ORDERS_READ}");
        let began = Instant::now();
        let ((stats, took), drones, orders, cluster, traffic, (trouble, no_alerts)) = tokio::join!(
            async { (self.lb.get::<Stats>("/stats").await, began.elapsed()) },
            self.lb.get::<Items<Drone>>("/drones"),
            self.lb.get::<Items<Order>>(&newest),
            self.kvfront.get::<Cluster>("/cluster"),
            self.traffic(),
            Trouble::collect(&self.lb),
        );
        let mut errors = Vec::new();
        let mut note = |error: anyhow::Error| errors.push(format!("{error:#}"));
        no_alerts.into_iter().for_each(&mut note);
        let mut snapshot = Snapshot {
            trouble,
            response_ms: stats.is_ok().then_some(took.as_secs_f64() * 1_000.0),
            stats: stats.map_err(&mut note).ok(),
            drones: drones.map_err(&mut note).map(|list| list.items).unwrap_or_default(),
            newest: orders.map_err(&mut note).map(|list| list.items).unwrap_or_default(),
            found: None,
            cluster: cluster.map_err(&mut note).ok(),
            traffic: traffic.map_err(&mut note).ok(),
            errors: Vec::new(),
        };
        // A service that is away causes the same error for every request.
        errors.dedup();
        snapshot.errors = errors;
        snapshot
    }

    async fn traffic(&self) -> anyhow::Result<Traffic> {
        let text = self.lb.text("/metrics").await?;
        Traffic::of(&text).context("/metrics at --url has no lb_requests_total: it is not lb")
    }
}

impl Cluster {
    /// The ring's status while it changes.
    pub(super) fn changing(&self) -> Option<&RingStatus> {
        self.change.as_ref().filter(|ring| ring.phase != RingPhase::Settled)
    }
}

impl Traffic {
    /// Reads lb's metrics. `None` if the text is not from lb.
    pub(super) fn of(metrics: &str) -> Option<Self> {
        let sum = |start: &str| {
            let mut values = metrics
                .lines()
                .filter_map(|line| line.strip_prefix(start)?.split_whitespace().last()?.parse::<f64>().ok())
                .peekable();
            values.peek().is_some().then(|| values.sum::<f64>())
        };
        Some(Self {
            requests: sum("lb_requests_total{")?,
            errors: sum("lb_requests_total{class=\"5xx\"")?,
            in_flight: sum("lb_in_flight ")?,
            backends: sum("lb_backends ")?,
        })
    }
}
