//! Targets of busy drones, from the records of their deliveries.
//!
//! Records are read rarely, but no drone is moved towards a target older than [`REFRESH_SEC`]. It is read in every tick while the
//! drone stands at it (waiting for the dispatcher to begin the next leg), and whenever another process has
//! changed the drone's record. If the delivery is missing, unreadable or not assigned to this drone, there is
//! no target and the drone waits.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::geo::Point;
use domain::keys;
use kv_api::{MAX_BATCH_OPS, check_key};
use kv_client::{Kv, KvError, op};
use trace::Context;

use crate::flights::Way;

/// A delivery's record is read again after this many seconds.
pub const REFRESH_SEC: f64 = 1.0;

/// The known deliveries of busy drones, by id.
#[derive(Debug, Default)]
pub(crate) struct Legs {
    known: BTreeMap<String, Leg>,
}

#[derive(Debug)]
struct Leg {
    read_at_sec: f64,
    order: Option<Delivery>,
    /// The order's trace, and its last span.
    context: Context,
}

impl Legs {
    /// Forgets the deliveries that none of `drones` has.
    pub(crate) fn keep<'a>(&mut self, drones: impl Iterator<Item = &'a Drone>) {
        let wanted: HashSet<&str> = drones.filter_map(|drone| drone.current_delivery.as_deref()).collect();
        self.known.retain(|id, _| wanted.contains(id.as_str()));
    }

    /// Reads the due deliveries of `busy` drones in as few requests as possible. `changed` says whether another process changed the
    /// drone's record since the last tick.
    ///
    /// # Errors
    /// When the KV does not respond. The known targets stay.
    pub(crate) async fn read<'a>(
        &mut self,
        kv: &Kv,
        busy: impl Iterator<Item = &'a Drone>,
        changed: impl Fn(&Drone) -> bool,
        steady_sec: f64,
    ) -> Result<(), KvError> {
        let due: BTreeSet<&str> = busy
            .filter(|drone| changed(drone) || self.is_due(drone, steady_sec))
            .filter_map(|drone| drone.current_delivery.as_deref())
            .collect();
        // A drone may write any id, and one bad key would fail the whole batch.
        let due: Vec<&str> = due.into_iter().filter(|id| check_key(&keys::delivery(id)).is_ok()).collect();
        for ids in due.chunks(MAX_BATCH_OPS) {
            let ops = ids.iter().map(|id| op::get(keys::delivery(id))).collect();
            for (id, result) in ids.iter().zip(kv.batch(ops, false).await?) {
                let found = match result.into_got::<Delivery>() {
                    Ok(found) => found.map(|found| found.value),
                    Err(error @ KvError::Decode { .. }) => {
                        tracing::warn!(delivery = id, %error, "its drone waits");
                        None
                    }
                    // Only this delivery could not be read; the others of the batch were.
                    Err(error) => {
                        tracing::debug!(delivery = id, %error, "not read");
                        continue;
                    }
                };
                let leg = Leg {
                    read_at_sec: steady_sec,
                    context: found.as_ref().map(context_of).unwrap_or_default(),
                    order: found,
                };
                self.known.insert((*id).to_owned(), leg);
            }
        }
        Ok(())
    }

    /// The target of `drone` for its delivery; `None` when it has no delivery, or when the delivery does not
    /// name this drone.
    #[must_use]
    pub(crate) fn target(&self, drone: &Drone) -> Option<Point> {
        self.order(drone).and_then(target)
    }

    /// The delivery of `drone`, if it names this drone.
    #[must_use]
    pub(crate) fn order(&self, drone: &Drone) -> Option<&Delivery> {
        let leg = self.known.get(drone.current_delivery.as_deref()?)?;
        (leg.order.as_ref()).filter(|order| order.drone_id.as_ref() == Some(&drone.id))
    }

    /// The flight of `drone` for its delivery; `None` when it has no known target.
    #[must_use]
    pub(crate) fn way(&self, drone: &Drone) -> Option<Way> {
        let delivery_id = drone.current_delivery.as_deref()?;
        let (target, leg) = (self.target(drone)?, self.known.get(delivery_id)?);
        Some(Way {
            delivery_id: delivery_id.to_owned(),
            leg: leg.order.as_ref()?.leg.unwrap_or(domain::delivery::Leg::ToOrigin),
            target,
            context: leg.context.clone(),
        })
    }

    fn is_due(&self, drone: &Drone, steady_sec: f64) -> bool {
        let Some(leg) = drone.current_delivery.as_deref().and_then(|id| self.known.get(id)) else {
            return true;
        };
        // Without a target the dispatcher may be between its two writes: the drone is taken, and the delivery
        // not assigned yet.
        let waiting = self.target(drone).is_none_or(|target| target == drone.pos);
        waiting || steady_sec - leg.read_at_sec >= REFRESH_SEC
    }
}

fn context_of(delivery: &Delivery) -> Context {
    let parent = delivery.traceparent.as_deref().map(str::as_bytes);
    Context::read(parent, delivery.tracestate.as_deref(), delivery.request_id.as_deref())
}

fn target(delivery: &Delivery) -> Option<Point> {
    // An assigned record without a leg, from an older version, begins with the flight to its origin.
    delivery.target().or_else(|| delivery.status.has_drone().then_some(delivery.origin))
}
