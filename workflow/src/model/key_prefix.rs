//! The prefix of a workflow's idempotency keys.
//!
//! After a restore, the service starts again what it had started since the backup. Ids sort by time, so those workflows get new
//! ones. Their keys must not change, so they are derived from the cause of the start. A backup can be restored by a later release,
//! so the derivations never change.

use std::collections::{BTreeMap, HashMap};

use api_common::TenantId;
use api_common::checks::hash_of;
use expr::Json;
use serde::{Deserialize, Serialize};
use uuid::Builder;
use workflow_api::{StepId, WorkflowId};

/// A UUID: of version 8 if it is derived, and otherwise the id of the workflow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct KeyPrefix(String);

impl KeyPrefix {
    /// For a tick or an event. With `installation`, two installations that call one service on the same schedule get different keys.
    pub(crate) fn of_start(installation: &str, owner: &TenantId, cause: &str) -> Self {
        Self::derive(&(installation, owner, cause))
    }

    /// For the child workflow, or the list of items, of one run of a step.
    pub(crate) fn of_step(&self, step: &StepId, run: u32) -> Self {
        Self::derive(&(self, step, run))
    }

    /// For each item of a list. A list that is fetched again may have other items or another order, so an item is known by its
    /// `id` or else by its value. Those that share it are numbered in the order of their JSON texts.
    pub(crate) fn of_items(&self, list: &[Json]) -> Vec<Self> {
        let mut groups: HashMap<String, Vec<usize>> = HashMap::new();
        for (index, item) in list.iter().enumerate() {
            let identity = item.get("id").filter(|id| !id.is_null()).unwrap_or(item);
            groups.entry(identity.to_string()).or_default().push(index);
        }
        let mut prefixes = BTreeMap::new();
        for (identity, mut indexes) in groups {
            indexes.sort_by_cached_key(|index| list[*index].to_string());
            for (number, index) in (1_usize..).zip(indexes) {
                prefixes.insert(index, Self::derive(&(self, &identity, number)));
            }
        }
        prefixes.into_values().collect()
    }

    fn derive(cause: &impl Serialize) -> Self {
        let bits = u128::from_str_radix(&hash_of(cause)[..32], 16).expect("a hash has hexadecimal digits");
        Self(Builder::from_custom_bytes(bits.to_be_bytes()).into_uuid().to_string())
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&WorkflowId> for KeyPrefix {
    fn from(id: &WorkflowId) -> Self {
        Self(id.to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn the_derivations_never_change() {
        let step = KeyPrefix::of_start("here", &"acme".into(), "tick").of_step(&"pay".into(), 1);
        assert_eq!(step.of_items(&[7.into()])[0].as_str(), "08d48ad6-da3f-8dd3-ac82-d098d9a376d3");
    }

    #[test]
    fn items_that_share_an_id_keep_their_prefixes_in_any_order() {
        let item = |n: &u32| Json::from(json!({ "id": 7, "n": n }));
        let of = |list: &[u32]| KeyPrefix("step".to_owned()).of_items(&list.iter().map(item).collect::<Vec<_>>());
        let (before, after) = (of(&[3, 4]), of(&[4, 3]));
        assert_ne!(before[0], before[1]);
        assert_eq!((&before[0], &before[1]), (&after[1], &after[0]));
    }

    #[test]
    fn an_item_keeps_its_prefix_in_a_list_that_has_changed() {
        let of = |list: [Value; 4]| KeyPrefix("step".to_owned()).of_items(&list.map(Json::from));
        let before = of([json!("a"), json!("a"), json!({ "id": 1, "seen": 5 }), json!("b")]);
        let after = of([json!("new"), json!({ "id": 1, "seen": 6 }), json!("a"), json!("a")]);
        let earlier = after.iter().map(|prefix| before.iter().position(|known| known == prefix));
        assert_eq!(earlier.collect::<Vec<_>>(), [None, Some(2), Some(0), Some(1)]);
    }
}
