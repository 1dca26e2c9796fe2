//! The storage engine: kvstore nodes, through the coordinator, or etcd. Everything above this module is the same for both.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use http_client::Credentials;
use kv_api::ExportPage;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use register::Key;
use register::paxos::proposer::{Limits, Retry};
use service::Tasks;
use service::clock::system_clock;
use service::metrics::Metrics;
use tokio::sync::OwnedSemaphorePermit;

use crate::clocks::Clocks;
use crate::config::Config;
use crate::coordinator::{Coordinator, CoordinatorHandle, NotStarted, bootstrap};
use crate::etcd::EtcdEngine;
use crate::memory::{self, ReadMemory};
use crate::metrics::CoordinatorMetrics;
use crate::model::command::KeyCommand;
use crate::model::deadline::Deadline;
use crate::model::key_space::KeySpace;
use crate::model::response::{CommandResponse, OpError};
use crate::scan::{self, ScanCache, ScanRange, export};
use crate::transport::{OwnCluster, Transport};
use crate::watch::{Hub, Listener, WatcherLimit};
use crate::workers::Workers;

/// A kvstore ends a page of a scan at this size.
const NODE_PAGE_BYTES: usize = 4 << 20;
/// etcd limits a page only by its keys, so this is the largest response that its client reads.
const ETCD_PAGE_BYTES: usize = 48 << 20;
/// An export needs so many times the memory of a scan: it parses the page, and reads each replica of its values.
const EXPORT_FACTOR: usize = 3;

/// etcd's futures are boxed here, so that they do not enlarge those of our own nodes.
#[derive(Debug)]
pub(crate) enum Engine {
    Nodes {
        coordinators: Arc<CoordinatorHandle>,
        workers: Arc<Workers>,
        hub: Arc<Hub>,
        memory: Box<ReadMemory>,
        scans: Box<ScanCache>,
    },
    Etcd(Arc<EtcdEngine>),
}

impl Engine {
    /// Starts the engine that `BACKENDS` names, with its background loops.
    pub(crate) async fn start(
        config: &Config,
        watchers: WatcherLimit,
        credentials: &Credentials,
        registry: &Metrics,
        tasks: &Tasks,
    ) -> anyhow::Result<Self> {
        let limits = Limits::default();
        let clocks = Arc::new(Clocks::new(config.max_clock_skew_ms, limits, system_clock()));
        let running =
            registry.register("engine", "1 for the engine that stores the keys", Family::<_, Gauge>::default());
        if let Some(target) = config.etcd.target(&config.backends)? {
            running.get_or_create(&[("engine", "etcd")]).set(1);
            return Ok(Self::Etcd(EtcdEngine::start(target, config, watchers, clocks, registry, tasks)));
        }
        running.get_or_create(&[("engine", "kvstore")]).set(1);
        clocks.require_confirmation();
        let own = OwnCluster::new([config.nodes()?, config.later_nodes()?].concat(), credentials, clocks);
        let newest = bootstrap::find(config, &own).await?;
        let metrics = Arc::new(CoordinatorMetrics::new(registry));
        let transport = Transport::start(own, newest, &metrics);
        let coordinator = Coordinator::new(transport, metrics, limits, config.read_repair, config.max_concurrent_ops);
        let coordinators = CoordinatorHandle::new(Arc::new(coordinator), config.has_tls());
        Ok(Self::Nodes {
            workers: Workers::start(&coordinators, config, tasks),
            hub: Hub::start(Arc::clone(&coordinators), watchers, config.tombstone_keep(), tasks),
            coordinators,
            scans: Box::new(ScanCache::new(service::memory::limit_bytes(), registry)),
            memory: Box::new(ReadMemory::new(service::memory::limit_bytes(), config.max_value_bytes, registry)),
        })
    }

    pub(crate) async fn stop(&self) {
        if let Self::Nodes { coordinators, .. } = self {
            coordinators.current().transport.stop().await;
        }
    }

    pub(crate) fn clocks(&self) -> &Clocks {
        match self {
            Self::Nodes { coordinators, .. } => coordinators.clocks(),
            Self::Etcd(etcd) => &etcd.clocks,
        }
    }

    /// The number of nodes or members.
    pub(crate) fn backends(&self) -> usize {
        match self {
            Self::Nodes { coordinators, .. } => coordinators.current().ring.backends().len(),
            Self::Etcd(etcd) => etcd.members,
        }
    }

    /// The id of the kvstores' or of etcd's cluster, once it is known.
    pub(crate) fn cluster_id(&self) -> Option<String> {
        match self {
            Self::Nodes { coordinators, .. } => Some(coordinators.current().transport.own_cluster().id()?.to_string()),
            Self::Etcd(etcd) => etcd.cluster_id(),
        }
    }

    /// The copies that a write needs.
    pub(crate) fn rf(&self) -> usize {
        match self {
            Self::Nodes { coordinators, .. } => coordinators.rf(),
            Self::Etcd(etcd) => etcd.majority(),
        }
    }

    /// See [`Coordinator::admit`].
    pub(crate) async fn admit(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        match self {
            Self::Nodes { coordinators, .. } => coordinators.admit(operations).await,
            Self::Etcd(etcd) => etcd.slots.take(operations),
        }
    }

    /// Like [`Self::admit`] without the wait for readiness, which [`Self::run`] counts towards its command's deadline.
    pub(crate) fn take_slots(&self, operations: usize) -> Result<OwnedSemaphorePermit, NotStarted> {
        match self {
            Self::Nodes { coordinators, .. } => coordinators.take_slots(operations),
            Self::Etcd(etcd) => etcd.slots.take(operations),
        }
    }

    /// See [`Coordinator::room_for`].
    pub(crate) fn room_for(&self, operations: usize) -> Result<(), NotStarted> {
        match self {
            Self::Nodes { coordinators, .. } => coordinators.room_for(operations),
            Self::Etcd(etcd) => etcd.slots.check(operations),
        }
    }

    fn memory(&self) -> &ReadMemory {
        match self {
            Self::Nodes { memory, .. } => memory,
            Self::Etcd(etcd) => &etcd.memory,
        }
    }

    /// The memory of a scan whose pages are full.
    fn scan_bytes(&self) -> usize {
        let pages = match self {
            Self::Nodes { .. } => self.backends() * NODE_PAGE_BYTES,
            Self::Etcd(_) => ETCD_PAGE_BYTES,
        };
        pages + scan::RESPONSE_MAX_BYTES
    }

    /// Starts the deadline of a command, and waits within it until this kvfront is ready.
    async fn begin(&self) -> Result<Deadline, NotStarted> {
        let deadline = Deadline::start(&Limits::default());
        if let Self::Nodes { coordinators, .. } = self {
            coordinators.until_ready(deadline).await?;
        }
        Ok(deadline)
    }

    /// Runs one command, within one [`Deadline`].
    pub(crate) async fn run(&self, command: KeyCommand) -> Result<CommandResponse, OpError> {
        let deadline = self.begin().await?;
        let estimate = self.memory().estimate(&command);
        let _reserved = self.memory().reserve_values(&[estimate], deadline.max_wait()).await?;
        let result = match self {
            Self::Nodes { coordinators, .. } => coordinators.current().try_run_by(command, deadline).await,
            Self::Etcd(etcd) => etcd.response_of(Box::pin(etcd.run_by(command, deadline)).await?),
        };
        self.memory().learn(estimate, &result);
        result
    }

    /// Runs one attempt of a request that has several inside this kvfront. `retry` takes the place of the command's request.
    pub(crate) async fn run_as(&self, command: KeyCommand, retry: Retry) -> Result<CommandResponse, OpError> {
        let deadline = self.begin().await?;
        let command = KeyCommand { request: None, ..command };
        match self {
            Self::Nodes { coordinators, .. } => coordinators.current().try_run_as(command, retry, deadline).await,
            Self::Etcd(etcd) => etcd.response_of(Box::pin(etcd.run_as(command, retry, deadline)).await?),
        }
    }

    /// Reports all changes of locks from now on, until the future is dropped.
    pub(crate) async fn listen_to_locks(&self, listener: Arc<dyn Listener>) {
        match self {
            Self::Nodes { hub, .. } => Box::pin(hub.listen(Key::lock(""), listener)).await,
            Self::Etcd(etcd) => Box::pin(etcd.listen(KeySpace::Locks, listener)).await,
        }
    }

    /// See [`Coordinator::run_all`].
    pub(crate) async fn run_all(
        &self,
        commands: Vec<KeyCommand>,
        at_once: usize,
    ) -> Vec<Result<CommandResponse, OpError>> {
        let (mut commands, mut results) = (VecDeque::from(commands), Vec::new());
        while !commands.is_empty() {
            results.extend(self.run_wave(&mut commands, at_once).await);
        }
        results
    }

    /// Removes and runs as many of the first commands as fit into memory together. If no memory becomes free, all of them fail.
    pub(crate) async fn run_wave(
        &self,
        commands: &mut VecDeque<KeyCommand>,
        at_once: usize,
    ) -> Vec<Result<CommandResponse, OpError>> {
        let estimates = self.memory().estimate_wave(commands.iter());
        let _reserved = match self.memory().reserve_values(&estimates, memory::WAIT_TIMEOUT).await {
            Ok(reserved) => reserved,
            Err(error) => return commands.drain(..).map(|_| Err(error.clone())).collect(),
        };
        let commands: Vec<_> = commands.drain(..estimates.len()).collect();
        let results = match self {
            Self::Nodes { coordinators, .. } => coordinators.current().try_run_all(commands, at_once).await,
            Self::Etcd(etcd) => {
                stream::iter(commands)
                    .map(|command| etcd.run(command))
                    .buffered(at_once)
                    .map(|outcome| etcd.response_of(outcome?))
                    .collect()
                    .await
            }
        };
        for (estimate, result) in estimates.into_iter().zip(&results) {
            self.memory().learn(estimate, result);
        }
        results
    }

    /// One page of items: a [`kv_api::ScanAnswer`] as JSON.
    pub(crate) async fn scan(&self, range: ScanRange, limit: usize) -> Result<Bytes, OpError> {
        let _reserved = self.memory().reserve_page(&range, self.scan_bytes()).await?;
        match self {
            Self::Nodes { coordinators, scans, .. } => scan::scan(coordinators, scans, range, limit).await,
            Self::Etcd(etcd) => Box::pin(etcd.scan(range, limit)).await.map(Bytes::from),
        }
    }

    pub(crate) async fn export(&self, range: ScanRange) -> Result<ExportPage, OpError> {
        let bytes = EXPORT_FACTOR * self.scan_bytes();
        let _reserved = self.memory().reserve_page(&range, bytes).await?;
        match self {
            Self::Nodes { coordinators, scans, .. } => export::page(coordinators, scans, range).await,
            Self::Etcd(etcd) => Box::pin(etcd.export(range)).await,
        }
    }
}
