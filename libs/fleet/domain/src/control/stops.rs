//! The rule for stops: whether a drone may take off or get an order.
//!
//! A gateway writes each stop into a key, [`FLEET_OUT_OF_SERVICE`](crate::keys::FLEET_OUT_OF_SERVICE) or
//! [the drone's own](crate::keys::stop_key). No report races with that write, and the key outlives the drone's record. Any program
//! then copies the stop into the record as a mark, which is all that drone-sim and drones in the KV read.
//!
//! The record notes which version of each key it has seen. That orders stops and recalls without a clock:
//!
//! - A recall brings the record up to date first. So a version that the record has not seen is later than its recall, and overrides it.
//! - A record that has seen its own key and lacks the mark was resumed, perhaps by a direct write to the record.
//!
//! Read the keys after the record, and write the record by compare-and-swap. An outdated key would count as a new stop.

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::marks::{OutOfService, Recall};
use crate::drone::Drone;
use crate::keys::STOP_PREFIX;
use crate::lenient::Lenient;

const STOP_FIELD: &str = "out_of_service";
const RECALL_FIELD: &str = "recall";
const SEEN_OWN_FIELD: &str = "seen_stop";
const SEEN_FLEET_FIELD: &str = "seen_fleet_stop";

/// A key that holds a stop. Any value counts, because flying on is the greater risk.
#[derive(Debug, Clone, PartialEq)]
pub struct Stop {
    /// The mark that it puts on a record.
    pub mark: OutOfService,
    /// The key's version, which each request changes.
    pub version: String,
}

impl Stop {
    /// The stop of one drone.
    #[must_use]
    pub fn of_drone(value: &Value, version: String) -> Self {
        let mark = OutOfService { fleet: false, ..OutOfService::of_record(value).unwrap_or_default() };
        Self { mark, version }
    }

    /// The drone's id and its stop; `None` for a key that holds no such stop.
    #[must_use]
    pub fn of_key(key: &str, value: &Value, version: String) -> Option<(String, Self)> {
        Some((key.strip_prefix(STOP_PREFIX)?.to_owned(), Self::of_drone(value, version)))
    }

    /// The stop of the whole fleet.
    #[must_use]
    pub fn of_fleet(value: Value, version: String) -> Self {
        let mark = OutOfService::of_fleet(value);
        Self { mark, version }
    }

    fn is_noted_in(&self, seen: &Lenient<String>) -> bool {
        seen.get() == Some(&self.version)
    }
}

/// What operators allow a drone to begin. A flight that is under way goes on in any case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permission {
    /// It is stopped, or has an unreadable hold.
    Nothing,
    /// It is recalled, later than any stop.
    TakeOff,
    /// It is in service.
    TakeOffAndOrders,
}

/// The keys that concern one drone. The default is for a program that has read none.
#[derive(Debug, Clone, Copy, Default)]
pub struct Stops<'a> {
    own: Option<&'a Stop>,
    fleet: Option<&'a Stop>,
}

impl<'a> Stops<'a> {
    /// The drone's own key and the fleet's, as far as they exist.
    #[must_use]
    pub const fn new(own: Option<&'a Stop>, fleet: Option<&'a Stop>) -> Self {
        Self { own, fleet }
    }

    /// What `drone` may begin.
    #[must_use]
    pub fn permission(self, drone: &Drone) -> Permission {
        match (&drone.out_of_service, drone.recall) {
            _ if self.are_missing_from(drone) || drone.has_unreadable_hold() => Permission::Nothing,
            (Some(stop), recall) if stop.overrides(recall) => Permission::Nothing,
            (_, Some(_)) => Permission::TakeOff,
            (_, None) => Permission::TakeOffAndOrders,
        }
    }

    /// Whether a stop is in force that the record does not show yet.
    #[must_use]
    pub fn are_missing_from(self, drone: &Drone) -> bool {
        self.are_new_to(&drone.seen_stop, &drone.seen_fleet_stop)
            || (self.fleet.is_some() && drone.out_of_service.is_none())
    }

    /// The record with the marks that these keys call for; `None` if it has them.
    #[must_use]
    pub fn applied_to(self, drone: &Drone) -> Option<Drone> {
        let is_current = !self.are_new_to(&drone.seen_stop, &drone.seen_fleet_stop)
            && drone.follows_fleet(self.fleet.map(|stop| &stop.mark))
            && (self.fleet.is_some() || drone.seen_fleet_stop.is_absent());
        (!is_current).then(|| {
            let Marks { stop, recall, seen_stop, seen_fleet_stop } = self.settle(Marks::of(drone));
            Drone { out_of_service: stop, recall, seen_stop, seen_fleet_stop, ..drone.clone() }
        })
    }

    /// As [`Self::applied_to`], for a record that may be invalid.
    pub fn apply_to_fields(self, fields: &mut Map<String, Value>) {
        self.settle(Marks::of_fields(fields)).store_in(fields);
    }

    /// Stops the drone alone, also if its key could not be written.
    pub fn stop(self, fields: &mut Map<String, Value>, mark: &OutOfService) {
        self.settle(Marks::of_fields(fields)).replaced(Some(mark.clone()), true).store_in(fields);
    }

    /// Lifts the drone's own stop. The fleet's takes its place, and a recall that was overridden stays so.
    pub fn resume(self, fields: &mut Map<String, Value>) {
        let fleet = self.fleet.map(|stop| stop.mark.clone());
        self.settle(Marks::of_fields(fields)).replaced(fleet, false).store_in(fields);
    }

    /// The drone's own stop, from its key and its record's `fields`, which are empty if it has no record.
    #[must_use]
    pub fn own_mark(self, fields: &Map<String, Value>) -> Option<OutOfService> {
        self.own_of(&Marks::of_fields(fields))
    }

    /// Whether the drone's own key is left over from a stop that was lifted.
    #[must_use]
    pub fn is_own_key_obsolete(self, drone: &Drone) -> bool {
        self.own.is_some() && self.own_of(&Marks::of(drone)).is_none()
    }

    fn own_of(self, marks: &Marks) -> Option<OutOfService> {
        let unseen = self.own.filter(|stop| !stop.is_noted_in(&marks.seen_stop));
        (unseen.map(|stop| &stop.mark).or(marks.stop.as_ref())).filter(|mark| !mark.fleet).cloned()
    }

    fn are_new_to(self, seen_stop: &Lenient<String>, seen_fleet_stop: &Lenient<String>) -> bool {
        let is_new = |stop: Option<&Stop>, seen| stop.is_some_and(|stop| !stop.is_noted_in(seen));
        is_new(self.own, seen_stop) || is_new(self.fleet, seen_fleet_stop)
    }

    /// The marks that these keys call for, with the keys' versions.
    fn settle(self, marks: Marks) -> Marks {
        let stop = self.own_of(&marks).or_else(|| Some(self.fleet?.mark.clone()));
        let is_new = self.are_new_to(&marks.seen_stop, &marks.seen_fleet_stop);
        let mut marks = marks.replaced(stop, is_new);
        // The own version stays after its key is gone, for a program that has read the key just before.
        if let Some(own) = self.own {
            marks.seen_stop = Lenient::new(own.version.clone());
        }
        marks.seen_fleet_stop = self.fleet.map(|fleet| fleet.version.clone()).into();
        marks
    }
}

/// Whether operators and keys have left the same in both records. Keys that were read after the first then also fit the second.
#[must_use]
pub fn have_same_marks(a: &Map<String, Value>, b: &Map<String, Value>) -> bool {
    let names = [STOP_FIELD, RECALL_FIELD, SEEN_OWN_FIELD, SEEN_FLEET_FIELD];
    names.iter().all(|name| a.get(*name) == b.get(*name))
}

impl Drone {
    /// As [`have_same_marks`], for valid records.
    #[must_use]
    pub fn has_same_marks(&self, other: &Self) -> bool {
        Marks::of(self) == Marks::of(other)
    }
}

/// Prepares a record for readers: its stop is readable or absent, and the keys' versions are left out.
pub(crate) fn show_marks(fields: &mut Map<String, Value>) {
    fields.remove(SEEN_OWN_FIELD);
    fields.remove(SEEN_FLEET_FIELD);
    Marks::of_fields(fields).store_in(fields);
}

#[derive(PartialEq)]
struct Marks {
    stop: Option<OutOfService>,
    recall: Option<Recall>,
    seen_stop: Lenient<String>,
    seen_fleet_stop: Lenient<String>,
}

impl Marks {
    fn of(drone: &Drone) -> Self {
        Self {
            stop: drone.out_of_service.clone(),
            recall: drone.recall,
            seen_stop: drone.seen_stop.clone(),
            seen_fleet_stop: drone.seen_fleet_stop.clone(),
        }
    }

    fn of_fields(fields: &Map<String, Value>) -> Self {
        Self {
            stop: fields.get(STOP_FIELD).and_then(OutOfService::of_record),
            recall: (fields.get(RECALL_FIELD)).and_then(|recall| Recall::deserialize(recall).ok()),
            seen_stop: Lenient::of_field(fields, SEEN_OWN_FIELD),
            seen_fleet_stop: Lenient::of_field(fields, SEEN_FLEET_FIELD),
        }
    }

    fn store_in(self, fields: &mut Map<String, Value>) {
        match self.stop {
            Some(stop) => fields.insert(STOP_FIELD.to_owned(), json!(stop)),
            None => fields.remove(STOP_FIELD),
        };
        fields.extend(self.recall.map(|recall| (RECALL_FIELD.to_owned(), json!(recall))));
        self.seen_stop.store_in(fields, SEEN_OWN_FIELD);
        self.seen_fleet_stop.store_in(fields, SEEN_FLEET_FIELD);
    }

    /// With `stop` in place of the present one. A recall that has lifted the present one lifts it too, unless it `is_new`.
    fn replaced(self, stop: Option<OutOfService>, is_new: bool) -> Self {
        let is_lifted = !is_new && self.stop.as_ref().is_some_and(|stop| !stop.overrides(self.recall));
        let recall = self.recall.map(|recall| match &stop {
            Some(stop) if is_lifted => recall.after(stop),
            Some(stop) => recall.before(stop),
            None => recall,
        });
        Self { stop, recall, ..self }
    }
}
