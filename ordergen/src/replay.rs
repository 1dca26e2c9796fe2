//! Orders from a file, recorded or written by hand. An answer of `GET /deliveries` works too.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use domain::order::NewOrder;
use order_file::{BadLine, FILE_MAX_BYTES, Notes, SEC_MAX};
use serde_json::Value;

/// Most orders in a file. All are held in memory.
const ORDERS_MAX: usize = 1_000_000;

/// The fields for the time at which an order is due. Any of them will do. They come first in [`FIELDS`].
const TIMES: [&str; 3] = ["at_sec", "timestamp", "time"];

/// The fields of an order that are read.
const FIELDS: [&str; 12] = [
    "at_sec",
    "timestamp",
    "time",
    "origin.lat",
    "origin.lon",
    "destination.lat",
    "destination.lon",
    "weight",
    "priority",
    "deadline",
    "not_before",
    "idempotency_key",
];

/// An order of the file.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RecordedOrder {
    /// When it is due, counted from the first order.
    pub(crate) at: Duration,
    pub(crate) order: NewOrder,
    /// Its idempotency key, if the file has one.
    pub(crate) key: Option<String>,
}

/// Reads all orders, and sorts them by time if the times are `needed`. The notes say what was not read.
///
/// # Errors
/// If the file cannot be used. The text names the file, the line, and what was expected there.
pub(crate) fn read(path: &Path, needed: bool) -> anyhow::Result<(Vec<RecordedOrder>, Notes)> {
    let what = || format!("REPLAY (--replay): {}", path.display());
    let file = File::open(path).with_context(|| format!("{} cannot be read", what()))?;
    let bytes = text::read_all(file, FILE_MAX_BYTES).with_context(what)?;
    let mut timed = Vec::new();
    let wanted = if needed { &FIELDS[..] } else { &FIELDS[TIMES.len()..] };
    let notes = order_file::read(&bytes, wanted, |line, value| {
        if timed.len() == ORDERS_MAX {
            return Err(BadLine::new(
                line,
                "order",
                "one more",
                format!("at most {ORDERS_MAX} orders"),
            ));
        }
        timed.push(parse(line, value, needed)?);
        Ok(())
    })
    .with_context(what)?;
    ensure!(!timed.is_empty(), "{} has no orders", what());
    if needed {
        timed.sort_by(|a, b| a.0.total_cmp(&b.0));
    }
    let first_sec = timed[0].0;
    let recorded = |(sec, order, key): (f64, NewOrder, Option<String>)| RecordedOrder {
        at: Duration::try_from_secs_f64(sec - first_sec).unwrap_or_default(),
        order,
        key,
    };
    Ok((timed.into_iter().map(recorded).collect(), notes))
}

fn parse(line: u64, value: &Value, needed: bool) -> Result<(f64, NewOrder, Option<String>), BadLine> {
    let order = NewOrder::parse(value)
        .map_err(|error| BadLine::new(line, error.field, &error.problem.to_string(), error.expected))?;
    let (name, given) = (TIMES.iter().find_map(|name| Some((*name, value.get(name)?))))
        .map_or((TIMES[0], None), |(name, given)| (name, Some(given)));
    let sec = match given.and_then(Value::as_f64) {
        Some(sec) if (-SEC_MAX..=SEC_MAX).contains(&sec) => sec,
        None if !needed => 0.0,
        _ => {
            let found = given.map_or_else(|| "nothing".to_owned(), ToString::to_string);
            let expected = "seconds, at most 1e11 (not milliseconds), as at_sec, timestamp or time; or --rate";
            return Err(BadLine::new(line, name, &found, expected));
        }
    };
    let key = match value.get("idempotency_key") {
        None => None,
        Some(Value::String(key)) if !key.is_empty() => Some(key.clone()),
        Some(other) => return Err(BadLine::new(line, "idempotency_key", &other.to_string(), "a text")),
    };
    Ok((sec, order, key))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn file(lines: &[&str]) -> tempfile::NamedTempFile {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        for line in lines {
            let line = line.replace(
                "ORDER",
                r#""origin":{"lat":41.9,"lon":12.5},"destination":{"lat":41.8,"lon":12.4},"weight":1"#,
            );
            writeln!(file, "{line}").unwrap();
        }
        file
    }

    #[test]
    fn an_order_keeps_its_times() {
        let line = r#"{ORDER,"notBefore":1800000000,"deadline":1800000600}"#;
        let order = read(file(&[line]).path(), false).unwrap().0.remove(0).order;
        assert_eq!((order.not_before, order.deadline), (Some(1.8e9), Some(1_800_000_600.0)));
    }

    #[test]
    fn a_table_with_decimal_commas_may_have_iso_times() {
        let lines = [
            "not_before;origin_lat;origin_lon;destination_lat;destination_lon;weight",
            "2027-01-15T09:00:00.000+01:00;41,9;12,5;41,8;12,4;1,5",
        ];
        let order = read(file(&lines).path(), false).unwrap().0.remove(0).order;
        assert_eq!(order.not_before, Some(1.8e9));
    }

    #[test]
    fn orders_come_by_their_time() {
        let lines = [
            r#"{"timestamp":1800000002.5,ORDER}"#,
            "",
            r#"{"timestamp":1800000000.0,ORDER,"idempotency_key":"k"}"#,
        ];
        let (orders, notes) = read(file(&lines).path(), true).unwrap();
        assert_eq!(notes, Notes::default());
        let seen: Vec<_> = orders
            .iter()
            .map(|order| (order.at.as_secs_f64(), order.key.as_deref()))
            .collect();
        assert_eq!(seen, [(0.0, Some("k")), (2.5, None)]);
        assert_eq!(read(file(&["{ORDER}", "{ORDER}"]).path(), false).unwrap().0.len(), 2);
    }

    #[test]
    fn a_table_will_do() {
        let lines = [
            "\u{FEFF}Zeit;Pickup Lat;Pickup Lng;Dest Lat;Dest Lng;Gewicht (kg);Idempotency-Key;Kunde",
            "0,5;41,90;12,50;41,85;12,45;2,5;k1;Bäcker",
            "0;41,88;12,41;41,93;12,52;8,5;;Café",
        ];
        let (orders, notes) = read(file(&lines).path(), true).unwrap();
        let seen: Vec<_> = (orders.iter())
            .map(|order| (order.at.as_secs_f64(), order.order.weight, order.key.as_deref()))
            .collect();
        assert_eq!(seen, [(0.0, 8.5, None), (0.5, 2.5, Some("k1"))]);
        assert_eq!(notes.to_string(), "not used: \"Kunde\"");
    }

    #[test]
    fn what_cannot_be_used_is_named() {
        for (lines, named) in [
            (vec![], "no orders"),
            (vec!["{ORDER}"], "line 1"),
            (vec![r#"{"at_sec":0,ORDER}"#, "{"], "line 2"),
            (vec![r#"{"at_sec":0,"weight":1}"#], "origin"),
            (vec![r#"{"at_sec":0,ORDER,"idempotency_key":7}"#], "idempotency_key"),
            // As milliseconds, these times would put a quarter of an hour between orders of the same second.
            (
                vec![r#"{"timestamp":1797722279839,ORDER}"#],
                "line 1, timestamp: 1797722279839; expected seconds",
            ),
        ] {
            let error = format!("{:#}", read(file(&lines).path(), true).unwrap_err());
            assert!(error.contains("REPLAY") && error.contains(named), "{error}");
        }
        assert!(format!("{:#}", read(Path::new("/nowhere"), true).unwrap_err()).contains("/nowhere"));
    }
}
