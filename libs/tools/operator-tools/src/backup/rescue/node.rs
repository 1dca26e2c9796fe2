//! Reads one kvstore through the internal routes that it serves whether it votes or not.

use std::collections::VecDeque;

use anyhow::{Context as _, ensure};
use http_client::{Client, Response, StatusCode};
use kv_api::NodeReport;
use register::damage::{DamageReply, DamageRequest, DamageStatus, LIST_DAMAGED};
use register::identity::Identity;
use register::membership::NodeStatus;
use register::message::{List, PageReply, PageRequest, RingReply, RingRequest};
use register::{Epoch, HlcTime, Key};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::merge::Entry;
use super::node_url::NodeUrl;
use super::survivors::Survivor;
use crate::backup::{Outage, with_retries};
use crate::screen;

/// Records per request. The node also limits a page's bytes.
const PAGE_RECORDS: u32 = 1_000;
/// How much of an error response a message repeats.
const DETAIL_MAX_BYTES: usize = 400;

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("{0}. List only nodes that run; with TLS, set TLS_CA, and TLS_CERT and TLS_KEY to those of kvfront")]
    Unreachable(http_client::Error),
    #[error(
        "{0}: {1}. --from-nodes needs the installation's secret (SECRET_FILE), not an API_KEY, and with TLS the certificate of kvfront"
    )]
    Denied(StatusCode, String),
    #[error("it does not respond like a kvstore ({0}); expected a node's URL, not kvfront's")]
    NoKvstore(String),
    #[error(
        "the response lacks the header kv-report: the kvstore is of release 0.1.2 or older, or a proxy drops the header. Start this \
         release's kvstore on its files"
    )]
    NoReport,
    #[error("{0}: {1}")]
    Rejected(StatusCode, String),
}

impl Outage for Failure {
    fn is_outage(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Rejected(StatusCode::SERVICE_UNAVAILABLE, _))
    }
}

pub(super) struct Node {
    url: NodeUrl,
    client: Client,
    sender: u64,
}

impl Node {
    pub(super) fn new(url: NodeUrl, client: Client) -> Self {
        let sender = rand::random();
        Self { url, client, sender }
    }

    /// Asks the node about itself. A wrong address is reported at once, and not waited for like an outage.
    pub(super) async fn describe(&self) -> anyhow::Result<Survivor> {
        let request = |clock| RingRequest {
            clock,
            sender: self.sender,
            // No ring has this epoch, so the node includes its document.
            epoch: Epoch::default(),
            adoption: None,
        };
        let response = self.send("ring", request).await.with_context(|| self.context())?;
        let (reply, identity) = decode_ring(response).await.with_context(|| self.context())?;
        Ok(Survivor {
            url: self.url.clone(),
            identity,
            damage: self.damage(reply.status.epoch.unwrap_or_default()).await,
            status: reply.status,
            document: reply.document,
            records: reply.records,
        })
    }

    /// A failure does not stop the rescue, because the pages name the damaged keys too.
    async fn damage(&self, epoch: Epoch) -> DamageStatus {
        let request = |clock| DamageRequest { clock, sender: self.sender, epoch, abstain: None, after: None, limit: 1 };
        match async { decode::<DamageReply>(self.send("damage", request).await?).await }.await {
            Ok(reply) => return reply.status,
            Err(error) => screen::complain(&format!("warning: {} does not report its damage: {error}", self.url)),
        }
        DamageStatus::default()
    }

    fn context(&self) -> String {
        format!("cannot read {} (--from-nodes)", self.url)
    }

    async fn send<T: Serialize>(&self, route: &str, request: impl Fn(HlcTime) -> T) -> Result<Response, Failure> {
        let post = async |clock| {
            let body = postcard::to_vec(&request(clock)).expect("a request has no sequence of unknown length");
            let request = self.client.post(format!("{}/internal/{route}", self.url));
            request.body(body.into()).send().await.map_err(Failure::Unreachable)
        };
        let mut response = post(HlcTime::from_unix_ms(service::clock::system_clock()())).await?;
        if response.status() == StatusCode::CONFLICT {
            // A node rejects a clock that is ahead of its own, which does not matter for these reads.
            response = post(HlcTime::ZERO).await?;
        }
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let detail = response.beginning(DETAIL_MAX_BYTES).await.unwrap_or_default();
        let detail = String::from_utf8_lossy(&detail).replace(char::is_control, " ");
        Err(match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Failure::Denied(status, detail),
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => Failure::NoKvstore(status.to_string()),
            _ => Failure::Rejected(status, detail),
        })
    }
}

async fn decode<T: DeserializeOwned>(response: Response) -> Result<T, Failure> {
    let body = response.bytes().await.map_err(Failure::Unreachable)?;
    postcard::from_bytes(&body).map_err(|error| Failure::NoKvstore(error.to_string()))
}

/// The reply to a ring call, and the identity in its report. The body comes first, so that a foreign server is not called an old kvstore.
async fn decode_ring(response: Response) -> Result<(RingReply, Option<Identity>), Failure> {
    let report = response.headers().get(NodeReport::HEADER).cloned();
    let reply = decode(response).await?;
    let invalid = |error: &dyn std::fmt::Display| Failure::NoKvstore(format!("{}: {error}", NodeReport::HEADER));
    let report = serde_json::from_slice::<NodeReport>(report.ok_or(Failure::NoReport)?.as_bytes());
    let identity = report.map_err(|error| invalid(&error))?.identity.map(|text| text.parse::<Identity>());
    Ok((reply, identity.transpose().map_err(|error| invalid(&error))?))
}

/// A page, and the damaged keys that follow it if there are any.
async fn decode_page(response: Response) -> Result<(PageReply, Vec<Key>), Failure> {
    let body = response.bytes().await.map_err(Failure::Unreachable)?;
    let decoded = postcard::take_from_bytes(&body).and_then(|(reply, rest)| match rest {
        [] => Ok((reply, Vec::new())),
        damaged => Ok((reply, postcard::from_bytes(damaged)?)),
    });
    decoded.map_err(|error| Failure::NoKvstore(error.to_string()))
}

/// A node's records in key order, with its tombstones, hints and damaged keys.
pub(super) struct Records<'a> {
    node: &'a Node,
    status: &'a NodeStatus,
    prefix: Key,
    after: Option<Key>,
    page: VecDeque<Entry>,
    has_ended: bool,
    failure: Option<anyhow::Error>,
}

impl<'a> Records<'a> {
    pub(super) fn new(node: &'a Node, status: &'a NodeStatus, prefix: &str) -> Self {
        Self {
            node,
            status,
            prefix: Key::data(prefix),
            after: None,
            page: VecDeque::new(),
            has_ended: false,
            failure: None,
        }
    }

    /// The next records, for the caller to take. It is empty only at the end, or after a failure: see [`Self::unread`].
    pub(super) async fn page(&mut self) -> &mut VecDeque<Entry> {
        if self.page.is_empty() && !self.has_ended && self.failure.is_none() {
            self.failure = self.fetch().await.err();
        }
        &mut self.page
    }

    /// Describes the keys that were not read, if the node has failed.
    pub(super) fn unread(&self) -> Option<String> {
        let (url, failure) = (&self.node.url, self.failure.as_ref()?);
        Some(match &self.after {
            Some(key) => format!("the keys after {:?} were not read from {url}: {failure:#}", key.name()),
            None => format!("no key was read from {url}: {failure:#}"),
        })
    }

    async fn fetch(&mut self) -> anyhow::Result<()> {
        let request = |clock| PageRequest {
            clock,
            sender: self.node.sender,
            // After `ADOPT_RING` it has none and accepts any. It does not vote then, so it does not adopt ours.
            epoch: self.status.epoch.unwrap_or_default(),
            list: List::Keys {
                prefix: self.prefix.as_text().to_owned(),
                after: self.after.as_ref().map(|key| key.as_text().to_owned()),
                reverse: false,
            },
            limit: PAGE_RECORDS,
        };
        let route = format!("page?{LIST_DAMAGED}");
        let (reply, damaged) =
            with_retries(|| async { decode_page(self.node.send(&route, request).await?).await }).await?;
        ensure!(
            reply.incarnation == self.status.incarnation,
            "the node was replaced or began a refill while it was read; stop all kvfronts, and run the backup again"
        );
        let readable = reply.records.into_iter().map(|record| (record.key, Some(record.held)));
        let entries = readable.chain(damaged.into_iter().map(|key| (key, None)));
        let mut page: Vec<_> = entries.map(|(key, held)| Entry { key, held }).collect();
        page.sort_by(|one, other| one.key.cmp(&other.key));
        let last = page.last().map(|entry| entry.key.clone());
        ensure!(reply.end || last > self.after, "the node returned a page that does not advance past the previous one");
        (self.after, self.has_ended, self.page) = (last, reply.end, page.into());
        Ok(())
    }
}
