//! Reads and changes drones' records, which their simulator or autopilot writes at the same time.

use domain::control::Marked as _;
use domain::control::stops::{StopKeys, Stops};
use domain::drone::Drone;
use kv_client::{KvError, Swap, Versioned};
use serde_json::{Value, json};
use service::http::ApiError;

use super::Control;
use crate::drones::{ZonedDrone, no_drone};
use crate::kv::error::api_error;
use crate::kv::read::read_within;
use crate::kv::retry::Budget;
use crate::kv::stops::{Fields, read_record_and_stops, with_fields};

/// How often a write follows a lost race at once, before the record is read again after a pause.
const RACES_MAX: usize = 5;

/// Makes the next record from the present one. It runs again if another writer was faster.
pub(super) type Change<'a> = dyn Fn(&Drone, Stops<'_>) -> Result<Drone, ApiError> + Sync + 'a;

/// The same in place, for a record that may be invalid.
pub(super) type Edit<'a> = dyn Fn(&mut Fields, Stops<'_>) -> Result<(), ApiError> + Sync + 'a;

/// A drone's record, `None` if it has none, and the keys that were read after it.
pub(super) type Found = (Option<Versioned<Fields>>, StopKeys);

/// Repeats a write that is safe to repeat, until it succeeds or the request's time is up.
pub(super) async fn retried<T, Fut>(attempt: impl FnMut() -> Fut) -> Result<T, ApiError>
where
    Fut: Future<Output = Result<T, KvError>>,
{
    Budget::urgent().run(attempt).await.map_err(|failure| {
        let error = api_error(&failure.error);
        if failure.outcome_unknown { error.with_unknown_outcome() } else { error }
    })
}

/// Repeats a read until it succeeds or the request's time is up.
pub(super) async fn read<T, Fut>(attempt: impl FnMut() -> Fut) -> Result<T, ApiError>
where
    Fut: Future<Output = Result<T, KvError>>,
{
    read_within(Budget::urgent(), attempt).await
}

/// The drone's record and its stops.
///
/// # Errors
/// 503.
pub(super) async fn get(control: &Control, id: &str) -> Result<Found, ApiError> {
    read(|| read_record_and_stops(&control.kv, id)).await
}

/// Changes a valid record, after marking it with the stops that are in force.
///
/// # Errors
/// 404, 409 if the record is not valid, those of `change`, 503.
pub(super) async fn update(control: &Control, id: &str, change: &Change<'_>) -> Result<ZonedDrone, ApiError> {
    let edit_valid = |stored: &mut Fields, stops: Stops<'_>| {
        stops.apply(stored);
        *stored = fields_of(&change(&parse(id, stored)?, stops)?)?;
        Ok(())
    };
    let (stored, _) = edit(control, id, &edit_valid).await?;
    Ok(control.drones.with_zone(stored.ok_or_else(no_drone)?))
}

/// Changes a record, whether or not it is valid. It is written even if it stays the same: the new version fails the write of an earlier
/// request that still waits in a paused gateway or kvfront.
///
/// # Errors
/// Those of `edit`, 503.
pub(super) async fn edit(control: &Control, id: &str, edit: &Edit<'_>) -> Result<Found, ApiError> {
    retried(|| attempt(control, id, edit)).await?
}

/// The inner error is final; after the outer one a retry may succeed.
async fn attempt(control: &Control, id: &str, edit: &Edit<'_>) -> Result<Result<Found, ApiError>, KvError> {
    let (mut found, keys) = read_record_and_stops(&control.kv, id).await?;
    // The keys fit a later record only while it has the same marks.
    let mut first = None;
    for _ in 0..RACES_MAX {
        let Some(Versioned { key, mut value, version }) = found else {
            return Ok(Ok((None, keys)));
        };
        if *first.get_or_insert_with(|| value.marks()) != value.marks() {
            break;
        }
        if let Err(rejected) = edit(&mut value, keys.stops()) {
            return Ok(Err(rejected));
        }
        match control.kv.cas_version(&key, Some(&version), &value, None).await? {
            Swap::Done(version) => return Ok(Ok((Some(Versioned { key, value, version }), keys))),
            // A report has to read before it writes. Writing from the returned record takes half that time.
            refused => found = refused.found(&key)?.map(with_fields),
        }
    }
    Err(KvError::Unavailable { detail: format!("drone {id} keeps changing") })
}

pub(super) fn fields_of(drone: &Drone) -> Result<Fields, ApiError> {
    match json!(drone) {
        Value::Object(fields) => Ok(fields),
        _ => Err(ApiError::internal("a drone's record is not a JSON object")),
    }
}

/// # Errors
/// 409 if the record is not valid.
pub(super) fn parse(id: &str, stored: &Fields) -> Result<Drone, ApiError> {
    Drone::from_fields(id, stored)
        .map_err(|error| ApiError::conflict(format!("drone {id}: its record is not valid ({error})")))
}
