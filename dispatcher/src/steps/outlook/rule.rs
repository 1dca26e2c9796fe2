//! When each open order will be picked up and delivered, and why it waits: pure functions over a snapshot and the policy's plan.
//!
//! Orders that fly are measured from where their drone is. For those that wait, the policy's matching is [replayed](super::replay). The
//! rest follow in the policy's order, each with the drone that could be there first (list scheduling). Charging is counted where the
//! battery needs it. An outlook is a forecast for people, and nothing is decided by it.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};

use domain::alert::misses_deadline;
use domain::delivery::{Delivery, Leg, Outlook, WAITS_FOR_ITS_TIME};
use domain::drone::Drone;
use domain::energy::loaded_and_home_km;
use domain::mission::{Action, Reason};
use domain::zones::ZonesConfig;

use super::replay::replay;
use crate::chargers::Chargers;
use crate::limits::{OUTLOOK_ORDERS_MAX, OUTLOOK_REWORD_SEC, OUTLOOK_SLACK_SEC, OUTLOOK_SLACK_SHARE};
use crate::policy::forecast::Forecast;
use crate::policy::{Plan, Snapshot, Unfit, check};
use crate::rules::Rules;

/// The outlook of an order that `drone` flies.
#[must_use]
pub fn flying(order: &Delivery, drone: &Drone, now: f64, zones: &ZonesConfig, rules: &Rules) -> Outlook {
    if let Some(outlook) = interrupted(drone).filter(|_| drone.order_id() == Some(order.id.as_str())) {
        return outlook;
    }
    let km_per_min = rules.pace.km_per_min(drone.kind);
    let frozen_sec = drone.freeze_until.map_or(0.0, |until| (until - now).max(0.0));
    let after = |km: f64| now + frozen_sec + rules.pace.clock_sec(km / km_per_min);
    let pickup_km = (order.leg != Some(Leg::ToDestination)).then(|| zones.way_km(drone.pos, order.origin));
    let delivery_km = pickup_km.map_or_else(
        || zones.way_km(drone.pos, order.destination),
        |km| km + zones.way_km(order.origin, order.destination),
    );
    // A drone holds while its goal is in a zone.
    let holds = order.target().is_some_and(|goal| zones.no_fly.zone_of(goal).is_some());
    if holds || delivery_km.is_infinite() {
        return without_way();
    }
    Outlook { pickup_at: pickup_km.map(after), delivery_at: Some(after(delivery_km)), waits_for: None }
}

/// The outlook of the order of a drone that does not go on; `None` if it does.
pub(crate) fn interrupted(drone: &Drone) -> Option<Outlook> {
    if drone.faults().not_moving && !drone.may_be_switched_off() {
        return Some(without_times("its drone does not move"));
    }
    let trouble = drone.trouble()?;
    let why = match (trouble.action, trouble.reason) {
        (Action::ReturnParcel, _) => "out of range; its drone returns the parcel",
        (Action::ChargeFirst, Reason::LowBattery) => "its drone has to charge first",
        (_, Reason::LowBattery) => "its drone cannot reach a charger",
        (_, Reason::OutOfService) => "its drone is out of service",
        (_, Reason::NoFlyZone | Reason::NoRoute | Reason::OutOfRange) => return Some(without_way()),
    };
    Some(without_times(why))
}

pub(crate) fn without_times(waits_for: impl Into<String>) -> Outlook {
    Outlook { waits_for: Some(waits_for.into()), ..Outlook::default() }
}

/// The outlook of an order that no-fly zones cut off from its drone, or from all drones.
fn without_way() -> Outlook {
    without_times("no way around the no-fly zones")
}

/// The outlook of an order that no drone can fly until temporary zones have ended.
pub(crate) fn blocked() -> Outlook {
    without_times("a temporary no-fly zone is in the way")
}

/// The outlook of an order that is too far back in the queue to be forecast.
pub(super) fn queued(order: &Delivery) -> Outlook {
    without_times(format!("no {} drone free; many orders are ahead", order.drone_type().name()))
}

/// The outlook of an order that is not due yet: a drone of its class starts at that time from the nearest charge point.
#[must_use]
pub(crate) fn scheduled(order: &Delivery, zones: &ZonesConfig, rules: &Rules) -> Outlook {
    let after = |km: f64| order.due_at() + rules.pace.clock_sec(km / rules.pace.km_per_min(order.drone_type()));
    let pickup_km = zones.nearest_charge(order.origin).map_or(0.0, |(_, km)| km);
    Outlook {
        pickup_at: Some(after(pickup_km)),
        delivery_at: Some(after(pickup_km + zones.way_km(order.origin, order.destination))),
        waits_for: Some(WAITS_FOR_ITS_TIME.to_owned()),
    }
}

/// The outlook of waiting orders, by id: those the plan leaves waiting, at most [`OUTLOOK_ORDERS_MAX`].
#[must_use]
pub fn waiting(snapshot: &Snapshot<'_>, plan: &Plan<'_>, rules: &Rules) -> HashMap<String, Outlook> {
    waiting_with(snapshot, plan, Vec::new(), rules)
}

/// As [`waiting`], with further drones that become free after their requests.
pub(super) fn waiting_with<'a>(
    snapshot: &Snapshot<'a>,
    plan: &Plan<'_>,
    free_later: Vec<Forecast<'a>>,
    rules: &Rules,
) -> HashMap<String, Outlook> {
    // One of these may be sooner than a drone that the plan has promised.
    let is_plan_complete = plan.unserved.is_empty() && free_later.is_empty();
    let mut schedule = Schedule::new(snapshot, free_later, rules);
    let orders: HashMap<&str, &Delivery> = (snapshot.pending.iter()).map(|order| (order.id.as_str(), *order)).collect();
    // Swaps and early ends of a charge make a drone start from where it is.
    for pair in &plan.assignments {
        let mut swapped = snapshot.swappable.iter().filter(|order| order.id == pair.delivery_id);
        let order = orders.get(pair.delivery_id.as_str()).or_else(|| swapped.next());
        if let (Some(order), Some(drone)) = (order, schedule.place_of(&pair.drone_id)) {
            schedule.fleet[drone] = Forecast::now(schedule.fleet[drone].record);
            schedule.take(order, drone);
        }
    }
    let promised: Vec<(&Delivery, usize)> = (plan.promised.iter().map(|promise| &promise.pair))
        .filter_map(|pair| Some((*orders.get(pair.delivery_id.as_str())?, schedule.place_of(&pair.drone_id)?)))
        .collect();
    let unserved = plan.unserved.iter().copied().take(OUTLOOK_ORDERS_MAX.saturating_sub(promised.len()));
    let mut found = HashMap::new();
    if rules.pools_classes && !is_plan_complete {
        let open = promised.iter().map(|(order, _)| *order).chain(unserved.clone()).collect();
        for (order, drone, ready) in replay(snapshot, open, schedule.fleet.clone(), rules) {
            let why = schedule.why_not_now(order, drone);
            schedule.fleet[drone] = ready;
            found.insert(order.id.clone(), schedule.outlook(order, drone, why));
        }
    }
    for (order, drone) in promised {
        found
            .entry(order.id.clone())
            .or_insert_with(|| schedule.outlook(order, drone, schedule.why_not_now(order, drone)));
    }
    for order in unserved {
        found.entry(order.id.clone()).or_insert_with(|| schedule.unserved(order));
    }
    found
}

/// Why an order waits for a drone that others have requested.
pub(crate) fn behind_requests(order: &Delivery) -> String {
    format!("no {} drone free; requested orders are ahead", order.drone_type().name())
}

fn next_in(order: &Delivery, free_in_sec: f64) -> String {
    let class = order.drone_type().name();
    // Round up, because the estimate is not more precise than this.
    let step = if free_in_sec > 20.0 { 5.0 } else { 1.0 };
    format!("no {class} drone free; next in {} s", (free_in_sec / step).ceil() * step)
}

/// The fleet, played forward order by order.
struct Schedule<'a> {
    snapshot: &'a Snapshot<'a>,
    rules: &'a Rules,
    /// As each drone will be after what it was given so far.
    fleet: Vec<Forecast<'a>>,
    /// The drones from this place on serve requests first.
    first_requested: usize,
    places: HashMap<&'a str, usize>,
    /// One drone for each pair of a class and a nearest charger.
    bases: OnceCell<Vec<Forecast<'a>>>,
}

impl<'a> Schedule<'a> {
    fn new(snapshot: &'a Snapshot<'a>, free_later: Vec<Forecast<'a>>, rules: &'a Rules) -> Self {
        let chargers = Chargers::new(&snapshot.drones, snapshot.zones, rules);
        let mut fleet = Forecast::of_fleet(snapshot, &chargers, rules);
        let first_requested = fleet.len();
        fleet.extend(free_later);
        let places = fleet.iter().zip(0..).map(|(forecast, place)| (forecast.record.id.as_str(), place));
        Self { places: places.collect(), first_requested, bases: OnceCell::new(), snapshot, rules, fleet }
    }

    fn place_of(&self, drone_id: &str) -> Option<usize> {
        self.places.get(drone_id).copied()
    }

    /// Gives `order` to the drone. Returns the times of pick-up and delivery, in minutes of flight from now.
    fn take(&mut self, order: &Delivery, drone: usize) -> (f64, f64) {
        let mut forecast = self.fleet[drone].at_origin(order, self.snapshot, self.rules);
        let pickup_min = forecast.free_in_min;
        forecast.fly(order.destination, self.snapshot.zones, self.rules);
        let delivery_min = forecast.free_in_min;
        self.fleet[drone] = forecast;
        (pickup_min, delivery_min)
    }

    fn outlook(&mut self, order: &Delivery, drone: usize, waits_for: String) -> Outlook {
        let (pickup_min, delivery_min) = self.take(order, drone);
        if !delivery_min.is_finite() {
            return without_way();
        }
        let at = |minutes: f64| self.snapshot.now + self.rules.pace.clock_sec(minutes);
        Outlook { pickup_at: Some(at(pickup_min)), delivery_at: Some(at(delivery_min)), waits_for: Some(waits_for) }
    }

    fn unserved(&mut self, order: &Delivery) -> Outlook {
        let first = self.first_at_origin(order);
        if let Some((_, drone)) = first.filter(|(arrival_min, _)| arrival_min.is_finite()) {
            return self.outlook(order, drone, self.why_not_now(order, drone));
        }
        let class = order.drone_type().name();
        if self.bases(order).next().is_none() {
            without_times(format!("no {class} drone in service"))
        } else if self.bases(order).all(|drone| self.snapshot.zones.way_km(drone.at, order.origin).is_infinite()) {
            without_way()
        } else {
            without_times(format!("no {class} drone can reach the pickup"))
        }
    }

    /// Whether some drone could fly `order`, if necessary after moving to another charger.
    fn is_in_range(&self, order: &Delivery) -> bool {
        self.bases(order).any(|drone| drone.at_origin(order, self.snapshot, self.rules).free_in_min.is_finite())
    }

    /// Drones that stand for all that may carry `order`, as far as range goes.
    fn bases(&self, order: &Delivery) -> impl Iterator<Item = &Forecast<'a>> {
        let bases = self.bases.get_or_init(|| {
            let mut seen = HashSet::new();
            let base = |at| {
                self.snapshot
                    .zones
                    .nearest_charge(at)
                    .map(|(at, km)| (at.lat.to_bits(), at.lon.to_bits(), km.is_finite()))
            };
            self.fleet.iter().filter(|drone| seen.insert((drone.record.kind, base(drone.at)))).cloned().collect()
        });
        bases.iter().filter(|drone| self.rules.carries(drone.record.kind, order.drone_type()))
    }

    /// The drone that could be first at the pick-up of `order`, and in how many minutes of flight.
    fn first_at_origin(&self, order: &Delivery) -> Option<(f64, usize)> {
        // No drone is there before it is free, or sooner than by the straight line. So most need no distance, and few a way searched.
        let class = order.drone_type();
        let bound_below = |drone: usize, limit: (f64, usize)| {
            let forecast = &self.fleet[drone];
            if forecast.free_in_min > limit.0 || !self.rules.carries(forecast.record.kind, class) {
                return None;
            }
            let straight_min = forecast.at.distance_km(order.origin) / self.rules.pace.km_per_min(forecast.record.kind);
            Some((forecast.free_in_min + straight_min, drone)).filter(|bound| *bound < limit)
        };
        let (_, likeliest) = (0..self.fleet.len()).fold(None, |least: Option<(f64, usize)>, drone| {
            bound_below(drone, least.unwrap_or((f64::INFINITY, usize::MAX))).or(least)
        })?;
        let arrival = |drone: usize| (self.fleet[drone].at_origin(order, self.snapshot, self.rules).free_in_min, drone);
        let mut first = arrival(likeliest);
        if first.0.is_infinite() && !self.is_in_range(order) {
            return None;
        }
        for drone in 0..self.fleet.len() {
            if drone != likeliest && bound_below(drone, first).is_some() {
                first = Some(arrival(drone)).filter(|other| *other < first).unwrap_or(first);
            }
        }
        Some(first)
    }

    fn why_not_now(&self, order: &Delivery, drone: usize) -> String {
        let (forecast, rules) = (&self.fleet[drone], self.rules);
        let class = order.drone_type().name();
        if drone >= self.first_requested {
            return behind_requests(order);
        }
        if !forecast.is_free() {
            // A charge may end early for this order.
            let flight_min =
                self.snapshot.zones.way_km(forecast.at, order.origin) / rules.pace.km_per_min(forecast.record.kind);
            let start_min = forecast.at_origin(order, self.snapshot, rules).free_in_min - flight_min;
            return next_in(order, rules.pace.clock_sec(start_min.min(forecast.free_in_min).max(f64::MIN_POSITIVE)));
        }
        let pickup_km = self.snapshot.zones.way_km(forecast.at, order.origin);
        let home_km = loaded_and_home_km(order.origin, order.destination, self.snapshot.zones);
        let waited_sec = self.snapshot.now - order.due_at();
        match check(forecast.battery_pct, pickup_km, home_km, waited_sec, rules) {
            Err(Unfit::TooFar) => format!(
                "no {class} drone near; one that is {pickup_km:.0} km away may come {} s after the order",
                rules.pickup_grace_sec
            ),
            Err(_) => format!("no {class} drone with enough battery; one has to charge first"),
            Ok(()) => "its turn has come".to_owned(),
        }
    }
}

/// Whether `new` differs from what the record of `order` says by enough to be written; `written_ago_sec` is how long ago it was
/// last written.
#[must_use]
pub(crate) fn is_news(order: &Delivery, new: &Outlook, now: f64, written_ago_sec: f64) -> bool {
    let moved = |old: Option<f64>, new: Option<f64>| match (old, new) {
        (Some(old), Some(new)) => (old - new).abs() > OUTLOOK_SLACK_SEC.max(OUTLOOK_SLACK_SHARE * (new - now).max(0.0)),
        (old, new) => old.is_some() != new.is_some(),
    };
    // The text after the semicolon is a countdown, so it is not part of the reason.
    let reason = |text: &Option<String>| text.as_ref().and_then(|text| text.split(';').next().map(str::to_owned));
    // Gateways raise an alert from the stored estimate, so the smallest shift across the deadline counts.
    let turns_late = misses_deadline(order, new.delivery_at) && !misses_deadline(order, order.delivery_eta);
    turns_late
        || moved(order.pickup_eta, new.pickup_at)
        || moved(order.delivery_eta, new.delivery_at)
        || reason(&order.waits_for) != reason(&new.waits_for)
        || (order.waits_for != new.waits_for && written_ago_sec >= OUTLOOK_REWORD_SEC)
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use domain::delivery::{Delivery, Leg, Outlook};
    use domain::drone::{Drone, DroneStatus};
    use domain::geo::Point;

    use super::{flying, is_news, waiting};
    use crate::policy::{Policy, Snapshot};
    use crate::testing::{drone, order, rules, zones};

    const HERE: Point = Point::new(41.90, 12.50);
    const THERE: Point = Point::new(41.92, 12.50);

    /// Seconds of clock that a light drone flies for so many km.
    fn flight_sec(km: f64) -> f64 {
        let rules = rules();
        rules.pace.clock_sec(km / rules.pace.km_per_min(domain::drone::DroneType::Light))
    }

    fn outlooks(
        policy: Policy,
        fleet: &[Drone],
        orders: &[Delivery],
        flights: &[(&str, &Delivery)],
    ) -> HashMap<String, Outlook> {
        let zones = zones();
        let mut rules = rules();
        rules.pools_classes = policy.pools_classes();
        let snapshot = Snapshot {
            now: 0.0,
            zones: &zones,
            pending: orders.iter().collect(),
            drones: fleet.iter().collect(),
            flights: flights.iter().copied().collect(),
            swappable: Vec::new(),
        };
        let plan = policy.plan(&snapshot, &rules);
        waiting(&snapshot, &plan, &rules)
    }

    fn near(got: Option<f64>, wanted: f64) {
        let got = got.unwrap();
        assert!((got - wanted).abs() < 1e-6, "{got} {wanted}");
    }

    #[test]
    fn a_flight_is_estimated_from_the_position_of_its_drone() {
        let flown = order("a", THERE, 1.0).assign("drone-1", 0.0).unwrap();
        let at = drone(1, HERE, 90.0);
        let (empty_km, loaded_km) = (HERE.distance_km(THERE), THERE.distance_km(flown.destination));
        let outlook = flying(&flown, &at, 100.0, &zones(), &rules());
        near(outlook.pickup_at, 100.0 + flight_sec(empty_km));
        near(outlook.delivery_at, 100.0 + flight_sec(empty_km + loaded_km));
        assert_eq!(outlook.waits_for, None);
        let loaded = flown.first_movement(1.0).unwrap().at_origin(2.0).unwrap();
        let frozen = Drone { freeze_until: Some(107.0), ..drone(1, THERE, 90.0) };
        let outlook = flying(&loaded, &frozen, 100.0, &zones(), &rules());
        near(outlook.delivery_at, 107.0 + flight_sec(loaded_km));
        assert_eq!(outlook.pickup_at, None);
    }

    #[test]
    fn a_waiting_order_gets_a_reason_and_an_estimate() {
        for policy in [Policy::Optimal, Policy::Greedy] {
            let flown = order("f", HERE, 1.0).assign("drone-1", 0.0).unwrap();
            let flown = flown.first_movement(0.0).unwrap().at_origin(0.0).unwrap();
            assert_eq!(flown.leg, Some(Leg::ToDestination));
            let fleet = [drone(1, HERE, 90.0).take("f").unwrap()];
            let orders = [order("a", HERE, 1.0), order("b", HERE, 1.0), order("c", HERE, 9.0)];
            let outlooks = outlooks(policy, &fleet, &orders, &[("drone-1", &flown)]);
            let leg_sec = flight_sec(HERE.distance_km(flown.destination));
            // The drone flies the first parcel, returns for the next, flies that one, and returns for the last.
            let mut pickups: Vec<f64> = ["a", "b"].iter().map(|id| outlooks[*id].pickup_at.unwrap()).collect();
            pickups.sort_by(f64::total_cmp);
            near(Some(pickups[0]), 2.0 * leg_sec);
            near(Some(pickups[1]), 4.0 * leg_sec);
            for id in ["a", "b"] {
                near(outlooks[id].delivery_at, outlooks[id].pickup_at.unwrap() + leg_sec);
                let why = outlooks[id].waits_for.clone().unwrap();
                assert!(why.starts_with("no light drone free; next in ") && why.ends_with(" s"), "{why}");
            }
            assert_eq!(outlooks["c"].waits_for.as_deref(), Some("no heavy drone in service"));
            assert_eq!(outlooks["c"].delivery_at, None);
        }
    }

    #[test]
    fn a_low_battery_is_the_reason_and_charging_time_counts() {
        let low = Drone { status: DroneStatus::Idle, ..drone(1, HERE, 20.0) };
        // The policy ignores an idle drone at critical battery, because it will be sent to charge.
        let fleet = [low, drone(4, HERE, 31.0)];
        let mut far = order("a", THERE, 1.0);
        far.destination = Point::new(41.98, 12.37);
        let outlooks = outlooks(Policy::Greedy, &fleet, &[far], &[]);
        let outlook = &outlooks["a"];
        assert_eq!(outlook.waits_for.as_deref(), Some("no light drone with enough battery; one has to charge first"));
        let charging_sec = rules().pace.clock_sec(rules().pace.charging_min(64.0));
        assert!(outlook.pickup_at.unwrap() > charging_sec);
    }

    #[test]
    fn orders_beyond_the_range_of_all_drones_get_no_times() {
        let (zones, mut rules) = (zones(), rules());
        let chargers: Vec<Point> = zones.open_charge_points().collect();
        let (near, far) = (chargers[0], chargers[chargers.len() - 1]);
        let fleet = [drone(1, near, 100.0)];
        let orders = ["a", "b"].map(|id| Delivery { destination: far, ..order(id, far, 1.0) });
        let snapshot = Snapshot {
            now: 0.0,
            zones: &zones,
            pending: orders.iter().collect(),
            drones: fleet.iter().collect(),
            flights: HashMap::new(),
            swappable: Vec::new(),
        };
        // With nine tenths of the distance as its range, the drone gets there by way of another charger.
        for (range_share, is_reachable) in [(0.9, true), (0.2, false)] {
            rules.energy.battery_per_km = 100.0 / (range_share * near.distance_km(far));
            let outlooks = waiting(&snapshot, &Policy::Optimal.plan(&snapshot, &rules), &rules);
            for outlook in [&outlooks["a"], &outlooks["b"]] {
                assert_eq!(outlook.pickup_at.is_some(), is_reachable);
                assert_eq!(outlook.waits_for.as_deref() != Some("no light drone can reach the pickup"), is_reachable);
            }
        }
    }

    #[test]
    fn only_significant_changes_are_written() {
        let outlook = |pickup_at, waits_for: &str| Outlook {
            pickup_at: Some(pickup_at),
            delivery_at: Some(200.0),
            waits_for: Some(waits_for.to_owned()),
        };
        let told = order("a", HERE, 1.0).expecting(outlook(140.0, "no light drone free; next in 40 s"));
        let news = |new: &Outlook, written_ago_sec| is_news(&told, new, 100.0, written_ago_sec);
        assert!(!news(&told.outlook(), 1e9));
        assert!(!news(&outlook(144.0, "no light drone free; next in 40 s"), 1e9), "too little");
        assert!(news(&outlook(160.0, "no light drone free; next in 40 s"), 0.0));
        assert!(!news(&outlook(140.0, "no light drone free; next in 35 s"), 5.0), "it counts down");
        assert!(news(&outlook(140.0, "no light drone free; next in 30 s"), 10.0));
        assert!(news(&outlook(140.0, "no light drone in service"), 0.0));
        assert!(news(&Outlook::default(), 0.0));
    }

    #[test]
    fn the_smallest_shift_across_the_deadline_is_written() {
        let arriving = |at: f64| Outlook { delivery_at: Some(at), ..Outlook::default() };
        for (stored, new, is_written) in [(999.0, 1_000.0, false), (999.0, 1_001.0, true), (1_001.0, 1_002.0, false)] {
            let order = Delivery { deadline: Some(1_000.0), ..order("a", HERE, 1.0) }.expecting(arriving(stored));
            assert_eq!(is_news(&order, &arriving(new), 100.0, 0.0), is_written, "{stored} to {new}");
        }
    }
}
