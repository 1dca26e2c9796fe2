//! What the clients, faults and checks of a run share.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use register::Key;
use serde_json::Value;
use tokio::sync::Mutex;
use virtual_time::kernel::kernel;
use virtual_time::{eventually, note, secs};

use super::exceptions::{Exception, Exceptions, Outage, Period, Scope};
use super::history::History;
use super::patterns::Failing;
use super::placement::Ring;
use super::plan::{Dice, Plan};
use super::report::Report;
use super::responses::Responses;
use crate::cluster::{Cluster, Server, ZoneByNode};

/// The prefix of many keys that change in bursts, and are rarely read.
pub const COLD: &str = "cold/";
/// The prefix of a few keys that all clients share.
pub const HOT: &str = "hot/";
/// The prefix of keys that are written once, and expire.
pub const EXPIRING: &str = "ttl/";
/// The prefix of keys that expire in bursts, and are not read.
pub const BRIEF: &str = "brief/";
/// The prefix of a sparse list that is scanned again and again.
pub const LIST: &str = "list/";
/// The only contended key that has a fence.
pub const FENCED: &str = "hot/fenced";
/// The name of the lock that all clients share.
pub const LOCK: &str = "lock";
/// The longest time for any repair, once no fault is left.
pub const REPAIR_TIME: Duration = secs(150);

pub struct World {
    pub plan: Plan,
    /// The nodes are those of the settled ring.
    pub cluster: RefCell<Cluster>,
    pub ring: RefCell<Rc<Ring>>,
    pub zones: RefCell<ZoneByNode>,
    pub history: History,
    pub responses: Responses,
    pub exceptions: Exceptions,
    pub report: RefCell<Report>,
    /// The cold keys have one writer at a time.
    pub cold_writer: Mutex<()>,
    pub failing: RefCell<Failing>,
    last_id: Cell<u32>,
}

impl World {
    pub async fn start(dice: &Dice) -> Rc<Self> {
        let plan = Plan::draw(dice);
        note(format_args!("{plan:?}"));
        kernel(|kernel| kernel.network.jitter = plan.jitter);
        let cluster = Cluster::start(plan.shape.clone()).await;
        let zones = cluster.set_zones(plan.zone_sizes).await;
        for node in &cluster.nodes {
            node.machine.hardware(|disk| disk.sync_time = plan.sync_time);
        }
        Rc::new(Self {
            ring: Ring::fetch(&cluster.fronts[0]).await.unwrap().into(),
            cluster: cluster.into(),
            zones: zones.into(),
            history: History::new(plan.skew()),
            responses: Responses::default(),
            exceptions: Exceptions::default(),
            report: RefCell::default(),
            cold_writer: Mutex::default(),
            failing: RefCell::default(),
            last_id: 0.into(),
            plan,
        })
    }

    pub fn cluster(&self) -> Cluster {
        self.cluster.borrow().clone()
    }

    pub fn any_front(&self, dice: &Dice) -> Rc<Server> {
        dice.pick(&self.cluster.borrow().fronts)
    }

    pub fn rf(&self) -> usize {
        self.ring.borrow().rf
    }

    /// The preference list of a key, or else the whole ring.
    pub fn scope(&self, key: Option<&str>) -> Scope {
        let ring = self.ring.borrow();
        let mut scope = Scope::of(&self.cluster.borrow().nodes, self.rf(), &self.zones.borrow());
        if let Some(key) = key {
            scope.zones.clear();
            scope.is_one_key = true;
            let list = ring.list_of(&if key == LOCK { Key::lock(key) } else { Key::data(key) });
            scope.nodes = list.iter().map(|&node| ring.nodes[node].clone()).collect();
        }
        scope
    }

    pub fn tolerance(&self) -> usize {
        self.scope(None).tolerance()
    }

    /// The nodes of this node's zone, itself first.
    pub fn zone_of(&self, node: &Rc<Server>) -> Vec<Rc<Server>> {
        let (zones, mut others) = (self.zones.borrow(), self.cluster().nodes);
        let zone = zones.get(&node.name);
        others.retain(|other| other.name != node.name && zone.is_some() && zones.get(&other.name) == zone);
        [vec![Rc::clone(node)], others].concat()
    }

    /// Begins the exceptions for nodes that restart or get other files.
    pub fn lose(&self, nodes: &[Rc<Server>]) -> Outage {
        let mut outage = self.exceptions.outage();
        for node in nodes {
            outage.loses_feed(node);
            self.cluster().fronts.iter().for_each(|front| outage.separates(front, node));
        }
        outage
    }

    pub fn is_stalled(&self, front: &str, period: &Period) -> bool {
        let is_it = |exception: &Exception| matches!(exception, Exception::Stalled(name) if name == front);
        self.exceptions.held(period, is_it)
    }

    /// Whether anything was broken, or the ring changed.
    pub fn has_outage(&self, period: &Period) -> bool {
        self.exceptions.held(period, |_| true)
    }

    /// See [`Report::judge`].
    pub fn judge(&self, promise: &str, is_kept: bool, exception: Option<&str>) -> bool {
        self.report.borrow_mut().judge(promise, is_kept, exception)
    }

    /// Picks one of these faults, and reports all of them as possible.
    pub fn pick<T: Clone + std::fmt::Debug>(&self, dice: &Dice, context: &str, faults: &[T]) -> T {
        let picked = dice.below(faults.len());
        for (at, fault) in faults.iter().enumerate() {
            self.report.borrow_mut().count(format_args!("{context}{fault:?}"), at == picked);
        }
        faults[picked].clone()
    }

    /// Every write has a value of its own, so that a read names its write.
    pub fn new_id(&self) -> u32 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }

    pub fn value(&self, key: &str, id: u32) -> Value {
        let padding = if key.starts_with(COLD) { self.plan.value_bytes } else { 0 };
        format!("{id} {key} {}", "x".repeat(padding)).into()
    }

    /// The id of a value, or a counter's number. Checks that the value is exactly as written.
    pub fn id_of(&self, key: &str, value: &Value) -> Option<u32> {
        let Value::String(text) = value else {
            return serde_json::from_value(value.clone()).expect("a count or null");
        };
        let id = text.split(' ').next().and_then(|id| id.parse().ok());
        assert!(id.is_some_and(|id| self.value(key, id) == *value), "{key} has a value that nobody wrote: {text:.80}");
        id
    }

    /// Waits until all servers work again. From then on, requests have to succeed.
    pub async fn recover(&self) {
        eventually("all servers recover", REPAIR_TIME, async || {
            let cluster = self.cluster();
            cluster.health().await?;
            for node in &cluster.nodes {
                let status = node.get("/status").await.ok()?;
                if status["damage"]["keys"].as_u64() > Some(0) {
                    return Err(format!("{} has damaged keys", node.name));
                }
            }
            Ok(())
        })
        .await;
        self.exceptions.end_all();
        note("all servers have recovered");
    }
}
