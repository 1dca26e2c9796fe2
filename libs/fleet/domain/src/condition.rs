//! The typed view of `trouble`, `faults` and `landed` in a drone's record.
//!
//! A drone or a newer program may have written anything there. No such value makes the record invalid, because that would lose a drone
//! whose telemetry is sound. `null` means absent. Each member is read on its own, and [`Condition::errors`] lists the unreadable ones.
//!
//! | unreadable | reads as | because |
//! |---|---|---|
//! | `landed` | not reported | a guess could cause a take-off, or leave a drone hovering |
//! | `trouble`, its `action` or its `reason` | a stop, and `delivery_id` still counts | it may be the drone's own hold, or a newer program's |
//! | `faults.old_parcel` | the parcel of an unknown order | no later report would reveal the parcel |
//! | any other member | absent | the dispatcher derives it again |

use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::control::marks::Marked as _;
use crate::drone::Drone;
use crate::faults::Faults;
use crate::lenient::{Lenient, Readable};
use crate::mission::trouble::{Action, Reason, Trouble};
use crate::telemetry::TelemetryError;

const TROUBLE_FIELD: &str = "trouble";
const FAULTS_FIELD: &str = "faults";
const LANDED_FIELD: &str = "landed";

/// Replaces an unreadable id in [`Faults::old_parcel`].
const UNKNOWN_ORDER: &str = "unknown";

const EXPECT_BOOL: &str = "true or false";
const EXPECT_ID: &str = "a delivery's id, a string";

/// A member of an object: its name, a check of its value, and the expected value. A missing member is checked as `null`.
type Member = (&'static str, fn(&Value) -> bool, &'static str);

const TROUBLE_MEMBERS: &[Member] = &[
    ("action", |value| Action::deserialize(value).is_ok(), "a known action, such as `hold`"),
    ("reason", |value| Reason::deserialize(value).is_ok(), "a known reason, such as `low_battery`"),
    ("delivery_id", is_optional_string, EXPECT_ID),
];

const FAULTS_MEMBERS: &[Member] = &[
    ("not_moving", is_optional_bool, EXPECT_BOOL),
    ("battery_limit", |value| value.is_null() || value.is_number(), "a percentage, a number"),
    ("charge_ended", is_optional_bool, EXPECT_BOOL),
    ("old_parcel", is_optional_string, EXPECT_ID),
];

fn is_optional_bool(value: &Value) -> bool {
    value.is_null() || value.is_boolean()
}

fn is_optional_string(value: &Value) -> bool {
    value.is_null() || value.is_string()
}

fn is_known(name: &str, members: &[Member]) -> bool {
    members.iter().any(|(known, ..)| *known == name)
}

impl Readable for Trouble {
    fn read(json: &Value) -> Option<Self> {
        Some(Self {
            action: Action::deserialize(&json["action"]).ok()?,
            reason: Reason::deserialize(&json["reason"]).ok()?,
            delivery_id: json["delivery_id"].as_str().map(str::to_owned),
        })
    }
}

impl Readable for Faults {
    fn read(json: &Value) -> Option<Self> {
        let parcel = &json["old_parcel"];
        json.is_object().then(|| Self {
            not_moving: json["not_moving"] == true,
            battery_limit: json["battery_limit"].as_f64(),
            charge_ended: json["charge_ended"] == true,
            old_parcel: (!parcel.is_null()).then(|| parcel.as_str().unwrap_or(UNKNOWN_ORDER).to_owned()),
        })
    }
}

/// A drone's `trouble`, `faults` and `landed` as they are stored, without those that are `null`.
#[derive(Debug, Clone, Copy)]
pub struct Condition<'a> {
    trouble: Option<&'a Value>,
    faults: Option<&'a Value>,
    landed: Option<&'a Value>,
}

impl<'a> Condition<'a> {
    /// The view of a record, which may be invalid or partial.
    #[must_use]
    pub fn of(record: &'a Map<String, Value>) -> Self {
        Self::new([TROUBLE_FIELD, FAULTS_FIELD, LANDED_FIELD].map(|name| record.get(name)))
    }

    fn new(fields: [Option<&'a Value>; 3]) -> Self {
        let [trouble, faults, landed] = fields.map(|field| field.filter(|value| !value.is_null()));
        Self { trouble, faults, landed }
    }

    /// The interruption of the mission, if its action and reason are readable.
    #[must_use]
    pub fn trouble(self) -> Option<Trouble> {
        Trouble::read(self.trouble?)
    }

    /// [`Trouble::delivery_id`], even if the rest of the trouble is unreadable.
    #[must_use]
    pub fn delivery_id(self) -> Option<&'a str> {
        self.trouble?["delivery_id"].as_str()
    }

    /// Whether the mission is interrupted. An unreadable trouble counts if it names a delivery.
    #[must_use]
    pub fn is_interrupted(self) -> bool {
        self.delivery_id().is_some() || self.trouble().is_some()
    }

    /// As [`Drone::has_unreadable_hold`].
    pub(crate) fn has_unreadable_hold(self) -> bool {
        match self.trouble {
            None => false,
            Some(_) if self.trouble().is_some() => false,
            Some(Value::Object(members)) => {
                members.iter().any(|(name, value)| name != "delivery_id" && !value.is_null())
            }
            Some(_) => true,
        }
    }

    /// The known faults. An unreadable one does not hide the others.
    #[must_use]
    pub fn faults(self) -> Faults {
        self.faults.and_then(Faults::read).unwrap_or_default()
    }

    /// Whether the drone is on the ground; `None` if it does not report that.
    #[must_use]
    pub fn landed(self) -> Option<bool> {
        self.landed?.as_bool()
    }

    /// The malformed and unknown values. Each error's `field` is from a small fixed set, and occurs once.
    #[must_use]
    pub fn errors(self) -> Vec<TelemetryError> {
        let mut errors = Vec::new();
        for (field, value, members) in
            [(TROUBLE_FIELD, self.trouble, TROUBLE_MEMBERS), (FAULTS_FIELD, self.faults, FAULTS_MEMBERS)]
        {
            let Some(value) = value else { continue };
            let Some(object) = value.as_object() else {
                errors.push(TelemetryError::new(field, Some(value), "an object"));
                continue;
            };
            for &(name, is_valid, expected) in members {
                if !is_valid(&value[name]) {
                    errors.push(TelemetryError::new(&format!("{field}.{name}"), value.get(name), expected));
                }
            }
            let unknown = object.iter().find(|(name, value)| !value.is_null() && !is_known(name, members));
            if let Some((name, value)) = unknown {
                errors.push(TelemetryError::new(field, Some(&json!({ name: value })), "only known members"));
            }
        }
        if let Some(landed) = self.landed.filter(|landed| !landed.is_boolean()) {
            errors.push(TelemetryError::new(LANDED_FIELD, Some(landed), EXPECT_BOOL));
        }
        errors
    }
}

/// Removes what an operator overrules by resuming a drone: its faults, and an unreadable trouble, which the dispatcher would keep.
///
/// A fault that persists is found again. The trouble's `delivery_id` stays, because it may be the only link to a parcel on board.
pub(crate) fn clear_on_resume(record: &mut Map<String, Value>) {
    record.remove(FAULTS_FIELD);
    let condition = Condition::of(record);
    if condition.trouble().is_none() {
        match condition.delivery_id().map(|id| json!({ "delivery_id": id })) {
            Some(link) => record.insert(TROUBLE_FIELD.to_owned(), link),
            None => record.remove(TROUBLE_FIELD),
        };
    }
}

impl Drone {
    /// Its `trouble`, `faults` and `landed`.
    #[must_use]
    pub fn condition(&self) -> Condition<'_> {
        Condition::new([self.trouble.json(), self.faults.json(), self.landed.json()])
    }

    /// The interruption of its mission, if any.
    #[must_use]
    pub fn trouble(&self) -> Option<Trouble> {
        self.trouble.get().cloned()
    }

    /// Whether its trouble is unreadable. It then stays on the ground, because that trouble may have been a hold. The bare `delivery_id`
    /// that resuming leaves is no hold.
    #[must_use]
    pub fn has_unreadable_hold(&self) -> bool {
        self.trouble.get().is_none() && self.condition().has_unreadable_hold()
    }

    /// The faults in its record.
    #[must_use]
    pub fn faults(&self) -> Faults {
        self.faults.get().cloned().unwrap_or_default()
    }

    /// Whether it is on the ground; `None` if it does not report that.
    #[must_use]
    pub fn landed(&self) -> Option<bool> {
        self.landed.get().copied()
    }

    /// The record with this trouble, or with none. Unknown members are kept until the trouble ends.
    #[must_use]
    pub fn with_trouble(&self, trouble: Option<&Trouble>) -> Self {
        let is_replaced = |name: &str| is_known(name, TROUBLE_MEMBERS);
        let trouble = trouble.map_or_default(|trouble| with_members(&self.trouble, &json!(trouble), &is_replaced));
        Self { trouble, ..self.clone() }
    }

    /// As [`Self::with_trouble`], but an unreadable hold becomes a stop, so that it still lasts until an operator resumes the drone.
    #[must_use]
    pub fn replace_trouble(&self, trouble: Option<&Trouble>, now: f64) -> Self {
        let next = self.with_trouble(trouble);
        if !self.has_unreadable_hold() {
            return next;
        }
        let has_reason = self.marks().own_stop().is_some_and(|stop| stop.reason.is_some());
        next.taken_out("had an unreadable hold".parse().ok().filter(|_| !has_reason).as_ref(), now)
    }

    /// The record with these faults. Only the members that change are written, so unknown and malformed ones are kept.
    #[must_use]
    pub fn with_faults(&self, faults: &Faults) -> Self {
        let (old, new) = (json!(self.faults()), json!(faults));
        Self { faults: with_members(&self.faults, &new, &|name| old[name] != new[name]), ..self.clone() }
    }

    /// The record with this value of `landed`.
    #[must_use]
    pub fn with_landed(&self, landed: Option<bool>) -> Self {
        Self { landed: landed.into(), ..self.clone() }
    }
}

/// Replaces some members of the object in `field` with those of `new`. An empty object is removed.
fn with_members<T: Readable>(field: &Lenient<T>, new: &Value, is_replaced: &dyn Fn(&str) -> bool) -> Lenient<T> {
    let mut members = field.json().and_then(Value::as_object).cloned().unwrap_or_default();
    members.retain(|name, _| !is_replaced(name));
    for (name, value) in new.as_object().into_iter().flatten() {
        members.entry(name).or_insert_with(|| value.clone());
    }
    if members.is_empty() { Lenient::ABSENT } else { Lenient::from_json(members.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drone(field: &str, value: Value) -> Drone {
        let mut record = json!({"id": "a", "type": "light", "status": "idle", "speed": 0.4, "battery": 80, "pos": {"lat": 46.9, "lon": 7.4}});
        record[field] = value;
        Drone::from_record("a", &record).unwrap()
    }

    fn is_absent(drone: &Drone) -> bool {
        !drone.condition().is_interrupted() && drone.faults() == Faults::default() && drone.landed().is_none()
    }

    #[test]
    fn null_means_absent() {
        for drone in [
            drone("trouble", Value::Null),
            drone("faults", Value::Null),
            drone("landed", Value::Null),
            drone("faults", json!({"not_moving": null, "old_parcel": null, "icing": null})),
        ] {
            assert!(is_absent(&drone) && drone.condition().errors().is_empty(), "{drone:?}");
        }
    }

    #[test]
    fn every_written_member_is_read_back() {
        let trouble = Trouble { action: Action::Hold, reason: Reason::NoRoute, delivery_id: Some("d".to_owned()) };
        let faults = Faults {
            not_moving: true,
            battery_limit: Some(92.0),
            charge_ended: true,
            old_parcel: Some("e".to_owned()),
        };
        let sound = drone("landed", json!(false));
        let written = sound.with_trouble(Some(&trouble)).with_faults(&faults);
        assert_eq!((written.trouble(), written.faults()), (Some(trouble), faults));
        assert!(written.condition().errors().is_empty());
        assert_eq!(written.with_trouble(None).with_faults(&Faults::default()), sound);
    }

    #[test]
    fn an_unreadable_value_is_an_error_in_a_valid_record() {
        for (field, value, expected) in [
            ("landed", json!(1), "landed: got 1; expected true or false"),
            ("trouble", json!([]), "trouble: got []; expected an object"),
            ("trouble", json!({"action": "hold"}), "trouble.reason: missing"),
            (
                "trouble",
                json!({"action": "glide", "reason": "no_route"}),
                r#"trouble.action: got "glide"; expected a known action"#,
            ),
            ("faults", json!(true), "faults: got true; expected an object"),
            ("faults", json!({"charge_ended": 1}), "faults.charge_ended: got 1"),
            ("faults", json!({"icing": 1, "rust": 2}), r#"faults: got {"icing":1}"#),
        ] {
            let drone = drone(field, value.clone());
            let errors = drone.condition().errors();
            assert!(errors.len() == 1 && errors[0].to_string().starts_with(expected), "{errors:?}");
            assert!(is_absent(&drone), "{drone:?}");
            assert_eq!(json!(drone.top_up().unwrap())[field], value);
            assert_eq!(drone.take("d").is_err(), field == "trouble");
        }
    }

    #[test]
    fn an_unreadable_member_does_not_hide_the_others() {
        let carrier = drone("trouble", json!({"action": "glide", "delivery_id": "d"}));
        assert_eq!((carrier.trouble(), carrier.order_id()), (None, Some("d")));
        assert!(carrier.condition().is_interrupted());
        let held = drone("trouble", json!({"action": "hold", "reason": "no_route", "delivery_id": 7}));
        assert_eq!(held.trouble(), Some(Trouble::new(Action::Hold, Reason::NoRoute)));
        let stuck = drone("faults", json!({"not_moving": true, "battery_limit": "low"}));
        assert!(stuck.faults().not_moving);
    }

    #[test]
    fn an_unreadable_old_parcel_withholds_the_drone() {
        let drone = drone("faults", json!({"old_parcel": 7}));
        drone.take("d").unwrap_err();
        drone.with_old_parcel(None).take("d").unwrap();
    }

    #[test]
    fn resuming_ends_only_an_unreadable_trouble_and_keeps_its_parcel() {
        let readable = json!({"action": "hold", "reason": "no_route", "wind": 3});
        for (trouble, expected) in [
            (json!("hold"), None),
            (json!({"action": "hold", "reason": "icing"}), None),
            (json!({"action": "hold", "delivery_id": "d"}), Some(json!({"delivery_id": "d"}))),
            (readable.clone(), Some(readable)),
        ] {
            let mut record = json!(drone("trouble", trouble).with_old_parcel(Some("e")));
            clear_on_resume(record.as_object_mut().unwrap());
            assert_eq!((record.get("trouble"), record.get("faults")), (expected.as_ref(), None));
        }
    }

    #[test]
    fn unknown_content_survives_a_rewrite() {
        let faulty = drone("faults", json!({"icing": true, "battery_limit": "low"}));
        assert_eq!(faulty.with_old_parcel(Some("d")).with_old_parcel(None), faulty);
        let carrier = drone("trouble", json!({"action": "glide", "delivery_id": "d", "wind": 3}));
        let held = carrier.with_trouble(Some(&Trouble::new(Action::Hold, Reason::NoRoute)));
        assert_eq!(json!(held)["trouble"], json!({"action": "hold", "reason": "no_route", "wind": 3}));
    }
}
