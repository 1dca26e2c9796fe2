//! *Marks*: the fields `out_of_service` (a *stop*) and `recall`, which an operator sets on a drone's record.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};

use super::note::Note;
use crate::geo::Point;

const STOP_FIELD: &str = "out_of_service";
const RECALL_FIELD: &str = "recall";
const RESUMING_FIELD: &str = "resuming";
/// Records that 0.1.3 has stored can have these fields.
const FORMER_FIELDS: [&str; 2] = ["seen_stop", "seen_fleet_stop"];

/// The minimum by which a stop is dated after the recall that it overrides, seconds. The clocks of two gateways may disagree.
const AFTER_RECALL_SEC: f64 = 0.001;

/// Since when and why a drone or the fleet gets no orders.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct OutOfService {
    /// Unix seconds.
    #[serde(default)]
    pub since: f64,
    /// The operator's words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", example = "rotor check")]
    pub reason: Option<String>,
    /// Whether this is the stop of the whole fleet. A drone that was taken out by itself does not have it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fleet: bool,
    /// Whether a restore has stopped the fleet. Its orders may have been flown since the backup, so not even a drone in the air delivers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
}

impl OutOfService {
    /// Reads the value of [`crate::keys::FLEET_OUT_OF_SERVICE`]. Any value counts as a stop, because flying on is the greater risk.
    #[must_use]
    pub fn of_fleet(value: &Value) -> Self {
        Self { fleet: true, ..Self::of_record(value).unwrap_or_default() }
    }

    /// Reads the field of a drone's record. `false` and `null` are no stop, and any other value is one, with its readable members.
    pub(crate) fn of_record(value: &Value) -> Option<Self> {
        (!matches!(value, Value::Null | Value::Bool(false))).then(|| Self {
            since: value["since"].as_f64().unwrap_or_default(),
            reason: value["reason"].as_str().map(str::to_owned),
            fleet: value["fleet"] == true,
            restored: value["restored"] == true,
        })
    }

    /// [`Self::of_record`] for serde.
    pub(crate) fn deserialize_field<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Self>, D::Error> {
        Ok(Self::of_record(&Value::deserialize(field)?))
    }

    /// The mark after another request to stop. A repeated request keeps the time, and the reason unless it gives a new one.
    #[must_use]
    pub fn renewed(earlier: Option<&Self>, reason: Option<&Note>, fleet: bool, now: f64) -> Self {
        let earlier = earlier.filter(|earlier| earlier.fleet == fleet);
        Self {
            since: earlier.map_or(now, |earlier| earlier.since),
            reason: reason.map(Note::to_string).or_else(|| earlier?.reason.clone()),
            fleet,
            restored: earlier.is_some_and(|earlier| earlier.restored),
        }
    }

    /// Whether the stop is the operator's latest request.
    #[must_use]
    pub fn overrides(&self, recall: Option<Recall>) -> bool {
        self.is_undated() || recall.is_none_or(|recall| recall.since < self.since)
    }

    /// Whether nothing tells when it was set, as with an unreadable mark. Nobody but a gateway can date the fleet's stop, so
    /// that one counts as older than any recall that is written after it.
    #[must_use]
    pub fn is_undated(&self) -> bool {
        !self.fleet && self.since == 0.0
    }
}

/// An operator's call back to a charger. It is removed when the drone arrives.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Recall {
    /// Unix seconds.
    pub since: f64,
    /// The charger that the operator chose; absent for the nearest one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Point")]
    pub charger: Option<Point>,
}

// Drones in the KV compare the two times, so the order of the requests is stored in them. The recall's time gives way, because a mark
// must equal its key.
impl Recall {
    /// This recall, overridden by `stop`.
    pub(super) fn before(self, stop: &OutOfService) -> Self {
        if stop.overrides(Some(self)) {
            return self;
        }
        let since = (stop.since - AFTER_RECALL_SEC).min(stop.since.next_down());
        Self { since, ..self }
    }

    /// This recall, which lifts `stop`.
    pub(super) const fn after(self, stop: &OutOfService) -> Self {
        let since = self.since.max(stop.since);
        Self { since, ..self }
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

/// The marks of one record. Every operation on stops works on these, whether or not the rest of the record is valid.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Marks {
    pub(crate) stop: Option<OutOfService>,
    pub(crate) recall: Option<Recall>,
    /// An operator is lifting the drone's own stop, so the mark ends with its key.
    pub(crate) is_resuming: bool,
}

impl Marks {
    /// The stop of this drone alone.
    #[must_use]
    pub fn own_stop(&self) -> Option<&OutOfService> {
        self.stop.as_ref().filter(|stop| !stop.fleet)
    }

    /// Whether they have a stop, and a later recall.
    #[must_use]
    pub fn is_stop_lifted(&self) -> bool {
        self.stop.as_ref().is_some_and(|stop| !stop.overrides(self.recall))
    }

    /// What they permit.
    #[must_use]
    pub fn permission(&self) -> Permission {
        match (&self.stop, self.recall) {
            (Some(stop), recall) if stop.overrides(recall) => Permission::Nothing,
            (_, Some(_)) => Permission::TakeOff,
            (_, None) => Permission::TakeOffAndOrders,
        }
    }
}

/// A drone's record: a [`Drone`](crate::drone::Drone), or its fields as they are stored.
pub trait Marked {
    /// Reads the marks.
    fn marks(&self) -> Marks;

    /// Replaces the marks, and nothing else.
    fn set_marks(&mut self, marks: Marks);

    /// Stops the drone alone, even if the stop has no key. That overrides its recall, also if it repeats an earlier stop.
    fn stop(&mut self, stop: &OutOfService) {
        let marks = self.marks();
        let stop = OutOfService { restored: marks.stop.is_some_and(|earlier| earlier.restored), ..stop.clone() };
        let recall = marks.recall.map(|recall| recall.before(&stop));
        self.set_marks(Marks { stop: Some(stop), recall, is_resuming: false });
    }
}

impl Marked for Map<String, Value> {
    fn marks(&self) -> Marks {
        Marks {
            stop: self.get(STOP_FIELD).and_then(OutOfService::of_record),
            recall: self.get(RECALL_FIELD).and_then(|recall| Recall::deserialize(recall).ok()),
            is_resuming: self.get(RESUMING_FIELD).is_some_and(|flag| *flag == true),
        }
    }

    fn set_marks(&mut self, marks: Marks) {
        for name in [STOP_FIELD, RESUMING_FIELD].into_iter().chain(FORMER_FIELDS) {
            self.remove(name);
        }
        self.extend(marks.stop.map(|stop| (STOP_FIELD.to_owned(), json!(stop))));
        // An unreadable recall stays, because it is what makes the record invalid.
        self.extend(marks.recall.map(|recall| (RECALL_FIELD.to_owned(), json!(recall))));
        self.extend(marks.is_resuming.then(|| (RESUMING_FIELD.to_owned(), json!(true))));
    }
}

/// Prepares a record for readers: its stop is readable or absent, and a resume that is under way is left out.
pub(crate) fn show_marks(fields: &mut Map<String, Value>) {
    fields.set_marks(Marks { is_resuming: false, ..fields.marks() });
}
