//! Notifications from the bus, collected between two rounds: which orders are new, and which drones have started to move or have arrived.
//!
//! A notification only says where to look; decisions are made on what the KV holds. So a late, repeated or wrong notification
//! changes nothing, and a lost one waits for the next sweep.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};

use domain::events::DroneUpdate;
use domain::geo::Point;
use parking_lot::Mutex;
use tokio::sync::Notify;
use trace::Context;

/// Most notifications of a kind kept between two rounds; the sweep finds the rest.
const NOTIFICATIONS_MAX: usize = 2_000;

/// Longest id taken from a message, in bytes: ours are shorter, and keys have a limit.
const ID_MAX_BYTES: usize = 200;

/// The notifications since the last round.
#[derive(Debug, Default)]
pub struct Notifications {
    /// Orders to look at.
    pub orders: BTreeSet<String>,
    /// Drones to look at.
    pub drones: BTreeSet<String>,
    /// By drone, the trace context of its update, if it had one.
    pub contexts: HashMap<String, Context>,
}

/// Tells which updates of a busy drone should trigger a round.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Watch {
    /// The order it flies.
    pub delivery_id: String,
    /// Where it flies to.
    pub target: Point,
    /// Where the drone stood when it took the order. Set only until its first movement is recorded.
    pub from: Option<Point>,
}

/// Collects notifications and wakes the rounds.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    notifications: Mutex<Notifications>,
    watches: Mutex<HashMap<String, Watch>>,
    defers_orders: AtomicBool,
    notify: Notify,
}

impl Inbox {
    /// Notes a new order. Ids that cannot be ours are dropped.
    pub(crate) fn order(&self, id: &str) {
        if id.is_empty() || id.len() > ID_MAX_BYTES {
            return;
        }
        let mut notifications = self.notifications.lock();
        if notifications.orders.len() < NOTIFICATIONS_MAX
            && notifications.orders.insert(id.to_owned())
            && !self.defers_orders.load(Ordering::Relaxed)
        {
            drop(notifications);
            self.notify.notify_one();
        }
    }

    /// Notes a drone's update if it shows the first movement for its order, or its arrival.
    pub(crate) fn moved(&self, update: &DroneUpdate, arrive_eps_km: f64) {
        let news = self.watches.lock().get(&update.drone_id).is_some_and(|watch| {
            update.current_delivery.as_deref() == Some(watch.delivery_id.as_str())
                && (watch.from.is_some_and(|from| from != update.pos)
                    || update.pos.distance_km(watch.target) <= arrive_eps_km)
        });
        if !news {
            return;
        }
        let mut notifications = self.notifications.lock();
        if notifications.drones.len() < NOTIFICATIONS_MAX && notifications.drones.insert(update.drone_id.clone()) {
            let context = trace::with_current(|scope| scope.context.clone());
            if let Some(context) = context.filter(|context| context.span.is_some()) {
                notifications.contexts.insert(update.drone_id.clone(), context);
            }
            drop(notifications);
            self.notify.notify_one();
        }
    }

    /// Takes what has come in.
    #[must_use]
    pub(crate) fn take(&self) -> Notifications {
        std::mem::take(&mut *self.notifications.lock())
    }

    /// Sets which drone updates become notifications from now on.
    pub(crate) fn watch(&self, watches: HashMap<String, Watch>) {
        *self.watches.lock() = watches;
    }

    /// Sets whether new orders wait for the next round instead of starting one.
    pub(crate) fn defer_orders(&self, is_on: bool) {
        self.defers_orders.store(is_on, Ordering::Relaxed);
    }

    /// Waits for a notification that has not been taken yet. Cancel safe.
    pub(crate) async fn notified(&self) {
        self.notify.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use domain::events::DroneUpdate;
    use domain::geo::Point;

    use super::{Inbox, Watch};
    use crate::testing::drone;

    #[test]
    fn only_a_start_or_an_arrival_triggers_a_round() {
        let (from, target) = (Point::new(41.9, 12.5), Point::new(41.92, 12.5));
        let inbox = Inbox::default();
        let flying = drone(1, from, 90.0).take("a").unwrap();
        let tell = |pos| {
            inbox.moved(&DroneUpdate::of(&flying.moved(pos, 80.0, false)), 0.02);
            inbox.take().drones.len()
        };
        assert_eq!(tell(target), 0, "nobody waits for it");
        let watch = |from, id: &str| {
            let watch = Watch { delivery_id: id.to_owned(), target, from };
            inbox.watch(HashMap::from([("drone-1".to_owned(), watch)]));
        };
        watch(Some(from), "a");
        assert_eq!((tell(from), tell(Point::new(41.901, 12.5))), (0, 1));
        watch(None, "a");
        assert_eq!((tell(Point::new(41.901, 12.5)), tell(target)), (0, 1));
        watch(None, "another");
        assert_eq!(tell(target), 0, "a late event of an earlier order");
    }

    #[test]
    fn notifications_are_bounded() {
        let inbox = Inbox::default();
        inbox.order("");
        inbox.order(&"x".repeat(201));
        for number in 0..3_000 {
            inbox.order(&number.to_string());
        }
        assert_eq!(inbox.take().orders.len(), super::NOTIFICATIONS_MAX);
        assert!(inbox.take().orders.is_empty());
    }
}
