//! Tests of the whole store on real files.

mod adoption;
mod damage;
mod durability;
mod expiry;
mod failures;
mod group_commit;
mod lists;
mod log;
mod membership;
mod migration;
mod model;
mod refill;
mod serving;
mod speed;
mod sweep;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use proptest::prelude::*;
use register::command::{Answer, Command};
use register::membership::{NodeRequest, NodeStatus};
use register::message::{Held, List, PageReply, Reply, Request};
use register::paxos::acceptor;
use register::reconfiguration::{Adoption, Stage};
use register::{Ballot, Epoch, HlcTime, Key, RequestId, Standing, State};
use service::metrics::Metrics;
use tempfile::TempDir;

use super::database::{open, rows, schema};
use super::write::job::Job;
use super::*;
use crate::test_documents::{adoption, epoch, layout};
use service::clock::system_clock;

/// Deadline of every wait in these tests.
const TIMEOUT: Duration = Duration::from_secs(20);

struct Bench {
    dir: TempDir,
    cache: CacheLimits,
}

impl Bench {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap(), cache: CacheLimits { items: 100, bytes: 1 << 20 } }
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("kv.db")
    }

    /// The store of a node that votes.
    async fn open(&self) -> Store {
        self.open_at(&self.path()).await
    }

    async fn open_at(&self, path: &Path) -> Store {
        let store = Store::open(path, self.options()).unwrap();
        admit(&store).await;
        store
    }

    /// The store as a new process opens it.
    fn open_unadmitted(&self) -> Store {
        Store::open(&self.path(), self.options()).unwrap()
    }

    fn options(&self) -> StoreOptions {
        StoreOptions {
            cache: self.cache,
            max_clock_skew_ms: 500,
            wall: system_clock(),
            new_incarnation: rand::random(),
            adopt_ring: false,
            reserve_bytes: 0,
            metrics: StoreMetrics::new(&Metrics::new("kvstore")),
        }
    }
}

/// The ring of these tests.
const EPOCH: Epoch = epoch(1);

/// The epoch of a coordinator that knows the node's document.
fn own_epoch(store: &Store) -> Epoch {
    store.progress().epoch.unwrap_or(EPOCH)
}

async fn adopt(store: &Store, adoption: Adoption) -> super::cluster::placement::RingState {
    let state = store.ring(Some(adoption)).await.unwrap();
    assert_eq!(state.rejected, None);
    state
}

/// The settled document that removes the node.
fn removal(number: u64) -> Adoption {
    let mut removal = adoption(number, Stage::Settled, &[]);
    removal.document.ring = layout(&["b"]);
    removal.keeps = register::scan::Partitions::default();
    removal
}

async fn sweep(store: &Store) {
    while store.sweep_step().await.unwrap() {}
}

fn copy(time: u64, value: &str) -> Request {
    let ballot = ballot(time);
    let state = state(value, ballot);
    Request::Copy { ballot, state }
}

/// The keys of a whole list.
async fn listed(store: &Store, list: List) -> Vec<Key> {
    let page = store.page(list, 10_000).await.unwrap();
    assert!(page.end);
    page.records.into_iter().map(|record| record.key).collect()
}

fn keys_with(prefix: &str) -> List {
    List::Keys { prefix: prefix.to_owned(), after: None, reverse: false }
}

async fn admit(store: &Store) {
    let incarnation = store.progress().incarnation;
    let (done, status) = store.node(NodeRequest::Admit { incarnation, commit: 0 }, own_epoch(store)).await.unwrap();
    assert!(done && status.standing == Standing::Voting, "{status:?}");
}

fn ballot(time: u64) -> Ballot {
    Ballot { time: HlcTime::from_bits(time), incarnation: 9 }
}

fn state(value: &str, at: Ballot) -> State {
    State {
        value: Some(value.into()),
        version: at,
        fence: 0,
        expires_at_ms: None,
        lineage: register::Lineage::blind(Ballot::ZERO, RequestId(3)),
    }
}

fn accept(time: u64, value: &str) -> Request {
    let ballot = ballot(time);
    Request::Accept { ballot, state: state(value, ballot), blind: true, reserve: None, hint_for: None }
}

fn tombstone(time: u64) -> Request {
    let mut request = accept(time, "");
    if let Request::Accept { state, .. } = &mut request {
        state.value = None;
    }
    request
}

fn ending(time: u64, expires_at_ms: u64) -> Request {
    let mut request = accept(time, "1");
    if let Request::Accept { state, .. } = &mut request {
        state.expires_at_ms = Some(expires_at_ms);
    }
    request
}

fn hint(time: u64, value: &str) -> Request {
    let ballot = ballot(time);
    let hint_for = Some("http://home:9000".into());
    Request::Accept { ballot, state: state(value, ballot), blind: true, reserve: None, hint_for }
}

async fn one(store: &Store, key: &Key, request: Request) -> Reply {
    store.decide(own_epoch(store), vec![(key.clone(), request)]).await.unwrap().pop().unwrap()
}

/// The responses to a coordinator that reads these keys in full.
async fn read(store: &Store, keys: &[Key]) -> Vec<Reply> {
    let reads: Vec<_> = keys.iter().map(|key| (key.clone(), Request::Read)).collect();
    store.read(own_epoch(store), &reads).await.unwrap()
}

async fn held(store: &Store, key: &Key) -> Held {
    match read(store, std::slice::from_ref(key)).await.pop() {
        Some(Reply::Holds(held)) => held,
        other => panic!("{other:?}"),
    }
}

fn value(held: &Held) -> Option<&str> {
    held.state.as_ref()?.value.as_deref()
}

/// Copies the files as a crash at this moment would leave them, under other names.
fn crash_copy(from: &Path, to: &Path) {
    let name = |path: &Path| path.file_name().unwrap().to_str().unwrap().to_owned();
    for file in std::fs::read_dir(from.parent().unwrap()).unwrap() {
        let file = file.unwrap().path();
        if let Some(suffix) = name(&file).strip_prefix(&name(from))
            && (suffix.is_empty() || suffix == "-wal" || suffix.starts_with("-segment-"))
        {
            std::fs::copy(&file, format!("{}{suffix}", to.display())).unwrap();
        }
    }
}
