//! Scans: merges the pages of all nodes in key order. Each key gets the value that a get would return.
//!
//! A scan has everything that was acknowledged before it began and not changed since, and no later read shows a value older than one in it.
//! How:
//!
//! - A page says nothing about keys after its last record. So a round resolves keys only up to the smallest last key among the pages that
//!   have not reached the end. The next round begins there. Every round reads the same range from all nodes, so each key is resolved from
//!   responses of the same round.
//! - A value is accepted if a quorum of its key's list holds exactly this value and it has not expired: a get from those nodes would find
//!   the same. Every other case (a lagging or damaged copy, an expired value, a possible tombstone) is resolved by a regular get.
//! - Nodes may be missing as long as every preference list still has a quorum among the others (RF = 2: one). Fewer is a 503: a scan
//!   that silently lacks keys is worse than none. A node that does not vote counts as missing, whatever it holds.
//! - While a node is missing, a record can be overlooked: its home was read before a hinted handoff, and its spare after it had dropped the
//!   record. So a second request has the nodes confirm their pages. If one has changed, the keys of both attempts are resolved: a record
//!   that the first overlooked was on its homes before the second began.
//! - While the ring changes, a node may hold keys that it does not vote for. Only the voters of a key's lists count. All pages of a round
//!   are read under one ring document; a round that meets a newer one is retried under that.
//!
//! The first available node of a partition's list sends the values. The others send digests, by which replicas are compared. A value is
//! copied once, from the message into the response. Unchanged pages come from the [`cache`].
//!
//! [`export`] and [`prefix`](crate::prefix) build on scans: backups, and counting or deleting by prefix.

mod cache;
pub(crate) mod export;
mod round;

use std::time::Duration;

use bytes::Bytes;
use kv_api::{write_json_text, write_open_item};
use register::partition::partition_of_text;
use register::scan::{ScanRecord, ScanValue};
use register::{Ballot, Key};
use tokio::time::Instant;

use self::cache::CachedRound;
pub(crate) use self::cache::ScanCache;
pub(crate) use self::round::{PAGE_MARGIN, ScanRange};
use self::round::{Round, node_label};
use crate::coordinator::{Coordinator, CoordinatorHandle};
use crate::model::command::KeyCommand;
use crate::model::response::{CommandResponse, Found, OpError};
use crate::ring::Preference;
use crate::transport::ScanPage;

/// The most unresolved keys that are read concurrently.
pub(crate) const PARALLEL_READS: usize = 32;
/// Most rounds in one call. After a long run of deleted keys, the call returns fewer items than requested, and a `next`.
pub(crate) const ROUNDS_MAX: usize = 16;
/// A round lists so many more keys for each deleted one that its call has met, up to a limit.
const PAGE_GROWTH: usize = 3;
const EXTRA_KEYS_MAX: usize = 6_000;
/// Pages grow only after such a round, or a node with a slow disk would soon be suspected.
const QUICK_ROUND: Duration = Duration::from_millis(50);
/// Among deleted keys, or over a link that needs short pages, a call begins no round after this long. Its client gets a part in time.
const LAST_ROUND_AFTER: Duration = Duration::from_secs(1);
/// Unresolved keys after which a call begins no further round. While a node is down, reading one writes it to a spare, so [`ROUNDS_MAX`]
/// rounds of deleted keys would outlast the client's timeout.
const READS_MAX: usize = 256;
/// Bytes of values after which a page of items ends early, with a `next`.
pub(crate) const RESPONSE_MAX_BYTES: usize = 8 << 20;
/// Bytes of an item besides its key and value.
const ITEM_BYTES: usize = 80;

/// One page of items: a [`kv_api::ScanAnswer`] as JSON.
pub(crate) async fn scan(
    coordinators: &CoordinatorHandle,
    cache: &ScanCache,
    mut range: ScanRange,
    limit: usize,
) -> Result<Bytes, OpError> {
    let mut items = Items::new(limit);
    let (mut reads, mut deleted, began) = (0, 0, Instant::now());
    for round in 0..ROUNDS_MAX {
        let (wanted, round_began) = (limit - items.count, Instant::now());
        // Pages grow with the deleted keys so far, so that a long run of them takes few rounds.
        let listed = wanted + (PAGE_GROWTH * deleted).min(EXTRA_KEYS_MAX);
        let key = (range.clone(), listed);
        let cached = cache.get(&key);
        let cached_pages = cached.as_ref().map(|cached| &cached.pages[..]).unwrap_or_default();
        let (coordinator, Round { pages, earlier }) = round::pages(coordinators, &range, listed, cached_pages).await?;
        cache.count(&pages);
        let cached = cached.filter(|_| earlier.is_empty());
        let now_unix_ms = coordinator.clocks.now_unix_ms();
        if round == 0
            && let Some((body, renewed)) = cached.as_ref().and_then(|cached| cached.reuse(&pages, now_unix_ms))
        {
            cache.put(key, Some(renewed));
            return Ok(body);
        }
        let earlier_records = records(&coordinator, &earlier, range.reverse)?;
        let mut records = records(&coordinator, &pages, range.reverse)?;
        // They follow the nodes' own, so they add keys but no votes.
        records.extend(earlier_records);
        let mut entry = cached.map(|_| CachedRound::new(&pages, &records));
        let bound = safe_bound(pages.iter().chain(&earlier), &records, range.reverse);
        let merged = merge_pages(&records, bound, &range, wanted, |key, copies| {
            let preference = coordinator.ring.preference_of_partition(partition_of_text(key));
            preference.map_or(Resolution::Unresolved, |preference| {
                resolve(preference, copies, |node| records[node].is_some(), now_unix_ms)
            })
        });
        if round_began.elapsed() < QUICK_ROUND {
            deleted += merged.iter().filter(|(_, found)| *found == Resolution::Absent).count();
        }
        let full_at = add_items(&coordinator, &merged, &mut items, &mut reads).await?;
        range.after = full_at.or(bound).map(|key| name_of(key).to_owned());
        let has_short_pages = |node| coordinator.transport.scan_limit(node) < limit;
        let is_late = began.elapsed() > LAST_ROUND_AFTER && (listed > wanted || (0..pages.len()).any(has_short_pages));
        if full_at.is_some() || bound.is_none() || reads >= READS_MAX || is_late {
            let body = items.end(range.after.as_deref());
            let body = match &mut entry {
                Some(entry) if round == 0 && !is_late => entry.offer(body, &records, reads),
                _ => body.into(),
            };
            cache.put(key, entry);
            return Ok(body);
        }
        cache.put(key, entry);
    }
    Ok(items.end(range.after.as_deref()).into())
}

/// Adds the values of merged keys, and counts the unresolved ones in `reads`. Returns the key at which the response ends early, if any.
async fn add_items<'a>(
    coordinator: &Coordinator,
    merged: &[(&'a str, Resolution<'a>)],
    items: &mut Items,
    reads: &mut usize,
) -> Result<Option<&'a str>, OpError> {
    let mut read = Vec::new().into_iter();
    for (index, (key, resolution)) in merged.iter().cloned().enumerate() {
        let name = name_of(key);
        match resolution {
            Resolution::Value { value, version } => items.add(name, value, version),
            Resolution::Absent => {}
            Resolution::Unresolved => {
                // A few at a time: the pages do not show their sizes, and the response may be full before the last.
                if read.as_slice().is_empty() {
                    read = read_next(coordinator, &merged[index..]).await.into_iter();
                    *reads += read.len();
                }
                if let Some(Found { value, version }) =
                    read.next().transpose().map_err(|error| at_key(name, error))?.flatten()
                {
                    items.add(name, &value, version);
                }
            }
        }
        if items.is_full() || read.as_slice().is_empty() && *reads >= READS_MAX + items.limit {
            return Ok(Some(key));
        }
    }
    Ok(None)
}

/// The text form of a key without its namespace.
fn name_of(key: &str) -> &str {
    key.get(1..).unwrap_or_default()
}

/// Names the key that has no quorum, so that the client can continue after it. Leaving it out would report it absent.
fn at_key(name: &str, mut error: OpError) -> OpError {
    if let OpError::Unavailable { reason, .. } = &mut error {
        *reason = format!("cannot read the key {name:?}: {reason}");
    }
    error
}

/// Builds the JSON response.
pub(crate) struct Items {
    out: Vec<u8>,
    limit: usize,
    count: usize,
    value_bytes: usize,
}

impl Items {
    pub(crate) fn new(limit: usize) -> Self {
        Self { out: b"{\"items\":[".to_vec(), limit, count: 0, value_bytes: 0 }
    }

    pub(crate) fn add(&mut self, name: &str, value: &str, version: Ballot) {
        if self.count > 0 {
            self.out.push(b',');
        } else {
            // Reserve space on the assumption that the other items are about as large.
            let room = self.limit * (name.len() + value.len() + ITEM_BYTES);
            self.out.reserve(room.min(RESPONSE_MAX_BYTES + 2 * value.len()));
        }
        write_open_item(&mut self.out, name, value, version);
        self.out.push(b'}');
        self.count += 1;
        self.value_bytes += value.len();
    }

    pub(crate) fn is_full(&self) -> bool {
        self.count >= self.limit || self.value_bytes >= RESPONSE_MAX_BYTES
    }

    pub(crate) fn end(mut self, next: Option<&str>) -> Vec<u8> {
        self.out.extend_from_slice(b"],\"next\":");
        match next {
            Some(next) => write_json_text(&mut self.out, next),
            None => self.out.extend_from_slice(b"null"),
        }
        self.out.push(b'}');
        self.out
    }
}

/// A key's state according to the pages. An unresolved key needs a quorum read.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Resolution<'a> {
    Value { value: &'a str, version: Ballot },
    Absent,
    Unresolved,
}

/// A replica of a key: the node, and its record.
type KeyCopy<'a> = (usize, ScanRecord<'a>);

fn resolve<'a>(
    preference: &Preference,
    copies: &[KeyCopy<'a>],
    responded: impl Fn(usize) -> bool,
    now_unix_ms: u64,
) -> Resolution<'a> {
    let of_list = copies.iter().filter(|(node, _)| preference.voters().contains(node));
    if of_list.clone().all(|(_, record)| record.digest == 0) {
        // Every quorum includes a home. So the key is absent if all homes responded and none has it.
        let homes = &preference.nodes[..preference.homes()];
        return if homes.iter().all(|&home| responded(home)) { Resolution::Absent } else { Resolution::Unresolved };
    }
    let Some((digest, sent)) = of_list.clone().find_map(|(_, record)| Some((record.digest, record.told?))) else {
        return Resolution::Unresolved;
    };
    let holds_it = |node: usize| copies.iter().any(|(of, record)| *of == node && record.digest == digest);
    let is_expired =
        |sent: &ScanValue<'_>| sent.value.is_some() && sent.expires_at_ms.is_some_and(|at| at <= now_unix_ms);
    if !preference.is_quorum(holds_it) || is_expired(&sent) {
        return Resolution::Unresolved;
    }
    sent.value.map_or(Resolution::Absent, |value| Resolution::Value { value, version: sent.version.ballot() })
}

/// Reads the first unresolved keys, each by its own get. Returns the results in key order.
async fn read_next(
    coordinator: &Coordinator,
    merged: &[(&str, Resolution<'_>)],
) -> Vec<Result<Option<Found>, OpError>> {
    let unresolved = merged.iter().filter(|(_, resolution)| *resolution == Resolution::Unresolved);
    let keys: Vec<Key> = unresolved.filter_map(|(key, _)| Key::from_text(key)).take(PARALLEL_READS).collect();
    if keys.is_empty() {
        return Vec::new();
    }
    let get = |key: &Key| {
        coordinator.metrics.scan_unresolved();
        KeyCommand::get(key.clone())
    };
    let outcomes = coordinator.try_run_all(keys.iter().map(get).collect(), PARALLEL_READS).await;
    let read = |response: Result<CommandResponse, OpError>| match response?.for_get() {
        Ok(found) => Ok(Some(found)),
        Err(OpError::NotFound) => Ok(None),
        Err(error) => Err(error),
    };
    outcomes.into_iter().map(read).collect()
}

/// The records of each page, by node; none for missing nodes.
fn records<'a>(
    coordinator: &Coordinator,
    pages: &'a [Option<ScanPage>],
    reverse: bool,
) -> Result<Vec<Option<Vec<ScanRecord<'a>>>>, OpError> {
    let read = |(node, page): (usize, &'a Option<ScanPage>)| {
        let records = page.as_ref().map(|page| page.records(reverse)).transpose();
        records.map_err(|error| OpError::Internal(format!("{}: invalid page: {error}", node_label(coordinator, node))))
    };
    pages.iter().enumerate().map(read).collect()
}

/// The last key up to which all pages are complete; `None` when all are complete to the end.
fn safe_bound<'a, 'p>(
    pages: impl IntoIterator<Item = &'p Option<ScanPage>>,
    records: &[Option<Vec<ScanRecord<'a>>>],
    reverse: bool,
) -> Option<&'a str> {
    let last_key = |(page, records): (&Option<ScanPage>, &Option<Vec<ScanRecord<'a>>>)| match (page, records) {
        (Some(page), Some(records)) if !page.head.end => records.last().map(|record| record.key),
        _ => None,
    };
    let keys = pages.into_iter().zip(records).filter_map(last_key);
    if reverse { keys.max() } else { keys.min() }
}

/// Merges the pages in scan order up to the bound, and resolves each key from its replicas. Stops at `wanted` values or at the size limit.
/// Keys outside the range's space are skipped.
fn merge_pages<'a>(
    records: &[Option<Vec<ScanRecord<'a>>>],
    bound: Option<&str>,
    &ScanRange { space, reverse, .. }: &ScanRange,
    wanted: usize,
    resolve: impl Fn(&'a str, &[KeyCopy<'a>]) -> Resolution<'a>,
) -> Vec<(&'a str, Resolution<'a>)> {
    let mut ahead: Vec<&[ScanRecord<'a>]> =
        records.iter().map(|records| records.as_deref().unwrap_or_default()).collect();
    let (mut merged, mut copies) = (Vec::with_capacity(wanted), Vec::with_capacity(ahead.len()));
    let (mut values, mut value_bytes) = (0, 0);
    while values < wanted && value_bytes < RESPONSE_MAX_BYTES {
        let next_keys = ahead.iter().filter_map(|ahead| ahead.first()).map(|record| record.key);
        let Some(key) = (if reverse { next_keys.max() } else { next_keys.min() }) else {
            break;
        };
        let is_behind = |bound: &str| if reverse { key < bound } else { key > bound };
        if bound.is_some_and(is_behind) {
            break;
        }
        copies.clear();
        for (node, ahead) in ahead.iter_mut().enumerate() {
            if let Some((record, behind)) = ahead.split_first()
                && record.key == key
            {
                copies.push((node, *record));
                *ahead = behind;
            }
        }
        if !space.contains(key) {
            continue;
        }
        let resolution = resolve(key, &copies);
        if let Resolution::Value { value, .. } = &resolution {
            values += 1;
            value_bytes += value.len();
        }
        merged.push((key, resolution));
    }
    merged
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use register::scan::{BallotBytes, ScanRecord, ScanValue};
    use register::{Ballot, HlcTime};

    use super::{Items, KeyCopy, Resolution, ScanRange, merge_pages, resolve, safe_bound};
    use crate::model::key_space::KeySpace;
    use crate::ring::Preference;
    use crate::transport::ScanPage;

    fn ballot(n: u64) -> Ballot {
        Ballot { time: HlcTime::from_unix_ms(n), incarnation: 1 }
    }

    #[test]
    fn the_manual_serialization_of_a_page_matches_serde() {
        for (keys, next) in [(&[][..], None), (&["a", "b\""], Some("b\""))] {
            let mut items = Items::new(2);
            keys.iter().for_each(|key| items.add(key, "1.50", ballot(1)));
            let body = items.end(next);
            let page: kv_api::ScanAnswer = serde_json::from_slice(&body).unwrap();
            assert_eq!((page.items.len(), page.next.as_deref()), (keys.len(), next));
            assert_eq!(serde_json::to_vec(&page).unwrap(), body);
        }
    }

    /// The bytes of ballots 0 to 9, for as long as the tests run.
    fn bytes(n: usize) -> BallotBytes<'static> {
        static BYTES: std::sync::LazyLock<Vec<[u8; 16]>> =
            std::sync::LazyLock::new(|| (0..10).map(|n| ballot(n).to_bytes()).collect());
        BallotBytes::new(&BYTES[n]).unwrap()
    }

    /// A copy that comes with its value.
    fn with_value(n: usize, value: Option<&str>, expires_at_ms: Option<u64>) -> ScanRecord<'_> {
        ScanRecord {
            key: "dk",
            digest: n as u64 * 10 + value.map_or(0, |value| value.len() as u64 + 1),
            told: Some(ScanValue { value, version: bytes(n), expires_at_ms }),
        }
    }

    /// A copy that comes with its digest only.
    fn compared(n: usize, value: &str) -> ScanRecord<'_> {
        ScanRecord { told: None, ..with_value(n, Some(value), None) }
    }

    fn nothing() -> ScanRecord<'static> {
        ScanRecord { key: "dk", digest: 0, told: None }
    }

    /// Homes 2 and 0, spare 1.
    fn preference() -> Preference {
        Preference {
            nodes: vec![2, 0, 1],
            names: ["c", "a", "b"].map(Arc::from).to_vec(),
            lists: register::Lists::one(2, 3),
        }
    }

    #[test]
    fn only_a_value_on_a_quorum_is_resolved_without_a_read() {
        let resolve = |copies: &[KeyCopy<'static>], responded: &[usize]| {
            resolve(&preference(), copies, |node| responded.contains(&node), 1_000)
        };
        let value = Resolution::Value { value: "1", version: ballot(5) };
        let (five, also_five) = (with_value(5, Some("1"), None), compared(5, "1"));
        assert_eq!(resolve(&[(0, also_five), (2, five)], &[0, 1, 2]), value);
        assert_eq!(resolve(&[(0, five), (1, also_five)], &[0, 1]), value, "home and spare are a quorum too");
        assert_eq!(resolve(&[(0, five)], &[0, 1]), Resolution::Unresolved, "one copy only");
        assert_eq!(
            resolve(&[(0, also_five), (1, also_five)], &[0, 1]),
            Resolution::Unresolved,
            "no node sends the value"
        );
        for behind in [compared(4, "1"), nothing()] {
            assert_eq!(resolve(&[(0, five), (2, behind)], &[0, 1, 2]), Resolution::Unresolved, "a copy behind");
        }
        assert_eq!(
            resolve(&[(0, five), (1, compared(4, "0")), (2, also_five)], &[0, 1, 2]),
            value,
            "a third copy behind"
        );
        assert_eq!(
            resolve(&[(0, five), (2, also_five), (1, compared(6, "2"))], &[0, 1, 2]),
            value,
            "something newer that no quorum holds yet"
        );
        assert_eq!(
            resolve(&[(0, with_value(4, Some("0"), None)), (2, also_five), (1, also_five)], &[0, 1, 2]),
            Resolution::Unresolved,
            "the node that sends the value is behind"
        );
        assert_eq!(resolve(&[(0, five), (2, compared(5, "22"))], &[0, 1, 2]), Resolution::Unresolved, "corruption");
        let (ended, running) = (with_value(5, Some("1"), Some(1_000)), with_value(5, Some("1"), Some(1_001)));
        assert_eq!(resolve(&[(0, ended), (2, ended)], &[0, 1, 2]), Resolution::Unresolved, "expired");
        assert_eq!(resolve(&[(0, running), (2, running)], &[0, 1, 2]), value);
        let deleted = with_value(7, None, None);
        assert_eq!(resolve(&[(0, deleted), (2, deleted)], &[0, 1, 2]), Resolution::Absent);
        assert_eq!(resolve(&[(0, deleted)], &[0, 1, 2]), Resolution::Unresolved);
        assert_eq!(resolve(&[(0, nothing()), (2, nothing())], &[0, 1, 2]), Resolution::Absent, "mere promises");
        assert_eq!(resolve(&[(0, nothing())], &[0, 1]), Resolution::Unresolved, "a home is missing");
        assert_eq!(resolve(&[(7, five), (8, five)], &[7, 8]), Resolution::Unresolved, "not of the list");
    }

    #[test]
    fn while_the_ring_changes_only_voters_count_and_each_list_needs_a_majority() {
        let list = |nodes| register::paxos::quorum::List { nodes, homes: 2 };
        let (old, new) = (list(&[0, 1, 2]), list(&[0, 3, 4]));
        let is_value = |(lists, nodes): (register::Lists, Vec<usize>), holders: &[usize]| {
            let names = Vec::new();
            let copies: Vec<_> = holders.iter().map(|&node| (node, with_value(5, Some("1"), None))).collect();
            let resolution = resolve(&Preference { nodes, names, lists }, &copies, |_| true, 0);
            matches!(resolution, Resolution::Value { .. })
        };
        let (copying, joint) = (register::Lists::copying(old, new), register::Lists::joint(old, new));
        assert!(is_value(copying.clone(), &[0, 1]) && !is_value(copying, &[0, 3, 4]));
        assert!(!is_value(joint.clone(), &[0, 1, 2]) && !is_value(joint.clone(), &[0, 3, 4]));
        assert!(is_value(joint, &[0, 1, 3]));
    }

    /// A page of these keys, all with the same state.
    fn page(keys: &'static [&'static str], end: bool) -> ScanPage {
        let records: Vec<_> = keys.iter().map(|key| ScanRecord { key, ..nothing() }).collect();
        ScanPage::of(end, &records)
    }

    /// The keys that are resolved, with the nodes that hold them, and the bound.
    fn merged(pages: &[Option<ScanPage>], reverse: bool, wanted: usize) -> (Vec<(String, Vec<usize>)>, Option<String>) {
        let records: Vec<_> =
            pages.iter().map(|page| page.as_ref().map(|page| page.records(reverse).unwrap())).collect();
        let bound = safe_bound(pages, &records, reverse);
        let holders = std::cell::RefCell::new(Vec::new());
        let range = ScanRange { space: KeySpace::Data, prefix: String::new(), after: None, reverse };
        let merged = merge_pages(&records, bound, &range, wanted, |key, copies| {
            let nodes = copies.iter().map(|(node, _)| *node).collect();
            holders.borrow_mut().push((key.to_owned(), nodes));
            Resolution::Value { value: "1", version: ballot(1) }
        });
        assert_eq!(merged.len(), holders.borrow().len());
        (holders.into_inner(), bound.map(str::to_owned))
    }

    #[test]
    fn only_keys_that_every_page_reaches_are_resolved() {
        let expected = |keys: &[(&str, &[usize])]| -> Vec<(String, Vec<usize>)> {
            keys.iter().map(|(key, nodes)| ((*key).to_owned(), nodes.to_vec())).collect()
        };
        let pages = [
            Some(page(&["da", "db", "dd"], false)),
            None,
            Some(page(&["da", "dc", "de"], false)),
            Some(page(&["db"], true)),
        ];
        let all: &[(&str, &[usize])] = &[("da", &[0, 2]), ("db", &[0, 3]), ("dc", &[2]), ("dd", &[0])];
        assert_eq!(merged(&pages, false, 9), (expected(all), Some("dd".to_owned())));
        assert_eq!(merged(&pages, false, 2).0, expected(&all[..2]), "as many as wanted");
        let backwards = [Some(page(&["de", "db", "da"], false)), Some(page(&["de", "dc"], false))];
        assert_eq!(merged(&backwards, true, 9), (expected(&[("de", &[0, 1]), ("dc", &[1])]), Some("dc".to_owned())));
        let ended = [Some(page(&["da", "la"], true)), Some(page(&[], true))];
        assert_eq!(merged(&ended, false, 9), (expected(&[("da", &[0])]), None), "no locks");
    }

    #[test]
    fn a_page_out_of_order_is_rejected() {
        assert!(page(&["da", "db"], true).records(false).is_ok());
        assert!(page(&["db", "da"], true).records(true).is_ok());
        for (keys, reverse) in
            [(["db", "da"], false), (["da", "db"], true), (["da", "da"], false), (["da", "da"], true)]
        {
            let records: Vec<_> = keys.iter().map(|key| ScanRecord { key, ..nothing() }).collect();
            assert!(ScanPage::of(true, &records).records(reverse).is_err(), "{keys:?} {reverse}");
        }
    }
}
