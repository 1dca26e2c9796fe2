//! Three kvstores and two kvfronts as real programs, with a proxy on every connection between them, and the faults that tests can cause.
//!
//! Tests refer to nodes by number: stores 0 to 2 (and more that may join), fronts 0 and 1. Blocking work, such as starting a
//! program, runs where it delays neither the proxies nor the clients.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::ops::Deref;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use serde_json::Value;

use test_support::proxy::{Link, Proxy, Wire};
use tokio::task::block_in_place;

use super::soak::SOAK_SEC;
use crate::cluster::{Cluster, Layout, temp_dir};
use crate::process::{Launch, Process, program};
use crate::system::body;

/// Runs a kvstore whose disk can be made full.
const START_KVSTORE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/register/start-kvstore");
/// Number of kvstores.
pub(crate) const STORES: usize = 3;
/// Number of kvfronts.
pub(crate) const FRONTS: usize = 2;
/// How long a returning node may take until every kvfront considers it healthy. This includes refilling an empty disk after a long soak.
const HEALTHY_WITHIN: Duration = Duration::from_secs(60);
/// How often the status of the cluster is requested.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// Bytes that each file on a "full" disk can still grow to: less than one page of the database.
const FULL_DISK_BYTES: u64 = 1_024;
/// Page size of kvstore's SQLite databases.
const PAGE_BYTES: u64 = 4_096;

/// A cluster with the state that its faults need.
#[derive(Debug)]
pub(crate) struct FaultyCluster {
    cluster: Cluster,
    /// The folder from which programs are started.
    pub(crate) programs: PathBuf,
    /// The current URLs of the fronts, which the clients use.
    pub(crate) front_urls: Arc<RwLock<Vec<String>>>,
    /// Incarnations of stores whose disks were lost.
    lost: BTreeSet<String>,
}

impl Deref for FaultyCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl FaultyCluster {
    /// Starts a cluster and waits until it serves.
    pub(crate) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    /// Like [`Self::start`], with more settings for the kvfronts.
    pub(crate) async fn start_with(front_settings: &[(&str, &str)]) -> Self {
        Self::start_from(built_programs(), front_settings).await
    }

    /// Like [`Self::start_with`], with the programs in this folder.
    pub(crate) async fn start_from(programs: PathBuf, front_settings: &[(&str, &str)]) -> Self {
        let mut layout = Layout::named(temp_dir(), ["store0", "store1", "store2"], "NAME.db");
        let dir = layout.dir.path();
        let front = |n| {
            let mut front = Launch::new(&text(&programs.join("kvfront")), front_settings);
            add_common_settings(&mut front, dir, &format!("front{n}"));
            front
        };
        layout.fronts = (0..FRONTS).map(front).collect();
        layout.stores = (0..STORES).map(|n| store_launch(dir, &programs, n)).collect();
        layout.link = Some(Link::default());
        let cluster = layout.start().await;
        cluster.ready().await;
        Self {
            front_urls: Arc::new(RwLock::new(cluster.fronts.iter().map(Process::url).collect())),
            cluster,
            programs,
            lost: BTreeSet::new(),
        }
    }

    /// Starts further stores, which are in no ring, until there are `count` in all.
    pub(crate) async fn start_spare_stores(&mut self, count: usize) {
        for n in self.stores.len()..count {
            let store = store_launch(self.dir.path(), &self.programs, n);
            self.cluster.stores.push(block_in_place(|| store.server()));
            let addr = self.store_addr(n);
            for proxies in &mut self.cluster.proxies {
                proxies.push(Proxy::start(addr).await);
            }
        }
    }

    /// The URL under which a store joins the ring. All fronts whose `BACKENDS` do not name the store use it.
    pub(crate) fn shared_url(&self, store: usize) -> String {
        format!("http://{}", self.proxies[0][store].addr)
    }

    pub(crate) fn kill_store(&mut self, n: usize) {
        block_in_place(|| self.cluster.stores[n].kill());
    }

    /// Restarts a store on a new port.
    pub(crate) fn start_store(&mut self, n: usize) {
        let store = store_launch(self.dir.path(), &self.programs, n);
        self.kill_store(n);
        self.cluster.stores[n] = block_in_place(|| store.server());
        self.redirect(n, self.store_addr(n));
    }

    pub(crate) fn store_addr(&self, n: usize) -> SocketAddr {
        self.stores[n].addr.expect("a server has an address")
    }

    /// Starts a further kvfront, whose `BACKENDS` gives each store the URL of the next one.
    pub(crate) fn start_front_with_swapped_urls(&self, stores: &BTreeSet<usize>) -> Process {
        let pairs = stores.iter().zip(stores.iter().cycle().skip(1));
        let entries: Vec<_> = pairs.map(|(&own, &next)| format!("{}={}", name(own), self.store_url(next))).collect();
        block_in_place(|| Process::server("kvfront", &[("BACKENDS", &entries.join(",")), ("LOG", "off")]))
    }

    /// Makes the URLs of a store lead to this address.
    pub(crate) fn redirect(&self, n: usize, addr: SocketAddr) {
        for proxies in &self.proxies {
            proxies[n].lead_to(addr);
        }
    }

    pub(crate) fn pause_store(&self, n: usize) {
        self.stores[n].signal("STOP");
    }

    pub(crate) fn resume_store(&self, n: usize) {
        self.stores[n].signal("CONT");
    }

    pub(crate) fn kill_front(&mut self, n: usize) {
        block_in_place(|| self.cluster.fronts[n].kill());
    }

    /// Restarts a front on a new port.
    pub(crate) fn start_front(&mut self, n: usize) {
        let mut front = self.fronts[n].launch.clone();
        front.program = text(&self.programs.join("kvfront"));
        self.kill_front(n);
        self.cluster.fronts[n] = block_in_place(|| front.server());
        self.front_urls.write()[n] = self.front_url(n);
    }

    pub(crate) fn pause_front(&self, n: usize) {
        self.fronts[n].signal("STOP");
    }

    pub(crate) fn resume_front(&self, n: usize) {
        self.fronts[n].signal("CONT");
    }

    /// Changes the connections from every front to a store.
    pub(crate) fn set_store_wires(&self, store: usize, wire: Wire) {
        for proxies in &self.proxies {
            proxies[store].set(wire);
        }
    }

    /// Changes the connection from one front to one store.
    pub(crate) fn wire(&self, front: usize, store: usize, wire: Wire) {
        self.proxies[front][store].set(wire);
    }

    /// Closes every open connection between a store and the fronts.
    pub(crate) fn close_store_connections(&self, store: usize) {
        for proxies in &self.proxies {
            proxies[store].sever();
        }
    }

    pub(crate) fn set_store_clock(&self, n: usize, offset_ms: i64) {
        set_clock_offset(self.dir.path(), &name(n), offset_ms);
    }

    pub(crate) fn set_front_clock(&self, n: usize, offset_ms: i64) {
        set_clock_offset(self.dir.path(), &format!("front{n}"), offset_ms);
    }

    /// Stops a store and deletes its disk, so that it starts with an empty one. Before that, reads its incarnation from the fronts, to
    /// recognise outdated status reports.
    pub(crate) async fn lose_disk(&mut self, n: usize) {
        self.kill_store(n);
        for front in 0..FRONTS {
            let incarnation = self.node_view(front, n).await["incarnation"].clone();
            self.lost.extend(incarnation.as_str().map(str::to_owned));
        }
        let database = text(&self.database(n));
        for file in fs::read_dir(self.dir.path()).expect("the folder of the cluster") {
            let file = file.expect("a file").path();
            if text(&file).starts_with(&database) {
                fs::remove_file(&file).unwrap_or_else(|error| panic!("cannot remove {file:?}: {error}"));
            }
        }
    }

    /// Replaces a store's disk by an empty one.
    pub(crate) async fn replace_disk(&mut self, n: usize) {
        self.lose_disk(n).await;
        self.start_store(n);
    }

    /// Stops a store, overwrites every second page of its database, and starts it again.
    pub(crate) fn restart_with_damage(&mut self, n: usize) {
        // A proper stop moves everything from the write-ahead log into the database file.
        block_in_place(|| self.cluster.stores[n].stop());
        let path = database(self.dir.path(), n);
        let file = fs::File::options().write(true).open(&path).expect("a database");
        let pages = file.metadata().expect("an open file").len() / PAGE_BYTES;
        assert!(pages > 2, "{pages} pages are too few to be damaged in the middle");
        let junk = vec![0xa5; usize::try_from(PAGE_BYTES).expect("a small number")];
        for page in (1..pages).step_by(2) {
            file.write_all_at(&junk, page * PAGE_BYTES).expect("room for the same bytes");
        }
        self.start_store(n);
    }

    /// Makes every write of a store fail as on a full disk, or lets writes succeed again.
    pub(crate) fn fill_disk(&self, n: usize, full: bool) {
        let pid = self.store_pid(n);
        let limit = if full {
            format!("--fsize={FULL_DISK_BYTES}:unlimited")
        } else {
            "--fsize=unlimited:unlimited".to_owned()
        };
        let status = block_in_place(|| Command::new("prlimit").args(["--pid", &pid, &limit]).status());
        let status = status.expect("this test needs prlimit: install the package util-linux");
        assert!(status.success(), "prlimit {limit} of {pid}");
    }

    /// The process id of a store.
    pub(crate) fn store_pid(&self, n: usize) -> String {
        let pid = fs::read_to_string(pid_file(self.dir.path(), n)).expect("the store was started");
        pid.trim().to_owned()
    }

    pub(crate) fn database(&self, n: usize) -> PathBuf {
        database(self.dir.path(), n)
    }

    pub(crate) fn front_url(&self, n: usize) -> String {
        self.fronts[n].url()
    }

    pub(crate) fn store_url(&self, n: usize) -> String {
        self.stores[n].url()
    }

    /// `/cluster` as reported by a front, or null if it does not respond.
    pub(crate) async fn view(&self, front: usize) -> Value {
        match self.http.get(format!("{}/cluster", self.front_url(front))).send().await {
            Ok(response) if response.status() == 200 => body(response).await,
            _ => Value::Null,
        }
    }

    /// A store's entry in `/cluster`.
    pub(crate) async fn node_view(&self, front: usize, store: usize) -> Value {
        let view = self.view(front).await;
        let nodes = view["nodes"].as_array().cloned().unwrap_or_default();
        let has_name = |node: &Value| node["name"] == *name(store);
        nodes.into_iter().find(has_name).unwrap_or(Value::Null)
    }

    /// Waits until every front reports that all stores are healthy and vote, and that no hints are left. Then the next fault may begin.
    pub(crate) async fn wait_until_healthy(&self) -> Duration {
        let mut last = Value::Null;
        let begun = Instant::now();
        loop {
            let (mut is_healthy, mut epoch) = (true, None);
            for front in 0..FRONTS {
                let view = self.view(front).await;
                if !self.is_healthy(&view) || *epoch.get_or_insert_with(|| view["epoch"].clone()) != view["epoch"] {
                    is_healthy = false;
                    last = view;
                }
            }
            if is_healthy {
                return begun.elapsed();
            }
            assert!(begun.elapsed() < HEALTHY_WITHIN, "the cluster is not healthy within {HEALTHY_WITHIN:?}: {last:#}");
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// True if all stores are up and vote, no report is about a store before it lost its disk, no change of the ring is under way,
    /// and no hints are left.
    fn is_healthy(&self, view: &Value) -> bool {
        let nodes = view["nodes"].as_array().map_or(&[][..], Vec::as_slice);
        let is_current = |node: &Value| node["incarnation"].as_str().is_some_and(|is| !self.lost.contains(is));
        let is_voting = |node: &Value| node["up"] == true && node["standing"] == "voting" && is_current(node);
        let is_settled = view["phase"] == "settled" && view["change"]["tidying"] == false;
        (STORES..=self.stores.len()).contains(&nodes.len())
            && is_settled
            && nodes.iter().all(is_voting)
            && view["hints_waiting"] == 0
    }
}

pub(crate) fn built_programs() -> PathBuf {
    program("kvstore").with_file_name("")
}

pub(crate) fn name(store: usize) -> String {
    format!("store{store}")
}

fn store_launch(dir: &Path, programs: &Path, n: usize) -> Launch {
    let settings = [
        ("DB_FILE", &*text(&database(dir, n))),
        ("PID_FILE", &*text(&pid_file(dir, n))),
        ("KVSTORE_PROGRAM", &*text(&programs.join("kvstore"))),
    ];
    let mut store = Launch::new(START_KVSTORE, &settings);
    add_common_settings(&mut store, dir, &name(n));
    store
}

fn add_common_settings(launch: &mut Launch, dir: &Path, name: &str) {
    launch.set(&[("TEST_CLOCK_OFFSET_FILE", &text(&clock_file(dir, name)))]);
    // In a long run, the test's own lines should stay visible. So leave out the warnings about nodes that are killed and writes that
    // fail on purpose.
    if std::env::var_os(SOAK_SEC).is_some() {
        launch.set(&[("LOG", "error,kvstore::storage::health=off")]);
    }
}

/// Sets the error of a program's clock. The file is replaced atomically, because the program may read it at any moment.
fn set_clock_offset(dir: &Path, name: &str, offset_ms: i64) {
    let new = dir.join(format!("{name}.new"));
    fs::write(&new, offset_ms.to_string()).expect("a temporary file");
    fs::rename(&new, clock_file(dir, name)).expect("a rename in a temporary folder");
}

fn clock_file(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}.clock"))
}

fn database(dir: &Path, n: usize) -> PathBuf {
    dir.join(format!("{}.db", name(n)))
}

fn pid_file(dir: &Path, n: usize) -> PathBuf {
    dir.join(format!("{n}.pid"))
}

fn text(path: &Path) -> String {
    path.to_str().expect("UTF-8").to_owned()
}
