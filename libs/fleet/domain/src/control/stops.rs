//! The rule for stops: whether a drone may take off or get an order.
//!
//! What operators decide is in keys that no drone may write: the [fleet's stop](crate::keys::FLEET_OUT_OF_SERVICE), the drone's
//! [own stop](crate::keys::stop_key), and [which of them its recall lifts](crate::keys::recall_key). No report races with a write of these
//! keys, and a stop outlives the drone's record. Any program then copies the decision into the record as [`Marks`], which is all that
//! drone-sim and drones in the KV read.
//!
//! - A stop's key holds, whatever the record says.
//! - A stop of the drone alone that stands only in the record holds too, and [gets its key](Stops::keyless_stop).
//! - A recall lifts the versions of the stops that it names. Each stop writes a new version, so no clock orders the two. The key is
//!   [used up](Lift::used_up) when the recall ends.
//! - A resume has three steps: [`Stops::resume`], the deletion of the key, and [`Stops::apply`]. Without the first, the mark would get its
//!   key again.
//!
//! Read the keys after the record, and write the record by compare-and-swap. An outdated key would count as a new stop.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::marks::{Marked, Marks, OutOfService, Permission};
use super::revision::Revision;
use crate::condition::{Condition, clear_on_resume};
use crate::drone::Drone;
use crate::keys::STOP_PREFIX;

/// The member of a stop's key that has the time of the latest request. A repeated stop keeps `since`.
const REQUESTED_AT: &str = "requested_at";

/// A key that holds a stop. Any value counts, because flying on is the greater risk.
#[derive(Debug, Clone, PartialEq)]
pub struct Stop {
    /// The mark that it puts on a record.
    pub mark: OutOfService,
    /// The key's version, which each request changes.
    pub version: String,
    /// Unix seconds.
    requested_at: f64,
}

impl Stop {
    /// The value of the key for a request at `now`.
    #[must_use]
    pub fn value(mark: &OutOfService, now: f64) -> Value {
        let mut value = json!(mark);
        value[REQUESTED_AT] = now.into();
        value
    }

    /// The stop of one drone.
    #[must_use]
    pub fn of_drone(value: &Value, version: String) -> Self {
        Self::new(OutOfService { fleet: false, restored: false, ..OutOfService::of_fleet(value) }, value, version)
    }

    /// The drone's id and its stop; `None` for a key that holds no such stop.
    #[must_use]
    pub fn of_key(key: &str, value: &Value, version: String) -> Option<(String, Self)> {
        Some((key.strip_prefix(STOP_PREFIX)?.to_owned(), Self::of_drone(value, version)))
    }

    /// The stop of the whole fleet.
    #[must_use]
    pub fn of_fleet(value: &Value, version: String) -> Self {
        Self::new(OutOfService::of_fleet(value), value, version)
    }

    fn new(mark: OutOfService, value: &Value, version: String) -> Self {
        Self { requested_at: value[REQUESTED_AT].as_f64().unwrap_or(mark.since), mark, version }
    }
}

/// The key that a drone's latest recall has written: the stops that it lifts. The cancellation of a recall lifts none.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lift {
    /// The version of the drone's own stop.
    pub stop: Option<String>,
    /// The version of the fleet's stop.
    pub fleet_stop: Option<String>,
    /// Unix seconds.
    pub requested_at: f64,
    /// Once the recall has ended: the version that its request wrote. That end is no operator's decision, so it keeps the revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spent: Option<String>,
    /// The version of this key.
    #[serde(skip)]
    pub version: String,
}

impl Lift {
    /// Reads the key. An unreadable value lifts nothing.
    #[must_use]
    pub fn of(value: &Value, version: String) -> Self {
        Self { version, ..Self::deserialize(value).unwrap_or_default() }
    }

    /// The key after its recall has ended. It lifts nothing, so the drone cannot use it for another flight.
    #[must_use]
    pub fn used_up(&self) -> Self {
        Self { requested_at: self.requested_at, spent: Some(self.version.clone()), ..Self::default() }
    }
}

/// The keys that concern one drone, as far as they exist.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct StopKeys {
    /// Its own stop.
    pub own: Option<Stop>,
    /// The fleet's stop.
    pub fleet: Option<Stop>,
    /// What its recall lifts.
    pub lift: Option<Lift>,
}

impl StopKeys {
    /// The rule with these keys.
    #[must_use]
    pub const fn stops(&self) -> Stops<'_> {
        Stops { own: self.own.as_ref(), fleet: self.fleet.as_ref(), lift: self.lift.as_ref() }
    }
}

/// [`StopKeys`] by reference, for a program that keeps those of the whole fleet.
#[derive(Debug, Clone, Copy, Default)]
pub struct Stops<'a> {
    /// The drone's own stop.
    pub own: Option<&'a Stop>,
    /// The fleet's stop.
    pub fleet: Option<&'a Stop>,
    /// What the drone's recall lifts.
    pub lift: Option<&'a Lift>,
}

impl Stops<'_> {
    /// What `drone` may begin.
    #[must_use]
    pub fn permission(self, drone: &Drone) -> Permission {
        if self.are_missing_from(drone) { Permission::Nothing } else { drone.permission() }
    }

    /// Whether a stop is in force that the record does not show yet, or shows as lifted.
    #[must_use]
    pub fn are_missing_from(self, record: &impl Marked) -> bool {
        let marks = record.marks();
        (self.own.is_some() && marks.own_stop().is_none())
            || (self.fleet.is_some() && marks.stop.is_none())
            || (marks.is_stop_lifted() && !self.are_lifted())
    }

    /// The record with the marks that these keys call for; `None` if it has them.
    #[must_use]
    pub fn applied_to<R: Marked + Clone>(self, record: &R) -> Option<R> {
        let present = record.marks();
        let due = self.settled(&present);
        (due != present).then(|| {
            let mut next = record.clone();
            next.set_marks(due);
            next
        })
    }

    /// Gives the record the marks that these keys call for.
    pub fn apply(self, record: &mut impl Marked) {
        record.set_marks(self.settled(&record.marks()));
    }

    /// Begins to lift the drone's own stop, and clears its faults. Without a key, that is all. The fleet's stop takes its place, and a
    /// recall that was overridden stays so.
    pub fn resume(self, record: &mut Map<String, Value>) {
        record.set_marks(self.settled(&Marks { is_resuming: true, ..record.marks() }));
        clear_on_resume(record);
    }

    /// The drone's own stop. The record is empty if the drone has none.
    #[must_use]
    pub fn own_stop(self, record: &impl Marked) -> Option<OutOfService> {
        self.own_stop_of(&record.marks())
    }

    /// The drone's own stop, if it stands only in the record. It needs a key, or the drone could remove it.
    #[must_use]
    pub fn keyless_stop(self, record: &impl Marked) -> Option<OutOfService> {
        self.own_stop(record).filter(|_| self.own.is_none())
    }

    /// The drone's own stop, if a recall must write its key first: the recall names the key's version, and is dated after the stop.
    #[must_use]
    pub fn stop_to_rewrite(self, record: &impl Marked, now: f64) -> Option<OutOfService> {
        let stop = self.own_stop(record)?;
        if stop.is_undated() {
            return Some(OutOfService { since: now, ..stop });
        }
        self.own.is_none().then_some(stop)
    }

    /// The key of a recall at `now` that lifts these stops.
    #[must_use]
    pub fn lifted(self, now: f64) -> Lift {
        let [stop, fleet_stop] = [self.own, self.fleet].map(|stop| Some(stop?.version.clone()));
        Lift { stop, fleet_stop, requested_at: now, ..Lift::default() }
    }

    /// Whether the drone's recall names each stop that has a key.
    #[must_use]
    pub fn are_lifted(self) -> bool {
        let names = |stop: Option<&Stop>, named: Option<&String>| stop.is_none_or(|stop| named == Some(&stop.version));
        names(self.own, self.lift.and_then(|lift| lift.stop.as_ref()))
            && names(self.fleet, self.lift.and_then(|lift| lift.fleet_stop.as_ref()))
    }

    /// Whether the keys allow a take-off that the record no longer asks for, or not yet.
    #[must_use]
    pub fn is_lift_unused(self, record: &impl Marked) -> bool {
        (self.own.is_some() || self.fleet.is_some()) && self.are_lifted() && !record.marks().is_stop_lifted()
    }

    /// What an operator sees who resumes or recalls the drone with this record, or cancels its recall. For the whole fleet, there is no
    /// record and no key but the fleet's.
    #[must_use]
    pub fn revision(self, record: &Map<String, Value>) -> Revision {
        let versions = [
            self.own.map(|own| (&own.version, own.requested_at)),
            self.fleet.map(|fleet| (&fleet.version, fleet.requested_at)),
            self.lift.map(|lift| (lift.spent.as_ref().unwrap_or(&lift.version), lift.requested_at)),
        ];
        // While the key exists, it holds the drone. The first step of a resume then leaves the revision as it is, so it can be repeated.
        let (stop, condition) = (self.keyless_stop(record), Condition::of(record));
        let holds = self.own.is_none().then(|| (condition.faults().old_parcel, condition.has_unreadable_hold()));
        let since = stop.map(|stop| stop.since);
        Revision {
            id: json!([versions, since, holds]).to_string(),
            changed_at: versions.into_iter().flatten().map(|(_, at)| at).chain(since).collect(),
        }
    }

    fn is_restored(self) -> bool {
        self.fleet.is_some_and(|fleet| fleet.mark.restored)
    }

    fn own_stop_of(self, marks: &Marks) -> Option<OutOfService> {
        let in_record = marks.own_stop().filter(|_| !marks.is_resuming);
        self.own.map(|own| &own.mark).or(in_record).cloned()
    }

    fn settled(self, marks: &Marks) -> Marks {
        let stop = self.own_stop_of(marks).or_else(|| Some(self.fleet?.mark.clone()));
        let stop = stop.map(|stop| OutOfService { restored: self.is_restored(), ..stop });
        // A recall that a stop has overridden stays so, even after that stop has ended.
        let is_lifted = marks.is_stop_lifted() && self.are_lifted();
        let recall = marks.recall.map(|recall| match &stop {
            Some(stop) if is_lifted => recall.after(stop),
            Some(stop) => recall.before(stop),
            None => recall,
        });
        Marks { stop, recall, is_resuming: marks.is_resuming && self.own.is_some() }
    }
}
