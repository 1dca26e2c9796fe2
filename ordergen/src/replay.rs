//! Orders from a file, recorded or written by hand. An answer of `GET /deliveries` works too.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use domain::order::{NewOrder, Problem, REFERENCE_MAX_BYTES};
use order_file::{BadLine, EXPECTED_TIME, Notes, SEC_MAX};
use serde_json::Value;

/// Most orders in a file. All are held in memory.
const ORDERS_MAX: usize = 1_000_000;

/// The fields for the time at which an order is due. Any of them will do. They come first in [`FIELDS`].
const TIMES: [&str; 3] = ["at_sec", "timestamp", "time"];

/// The fields of an order that are read.
const FIELDS: [&str; 13] = [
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
    "reference",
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

/// Reads all orders, and sorts them by time if the times are `needed`. The notes say what was not read. The path `-` is
/// standard input.
///
/// # Errors
/// If the file cannot be used. The text names the file, the line, and what was expected there.
pub(crate) fn read(path: &Path, needed: bool) -> anyhow::Result<(Vec<RecordedOrder>, Notes)> {
    let what = || format!("REPLAY (--replay): {}", path.display());
    let file = if path == Path::new("-") {
        // Ctrl-C could not interrupt the read.
        ensure!(!io::stdin().is_terminal(), "{}: standard input is a terminal; expected a pipe or a file", what());
        io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else {
        File::open(path)
    };
    let file = file.with_context(|| format!("{} cannot be read", what()))?;
    let bytes = order_file::load(&file).with_context(what)?;
    let mut first_bad_reference = None;
    let mut timed = Vec::new();
    let wanted = if needed { &FIELDS[..] } else { &FIELDS[TIMES.len()..] };
    let mut notes = order_file::read(&bytes, wanted, |line, value| {
        if timed.len() == ORDERS_MAX {
            return Err(BadLine::new(line, "order", "one more", format!("at most {ORDERS_MAX} orders")));
        }
        let (sec, mut order, key) = parse(line, value, needed)?;
        // As in the API, a bad reference does not reject its order. One with undecodable letters could not be searched for.
        order.reference.take_if(|reference| reference.contains(char::REPLACEMENT_CHARACTER));
        if order.reference.is_none() && value.get("reference").is_some_and(|given| given != "") {
            first_bad_reference.get_or_insert(line);
        }
        timed.push((sec, order, key));
        Ok(())
    })
    .with_context(what)?;
    notes.fields.extend(first_bad_reference.map(|line| {
        format!("reference, unless it is UTF-8 text of at most {REFERENCE_MAX_BYTES} bytes (first in line {line})")
    }));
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
    let order = NewOrder::parse(value).map_err(|error| match (error.field, &error.problem) {
        // The API asks for an object here, which a table cannot have.
        (end @ ("origin" | "destination"), Problem::Missing) => {
            BadLine::new(line, format!("{end}.lat"), "missing", format!("{end}_lat and {end}_lon in degrees"))
        }
        (field, problem) => BadLine::new(line, field, &problem.to_string(), error.expected),
    })?;
    let (name, given) = (TIMES.iter().find_map(|name| Some((*name, value.get(name)?))))
        .map_or((TIMES[0], None), |(name, given)| (name, Some(given)));
    let sec = match given.and_then(Value::as_f64) {
        Some(sec) if (-SEC_MAX..=SEC_MAX).contains(&sec) => sec,
        None if !needed => 0.0,
        _ => {
            let found = given.map_or_else(|| "nothing".to_owned(), ToString::to_string);
            let expected = format!("{EXPECTED_TIME}, as at_sec, timestamp or time; or --rate");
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
        let lines =
            [r#"{"timestamp":1800000002.5,ORDER}"#, "", r#"{"timestamp":1800000000.0,ORDER,"idempotency_key":"k"}"#];
        let (orders, notes) = read(file(&lines).path(), true).unwrap();
        assert_eq!(notes, Notes::default());
        let seen: Vec<_> = orders.iter().map(|order| (order.at.as_secs_f64(), order.key.as_deref())).collect();
        assert_eq!(seen, [(0.0, Some("k")), (2.5, None)]);
        assert_eq!(read(file(&["{ORDER}", "{ORDER}"]).path(), false).unwrap().0.len(), 2);
    }

    #[test]
    fn day_numbers_keep_their_intervals() {
        let lines = [r#"{"time":46388.375,ORDER}"#, r#"{"time":46388.4583333333,ORDER}"#];
        let (orders, _) = read(file(&lines).path(), true).unwrap();
        assert_eq!(orders[1].at, Duration::from_hours(2));
    }

    #[test]
    fn the_size_is_checked_before_the_content() {
        let sparse = file(&["%PDF-"]);
        sparse.as_file().set_len(order_file::FILE_MAX_BYTES as u64 + 1).unwrap();
        let error = format!("{:#}", read(sparse.path(), true).unwrap_err());
        assert!(error.contains("536870913 bytes") && error.contains("512 MiB"), "{error}");
    }

    #[test]
    fn a_table_will_do() {
        let lines = [
            "\u{FEFF}Zeit;Pickup Lat;Pickup Lng;Dest Lat;Dest Lng;Gewicht (kg);Idempotency-Key;Kunde",
            "0,5;41,90;12,50;41,85;12,45;2,5;k1;Bäcker",
            "0;41,88;12,41;41,93;12,52;8,5;;Café",
        ];
        let (orders, notes) = read(file(&lines).path(), true).unwrap();
        let seen: Vec<_> =
            (orders.iter()).map(|order| (order.at.as_secs_f64(), order.order.weight, order.key.as_deref())).collect();
        assert_eq!(seen, [(0.0, 8.5, None), (0.5, 2.5, Some("k1"))]);
        assert_eq!(notes.to_string(), "not used: \"Kunde\"");
    }

    #[test]
    fn references_stay_text_and_bad_ones_are_reported() {
        let long = "x".repeat(REFERENCE_MAX_BYTES + 1);
        let rows = ["1.50", "007", "'=1+1", "#1042", "# a comment", "", &long, "Caf\u{FFFD}"]
            .map(|reference| format!("{reference};41,9;12,5;41,8;12,4;1"));
        let header = "Reference;origin_lat;origin_lon;destination_lat;destination_lon;weight";
        let (orders, notes) = read(file(&[header, &rows.join("\n")]).path(), false).unwrap();
        let references: Vec<_> = orders.into_iter().map(|one| one.order.reference.unwrap_or_default()).collect();
        assert_eq!(references, ["1.50", "007", "=1+1", "#1042", "", "", ""]);
        assert!(notes.to_string().contains("first in line 8"), "{notes}");
    }

    #[test]
    fn what_cannot_be_used_is_named() {
        for (lines, named) in [
            (vec![], "no orders"),
            (
                vec!["time,lat1,lon1,weight", "0,41.9,12.5,1"],
                r#"line 1, origin_lat: no column has this name (not used: "lat1", "lon1"); expected origin_lat and"#,
            ),
            (vec!["time,origin_lat,origin_lon", "0,,"], "line 2, origin.lat: missing"),
            (vec!["{ORDER}"], "line 1"),
            (vec![r#"{"at_sec":0,ORDER}"#, "{"], "line 2"),
            (vec![r#"{"at_sec":0,"weight":1}"#], "origin"),
            (vec![r#"{"at_sec":0,ORDER,"idempotency_key":7}"#], "idempotency_key"),
            // As milliseconds, these times would put a quarter of an hour between orders of the same second.
            (vec![r#"{"timestamp":1797722279839,ORDER}"#], "line 1, timestamp: 1797722279839; expected seconds"),
        ] {
            let error = format!("{:#}", read(file(&lines).path(), true).unwrap_err());
            assert!(error.contains("REPLAY") && error.contains(named), "{error}");
        }
        assert!(format!("{:#}", read(Path::new("/nowhere"), true).unwrap_err()).contains("/nowhere"));
    }
}
