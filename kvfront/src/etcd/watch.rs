//! `GET /watch` on etcd.
//!
//! `changes` reads one watch in etcd, a `feed` sends it on to clients, and `fan_out` assigns each client to a feed by its `position`.

mod changes;
mod fan_out;
mod feed;
mod position;
mod shared;

use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use self::changes::{Changes, Loss, REOPEN_PAUSES, Update};
use self::fan_out::{Arrival, FanOut};
use self::feed::Subscriber;
use self::position::Position;
pub(super) use self::shared::Watches;
use super::EtcdEngine;
use crate::model::key_space::KeySpace;
use crate::model::response::OpError;
use crate::watch::{Client, Listener};

impl EtcdEngine {
    /// Sends a client the events of the keys that begin with `prefix`, after a position or from now on.
    pub(crate) async fn watch(
        self: &Arc<Self>,
        client: Client,
        space: KeySpace,
        prefix: &str,
        after: Option<Position>,
    ) -> Result<(), OpError> {
        let now = self.position().await?;
        let mut subscriber =
            Subscriber { client, prefix: space.key(prefix), position: after.unwrap_or(now), last_sent: Instant::now() };
        subscriber.send_position(&self.metrics).await;
        if !subscriber.position.leads_to(now) {
            subscriber.send_gap(Loss::Restored, now, &self.metrics).await;
        }
        // After shutdown this drops the client, which ends its response.
        let _ = self.fan_out(space).send((subscriber, now));
        Ok(())
    }

    fn fan_out(self: &Arc<Self>, space: KeySpace) -> &mpsc::UnboundedSender<Arrival> {
        let inbox = match space {
            KeySpace::Data => &self.watches.keys,
            KeySpace::Locks => &self.watches.locks,
        };
        inbox.get_or_init(|| {
            let (engine, (inbox, arrivals)) = (Arc::clone(self), mpsc::unbounded_channel());
            tokio::spawn(async move {
                let fan_out = FanOut::new(&engine.store, &engine.metrics, &engine.watchers, space);
                fan_out.run(arrivals, &engine.stop).await;
            });
            inbox
        })
    }

    /// Reports all changes of a space from now on, until the future is dropped.
    pub(crate) async fn listen(&self, space: KeySpace, listener: Arc<dyn Listener>) {
        let now = loop {
            match self.position().await {
                Ok(now) => break now,
                Err(_) => sleep(REOPEN_PAUSES.0).await,
            }
        };
        listener.started();
        let mut updates = Changes::after(&self.store, space, now);
        loop {
            let Update::Changes(changes, _) = updates.next().await else {
                listener.missed();
                continue;
            };
            for change in changes {
                match change.state {
                    Some(state) => listener.changed(&change.key, &state),
                    None => listener.missed(),
                }
            }
        }
    }

    /// etcd's current position. Callers share any read that began after their call, so a mass reconnect causes few reads.
    async fn position(&self) -> Result<Position, OpError> {
        let called = Instant::now();
        let mut reads = self.watches.last_read.subscribe();
        let shared = async {
            let read = reads.wait_for(|read| read.is_some_and(|(began, _)| began > called));
            *read.await.ok()?
        };
        let own = self.with_timeout(|| async {
            let _permit = self.watches.reading.acquire().await;
            let began = Instant::now();
            let position = Position::from(Box::pin(self.store.header()).await?);
            self.watches.last_read.send_replace(Some((began, position)));
            Ok(position)
        });
        tokio::select! {
            biased;
            Some((_, position)) = shared => Ok(position),
            result = own => result,
        }
    }
}
