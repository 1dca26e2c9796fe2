//! Shows the gateways that a dispatcher is at work, by a key that expires, and which one it is.
//!
//! A subscription at the broker would not show it: a paused dispatcher stays subscribed, and one without a broker still dispatches.

use std::net::SocketAddr;
use std::time::Duration;

use domain::keys::{DISPATCHER_ALIVE, DISPATCHER_PREFIX};
use domain::presence::{DispatcherPresence, PRESENCE_KEPT_SEC};
use kv_client::{Kv, KvError, OpResult, op};
use service::{Heartbeat, Shutdown};
use tokio::time::timeout;

use crate::clock::{Clock, SystemClock};

/// Time between two renewals of the key.
const RENEW_EVERY: Duration = Duration::from_secs(1);
/// The key outlives one lost renewal, and the page still learns of an outage within five seconds.
const TTL: Duration = Duration::from_secs(3);
/// Longest delay of a shutdown for the last write.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_millis(300);

/// Until `shutdown`, renews the key that all dispatchers share, and the record of the one that listens on `address`.
pub(crate) async fn announce(kv: Kv, address: SocketAddr, beat: Heartbeat, shutdown: Shutdown) {
    let mut record = DispatcherPresence {
        host: hostname::get().unwrap_or_default().to_string_lossy().into_owned(),
        address: address.to_string(),
        started_at: SystemClock.now_unix_sec(),
        seen_at: SystemClock.now_unix_sec(),
        stopped: false,
    };
    // Dispatching works without the keys, so this check is healthy from the start.
    beat.ok();
    loop {
        tokio::select! {
            () = shutdown.stopped() => break,
            renewed = timeout(TTL, store(&kv, &mut record)) => match renewed {
                Ok(Ok(())) => beat.ok(),
                Ok(Err(error)) => beat.failed(error),
                Err(late) => beat.failed(late),
            },
        }
        if !shutdown.sleep(RENEW_EVERY).await {
            break;
        }
    }
    record.stopped = true;
    // If this fails, the dispatcher is listed as silent instead.
    let _ = timeout(LAST_WRITE_TIMEOUT, store(&kv, &mut record)).await;
}

/// Writes the record, and the shared key unless this dispatcher has stopped. In one request, they share their commits.
async fn store(kv: &Kv, record: &mut DispatcherPresence) -> Result<(), KvError> {
    record.seen_at = SystemClock.now_unix_sec();
    // A restart at the same place replaces the record.
    let key = format!("{DISPATCHER_PREFIX}{}:{}", record.host, record.address);
    let mut ops = vec![op::put_expiring(key, &*record, Duration::from_secs(PRESENCE_KEPT_SEC))?];
    if !record.stopped {
        ops.push(op::put_expiring(DISPATCHER_ALIVE, &true, TTL)?);
    }
    kv.batch(ops, false).await?.into_iter().try_for_each(OpResult::check)
}
