//! A client that deletes by prefix. Each prefix matches one key, so the request belongs to that key's history.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::mpsc::UnboundedSender;

use super::cluster::FRONTS;
use super::load::CLIENTS;
use super::operation::Operation;
use super::record::{Kind, Record};
use super::shared::Shared;
use super::wire;

/// Its client number. It is not one of the clients whose waits are measured, because a scan may wait longer for a silent node.
const SWEEPER: u32 = CLIENTS + 1;
/// The pause between two looks at a key. A scan costs every node much more than a single operation.
const PAUSE: Duration = Duration::from_millis(50);

/// Runs until the test ends.
pub(crate) async fn sweep(shared: Arc<Shared>, retire: UnboundedSender<Arc<Record>>, mut rng: StdRng) {
    let http = wire::client();
    while !shared.is_stopped() {
        tokio::time::sleep(PAUSE).await;
        let record = shared.some_key(&mut rng, &retire);
        if record.kind == Kind::Plain {
            let (method, path, _) = Operation::DeletePrefix.as_call(&record.name);
            let (url, called) = (shared.url(rng.random_range(0..FRONTS), &path), shared.clock.now_us());
            let result = wire::call(&http, method, url, None).await;
            shared.note(&record, SWEEPER, called, &Operation::DeletePrefix, &result);
        }
    }
}
