//! Pages for backups: the values of a scan, with the expiry and the fence that the nodes store beside them.

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use kv_api::{ExportItem, ExportPage, Item, MAX_SCAN_LIMIT, ScanAnswer, stored_value};
use register::message::Held;
use register::{Key, State};

use crate::coordinator::CoordinatorHandle;
use crate::model::command::KeyCommand;
use crate::model::response::{Found, OpError};
use crate::scan::{self, ScanCache, ScanRange};

/// The most keys whose replicas are read concurrently.
const PARALLEL_KEYS: usize = 256;
/// How often a key is read again because it changed between reading its value and reading its expiry.
const REREADS_MAX: usize = 3;
/// The most attempts to read a key's replicas, each under a newer ring document.
const DOCUMENTS_MAX: usize = 8;

pub(crate) async fn page(
    coordinators: &CoordinatorHandle,
    cache: &ScanCache,
    range: ScanRange,
) -> Result<ExportPage, OpError> {
    let page = scan::scan(coordinators, cache, range, MAX_SCAN_LIMIT).await?;
    let ScanAnswer { items, next } =
        serde_json::from_slice(&page).map_err(|error| OpError::Internal(error.to_string()))?;
    drop(page);
    let items: Vec<_> =
        stream::iter(items).map(|item| completed(coordinators, item)).buffered(PARALLEL_KEYS).try_collect().await?;
    Ok(ExportPage { items: items.into_iter().flatten().collect(), next })
}

/// The item with its expiry and fence; `None` if it was deleted meanwhile.
async fn completed(coordinators: &CoordinatorHandle, mut item: Item) -> Result<Option<ExportItem>, OpError> {
    let key = Key::data(&item.key);
    for rereads in 0..=REREADS_MAX {
        let copies = copies(coordinators, &key).await;
        let states = copies.iter().filter_map(|(_, held)| held.state.as_ref());
        let is_its = |state: &&State| Some(state.version.into()) == item.version;
        // If the key still changes after the last reread, use the expiry of the newest value.
        let newest = states.clone().max_by_key(|state| state.version).filter(|_| rereads == REREADS_MAX);
        if let Some(state) = states.clone().find(is_its).or(newest) {
            let fence = states.map(|state| state.fence).max().filter(|fence| *fence > 0);
            return Ok(Some(ExportItem {
                key: item.key,
                value: item.value,
                expires_at_ms: state.expires_at_ms,
                fence,
            }));
        }
        match coordinators.current().try_run(KeyCommand::get(key.clone())).await?.for_get() {
            Ok(Found { value, version }) => (item.value, item.version) = (stored_value(&value)?, Some(version.into())),
            Err(OpError::NotFound) => return Ok(None),
            Err(error) => return Err(error),
        }
    }
    Err(OpError::Refused(format!("no node of {:?} has answered in time", item.key)))
}

/// The records of the key's voters, by node. Empty unless they are a quorum, because fewer may lack its highest fence.
async fn copies(coordinators: &CoordinatorHandle, key: &Key) -> Vec<(usize, Held)> {
    for _ in 0..DOCUMENTS_MAX {
        let coordinator = coordinators.current();
        let preference = coordinator.ring.preference(key);
        let copies = coordinator.copies(key).await;
        if preference.is_quorum(|node| copies.iter().any(|(of, _)| *of == node)) {
            return copies;
        }
        if !coordinator.is_outdated() {
            break;
        }
    }
    Vec::new()
}
