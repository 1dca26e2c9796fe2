//! Decides which orders can be flown now, which wait for no-fly zones to end, and which fail.

use std::cell::LazyCell;

use domain::delivery::{Delivery, REASON_NO_FLY_ZONE, REASON_OUT_OF_AREA, REASON_OUT_OF_RANGE};
use domain::energy::{EnergyModel, loaded_and_home_km};
use domain::events::DeliveryEvent;
use domain::zones::ZonesConfig;
use kv_client::KvError;

use super::Engine;
use super::deliveries::Transition;
use crate::limits::OUTLOOK_EVERY_SEC;
use crate::mirror::Screening;

/// Zones that take turns can block an order for ever. Their schedules repeat weekly, so no order waits longer for them. Seconds.
const BLOCKED_MAX_SEC: f64 = 7.0 * 86_400.0;

impl Engine {
    /// Checks each new order once, and again when the zones change. An order outside the area, in a no-fly zone or beyond every drone's
    /// range fails at once, unless that is due to zones that end within a day. Returns false, and fails none, if the city turns out to
    /// have changed.
    pub(super) async fn screen(&mut self) -> Result<bool, KvError> {
        let failed = self.screen_orders();
        // A failure is final, and the order may have been placed for a city that was stored a moment ago.
        if !failed.is_empty() && !self.read_zones().await? {
            return Ok(false);
        }
        self.change_deliveries(failed).await.map(|_| true)
    }

    /// Marks the orders that can be flown now or later, and returns the failures of the others.
    fn screen_orders(&mut self) -> Vec<Transition> {
        let now = self.now();
        let (zones, energy) = (&self.zones, self.parts.rules.energy);
        let lasting = LazyCell::new(|| zones.lasting(now));
        let mut failed = Vec::new();
        for order in self.mirror.orders.values_mut() {
            let record = &order.stored.record;
            if order.screening != Screening::Due || record.status.has_drone() {
                continue;
            }
            let may_wait = now - record.due_at() <= BLOCKED_MAX_SEC;
            if obstacle(record, zones, energy).is_none() {
                order.screening = Screening::Flyable;
            } else if let Some(reason) = obstacle(record, if may_wait { &lasting } else { zones }, energy) {
                failed.extend(failure(record, reason, now));
            } else {
                order.screening = Screening::Blocked;
            }
        }
        failed
    }

    /// Takes orders that zones have cut off before the pick-up from their drones, so that these need not hold. The orders wait if the
    /// zones end within a day, and fail otherwise. A paused simulation is left as it is. This searches routes, so it runs only as often
    /// as the outlooks are updated.
    pub(super) async fn release_cut_off(&mut self) -> Result<(), KvError> {
        let now = self.now();
        if !self.outlook_due.is_due(now, OUTLOOK_EVERY_SEC) || self.zones.no_fly.is_empty() {
            return Ok(());
        }
        let (mut failed, mut withdrawals, mut lasting) = (Vec::new(), Vec::new(), None);
        for (order, drone) in self.mirror.flights_of(|order| order.picked_up_at.is_none()) {
            let is_paused = !drone.self_reporting && drone.is_frozen(now);
            if is_paused || !is_cut_off(&order.record, &self.zones) {
                continue;
            }
            if is_cut_off(&order.record, lasting.get_or_insert_with(|| self.zones.lasting(now))) {
                failed.extend(failure(&order.record, REASON_NO_FLY_ZONE, now));
            } else {
                withdrawals.push(self.withdrawal(&order.record, drone, "no-fly zones cut off its order"));
            }
        }
        self.change_deliveries(failed).await?;
        self.withdraw(withdrawals, now).await
    }
}

/// Why no drone can fly `order` among these zones, as the `reason` of a failure.
fn obstacle(order: &Delivery, zones: &ZonesConfig, energy: EnergyModel) -> Option<&'static str> {
    if !zones.serves(order.origin) || !zones.serves(order.destination) {
        Some(REASON_OUT_OF_AREA)
    } else if is_cut_off(order, zones) {
        Some(REASON_NO_FLY_ZONE)
    } else {
        (!energy.could_ever_fly(order.origin, order.destination, zones)).then_some(REASON_OUT_OF_RANGE)
    }
}

/// Whether an end of `order` lies in a no-fly zone, or zones cut the ends off from each other or from all charge points.
fn is_cut_off(order: &Delivery, zones: &ZonesConfig) -> bool {
    let is_inside = |end| zones.no_fly.zone_of(end).is_some();
    is_inside(order.origin)
        || is_inside(order.destination)
        || loaded_and_home_km(order.origin, order.destination, zones).is_infinite()
}

fn failure(order: &Delivery, reason: &str, now: f64) -> Option<Transition> {
    Some(Transition {
        next: order.fail(reason, now).ok()?,
        events: vec![DeliveryEvent::DeliveryFailed],
    })
}
