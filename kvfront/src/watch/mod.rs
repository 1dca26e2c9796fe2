//! Watching: every change of a quorum state, per key in order, as a stream that can be resumed.
//!
//! - `feeds`, of a `tail` for each node: what the nodes committed last, asked for once for all watchers, and only while there are any.
//! - `merger`: from what single nodes accepted to what was chosen; argues why nothing is missed and nothing goes backwards. `open_key`:
//!   what is not decided yet of a key; `delivered`: what was delivered last.
//! - `watcher`: one stream. It takes from the tails at the pace of its reader; a reader that is slower than the nodes remember gets a
//!   gap instead of growing memory. `position`: where it stands. `event`: what goes out. `sink`: where it goes.
//!
//! Each ring document has feeds of its own, and a `ring_view`. A watcher moves on to the next ones without breaking its stream.
//!
//! kvfront keeps nothing: a position names what the nodes have to show again.

mod delivered;
mod event;
mod feeds;
mod merger;
mod open_key;
mod position;
mod ring_view;
mod sink;
mod tail;
#[cfg(test)]
mod tests;
mod watcher;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::stream::Stream;
use register::Key;
use service::{Heartbeat, Shutdown, Tasks};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

use crate::front::NotStarted;
use crate::fronts::Fronts;
use feeds::{Awaited, Feeds};
pub(crate) use position::{ParsePositionError, Position};
pub(crate) use sink::{Listener, Sink};
pub(crate) use watcher::HEARTBEAT_EVERY;
use watcher::Watcher;

/// Watchers at a time.
pub(crate) const MAX_WATCHERS: usize = 64;
/// How long the tails are kept after the last watcher has gone.
const LINGER: Duration = Duration::from_secs(30);
/// The interval between two checks for watchers.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// `/ready` turns to 503 when the loop has not looked for this long.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// Serves all watchers, and follows the nodes while there are any.
#[derive(Debug)]
pub(crate) struct Hub {
    fronts: Arc<Fronts>,
    /// Under the newest ring document.
    feeds: watch::Sender<Arc<Feeds>>,
    slots: Arc<Semaphore>,
    /// Each listener holds a clone.
    listeners: Arc<()>,
    /// Changes when somebody begins to watch.
    wanted: watch::Sender<()>,
}

impl Hub {
    /// Follows the nodes while there are watchers, until the stop of `tasks`.
    pub(crate) fn start(fronts: Arc<Fronts>, tasks: &Tasks) -> Arc<Self> {
        let hub = Arc::new(Self {
            feeds: watch::Sender::new(Arc::new(Feeds::new(fronts.current()))),
            fronts,
            slots: Arc::new(Semaphore::new(MAX_WATCHERS)),
            listeners: Arc::default(),
            wanted: watch::Sender::new(()),
        });
        let shared = Arc::clone(&hub);
        tasks.spawn("watch", MAX_SILENCE, move |beat, stop| async move {
            shared.run(&beat, &stop).await;
            shared.feeds().stop.stop();
        });
        hub
    }

    /// Waits until keys can be read, as long as a read would.
    ///
    /// # Errors
    /// As [`Fronts::admit`].
    pub(crate) async fn ready(&self) -> Result<(), NotStarted> {
        self.fronts.admit(1).await.map(drop)
    }

    /// A stream of events about keys that start with `prefix`, from `position` on, or from now on. None when too many watch already.
    pub(crate) fn watch(
        self: &Arc<Self>,
        prefix: Key,
        position: Option<Position>,
    ) -> Option<impl Stream<Item = Bytes> + Send + use<>> {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
            self.feeds().front.metrics.watch_refused();
            return None;
        };
        self.wanted.send_replace(());
        let (sink, events) = Sink::client(Arc::clone(&self.feeds().front.metrics));
        self.feeds().front.metrics.watch_opened();
        tokio::spawn(Arc::clone(self).serve(prefix, position, sink, slot).boxed());
        Some(events)
    }

    async fn serve(self: Arc<Self>, prefix: Key, position: Option<Position>, sink: Sink, slot: OwnedSemaphorePermit) {
        let position = match position {
            Some(position) => position,
            None => self.here_and_now(Awaited::All).await,
        };
        Watcher::new(self.feeds.subscribe(), prefix, &position, sink)
            .run()
            .await;
        self.feeds().front.metrics.watch_closed();
        drop(slot);
    }

    /// Reports the changes of keys that start with `prefix` from now on, until the future is dropped or the service stops.
    pub(crate) async fn listen(&self, prefix: Key, listener: Arc<dyn Listener>) {
        let _listening = Arc::clone(&self.listeners);
        self.wanted.send_replace(());
        let position = self.here_and_now(Awaited::Unsuspected).await;
        listener.started();
        Watcher::new(self.feeds.subscribe(), prefix, &position, Sink::Listener(listener))
            .run()
            .await;
    }

    fn is_watched(&self) -> bool {
        self.slots.available_permits() < MAX_WATCHERS || Arc::strong_count(&self.listeners) > 1
    }

    fn feeds(&self) -> Arc<Feeds> {
        Arc::clone(&self.feeds.borrow())
    }

    /// Where the nodes of the newest ring document are now.
    async fn here_and_now(&self, awaited: Awaited) -> Position {
        let mut newest = self.feeds.subscribe();
        loop {
            let feeds = Arc::clone(&newest.borrow_and_update());
            tokio::select! {
                position = feeds.here_and_now(awaited) => return position,
                Ok(()) = newest.changed() => {}
            }
        }
    }

    /// Gives each ring document its feeds. Those of the one before keep their tails, for watchers that have not taken all.
    async fn run(&self, beat: &Heartbeat, stop: &Shutdown) {
        loop {
            let (front, mut feeds) = (self.fronts.current(), self.feeds());
            if !Arc::ptr_eq(&front, &feeds.front) {
                feeds = Arc::new(feeds.successor(front));
                self.feeds.send_replace(Arc::clone(&feeds));
            }
            tokio::select! {
                () = self.follow(&feeds, beat, stop) => return,
                () = feeds.front.outdated() => {}
            }
        }
    }

    /// Follows the nodes while somebody watches, until the stop.
    async fn follow(&self, feeds: &Feeds, beat: &Heartbeat, stop: &Shutdown) {
        let mut wanted = self.wanted.subscribe();
        loop {
            beat.ok();
            if self.is_watched() {
                let tails_stop = stop.child();
                tokio::join!(feeds.follow(&tails_stop), async {
                    self.until_nobody_watches(beat, stop).await;
                    tails_stop.stop();
                });
            }
            tokio::select! {
                () = stop.stopped() => return,
                _ = wanted.changed() => {}
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
    }

    async fn until_nobody_watches(&self, beat: &Heartbeat, stop: &Shutdown) {
        let mut last_seen = Instant::now();
        while last_seen.elapsed() < LINGER {
            beat.ok();
            if self.is_watched() {
                last_seen = Instant::now();
            }
            if !stop.sleep(LOOK_EVERY).await {
                return;
            }
        }
    }
}
