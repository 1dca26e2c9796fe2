//! Orders from files.
//!
//! The crate `order-file` reads every form of file. Here each entry becomes an order of the simulated world:
//!
//! | field | |
//! |---|---|
//! | `time`, `at_sec` or `timestamp` | seconds, an ISO time or a spreadsheet's day number; only differences count |
//! | `origin`, `destination` | `lat` and `lon` in degrees, or km east (`x`) and north (`y`) |
//! | `weight` or `class` | kg, or a weight class; without both the parcel is light |

use std::fs::File;
use std::path::Path;

use anyhow::Context;
use dispatch_sim::{Order, Point};
use domain::drone::DroneType;
use domain::geo;
use order_file::{BadLine, EXPECTED_TIME, Notes, SEC_MAX};
use serde_json::Value;

use crate::args::ORDERS_MAX;
use crate::routes::Frame;

/// The largest accepted coordinate in km. The limit keeps extreme numbers out of the computations.
const KM_MAX: f64 = 100_000.0;

/// The fields of an order.
const FIELDS: [&str; 13] = [
    "time",
    "at_sec",
    "timestamp",
    "origin.lat",
    "origin.lon",
    "origin.x",
    "origin.y",
    "destination.lat",
    "destination.lon",
    "destination.x",
    "destination.y",
    "weight",
    "class",
];

/// An order as it stands in a file.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct FileOrder {
    pub(crate) order: Order,
    pub(crate) class: DroneType,
}

/// The orders of a file, sorted by time, and their position on the globe. Places are in km, and times in minutes after the first order.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FileOrders {
    pub(crate) orders: Vec<FileOrder>,
    pub(crate) frame: Frame,
    /// How many have neither weight nor class.
    pub(crate) unweighed: usize,
    pub(crate) notes: Notes,
}

/// The text of the file that `flag` names, decompressed and without a byte-order mark.
pub(crate) fn bytes(flag: &str, path: &Path) -> anyhow::Result<Vec<u8>> {
    let what = || format!("{flag} {}", path.display());
    let file = File::open(path).with_context(what)?;
    order_file::load(&file).with_context(what)
}

/// Decodes a file in which only the numbers matter. Invalid UTF-8 is replaced, and all line ends become line feeds.
pub(crate) fn numbers(bytes: &[u8]) -> String {
    text::with_line_feeds(&String::from_utf8_lossy(bytes)).into_owned()
}

/// The orders of a file.
pub(crate) fn read(bytes: &[u8]) -> Result<FileOrders, BadLine> {
    let mut raw: Vec<Raw> = Vec::new();
    let notes = order_file::read(bytes, &FIELDS, |line, value| {
        if raw.len() == ORDERS_MAX {
            return Err(BadLine::new(line, "order", "one more", "at most 1000000 orders"));
        }
        let order = order(line, value)?;
        if raw.first().is_some_and(|first| first.ends.is_degrees != order.ends.is_degrees) {
            let expected = "degrees in all lines or km in all lines";
            return Err(BadLine::new(line, "origin", "other coordinates than before", expected));
        }
        raw.push(order);
        Ok(())
    })?;
    let Some(first) = raw.first() else {
        let lines = memchr::memchr_iter(b'\n', bytes).count() as u64;
        return Err(BadLine::new(lines + 1, "order", "the end of the file", "an order"));
    };
    let is_degrees = first.ends.is_degrees;
    Ok(flat(raw, is_degrees, notes))
}

struct Raw {
    sec: f64,
    ends: Ends,
    class: Option<DroneType>,
}

/// Origin and destination: km, or degrees as longitude and latitude.
struct Ends {
    is_degrees: bool,
    origin: Point,
    destination: Point,
}

/// Reads an order out of named fields.
fn order(line: u64, order: &Value) -> Result<Raw, BadLine> {
    let field = |name: &str| name.split('.').try_fold(order, |value, part| value.get(part));
    let number = |name: &str, low: f64, high: f64, expected: &str| {
        let number = field(name).and_then(Value::as_f64);
        number
            .filter(|number| (low..=high).contains(number))
            .ok_or_else(|| BadLine::new(line, name, &shown(field(name)), expected))
    };
    let name = ["time", "at_sec", "timestamp"].into_iter().find(|name| field(name).is_some()).unwrap_or("time");
    let sec = number(name, -SEC_MAX, SEC_MAX, EXPECTED_TIME)?;
    let is_degrees = field("origin.x").is_none();
    let place = |end: &str| {
        let name = |axis: &str| format!("{end}.{axis}");
        Ok(if is_degrees {
            let lat = number(&name("lat"), -90.0, 90.0, "degrees from -90 to 90 (or x and y, in km)")?;
            Point::new(number(&name("lon"), -180.0, 180.0, "degrees from -180 to 180")?, lat)
        } else {
            let axis = |axis| number(&name(axis), -KM_MAX, KM_MAX, "km, at most 100000 either way");
            Point::new(axis("x")?, axis("y")?)
        })
    };
    let ends = Ends { is_degrees, origin: place("origin")?, destination: place("destination")? };
    let class = match (field("class"), field("weight")) {
        (Some(class), _) => {
            let name = class.as_str().unwrap_or_default().trim();
            let kind = DroneType::ALL.into_iter().find(|kind| name.eq_ignore_ascii_case(kind.name()));
            Some(kind.ok_or_else(|| BadLine::new(line, "class", &shown(Some(class)), "light, medium or heavy"))?)
        }
        (None, None) => None,
        (None, Some(_)) => Some(DroneType::for_weight(number("weight", f64::MIN_POSITIVE, 1e6, "kg, above 0")?)),
    };
    Ok(Raw { sec, ends, class })
}

fn shown(value: Option<&Value>) -> String {
    value.map_or_else(|| "nothing".to_owned(), ToString::to_string)
}

/// Sorts the orders by time and projects their places onto a plane.
fn flat(mut raw: Vec<Raw>, is_degrees: bool, notes: Notes) -> FileOrders {
    // Stable: orders of the same second stay in the order of the file.
    raw.sort_by(|a, b| a.sec.total_cmp(&b.sec));
    let first_sec = raw.first().map_or(0.0, |order| order.sec);
    let lats = || raw.iter().flat_map(|order| [order.ends.origin.y, order.ends.destination.y]);
    let middle = f64::midpoint(lats().fold(f64::INFINITY, f64::min), lats().fold(f64::NEG_INFINITY, f64::max));
    let frame = if is_degrees {
        let lon = raw.first().map_or(0.0, |order| order.ends.origin.x);
        Frame::at(geo::Point::new(middle, lon))
    } else {
        Frame::of_rome()
    };
    let place = |point: Point| {
        if is_degrees { frame.point(geo::Point::new(point.y, point.x)) } else { point }
    };
    let listed = (0..).zip(&raw).map(|(id, order)| FileOrder {
        order: Order {
            id,
            origin: place(order.ends.origin),
            destination: place(order.ends.destination),
            placed_min: (order.sec - first_sec) / 60.0,
        },
        class: order.class.unwrap_or(DroneType::Light),
    });
    FileOrders {
        orders: listed.collect(),
        frame,
        unweighed: raw.iter().filter(|order| order.class.is_none()).count(),
        notes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str = r#"
# Rome
{"time": 90, "origin": {"lat": 41.9, "lon": 12.5}, "destination": {"lat": 41.8, "lon": 12.5}, "weight": 8, "id": "b"}
{"at_sec": 30.0, "origin": {"lat": 41.8, "lon": 12.4}, "destination": {"lat": 41.9, "lon": 12.4}, "class": "medium"}
"#;

    #[test]
    fn json_lines_are_read_by_time() {
        let orders = read(JSON.as_bytes()).unwrap().orders;
        let seen: Vec<_> =
            orders.iter().map(|listed| (listed.order.id, listed.order.placed_min, listed.class)).collect();
        assert_eq!(seen, [(0, 0.0, DroneType::Medium), (1, 1.0, DroneType::Heavy)]);
        // A tenth of a degree of latitude is 11.12 km, one of longitude there 8.28 km.
        assert!((orders[0].order.direct_km() - 11.12).abs() < 0.01, "{orders:?}");
        let km = orders[0].order.origin.km_to(orders[1].order.destination);
        assert!((km - 8.29).abs() < 0.02, "{km}");
    }

    #[test]
    fn csv_is_read_with_its_columns_in_any_order() {
        let text = "weight, time,origin_x,origin_y,destination_x,destination_y\n2.5,0,0,0,3,4\n\n,60,1,1,2,1\n";
        let orders = read(text.as_bytes()).unwrap().orders;
        assert_eq!(orders.len(), 2);
        assert!((orders[0].order.direct_km() - 5.0).abs() < 1e-12 && (orders[1].order.placed_min - 1.0).abs() < 1e-12);
        assert!(orders.iter().all(|listed| listed.class == DroneType::Light));
        let degrees =
            read(b"timestamp,origin_lat,origin_lon,destination_lat,destination_lon\n1800000000,41.8,12.4,41.9,12.4")
                .unwrap()
                .orders;
        assert!((degrees[0].order.direct_km() - 11.12).abs() < 0.01);
    }

    #[test]
    fn what_cannot_be_used_is_named_with_its_line() {
        const HEADER: &str = "time,origin_x,origin_y,destination_x,destination_y,weight\n";
        let line = JSON.lines().nth(2).unwrap();
        let json = |from: &str, to: &str| format!("\n{}", line.replace(from, to));
        for (text, named) in [
            (String::new(), "line 1, order: the end"),
            (HEADER.to_owned(), "line 2, order: the end"),
            ("a,b\n1,2\n".to_owned(), "line 1, header"),
            (format!("{HEADER}1,2\n"), "line 2, columns: 2"),
            (format!("{HEADER}1,2,3,4,5,6\n1,2,x,4,5,6"), "line 3, origin.y: \"x\"; expected km"),
            (format!("{HEADER}NaN,2,3,4,5,6"), "line 2, time: \"NaN\"; expected seconds"),
            (format!("{HEADER}1,2,3,4,5,0"), "line 2, weight: 0.0; expected kg"),
            (format!("{HEADER}1,2,3,4,,6"), "line 2, destination.y: nothing"),
            (json("90", "\"noon\""), "line 2, time: \"noon\""),
            (json("\"time\": 90, ", ""), "line 2, time: nothing"),
            (json("41.9", "91"), "line 2, origin.lat: 91"),
            (json("12.5}, \"weight\"", "212.5}, \"weight\""), "line 2, destination.lon: 212.5"),
            (json("\"weight\": 8", "\"weight\": -8"), "line 2, weight: -8"),
            (json("\"weight\": 8", "\"class\": \"huge\""), "line 2, class: \"huge\"; expected light"),
            (format!("{line}\n{{"), "line 2, order"),
            (format!("{line}\n{}", line.replace("lat", "y").replace("lon", "x")), "line 2, origin: other coordinates"),
        ] {
            let error = read(text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(named) && error.contains("expected"), "{named}: {error}");
        }
    }
}
