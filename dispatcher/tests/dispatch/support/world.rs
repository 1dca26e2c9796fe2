//! A small city: its KV, its clock, a simulator of the fleet, and a dispatcher that can be killed and started again.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use dispatcher::clock::Clock;
use dispatcher::engine::{Engine, Parts};
use dispatcher::metrics::DispatchMetrics;
use dispatcher::notifications::Notifications;
use dispatcher::policy::Policy;
use dispatcher::rules::Rules;
use dispatcher::store::Store;
use domain::chargers;
use domain::delivery::{Delivery, DeliveryStatus, OpenEntry};
use domain::drone::{Drone, DroneStatus, HEARTBEAT_SEC};
use domain::events::DeliveryStatusChanged;
use domain::geo::Point;
use domain::keys;
use domain::order::NewOrder;
use domain::zones::ZonesConfig;
use service::metrics::Metrics;
use tokio::sync::mpsc;

use super::clock::ManualClock;
use super::kv::MemoryKv;

/// Seconds per step of the world.
pub(crate) const STEP_SEC: f64 = 0.2;

/// How a step of the world ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// The dispatcher had its round.
    Done,
    /// It was killed in the middle and started again.
    Crashed,
}

/// The whole city.
pub(crate) struct World {
    pub(crate) kv: Arc<MemoryKv>,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) zones: ZonesConfig,
    pub(crate) policy: Policy,
    pub(crate) rules: Rules,
    /// `REPOSITION`, from the next restart on.
    pub(crate) repositions: bool,
    /// `AUTO_ASSIGN`, from the next restart on.
    pub(crate) auto_assigns: bool,
    /// Kilometres a drone flies per step.
    pub(crate) km_per_step: f64,
    /// An order that the test itself has given to two drones.
    pub(crate) given_to_two: Option<String>,
    /// Whether light drones fly 1.2 times as far, heavy ones 0.8 times.
    pub(crate) by_class: bool,
    /// Percent a drone charges per step.
    pub(crate) charge_per_step: f64,
    pub(crate) messages: mpsc::Receiver<DeliveryStatusChanged>,
    outbox: mpsc::Sender<DeliveryStatusChanged>,
    pub(crate) engine: Engine,
    orders: u32,
    /// Open orders that are neither queued nor bound to a drone, and since when.
    pub(super) unbound: RefCell<BTreeMap<String, f64>>,
}

impl World {
    /// A city with drones `drone-1` … `drone-N`, full, at their charge points, and the policy `greedy`.
    pub(crate) fn new(drones: u32, rules: Rules) -> Self {
        Self::under(Policy::Greedy, drones, rules)
    }

    /// The same under another policy.
    pub(crate) fn under(policy: Policy, drones: u32, mut rules: Rules) -> Self {
        rules.pools_classes = policy.pools_classes();
        if !policy.swaps() {
            rules.swaps_max = 0;
        }
        let clock = Arc::new(ManualClock::new());
        let kv = Arc::new(MemoryKv::new(Arc::clone(&clock)));
        let zones = ZonesConfig::rome(2, 2).unwrap();
        kv.set(keys::ZONES_CONFIG, &zones);
        for number in 1..=drones {
            let drone = Drone::new(number, &zones);
            kv.set(&keys::drone(&drone.id), &drone);
        }
        let (outbox, messages) = mpsc::channel(10_000);
        let engine = engine(Arc::clone(&kv) as Arc<dyn Store>, &clock, policy, &rules, &outbox);
        Self {
            kv,
            clock,
            zones,
            policy,
            rules,
            repositions: false,
            auto_assigns: true,
            km_per_step: 1.0,
            given_to_two: None,
            by_class: false,
            charge_per_step: 5.0,
            messages,
            outbox,
            engine,
            orders: 0,
            unbound: RefCell::default(),
        }
    }

    /// Sets these no-fly zones, given in the format of the setting.
    pub(crate) fn draw(&mut self, no_fly: &str) {
        let (zones, no_fly) = (self.zones.clone(), no_fly.parse().unwrap());
        self.zones = zones.with_no_fly(no_fly).unwrap();
        self.kv.set(keys::ZONES_CONFIG, &self.zones);
    }

    /// Another dispatcher over the same city.
    pub(crate) fn another_engine(&self) -> Engine {
        self.engine_over(Arc::clone(&self.kv) as Arc<dyn Store>)
    }

    /// Another dispatcher, which reaches the KV through `store`.
    pub(crate) fn engine_over(&self, store: Arc<dyn Store>) -> Engine {
        engine(store, &self.clock, self.policy, &self.rules, &self.outbox)
            .repositioning(self.repositions)
            .assigning_automatically(self.auto_assigns)
    }

    /// The dispatcher is killed and started again: it has forgotten everything.
    pub(crate) fn restart(&mut self) {
        self.engine = self.another_engine();
        // The new dispatcher has not read anything yet, so the time limit starts again.
        self.unbound.borrow_mut().clear();
    }

    pub(crate) fn now(&self) -> f64 {
        self.clock.now_unix_sec()
    }

    /// An order as a gateway stores it: the open entry first, then the record. Answers its id.
    pub(crate) fn order(&mut self, origin: Point, destination: Point, weight: f64) -> String {
        self.orders += 1;
        let id = format!("0190-{:06}", self.orders);
        let order =
            NewOrder { reference: None, origin, destination, weight, priority: None, deadline: None, not_before: None };
        let record = Delivery::new(id.clone(), &order, &self.zones, self.now());
        self.kv.set(&keys::open(&id), &OpenEntry::new(id.clone(), self.now()));
        self.kv.set(&keys::delivery(&id), &record);
        id
    }

    pub(crate) fn delivery(&self, id: &str) -> Delivery {
        Delivery::clone(&self.kv.delivery(id).unwrap())
    }

    pub(crate) fn status(&self, id: &str) -> DeliveryStatus {
        self.delivery(id).status
    }

    pub(crate) fn drone(&self, number: u32) -> Drone {
        serde_json::from_value(self.kv.value(&keys::drone(&format!("drone-{number}"))).unwrap()).unwrap()
    }

    /// Changes a drone's record as a script would.
    pub(crate) fn edit_drone(&self, number: u32, edit: impl FnOnce(&mut Drone)) {
        let mut drone = self.drone(number);
        edit(&mut drone);
        drone.at_charge = self.zones.charge_points().any(|charge| drone.pos.is_at_charge(charge));
        self.kv.set(&keys::drone(&drone.id), &drone);
    }

    pub(crate) fn fleet(&self) -> Vec<Drone> {
        self.kv.drones()
    }

    /// The fleet moves for one step, and time passes.
    pub(crate) fn simulate(&self) {
        self.clock.advance(STEP_SEC);
        let fleet = self.fleet();
        let slots = u32::try_from(self.rules.charger_slots).unwrap();
        let places = chargers::places(&fleet, &self.zones, slots, self.now());
        for drone in fleet.iter().filter(|drone| drone.is_simulated(self.now())) {
            let mut next = self.moved(&drone.placed(places.get(&drone.id).copied()));
            let is_quiet = drone.seen_at.is_none_or(|at| self.now() - at >= HEARTBEAT_SEC);
            if next != *drone || is_quiet {
                next.seen_at = Some(self.now());
                self.kv.set(&keys::drone(&drone.id), &next);
            }
        }
    }

    fn moved(&self, drone: &Drone) -> Drone {
        let target = match drone.status {
            DroneStatus::Busy => {
                let id = drone.current_delivery.as_deref().unwrap_or_default();
                self.kv.delivery(id).and_then(|record| record.target())
            }
            DroneStatus::Charging | DroneStatus::Retiring => Some(drone.charge_target(&self.zones)),
            DroneStatus::Idle | DroneStatus::Inactive | DroneStatus::Lost => None,
        };
        let charges = |pos: Point| self.zones.charge_points().any(|charge| pos.is_at_charge(charge));
        match target.filter(|target| *target != drone.pos) {
            Some(target) => {
                let scale = if self.by_class { drone.kind.cruise_scale() } else { 1.0 };
                let (pos, km) = self.zones.way(drone.pos, target).after(self.km_per_step * scale);
                let spent = km * self.rules.energy.battery_per_km;
                assert!(drone.battery > spent, "it would fall from the sky: {drone:?}");
                drone.moved(pos, drone.battery - spent, charges(pos))
            }
            None if charges(drone.pos) && drone.charge_queue == Some(0) => {
                drone.moved(drone.pos, drone.battery + self.charge_per_step, true)
            }
            None => drone.clone(),
        }
    }

    /// One step: the fleet moves, then the dispatcher runs a round. A KV that stops answering models a dispatcher killed at that point. The
    /// KV then recovers, and the dispatcher restarts without any state.
    pub(crate) async fn step(&mut self) -> Step {
        self.simulate();
        let result = self.engine.round(Notifications::default()).await;
        let step = if result.is_err() {
            assert!(self.kv.recover(), "the round failed though the KV answered: {result:?}");
            self.restart();
            Step::Crashed
        } else {
            Step::Done
        };
        self.check();
        step
    }

    /// Steps until `done`, at most for `seconds` of the world's time.
    pub(crate) async fn until(&mut self, seconds: f64, done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now() + seconds;
        while self.now() < end {
            self.step().await;
            if done(self) {
                return true;
            }
        }
        false
    }

    /// The types of the messages about an order so far.
    pub(crate) fn message_kinds(&mut self, id: &str) -> Vec<&'static str> {
        let mut kinds = Vec::new();
        while let Ok(message) = self.messages.try_recv() {
            if message.delivery_id == id {
                kinds.push(message.kind.name());
            }
        }
        kinds
    }
}

fn engine(
    store: Arc<dyn Store>,
    clock: &Arc<ManualClock>,
    policy: Policy,
    rules: &Rules,
    outbox: &mpsc::Sender<DeliveryStatusChanged>,
) -> Engine {
    Engine::new(Parts {
        store,
        clock: Arc::clone(clock) as Arc<dyn Clock>,
        rules: rules.clone(),
        policy,
        owner: "test".to_owned(),
        outbox: outbox.clone(),
        metrics: DispatchMetrics::new(&Metrics::new("dispatcher")),
    })
}
