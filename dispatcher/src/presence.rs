//! Shows the gateways that a dispatcher is at work, by a key that expires.
//!
//! A subscription at the broker would not show it: a paused dispatcher stays subscribed, and one without a broker still dispatches.

use std::time::Duration;

use domain::keys::DISPATCHER_ALIVE;
use kv_client::{Kv, PutOptions};
use service::{Heartbeat, Shutdown};

/// Time between two renewals of the key.
const RENEW_EVERY: Duration = Duration::from_secs(1);
/// The key outlives one lost renewal, and the page still learns of an outage within five seconds.
const TTL: Duration = Duration::from_secs(3);

/// Renews the key until `shutdown`. All dispatchers write the same one.
pub(crate) async fn announce(kv: Kv, beat: Heartbeat, shutdown: Shutdown) {
    let options = PutOptions {
        ttl: Some(TTL),
        fence: None,
    };
    // Dispatching works without the key, so this check is healthy from the start.
    beat.ok();
    loop {
        tokio::select! {
            () = shutdown.stopped() => return,
            renewed = tokio::time::timeout(TTL, kv.put_with(DISPATCHER_ALIVE, &true, options)) => match renewed {
                Ok(Ok(_)) => beat.ok(),
                Ok(Err(error)) => beat.failed(error),
                Err(late) => beat.failed(late),
            },
        }
        if !shutdown.sleep(RENEW_EVERY).await {
            return;
        }
    }
}
