//! Follows records in the KV while somebody subscribes, so that their changes become events.

use std::time::Duration;

use error::Result;
use kv_api::RawValue;
use kv_client::{Change, Kv, WatchEvent};
use service::{Heartbeat, Shutdown};
use tokio::sync::watch;

use crate::operations::{Context, Storage};

/// Records read at a time.
pub(crate) const PAGE: usize = 500;
/// After this time a transaction leaves the remaining records to the next one, so that other writes get their turn.
pub(crate) const TRANSACTION_TIME: Duration = Duration::from_secs(1);
/// Pause after an error.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Records that cause events. Both calls may be repeated, and must then create no event twice.
pub(crate) trait Source: Default {
    /// The prefix of their keys.
    const PREFIX: &'static str;

    /// Processes all records that may have changed unnoticed.
    async fn read_all(&mut self, follower: &Follower) -> Result<()>;

    /// Creates the new events of these records, which are given with their keys.
    async fn process(&mut self, follower: &Follower, records: Vec<(String, Box<RawValue>)>) -> Result<()>;
}

/// What following a [`Source`] needs.
#[derive(Clone)]
pub(crate) struct Follower {
    pub(crate) kv: Kv,
    pub(crate) storage: Storage,
    /// Whether anybody wants events.
    pub(crate) subscribed: watch::Receiver<bool>,
    /// Whether the database has room. Without it, events wait in the KV.
    pub(crate) room: watch::Receiver<bool>,
}

impl Follower {
    /// Follows a source until the stop.
    pub(crate) async fn run<S: Source>(mut self, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        loop {
            tokio::select! {
                changed = self.subscribed.wait_for(|subscribed| *subscribed) => if changed.is_err() { return },
                () = shutdown.stopped() => return,
            }
            tokio::select! {
                () = self.follow(S::default(), &beat) => {}
                () = nobody(self.subscribed.clone()) => {}
                () = shutdown.stopped() => return,
            }
        }
    }

    /// Runs a transaction that creates events, once the database has room.
    pub(crate) async fn write(
        &self,
        work: impl FnMut(&mut Context<'_>) -> Result<usize> + Send + 'static,
    ) -> Result<usize> {
        // An error means that the service is shutting down.
        drop(self.room.clone().wait_for(|has_room| *has_room).await);
        let Storage { store, clock, .. } = &self.storage;
        let count = store.db.write(self.storage.bind(clock.timestamp(), work)).await?;
        // Wake the worker even without new deliveries, because a report may be due.
        store.wake.notify_one();
        Ok(count)
    }

    /// Follows a source for ever.
    async fn follow<S: Source>(&self, mut source: S, beat: &Heartbeat) {
        let mut feed = self.kv.watch(S::PREFIX);
        let mut is_complete = false;
        loop {
            let event = match feed.next().await {
                Ok(event) => event,
                Err(error) => {
                    beat.failed(error);
                    continue;
                }
            };
            is_complete &= !matches!(event, WatchEvent::Gap { .. });
            // The records are read after the feed has begun, so no change is missed in between.
            while !is_complete {
                match source.read_all(self).await {
                    Ok(()) => is_complete = true,
                    Err(error) => {
                        beat.failed(error);
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                }
            }
            if let WatchEvent::Change(Change {
                key,
                value: Some(value),
                ..
            }) = event
            {
                while let Err(error) = source.process(self, vec![(key.clone(), value.clone())]).await {
                    beat.failed(error);
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
            beat.ok();
        }
    }
}

/// Waits until nobody wants events any more.
async fn nobody(mut subscribed: watch::Receiver<bool>) {
    // An error means that the service is shutting down.
    drop(subscribed.wait_for(|subscribed| !*subscribed).await);
}
