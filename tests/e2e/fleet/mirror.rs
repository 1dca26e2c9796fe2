//! The orders and drones in the KV, rebuilt from its changes. Checks whether each change was allowed.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::delivery::{Delivery, DeliveryStatus, HISTORY_MAX, HistoryEntry, Leg};
use domain::drone::Drone;
use domain::keys;
use kv_client::Version;
use serde_json::Value;

/// The last known state of a record.
#[derive(Debug)]
pub(super) struct SeenRecord<T> {
    pub(super) record: T,
    version: Version,
}

/// The last known state of all records.
#[derive(Debug, Default)]
pub(super) struct Mirror {
    pub(super) orders: BTreeMap<String, SeenRecord<Delivery>>,
    pub(super) drones: BTreeMap<String, SeenRecord<Drone>>,
    /// The list of open orders: the last version of each entry, and whether the entry exists.
    open: BTreeMap<String, (Version, bool)>,
    /// The events of each order, in words.
    timelines: BTreeMap<String, Vec<String>>,
    /// The lowest battery level so far, in percent.
    pub(super) least_battery_pct: Option<f64>,
}

impl Mirror {
    /// Applies a change that arrived `at` after the start. A change that is already known or outdated has no effect.
    ///
    /// # Errors
    /// The reason why the change is not allowed.
    pub(super) fn apply(
        &mut self,
        at: Duration,
        key: &str,
        version: &Version,
        value: Option<&Value>,
    ) -> Result<(), String> {
        if let Some(id) = keys::delivery_id(key) {
            match value {
                Some(value) => self.apply_order(at, read(key, value)?, version),
                // The KV may settle a key that never existed, and report that.
                None if !self.orders.contains_key(id) => Ok(()),
                None => Err(format!("{key} was deleted\n{}", self.timeline(id))),
            }
        } else if let Some(id) = keys::open_id(key) {
            let is_newer = self.open.get(id).is_none_or(|(seen, _)| version.0 > seen.0);
            if is_newer {
                self.open.insert(id.to_owned(), (version.clone(), value.is_some()));
            }
            Ok(())
        } else if let Some(id) = keys::drone_id(key) {
            match value {
                Some(value) => self.apply_drone(at, read(key, value)?, version),
                None if !self.drones.contains_key(id) => Ok(()),
                None => Err(format!("{key} was deleted")),
            }
        } else {
            Ok(())
        }
    }

    fn apply_order(&mut self, at: Duration, new: Delivery, version: &Version) -> Result<(), String> {
        let id = new.id.clone();
        let known = self.orders.get(&id);
        if known.is_some_and(|known| version.0 <= known.version.0) {
            return Ok(());
        }
        let result = validate_change(known.map(|known| &known.record), &new);
        let leg = new.leg.map_or(String::new(), |leg| format!(" {leg:?}"));
        let drone = new.drone_id.as_deref().unwrap_or("no drone");
        self.add_event(&id, at, &format!("is {}{leg}, {drone} ({})", new.status.name(), version.0));
        let record = new;
        let version = version.clone();
        self.orders.insert(id.clone(), SeenRecord { record, version });
        result.map_err(|violation| format!("order {id} {violation}\n{}", self.timeline(&id)))
    }

    fn apply_drone(&mut self, at: Duration, new: Drone, version: &Version) -> Result<(), String> {
        let known = self.drones.get(&new.id);
        if known.is_some_and(|known| version.0 <= known.version.0) {
            return Ok(());
        }
        let before = known.and_then(|known| known.record.current_delivery.clone());
        if before != new.current_delivery {
            let drone = &new.id;
            if let Some(order) = before {
                self.add_event(&order, at, &format!("{drone} releases it ({})", version.0));
            }
            if let Some(order) = &new.current_delivery {
                self.add_event(order, at, &format!("{drone} takes it ({})", version.0));
            }
        }
        self.least_battery_pct = Some(self.least_battery_pct.map_or(new.battery, |least| least.min(new.battery)));
        let result = if new.is_consistent() {
            Ok(())
        } else {
            Err(format!("{} is {} and holds {:?}", new.id, new.status.name(), new.current_delivery))
        };
        let version = version.clone();
        self.drones.insert(new.id.clone(), SeenRecord { record: new, version });
        result
    }

    /// Records that an order's entry in the list of open orders was looked up and does not exist.
    pub(super) fn mark_unlisted(&mut self, id: &str) {
        if let Some((_, exists)) = self.open.get_mut(id) {
            *exists = false;
        }
    }

    /// Whether the order is in the list of open orders.
    pub(super) fn lists(&self, id: &str) -> bool {
        self.open.get(id).is_some_and(|(_, exists)| *exists)
    }

    /// The list of open orders.
    pub(super) fn listed(&self) -> impl Iterator<Item = &str> {
        self.open.iter().filter(|(_, (_, exists))| *exists).map(|(id, _)| id.as_str())
    }

    /// The order's status, if the order is known.
    pub(super) fn status(&self, id: &str) -> Option<DeliveryStatus> {
        self.orders.get(id).map(|known| known.record.status)
    }

    /// All events of an order.
    pub(super) fn timeline(&self, id: &str) -> String {
        let mut lines = self.timelines.get(id).cloned().unwrap_or_default();
        if let Some(known) = self.orders.get(id) {
            lines.push(format!("its record: {}", serde_json::json!(known.record)));
        }
        lines.join("\n")
    }

    fn add_event(&mut self, id: &str, at: Duration, what: &str) {
        let line = format!("{:8.3} s  {what}", at.as_secs_f64());
        self.timelines.entry(id.to_owned()).or_default().push(line);
    }
}

fn read<T: serde::de::DeserializeOwned>(key: &str, value: &Value) -> Result<T, String> {
    serde_json::from_value(value.clone()).map_err(|error| format!("{key} cannot be read ({error}): {value}"))
}

/// Whether `new` may follow `old` as the record of an order.
fn validate_change(old: Option<&Delivery>, new: &Delivery) -> Result<(), String> {
    let steps = &new.history;
    let last = steps.last().ok_or("has no history")?;
    if (last.status, last.leg, &last.drone_id) != (new.status, new.leg, &new.drone_id) {
        return Err("does not match the last entry of its history".to_owned());
    }
    if steps[0].status != DeliveryStatus::Pending {
        return Err("did not begin as pending".to_owned());
    }
    // A long history leaves out some steps.
    let is_complete = steps.len() < HISTORY_MAX;
    if let Some(pair) = steps.windows(2).find(|pair| is_complete && !is_transition(&pair[0], &pair[1])) {
        return Err(format!("went from {:?} to {:?}", pair[0], pair[1]));
    }
    let Some(old) = old else { return Ok(()) };
    if !old.status.is_open() {
        return Err(format!("changed after it was {}", old.status.name()));
    }
    if is_complete && !steps.starts_with(&old.history) {
        return Err(format!("has a rewritten history; the earlier one was: {:?}", old.history));
    }
    Ok(())
}

/// Whether an order can go from the first entry to the second in one step.
fn is_transition(from: &HistoryEntry, to: &HistoryEntry) -> bool {
    use DeliveryStatus::{Assigned, Cancelled, Delivered, Failed, InFlight, Pending};
    let keeps_drone = from.drone_id == to.drone_id;
    let is_loaded = from.leg == Some(Leg::ToDestination);
    match (from.status, to.status) {
        (Pending, Assigned) => from.drone_id.is_none() && to.drone_id.is_some(),
        (Assigned, InFlight) => keeps_drone && !is_loaded,
        (InFlight, InFlight) => keeps_drone && !is_loaded && to.leg == Some(Leg::ToDestination),
        (InFlight, Delivered) => keeps_drone && is_loaded,
        (Pending | Assigned | InFlight, Cancelled) => !is_loaded,
        (Assigned | InFlight, Pending) => !is_loaded && to.drone_id.is_none(),
        (Pending | Assigned | InFlight, Failed) => true,
        _ => false,
    }
}
