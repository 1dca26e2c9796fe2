//! Files as users have them, through the public interface.

#![expect(clippy::unwrap_used, reason = "a panic in a test's helpers is the report, as it is in the tests")]

mod airspace;
mod area;
mod geojson;
mod geozones;
mod kept;
mod known;
mod own;
mod published;
mod random;
mod rejected;

use city_file::{Error, Import, NoteKind, Options, Source};
use domain::geo::Point;
use domain::zones::ZonesConfig;
use serde_json::{Value, json};

const BERN: &str = include_str!("../../../../../docs/examples/bern.geojson");

/// A Monday at noon.
const NOW: &str = "2030-06-03T12:00:00Z";

fn time(text: &str) -> f64 {
    text.parse::<jiff::Timestamp>().unwrap().as_second() as f64
}

fn source(name: &str, text: impl std::fmt::Display) -> Source {
    Source { name: name.to_owned(), text: text.to_string() }
}

fn read(files: &[Source], current: &ZonesConfig) -> Result<Import, Error> {
    let now = time(NOW);
    city_file::read(files, current, &Options { now, ..Options::default() }, 2.0)
}

fn rome() -> ZonesConfig {
    ZonesConfig::rome(2, 2).unwrap()
}

fn bern() -> ZonesConfig {
    read(&[source("bern.geojson", BERN)], &rome()).unwrap().city
}

/// One document, applied to the default city.
fn in_rome(document: &Value) -> Result<Import, Error> {
    read(&[source("f.json", document)], &rome())
}

/// One document, applied to the example city.
fn in_bern(document: &Value) -> Result<Import, Error> {
    read(&[source("f.json", document)], &bern())
}

/// A closed ring with its south-west corner at `lon`, `lat`.
fn ring(lon: f64, lat: f64, side: f64) -> Value {
    json!([[lon, lat], [lon + side, lat], [lon + side, lat + side], [lon, lat + side], [lon, lat]])
}

fn square(lon: f64, lat: f64, side: f64) -> Value {
    json!({"type": "Polygon", "coordinates": [ring(lon, lat, side)]})
}

fn point(lon: f64, lat: f64) -> Value {
    json!({"type": "Point", "coordinates": [lon, lat]})
}

fn feature(geometry: Value, properties: Value) -> Value {
    Value::from_iter([("type", json!("Feature")), ("geometry", geometry), ("properties", properties)])
}

fn collection(features: &[Value]) -> Value {
    json!({"type": "FeatureCollection", "features": features})
}

fn items(import: &Import, kind: NoteKind) -> Vec<&str> {
    let notes = import.report.notes.iter().filter(|note| note.kind == kind);
    notes.flat_map(|note| &note.items).map(String::as_str).collect()
}

fn zone_names(city: &ZonesConfig) -> Vec<&str> {
    let zones = city.no_fly.zones().iter();
    zones.map(|zone| zone.name.as_deref().unwrap_or_default()).collect()
}

fn is_closed(city: &ZonesConfig, lon: f64, lat: f64) -> bool {
    city.no_fly.zone_of(Point::new(lat, lon)).is_some()
}

#[track_caller]
fn assert_rejected(result: Result<Import, Error>, parts: &[&str]) {
    let message = result.map(|import| import.report).unwrap_err().to_string();
    assert!(parts.iter().all(|part| message.contains(part)), "{message}");
}
