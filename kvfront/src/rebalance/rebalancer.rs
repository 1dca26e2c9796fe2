//! The background worker for ring changes. Every kvfront reports the progress; the lease holder (the *driver*) also does the work.

use std::sync::Arc;
use std::time::Duration;

use register::reconfiguration::{Layout, Member, Stage};
use service::Heartbeat;
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::estimate::Speed;
use super::lease::Lease;
use super::{cleanup, copying, joint};
use crate::background::maintenance::MaintenanceError;
use crate::background::ring_progress::SharedProgress;
use crate::background::throttle::Throttle;
use crate::background::worker::{Worker, WorkerState};
use crate::coordinator::{Coordinator, CoordinatorHandle};

/// How often the driver renews its lease and publishes its progress, and how often the others read both.
const TICK: Duration = Duration::from_millis(400);
/// The heartbeat interval of an idle worker.
const IDLE: Duration = Duration::from_secs(10);

/// See the [module](self).
pub(crate) struct Rebalancer {
    context: Context,
    lease: Lease,
}

impl Rebalancer {
    pub(crate) fn new(
        coordinator: Arc<Coordinator>,
        coordinators: Arc<CoordinatorHandle>,
        shared_progress: SharedProgress,
        throttle: Arc<Throttle>,
        beat: Heartbeat,
    ) -> Self {
        announce(&coordinator);
        Self {
            lease: Lease::new(Arc::clone(&coordinator)),
            context: Context { coordinator, coordinators, shared_progress, throttle, beat, since: Instant::now() },
        }
    }

    /// Shows in `/ready` that the worker runs, and in the metrics how far the change is. A change that waits is no fault of this kvfront.
    fn report(&self) {
        let Context { coordinator, shared_progress, beat, .. } = &self.context;
        let progress = shared_progress.snapshot();
        let (copied, left) = (progress.keys_copied.unwrap_or(0), progress.keys_left.unwrap_or(0));
        coordinator.metrics.ring.progress(copied, left, progress.tidying);
        beat.ok();
    }

    fn has_work(&self) -> bool {
        self.context.document().stage() != Stage::Settled || self.context.shared_progress.is_cleaning_up()
    }

    /// Follows or drives, for as long as there is work.
    async fn follow_or_drive(&self) {
        while self.has_work() {
            self.report();
            match self.follow().await {
                Ok(true) => self.drive().await,
                Ok(false) => sleep(TICK).await,
                Err(error) => {
                    self.context.shared_progress.update(|progress| {
                        progress.waiting_for = Some(format!("a majority of the settled ring's nodes: {error}"));
                        progress.seconds_left = None;
                    });
                    sleep(TICK).await;
                }
            }
        }
    }

    /// Reads the driver's progress. True when there is no driver, and this kvfront has become it.
    async fn follow(&self) -> Result<bool, MaintenanceError> {
        match self.lease.published().await? {
            Some(published) => self.context.shared_progress.follow(published),
            None => self.context.shared_progress.wait_for(None),
        }
        Ok(self.has_work() && self.lease.take().await?)
    }

    /// Drives the change until the lease is lost or cleanup has finished.
    async fn drive(&self) {
        let context = &self.context;
        let number = context.document().number;
        tracing::info!(number, "ring change: this kvfront has taken the lease");
        let work = async {
            match context.document().stage() {
                Stage::Copying => Box::pin(copying::drive(context)).await,
                Stage::Joint => Box::pin(joint::drive(context)).await,
                Stage::Settled => Box::pin(cleanup::drive(context)).await,
            }
        };
        tokio::select! {
            () = self.keep_lease() => return tracing::info!(number, "ring change: this kvfront has lost the lease"),
            () = work => {}
        }
        let mut finished = context.shared_progress.snapshot();
        (finished.tidying, finished.waiting_for) = (false, None);
        if self.lease.publish(&finished).await.is_ok() {
            tracing::info!(
                number,
                "ring change: cleanup finished; each key is on its home nodes only, unless one of them is full"
            );
            context.shared_progress.follow(finished);
        }
    }

    async fn keep_lease(&self) {
        let Context { shared_progress, throttle, .. } = &self.context;
        let (mut speed, mut published) = (Speed::default(), None);
        loop {
            sleep(TICK).await;
            self.report();
            // Continue after an error: either nobody else could take the lease, or the next renewal reveals it.
            if self.lease.renew().await == Ok(false) {
                return;
            }
            shared_progress.update(|progress| {
                let left = progress.keys_left.filter(|_| progress.waiting_for.is_none());
                progress.seconds_left =
                    left.map(|left| speed.seconds_left(left, throttle.tokens_in(Duration::from_secs(1))));
                if left.is_none() {
                    speed.reset();
                }
            });
            let progress = Some(shared_progress.snapshot());
            if let Some(changed) = progress.as_ref().filter(|_| progress != published)
                && self.lease.publish(changed).await.is_ok()
            {
                published = progress;
            }
        }
    }
}

impl Worker for Rebalancer {
    const NAME: &'static str = "ring_change";

    async fn work(&mut self) -> WorkerState {
        if self.context.document().stage() == Stage::Joint {
            tokio::join!(Box::pin(self.follow_or_drive()), Box::pin(joint::guard(&self.context)));
        } else {
            Box::pin(self.follow_or_drive()).await;
        }
        self.report();
        WorkerState::Idle(IDLE)
    }
}

/// Puts a new document into the metrics and the log.
fn announce(coordinator: &Coordinator) {
    let (ring, document) = (&coordinator.ring, coordinator.ring.document());
    coordinator.metrics.ring.document(document);
    for (node, backend) in ring.backends().iter().enumerate() {
        coordinator.metrics.joining(&backend.name, !ring.is_in_settled(node));
    }

    let describe = |layout: &Layout| {
        let zoned =
            |node: &Member| node.zone().map_or_else(|| node.name.to_string(), |zone| format!("{zone}/{}", node.name));
        let names: Vec<String> = layout.nodes.iter().map(zoned).collect();
        format!("{} with rf {}", names.join(","), layout.rf)
    };
    let (number, ring) = (document.number, describe(&document.ring));
    let next = document.next_ring().map(describe);
    match document.stage() {
        Stage::Settled if number == 1 => {}
        Stage::Settled if document.is_abandoned() => tracing::info!(number, ring, "ring change: abandoned"),
        Stage::Settled => tracing::info!(number, ring, "ring change: completed"),
        Stage::Copying => tracing::info!(number, ring, next, "ring change: copying keys to their future homes"),
        Stage::Joint => tracing::info!(number, ring, next, "ring change: both rings vote"),
    }
}
