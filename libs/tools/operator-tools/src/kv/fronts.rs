//! Checks the URLs before a command's first request.
//!
//! A service learns over time which kvfront hangs. A command has one request, and a write to the wrong server cannot be
//! taken back.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http_client::{Client, Credentials, Options};
use kv_client::{KvError, Probe, probe};
use tokio::time::{Instant, sleep};

use super::outage::Outage;

/// How long a server may take to respond to a check.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Once one server has responded, the others get this much longer.
const STRAGGLERS: Duration = Duration::from_millis(300);
/// How long a watch waits for a kvfront that is starting, and the pause between its attempts.
const FIRST_RESPONSE_WITHIN: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Survey {
    /// Separated by commas, with those that serve in front, and otherwise in the given order.
    pub(super) urls: String,
    /// Set if none has responded.
    unreachable: Option<KvError>,
}

/// Asks each of the comma-separated `urls` once.
///
/// # Errors
/// [`KvError::Invalid`] for a URL that is certainly not a kvfront's.
pub(super) async fn survey(urls: &str, credentials: &Credentials) -> Result<Survey, KvError> {
    let client = &Client::new(credentials, Options::new(TIMEOUT, TIMEOUT));
    let urls = urls.split(',').map(|url| url.trim().trim_end_matches('/'));
    let mut urls: Vec<_> = urls.filter(|url| !url.is_empty()).collect();
    let check = |&url| async move { (url, probe(client, url).await) };
    let mut checks: FuturesUnordered<_> = urls.iter().map(check).collect();
    let (mut serving, mut silent, mut patience) = (Vec::new(), Vec::new(), Duration::MAX);
    while let Ok(Some((url, probed))) = tokio::time::timeout(patience, checks.next()).await {
        match probed? {
            Probe::Serving => {
                serving.push(url);
                patience = STRAGGLERS;
            }
            Probe::Failing => {}
            Probe::Silent(error) => silent.push(format!("{url}: {error}")),
        }
    }
    drop(checks);
    urls.sort_by_key(|url| !serving.contains(url));
    let detail = silent.join("; ");
    Ok(Survey {
        urls: urls.join(","),
        unreachable: (silent.len() == urls.len()).then_some(KvError::Unreachable { detail }),
    })
}

/// Like [`survey`], but one server must respond. A watch reconnects without limit, so a wrong address would never end it.
pub(super) async fn survey_for_watch(urls: &str, credentials: &Credentials) -> Result<Survey, KvError> {
    let (begun, mut outage) = (Instant::now(), Outage::default());
    loop {
        let found = survey(urls, credentials).await?;
        match found.unreachable {
            None => {
                outage.end("watch");
                return Ok(found);
            }
            Some(error) if begun.elapsed() >= FIRST_RESPONSE_WITHIN => return Err(error),
            Some(error) => outage.endure("watch", error)?,
        }
        sleep(RETRY_PAUSE).await;
    }
}
