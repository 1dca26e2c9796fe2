//! What can still be read from a drone's invalid record, and how it is marked as lost without touching its telemetry.

use domain::drone::DroneStatus;
use kv_client::{Version, Versioned};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::silence::limit_sec;

/// The fields that a drone loses with its status, as in [`domain::drone::Drone::lose`].
const CLEARED: [&str; 5] = ["charge_at", "top_up", "charge_since", "charge_queue", "confirmed"];

/// A drone whose record is invalid.
#[derive(Debug, Default)]
pub(crate) struct InvalidDrone {
    /// The record as it is stored; `None` if that is not known, or no JSON.
    pub(crate) stored: Option<Versioned<Value>>,
}

impl InvalidDrone {
    fn field(&self, name: &str) -> Option<&Value> {
        self.stored.as_ref()?.value.get(name)
    }

    /// The record's fields, as far as they are known.
    pub(crate) fn fields(&self) -> Option<&Map<String, Value>> {
        self.stored.as_ref()?.value.as_object()
    }

    pub(crate) fn status(&self) -> Option<DroneStatus> {
        DroneStatus::deserialize(self.field("status")?).ok()
    }

    /// As [`limit_sec`], as far as the record says.
    pub(crate) fn silence_limit_sec(&self, lost_sec: f64) -> Option<f64> {
        limit_sec(self.status()?, self.field("seen_at").is_some(), lost_sec)
    }

    /// The record with the status `lost`, and the version that it replaces. `None` if it has that status already, or none.
    pub(crate) fn lost(&self) -> Option<(Value, &Version)> {
        self.status().filter(|status| *status != DroneStatus::Lost)?;
        let stored = self.stored.as_ref()?;
        let mut fields = stored.value.as_object()?.clone();
        fields.retain(|name, _| !CLEARED.contains(&name.as_str()));
        fields.insert("status".to_owned(), DroneStatus::Lost.name().into());
        fields.insert("current_delivery".to_owned(), Value::Null);
        Some((fields.into(), &stored.version))
    }
}
