//! Health checks: one recurring job for each destination that has a check.

use std::time::Duration;

use clock::Timestamp;
use distributor_api::DestinationId;
use error::Result;
use http::{HeaderMap, Method};
use jobs::queue::{resume, settle};
use jobs::{Job, Outcome, SettleError, Settled};
use outbound::{Request, SHORT_REPLY_BYTES};

use crate::channels::Channels;
use crate::model::secrets::masked_url::is_same_server;
use crate::operations::{Context, Storage};
use crate::store::destinations;

/// Pause after an error of the database.
const DATABASE_PAUSE: Duration = Duration::from_secs(5);

/// The result of a check, and the time of the next one.
#[derive(Debug)]
pub(crate) struct Checked {
    destination: DestinationId,
    is_healthy: bool,
    next_at: Timestamp,
}

/// Runs a destination's check once. If nothing was sent, the error is the job's outcome.
pub(crate) async fn check(storage: &Storage, channels: &Channels, id: &DestinationId) -> Result<Checked, Outcome> {
    let (now, destination) = (storage.clock.timestamp(), id.clone());
    let found = storage.read(move |cx| {
        let found = destinations::find(cx.tx, &destination)?;
        let check = found.and_then(|found| Some((found.health_check?, found.configuration, found.creator)));
        check
            .map(|(check, configuration, creator)| {
                Ok((cx.vault.open(&check)?, cx.vault.open(&configuration)?, creator))
            })
            .transpose()
    });
    let found = found.await.map_err(|error| {
        tracing::warn!(destination = id.as_str(), %error, "health check postponed: cannot read its destination");
        Outcome::Later((now + DATABASE_PAUSE).as_millis())
    })?;
    let (check, configuration, creator) = found.ok_or(Outcome::Done)?;
    // The certificate is a credential, so only the destination's own servers see it.
    let is_own_server = configuration.distinct_endpoints().iter().any(|(_, url)| is_same_server(url, &check.endpoint));
    let certified = channels.certified_http(&configuration, creator).ok().flatten().filter(|_| is_own_server);
    let request = Request {
        method: Method::GET,
        url: &check.endpoint,
        headers: HeaderMap::new(),
        body: bytes::Bytes::new(),
        timeout: Duration::from_secs(check.timeout_seconds.into()),
        reply_max_bytes: SHORT_REPLY_BYTES,
    };
    let reply = certified.as_ref().unwrap_or(channels.http_for(creator)).send_for_status(request).await;
    Ok(Checked {
        destination: id.clone(),
        is_healthy: reply.is_ok_and(|reply| reply.status.is_success()),
        next_at: now + Duration::from_secs(check.interval_seconds.into()),
    })
}

pub(crate) fn record(cx: &mut Context<'_>, job: &Job, checked: &Checked) -> Result<Settled, SettleError> {
    // The destination is locked before the job, as in an update through the API. The other order would deadlock.
    let was_healthy = destinations::replace_health(cx.tx, &checked.destination, checked.is_healthy, cx.now)?;
    let settled = settle(cx.tx, job, &Outcome::Later(checked.next_at.as_millis()), cx.now)?;
    if was_healthy == Some(false) && checked.is_healthy {
        // The destination has recovered, so end the pause of its deliveries.
        resume(cx.tx, &checked.destination, cx.now)?;
    }
    Ok(settled)
}

/// After a check that crashes the process or cannot be recorded, the health is unknown until the destination is updated.
pub(crate) fn abandon(cx: &mut Context<'_>, id: &DestinationId, reason: &str) -> Result<()> {
    tracing::error!(destination = id.as_str(), reason, "health checks are suspended until the destination is updated");
    Ok(destinations::clear_health(cx.tx, id)?)
}
