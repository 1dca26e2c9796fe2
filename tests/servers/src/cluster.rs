//! Servers and their files, started as their `main` would start them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use clap::Parser;
use kvstore::{SIMULATED_DISK, SimulatedDisk};
use serde_json::{Value, json};
use service::Shutdown;
use virtual_time::kernel::{Pid, kernel};
use virtual_time::{Machine, disk, eventually, note, scheduler, secs};

use crate::client::Api;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Program {
    Kvstore,
    Kvfront,
}

/// A program with its settings, and a folder of its name. It dereferences to a client of it.
pub struct Server {
    pub name: String,
    pub machine: Machine,
    /// The flags of its next start, separated by spaces.
    pub flags: RefCell<String>,
    pub program: Program,
    pid: Pid,
    port: u16,
    api: Api,
    shutdown: RefCell<Shutdown>,
}

impl Deref for Server {
    type Target = Api;

    fn deref(&self) -> &Api {
        &self.api
    }
}

/// A copy of a server's files. The default is an empty disk.
#[derive(Default)]
pub struct Files(pub Vec<(PathBuf, Vec<u8>)>);

impl Files {
    fn add_folder(&mut self, folder: &Path) {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                self.add_folder(&path);
            } else {
                self.0.push((path.clone(), fs::read(path).unwrap()));
            }
        }
        self.0.sort();
    }
}

impl Server {
    /// Starts a new server.
    pub fn new(program: Program, name: &str, machine: Machine, flags: &str) -> Rc<Self> {
        // The memory of the real process must not influence the run.
        service::memory::set_limit(64 << 30);
        SIMULATED_DISK.get_or_init(|| SimulatedDisk {
            reads_end: disk::reads_end,
            writes_end: disk::writes_end,
            volume: disk::volume,
            memory_bytes: disk::memory_bytes,
        });
        let pid = kernel(|kernel| kernel.add_process(name, machine));
        let port = 9000 + pid.0 as u16;
        fs::create_dir(name).unwrap();
        let server = Rc::new(Self {
            name: name.to_owned(),
            flags: flags.to_owned().into(),
            api: Api::new(format!("http://{}", machine.address(port))),
            shutdown: RefCell::default(),
            machine,
            program,
            pid,
            port,
        });
        server.start();
        server
    }

    /// Its entry in `BACKENDS` or `PUT /ring`.
    pub fn entry(&self) -> String {
        format!("{}={}", self.name, self.url)
    }

    pub fn is_running(&self) -> bool {
        scheduler::is_running(self.pid)
    }

    /// Starts it again, without waiting for it.
    pub fn start(&self) {
        assert!(!self.is_running(), "{} is already running", self.name);
        note(format_args!("start {} on {:?}", self.name, self.machine));
        let (program, port, shutdown) = (self.program, self.port, Shutdown::new());
        self.reconnect();
        self.shutdown.replace(shutdown.clone());
        let (name, flags) = (self.name.clone(), self.flags.borrow().clone());
        scheduler::spawn(self.pid, async move {
            let (words, listener) = ([&*name].into_iter().chain(flags.split_whitespace()), scheduler::listen(port));
            let running = match program {
                Program::Kvfront => kvfront::run(Parser::parse_from(words), listener, shutdown),
                Program::Kvstore => {
                    let file = format!("--db-file={name}/kv.db");
                    let words = words.chain([&*file, "--disk-reserve-bytes=0"]);
                    kvstore::run(Parser::parse_from(words), listener, shutdown)
                }
            };
            if let Err(error) = running.await {
                note(format_args!("exits: {error:#}"));
            }
        });
    }

    /// SIGKILL.
    pub fn kill(&self) {
        note(format_args!("kill {}", self.name));
        // Destructors run, which they would not in a killed program. This undoes what they write.
        let files = self.copy_files();
        scheduler::kill(self.pid);
        self.write_files(&files);
    }

    /// SIGTERM. Waits for the exit, which `main` forces after 10 s.
    pub async fn stop(&self) {
        note(format_args!("stop {}", self.name));
        self.shutdown.borrow().stop();
        scheduler::resume(self.pid);
        let exited = async || (!self.is_running()).then_some(()).ok_or_else(String::new);
        if tokio::time::timeout(secs(10), eventually("exit", secs(20), exited)).await.is_err() {
            self.kill();
        }
    }

    /// SIGSTOP. Its machine still accepts connections and data for it.
    pub fn pause(&self) {
        note(format_args!("pause {}", self.name));
        kernel(|kernel| kernel.processes[self.pid.0].is_paused = true);
    }

    pub fn resume(&self) {
        note(format_args!("resume {}", self.name));
        scheduler::resume(self.pid);
    }

    /// An atomic snapshot of its disk.
    pub fn copy_files(&self) -> Files {
        let mut files = Files::default();
        files.add_folder(self.name.as_ref());
        files
    }

    pub fn replace_files(&self, files: &Files) {
        assert!(!self.is_running(), "{} has its files open", self.name);
        note(format_args!("{} gets another disk, with {} files", self.name, files.0.len()));
        self.write_files(files);
    }

    fn write_files(&self, files: &Files) {
        fs::remove_dir_all(&self.name).unwrap();
        fs::create_dir(&self.name).unwrap();
        for (path, bytes) in &files.0 {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// Each program has a machine.
    Apart,
    /// The first kvfront shares the first node's machine, and so on.
    Paired,
    OneMachine,
}

#[derive(Debug, Clone)]
pub struct Shape {
    pub nodes: usize,
    pub rf: usize,
    pub fronts: usize,
    pub placement: Placement,
    pub node_flags: String,
    pub front_flags: String,
}

impl Default for Shape {
    fn default() -> Self {
        Self {
            nodes: 3,
            rf: 2,
            fronts: 2,
            placement: Placement::Apart,
            node_flags: String::new(),
            front_flags: String::new(),
        }
    }
}

/// The availability zone of each node. Empty for a ring without zones.
pub type ZoneByNode = BTreeMap<String, String>;

/// The nodes `n0`, `n1`, … and the kvfronts `f0`, `f1`, …
#[derive(Clone)]
pub struct Cluster {
    pub nodes: Vec<Rc<Server>>,
    pub fronts: Vec<Rc<Server>>,
}

impl Cluster {
    /// Starts a new cluster, and waits until it is healthy.
    pub async fn start(shape: Shape) -> Self {
        let only = (shape.placement == Placement::OneMachine).then(Machine::add);
        let machine = || only.unwrap_or_else(Machine::add);
        let node = |at| Server::new(Program::Kvstore, &format!("n{at}"), machine(), &shape.node_flags);
        let nodes: Vec<_> = (0..shape.nodes).map(node).collect();
        let flags = front_flags(&nodes, &shape);
        let front = |at: usize| {
            let partner = nodes.get(at).filter(|_| shape.placement == Placement::Paired);
            Server::new(Program::Kvfront, &format!("f{at}"), partner.map_or_else(machine, |node| node.machine), &flags)
        };
        let cluster = Self { fronts: (0..shape.fronts).map(front).collect(), nodes };
        eventually("the cluster starts", secs(30), async || cluster.health().await).await;
        cluster
    }

    /// Puts the nodes, in order, into the zones `z0`, `z1`, … of these sizes. Without sizes it does nothing.
    pub async fn set_zones(&self, sizes: &[usize]) -> ZoneByNode {
        let zones = sizes.iter().enumerate().flat_map(|(zone, size)| vec![format!("z{zone}"); *size]);
        let zones = ZoneByNode::from_iter(self.nodes.iter().map(|node| node.name.clone()).zip(zones));
        if !zones.is_empty() {
            let entries = zones.iter().map(|(node, zone)| format!("{zone}/{node}"));
            self.change_ring(Value::from_iter(entries)).await;
        }
        zones
    }

    /// Changes the ring to these `nodes` of `PUT /ring`, and waits until every running kvfront has the new one.
    pub async fn change_ring(&self, nodes: Value) {
        let begun = self.fronts[0].request("PUT /ring", json!({"nodes": nodes})).await;
        let began_at_ms = begun.ok().unwrap()["began_at_ms"].take();
        for front in self.fronts.iter().filter(|front| front.is_running()) {
            eventually("the ring changes", secs(120), async || {
                let status = front.get("/ring/change").await.ok()?;
                let has_ended = status["began_at_ms"] == began_at_ms && status["last_change"] == "completed";
                (has_ended && status["tidying"] == false).then_some(()).ok_or(status.to_string())
            })
            .await;
        }
    }

    pub fn servers(&self) -> impl Iterator<Item = &Rc<Server>> {
        self.nodes.iter().chain(&self.fronts)
    }

    /// Succeeds if all nodes vote, and every kvfront knows that and is ready.
    pub async fn health(&self) -> Result<(), String> {
        for node in &self.nodes {
            node.get("/ready/voting").await.ok().map_err(|error| format!("{}: {error}", node.name))?;
        }
        for front in &self.fronts {
            let named = |error: String| format!("{}: {error}", front.name);
            let report = front.get("/cluster").await.ok().map_err(named)?;
            let mut nodes = report["nodes"].as_array().unwrap().iter();
            if let Some(node) = nodes.find(|node| node["up"] != true || node["standing"] != "voting") {
                return Err(named(node.to_string()));
            }
            front.get("/ready").await.ok().map_err(named)?;
        }
        Ok(())
    }
}

pub fn front_flags(nodes: &[Rc<Server>], shape: &Shape) -> String {
    let backends: Vec<String> = nodes.iter().map(|node| node.entry()).collect();
    format!("--backends={} --rf={} {}", backends.join(","), shape.rf, shape.front_flags)
}
