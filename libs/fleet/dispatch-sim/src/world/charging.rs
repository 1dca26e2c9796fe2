//! Simulates charging, by the same rules as the dispatcher.
//!
//! - A drone without an order whose battery is critical goes to the nearest charger.
//! - If an order gets no drone though idle ones may carry it, one of those charges for it (its *helper*): near the order's origin if its battery reaches there,
//!   and up to what the order needs.
//! - At a charger without a free slot drones wait in the order of their arrival. Reports call this the charging wait.
//! - A drone that no order needs may top up where a slot is free. It stays available, and yields its slot to drones that must charge.
//! - No drone is sent to wait at a place from which its battery would not reach a charger, or farther than `spare_km`.

use std::collections::VecDeque;

use super::{Task, World};
use crate::report::{Charging, Times};
use dispatch_policies::fleet::Energy;
use dispatch_policies::geometry::Point;
use dispatch_policies::policy::coverage::spare_km;
use dispatch_policies::snapshot::{Order, Plan, Snapshot};

/// The initial battery level.
pub(super) const START_PCT: f64 = 100.0;

/// A visit to a charger, including the flight there.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct ChargerVisit {
    pub(super) charger: usize,
    pub(super) target_pct: f64,
    pub(super) purpose: Purpose,
}

/// Why a drone charges.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Critical,
    /// It is the helper of this order.
    Order(usize),
    TopUp,
}

/// The state of the chargers, and statistics of the drones that used them.
#[derive(Debug)]
pub(super) struct ChargerQueues {
    /// Per charger: the number of drones that charge, and the waiting ones with their arrival times.
    charging: Vec<usize>,
    queues: Vec<VecDeque<(usize, f64)>>,
    waits_min: Vec<f64>,
    pub(super) least_battery_pct: f64,
}

impl ChargerQueues {
    pub(super) fn new(chargers: usize) -> Self {
        Self {
            charging: vec![0; chargers],
            queues: vec![VecDeque::new(); chargers],
            waits_min: Vec::new(),
            least_battery_pct: START_PCT,
        }
    }
}

impl World<'_> {
    pub(super) fn charging(&self) -> Charging {
        Charging {
            stays: self.charger_queues.waits_min.len(),
            queued: self.charger_queues.waits_min.iter().filter(|min| **min > 0.0).count(),
            waits: Times::new(self.charger_queues.waits_min.clone()),
            least_battery_pct: self.charger_queues.least_battery_pct,
        }
    }

    pub(super) fn charger(&self, visit: ChargerVisit) -> Point {
        // Visits exist only in a simulation with batteries, at one of its chargers.
        (self.settings.energy).map_or(Point::default(), |energy| energy.chargers[visit.charger].at)
    }

    /// Minutes at a slot from `battery_pct` up to the target.
    pub(super) fn charge_min(&self, battery_pct: f64, visit: ChargerVisit) -> f64 {
        let per_min = self.settings.energy.map_or(f64::INFINITY, |energy| energy.charge_pct_per_min);
        (visit.target_pct - battery_pct).max(0.0) / per_min
    }

    /// The battery after the present task, of which `km` were flown.
    pub(super) fn battery_after(&self, drone: usize, km: f64) -> f64 {
        let state = &self.drones[drone];
        let Some(energy) = self.settings.energy else {
            return state.battery_pct;
        };
        match state.task {
            Task::Charges(visit) => {
                let gained = (self.now_min - state.since_min) * energy.charge_pct_per_min;
                if state.until_min <= self.now_min {
                    visit.target_pct.max(state.battery_pct)
                } else {
                    state.battery_pct + gained
                }
            }
            _ => state.battery_pct - km * energy.per_km_pct,
        }
    }

    pub(super) fn battery_now(&self, drone: usize) -> f64 {
        self.battery_after(drone, self.settings.ways.km(self.drones[drone].from, self.position(drone)))
    }

    /// Where a drone that delivers to `destination` will be ready, how many minutes after that, and with what battery.
    pub(super) fn after_delivery(&self, drone: usize, destination: Point) -> (Point, f64, f64) {
        let left_pct = self.battery_after(drone, self.settings.ways.km(self.drones[drone].from, destination));
        match self.settings.energy {
            Some(energy) if left_pct <= energy.critical_pct => {
                let (charger, km) = energy.nearest(self.settings.ways, destination);
                let there_pct = left_pct - km * energy.per_km_pct;
                let min = km / self.km_per_min[drone] + (energy.full_pct - there_pct) / energy.charge_pct_per_min;
                (energy.chargers[charger].at, min, energy.full_pct)
            }
            _ => (destination, 0.0, left_pct),
        }
    }

    /// Minutes until a drone at a charger, or on the way there, is charged. A queue counts as the time until the next slot is free: a guess.
    pub(super) fn charged_in_min(&self, drone: usize, visit: ChargerVisit) -> f64 {
        let state = &self.drones[drone];
        match state.task {
            Task::Charges(_) => state.until_min - self.now_min,
            Task::Queues(_) => {
                let at_slots = self
                    .drones
                    .iter()
                    .filter(|other| matches!(other.task, Task::Charges(it) if it.charger == visit.charger));
                let free_in_min = at_slots.map(|other| other.until_min - self.now_min).fold(f64::INFINITY, f64::min);
                free_in_min + self.charge_min(state.battery_pct, visit)
            }
            _ => {
                let there_pct = self.battery_after(drone, self.settings.ways.km(state.from, self.charger(visit)));
                state.until_min - self.now_min + self.charge_min(there_pct, visit)
            }
        }
    }

    pub(super) fn arrive_at_charger(&mut self, drone: usize, visit: ChargerVisit) {
        let slots = self.settings.energy.map_or(0, |energy| energy.chargers[visit.charger].slots);
        if self.charger_queues.charging[visit.charger] >= slots {
            // A drone that only tops up does not queue. It stands by, and is sent again once there is room.
            if visit.purpose == Purpose::TopUp {
                return self.start_task(drone, Task::Waits);
            }
            let yields =
                |task: Task| task.is_top_up() && matches!(task, Task::Charges(it) if it.charger == visit.charger);
            if let Some(other) = self.drones.iter().position(|state| yields(state.task)) {
                self.leave_charger(other, visit);
            }
        }
        self.start_task(drone, Task::Queues(visit));
        self.charger_queues.queues[visit.charger].push_back((drone, self.now_min));
        self.fill_slots(visit.charger);
    }

    pub(super) fn leave_charger(&mut self, drone: usize, visit: ChargerVisit) {
        self.start_task(drone, Task::Waits);
        self.charger_queues.charging[visit.charger] -= 1;
        self.fill_slots(visit.charger);
    }

    fn fill_slots(&mut self, charger: usize) {
        let slots = self.settings.energy.map_or(0, |energy| energy.chargers[charger].slots);
        while self.charger_queues.charging[charger] < slots {
            let Some((drone, since_min)) = self.charger_queues.queues[charger].pop_front() else {
                return;
            };
            let Task::Queues(visit) = self.drones[drone].task else {
                continue;
            };
            self.charger_queues.charging[charger] += 1;
            self.charger_queues.waits_min.push(self.now_min - since_min);
            self.start_task(drone, Task::Charges(visit));
        }
    }

    /// Overrides the planned tasks of drones that have to charge.
    pub(super) fn send_to_charge(&self, energy: &Energy, plan: &Plan, snapshot: &Snapshot<'_>, tasks: &mut [Task]) {
        for (drone, task) in tasks.iter_mut().enumerate() {
            if !self.drones[drone].task.is_interruptible() || matches!(task, Task::FliesToPickup(_)) {
                continue;
            }
            let battery_pct = self.battery_now(drone);
            if battery_pct <= energy.critical_pct {
                let charger = energy.nearest(self.settings.ways, self.position(drone)).0;
                *task = Task::FliesToCharger(ChargerVisit {
                    charger,
                    target_pct: energy.full_pct,
                    purpose: Purpose::Critical,
                });
            } else if self.drones[drone].task.is_top_up() {
                *task = self.drones[drone].task;
            } else if let Task::FliesTo(place) = *task {
                *task = self.place_towards(energy, drone, place).map_or(Task::Waits, Task::FliesTo);
            }
        }
        let mut is_served = vec![false; snapshot.orders.len()];
        for &(order, _) in plan.pickups.iter().chain(&plan.promised) {
            is_served[order] = true;
        }
        let unserved: Vec<usize> = (0..is_served.len()).filter(|&order| !is_served[order]).collect();
        for &order in &unserved {
            if let Some((drone, visit)) = self.helper(energy, order, snapshot, tasks) {
                tasks[drone] = Task::FliesToCharger(visit);
            }
        }
        self.top_up(energy, &unserved, snapshot, tasks);
    }

    /// The place on the way to `target` that the battery permits.
    fn place_towards(&self, energy: &Energy, drone: usize, target: Point) -> Option<Point> {
        let (ways, here, battery_pct) = (self.settings.ways, self.position(drone), self.battery_now(drone));
        let range_km = spare_km(battery_pct, energy.critical_pct.max(self.top_up_below_pct), energy.per_km_pct);
        let place = ways.after(here, target, range_km);
        let km = ways.km(here, place) + energy.nearest(ways, place).1;
        (range_km > 0.0 && battery_pct >= km * energy.per_km_pct + energy.margin_pct).then_some(place)
    }

    /// Sends low drones that may carry none of the `unserved` orders to their nearest charger, while it has room.
    fn top_up(&self, energy: &Energy, unserved: &[usize], snapshot: &Snapshot<'_>, tasks: &mut [Task]) {
        let mut sent = vec![0; energy.chargers.len()];
        for (state, next) in self.drones.iter().zip(&*tasks) {
            if let Some(visit) = if state.task.is_interruptible() { next.visit() } else { state.task.visit() } {
                sent[visit.charger] += 1;
            }
        }
        for (drone, task) in tasks.iter_mut().enumerate() {
            let is_idle = self.drones[drone].task.is_interruptible() && matches!(task, Task::Waits | Task::FliesTo(_));
            let is_needed = |&order: &usize| self.may_carry(&snapshot.orders[order], drone, snapshot);
            if !is_idle || self.battery_now(drone) >= self.top_up_below_pct || unserved.iter().any(is_needed) {
                continue;
            }
            let charger = energy.nearest(self.settings.ways, self.position(drone)).0;
            if sent[charger] < energy.chargers[charger].slots {
                sent[charger] += 1;
                *task = Task::FliesToCharger(ChargerVisit {
                    charger,
                    target_pct: energy.full_pct,
                    purpose: Purpose::TopUp,
                });
            }
        }
    }

    fn may_carry(&self, order: &Order, drone: usize, snapshot: &Snapshot<'_>) -> bool {
        self.settings.pairs.extra_min(order, &snapshot.drones[drone]).is_some()
            && (self.settings.classes).is_none_or(|classes| classes.may_carry(order, drone))
    }

    /// The drone that should charge for an order (its index in the snapshot), and where. `None` if one does already, or none can.
    fn helper(
        &self,
        energy: &Energy,
        order: usize,
        snapshot: &Snapshot<'_>,
        tasks: &[Task],
    ) -> Option<(usize, ChargerVisit)> {
        let (order_index, wanted) = (self.open[order], &snapshot.orders[order]);
        let helps = |task: Task| task.visit().is_some_and(|visit| visit.purpose == Purpose::Order(order_index));
        if (self.drones.iter().map(|state| state.task)).chain(tasks.iter().copied()).any(helps) {
            return None;
        }
        let near = energy.nearest(self.settings.ways, wanted.origin).0;
        let idle = (0..tasks.len()).filter(|&drone| {
            self.drones[drone].task.is_interruptible()
                && (matches!(tasks[drone], Task::Waits | Task::FliesTo(_)) || tasks[drone].is_top_up())
                && self.may_carry(wanted, drone, snapshot)
        });
        let visits = idle.filter_map(|drone| {
            let (here, battery_pct) = (self.position(drone), self.battery_now(drone));
            let km = self.settings.ways.km(here, energy.chargers[near].at);
            let reaches = battery_pct >= km * energy.per_km_pct + energy.margin_pct;
            let charger = if reaches { near } else { energy.nearest(self.settings.ways, here).0 };
            let at = energy.chargers[charger].at;
            let target_pct = energy.full_pct.max(energy.needed_pct(self.settings.ways, at, wanted)).min(START_PCT);
            // Skip a drone that is already at the charger with the target level: charging gains it nothing.
            let km = self.settings.ways.km(here, at);
            let there_pct = battery_pct - km * energy.per_km_pct;
            let gains = km > 0.0 || there_pct < target_pct;
            gains.then_some((drone, km, ChargerVisit { charger, target_pct, purpose: Purpose::Order(order_index) }))
        });
        visits.min_by(|a, b| a.1.total_cmp(&b.1)).map(|(drone, _, visit)| (drone, visit))
    }
}
