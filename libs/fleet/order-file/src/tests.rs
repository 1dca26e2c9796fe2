//! The same orders in every format, and files that are rejected.

use proptest::prelude::{any, proptest};
use serde_json::{Value, json};

use crate::{BadLine, Notes, read};

const WANTED: [&str; 12] = [
    "time",
    "at_sec",
    "timestamp",
    "origin.lat",
    "origin.lon",
    "origin.x",
    "origin.y",
    "destination.lat",
    "destination.lon",
    "weight",
    "class",
    "idempotency_key",
];

fn all(text: impl AsRef<[u8]>) -> Result<(Vec<(u64, Value)>, Notes), BadLine> {
    let mut orders = Vec::new();
    let notes = read(text.as_ref(), &WANTED, |line, order| {
        orders.push((line, order.clone()));
        Ok(())
    })?;
    Ok((orders, notes))
}

/// Only the orders, with all numbers as floating-point numbers.
fn orders(text: impl AsRef<[u8]>) -> Vec<Value> {
    fn same(value: Value) -> Value {
        match value {
            Value::Number(number) => json!(number.as_f64()),
            Value::Object(fields) => fields.into_iter().map(|(name, value)| (name, same(value))).collect(),
            other => other,
        }
    }
    let (orders, _) = all(text).unwrap_or_else(|error| panic!("{error}"));
    orders.into_iter().map(|(_, order)| same(order)).collect()
}

const CSV: &str = "time,origin_lat,origin_lon,destination_lat,destination_lon,weight,customer
0,41.90,12.50,41.85,12.45,2.5,Bakery
61.5,41.88,12.41,41.93,12.52,8,Pharmacy
";

fn expected() -> Vec<Value> {
    let order = |time: f64, from: [f64; 2], to: [f64; 2], weight: f64| {
        let place = |[lat, lon]: [f64; 2]| json!({"lat": lat, "lon": lon});
        json!({"time": time, "origin": place(from), "destination": place(to), "weight": weight})
    };
    vec![order(0.0, [41.9, 12.5], [41.85, 12.45], 2.5), order(61.5, [41.88, 12.41], [41.93, 12.52], 8.0)]
}

#[test]
fn a_table_is_the_same_in_every_form() {
    let german = CSV.replace(',', ";").replace('.', ",");
    let header = |names: &str| format!("{names},customer\n{}", CSV.split_once('\n').unwrap().1);
    let forms = [
        ("plain", CSV.to_owned()),
        ("semicolons and decimal commas", german.clone()),
        ("Excel's own first line", format!("sep=;\n{german}")),
        ("tabs", CSV.replace(',', "\t")),
        ("tabs and decimal commas", german.replace(';', "\t")),
        ("bars", CSV.replace(',', "|")),
        ("Windows", CSV.replace('\n', "\r\n")),
        ("old Macs", CSV.replace('\n', "\r")),
        ("no last line feed", CSV.trim_end().to_owned()),
        ("a comma in quotes", CSV.replace("Bakery", "\"Bakery, Via \"\"Appia\"\"\"")),
        ("a line feed in quotes", CSV.replace("Bakery", "\"Bakery\nVia Appia\"")),
        ("all in quotes", CSV.lines().map(|line| format!("\"{}\"\n", line.replace(',', "\",\""))).collect()),
        (
            "decimal commas in quotes",
            german.replace(';', "\",\"").lines().map(|line| format!("\"{line}\"\n")).collect(),
        ),
        ("empty rows", format!("\n{}\n,,,,,,\n \n,,,,,,\n", CSV.replace("Bakery\n", "Bakery\n\n,,,,,,\n"))),
        ("more columns without a name", CSV.replace('\n', ",,\n")),
        ("a title", format!("Orders of December\n\n{CSV}")),
        ("a title in columns", format!("Orders of December,,,,,,\n,,,,,,\n{CSV}")),
        ("comments", format!("# time, and \"more\n{CSV}# the end\n")),
        ("spaces", CSV.replace(',', " , ")),
        ("other names", header("Time (s),Pickup Latitude,Pickup Longitude,dropoff_lat,dropoff_lng,Weight [kg]")),
        ("German names", header("Zeit,Start Breite,Start Länge,Ziel Breite,Ziel Länge,Gewicht")),
        ("capitals", header("TIME,ORIGIN_LAT,ORIGIN_LON,DESTINATION_LAT,DESTINATION_LON,WEIGHT")),
    ];
    for (name, text) in forms {
        assert_eq!(orders(&text), expected(), "{name}:\n{text}");
    }
    // In an old code page: the lost letter does not matter here.
    let latin = CSV.replace("Bakery", "Caf?").into_bytes().into_iter();
    assert_eq!(orders(latin.map(|byte| if byte == b'?' { 0xE9 } else { byte }).collect::<Vec<_>>()), expected());
}

#[test]
fn json_is_the_same_in_every_form() {
    let orders_of = expected();
    let lines: String = orders_of.iter().map(|order| format!("{order}\n")).collect();
    let array = Value::from(orders_of.clone());
    let forms = [
        ("lines", lines.clone()),
        ("Windows", lines.replace('\n', "\r\n")),
        ("old Macs", lines.replace('\n', "\r")),
        ("comments and empty lines", format!("# Rome\n\n{}", lines.replace('\n', "\n\n# next\n"))),
        ("an array", array.to_string()),
        ("written for people", format!("{array:#}")),
        ("one after the other, for people", orders_of.iter().map(|order| format!("{order:#}\n")).collect()),
        ("an answer of the API", json!({"count": 2, "items": array, "next": null}).to_string()),
        ("two files in one", lines.replace('\n', "\n\u{FEFF}")),
        ("other names", lines.replace("origin", "pickup").replace("\"lon\"", "\"lng\"").replace("weight", "weight_kg")),
        ("capitals", lines.replace("time", "Time").replace("weight", "Weight").replace("origin", "Origin")),
    ];
    for (name, text) in forms {
        assert_eq!(orders(&text), expected(), "{name}:\n{text}");
    }
}

#[test]
fn unused_columns_and_lines_are_reported() {
    let notes = |text: &str| all(text).unwrap().1.to_string();
    assert_eq!(notes(CSV), "not used: \"customer\"");
    assert_eq!(notes(&format!("Orders\n\n{CSV}")), "not used: \"customer\"; above the header: line 1");
    assert_eq!(notes(&CSV.replace(",customer", ",")), "not used: \"column 7\"");
    let record = r#"{"id":"a","timestamp":1,"assigned_at":2,"origin":{"lat":1,"lon":2},"destination":{"lat":1,"lon":2},"weight":1,"reason":null}"#;
    assert_eq!(notes(record), "not used: \"assigned_at\", \"id\"");
    // A documented name takes precedence over a common one.
    let both = all("time,created,origin_lat\n1,7,2\n").unwrap();
    assert_eq!((both.0[0].1["time"].as_f64(), both.1.to_string()), (Some(1.0), "not used: \"created\"".to_owned()));
}

#[test]
fn ambiguous_or_malformed_files_are_rejected() {
    for nothing in ["", "# nothing\n", "\n,,\n", "[]"] {
        assert_eq!(all(nothing), Ok((Vec::new(), Notes::default())), "{nothing:?}");
    }
    let cell = |from: &str, to: &str| CSV.replace(from, to);
    let key = "{\"origin\":{\"lat\":1,\"lon\":2},\"idempotency_key\":\"Caf?\"}";
    let latin: Vec<u8> = key.bytes().map(|byte| if byte == b'?' { 0xE9 } else { byte }).collect();
    assert!(all(latin).unwrap_err().to_string().contains("UTF-8"));
    for (text, named) in [
        ("0,41.9,12.5,41.8,12.4,2\n".to_owned(), "line 1, header: 0,41.9"),
        (cell("weight", "Weight (lb)"), "line 1, Weight (lb): an unknown name; expected weight in kg"),
        (cell("weight", "Weigth"), "line 1, Weigth"),
        (cell("time", "time_ms"), "line 1, time_ms"),
        (cell("customer", "kg").replace("weight", "Gewicht"), "rename or remove \"Gewicht\" or \"kg\""),
        (cell("Bakery", "Bakery, Via Appia"), "line 2, columns: 8; expected 7 as in the header"),
        (cell(",Pharmacy", ""), "line 3, columns: 6"),
        (cell("Bakery", "\"Bakery"), "line 2, row: an unterminated quote"),
        (cell("Bakery\n61.5", "\"Ba\nkery\"\n\n61.5").replace("Pharmacy", "a,b"), "line 5, columns: 8"),
        (cell(",2.5,", ",\"2,5\","), "line 2, weight: \"2,5\"; expected a decimal point"),
        (cell(",2.5,", ",\"1,234\","), "line 2, weight: \"1,234\""),
        (
            "time;origin_x\n0;1,234\n".to_owned(),
            "line 2, origin.x: \"1,234\"; expected a decimal point: the comma could",
        ),
        ("time;origin_x\n0,5;1.234\n".to_owned(), "line 2, origin.x: \"1.234\"; expected a decimal comma"),
        ("{\"time\":1}\n{\"time\":2,\n".to_owned(), "line 2, order: EOF"),
        ("{\"time\":1}\n7\n".to_owned(), "line 2, order: 7"),
        ("{\"time\":1}\n{\"time\":,}\n".to_owned(), "line 2, order: expected value"),
        ("[{\"time\":1}".to_owned(), "line 1, order: the end of the file"),
        ("{\"origin\":[12.5,41.9]}".to_owned(), "line 1, origin: [12.5,41.9]; expected an object"),
        ("{\"Weigth\":1}".to_owned(), "line 1, Weigth"),
    ] {
        let error = all(&text).map(|(orders, _)| panic!("{named}: {orders:?}")).unwrap_err().to_string();
        assert!(error.contains(named) && error.contains("expected"), "{named}: {error}");
    }
}

#[test]
fn iso_times_become_seconds_unless_their_forms_are_mixed() {
    let table = |first: &str, second: &str| format!("placed_at,weight\n{first},1\n{second},1\n");
    for text in [
        table("2027-01-15T08:00:00.000Z", "2027-01-15T09:00:01.5+01:00"),
        table("2027-01-15 08:00", "2027-01-15 08:00:01.5"),
        r#"[{"time":"2027-01-15T08:00:00Z"},{"time":"2027-01-15 08:00:01.5+00"}]"#.to_owned(),
    ] {
        let times: Vec<_> = orders(&text).iter().map(|order| order["time"].as_f64()).collect();
        assert_eq!(times, [Some(1.8e9), Some(1_800_000_001.5)], "{text}");
    }
    for second in ["5", "2027-01-15 08:00:01"] {
        let error = all(table("2027-01-15T08:00:00Z", second)).unwrap_err();
        assert_eq!((error.line, &*error.expected), (3, "an ISO time with Z or an offset, as in line 2"));
    }
}

/// The seconds from the first to the last of the space-separated `times`, in a column with this name.
fn span_sec(name: &str, times: &str) -> Result<f64, BadLine> {
    let (orders, _) = all(format!("{name};weight\n{};1\n", times.replace(' ', ";1\n")))?;
    let sec = |order: &Value| WANTED[..3].iter().find_map(|field| order[field].as_f64()).unwrap();
    Ok((sec(&orders[orders.len() - 1].1) - sec(&orders[0].1)).round())
}

#[test]
fn day_numbers_are_read_as_dates() {
    for (times, sec) in [
        ("46388.375 46388.4583333333", 7_200.0),
        ("46388,375 46388,45833", 7_200.0),
        ("46388.95833 46389 46389.04167", 7_201.0),
        ("20270131 20270201", 86_400.0),
        ("202701030959 202701031000", 60.0),
        ("20270103 20270103000100", 60.0),
        ("1798934400000 1798934402000", 2.0),
        ("46388 46398.0416666667", 867_600.0),
    ] {
        for name in ["time", "timestamp", "Created at"] {
            assert_eq!(span_sec(name, times), Ok(sec), "{name}: {times}");
        }
    }
    assert_eq!(
        orders(r#"[{"time":46388.375},{"time":46388.4583333333}]"#),
        orders(r#"[{"time":"2027-01-01 09:00"},{"time":"2027-01-01 11:00"}]"#)
    );
}

#[test]
fn seconds_that_resemble_day_numbers_stay_seconds() {
    for (name, times, sec) in [
        ("time", "46388.375 46388.45833 50000", 3_612.0),
        ("time", "46388 46388", 0.0),
        ("time", "0.1 0.9", 1.0),
        ("time", "0 0.6666666667", 1.0),
        ("at_sec", "46388 46390", 2.0),
        ("at_sec", "20270131 20270201", 70.0),
        ("Time (s)", "46388 46390", 2.0),
    ] {
        assert_eq!(span_sec(name, times), Ok(sec), "{name}: {times}");
    }
}

#[test]
fn a_cell_that_was_too_narrow_is_no_comment() {
    let file = b"time,origin.lat,origin.lon,weight\n########,,,\n########,41.9,12.5,1\n";
    let reject = |line, _: &_| Err(BadLine::new(line, "time", "text", "a time"));
    let error = read(file, &["time", "origin.lat", "origin.lon", "weight"], reject).unwrap_err();
    assert_eq!((error.line, &*error.field), (3, "time"));
}

#[test]
fn ambiguous_day_numbers_are_rejected_with_the_cause() {
    for (name, times) in [
        ("time", "46388 46390"),
        ("time", "46388.25 46388.5"),
        ("time", "46388.375 46388.4583333333 46788.5"),
        ("time", "46388.123456 46395.654321"),
        ("time", "0.375 0.458333333"),
        ("at_sec", "46388.375 46388.45833"),
    ] {
        let error = span_sec(name, times).unwrap_err();
        assert_eq!((error.line, &*error.field), (2, name));
        assert!(error.found.contains("day number"), "{error}");
    }
    assert_eq!(span_sec("time", "20270131 20270132").unwrap_err().line, 3);
    assert!(read(br#"{"deadline":20270103}"#, &["deadline"], |_, _| Ok(())).is_err());
    let error = read(br#"{"deadline":46388.5}"#, &["deadline"], |_, _| Ok(())).unwrap_err();
    assert!(error.expected.contains("day number has no time zone"), "{error}");
}

proptest! {
    #[test]
    fn arbitrary_bytes_cause_no_panic(bytes in any::<Vec<u8>>()) {
        let _ = all(bytes);
    }

    #[test]
    fn arbitrary_tables_cause_no_panic(text in "time;origin_lat[,;\\n]([0-9.,;\"#\\n a]|\r\n){0,80}") {
        let _ = all(text);
    }
}
