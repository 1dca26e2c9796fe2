//! Validation of telemetry and of drone records.
//!
//! An invalid record counts as silence: no program decides anything from it, and none replaces its values.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::control::marks::show_marks;
use crate::drone::Drone;
use crate::energy::FULL_PCT;
use crate::geo::Point;
use crate::order::Problem;

/// The field in which [`screen`] says what is wrong with a record.
pub const ERROR_FIELD: &str = "telemetry_error";

/// A receiver without a fix reports 0,0, and a filter behind it something close to that. The nearest land is hundreds of kilometres away.
const NO_FIX_DEG: f64 = 0.01;

const EXPECT_POS: &str = "an object {\"lat\", \"lon\"}";
const EXPECT_FIX: &str = "a position with a GPS fix, which 0,0 is not";
const EXPECT_LAT: &str = "a latitude in degrees, a number in [-90, 90]";
const EXPECT_LON: &str = "a longitude in degrees, a number in [-180, 180]";
const EXPECT_BATTERY: &str = "a percentage, a number in [0, 100]";

/// The fields besides `id`, `pos` and `battery` that every record needs, and their expected values.
const REQUIRED: [(&str, &str); 3] = [
    ("type", "`light`, `medium` or `heavy`"),
    ("status", "`idle` in a new record, and later the stored value"),
    ("speed", "a number above 0 and at most 1"),
];

/// The first field of a report or a record that is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}; expected {expected}")]
pub struct TelemetryError {
    /// Path of the field, as `pos.lat`.
    pub field: String,
    /// The value found.
    pub problem: Problem,
    /// The expected value.
    pub expected: Cow<'static, str>,
}

impl TelemetryError {
    /// The error for a `field` that has the value `found`, or is missing.
    #[must_use]
    pub fn new(field: &str, found: Option<&Value>, expected: impl Into<Cow<'static, str>>) -> Self {
        Self {
            field: field.to_owned(),
            problem: found.map_or(Problem::Missing, Problem::got),
            expected: expected.into(),
        }
    }
}

/// Reads the field `pos` of a report or a record.
///
/// # Errors
/// It is missing, no point, off the globe, or 0,0.
pub fn position(fields: &Map<String, Value>) -> Result<Point, TelemetryError> {
    let found = fields.get("pos");
    let pos = (found.filter(|pos| pos.is_object())).ok_or_else(|| TelemetryError::new("pos", found, EXPECT_POS))?;
    let degrees = |field, found: Option<&Value>, max: f64, expected| {
        let number = found.and_then(Value::as_f64).filter(|number| number.abs() <= max);
        number.ok_or_else(|| TelemetryError::new(field, found, expected))
    };
    let point = Point::new(
        degrees("pos.lat", pos.get("lat"), 90.0, EXPECT_LAT)?,
        degrees("pos.lon", pos.get("lon"), 180.0, EXPECT_LON)?,
    );
    if has_fix(point) { Ok(point) } else { Err(TelemetryError::new("pos", found, EXPECT_FIX)) }
}

/// Reads the field `battery` of a report or a record, in percent.
///
/// # Errors
/// It is missing, no number, or out of range.
pub fn battery(fields: &Map<String, Value>) -> Result<f64, TelemetryError> {
    let found = fields.get("battery");
    let pct = found.and_then(Value::as_f64).filter(|pct| is_percentage(*pct));
    pct.ok_or_else(|| TelemetryError::new("battery", found, EXPECT_BATTERY))
}

fn has_fix(pos: Point) -> bool {
    !pos.within_deg(Point::new(0.0, 0.0), NO_FIX_DEG)
}

fn is_percentage(pct: f64) -> bool {
    (0.0..=FULL_PCT).contains(&pct)
}

impl Drone {
    /// Reads the record that is stored under the key of the drone `id`.
    ///
    /// # Errors
    /// The first field that is missing or invalid.
    pub fn from_record(id: &str, record: &Value) -> Result<Self, TelemetryError> {
        let fields = record.as_object();
        let fields = fields.ok_or_else(|| TelemetryError::new("record", Some(record), "a JSON object"))?;
        Self::from_fields(id, fields)
    }

    /// As [`Self::from_record`], for a record that is known to be an object.
    ///
    /// # Errors
    /// The first field that is missing or invalid.
    pub fn from_fields(id: &str, fields: &Map<String, Value>) -> Result<Self, TelemetryError> {
        if fields.get("id").and_then(Value::as_str) != Some(id) {
            let expected = format!("{id:?}, as in its key");
            return Err(TelemetryError::new("id", fields.get("id"), expected));
        }
        position(fields)?;
        battery(fields)?;
        Self::deserialize(fields).map_err(|error| {
            let missing = REQUIRED.iter().find(|(name, _)| !fields.contains_key(*name));
            (missing.map(|(name, expected)| TelemetryError::new(name, None, *expected)))
                .or_else(|| fields.iter().find_map(|(name, value)| mistyped(name, value)))
                .unwrap_or_else(|| TelemetryError::new("record", None, expectation(&error)))
        })
    }

    /// Whether its position and battery are plausible.
    #[must_use]
    pub fn has_valid_telemetry(&self) -> bool {
        self.pos.is_on_globe() && has_fix(self.pos) && is_percentage(self.battery)
    }

    /// Whether the simulator flies it at `now` (Unix seconds).
    #[must_use]
    pub fn is_simulated(&self, now: f64) -> bool {
        !self.self_reporting && !self.is_frozen(now) && self.has_valid_telemetry()
    }
}

/// The error, if a record cannot have this value in this field. The field is tried alone in a valid record, because serde does not name the
/// field that it rejects.
fn mistyped(name: &str, value: &Value) -> Option<TelemetryError> {
    let mut probe =
        json!({"id": "", "type": "light", "status": "idle", "battery": 0, "pos": {"lat": 0, "lon": 0}, "speed": 1});
    probe[name] = value.clone();
    let error = Drone::deserialize(&probe).err()?;
    Some(TelemetryError::new(name, Some(value), expectation(&error)))
}

/// What serde expected, without the value that it found, which may be long.
fn expectation(error: &serde_json::Error) -> String {
    match error.to_string().rsplit_once(", expected ") {
        Some((_, "f64")) => "a number".to_owned(),
        Some((_, "u32")) => "a whole number, at least 0".to_owned(),
        Some((_, expected)) => expected.to_owned(),
        None => format!("a complete value ({error})"),
    }
}

/// The fields of a record that are valid on their own.
#[must_use]
pub fn valid_fields(fields: &Map<String, Value>) -> Map<String, Value> {
    let is_valid = |name: &str, value| match name {
        "pos" => position(fields).is_ok(),
        "battery" => battery(fields).is_ok(),
        _ => mistyped(name, value).is_none(),
    };
    let valid = fields.iter().filter(|(name, value)| is_valid(name, value));
    valid.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// The record of the drone `id` as readers see it. An invalid one loses its invalid values, and says in [`ERROR_FIELD`] what is wrong.
#[must_use]
pub fn screen(id: &str, mut fields: Map<String, Value>) -> Map<String, Value> {
    fields.remove(ERROR_FIELD);
    show_marks(&mut fields);
    let Err(error) = Drone::from_fields(id, &fields) else {
        return fields;
    };
    let mut shown = valid_fields(&fields);
    // Readers show an unknown status or type as text.
    let is_label = |name: &str, value: &Value| matches!(name, "status" | "type") && value.is_string();
    shown.extend(fields.into_iter().filter(|(name, value)| is_label(name, value)));
    shown.insert("id".to_owned(), id.into());
    shown.insert(ERROR_FIELD.to_owned(), error.to_string().into());
    shown
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{ERROR_FIELD, screen};
    use crate::drone::Drone;

    fn record() -> Value {
        json!({"id": "a", "type": "light", "status": "idle", "speed": 0.4, "battery": 80, "pos": {"lat": 46.9, "lon": 7.4}, "wind": 3})
    }

    fn with(field: &str, value: Value) -> Value {
        let mut record = record();
        record[field] = value;
        record
    }

    #[test]
    fn an_error_names_field_value_and_expectation() {
        for (field, value, expected) in [
            ("battery", json!(null), "battery: got null; expected a percentage"),
            ("battery", json!(-1), "battery: got -1; expected a percentage"),
            ("battery", json!(250), "battery: got 250; expected a percentage"),
            ("battery", json!("80"), "battery: got \"80\"; expected a percentage"),
            ("pos", json!([46.9, 7.4]), "pos: got [46.9,7.4]; expected an object"),
            ("pos", json!({"lat": 46.9}), "pos.lon: missing; expected a longitude"),
            ("pos", json!({"lat": 91, "lon": 7}), "pos.lat: got 91; expected a latitude"),
            ("pos", json!({"lat": 0, "lon": 1e-7}), "expected a position with a GPS fix"),
            ("id", json!("b"), "id: got \"b\"; expected \"a\", as in its key"),
            ("type", json!("rocket"), "type: got \"rocket\"; expected one of `light`"),
            ("seen_at", json!("now"), "seen_at: got \"now\"; expected a number"),
            ("at_charge", json!(null), "at_charge: got null; expected a boolean"),
        ] {
            let error = Drone::from_record("a", &with(field, value)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        for field in ["id", "type", "status", "speed", "battery", "pos"] {
            let mut record = record();
            record.as_object_mut().unwrap().remove(field);
            let error = Drone::from_record("a", &record).unwrap_err().to_string();
            assert!(error.starts_with(&format!("{field}: missing; expected")), "{error}");
        }
        assert_eq!(Drone::from_record("a", &json!("?")).unwrap_err().field, "record");
    }

    #[test]
    fn the_equator_the_prime_meridian_and_an_empty_battery_are_valid() {
        for record in [
            with("pos", json!({"lat": 0, "lon": 32.5})),
            with("pos", json!({"lat": 51.5, "lon": 0})),
            with("pos", json!({"lat": -16.8, "lon": -180})),
            with("battery", json!(0)),
            with("battery", json!(100)),
        ] {
            assert!(Drone::from_record("a", &record).unwrap().has_valid_telemetry());
        }
    }

    #[test]
    fn readers_get_no_invalid_value() {
        let screened = |record: &Value| Value::from(screen("a", record.as_object().unwrap().clone()));
        assert_eq!(screened(&record()), record());
        assert_eq!(screened(&with(ERROR_FIELD, json!("copied"))), record());
        let bad =
            json!({"id": 7, "status": "flying", "battery": -1, "pos": {"lat": 0, "lon": 0}, "charge_at": 1, "wind": 3});
        let error = "id: got 7; expected \"a\", as in its key";
        assert_eq!(screened(&bad), json!({"id": "a", "status": "flying", "wind": 3, ERROR_FIELD: error}));
    }
}
