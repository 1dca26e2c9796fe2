//! What stores the keys: our own nodes, or etcd. Everything above this module is the same for both.

use std::sync::Arc;

use futures_util::stream::{self, StreamExt as _};
use http_client::Credentials;
use kv_api::ExportPage;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use register::Key;
use register::proposer::{Limits, Outcome};
use service::Tasks;
use service::clock::system_clock;
use service::metrics::Metrics;
use tokio::sync::OwnedSemaphorePermit;

use crate::answers::{OpError, RegisterAnswer};
use crate::clocks::Clocks;
use crate::config::Config;
use crate::front::{Front, KeyCommand, NotStarted};
use crate::metrics::FrontMetrics;
use crate::on_etcd::EtcdEngine;
use crate::scan::ScanRange;
use crate::transport::Transport;
use crate::upkeep::Upkeep;
use crate::watch::Hub;
use crate::{export, scan};

/// etcd's futures are boxed here, so that they do not enlarge those of our own nodes.
#[derive(Debug)]
pub(crate) enum Engine {
    Nodes {
        front: Arc<Front>,
        upkeep: Arc<Upkeep>,
        hub: Arc<Hub>,
    },
    Etcd(Arc<EtcdEngine>),
}

impl Engine {
    /// Starts the engine that `BACKENDS` names, with its background loops.
    pub(crate) fn start(
        config: &Config,
        credentials: &Credentials,
        registry: &Metrics,
        tasks: &Tasks,
    ) -> anyhow::Result<Self> {
        let limits = Limits::default();
        let clocks = Arc::new(Clocks::new(config.max_clock_skew_ms, limits, system_clock()));
        let running = registry.register(
            "engine",
            "1 for the engine that stores the keys",
            Family::<_, Gauge>::default(),
        );
        if let Some(target) = config.etcd.target(&config.backends)? {
            running.get_or_create(&[("engine", "etcd")]).set(1);
            return Ok(Self::Etcd(EtcdEngine::start(target, config, clocks, registry, tasks)));
        }
        running.get_or_create(&[("engine", "kvstore")]).set(1);
        let (ring, metrics) = (config.ring()?, Arc::new(FrontMetrics::new(registry)));
        let transport = Transport::start_with(ring.backends(), ring.epoch(), clocks, &metrics, credentials);
        let front = Arc::new(Front::new(
            ring,
            transport,
            metrics,
            limits,
            config.read_repair,
            config.max_concurrent_ops,
        ));
        Ok(Self::Nodes {
            upkeep: Arc::new(Upkeep::start(&front, config, tasks)),
            hub: Hub::start(Arc::clone(&front), tasks),
            front,
        })
    }

    pub(crate) async fn stop(&self) {
        if let Self::Nodes { front, .. } = self {
            front.transport.stop().await;
        }
    }

    pub(crate) fn clocks(&self) -> &Clocks {
        match self {
            Self::Nodes { front, .. } => &front.clocks,
            Self::Etcd(etcd) => &etcd.clocks,
        }
    }

    /// The number of nodes or members.
    pub(crate) fn backends(&self) -> usize {
        match self {
            Self::Nodes { front, .. } => front.ring.backends().len(),
            Self::Etcd(etcd) => etcd.members,
        }
    }

    /// The copies that a write needs.
    pub(crate) fn rf(&self) -> usize {
        match self {
            Self::Nodes { front, .. } => front.ring.rf(),
            Self::Etcd(etcd) => etcd.majority(),
        }
    }

    /// See [`Front::admit`].
    pub(crate) async fn admit(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        match self {
            Self::Nodes { front, .. } => front.admit(operations).await,
            Self::Etcd(etcd) => etcd.slots.take(operations),
        }
    }

    /// See [`Front::room_for`].
    pub(crate) fn room_for(&self, operations: usize) -> Result<(), NotStarted> {
        match self {
            Self::Nodes { front, .. } => front.room_for(operations),
            Self::Etcd(etcd) => etcd.slots.check(operations),
        }
    }

    /// Runs one command. An error is a failure that a retry would meet again.
    pub(crate) async fn run(&self, command: KeyCommand) -> Result<Outcome, OpError> {
        match self {
            Self::Nodes { front, .. } => Ok(front.run(command).await),
            Self::Etcd(etcd) => Box::pin(etcd.run(command)).await,
        }
    }

    /// See [`Front::run_all`].
    pub(crate) async fn run_all(&self, commands: Vec<KeyCommand>, at_once: usize) -> Vec<Result<Outcome, OpError>> {
        match self {
            Self::Nodes { front, .. } => front.run_all(commands, at_once).await.into_iter().map(Ok).collect(),
            Self::Etcd(etcd) => {
                stream::iter(commands)
                    .map(|command| etcd.run(command))
                    .buffered(at_once)
                    .collect()
                    .await
            }
        }
    }

    /// The answer of an operation on `key`, or its error.
    pub(crate) fn answer(&self, outcome: Outcome, key: &Key) -> Result<RegisterAnswer, OpError> {
        match self {
            Self::Nodes { front, .. } => RegisterAnswer::of(outcome, key, &front.ring),
            Self::Etcd(etcd) => etcd.answer(outcome),
        }
    }

    /// One page of items: a [`kv_api::ScanAnswer`] as JSON.
    pub(crate) async fn scan(&self, range: ScanRange, limit: usize) -> Result<Vec<u8>, OpError> {
        match self {
            Self::Nodes { front, .. } => scan::scan(front, range, limit).await,
            Self::Etcd(etcd) => Box::pin(etcd.scan(range, limit)).await,
        }
    }

    pub(crate) async fn export(&self, range: ScanRange) -> Result<ExportPage, OpError> {
        match self {
            Self::Nodes { front, .. } => export::page(front, range).await,
            Self::Etcd(etcd) => Box::pin(etcd.export(range)).await,
        }
    }
}
