//! Parses the body of `POST /deliveries` into a valid order.

use std::borrow::Cow;
use std::collections::HashMap;

use domain::order::{NewOrder, REFERENCE_MAX_BYTES};
use domain::priority::Priority;
use kv_api::RawValue;
use serde_json::Value;
use service::http::{ApiError, Warnings};

use crate::api::duplicates::warn_of_duplicates;
use crate::api::json::read_json;

/// Reads and validates an order, and warns of the fields that it ignores.
///
/// # Errors
/// 400 for invalid JSON, 422 naming the field for everything else.
pub(crate) fn parse_order(body: &[u8], warnings: &Warnings) -> Result<NewOrder, ApiError> {
    if body.is_empty() {
        return Err(ApiError::malformed("the request body is empty; a JSON object is expected"));
    }
    let (mut value, json) = read_json(body)?;
    warn_of_duplicates(&json, &NewOrder::FIELDS, warnings);
    warnings.fields("", &value, &NewOrder::FIELDS);
    for end in ["origin", "destination"] {
        warnings.fields(end, &value[end], &["lat", "lon"]);
    }
    warnings.check_json(body)?;
    if value["reference"].is_number() {
        value["reference"] = reference_as_sent(&json).into();
    }
    if let Some(got) = unusable_reference(&value) {
        warnings.add(format!(
            "reference is ignored: got {got}; expected a text or a number of at most {REFERENCE_MAX_BYTES} bytes"
        ));
    }
    NewOrder::parse(&value).map_err(|error| ApiError::invalid(error.to_string()).with_field(error.field))
}

/// The order in one fixed form, whatever the spelling of its JSON: `80` equals `80.0`, and `0` equals `-0`.
pub(crate) fn canonical(order: &NewOrder) -> String {
    let [a, b, c, d, weight] =
        [order.origin.lat, order.origin.lon, order.destination.lat, order.destination.lon, order.weight]
            .map(|number| number + 0.0);
    // A missing priority equals `normal`. It is written as `0` because stored idempotency entries were hashed
    // with that form.
    let priority = match order.priority.unwrap_or_default() {
        Priority::Normal => "0",
        other => other.name(),
    };
    let deadline = order.deadline.map(|deadline| format!(",{deadline:?}")).unwrap_or_default();
    let not_before = order.not_before.map(|at| format!(",from {at:?}")).unwrap_or_default();
    format!("{a:?},{b:?},{c:?},{d:?},{weight:?},{priority}{deadline}{not_before}")
}

/// The text of the field `reference`. A `Value` would round a long number, and write `1.10` as `1.1`.
fn reference_as_sent(json: &[u8]) -> Option<&str> {
    let fields: HashMap<Cow<'_, str>, &RawValue> = serde_json::from_slice(json).ok()?;
    fields.get("reference").copied().map(RawValue::get)
}

/// Describes a `reference` that was given but cannot be stored.
fn unusable_reference(body: &Value) -> Option<String> {
    match body.get("reference")? {
        Value::String(text) if text.len() > REFERENCE_MAX_BYTES => Some(format!("{} bytes", text.len())),
        Value::Bool(flag) => Some(flag.to_string()),
        Value::Array(_) => Some("a list".to_owned()),
        Value::Object(_) => Some("an object".to_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, proptest};

    use super::*;

    fn parse_order(body: &[u8]) -> Result<NewOrder, ApiError> {
        super::parse_order(body, &Warnings::default())
    }

    fn error_for(weight: &str) -> ApiError {
        let point = r#"{"lat":41.9,"lon":12.5}"#;
        let body = format!(r#"{{"note":"NaN \" 1e999","origin":{point},"destination":{point},"weight":{weight}}}"#);
        parse_order(body.as_bytes()).unwrap_err()
    }

    #[test]
    fn a_non_finite_number_gets_422_with_its_field() {
        for weight in ["NaN", "Infinity", "-Infinity", "1e999", "-1e999", "nan"] {
            let error = error_for(weight);
            assert_eq!(error.status, 422, "{weight}");
            assert_eq!(error.body()["field"], "weight");
            assert!(error.detail.contains(weight), "{}", error.detail);
        }
    }

    #[test]
    fn the_last_of_two_weights_is_used_with_a_warning() {
        let body =
            br#"{"weight":NaN,"origin":{"lat":41.9,"lon":12.5},"destination":{"lat":41.8,"lon":12.5},"weight":2}"#;
        let warnings = Warnings::default();
        assert_eq!(super::parse_order(body, &warnings).unwrap().weight.to_string(), "2");
        assert_eq!(warnings.texts(), [r#"duplicate field "weight"; only its last value is used"#]);
    }

    #[test]
    fn invalid_json_gets_400() {
        for weight in ["", "1,", "[", "NaN]", "0x10", "1 2"] {
            assert_eq!(error_for(weight).status, 400, "{weight}");
        }
        assert_eq!(parse_order(b"").unwrap_err().status, 400);
        assert_eq!(parse_order(b"\xff\xfe").unwrap_err().status, 400);
        assert_eq!(parse_order("[".repeat(10_000).as_bytes()).unwrap_err().status, 400);
        assert_eq!(parse_order(b"[1]").unwrap_err().status, 422);
    }

    #[test]
    fn equivalent_json_has_the_same_canonical_form() {
        let order = |text: &str| canonical(&parse_order(text.as_bytes()).unwrap());
        let plain = order(r#"{"origin":{"lat":0,"lon":12.5},"destination":{"lat":41.9,"lon":12.5},"weight":80}"#);
        let other = order(
            r#"{"weight":8e1,"x":1,"destination":{"lon":12.50,"lat":41.9},"origin":{"lat":-0.0,"lon":12.5},"priority":0}"#,
        );
        assert_eq!(plain, other);
        assert_eq!(plain, "0.0,12.5,41.9,12.5,80.0,0", "stored idempotency entries have this form");
        let heavier = order(r#"{"origin":{"lat":0,"lon":12.5},"destination":{"lat":41.9,"lon":12.5},"weight":80.5}"#);
        assert_ne!(plain, heavier);
        let with_fields = |with_fields: &str| {
            let places = r#""origin":{"lat":0,"lon":12.5},"destination":{"lat":41.9,"lon":12.5}"#;
            order(&format!(r#"{{{places},"weight":80,{with_fields}}}"#))
        };
        assert_eq!(with_fields(r#""priority":"normal""#), plain);
        assert_eq!(with_fields(r#""deadline":1.8e9"#), with_fields(r#""deadline":1800000000"#));
        let all = [
            r#""priority":"low""#,
            r#""priority":"high""#,
            r#""deadline":1.8e9"#,
            r#""deadline":1.9e9"#,
            r#""not_before":1.8e9"#,
            r#""not_before":1.8e9,"deadline":1.9e9"#,
        ]
        .map(with_fields);
        for (index, one) in all.iter().enumerate() {
            assert!(*one != plain && !all[..index].contains(one), "{one}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in any::<Vec<u8>>()) {
            let _ = parse_order(&bytes);
        }

        #[test]
        fn arbitrary_text_does_not_panic(text in "[\"\\\\NaInfity0-9eE+.,:{}\\[\\] ü-]*") {
            let _ = parse_order(text.as_bytes());
        }
    }
}
