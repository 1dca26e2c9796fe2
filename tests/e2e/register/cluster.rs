//! Three kvstores and two kvfronts as real programs, with a proxy on every connection between them, and the faults that tests can cause.
//!
//! Tests refer to nodes by number: stores 0 to 2 (and more that may join), fronts 0 and 1. Blocking work, such as starting a program, runs where it delays neither
//! the proxies nor the clients.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, RwLock};
use std::time::{Duration, Instant};

use reqwest::Client;
use serde_json::Value;
use tempfile::TempDir;
use test_support::proxy::{Proxy, Wire};
use tokio::task::block_in_place;

use super::soak::SOAK_SEC;
use crate::process::{Process, program, wait_until};
use crate::system::{body, client};

/// Runs a kvstore whose disk can be made full.
const START_KVSTORE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/register/start-kvstore");
/// Number of kvstores.
pub(crate) const STORES: usize = 3;
/// Number of kvfronts.
pub(crate) const FRONTS: usize = 2;
/// How long the cluster may take until both kvfronts serve.
const READY_WITHIN: Duration = Duration::from_secs(20);
/// How long a returning node may take until every kvfront considers it healthy. This includes refilling an empty disk after a long soak.
const BACK_WITHIN: Duration = Duration::from_secs(60);
/// How often the status of the cluster is requested.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// Bytes that each file on a "full" disk can still grow to: less than one page of the database.
const FULL_DISK_BYTES: u64 = 1_024;
/// Page size of kvstore's SQLite databases.
const PAGE_BYTES: u64 = 4_096;
/// A program, its settings, and its files.
#[derive(Debug)]
struct Place {
    process: Option<Process>,
    settings: Vec<(String, String)>,
    clock_file: PathBuf,
}

impl Place {
    fn new(dir: &Path, name: &str, settings: Vec<(String, String)>) -> Self {
        let clock_file = dir.join(format!("{name}.clock"));
        let mut settings = settings;
        settings.push(("TEST_CLOCK_OFFSET_FILE".to_owned(), text(&clock_file)));
        // In a long run, the test's own lines should stay visible. So leave out the warnings about nodes that are killed and writes that
        // fail on purpose.
        if std::env::var_os(SOAK_SEC).is_some() {
            settings.push(("LOG".to_owned(), "error,kvstore::storage::health=off".to_owned()));
        }
        Self {
            process: None,
            settings,
            clock_file,
        }
    }

    /// Starts the program on a free port. Another process may have taken the old port, so the port may change.
    fn start(&mut self, program: &str, further: &[(&str, &str)]) -> SocketAddr {
        self.kill();
        let settings: Vec<_> = self.settings.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        let process = block_in_place(|| Process::server(program, &[&settings, further].concat()));
        let addr = process.addr.expect("a server has an address");
        self.process = Some(process);
        addr
    }

    fn start_store(&mut self, programs: &Path) -> SocketAddr {
        self.start(START_KVSTORE, &[("KVSTORE_PROGRAM", &text(&programs.join("kvstore")))])
    }

    fn kill(&mut self) {
        block_in_place(|| drop(self.process.take()));
    }

    fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            block_in_place(|| process.stop());
        }
    }

    fn signal(&self, name: &str) {
        let process = self.process.as_ref().expect("it runs");
        block_in_place(|| process.signal(name));
    }

    /// Sets the error of the program's clock. The file is replaced atomically, because a program may read it at any moment.
    fn set_clock_offset(&self, ms: i64) {
        let new = self.clock_file.with_extension("new");
        fs::write(&new, ms.to_string()).expect("a temporary file");
        fs::rename(&new, &self.clock_file).expect("a rename in a temporary folder");
    }
}

/// The cluster. Dropping it ends all its programs.
#[derive(Debug)]
pub(crate) struct Cluster {
    /// The folder from which programs are started.
    pub(crate) programs: PathBuf,
    stores: Vec<Place>,
    fronts: Vec<Place>,
    /// By front, then by store.
    wires: Vec<Vec<Proxy>>,
    /// The current URLs of the fronts, which the clients use.
    pub(crate) front_urls: Arc<RwLock<Vec<String>>>,
    pub(crate) http: Client,
    /// Incarnations of stores whose disks were lost.
    lost: BTreeSet<String>,
    dir: TempDir,
}

impl Cluster {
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
        let dir = tempfile::tempdir().expect("a temporary folder");
        let mut stores: Vec<_> = (0..STORES)
            .map(|n| Place::new(dir.path(), &format!("store{n}"), store_settings(dir.path(), n)))
            .collect();
        let addrs: Vec<_> = stores.iter_mut().map(|store| store.start_store(&programs)).collect();
        let wires = lay_wires(&addrs).await;
        let fronts = (0..FRONTS)
            .map(|n| {
                let mut settings = vec![("BACKENDS".to_owned(), backends(&wires[n]))];
                settings.extend(front_settings.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())));
                Place::new(dir.path(), &format!("front{n}"), settings)
            })
            .collect();
        let mut cluster = Self {
            programs,
            stores,
            fronts,
            wires,
            front_urls: Arc::new(RwLock::new(vec![String::new(); FRONTS])),
            http: client(),
            lost: BTreeSet::new(),
            dir,
        };
        for front in 0..FRONTS {
            cluster.start_front(front);
        }
        for front in 0..FRONTS {
            cluster.front_is_ready(front).await;
        }
        cluster
    }

    /// Starts further stores, which are in no ring, until there are so many.
    pub(crate) async fn start_spare_stores(&mut self, stores: usize) {
        for n in self.stores.len()..stores {
            let mut store = Place::new(self.dir.path(), &name(n), store_settings(self.dir.path(), n));
            let addr = store.start_store(&self.programs);
            self.stores.push(store);
            for wires in &mut self.wires {
                wires.push(Proxy::start(addr).await);
            }
        }
    }

    /// The URL under which a store joins the ring. All fronts whose `BACKENDS` do not name the store use it.
    pub(crate) fn shared_url(&self, store: usize) -> String {
        format!("http://{}", self.wires[0][store].addr)
    }

    pub(crate) fn kill_store(&mut self, n: usize) {
        self.stores[n].kill();
    }

    pub(crate) fn start_store(&mut self, n: usize) {
        let addr = self.stores[n].start_store(&self.programs);
        self.redirect(n, addr);
    }

    pub(crate) fn store_addr(&self, n: usize) -> SocketAddr {
        self.stores[n]
            .process
            .as_ref()
            .and_then(|process| process.addr)
            .expect("it runs")
    }

    /// Starts a further kvfront, whose `BACKENDS` gives each store the URL of the next one.
    pub(crate) fn start_mistaken_front(&self, stores: &BTreeSet<usize>) -> Process {
        let pairs = stores.iter().zip(stores.iter().cycle().skip(1));
        let entries: Vec<_> = pairs
            .map(|(&own, &next)| format!("{}={}", name(own), self.store_url(next)))
            .collect();
        block_in_place(|| Process::server("kvfront", &[("BACKENDS", &entries.join(",")), ("LOG", "off")]))
    }

    /// Makes the URLs of a store lead to this address.
    pub(crate) fn redirect(&self, n: usize, addr: SocketAddr) {
        for wires in &self.wires {
            wires[n].lead_to(addr);
        }
    }

    pub(crate) fn pause_store(&self, n: usize) {
        self.stores[n].signal("STOP");
    }

    pub(crate) fn resume_store(&self, n: usize) {
        self.stores[n].signal("CONT");
    }

    pub(crate) fn kill_front(&mut self, n: usize) {
        self.fronts[n].kill();
    }

    pub(crate) fn start_front(&mut self, n: usize) {
        let addr = self.fronts[n].start(&text(&self.programs.join("kvfront")), &[]);
        self.front_urls.write().expect("nobody panics with it")[n] = format!("http://{addr}");
    }

    pub(crate) fn pause_front(&self, n: usize) {
        self.fronts[n].signal("STOP");
    }

    pub(crate) fn resume_front(&self, n: usize) {
        self.fronts[n].signal("CONT");
    }

    /// Changes the connections from every front to a store.
    pub(crate) fn wire_store(&self, store: usize, wire: Wire) {
        for wires in &self.wires {
            wires[store].set(wire);
        }
    }

    /// Changes the connection from one front to one store.
    pub(crate) fn wire(&self, front: usize, store: usize, wire: Wire) {
        self.wires[front][store].set(wire);
    }

    /// Closes every open connection between a store and the fronts.
    pub(crate) fn sever_store(&self, store: usize) {
        for wires in &self.wires {
            wires[store].sever();
        }
    }

    pub(crate) fn set_store_clock(&self, n: usize, offset_ms: i64) {
        self.stores[n].set_clock_offset(offset_ms);
    }

    pub(crate) fn set_front_clock(&self, n: usize, offset_ms: i64) {
        self.fronts[n].set_clock_offset(offset_ms);
    }

    /// Stops a store and deletes its disk, so that it starts with an empty one. Before that, asks the others for its incarnation, to
    /// recognise outdated status reports.
    pub(crate) async fn lose_disk(&mut self, n: usize) {
        self.kill_store(n);
        for front in 0..FRONTS {
            let incarnation = self.node_view(front, n).await["incarnation"].clone();
            self.lost.extend(incarnation.as_str().map(str::to_owned));
        }
        let name = database(self.dir.path(), n)
            .file_name()
            .map(std::ffi::OsStr::to_owned)
            .expect("a name");
        for file in fs::read_dir(self.dir.path()).expect("the folder of the cluster") {
            let file = file.expect("a file").path();
            if file
                .file_name()
                .is_some_and(|file| text(Path::new(file)).starts_with(&text(Path::new(&name))))
            {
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
    pub(crate) fn start_on_damage(&mut self, n: usize) {
        // A proper stop moves everything from the write-ahead log into the database file.
        self.stores[n].stop();
        let path = database(self.dir.path(), n);
        let file = fs::File::options().write(true).open(&path).expect("a database");
        let pages = file.metadata().expect("an open file").len() / PAGE_BYTES;
        assert!(pages > 2, "{pages} pages are too few to be damaged in the middle");
        let nonsense = vec![0xa5; usize::try_from(PAGE_BYTES).expect("a small number")];
        for page in (1..pages).step_by(2) {
            file.write_all_at(&nonsense, page * PAGE_BYTES)
                .expect("room for the same bytes");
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

    pub(crate) fn front(&self, n: usize) -> &Process {
        self.fronts[n].process.as_ref().expect("it runs")
    }

    pub(crate) fn front_url(&self, n: usize) -> String {
        self.front_urls.read().expect("nobody panics with it")[n].clone()
    }

    pub(crate) fn store_url(&self, n: usize) -> String {
        self.stores[n].process.as_ref().expect("it runs").url()
    }

    /// Waits until a front knows enough clocks to serve.
    pub(crate) async fn front_is_ready(&self, n: usize) {
        let url = format!("{}/ready", self.front_url(n));
        wait_until(READY_WITHIN, "kvfront is ready", async || {
            self.http
                .get(&url)
                .send()
                .await
                .is_ok_and(|answer| answer.status().is_success())
        })
        .await;
    }

    /// `/cluster` as reported by a front, or null if it does not answer.
    pub(crate) async fn view(&self, front: usize) -> Value {
        match self.http.get(format!("{}/cluster", self.front_url(front))).send().await {
            Ok(answer) if answer.status() == 200 => body(answer).await,
            _ => Value::Null,
        }
    }

    /// A store's entry in `/cluster`.
    pub(crate) async fn node_view(&self, front: usize, store: usize) -> Value {
        let view = self.view(front).await;
        let nodes = view["nodes"].as_array().cloned().unwrap_or_default();
        let is_it = |node: &Value| node["name"] == *name(store);
        nodes.into_iter().find(is_it).unwrap_or(Value::Null)
    }

    /// Waits until every front reports that all stores are healthy and vote, and that no hints are left. Then the next fault may begin.
    pub(crate) async fn whole(&self) -> Duration {
        let mut last = Value::Null;
        let begun = Instant::now();
        loop {
            let (mut whole, mut epoch) = (true, None);
            for front in 0..FRONTS {
                let view = self.view(front).await;
                if !self.is_whole(&view) || *epoch.get_or_insert_with(|| view["epoch"].clone()) != view["epoch"] {
                    whole = false;
                    last = view;
                }
            }
            if whole {
                return begun.elapsed();
            }
            assert!(
                begun.elapsed() < BACK_WITHIN,
                "the cluster is not whole within {BACK_WITHIN:?}: {last:#}"
            );
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// True if all stores are up and vote, no report is about a store before it lost its disk, no change of the ring is under way,
    /// and no hints are left.
    fn is_whole(&self, view: &Value) -> bool {
        let nodes = view["nodes"].as_array().map_or(&[][..], Vec::as_slice);
        let is_of_today = |node: &Value| node["incarnation"].as_str().is_some_and(|is| !self.lost.contains(is));
        let well = |node: &Value| node["up"] == true && node["standing"] == "voting" && is_of_today(node);
        let is_at_rest = view["phase"] == "settled" && view["change"]["tidying"] == false;
        (STORES..=self.stores.len()).contains(&nodes.len())
            && is_at_rest
            && nodes.iter().all(well)
            && view["hints_waiting"] == 0
    }
}

pub(crate) fn built_programs() -> PathBuf {
    program("kvstore").with_file_name("")
}

/// The proxies, by front and store.
async fn lay_wires(stores: &[SocketAddr]) -> Vec<Vec<Proxy>> {
    let mut wires = Vec::new();
    for _ in 0..FRONTS {
        let mut own = Vec::new();
        for store in stores {
            own.push(Proxy::start(*store).await);
        }
        wires.push(own);
    }
    wires
}

/// The value of `BACKENDS` for a front with these proxies. The names are the same for all fronts, but the addresses differ.
fn backends(wires: &[Proxy]) -> String {
    let entry = |(n, wire): (usize, &Proxy)| format!("{}=http://{}", name(n), wire.addr);
    wires.iter().enumerate().map(entry).collect::<Vec<_>>().join(",")
}

pub(crate) fn name(store: usize) -> String {
    format!("store{store}")
}

fn store_settings(dir: &Path, n: usize) -> Vec<(String, String)> {
    vec![
        ("DB_FILE".to_owned(), text(&database(dir, n))),
        ("PID_FILE".to_owned(), text(&pid_file(dir, n))),
    ]
}

fn database(dir: &Path, n: usize) -> PathBuf {
    dir.join(format!("{n}.db"))
}

fn pid_file(dir: &Path, n: usize) -> PathBuf {
    dir.join(format!("{n}.pid"))
}

fn text(path: &Path) -> String {
    path.to_str().expect("UTF-8").to_owned()
}
