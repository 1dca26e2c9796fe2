//! `POST /internal/scan`: requests a page of a scan, or [revalidates](register::revalidation) a cached one.

use bytes::Bytes;
use http::HeaderMap;
use http_client::MAX_BUFFER_BYTES;
use register::HlcTime;
use register::revalidation::{Condition, VALIDATE, VALIDATION_TAG, Validation};
use register::scan::{Partitions, ScanHead, ScanRange, ScanRecord, ScanRequest};
use serde::Serialize;

use super::Transport;
use super::calls::CallError;
use super::connection::encode;
use super::link::Timeouts;
use super::post_error::DecodeError;
use super::post_error::PostError;
use super::request::{NodeResponse, Received, Request};
use super::route::Route;

/// The minimum size of a scan record with an accepted state: two strings, a ballot and a digest.
const SCAN_RECORD_MIN_BYTES: usize = 20;

/// A condition follows the request without a tag.
#[derive(Serialize)]
#[serde(untagged)]
enum Message<'a> {
    Plain(&'a ScanRequest),
    Conditional(&'a ScanRequest, Condition),
}

/// A page whose records cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidPage {
    #[error("a record cannot be read: {0}")]
    Undecodable(DecodeError),
    #[error("{key:?} is out of order")]
    OutOfOrder { key: String },
    #[error("got {found} records; expected {announced}")]
    WrongCount { found: usize, announced: usize },
}

/// A page of a scan.
#[derive(Debug, Clone)]
pub(crate) struct ScanPage {
    pub(crate) head: ScanHead,
    /// Its records, as they were sent.
    records: Bytes,
    validation: Validation,
    /// The partitions whose values were requested.
    with_values: Partitions,
    /// The number of records that were requested.
    limit: u32,
    /// Set when the page is cached.
    last_key: Option<String>,
}

impl NodeResponse for ScanPage {
    fn read(_: &HeaderMap, body: Bytes) -> Result<Self, PostError> {
        let (head, rest) = postcard::take_from_bytes(&body)?;
        let [VALIDATION_TAG, rest @ ..] = rest else {
            return Err(PostError::Undecodable("the page has no validation".to_owned()));
        };
        let (validation, records) = postcard::take_from_bytes(rest)?;
        Ok(Self {
            head,
            records: body.slice_ref(records),
            validation,
            with_values: Partitions::default(),
            limit: 0,
            last_key: None,
        })
    }

    fn clock(&self) -> Option<HlcTime> {
        Some(self.head.clock)
    }
}

impl ScanPage {
    /// Decodes the records without copying them.
    pub(crate) fn records(&self, reverse: bool) -> Result<Vec<ScanRecord<'_>>, InvalidPage> {
        let count = self.head.records as usize;
        let room = count.min(self.records.len() / SCAN_RECORD_MIN_BYTES);
        let mut records: Vec<ScanRecord<'_>> = Vec::with_capacity(room);
        let mut rest = self.records.as_ref();
        while !rest.is_empty() {
            let (record, remaining): (ScanRecord<'_>, _) =
                postcard::take_from_bytes(rest).map_err(InvalidPage::Undecodable)?;
            let in_order =
                records.last().is_none_or(|last| (last.key < record.key) != reverse && last.key != record.key);
            if !in_order {
                return Err(InvalidPage::OutOfOrder { key: record.key.to_owned() });
            }
            records.push(record);
            rest = remaining;
        }
        if records.len() == count {
            Ok(records)
        } else {
            Err(InvalidPage::WrongCount { found: records.len(), announced: count })
        }
    }

    /// Whether its records come from the cache.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.validation.is_confirmed
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.records.len()
    }

    /// The page for the cache, given its decoded records.
    pub(crate) fn to_cached(&self, records: &[ScanRecord<'_>]) -> Self {
        let mut page = self.clone();
        page.last_key = records.last().map(|record| record.key.to_owned());
        // A small page is a slice of the connection's buffer, and would keep all of that alive.
        if !self.is_confirmed() && self.size_bytes() < MAX_BUFFER_BYTES {
            page.records = Bytes::copy_from_slice(&self.records);
        }
        page
    }

    fn condition(&self) -> Condition {
        Condition::new(self.validation.mark, self.last_key.as_deref(), self.head.end)
    }

    #[cfg(test)]
    pub(crate) fn confirmed(self) -> Self {
        Self { validation: Validation { is_confirmed: true, ..self.validation }, ..self }
    }

    /// A page as a node sends it.
    #[cfg(test)]
    pub(crate) fn of(end: bool, records: &[ScanRecord<'_>]) -> Self {
        let head = ScanHead {
            clock: HlcTime::ZERO,
            floor: register::Ballot::ZERO,
            incarnation: 0,
            standing: register::Standing::Voting,
            end,
            records: u32::try_from(records.len()).unwrap(),
        };
        let validation = serde_json::json!({ "mark": { "log": 0, "changes": 0 }, "is_confirmed": false });
        let validation: Validation = serde_json::from_value(validation).unwrap();
        let mut bytes = postcard::to_vec(&(head, VALIDATION_TAG, validation)).unwrap();
        for record in records {
            postcard::to_extend(record, &mut bytes).unwrap();
        }
        Self::read(&HeaderMap::new(), bytes.into()).unwrap()
    }
}

impl Transport {
    /// The most records that a page of this node has at present.
    pub(crate) fn scan_limit(&self, node: usize) -> usize {
        usize::try_from(self.nodes[node].scan_records.lock().size()).unwrap_or(usize::MAX)
    }

    /// Requests one page of a scan, of at most `limit` records. It has the records of `cached`, an earlier page of the same range, if the
    /// node confirms them.
    ///
    /// # Errors
    /// There was no usable response in time.
    pub(crate) async fn scan(
        &self,
        node: usize,
        range: ScanRange,
        limit: u32,
        cached: Option<&ScanPage>,
    ) -> Result<ScanPage, CallError> {
        let target = &self.nodes[node];
        let fetch = |limit, timeouts| self.scan_once(node, range.clone(), limit, cached, timeouts);
        let page = target.paged(&target.scan_records, limit, fetch, |page| page.head.records as usize);
        Ok(page.await.map_err(CallError::of(node))?.reply)
    }

    async fn scan_once(
        &self,
        node: usize,
        range: ScanRange,
        limit: u32,
        cached: Option<&ScanPage>,
        timeouts: Timeouts,
    ) -> Result<Received<ScanPage>, PostError> {
        // A short page of a slow moment would be confirmed again and again.
        let cached = cached.filter(|cached| cached.head.end || cached.limit >= limit);
        let cached = cached.filter(|cached| cached.with_values == range.tell);
        let request = ScanRequest {
            clock: self.clocks.tick(),
            sender: self.clocks.incarnation(),
            epoch: self.ring.epoch(),
            range,
            limit,
        };
        let message = match cached.map(ScanPage::condition) {
            Some(condition) => Message::Conditional(&request, condition),
            None => Message::Plain(&request),
        };
        let call = Request::new(Route::Scan, request.epoch, encode(&message)?, timeouts);
        let mut response = self.nodes[node].call::<ScanPage>(Request { query: Some(VALIDATE), ..call }).await?;
        let page = &mut response.reply;
        (page.with_values, page.limit) = (request.range.tell, limit);
        if let Some(cached) = cached.filter(|_| page.is_confirmed()) {
            (page.head.records, page.head.end, page.limit) = (cached.head.records, cached.head.end, cached.limit);
            (page.records, page.last_key) = (cached.records.clone(), cached.last_key.clone());
        }
        // An empty page before the end would stall the scan.
        if page.head.records == 0 && !page.head.end {
            return Err(PostError::sent("the node sent an empty page"));
        }
        Ok(response)
    }
}
