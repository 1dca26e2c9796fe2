//! Checks orders through the list of deliveries: does each exist once, and how long did it take?

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use anyhow::{Context, bail};
use domain::delivery::DeliveryStatus;
use domain::order::{NewOrder, due_at};
use http_client::{Client, StatusCode, Url};
use rand::RngExt;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use service::Shutdown;
use tokio::time::Instant;

use crate::deliver::{ATTEMPTS_MAX, Pauses};
use crate::figures::{Percentiles, Times};
use crate::time_limit::until;

/// Records per page of the list.
const PAGE: usize = 1_000;
/// The list is read back to ids that are this much older than the first order of the run.
const BEFORE_MS: u64 = 60_000;
/// Shortest pause between two checks of all orders.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The pause after a check is at least this multiple of its duration, which bounds the share of time spent checking.
const LOOK_SHARE: u32 = 10;
/// After its deadline, a survey continues only while each page arrives within this time.
const LATE_PAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Most ids that are reported when something is wrong.
const NAMED_MAX: usize = 10;

/// The orders of a run that the system has accepted or may have stored.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// Ids of accepted orders, with their content.
    accepted: HashMap<String, u64>,
    /// Contents of orders without a final answer. Each may exist once or not at all.
    uncertain: HashMap<u64, u64>,
    /// When the run began by the gateways' clock, Unix milliseconds. Equal orders from before are no duplicates.
    began_ms: u64,
}

/// What [`Survey::verify`] found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Verified {
    /// Accepted orders.
    pub accepted: u64,
    /// Of these, orders that do not exist.
    pub missing: u64,
    /// Duplicate records: not the accepted ones, but with the same content.
    pub doubled: u64,
    /// Ids of some missing or duplicate orders.
    pub examples: Vec<String>,
}

/// What [`Survey::track`] found.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Tracked {
    /// Time from an order's creation to its assignment.
    pub assigned: Percentiles,
    /// Time from an order's creation to its delivery.
    pub delivered: Percentiles,
    /// Orders that ended as cancelled or failed.
    pub ended_otherwise: u64,
    /// Orders that were still open when waiting ended.
    pub open: u64,
}

/// The fields of a record that are used.
#[derive(Debug, Deserialize)]
struct Record {
    id: String,
    status: DeliveryStatus,
    #[serde(default)]
    timestamp: Option<f64>,
    #[serde(default)]
    assigned_at: Option<f64>,
    #[serde(default)]
    delivered_at: Option<f64>,
    #[serde(flatten)]
    order: NewOrder,
}

#[derive(Debug, Deserialize)]
struct Page {
    /// Records. Entries that are not deliveries are skipped.
    items: Vec<Value>,
    next: Option<String>,
}

/// Reads the list.
#[derive(Debug)]
pub(crate) struct Survey<'a> {
    pub(crate) client: &'a Client,
    /// `…/deliveries`
    pub(crate) url: &'a Url,
    pub(crate) pauses: Pauses,
    pub(crate) shutdown: &'a Shutdown,
    /// See [`LATE_PAGE_TIMEOUT`].
    pub(crate) deadline: Option<Instant>,
}

impl Ledger {
    /// Records an order whose response had arrived when the run was `elapsed` old.
    pub(crate) fn accepted(&mut self, id: String, content: u64, elapsed: Duration) {
        // The id was made before its response, so each one gives a lower bound. Our own clock may differ from the gateways'.
        let elapsed_ms = u64::try_from(elapsed.as_millis() + 1).unwrap_or(u64::MAX);
        let began_ms = ms_of(&id).unwrap_or_default().saturating_sub(elapsed_ms);
        self.began_ms = self.began_ms.max(began_ms);
        self.accepted.insert(id, content);
    }

    pub(crate) fn uncertain(&mut self, content: u64) {
        *self.uncertain.entry(content).or_default() += 1;
    }

    fn is_from_before(&self, id: &str) -> bool {
        ms_of(id).is_some_and(|ms| ms < self.began_ms)
    }

    /// The time in the oldest id, less [`BEFORE_MS`]; `None` without any.
    fn since_ms(&self) -> Option<u64> {
        let oldest = self.accepted.keys().filter_map(|id| ms_of(id)).min()?;
        Some(oldest.saturating_sub(BEFORE_MS))
    }
}

/// A hash of the order's content. Equal numbers mean equal content.
pub(crate) fn content_of(order: &NewOrder) -> u64 {
    let numbers = [order.origin.lat, order.origin.lon, order.destination.lat, order.destination.lon, order.weight];
    let mut hasher = DefaultHasher::new();
    // Adding zero turns -0.0 into 0.0.
    numbers.map(|number| (number + 0.0).to_bits()).hash(&mut hasher);
    order.priority.unwrap_or_default().hash(&mut hasher);
    order.deadline.map(f64::to_bits).hash(&mut hasher);
    order.not_before.map(f64::to_bits).hash(&mut hasher);
    hasher.finish()
}

/// The time in an id (UUIDv7), Unix milliseconds.
fn ms_of(id: &str) -> Option<u64> {
    let hex: String = id.chars().filter(|c| *c != '-').take(12).collect();
    u64::from_str_radix(&hex, 16).ok()
}

impl Survey<'_> {
    /// Checks that each accepted order exists exactly once.
    ///
    /// # Errors
    /// When the list cannot be read.
    pub(crate) async fn verify(&self, ledger: &Ledger) -> anyhow::Result<Verified> {
        let mut verified = Verified { accepted: ledger.accepted.len() as u64, ..Verified::default() };
        let Some(since_ms) = ledger.since_ms() else {
            return Ok(verified);
        };
        let ours: HashSet<u64> = ledger.accepted.values().copied().collect();
        let mut missing: HashSet<&str> = ledger.accepted.keys().map(String::as_str).collect();
        let mut may_exist = ledger.uncertain.clone();
        let mut seen = HashSet::new();
        self.each(since_ms, |record| {
            let is_accepted = ledger.accepted.contains_key(&record.id);
            missing.remove(record.id.as_str());
            let content = content_of(&record.order);
            // Paging should never return a record twice, even while records are added. If it does, that is not a
            // duplicate order.
            let is_ours = ours.contains(&content) && !ledger.is_from_before(&record.id);
            if !seen.insert(record.id.clone()) || is_accepted || !is_ours {
                return;
            }
            match may_exist.get_mut(&content) {
                Some(left) if *left > 0 => *left -= 1,
                _ => {
                    verified.doubled += 1;
                    note(&mut verified.examples, &record.id);
                }
            }
        })
        .await?;
        verified.missing = missing.len() as u64;
        for id in missing {
            note(&mut verified.examples, id);
        }
        Ok(verified)
    }

    /// Waits until all accepted orders have ended, or until `deadline`, and summarizes their durations from the times
    /// in their records. `show` is called with the number of open orders.
    ///
    /// # Errors
    /// If the list cannot be read.
    pub(crate) async fn track(
        &self,
        ledger: &Ledger,
        deadline: Instant,
        mut show: impl FnMut(u64),
    ) -> anyhow::Result<Tracked> {
        let (mut assigned, mut delivered) = (Times::new(), Times::new());
        let mut open: HashSet<&str> = ledger.accepted.keys().map(String::as_str).collect();
        let mut unassigned = open.clone();
        let mut ended_otherwise = 0;
        while !open.is_empty() {
            let began = Instant::now();
            // Records older than the oldest open order need not be read again.
            let since_ms = open.iter().filter_map(|id| ms_of(id)).min().unwrap_or_default();
            self.each(since_ms, |record| {
                let since_order = |at: Option<f64>| {
                    let sec = at? - due_at(record.timestamp?, record.order.not_before);
                    Duration::try_from_secs_f64(sec.max(0.0)).ok()
                };
                if let Some(took) = since_order(record.assigned_at)
                    && unassigned.remove(record.id.as_str())
                {
                    assigned.record(took);
                }
                if record.status.is_open() || !open.remove(record.id.as_str()) {
                    return;
                }
                match since_order(record.delivered_at) {
                    Some(took) if record.status == DeliveryStatus::Delivered => delivered.record(took),
                    _ => ended_otherwise += 1,
                }
            })
            .await?;
            show(open.len() as u64);
            let pause = LOOK_EVERY.max(began.elapsed() * LOOK_SHARE);
            if open.is_empty() || Instant::now() + pause > deadline || !self.shutdown.sleep(pause).await {
                break;
            }
        }
        Ok(Tracked {
            assigned: assigned.percentiles(),
            delivered: delivered.percentiles(),
            ended_otherwise,
            open: open.len() as u64,
        })
    }

    /// Calls `show` for every record whose id is at least as new as `since_ms`, the newest first.
    async fn each(&self, since_ms: u64, mut show: impl FnMut(&Record)) -> anyhow::Result<()> {
        let mut after: Option<String> = None;
        loop {
            let mut url = self.url.clone();
            url.query_pairs_mut().append_pair("limit", &PAGE.to_string());
            if let Some(after) = &after {
                url.query_pairs_mut().append_pair("after", after);
            }
            let too_late = self.deadline.map(|deadline| deadline.max(Instant::now()) + LATE_PAGE_TIMEOUT);
            let page = tokio::select! {
                page = self.page(url) => page?,
                () = until(too_late) => bail!("{} was not answered by the end of the run", self.url),
            };
            let mut reached = None;
            for record in page.items.into_iter().filter_map(|item| serde_json::from_value(item).ok()) {
                let record: Record = record;
                show(&record);
                reached = ms_of(&record.id);
            }
            if page.next.is_none() || reached.is_some_and(|ms| ms < since_ms) {
                return Ok(());
            }
            after = page.next;
        }
    }

    async fn page(&self, url: Url) -> anyhow::Result<Page> {
        let mut attempt = 0;
        loop {
            let trouble = match self.client.get(url.clone()).send().await {
                Ok(answer) if answer.status() == StatusCode::OK => match answer.bytes().await {
                    Ok(body) => {
                        return serde_json::from_slice(&body).with_context(|| format!("the response from {url}"));
                    }
                    Err(error) => error.to_string(),
                },
                Ok(answer) => format!("status {}", answer.status()),
                Err(error) => error.to_string(),
            };
            attempt += 1;
            let pause = self.pauses.after(attempt, None, rand::rng().random());
            if attempt == ATTEMPTS_MAX || !self.shutdown.sleep(pause).await {
                bail!("{url} was not answered in {attempt} attempts: {trouble}");
            }
        }
    }
}

fn note(examples: &mut Vec<String>, id: &str) {
    if examples.len() < NAMED_MAX {
        examples.push(id.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use domain::geo::Point;
    use domain::priority::Priority;

    use super::*;

    #[test]
    fn orders_of_an_earlier_run_are_no_duplicates() {
        let id = |ms: u64| format!("{ms:012x}");
        let mut ledger = Ledger::default();
        // The run began at 50,000. The first response was slow, and the last repeats an old order.
        for (made_ms, elapsed_ms) in [(50_010, 9_000), (59_500, 9_505), (1_000, 9_600)] {
            ledger.accepted(id(made_ms), 1, Duration::from_millis(elapsed_ms));
        }
        assert!(ledger.is_from_before(&id(49_990)));
        assert!(!ledger.is_from_before(&id(50_000)));
    }

    #[test]
    fn content_and_time_are_told_from_orders_and_ids() {
        let order = |weight, priority| NewOrder {
            reference: None,
            origin: Point::new(0.0, 12.0),
            destination: Point::new(41.0, 12.0),
            weight,
            priority,
            deadline: None,
            not_before: None,
        };
        assert_eq!(content_of(&order(1.0, None)), content_of(&order(1.0, Some(Priority::Normal))));
        assert_ne!(content_of(&order(1.0, None)), content_of(&order(1.5, None)));
        assert_eq!(ms_of("01a1fcdb-cf0a-747f-8ff7-325d53dafb5d"), Some(0x01a1_fcdb_cf0a));
        assert_eq!(ms_of("none"), None);
    }
}
