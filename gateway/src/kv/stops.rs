//! Reads the keys that hold a drone's [stops](domain::control::stops::Stops).

use domain::control::stops::{Lift, Stop, StopKeys};
use domain::keys;
use kv_client::{Kv, KvError, OpResult, Versioned, op};
use serde_json::{Map, Value};

/// A drone's record as it is stored. It may have values that are not valid.
pub(crate) type Fields = Map<String, Value>;

/// Call this after reading the drone's record.
pub(crate) async fn read_stops(kv: &Kv, id: &str) -> Result<StopKeys, KvError> {
    let reads = vec![op::get(keys::stop_key(id)), op::get(keys::FLEET_OUT_OF_SERVICE), op::get(keys::recall_key(id))];
    let mut results = kv.batch(reads, false).await?.into_iter();
    let mut next = || results.next().unwrap_or(OpResult::NotRun).into_got::<Value>();
    Ok(StopKeys {
        own: next()?.map(|found| Stop::of_drone(&found.value, found.version.0)),
        fleet: next()?.map(|found| Stop::of_fleet(&found.value, found.version.0)),
        lift: next()?.map(|found| Lift::of(&found.value, found.version.0)),
    })
}

/// Reads the drone's record, and then its stops.
pub(crate) async fn read_record_and_stops(kv: &Kv, id: &str) -> Result<(Option<Versioned<Fields>>, StopKeys), KvError> {
    let found = kv.get::<Value>(&keys::drone(id)).await?;
    Ok((found.map(with_fields), read_stops(kv, id).await?))
}

/// A record whose value is not an object has no fields.
pub(crate) fn with_fields(Versioned { key, value, version }: Versioned<Value>) -> Versioned<Fields> {
    let value = serde_json::from_value(value).unwrap_or_default();
    Versioned { key, value, version }
}
