//! The dispatcher's copy of open orders and drones. The KV holds the truth, and the copy can be rebuilt from it at any time.

use std::collections::{BTreeMap, HashMap, HashSet};

use domain::control::Marked as _;
use domain::delivery::assignment::AssignmentRequest;
use domain::delivery::{Delivery, DeliveryStatus, Leg};
use domain::drone::{Drone, DroneStatus, DroneType};
use domain::geo::Point;
use kv_client::{Version, Versioned};

use crate::notifications::Watch;
use crate::silence::Silence;
use crate::state::invalid::InvalidDrone;

/// A record as it was last read, with the version to name when changing it.
#[derive(Debug, Clone)]
pub(crate) struct Stored<T> {
    pub(crate) record: T,
    pub(crate) version: Version,
}

impl<T> From<Versioned<T>> for Stored<T> {
    fn from(found: Versioned<T>) -> Self {
        Self { record: found.value, version: found.version }
    }
}

/// The result of checking an order against the city.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Screening {
    /// It is not checked yet.
    Due,
    /// It lies in the area, outside no-fly zones and within range.
    Flyable,
    /// It can be flown once temporary no-fly zones have ended.
    Blocked,
}

/// An open order.
#[derive(Debug)]
pub(crate) struct Order {
    pub(crate) stored: Stored<Delivery>,
    /// Its request for a drone. The steps read it here.
    pub(crate) request: Option<AssignmentRequest>,
    /// When it was last read, Unix seconds.
    pub(crate) read_at: f64,
    pub(crate) screening: Screening,
    /// When its outlook was last written by this dispatcher, Unix seconds.
    pub(crate) outlook_written_at: f64,
}

/// Open orders and all drones, by id. Order ids sort by age.
#[derive(Debug, Default)]
pub(crate) struct Mirror {
    pub(crate) drones: BTreeMap<String, Stored<Drone>>,
    /// Drones whose record is invalid. They are not in `drones`, so nothing is planned for them.
    pub(crate) invalid: BTreeMap<String, InvalidDrone>,
    /// Boxed, because ascending ids leave half of the map's slots empty, and an order is large.
    pub(crate) orders: BTreeMap<String, Box<Order>>,
    /// Where the drone of each `assigned` order stood when it took it: (order, place).
    baselines: HashMap<String, (String, Point)>,
    /// How long each drone has been silent.
    pub(crate) silence: Silence,
    /// Whether a drone has appeared, or has gained or lost a mark, since the stops were read. It may be a stopped one that has registered again.
    pub(crate) has_new_marks: bool,
    /// See [`Self::changes`].
    changes: u64,
}

impl Mirror {
    pub(crate) fn put_order(&mut self, stored: Stored<Delivery>, now: f64) {
        let id = stored.record.id.clone();
        if !stored.record.status.is_open() {
            self.changes += u64::from(self.orders.remove(&id).is_some());
            return;
        }
        // An order that comes with a drone is checked if it loses it. A known one keeps the result of its earlier check.
        let known = self.orders.get(&id);
        let state = |record: &Delivery| (record.status, record.leg);
        let is_news = known.is_none_or(|known| state(&known.stored.record) != state(&stored.record));
        self.changes += u64::from(is_news);
        let outlook_written_at = known.map_or(0.0, |order| order.outlook_written_at);
        let screening = known.map_or(Screening::Due, |order| order.screening);
        self.orders.insert(
            id,
            Box::new(Order {
                request: AssignmentRequest::of(&stored.record),
                stored,
                read_at: now,
                screening,
                outlook_written_at,
            }),
        );
    }

    /// The latest request for a drone of `order`, in whatever state.
    pub(crate) fn request_of(&self, order: &Delivery) -> Option<&AssignmentRequest> {
        self.orders.get(&order.id)?.request.as_ref()
    }

    /// The only drone that may fly `order`, if a request names one.
    pub(crate) fn requested_drone(&self, order: &Delivery) -> Option<&str> {
        self.request_of(order)?.drone()
    }

    /// The zones have changed: orders have to be checked against them again, now or when they lose their drone.
    pub(crate) fn screen_again(&mut self) {
        for order in self.orders.values_mut() {
            order.screening = Screening::Due;
        }
    }

    pub(crate) fn put_drone(&mut self, stored: Stored<Drone>) {
        if !stored.record.has_valid_telemetry() {
            // The next scan of the fleet reads the record as it is stored, and logs what is wrong.
            return self.put_invalid(&stored.record.id, InvalidDrone::default());
        }
        self.invalid.remove(&stored.record.id);
        self.silence.note(&stored.record);
        let known = self.drones.get(&stored.record.id);
        let marks = |record: &Drone| (record.is_out_by_itself(), record.marks().is_stop_lifted());
        self.has_new_marks |= known.is_none_or(|known| marks(&known.record) != marks(&stored.record));
        let state = |record: &Drone| (record.status, record.may_get_orders());
        self.changes += u64::from(known.is_none_or(|known| state(&known.record) != state(&stored.record)));
        self.drones.insert(stored.record.id.clone(), stored);
    }

    pub(crate) fn put_invalid(&mut self, id: &str, drone: InvalidDrone) {
        self.silence.note_invalid(id, drone.status() == Some(DroneStatus::Lost));
        self.changes += u64::from(self.drones.remove(id).is_some());
        self.invalid.insert(id.to_owned(), drone);
    }

    pub(crate) fn remove_drone(&mut self, id: &str) {
        self.drones.remove(id);
        self.invalid.remove(id);
    }

    /// Whether the drone `id` has an invalid record, and has sent no valid one for as long as a silent drone may.
    pub(crate) fn is_invalid_too_long(&self, id: &str, has_order: bool, lost_sec: f64) -> bool {
        self.invalid.get(id).is_some_and(|drone| {
            let limit_sec = drone.silence_limit_sec(lost_sec);
            let limit_sec = limit_sec.or(has_order.then_some(lost_sec));
            limit_sec.is_some_and(|limit_sec| self.silence.has_lasted(id, limit_sec))
        })
    }

    /// A counter of the changes that may make another plan better, apart from the passing of time: new orders and drones, and changes of
    /// their state.
    pub(crate) const fn changes(&self) -> u64 {
        self.changes
    }

    /// The number of orders whose drone is flying to the pick-up.
    pub(crate) fn orders_to_fetch(&self) -> f64 {
        let records = self.orders.values().map(|order| &order.stored.record);
        let fetched = records.filter(|record| record.status.has_drone() && record.leg != Some(Leg::ToDestination));
        fetched.map(|_| 1.0).sum()
    }

    /// Waiting orders that could be flown, oldest first.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &Delivery> {
        self.waiting(Screening::Flyable)
    }

    /// Waiting orders with this result, oldest first.
    pub(crate) fn waiting(&self, screening: Screening) -> impl Iterator<Item = &Delivery> {
        self.orders
            .values()
            .filter(move |order| order.screening == screening && order.stored.record.status == DeliveryStatus::Pending)
            .map(|order| &order.stored.record)
    }

    /// The number of those waiting orders that are `wanted`.
    pub(crate) fn pending_by_type(&self, wanted: impl Fn(&Delivery) -> bool) -> BTreeMap<DroneType, usize> {
        let mut counts = BTreeMap::new();
        for order in self.pending().filter(|order| wanted(order)) {
            *counts.entry(order.drone_type()).or_default() += 1;
        }
        counts
    }

    pub(crate) fn orders_by_status(&self) -> BTreeMap<DeliveryStatus, usize> {
        let mut counts = BTreeMap::new();
        for order in self.orders.values() {
            *counts.entry(order.stored.record.status).or_default() += 1;
        }
        counts
    }

    pub(crate) fn drones_by_status(&self) -> BTreeMap<DroneStatus, usize> {
        let mut counts = BTreeMap::new();
        for drone in self.drones.values() {
            *counts.entry(drone.record.status).or_default() += 1;
        }
        counts
    }

    /// Orders that are given to a drone, with its id.
    fn given(&self) -> impl Iterator<Item = (&Stored<Delivery>, &str)> {
        let given = self.orders.values().map(|order| &order.stored);
        given
            .filter(|stored| stored.record.status.has_drone())
            .filter_map(|stored| Some((stored, stored.record.drone_id.as_deref()?)))
    }

    /// Drones with the order that each flies, where both agree.
    pub(crate) fn flights(&self) -> impl Iterator<Item = (&Stored<Delivery>, &Drone)> {
        self.flights_of(|_| true)
    }

    /// The flights of the orders that are `wanted`. In a large fleet, looking up each drone is what takes the time.
    pub(crate) fn flights_of(
        &self,
        wanted: impl Fn(&Delivery) -> bool,
    ) -> impl Iterator<Item = (&Stored<Delivery>, &Drone)> {
        self.given().filter(move |(order, _)| wanted(&order.record)).filter_map(|(order, id)| {
            let drone = &self.drones.get(id)?.record;
            holds(drone, &order.record.id).then_some((order, drone))
        })
    }

    /// Drones that carry a parcel but are no longer busy with its order, because another writer changed their records. Each comes with that
    /// order.
    pub(crate) fn carriers(&self) -> impl Iterator<Item = (&Drone, &Delivery)> {
        let on_board = self.given().filter(|(order, _)| order.record.leg == Some(Leg::ToDestination));
        on_board.filter_map(|(order, id)| {
            let drone = &self.drones.get(id)?.record;
            let is_elsewhere = matches!(drone.status, DroneStatus::Busy | DroneStatus::Lost);
            (!is_elsewhere).then_some((drone, &order.record))
        })
    }

    /// Drones that an order names but that do not hold it. They may still resume that order, so they get no other.
    pub(crate) fn claimed(&self) -> HashSet<&str> {
        let is_held = |order: &Stored<Delivery>, id: &str| {
            let drone = self.drones.get(id);
            drone.is_some_and(|stored| holds(&stored.record, &order.record.id))
        };
        self.given().filter(|(order, id)| !is_held(order, id)).map(|(_, id)| id).collect()
    }

    /// Notes where drones stand that have just taken an order, until their first movement is recorded.
    pub(crate) fn update_baselines(&mut self) {
        let mut baselines = HashMap::new();
        for (delivery, drone) in self.flights_of(|order| order.status == DeliveryStatus::Assigned) {
            let known = self.baselines.get(&drone.id).filter(|(id, _)| *id == delivery.record.id);
            let from = known.map_or(drone.pos, |(_, from)| *from);
            baselines.insert(drone.id.clone(), (delivery.record.id.clone(), from));
        }
        self.baselines = baselines;
    }

    /// True when `drone` has moved since it was first seen with its order, which is still `assigned`.
    pub(crate) fn has_moved(&self, drone: &Drone) -> bool {
        let known = self.baselines.get(&drone.id);
        known.is_some_and(|(id, from)| drone.current_delivery.as_ref() == Some(id) && *from != drone.pos)
    }

    /// Orders whose drone is lost.
    pub(crate) fn orphaned(&self, lost_sec: f64) -> impl Iterator<Item = &Delivery> {
        let is_lost = move |id: &str| match (self.drones.get(id), self.invalid.get(id)) {
            (Some(stored), _) => stored.record.status == DroneStatus::Lost,
            (None, Some(invalid)) => match invalid.status() {
                Some(status) => status == DroneStatus::Lost,
                // The record may have no place for a status.
                None => self.is_invalid_too_long(id, true, lost_sec),
            },
            (None, None) => false,
        };
        // Usually no drone is lost, which saves a look-up for each order.
        let may_be_lost =
            !self.invalid.is_empty() || self.drones.values().any(|stored| stored.record.status == DroneStatus::Lost);
        let given = may_be_lost.then(|| self.given()).into_iter().flatten();
        let orphaned = given.filter(move |(_, id)| is_lost(id));
        orphaned.map(|(order, _)| &order.record)
    }

    /// Which updates of each flying drone should trigger a round.
    pub(crate) fn watches(&self) -> HashMap<String, Watch> {
        self.flights()
            .filter_map(|(delivery, drone)| {
                let target = delivery.record.target()?;
                let from = (delivery.record.status == DeliveryStatus::Assigned)
                    .then(|| self.baselines.get(&drone.id).map_or(drone.pos, |(_, from)| *from));
                Some((drone.id.clone(), Watch { delivery_id: delivery.record.id.clone(), target, from }))
            })
            .collect()
    }
}

/// True when `drone` is busy with the delivery `id`.
pub(crate) fn holds(drone: &Drone, id: &str) -> bool {
    drone.status == DroneStatus::Busy && drone.current_delivery.as_deref() == Some(id)
}
