//! Finds the initial ring: from the settings, or from the document that the nodes have stored.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use register::reconfiguration::Document;
use service::settings::SettingError;
use tokio::time::{Instant, sleep};

use crate::config::Config;
use crate::ring::seeds::{self, SEEDS_TIMEOUT, SeedResponse};
use crate::ring::{Backend, EmbeddedSettings, NewestRing, Ring, RingError};
use crate::transport::{OwnCluster, RingCallError};

/// The pause between two attempts to query the nodes for a stored ring.
const SEEDS_PAUSE: Duration = Duration::from_millis(100);

/// The reason why the seeds gave no ring document.
#[derive(Debug, thiserror::Error)]
enum NoStoredRing {
    #[error("they have not stored a ring to use instead")]
    Absent,
    #[error("no stored ring was found to use instead; {}", describe(.0))]
    Unreachable(Vec<(Backend, RingCallError)>),
}

fn describe(failures: &[(Backend, RingCallError)]) -> String {
    let each = failures.iter().map(|(backend, error)| format!("{backend}: {error}"));
    each.collect::<Vec<_>>().join("; ")
}

/// Document 1, if `BACKENDS` has enough nodes for `RF`. With fewer, they can only be the seeds of a ring that they have stored.
///
/// # Errors
/// The settings describe no ring, and the nodes have none.
pub(crate) async fn find(config: &Config, own: &OwnCluster) -> anyhow::Result<Arc<NewestRing>> {
    let backends = config.nodes()?;
    let extras = EmbeddedSettings { later_nodes: config.later_nodes()?, are_fixed: config.has_own_nodes };
    let (rf, nodes) = match Ring::new(backends.clone(), config.rf) {
        Err(RingError::BadRf { rf, nodes }) => (rf, nodes),
        ring => return Ok(NewestRing::first(ring?, &extras)),
    };
    match stored(&backends, own).await {
        Ok(document) => Ok(NewestRing::stored(document, &backends, rf, &extras)?),
        Err(why) => {
            let takes = format!("a whole number from 1 to the number of nodes in BACKENDS, which is {nodes} ({why})");
            Err(SettingError::new("RF", rf, takes).into())
        }
    }
}

/// The document that these nodes have stored.
async fn stored(backends: &[Backend], own: &OwnCluster) -> Result<Document, NoStoredRing> {
    let deadline = Instant::now() + SEEDS_TIMEOUT;
    loop {
        // New connections, because the last ones may have led to wrong nodes.
        let endpoints: Vec<_> = backends.iter().map(|backend| own.endpoint(backend)).collect();
        let results = join_all(endpoints.iter().map(|endpoint| endpoint.identify())).await;
        let is_late = Instant::now() >= deadline;
        let (mut responses, mut failures) = (Vec::new(), Vec::new());
        for (backend, result) in backends.iter().zip(results) {
            responses.push(match result {
                Ok(reply) => SeedResponse::Reply(Box::new(reply)),
                Err(error) => {
                    failures.push((backend.clone(), error));
                    if is_late { SeedResponse::Absent } else { SeedResponse::Silent }
                }
            });
        }
        match seeds::elect(backends, None, &responses) {
            Some((report, document)) => {
                own.join(report);
                own.inherit(document);
                return Ok(document.clone());
            }
            None if failures.is_empty() => return Err(NoStoredRing::Absent),
            None if is_late => return Err(NoStoredRing::Unreachable(failures)),
            None => sleep(SEEDS_PAUSE).await,
        }
    }
}
