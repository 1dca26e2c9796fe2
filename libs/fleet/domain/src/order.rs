//! Parsing and validation of orders.
//!
//! [`NewOrder::parse`] takes the JSON body as it came. It returns an order whose numbers are finite and in range, or an error that names the first bad field by its
//! path, the value found there and what was expected.

use std::fmt;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use text::shorten;

use crate::geo::{Bounds, Point};
use crate::no_fly::{NoFly, NoFlyZone};
use crate::priority::{Priority, PriorityInput};

/// Earliest and latest `deadline` and `not_before`, Unix seconds: a value outside this range is probably in another unit, such as milliseconds.
pub(crate) const DEADLINE_RANGE_SEC: std::ops::RangeInclusive<f64> = 1e9..=1e11;

/// Longest `reference`, bytes. A longer one, or one that is neither a text nor a number, is left out.
pub const REFERENCE_MAX_BYTES: usize = 1_024;

/// Longest rendering, in characters, of an offending value in an error message.
const SHOWN_VALUE_MAX: usize = 60;

/// A customer's request for a delivery.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Order", example = NewOrder::EXAMPLE)]
pub struct NewOrder {
    /// Where the parcel is picked up.
    pub origin: Point,
    /// Where it goes.
    pub destination: Point,
    /// Its weight in kilograms.
    #[schemars(extend("exclusiveMinimum" = 0))]
    pub weight: f64,
    /// How urgent it is; absent means normal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "PriorityInput")]
    pub priority: Option<Priority>,
    /// When it should arrive, in Unix seconds; a request may also give an ISO 8601 time. It raises the urgency;
    /// an order that misses it does not fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "TimeInput")]
    pub deadline: Option<f64>,
    /// No drone is assigned before this time, in Unix seconds; a request may also give an ISO 8601 time. It must not be after
    /// `deadline`; a time in the past has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "TimeInput")]
    pub not_before: Option<f64>,
    /// The customer's own order number, at most [`REFERENCE_MAX_BYTES`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Value", example = "A-1042", description = format!(
        "Your own order number: a string or a number of at most {REFERENCE_MAX_BYTES} bytes, stored as a string. \
         Any other value is ignored with a warning."
    ))]
    pub reference: Option<String>,
}

/// What a time of an order is read from. It is always written as Unix seconds.
#[derive(JsonSchema)]
#[schemars(untagged, inline)]
#[expect(dead_code, reason = "describes the API")]
enum TimeInput {
    /// Unix seconds.
    Unix(#[schemars(range(min = *DEADLINE_RANGE_SEC.start(), max = *DEADLINE_RANGE_SEC.end()))] f64),
    /// ISO 8601 with `Z` or an offset, such as `2030-05-17T14:30:00+02:00`, in the same range.
    Iso(#[schemars(extend("format" = "date-time"))] String),
    Null,
}

/// The first invalid field of an order's body.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}; expected {expected}")]
pub struct OrderError {
    /// Path of the field, as `origin.lat`; `body` for the whole.
    pub field: &'static str,
    /// The value found.
    pub problem: Problem,
    /// The expected value, with its unit.
    pub expected: &'static str,
}

/// The content of an invalid field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// The field is not there.
    Missing,
    /// The value, as JSON (shortened when long).
    Got(String),
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => f.write_str("missing"),
            Self::Got(value) => write!(f, "got {value}"),
        }
    }
}

impl Problem {
    pub(crate) fn got(value: &Value) -> Self {
        Self::shorten(&value.to_string())
    }

    fn shorten(text: &str) -> Self {
        Self::Got(shorten::to_chars(text, SHOWN_VALUE_MAX))
    }
}

const EXPECT_LAT: &str = "a latitude in degrees, a number in [-90, 90]";
const EXPECT_LON: &str = "a longitude in degrees, a number in [-180, 180]";
const EXPECT_WEIGHT: &str = "a weight in kg, a finite number above 0";
const EXPECT_POINT: &str = "an object {\"lat\", \"lon\"}";
const EXPECT_BODY: &str = "an object {\"origin\", \"destination\", \"weight\"}";
const EXPECT_PRIORITY: &str = "\"low\", \"normal\", \"high\", \"critical\" or a whole number in [0, 9]";
const EXPECT_NOT_EXCHANGED: &str = "the latitude as lat and the longitude as lon";
const EXPECT_OUTSIDE: &str = "a place outside the no-fly zones";
const EXPECT_TIME: &str = "a time in Unix seconds, a number in [1e9, 1e11], or such a time in ISO 8601 with Z or an offset, \
    as \"2030-05-17T14:30:00+02:00\"";
const EXPECT_BY_DEADLINE: &str = "a time that is not after the deadline";

/// When an order that was accepted at `placed_at` is due, in Unix seconds. It gets no drone before, and its waiting time counts from then.
#[must_use]
pub fn due_at(placed_at: f64, not_before: Option<f64>) -> f64 {
    not_before.map_or(placed_at, |not_before| not_before.max(placed_at))
}

impl NewOrder {
    const EXAMPLE: Self = Self {
        origin: Point::new(41.89, 12.49),
        destination: Point::new(41.91, 12.46),
        weight: 1.5,
        priority: None,
        deadline: None,
        not_before: None,
        reference: None,
    };

    /// The fields that [`parse`](Self::parse) reads.
    pub const FIELDS: [&str; 7] =
        ["origin", "destination", "weight", "priority", "deadline", "not_before", "reference"];

    /// Reads an order from the JSON body of a request. Fields it does not know are ignored.
    ///
    /// # Errors
    /// [`OrderError`] for the first field that is missing, of the wrong type or out of range.
    pub fn parse(body: &Value) -> Result<Self, OrderError> {
        if !body.is_object() {
            return Err(OrderError { field: "body", problem: Problem::got(body), expected: EXPECT_BODY });
        }
        let priority = match body.get("priority") {
            None | Some(Value::Null) => None,
            Some(value) => Some(Priority::try_from(value.clone()).map_err(|_| OrderError {
                field: "priority",
                problem: Problem::got(value),
                expected: EXPECT_PRIORITY,
            })?),
        };
        let (deadline, not_before) = (time(body, "deadline")?, time(body, "not_before")?);
        let order = Self {
            origin: point(body, "origin", ["origin", "origin.lat", "origin.lon"])?,
            destination: point(body, "destination", ["destination", "destination.lat", "destination.lon"])?,
            weight: number(body, "weight", "weight", EXPECT_WEIGHT)?,
            priority,
            deadline,
            not_before,
            reference: reference(body),
        };
        order.check()?;
        Ok(order)
    }

    /// Checks that latitude and longitude are not exchanged, for orders within `area`.
    ///
    /// # Errors
    /// [`OrderError`] for the first end that lies inside only with the two exchanged.
    pub fn check_exchanged(&self, area: &Bounds) -> Result<(), OrderError> {
        for (field, end) in [("origin", self.origin), ("destination", self.destination)] {
            if area.contains_exchanged(end) {
                let (lat, lon) = (end.lat, end.lon);
                return Err(OrderError {
                    field,
                    problem: Problem::Got(format!(
                        "lat {lat}, lon {lon}, far from the served area, and inside it with the two exchanged"
                    )),
                    expected: EXPECT_NOT_EXCHANGED,
                });
            }
        }
        Ok(())
    }

    /// Checks that both ends are outside the no-fly zones that are in force when the order is due, if it is accepted at `now`.
    ///
    /// # Errors
    /// [`OrderError`] for the first end inside such a zone.
    pub fn check_no_fly(&self, no_fly: &NoFly, now: f64) -> Result<(), OrderError> {
        for (field, end) in [("origin", self.origin), ("destination", self.destination)] {
            if let Some(index) = no_fly.zone_in_force_at(end, due_at(now, self.not_before)) {
                let (lat, lon) = (end.lat, end.lon);
                let name = quoted_name(no_fly.zones().get(index));
                return Err(OrderError {
                    field,
                    problem: Problem::Got(format!("lat {lat}, lon {lon}, inside no_fly[{index}]{name}")),
                    expected: EXPECT_OUTSIDE,
                });
            }
        }
        Ok(())
    }

    /// Checks an order built in code.
    ///
    /// # Errors
    /// [`OrderError`] for the first field that is not finite or out of range.
    pub fn check(&self) -> Result<(), OrderError> {
        let lat_ok = |lat: f64| (-90.0..=90.0).contains(&lat);
        let lon_ok = |lon: f64| (-180.0..=180.0).contains(&lon);
        let rules = [
            ("origin.lat", self.origin.lat, lat_ok(self.origin.lat), EXPECT_LAT),
            ("origin.lon", self.origin.lon, lon_ok(self.origin.lon), EXPECT_LON),
            ("destination.lat", self.destination.lat, lat_ok(self.destination.lat), EXPECT_LAT),
            ("destination.lon", self.destination.lon, lon_ok(self.destination.lon), EXPECT_LON),
            ("weight", self.weight, self.weight.is_finite() && self.weight > 0.0, EXPECT_WEIGHT),
        ];
        for (field, value, fits, expected) in rules {
            if !fits {
                return Err(OrderError { field, problem: Problem::shorten(&format!("{value}")), expected });
            }
        }
        self.check_times()
    }

    fn check_times(&self) -> Result<(), OrderError> {
        for (field, time) in [("deadline", self.deadline), ("not_before", self.not_before)] {
            if let Some(time) = time.filter(|time| !DEADLINE_RANGE_SEC.contains(time)) {
                return Err(OrderError { field, problem: Problem::shorten(&format!("{time}")), expected: EXPECT_TIME });
            }
        }
        match self.not_before.zip(self.deadline) {
            Some((not_before, deadline)) if not_before > deadline => Err(OrderError {
                field: "not_before",
                problem: Problem::Got(format!("{not_before}, and the deadline is {deadline}")),
                expected: EXPECT_BY_DEADLINE,
            }),
            _ => Ok(()),
        }
    }
}

/// A zone's name after a space; empty if it has none.
fn quoted_name(zone: Option<&NoFlyZone>) -> String {
    let name = zone.and_then(|zone| zone.name.as_ref());
    name.map(|name| format!(" {name:?}")).unwrap_or_default()
}

fn time(body: &Value, field: &'static str) -> Result<Option<f64>, OrderError> {
    match body.get(field) {
        None | Some(Value::Null) => Ok(None),
        Some(value @ Value::String(text)) => iso_time(text).map(Some).ok_or_else(|| OrderError {
            field,
            problem: Problem::got(value),
            expected: EXPECT_TIME,
        }),
        Some(_) => number(body, field, field, EXPECT_TIME).map(Some),
    }
}

/// Unix seconds, if they are in range. The offset is required, because the sender's time zone is unknown.
fn iso_time(text: &str) -> Option<f64> {
    let time: Timestamp = text.parse().ok()?;
    Some(time.as_duration().as_secs_f64()).filter(|sec| DEADLINE_RANGE_SEC.contains(sec))
}

fn reference(body: &Value) -> Option<String> {
    let reference = match body.get("reference")? {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return None,
    };
    let fits = !reference.is_empty() && reference.len() <= REFERENCE_MAX_BYTES;
    fits.then_some(reference)
}

fn point(body: &Value, name: &str, [field, lat_field, lon_field]: [&'static str; 3]) -> Result<Point, OrderError> {
    let value = body.get(name).ok_or(OrderError { field, problem: Problem::Missing, expected: EXPECT_POINT })?;
    if !value.is_object() {
        return Err(OrderError { field, problem: Problem::got(value), expected: EXPECT_POINT });
    }
    Ok(Point { lat: number(value, "lat", lat_field, EXPECT_LAT)?, lon: number(value, "lon", lon_field, EXPECT_LON)? })
}

fn number(object: &Value, name: &str, field: &'static str, expected: &'static str) -> Result<f64, OrderError> {
    let value = object.get(name).ok_or(OrderError { field, problem: Problem::Missing, expected })?;
    value.as_f64().ok_or_else(|| OrderError { field, problem: Problem::got(value), expected })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, prop_assert, prop_assert_eq, proptest};
    use serde_json::{Value, json};

    use super::NewOrder;
    use crate::geo::Point;
    use crate::no_fly::NoFly;
    use crate::priority::Priority;
    use crate::zones::ROME;

    fn body() -> Value {
        json!({"origin": {"lat": 41.9, "lon": 12.5}, "destination": {"lat": 41.91, "lon": 12.51}, "weight": 2})
    }

    fn wrong(change: impl FnOnce(&mut Value)) -> String {
        let mut body = body();
        change(&mut body);
        NewOrder::parse(&body).unwrap_err().to_string()
    }

    #[test]
    fn a_valid_order_is_parsed() {
        let order = NewOrder::parse(&body()).unwrap();
        assert_eq!(order.origin, Point::new(41.9, 12.5));
        assert!((order.weight - 2.0).abs() < 1e-12);
        assert_eq!(order.priority, None);
        let mut more = body();
        more["colour"] = json!("red");
        more["priority"] = json!(3);
        more["deadline"] = json!(1_800_000_000);
        let order = NewOrder::parse(&more).unwrap();
        assert_eq!((order.priority, order.deadline), (Some(Priority::Normal), Some(1.8e9)));
        more["priority"] = json!("critical");
        assert_eq!(NewOrder::parse(&more).unwrap().priority, Some(Priority::Critical));
    }

    #[test]
    fn a_reference_is_kept_if_it_is_a_short_text_or_a_number() {
        let reference = |value: Value| {
            let mut order = body();
            order["reference"] = value;
            NewOrder::parse(&order).unwrap().reference
        };
        assert_eq!(reference(json!("A-1042")).as_deref(), Some("A-1042"));
        assert_eq!(reference(json!(1042)).as_deref(), Some("1042"));
        assert_eq!(reference(json!("x".repeat(1_024))), Some("x".repeat(1_024)));
        for ignored in [json!([5]), json!(null), json!(""), json!("x".repeat(1_025))] {
            assert_eq!(reference(ignored), None);
        }
    }

    #[test]
    fn a_bad_order_names_field_value_and_expectation() {
        assert_eq!(
            wrong(|b| b["origin"]["lat"] = json!(91)),
            "origin.lat: got 91; expected a latitude in degrees, a number in [-90, 90]"
        );
        assert!(wrong(|b| b["destination"]["lon"] = json!(-180.5)).starts_with("destination.lon: got -180.5;"));
        assert!(wrong(|b| b["weight"] = json!(0)).starts_with("weight: got 0;"));
        assert!(wrong(|b| b["weight"] = json!("2")).starts_with("weight: got \"2\";"));
        assert!(wrong(|b| b["weight"] = json!(true)).starts_with("weight: got true;"));
        assert!(wrong(|b| b["origin"] = json!([1, 2])).starts_with("origin: got [1,2];"));
        assert!(wrong(|b| b["priority"] = json!(10)).starts_with("priority: got 10;"));
        assert!(wrong(|b| b["priority"] = json!(1.5)).starts_with("priority: got 1.5;"));
        assert!(wrong(|b| b["priority"] = json!("urgent")).contains("\"critical\""));
        for (deadline, shown) in [(json!("soon"), "\"soon\""), (json!(1_700_000_000_000_i64), "1700000000000")] {
            let expected = format!("deadline: got {shown};");
            assert!(wrong(|b| b["deadline"] = deadline.clone()).starts_with(&expected), "{expected}");
        }
        assert!(wrong(|b| drop(b.as_object_mut().unwrap().remove("weight"))).starts_with("weight: missing;"));
        assert!(wrong(|b| *b = json!("x".repeat(500))).len() < 200);
        let nan = NewOrder { reference: None, weight: f64::NAN, ..NewOrder::parse(&body()).unwrap() };
        assert!(nan.check().unwrap_err().to_string().starts_with("weight: got NaN;"));
    }

    #[test]
    fn an_end_with_latitude_and_longitude_exchanged_is_named() {
        let order = NewOrder::parse(&body()).unwrap();
        assert_eq!(order.check_exchanged(&ROME), Ok(()));
        let exchanged = Point::new(order.destination.lon, order.destination.lat);
        let wrong = NewOrder { reference: None, destination: exchanged, ..order };
        assert_eq!(
            wrong.check_exchanged(&ROME).unwrap_err().to_string(),
            "destination: got lat 12.51, lon 41.91, far from the served area, and inside it with the two exchanged; expected the latitude as lat \
             and the longitude as lon"
        );
        let paris = NewOrder { reference: None, origin: Point::new(48.85, 2.35), ..order };
        assert_eq!(paris.check_exchanged(&ROME), Ok(()), "outside is no matter of this");
    }

    #[test]
    fn an_end_in_a_no_fly_zone_is_named() {
        let no_fly = "41.905,12.505 41.905,12.515 41.915,12.515 41.915,12.505".parse().unwrap();
        let order = NewOrder::parse(&body()).unwrap();
        assert_eq!(
            order.check_no_fly(&no_fly, 0.0).unwrap_err().to_string(),
            "destination: got lat 41.91, lon 12.51, inside no_fly[0]; expected a place outside the no-fly zones"
        );
        let back = NewOrder { reference: None, origin: order.destination, destination: order.origin, ..order };
        assert_eq!(back.check_no_fly(&no_fly, 0.0).unwrap_err().field, "origin");
        assert_eq!(order.check_no_fly(&"".parse().unwrap(), 0.0), Ok(()));
    }

    #[test]
    fn times_may_be_iso_8601() {
        for (text, sec) in [
            ("2027-01-15T08:00:00Z", 1.8e9),
            ("2027-01-15T10:00+02:00", 1.8e9),
            ("2027-01-15 02:30:00-0530", 1.8e9),
            ("20270115T080000Z", 1.8e9),
            ("2027-01-15t08:00:00.250z", 1_800_000_000.25),
        ] {
            let mut body = body();
            (body["not_before"], body["deadline"]) = (json!(text), json!(text));
            let order = NewOrder::parse(&body).unwrap();
            assert_eq!((order.not_before, order.deadline), (Some(sec), Some(sec)), "{text}");
        }
        for text in ["2027-01-15T08:00:00", "2027-01-15", "2027-02-30T08:00Z", "1970-01-01T00:00Z", "1800000000", ""] {
            let message = wrong(|b| b["not_before"] = json!(text));
            assert!(message.starts_with(&format!("not_before: got {text:?};")), "{message}");
            assert!(message.contains("with Z or an offset"), "{message}");
        }
    }

    #[test]
    fn not_before_is_a_time_that_is_not_after_the_deadline() {
        for (time, shown) in [(json!("noon"), "\"noon\""), (json!(60), "60"), (json!(1.8e12), "1800000000000")] {
            let message = wrong(|b| b["not_before"] = time);
            assert!(message.starts_with(&format!("not_before: got {shown}; expected a time in Unix")), "{message}");
        }
        let times =
            |b: &mut Value, not_before: f64| (b["deadline"], b["not_before"]) = (json!(1.8e9), json!(not_before));
        assert_eq!(
            wrong(|b| times(b, 1.9e9)),
            "not_before: got 1900000000, and the deadline is 1800000000; expected a time that is not after the deadline"
        );
        let mut order = body();
        times(&mut order, 1.7e9);
        assert_eq!(NewOrder::parse(&order).unwrap().not_before, Some(1.7e9));
    }

    #[test]
    fn a_zone_counts_if_it_is_in_force_when_the_order_is_due() {
        let square = |lat: f64, lon: f64| {
            let corners = [(0.0, 0.0), (0.0, 0.01), (0.01, 0.01), (0.01, 0.0)];
            corners.map(|(north, east)| Point::new(lat + north, lon + east))
        };
        let no_fly: NoFly = serde_json::from_value(json!([
            {"vertices": square(41.8, 12.4), "valid": [{"until": 1.1e9}]},
            {"name": "Air show", "vertices": square(41.905, 12.505), "valid": [{"from": 1.8e9, "until": 1.81e9}]},
        ]))
        .unwrap();
        let check = |now, not_before| {
            let order = NewOrder::parse(&body()).unwrap();
            NewOrder { not_before, ..order }.check_no_fly(&no_fly, now)
        };
        assert_eq!((check(1.7e9, None), check(1.805e9, Some(1.82e9))), (Ok(()), Ok(())));
        for error in [check(1.805e9, None), check(1.805e9, Some(1.7e9)), check(1.7e9, Some(1.805e9))] {
            let message = error.unwrap_err().to_string();
            assert!(message.contains(r#"inside no_fly[1] "Air show";"#), "{message}");
        }
    }

    proptest! {
        #[test]
        fn parse_accepts_exactly_the_ranges(lat in -120.0..120.0_f64, lon in -240.0..240.0_f64, weight in -5.0..50.0_f64) {
            let body = json!({
                "origin": {"lat": lat, "lon": lon}, "destination": {"lat": 0, "lon": 0}, "weight": weight,
            });
            let fits = (-90.0..=90.0).contains(&lat) && (-180.0..=180.0).contains(&lon) && weight > 0.0;
            prop_assert_eq!(NewOrder::parse(&body).is_ok(), fits);
        }

        #[test]
        fn any_text_is_an_error_not_a_panic(text in any::<String>()) {
            let body = json!({"origin": text, "destination": 1});
            prop_assert!(NewOrder::parse(&body).is_err());
        }
    }
}
