//! Finds made-up orders whose records lack the mark, as those of release 0.1.3 do. Their idempotency keys tell, for a day.

use std::collections::HashSet;

use domain::fleet_kind::MADE_UP_KEY_PREFIX;
use domain::keys::{self, OPEN_PREFIX};
use kv_client::{KvError, key_of};

use crate::store::Store;

/// Entries that are read at a time.
const PAGE: usize = 1_000;

/// Most pages that are read, because flights wait meanwhile. A day of the demo fills about 20.
const PAGES_MAX: usize = 100;

/// The ids of the made-up orders that may be open.
pub(super) async fn made_up_orders(store: &dyn Store) -> Result<HashSet<String>, KvError> {
    let mut ids = HashSet::new();
    let open = store.scan(OPEN_PREFIX, None, 1).await?;
    let Some(oldest_open) = open.items.first().map(key_of).and_then(keys::open_id) else {
        return Ok(ids);
    };
    let (prefix, mut after) = (keys::idem(MADE_UP_KEY_PREFIX), None);
    for _ in 0..PAGES_MAX {
        let page = store.scan(&prefix, after.as_deref(), PAGE).await?;
        let found = page.items.iter().flatten().filter_map(|entry| entry.value["id"].as_str());
        ids.extend(found.filter(|id| *id >= oldest_open).map(str::to_owned));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    Ok(ids)
}
