//! What a backup holds, and what it needs beside itself.

use std::collections::{BTreeMap, BTreeSet};

use domain::keys;
use kv_api::ExportItem;
use snapshot::Service;

use super::scope::{Scope, is_access_key};
use crate::city::start::CHECKSUM_KEY;

/// The KV's keys for API keys: this, and the id.
const API_KEY_PREFIX: &str = "auth:key:";
/// The ids of API keys that are remembered. A few are enough to tell whether the secret fits.
const API_KEYS_MAX: usize = 100;
/// The half restored prefixes that are remembered, and named in warnings.
const HALF_RESTORED_MAX: usize = 1_000;
/// What an installation writes by itself when it starts on empty disks, and what may come and go with its fleet.
const OWN_KEYS: [&str; 10] = [
    CHECKSUM_KEY,
    domain::keys::ZONES_SETTING,
    keys::ZONES_CONFIG,
    keys::ZONES_FALLBACK,
    keys::DRONES_INDEX,
    keys::FLEET_KIND,
    keys::DISPATCHER_ALIVE,
    keys::BACKUP_RUNNING,
    keys::FLEET_OUT_OF_SERVICE,
    domain::keys::ORDERS_READ,
];
const OWN_PREFIXES: [&str; 6] = [
    keys::DRONE_PREFIX,
    keys::RECALL_PREFIX,
    domain::keys::STOP_PREFIX,
    keys::CHARGER_PREFIX,
    keys::DISPATCHER_PREFIX,
    keys::ZONES_GEOMETRY_PREFIX,
];

/// A summary of a backup.
#[derive(Debug, Default)]
pub(super) struct Contents {
    /// The ids of some API keys.
    pub(super) api_keys: BTreeSet<String>,
    /// The number of rows of each service that has any.
    pub(super) rows: BTreeMap<Service, u64>,
    /// Whether it has keys that only a closed installation writes.
    pub(super) is_closed: bool,
    /// What was being restored when it was saved.
    pub(super) half_restored: Vec<Scope>,
    has_fleet: bool,
    has_orders: bool,
    has_other_keys: bool,
}

impl Contents {
    pub(super) fn add_item(&mut self, item: &ExportItem) {
        self.add_key(&item.key);
        if self.half_restored.len() < HALF_RESTORED_MAX {
            self.half_restored.extend(Scope::marked_by(&item.key, &item.value));
        }
    }

    /// A warning for each unfinished restore that concerns keys of `scope`.
    pub(super) fn warnings(&self, scope: &Scope) -> impl Iterator<Item = String> {
        let halves = self.half_restored.iter().filter(|half| half.covers(scope) || scope.covers(half));
        halves
            .map(|half| format!("warning: {half} was half restored when this backup was taken, so keys may be missing"))
    }

    fn add_key(&mut self, key: &str) {
        if is_access_key(key) {
            self.is_closed = true;
            if self.api_keys.len() < API_KEYS_MAX {
                self.api_keys.extend(key.strip_prefix(API_KEY_PREFIX).map(str::to_owned));
            }
        } else if key.starts_with(keys::ALERT_PREFIX) {
            // Gateways raise alerts on empty disks too, and ended ones expire. Having none is no sign of a loss.
        } else if OWN_KEYS.contains(&key) || OWN_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) {
            self.has_fleet = true;
        } else if key.starts_with(keys::DELIVERY_PREFIX) || key == keys::REMOVED_DELIVERIES {
            self.has_orders = true;
        } else {
            self.has_other_keys = true;
        }
    }

    pub(super) fn add_rows(&mut self, service: Service, rows: usize) {
        *self.rows.entry(service).or_default() += rows as u64;
    }

    /// The kinds of data that `older` has and this backup lacks altogether, as it would after a loss.
    pub(super) fn lacks(&self, older: &Self) -> Vec<&'static str> {
        let kinds = self.kinds().into_iter().zip(older.kinds());
        let lost = kinds.filter(|((_, has), (_, had))| *had && !has);
        lost.map(|((name, _), _)| name).collect()
    }

    fn kinds(&self) -> [(&'static str, bool); 6] {
        [
            ("orders", self.has_orders),
            ("zones or drones", self.has_fleet),
            ("other keys", self.has_other_keys),
            ("API keys", !self.api_keys.is_empty()),
            ("webhooks", self.rows.contains_key(&Service::Distributor)),
            ("workflows", self.rows.contains_key(&Service::Workflow)),
        ]
    }

    /// What a restored installation needs and the backup does not hold, for the operator.
    pub(super) fn not_included(&self) -> String {
        let needs = [
            (!self.rows.contains_key(&Service::Distributor), "webhooks and reports, if you have any"),
            (!self.rows.contains_key(&Service::Workflow), "workflows, if you have any"),
            (
                self.is_closed,
                "the installation's secret (SECRET, or `secret` in the data folder): API keys and the audit log need it",
            ),
            (
                self.rows.contains_key(&Service::Distributor),
                "the distributor's key (SECRETS_KEY_FILE, or `distributor.key` in the data folder): webhooks and reports need it",
            ),
            (
                self.rows.contains_key(&Service::Workflow),
                "the tokens that workflows send to services (the variables named by `token_env`)",
            ),
            (
                self.rows.contains_key(&Service::Workflow),
                "the workflow service's key (SECRETS_KEY_FILE), if ENCRYPT_PAYLOADS has ever been on",
            ),
            (true, "settings and certificates"),
            (true, "the history's archive table in PostgreSQL, if you have one: save it with pg_dump"),
        ];
        let lines = needs.iter().filter(|(applies, _)| *applies);
        lines.fold("not in the backup:".to_owned(), |text, (_, line)| format!("{text}\n  - {line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(keys: &[&str]) -> Contents {
        let mut contents = Contents::default();
        keys.iter().for_each(|key| contents.add_key(key));
        contents
    }

    #[test]
    fn a_service_without_rows_is_named() {
        let mut contents = of(&["note"]);
        contents.add_rows(Service::Workflow, 3);
        let text = contents.not_included();
        assert!(text.contains("- webhooks") && !text.contains("- workflows"), "{text}");
    }

    #[test]
    fn what_a_start_on_empty_disks_writes_replaces_nothing() {
        let mut good = of(&["auth:key:1", "delivery:1", "drone:drone-1", "note"]);
        good.add_rows(Service::Workflow, 3);
        let fresh = of(&["audit:1", "auth:revision", "drone:drone-1", "zones_config", "zones_fallback", "zones_files"]);
        assert_eq!(fresh.lacks(&good), ["orders", "other keys", "API keys", "workflows"]);
        assert_eq!(of(&[]).lacks(&fresh), ["zones or drones"]);
        assert!(good.lacks(&fresh).is_empty() && good.lacks(&good).is_empty());
        let alerted = of(&["alert:open:fleet_silent:0", "drone:drone-1"]);
        assert_eq!(alerted.lacks(&good), fresh.lacks(&good));
        assert!(fresh.lacks(&alerted).is_empty());
        let archived = of(&[keys::REMOVED_DELIVERIES]);
        assert!(archived.lacks(&of(&["delivery:1"])).is_empty());
    }
}
