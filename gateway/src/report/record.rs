//! The record of a drone after a report.

use domain::drone::{Drone, DroneType};
use domain::jump::{Jump, JumpFilter};
use domain::telemetry::{self, TelemetryError};
use domain::zones::ZonesConfig;
use serde_json::{Map, Value};

use super::body::Report;

/// Longest id of a new drone, in characters.
const ID_MAX_CHARS: usize = 64;

/// A drone reports at least once a second. Announcing a later time lets it miss a few reports before its fleet counts as silent.
const NEXT_REPORT_SEC: f64 = 4.0;

/// Checks the id of a new drone. It appears in URLs, logs and terminals.
pub(super) fn check_id(id: &str) -> Result<(), TelemetryError> {
    let is_allowed = |letter: char| letter.is_alphanumeric() || "-_.:".contains(letter);
    if id.starts_with(char::is_alphanumeric) && id.chars().all(is_allowed) && id.chars().count() <= ID_MAX_CHARS {
        return Ok(());
    }
    let expected = format!("at most {ID_MAX_CHARS} letters, digits and `-_.:`, beginning with a letter or a digit");
    Err(TelemetryError::new("id", Some(&id.into()), expected))
}

/// The `stored` record with the values of `report`, except for a position that is a jump. A new drone has no stored fields, and an
/// invalid record keeps its valid ones.
pub(super) fn merge(
    id: &str,
    stored: &Map<String, Value>,
    report: &Report,
    jumps: &JumpFilter,
    zones: &ZonesConfig,
    now: f64,
) -> Result<(Drone, Option<Jump>), serde_json::Error> {
    let mut valid = Drone::from_fields(id, stored).ok();
    let jump = valid.as_mut().and_then(|before| jumps.screen(before, report.pos, zones, now));
    let before = valid.map_or_else(|| repair(stored, zones), Ok)?;
    let pos = if jump.is_some() { before.pos } else { report.pos };
    let mut charge_points = before.charge_at.into_iter().chain(zones.charge_points());
    let new_kind = report.kind.filter(|kind| *kind != before.kind);
    let mut drone = Drone {
        id: id.to_owned(),
        kind: new_kind.unwrap_or(before.kind),
        speed: new_kind.map_or(before.speed, DroneType::fraction),
        pos,
        battery: report.battery,
        at_charge: charge_points.any(|charge| pos.is_at_charge(charge)),
        seen_at: Some(now),
        next_report_at: Some(now + NEXT_REPORT_SEC),
        self_reporting: true,
        confirms: report.confirms.unwrap_or(before.confirms),
        ..before.with_landed(report.landed)
    };
    drone.note_parking(&before, zones);
    Ok((drone, jump))
}

/// An idle, light drone with the valid fields of `stored`. The caller replaces its id and telemetry.
fn repair(stored: &Map<String, Value>, zones: &ZonesConfig) -> Result<Drone, serde_json::Error> {
    let mut record = serde_json::to_value(Drone::new(1, zones))?;
    for (name, value) in telemetry::valid_fields(stored) {
        record[name] = value;
    }
    serde_json::from_value(record)
}
