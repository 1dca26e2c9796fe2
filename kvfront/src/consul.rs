//! Serves Consul's API on `CONSUL_LISTEN`. The crate `kv-consul` implements it; this file gives it the engine as its store.

use std::sync::Arc;
use std::time::Duration;

use access::Access;
use async_trait::async_trait;
use kv_api::{AnswerError, Item, MAX_SCAN_LIMIT, ScanAnswer};
use kv_consul::{Adapter, Observer, Options, Page, Store, StoreError, Swap, Version, Versioned};
use register::command::{Answer, Command, Expect};
use register::{Ballot, Key, State};
use service::http::Server;
use service::metrics::Metrics;
use service::{Shutdown, Tasks};
use tokio::net::TcpListener;

use crate::config::Config;
use crate::engine::Engine;
use crate::model::command::KeyCommand;
use crate::model::key_space::KeySpace;
use crate::model::response::OpError;
use crate::ops::Ops;
use crate::scan::{PARALLEL_READS, ScanRange};
use crate::watch::{Listener, WatcherLimit};

/// One list may take the memory limit divided by this. Several are built at a time, each with its response.
const LIST_MEMORY_DIVISOR: usize = 32;

/// The open port of Consul's API.
pub(crate) struct ConsulPort {
    listener: TcpListener,
    options: Options,
}

impl ConsulPort {
    /// `None` without `CONSUL_LISTEN`.
    pub(crate) async fn open(config: &Config, watchers: WatcherLimit) -> anyhow::Result<Option<Self>> {
        let Some(addr) = config.consul_listen else {
            return Ok(None);
        };
        let listener = service::net::bind("Consul's API", addr, "choose another with CONSUL_LISTEN").await?;
        service::program::announce("consul", &listener);
        config.door.warn_if_open(addr.ip());
        let options = Options {
            datacenter: config.consul_datacenter.clone(),
            min_session_ttl: Duration::from_secs(config.consul_session_ttl_min_sec),
            // Each of two kvfronts may differ from the nodes by the skew, and from etcd by a second more.
            max_clock_difference: 2 * Duration::from_millis(config.max_clock_skew_ms + 1_000),
            max_blocking_queries: watchers.get(),
            max_list_bytes: service::memory::limit_bytes() / LIST_MEMORY_DIVISOR,
        };
        Ok(Some(Self { listener, options }))
    }

    /// Serves until `shutdown`. Through `server`, both ports share one memory budget and the request metrics.
    pub(crate) async fn serve(
        self,
        ops: &Arc<Ops>,
        server: Server,
        access: &Access,
        metrics: &Metrics,
        tasks: &Tasks,
        shutdown: Shutdown,
    ) {
        let store = Arc::new(EngineStore(Arc::clone(ops)));
        let adapter = Adapter::start(store, self.options, metrics, tasks, shutdown.child());
        kv_consul::serve(adapter, self.listener, server, access.guard(), access.limits(), shutdown).await;
    }
}

struct EngineStore(Arc<Ops>);

impl EngineStore {
    /// Runs a command on a quorum, whatever `DEFAULT_CONSISTENCY` says.
    async fn run(&self, key: &str, command: Command) -> Result<Answer, OpError> {
        let _slot = self.0.engine.take_slots(1)?;
        let command = KeyCommand { command, ..KeyCommand::get(Key::data(key)) };
        Ok(self.0.engine.run(command).await?.into_inner())
    }
}

#[async_trait]
impl Store for EngineStore {
    async fn get(&self, key: &str) -> Result<Option<Versioned>, StoreError> {
        match self.run(key, Command::Get).await? {
            Answer::Value { value, version } => Ok(Some(versioned((value, version)))),
            Answer::Absent => Ok(None),
            other => Err(OpError::from(AnswerError::unexpected(&other)).into()),
        }
    }

    async fn swap(
        &self,
        key: &str,
        expected: Option<Version>,
        new: Option<Arc<str>>,
        ttl: Option<Duration>,
    ) -> Result<Swap, StoreError> {
        let (bytes, max) = (new.as_deref().map_or(0, str::len), self.0.max_value_bytes);
        if bytes > max {
            return Err(OpError::TooLarge { bytes, max }.into());
        }
        let write = Command::WriteIf {
            expect: Expect::Version(expected.map(|version| Ballot::from_bytes(version.0))),
            new,
            ttl_ms: ttl.map(|ttl| kv_api::ttl_ms(ttl.as_secs_f64())).transpose().map_err(OpError::from)?,
            fence: None,
        };
        match self.run(key, write).await? {
            Answer::Swapped { version } => Ok(Swap::Done(Version(version.to_bytes()))),
            Answer::NotSwapped { current, version } => Ok(Swap::Conflict(current.zip(version).map(versioned))),
            other => Err(OpError::from(AnswerError::unexpected(&other)).into()),
        }
    }

    async fn scan(&self, prefix: &str, after: Option<String>) -> Result<Page, StoreError> {
        let _slots = self.0.engine.admit(PARALLEL_READS).await.map_err(OpError::from)?;
        let range = ScanRange { space: KeySpace::Data, prefix: prefix.to_owned(), after, reverse: false };
        let json = self.0.engine.scan(range, MAX_SCAN_LIMIT).await?;
        Ok(parse_page(&json).ok_or_else(|| OpError::Internal("a scan returned an invalid page".to_owned()))?)
    }

    async fn watch(&self, prefix: &str, observer: Arc<dyn Observer>) {
        let listener = Arc::new(Forward(observer));
        match &self.0.engine {
            Engine::Nodes { hub, .. } => hub.listen(Key::data(prefix), listener).await,
            Engine::Etcd(etcd) => etcd.listen(KeySpace::Data, listener).await,
        }
    }

    fn now_ms(&self) -> u64 {
        self.0.engine.clocks().now_unix_ms()
    }
}

fn versioned((json, ballot): (Arc<str>, Ballot)) -> Versioned {
    Versioned { json, version: Version(ballot.to_bytes()) }
}

fn parse_page(json: &[u8]) -> Option<Page> {
    let ScanAnswer { items, next } = serde_json::from_slice(json).ok()?;
    let parse = |item: Item| Some((item.key, versioned((item.value.get().into(), item.version?.ballot().ok()?))));
    Some(Page { items: items.into_iter().map(parse).collect::<Option<_>>()?, next })
}

impl From<OpError> for StoreError {
    fn from(error: OpError) -> Self {
        match error {
            OpError::Unknown(_) | OpError::Internal(_) => Self::Unknown(error.to_string()),
            OpError::TooLarge { .. } | OpError::TooLargeForEtcd => Self::TooLarge(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}

/// Passes the engine's changes to the adapter.
struct Forward(Arc<dyn Observer>);

impl Listener for Forward {
    fn started(&self) {
        self.0.resync();
    }

    fn changed(&self, key: &Key, state: &State) {
        self.0.changed(key.name(), state.is_tombstone());
    }

    fn missed(&self) {
        self.0.resync();
    }
}
