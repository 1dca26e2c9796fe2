//! Groups of services that start and stop together.

use std::sync::Arc;
use std::time::Duration;

use service::{Running, Shutdown};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::chaos::switch::Switch;

/// Longest time for one layer.
const LAYER_STOP_WITHIN: Duration = Duration::from_millis(1_500);

/// Services that stop together, after the layers before them.
pub(crate) struct Layer {
    stop: Shutdown,
    pub(super) running: JoinSet<(&'static str, anyhow::Result<()>)>,
    /// Whether its services close a database as their last step. It is then waited for until the whole system's deadline.
    pub(crate) closes_databases: bool,
}

impl Layer {
    pub(crate) fn new() -> Self {
        Self { stop: Shutdown::new(), running: JoinSet::new(), closes_databases: false }
    }

    pub(crate) fn start(&mut self, name: &'static str, run: impl FnOnce(Shutdown) -> Running) {
        let service = run(self.stop.child());
        self.running.spawn(async move { (name, service.await) });
    }

    /// Like [`Self::start`], for a service with a listener. With a switch, the service can be broken on
    /// purpose.
    pub(super) fn start_switched(
        &mut self,
        name: &'static str,
        listener: TcpListener,
        switch: Option<Arc<Switch>>,
        run: impl Fn(TcpListener, Shutdown) -> Running + Send + Sync + 'static,
    ) {
        match switch {
            Some(switch) => self.start(name, |stop| Box::pin(switch.run(listener, Box::new(run), stop))),
            None => self.start(name, |stop| run(listener, stop)),
        }
    }

    /// Stops the layer, waiting no longer than `deadline`.
    async fn stop(&mut self, deadline: Instant) {
        self.stop.stop();
        while let Ok(Some(ended)) = timeout_at(deadline, self.running.join_next()).await {
            if let Ok((name, Err(error))) = ended {
                tracing::warn!(service = name, "ended with an error: {error:#}");
            }
        }
    }
}

/// Stops the layers from first to last. A slow one does not keep the later ones from stopping in time.
pub(super) async fn stop_layers(layers: Vec<Layer>, deadline: Instant) {
    let mut closing = Vec::new();
    for mut layer in layers {
        layer.stop(deadline.min(Instant::now() + LAYER_STOP_WITHIN)).await;
        if layer.closes_databases {
            closing.push(layer);
        }
    }
    for mut layer in closing {
        layer.stop(deadline).await;
    }
}
