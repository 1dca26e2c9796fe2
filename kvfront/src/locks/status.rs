//! `GET /lock/{name}` and `GET /locks`.

use kv_api::{LockPage, LockStatus, ScanAnswer};
use register::Key;
use register::command::Command;

use crate::engine::Engine;
use crate::model::command::KeyCommand;
use crate::model::response::OpError;
use crate::scan::{PARALLEL_READS, ScanRange};

/// A linearizable read of a lock's holder.
pub(super) fn inspection(key: Key) -> KeyCommand {
    KeyCommand { command: Command::Inspect, ..KeyCommand::get(key) }
}

/// The lock's current holder.
pub(crate) async fn show(engine: &Engine, name: String) -> Result<LockStatus, OpError> {
    let response = engine.run(inspection(Key::lock(&name))).await?;
    Ok(LockStatus::of_inspection(name, response.into_inner())?)
}

/// One page of the locks that are held. The scan only finds their names: it has no fences, and its values contain the tokens.
pub(crate) async fn page(engine: &Engine, range: ScanRange, limit: usize) -> Result<LockPage, OpError> {
    let ScanAnswer { items: found, next } = serde_json::from_slice(&engine.scan(range, limit).await?)
        .map_err(|_| OpError::Internal("a stored lock is not JSON".to_owned()))?;
    let inspections = found.iter().map(|item| inspection(Key::lock(&item.key))).collect();
    let responses = engine.run_all(inspections, PARALLEL_READS).await;
    let mut items = Vec::with_capacity(found.len());
    for (item, response) in found.into_iter().zip(responses) {
        let status = LockStatus::of_inspection(item.key, response?.into_inner())?;
        // It may have been released since the scan.
        if status.held {
            items.push(status);
        }
    }
    Ok(LockPage { items, next })
}
