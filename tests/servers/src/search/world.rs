//! What the clients, faults and checks of a run share.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;

use super::availability::Availability;
use super::history::History;
use super::plan::{Dice, Plan};
use crate::cluster::{Cluster, Server};
use crate::engine::kernel::kernel;
use crate::engine::{eventually, note, secs};

/// The prefix of many keys that change in bursts, and are rarely read.
pub const COLD: &str = "cold/";
/// The prefix of a few keys that all clients share.
pub const HOT: &str = "hot/";
/// The prefix of keys that are written once, and expire.
pub const EXPIRING: &str = "ttl/";
/// The longest time for any repair, once no fault is left.
pub const REPAIR_TIME: Duration = secs(150);

pub struct World {
    pub plan: Plan,
    /// The nodes are those of the settled ring.
    pub cluster: RefCell<Cluster>,
    pub rf: Cell<usize>,
    pub history: History,
    pub availability: Availability,
    last_id: Cell<u32>,
}

impl World {
    pub async fn start(dice: &Dice) -> Rc<Self> {
        let plan = Plan::draw(dice);
        note(format_args!("{plan:?}"));
        kernel(|kernel| kernel.network.jitter = plan.jitter);
        let cluster = Cluster::start(plan.shape.clone()).await;
        for node in &cluster.nodes {
            node.machine.hardware(|disk| disk.sync_time = plan.sync_time);
        }
        Rc::new(Self {
            cluster: cluster.into(),
            rf: plan.shape.rf.into(),
            history: History::new(plan.skew()),
            availability: Availability::default(),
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

    pub fn tolerance(&self) -> usize {
        tolerance(self.cluster.borrow().nodes.len(), self.rf.get())
    }

    /// Every write has a value of its own, so that a read names its write.
    pub fn new_id(&self) -> u32 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }

    pub fn value(&self, key: &str, id: u32) -> Value {
        let padding = if key.starts_with(COLD) {
            self.plan.value_bytes
        } else {
            0
        };
        format!("{id} {key} {}", "x".repeat(padding)).into()
    }

    /// The id of a value, or a counter's number. Checks that the value is exactly as written.
    pub fn id_of(&self, key: &str, value: &Value) -> Option<u32> {
        let Value::String(text) = value else {
            return serde_json::from_value(value.clone()).expect("a count or null");
        };
        let id = text.split(' ').next().and_then(|id| id.parse().ok());
        assert!(
            id.is_some_and(|id| self.value(key, id) == *value),
            "{key} has a value that nobody wrote: {text:.80}"
        );
        id
    }

    /// Waits until all servers work again. From then on, requests have to succeed.
    pub async fn recover(&self) {
        eventually("all servers recover", REPAIR_TIME, async || {
            let cluster = self.cluster();
            cluster.health().await?;
            let damage = cluster.fronts[0].get("/damage").await.ok()?;
            damage["keys"]
                .get(0)
                .map_or(Ok(()), |key| Err(format!("{key} is damaged")))
        })
        .await;
        self.availability.end_exceptions();
        note("all servers have recovered");
    }

    /// Judges the requests so far. None may be in progress.
    pub fn check(&self) {
        self.history.check();
        self.availability.check();
    }
}

/// How many nodes of such a ring may fail.
pub fn tolerance(nodes: usize, rf: usize) -> usize {
    (nodes.min(2 * rf - 1) - 1) / 2
}
