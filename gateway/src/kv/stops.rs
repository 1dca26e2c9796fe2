//! Reads the keys that hold a drone's [stops](domain::control::stops::Stops).

use domain::control::stops::{Stop, Stops};
use domain::keys;
use kv_client::{Kv, KvError, OpResult, Version, Versioned, op};
use serde_json::{Map, Value};

/// A drone's record as it is stored. It may have values that are not valid.
pub(crate) type Fields = Map<String, Value>;

/// A drone's own stop and the fleet's, as they were read.
pub(crate) struct StopKeys {
    pub(crate) own: Option<Stop>,
    pub(crate) fleet: Option<Stop>,
}

impl StopKeys {
    /// Call this after reading the drone's record.
    pub(crate) async fn read(kv: &Kv, id: &str) -> Result<Self, KvError> {
        let reads = vec![op::get(keys::stop_key(id)), op::get(keys::FLEET_OUT_OF_SERVICE)];
        let mut results = kv.batch(reads, false).await?.into_iter();
        let mut next = || results.next().unwrap_or(OpResult::NotRun).into_got::<Value>();
        Ok(Self {
            own: next()?.map(|found| Stop::of_drone(&found.value, found.version.0)),
            fleet: next()?.map(|found| Stop::of_fleet(found.value, found.version.0)),
        })
    }

    /// Reads the drone's record, and then its stops.
    pub(crate) async fn read_with_record(kv: &Kv, id: &str) -> Result<(Option<Versioned<Fields>>, Self), KvError> {
        let found = kv.get::<Value>(&keys::drone(id)).await?;
        Ok((found.map(with_fields), Self::read(kv, id).await?))
    }

    pub(crate) const fn stops(&self) -> Stops<'_> {
        Stops::new(self.own.as_ref(), self.fleet.as_ref())
    }

    /// Deletes the drone's own key, unless a later stop has written it again.
    pub(crate) async fn delete_own(&self, kv: &Kv, id: &str) -> Result<(), KvError> {
        let Some(own) = &self.own else { return Ok(()) };
        let version = Version(own.version.clone());
        kv.delete_version(&keys::stop_key(id), &version).await.map(drop)
    }
}

/// A record whose value is not an object has no fields.
pub(crate) fn with_fields(Versioned { key, value, version }: Versioned<Value>) -> Versioned<Fields> {
    let value = serde_json::from_value(value).unwrap_or_default();
    Versioned { key, value, version }
}
