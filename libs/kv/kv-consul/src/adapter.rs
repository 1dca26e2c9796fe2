//! Assembles the adapter, and runs its background loops.

use std::sync::Arc;
use std::time::Duration;

use service::metrics::Metrics;
use service::{Shutdown, Tasks};

use crate::keys::Keys;
use crate::model::ROOT_PREFIX;
use crate::model::session::SessionId;
use crate::queries::Queries;
use crate::reaper::Reaper;
use crate::store::{Observer, Store};

/// The settings of an adapter.
#[derive(Debug, Clone)]
pub struct Options {
    /// The only data centre that requests may name.
    pub datacenter: String,
    /// The shortest TTL of a session.
    pub min_session_ttl: Duration,
    /// The most by which the clocks of two adapters differ.
    pub max_clock_difference: Duration,
    /// The most blocking queries at a time.
    pub max_blocking_queries: usize,
    /// The size of the largest response to a list.
    pub max_list_bytes: usize,
}

/// Consul's keys and sessions on a store. [`serve`](crate::serve) offers them over HTTP.
pub struct Adapter {
    pub(crate) options: Options,
    pub(crate) keys: Arc<Keys>,
    pub(crate) queries: Arc<Queries>,
    reaper: Reaper,
}

impl Adapter {
    /// Starts the background loops among `tasks`. `stop` ends the waits of blocking queries.
    pub fn start(
        store: Arc<dyn Store>,
        options: Options,
        metrics: &Metrics,
        tasks: &Tasks,
        stop: Shutdown,
    ) -> Arc<Self> {
        let keys = Arc::new(Keys::new(store, options.max_clock_difference, options.max_list_bytes, metrics));
        let queries = Arc::new(Queries::new(Arc::clone(&keys), options.max_blocking_queries, metrics, stop));
        let adapter = Arc::new(Self { reaper: Reaper::new(Arc::clone(&keys)), queries, keys, options });
        let running = Arc::clone(&adapter);
        tasks.spawn("consul", Duration::MAX, |beat, stop| async move {
            beat.ok();
            tokio::select! {
                biased;
                () = stop.stopped() => {}
                () = running.watch_on_demand() => {}
                () = running.reaper.poll_sessions() => {}
                () = running.reaper.sweep() => {}
            }
        });
        adapter
    }

    /// Keeps one watch open for all blocking queries, while there are any.
    async fn watch_on_demand(self: &Arc<Self>) {
        loop {
            self.queries.until_needed().await;
            tokio::select! {
                biased;
                () = self.keys.store.watch(ROOT_PREFIX, Arc::<Self>::clone(self)) => {}
                () = self.queries.until_idle() => {}
            }
        }
    }
}

impl Observer for Adapter {
    fn changed(&self, key: &str, is_absent: bool) {
        if key.starts_with(ROOT_PREFIX) {
            self.queries.changed(key);
        }
        if is_absent && let Some(session) = SessionId::from_stored(key) {
            self.reaper.check_now(session);
        }
    }

    fn resync(&self) {
        self.queries.resync();
    }
}
