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

pub(crate) mod unreadable_hold;

pub use unreadable_hold::{has_unreadable_hold, replace_trouble};

use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::drone::Drone;
use crate::faults::{FAULTS_FIELD, Faults};
use crate::mission::trouble::{Action, Reason, Trouble};
use crate::telemetry::TelemetryError;

const TROUBLE_FIELD: &str = "trouble";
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

/// A drone's `trouble`, `faults` and `landed`.
#[derive(Debug, Clone, Copy)]
pub struct Condition<'a>(&'a Map<String, Value>);

impl<'a> Condition<'a> {
    /// The view of a record, which may be invalid or partial.
    #[must_use]
    pub const fn of(record: &'a Map<String, Value>) -> Self {
        Self(record)
    }

    /// The interruption of the mission, if its action and reason are readable.
    #[must_use]
    pub fn trouble(self) -> Option<Trouble> {
        let trouble = self.field(TROUBLE_FIELD)?;
        Some(Trouble {
            action: Action::deserialize(&trouble["action"]).ok()?,
            reason: Reason::deserialize(&trouble["reason"]).ok()?,
            delivery_id: self.delivery_id().map(str::to_owned),
        })
    }

    /// [`Trouble::delivery_id`], even if the rest of the trouble is unreadable.
    #[must_use]
    pub fn delivery_id(self) -> Option<&'a str> {
        self.field(TROUBLE_FIELD)?["delivery_id"].as_str()
    }

    /// Whether the mission is interrupted. An unreadable trouble counts if it names a delivery.
    #[must_use]
    pub fn is_interrupted(self) -> bool {
        self.delivery_id().is_some() || self.trouble().is_some()
    }

    /// The known faults. An unreadable one does not hide the others.
    #[must_use]
    pub fn faults(self) -> Faults {
        let Some(faults) = self.field(FAULTS_FIELD) else {
            return Faults::default();
        };
        let parcel = &faults["old_parcel"];
        Faults {
            not_moving: faults["not_moving"] == true,
            battery_limit: faults["battery_limit"].as_f64(),
            charge_ended: faults["charge_ended"] == true,
            old_parcel: (!parcel.is_null()).then(|| parcel.as_str().unwrap_or(UNKNOWN_ORDER).to_owned()),
        }
    }

    /// Whether the drone is on the ground; `None` if it does not report that.
    #[must_use]
    pub fn landed(self) -> Option<bool> {
        self.field(LANDED_FIELD)?.as_bool()
    }

    /// The malformed and unknown values. Each error's `field` is from a small fixed set, and occurs once.
    #[must_use]
    pub fn errors(self) -> Vec<TelemetryError> {
        let mut errors = Vec::new();
        for (field, members) in [(TROUBLE_FIELD, TROUBLE_MEMBERS), (FAULTS_FIELD, FAULTS_MEMBERS)] {
            let Some(value) = self.field(field) else { continue };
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
        if let Some(landed) = self.field(LANDED_FIELD).filter(|landed| !landed.is_boolean()) {
            errors.push(TelemetryError::new(LANDED_FIELD, Some(landed), EXPECT_BOOL));
        }
        errors
    }

    fn field(self, name: &str) -> Option<&'a Value> {
        self.0.get(name).filter(|value| !value.is_null())
    }
}

/// Removes what an operator overrules by resuming a drone: its faults, and an unreadable trouble, which the dispatcher would keep.
///
/// A fault that persists is found again. The trouble's `delivery_id` stays, because it may be the only link to a parcel on board.
pub fn clear_on_resume(record: &mut Map<String, Value>) {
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
    /// See [`unreadable_hold::has_unreadable_hold`].
    pub(crate) fn has_unreadable_hold(&self) -> bool {
        unreadable_hold::has_unreadable_hold(self)
    }

    /// Its `trouble`, `faults` and `landed`.
    #[must_use]
    pub const fn condition(&self) -> Condition<'_> {
        Condition::of(&self.extra)
    }

    /// The interruption of its mission, if any.
    #[must_use]
    pub fn trouble(&self) -> Option<Trouble> {
        self.condition().trouble()
    }

    /// The faults in its record.
    #[must_use]
    pub fn faults(&self) -> Faults {
        self.condition().faults()
    }

    /// Whether it is on the ground; `None` if it does not report that.
    #[must_use]
    pub fn landed(&self) -> Option<bool> {
        self.condition().landed()
    }

    /// The record with this trouble, or with none. Unknown members are kept until the trouble ends.
    #[must_use]
    pub fn with_trouble(&self, trouble: Option<&Trouble>) -> Self {
        match trouble {
            Some(trouble) => self.with_members(TROUBLE_FIELD, &json!(trouble), &|name| is_known(name, TROUBLE_MEMBERS)),
            None => self.with_field(TROUBLE_FIELD, None),
        }
    }

    /// The record with these faults. Only the members that change are written, so unknown and malformed ones are kept.
    #[must_use]
    pub fn with_faults(&self, faults: &Faults) -> Self {
        let (old, new) = (json!(self.faults()), json!(faults));
        self.with_members(FAULTS_FIELD, &new, &|name| old[name] != new[name])
    }

    /// The record with this value of `landed`.
    #[must_use]
    pub fn with_landed(&self, landed: Option<bool>) -> Self {
        self.with_field(LANDED_FIELD, landed.map(Value::from))
    }

    /// Replaces some members of the object `field` with those of `new`. An empty object is removed.
    fn with_members(&self, field: &str, new: &Value, is_replaced: &dyn Fn(&str) -> bool) -> Self {
        let stored = self.extra.get(field).and_then(Value::as_object);
        let mut members = stored.cloned().unwrap_or_default();
        members.retain(|name, _| !is_replaced(name));
        for (name, value) in new.as_object().into_iter().flatten() {
            members.entry(name).or_insert_with(|| value.clone());
        }
        self.with_field(field, (!members.is_empty()).then(|| members.into()))
    }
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
            let mut record = drone("trouble", trouble).with_old_parcel(Some("e")).extra;
            clear_on_resume(&mut record);
            assert_eq!((record.get("trouble"), record.get("faults")), (expected.as_ref(), None));
        }
    }

    #[test]
    fn unknown_content_survives_a_rewrite() {
        let faulty = drone("faults", json!({"icing": true, "battery_limit": "low"}));
        assert_eq!(faulty.with_old_parcel(Some("d")).with_old_parcel(None), faulty);
        let carrier = drone("trouble", json!({"action": "glide", "delivery_id": "d", "wind": 3}));
        let held = carrier.with_trouble(Some(&Trouble::new(Action::Hold, Reason::NoRoute)));
        assert_eq!(held.extra["trouble"], json!({"action": "hold", "reason": "no_route", "wind": 3}));
    }
}
