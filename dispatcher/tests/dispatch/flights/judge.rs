//! The invariants. They are judged from where aircraft really are, what they were told, and the stored records.

use std::collections::BTreeMap;

use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::Drone;
use domain::mission::GoalAction;
use domain::no_fly::{CLEARANCE_DETOUR_MAX_KM, LEAD_SEC, NoFlyZone};
use domain::zones::ZonesConfig;

use super::bounds::{EXTRA_MARGIN_SHARE_MAX, EXTRA_WITH_GAP_SHARE_MAX, GAP_MAX_MIN};
use super::breach::{Breach, Violation};
use super::conduct::{self, Conduct};
use super::craft::{Craft, Pilot};
use super::tally::{MISSIONS, Tally, WAYS_HOME};
use super::{airspace, closures};
use crate::support::World;

/// How long an order or a drone may wait before its record says why, seconds.
const UNEXPLAINED_MAX_SEC: f64 = 20.0;

/// How long a dispatcher may still act on a zone that was lifted, seconds.
const CITY_LAG_SEC: f64 = 10.0;

/// What a drone needs to spare for a charger to count as in reach again, percent.
const REGAIN_PCT: f64 = 2.0;

/// Whether an aircraft gets to an open charger at its real drain, or else what took that from it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Reach {
    Kept,
    /// Also until its first report, before which the city may have changed.
    #[default]
    LostToCityChange,
    LostToLongSilence,
    LostToDrainBeyondBound,
    /// It only did what it was told.
    Wasted,
}

#[derive(Default)]
struct CraftLog {
    reach: Reach,
    /// Whether the city has changed since its last response.
    has_missed_change: bool,
    was_hovering: bool,
    /// Whether at its last response only the notice of a zone left it a charger.
    depends_on_notice: bool,
    /// At its last response.
    battery: f64,
    holds_unexplained_since: Option<f64>,
}

struct OrderLog {
    carrier: Option<String>,
    /// When it last made progress, or said why not.
    explained_at: f64,
}

#[derive(Default)]
pub(super) struct Judge {
    crafts: BTreeMap<String, CraftLog>,
    orders: BTreeMap<String, OrderLog>,
    pub(super) tally: Tally,
    pub(super) conduct: Conduct,
    /// Zones outside the area that were in the city's file, whether or not the city has kept them.
    pub(super) published: Vec<NoFlyZone>,
    /// When the city last had a zone without an end, Unix seconds.
    permanent_zone_at: f64,
}

impl Judge {
    pub(super) fn note_city_change(&mut self) {
        for log in self.crafts.values_mut() {
            log.has_missed_change = true;
        }
    }

    /// Judges the response that `craft` has just got, before its `answered_at` is updated.
    pub(super) fn check_response(
        &mut self,
        craft: &Craft,
        drone: &Drone,
        world: &World,
        in_force: &ZonesConfig,
    ) -> Result<(), Violation> {
        let (zones, now, evidence) = (world.zones.no_fly.zones(), world.now(), &(craft, drone));
        let mut uses_notice = false;
        if craft.is_under_way() {
            // The record of a drone that does not report `landed` shows it on the ground only at a charger.
            let is_known = craft.pilot != Pilot::Hovering || craft.is_at_charger(in_force);
            let is_parked = craft.is_landed && is_known;
            let meets_closed = || airspace::meets_closed(zones, craft.pos, &craft.response.waypoints, now);
            Breach::TookOffInZone.unless(!(is_parked && meets_closed()), evidence)?;
            let is_in_closed = airspace::meets_closed(zones, craft.pos, &[craft.pos], now);
            Breach::SentIntoZone.unless(is_in_closed || !meets_closed(), evidence)?;
            Breach::TookOffWhileStopped.unless(!(is_parked && conduct::is_stopped(craft, drone, world)), evidence)?;
            let enters = |zones| airspace::enters(zones, craft.pos, &craft.response.waypoints, now, LEAD_SEC);
            if enters(zones) {
                Breach::SentIntoZone.unless(closures::is_timely_way_home(craft, world, in_force), evidence)?;
                self.tally.count(WAYS_HOME);
                uses_notice = true;
            }
            Breach::SentIntoPublishedZone.unless(is_in_closed || !enters(&self.published), evidence)?;
        }
        let log = self.crafts.entry(craft.id.clone()).or_default();
        log.update_reach(craft, world, in_force);
        if uses_notice {
            log.reach = Reach::LostToCityChange;
        }
        log.depends_on_notice = log.reach != Reach::Kept && !craft.is_landed && closures::notice_suffices(craft, world);
        let is_left = !craft.is_under_way() && matches!(craft.response.action, GoalAction::Stay | GoalAction::Hold);
        // A busy drone without a goal waits a moment for the records to agree, and holding costs a simulated one nothing.
        let may_be_silent =
            craft.pilot == Pilot::Simulated || (drone.current_delivery.is_some() && drone.trouble().is_none());
        Breach::NoticeUnused.unless(!(log.depends_on_notice && is_left) || may_be_silent, evidence)?;
        Breach::Stranded.unless(!(log.reach == Reach::Wasted && craft.is_landed && drone.stranded), evidence)?;
        let is_unexplained = craft.response.action == GoalAction::Hold && drone.trouble().is_none();
        let since = log.holds_unexplained_since.unwrap_or(now);
        log.holds_unexplained_since = is_unexplained.then_some(since);
        Breach::DroneHoldsUnexplained.unless(!is_unexplained || now - since <= UNEXPLAINED_MAX_SEC, evidence)
    }

    /// Judges an aircraft that has run empty.
    pub(super) fn check_empty(
        &mut self,
        craft: &Craft,
        world: &World,
        in_force: &ZonesConfig,
    ) -> Result<(), Violation> {
        let log = self.crafts.entry(craft.id.clone()).or_default();
        let was_told = world.rules.pace.minutes(world.now() - craft.answered_at) <= GAP_MAX_MIN;
        Breach::NoticeUnused.unless(!(log.depends_on_notice && was_told), craft)?;
        log.update_reach(craft, world, in_force);
        self.tally.count(format!("empty: reach {:?}", log.reach));
        Breach::RanEmpty.unless(log.reach != Reach::Wasted, craft)
    }

    /// Judges the orders after a round.
    pub(super) fn check_orders(&mut self, crafts: &[Craft], world: &World) -> Result<(), Violation> {
        for craft in crafts {
            self.conduct.check(craft, world)?;
        }
        if world.zones.no_fly.zones().iter().any(|zone| zone.valid.is_empty()) {
            self.permanent_zone_at = world.now();
        }
        for order in world.kv.open_deliveries() {
            let new = OrderLog { carrier: None, explained_at: world.now() };
            self.orders.entry(order.id.clone()).or_insert(new);
        }
        let (mut ended, mut loads) = (Vec::new(), BTreeMap::new());
        for (id, log) in &mut self.orders {
            let order = world.kv.delivery(id).unwrap();
            log.check_custody(&order, crafts, world)?;
            if !order.status.is_open() {
                ended.push(order);
                continue;
            }
            log.check_progress(&order, crafts, world.now())?;
            let other = log.carrier.clone().and_then(|carrier| loads.insert(carrier, id));
            Breach::TwoParcelsOnDrone.unless(other.is_none(), &(other, &order))?;
        }
        for order in ended {
            self.orders.remove(&order.id);
            self.conduct.note_end(&order, world);
            let all_end = world.now() - self.permanent_zone_at > CITY_LAG_SEC;
            Breach::OrderEndedByClosure.unless(!(all_end && closures::has_failed_for_zones(&order, world)), &order)?;
            if order.history.iter().any(|entry| entry.drone_id.is_some()) {
                self.tally.count(MISSIONS);
                self.tally.count(format!("missions: {}", order.reason.as_deref().unwrap_or(order.status.name())));
            }
        }
        Ok(())
    }
}

impl CraftLog {
    fn update_reach(&mut self, craft: &Craft, world: &World, in_force: &ZonesConfig) {
        let energy = world.rules.energy;
        let pct_per_km = energy.battery_per_km * (1.0 + craft.extra_drain);
        let (charger, mut km) = in_force.nearest_charge(craft.pos).unwrap();
        // A real drone's route is slow to compute, and only a little longer.
        if km.is_finite() && craft.battery < (km + CLEARANCE_DETOUR_MAX_KM) * pct_per_km + REGAIN_PCT {
            km = in_force.no_fly.way_with_clearance(craft.pos, charger).km();
        }
        let spare_pct = craft.battery - km * pct_per_km;
        let extra_pct = km * energy.battery_per_km * craft.extra_drain;
        let gap_extra_pct = (self.battery - craft.battery) * craft.extra_drain / (1.0 + craft.extra_drain);
        let drains_beyond_bound = extra_pct > energy.safety_margin_pct * EXTRA_MARGIN_SHARE_MAX
            || extra_pct + gap_extra_pct > energy.safety_margin_pct * EXTRA_WITH_GAP_SHARE_MAX;
        self.reach = match self.reach {
            _ if spare_pct > REGAIN_PCT => Reach::Kept,
            Reach::Kept if spare_pct > 0.0 => Reach::Kept,
            Reach::Kept if self.has_missed_change => Reach::LostToCityChange,
            Reach::Kept if world.rules.pace.minutes(world.now() - craft.answered_at) > GAP_MAX_MIN => {
                Reach::LostToLongSilence
            }
            Reach::Kept if !self.was_hovering && km.is_finite() && drains_beyond_bound => Reach::LostToDrainBeyondBound,
            Reach::Kept => Reach::Wasted,
            lost => lost,
        };
        self.has_missed_change = false;
        self.battery = craft.battery;
        self.was_hovering = !craft.is_landed && !craft.is_under_way();
    }
}

impl OrderLog {
    fn check_custody(&mut self, order: &Delivery, crafts: &[Craft], world: &World) -> Result<(), Violation> {
        // A drone whose response was lost may still fly to an order that it no longer has.
        let is_told =
            |craft: &&Craft| craft.answered_at >= world.now() && craft.response.delivery_id.as_ref() == Some(&order.id);
        let keeps_carrier = self.carrier.is_none() || self.carrier == order.drone_id;
        Breach::TwoDronesForParcel.unless(keeps_carrier && crafts.iter().filter(is_told).count() <= 1, order)?;
        let place = if order.status == DeliveryStatus::Delivered {
            order.destination
        } else if order.is_on_board() && self.carrier.is_none() {
            order.origin
        } else {
            return Ok(());
        };
        self.carrier.clone_from(&order.drone_id);
        let reported = world.kv.drone(order.drone_id.as_ref().unwrap());
        let was_there = reported.confirms || reported.pos.distance_km(place) <= world.rules.arrive_eps_km;
        Breach::ParcelTeleported.unless(was_there, &(order, reported))
    }

    fn check_progress(&mut self, order: &Delivery, crafts: &[Craft], now: f64) -> Result<(), Violation> {
        let craft = crafts.iter().find(|craft| order.drone_id.as_ref() == Some(&craft.id));
        let is_flown = |craft: &Craft| {
            craft.is_under_way() && matches!(craft.response.action, GoalAction::PickUp | GoalAction::Deliver)
        };
        // A silent drone counts as flying until it is lost.
        if order.waits_for.is_some() || craft.is_some_and(|craft| is_flown(craft) || craft.silent_until > now) {
            self.explained_at = now;
        }
        Breach::OrderWaitsUnexplained.unless(now - self.explained_at <= UNEXPLAINED_MAX_SEC, &(order, craft))
    }
}
