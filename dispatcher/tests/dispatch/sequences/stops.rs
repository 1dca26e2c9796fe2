//! Stops and recalls of one drone. The gateway's steps call the functions that its handlers call, and the dispatcher's is its engine.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use dispatcher::policy::Policy;
use dispatcher::silence::Silence;
use domain::control::OutOfService;
use domain::control::requests::Ending;
use domain::control::stops::{Permission, Stop, Stops};
use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::keys;
use domain::lenient::Lenient;
use domain::mission::{Goal, GoalAction};
use domain::zones::ZonesConfig;
use drone_sim::motion::{Flight, Model};
use serde_json::{Map, Value, json};

use super::craft::{CHARGER, Craft, DESTINATION, FIELD, LOW_BATTERY, ORIGIN, Pilot, ZONE};
use super::stop_reference::{Circumstances, Recall, Reference};
use super::{ORDER, Verdict, dispatch, explore, forget_past, require};
use crate::support::{World, rules};

const ID: &str = "drone-1";

/// After each step, a key has this version. A record has seen that one, or [`EARLIER`].
const CURRENT: u64 = 1;
const EARLIER: u64 = 0;
/// The version of a key that the present step has written.
const NEW: u64 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Stop,
    Resume,
    StopFleet,
    ResumeFleet,
    Recall,
    CancelRecall,
    Remove,
    Silence,
    Report,
    /// It reaches the end of its route, and reports.
    Arrive,
    LowBattery,
    EndOrder,
    /// The zone begins or ends.
    Zone,
    Round,
    /// A stop that gets 202, or whose gateway crashes after writing the key.
    StopWithoutMark,
    StopByOldGateway,
    ResumeByOldGateway,
}

#[derive(Debug, Clone)]
struct System {
    /// By how much the clock of the gateway that recalls is ahead, and that of the gateway that stops is behind. Seconds.
    skew_sec: f64,
    /// Whether the gateways follow the rules of 0.1.2.
    is_old: bool,
    record: Option<Drone>,
    own_key: Option<Stop>,
    fleet_key: Option<Stop>,
    order: Delivery,
    has_zone: bool,
    craft: Craft,
    has_reported_since_lost: bool,
    reference: Reference,
}

struct Runner {
    world: World,
    /// Without and with the zone.
    cities: [ZonesConfig; 2],
    /// By the contents of the KV. Many states differ only in what the dispatcher cannot see.
    rounds: HashMap<String, AfterRound>,
}

/// The drone's record, its own key and the order.
type AfterRound = (Option<Drone>, Option<Stop>, Delivery);

fn fields(drone: &Drone) -> Map<String, Value> {
    serde_json::from_value(json!(drone)).unwrap()
}

impl System {
    const fn stops(&self) -> Stops<'_> {
        Stops::new(self.own_key.as_ref(), self.fleet_key.as_ref())
    }

    fn own_mark(&self) -> Option<OutOfService> {
        self.stops().own_mark(&self.record.as_ref().map(fields).unwrap_or_default())
    }

    /// The record with the stops that are in force.
    fn marked(&self) -> Option<Drone> {
        let drone = self.record.as_ref()?;
        if self.is_old {
            let stop = self.fleet_key.as_ref().map(|key| &key.mark);
            return Some(if drone.follows_fleet(stop) { drone.clone() } else { drone.marked(stop.cloned()) });
        }
        Some(self.stops().applied_to(drone).unwrap_or_else(|| drone.clone()))
    }

    fn edit(&mut self, edit: impl FnOnce(Stops<'_>, &mut Map<String, Value>)) {
        if let Some(mut fields) = self.record.as_ref().map(fields) {
            edit(self.stops(), &mut fields);
            self.record = Some(Drone::from_fields(ID, &fields).unwrap());
        }
    }

    fn has_order(&self) -> bool {
        self.order.status.has_drone()
    }

    /// Whether it is in the air, and was so at its last report.
    fn is_known_to_fly(&self) -> bool {
        let has_said_so = |drone: &Drone| !drone.at_charge && drone.landed() != Some(true);
        !self.craft.is_landed && self.record.as_ref().is_some_and(has_said_so)
    }

    fn stop(&mut self, action: Action, world: &World, zones: &ZonesConfig, now: f64) {
        let mark = OutOfService::renewed(self.own_mark().as_ref(), None, false, now);
        if action == Action::StopByOldGateway {
            let Some(drone) = &mut self.record else { return };
            drone.out_of_service = Some(mark.clone().after(drone.recall, now));
        } else if self.record.is_some() || self.own_key.is_some() {
            self.own_key = Some(Stop::of_drone(&json!(mark), NEW.to_string()));
        } else {
            return;
        }
        if action == Action::Stop {
            self.edit(|stops, fields| stops.stop(fields, &mark));
            self.call_off_flight(world, zones);
        }
        self.reference.is_stopped = true;
        self.reference.has_unmarked_stop |= action == Action::StopWithoutMark;
        self.reference.note_stop();
    }

    fn stop_fleet(&mut self, world: &World, zones: &ZonesConfig, now: f64) {
        let mark = OutOfService::renewed(self.fleet_key.as_ref().map(|key| &key.mark), None, true, now);
        self.fleet_key = Some(Stop::of_fleet(json!(mark), NEW.to_string()));
        let is_recalled = |drone: &Drone| Stops::default().permission(drone) == Permission::TakeOff;
        if !self.is_old && self.record.as_ref().is_some_and(is_recalled) {
            self.edit(|stops, fields| stops.apply_to_fields(fields));
            self.call_off_flight(world, zones);
        }
        // A drone that is stopped or recalled needs no round of the dispatcher to learn of it.
        self.reference.has_unmarked_stop |= self.reference.may_get_order();
        self.reference.is_fleet_stopped = true;
        self.reference.note_stop();
    }

    fn call_off_flight(&mut self, world: &World, zones: &ZonesConfig) {
        let held = |drone: Drone| drone.held_on_ground(world.rules.energy, zones, world.now()).unwrap_or(drone);
        self.record = self.record.take().map(held);
    }

    fn recall(&mut self, world: &World, zones: &ZonesConfig) {
        let may_go =
            |drone: &Drone| drone.status != DroneStatus::Lost && world.rules.energy.may_send(drone, CHARGER, zones);
        if let Some(drone) = self.marked().filter(may_go) {
            let recalled = drone.recalled(None, world.now() + self.skew_sec);
            let sent = recalled.sent_home(CHARGER).ok().filter(|_| !drone.keeps_parcel());
            self.record = Some(sent.unwrap_or(recalled));
            self.reference.recall = Recall::Latest;
        }
    }

    fn remove(&mut self) {
        let has_open_order = |drone: &Drone| drone.order_id().is_some() && self.order.status.is_open();
        if self.record.as_ref().is_none_or(has_open_order) {
            return;
        }
        self.own_key = match self.own_mark().filter(|_| !self.is_old) {
            Some(mark) if self.own_key.as_ref().is_some_and(|key| key.mark == mark) => self.own_key.take(),
            mark => mark.map(|mark| Stop::of_drone(&json!(mark), NEW.to_string())),
        };
        (self.record, self.reference.recall, self.reference.must_reach_charger) = (None, Recall::None, false);
    }

    /// The drone is off for a minute, while another one reports.
    fn fall_silent(&mut self, world: &World) {
        self.craft.switch_off();
        self.reference.must_reach_charger = false;
        let Some(drone) = &mut self.record else { return };
        let (mut silence, mut other, lost_sec) =
            (Silence::default(), Drone::new(2, &world.zones), world.rules.drone_lost_sec);
        for second in (0..60).step_by(3).map(f64::from) {
            other.seen_at = Some(second);
            silence.note(drone);
            silence.note(&other);
            silence.looked(second, lost_sec, |_| true);
        }
        if let Some(lose) = silence.plan([&*drone].into_iter(), lost_sec).pop() {
            *drone = lose.change.apply(drone).unwrap().unwrap();
            self.reference.has_lost_order = true;
        }
        self.has_reported_since_lost = false;
    }

    fn end_order(&mut self, zones: &ZonesConfig, now: f64) {
        let (order, note) = (&self.order, "ended".parse().unwrap());
        let Ok(ended) = order.cancel(now).or_else(|_| order.end(Ending::Failed, "ended", &note, now)) else {
            return;
        };
        if let Some(free) = self.marked().and_then(|drone| drone.relieved(ORDER, zones, now).ok()) {
            self.record = Some(free);
            self.reference.must_reach_charger |= self.reference.is_out_of_service() && self.is_known_to_fly();
        }
        self.order = ended;
    }

    /// The record after the aircraft has written its values into `before`.
    fn reported(&self, before: &Drone, zones: &ZonesConfig) -> Drone {
        let craft = &self.craft;
        let mut drone = (before.with_landed((craft.pilot == Pilot::Landing).then_some(craft.is_landed))).moved(
            craft.pos,
            craft.battery,
            craft.is_at_charger(),
        );
        (drone.self_reporting, drone.seen_at) = (craft.pilot != Pilot::Simulated, Some(self.order.timestamp));
        drone.note_parking(before, zones);
        drone
    }

    fn report(&mut self, world: &World, zones: &ZonesConfig) -> Verdict {
        let is_new = self.record.is_none();
        let before = self.record.take().unwrap_or_else(|| Drone::new(1, zones));
        self.record = Some(self.reported(&before, zones));
        let is_real = self.craft.pilot != Pilot::Simulated;
        if is_real && (is_new || self.record.as_ref().unwrap().depends_on_stops(zones)) {
            self.record = self.marked();
        } else if is_new {
            // drone-sim registers a drone with its own stop, and leaves the fleet's to the dispatcher.
            let drone = self.record.take().unwrap();
            self.record = Stops::new(self.own_key.as_ref(), None).applied_to(&drone).or(Some(drone));
            self.reference.has_unmarked_stop |= self.reference.is_fleet_stopped;
        }
        let drone = self.record.take().unwrap();
        let order = drone.order_id().is_some().then_some(&self.order);
        let (drone, action, to) = if is_real {
            let decision = world.rules.mission().decide(&drone, order, zones, world.now());
            let drone = decision.apply(&drone).unwrap_or(drone);
            let goal = Goal::of(&drone, &decision, zones);
            (drone, goal.action, goal.waypoints.last().copied())
        } else {
            simulated_goal(world, drone, order, zones)
        };
        let to = to.filter(|to| *to != self.craft.pos);
        let circumstances = Circumstances {
            has_parcel: self.order.is_on_board() && !self.reference.has_lost_order,
            is_in_zone: self.has_zone,
            is_lost: before.status == DroneStatus::Lost,
        };
        self.record = Some(drone.clone());
        self.reference.judge(&self.craft, to.is_some(), &circumstances)?;
        self.craft.follow(action, to);
        if !is_real {
            self.record = Some(self.reported(&drone, zones));
        }
        self.has_reported_since_lost = circumstances.is_lost;
        Ok(())
    }

    async fn round(&mut self, runner: &mut Runner) -> Verdict {
        if std::mem::take(&mut self.has_reported_since_lost) {
            self.record = self.record.take().map(|drone| drone.found().unwrap_or(drone));
        }
        let had_order = self.has_order();
        let is_fetching = self.order.status == DeliveryStatus::InFlight
            && !self.order.is_on_board()
            && self.is_known_to_fly()
            && self.record.as_ref().is_some_and(|drone| drone.current_delivery.is_some());
        (self.record, self.own_key, self.order) = runner.round(self).await;
        let reference = &mut self.reference;
        reference.must_reach_charger |= is_fetching && reference.is_out_of_service();
        (reference.has_unmarked_stop, reference.has_lost_order) = (false, false);
        let has_new_order = !had_order && self.order.status.has_drone();
        require(!has_new_order || reference.may_get_order(), "a stopped or recalled drone gets no order")?;
        let keeps_order = self.order.status.has_drone() && !self.order.is_on_board();
        require(!keeps_order || reference.may_get_order(), "an order that it has not picked up is pending again")
    }

    /// Renames the versions, of which only equality matters.
    fn reset_versions(&mut self) {
        let (own, fleet) = self.record.as_mut().map(|drone| (&mut drone.seen_stop, &mut drone.seen_fleet_stop)).unzip();
        for (key, seen) in [(&mut self.own_key, own), (&mut self.fleet_key, fleet)] {
            if let Some(seen) = seen.filter(|seen| !seen.is_absent()) {
                let is_current = key.as_ref().is_some_and(|key| seen.get() == Some(&key.version));
                *seen = Lenient::new(if is_current { CURRENT } else { EARLIER }.to_string());
            }
            if let Some(key) = key {
                key.version = CURRENT.to_string();
            }
        }
    }
}

/// The record after drone-sim's steering, and its decision in the terms of a goal.
fn simulated_goal(
    world: &World,
    drone: Drone,
    order: Option<&Delivery>,
    zones: &ZonesConfig,
) -> (Drone, GoalAction, Option<Point>) {
    let flight = Flight {
        model: Model::Fraction,
        tick_sec: 1.0,
        battery_per_km: world.rules.energy.battery_per_km,
        charge_per_tick_pct: 0.0,
        charger_slots: 0,
    };
    let order = order.filter(|_| drone.current_delivery.is_some());
    let steering = flight.steer(&drone, order, zones, world.now());
    let action = Goal::of(&drone, &steering.decision, zones).action;
    (steering.diverted.unwrap_or(drone), action, steering.target)
}

impl Runner {
    fn new() -> Self {
        let mut world = World::under(Policy::Greedy, 1, rules());
        assert_eq!(world.order(ORIGIN, DESTINATION, 1.0), ORDER);
        let open = world.zones.clone();
        world.draw(ZONE);
        let cities = [open, world.zones.clone()];
        Self { world, cities, rounds: HashMap::new() }
    }

    async fn round(&mut self, system: &System) -> AfterRound {
        let System { record, own_key, fleet_key, order, has_zone, .. } = system;
        let entry = match self.rounds.entry(format!("{:?}", (record, own_key, fleet_key, order, has_zone))) {
            Entry::Occupied(known) => return known.get().clone(),
            Entry::Vacant(entry) => entry,
        };
        let kv = Arc::clone(&self.world.kv);
        kv.set(keys::ZONES_CONFIG, &self.cities[usize::from(*has_zone)]);
        match record {
            Some(drone) => kv.set_drone(drone.clone()),
            None => kv.delete(&keys::drone(ID)),
        }
        let names = [keys::stop_key(ID), keys::FLEET_OUT_OF_SERVICE.to_owned()];
        for (name, key) in names.iter().zip([own_key, fleet_key]) {
            match key {
                Some(stop) => kv.set_at_version(name, &stop.mark, CURRENT),
                None => kv.delete(name),
            }
        }
        let mut order = order.clone();
        dispatch(&mut self.world, &mut order).await;
        let own_key = own_key.clone().filter(|_| kv.value(&names[0]).is_some());
        entry.insert((record.as_ref().map(|_| kv.drone(ID)), own_key, order)).clone()
    }

    /// On the ground and in the air, with and without `landed`; beside a waiting order, fetching it, and with its parcel.
    fn starts(&self, skews_sec: &[f64]) -> Vec<System> {
        let (now, zones, waiting) = (self.world.now(), &self.cities[0], self.world.delivery(ORDER));
        let fetched = waiting.assign(ID, now).unwrap().first_movement(now).unwrap();
        let orders = [waiting, fetched.at_origin(now).unwrap(), fetched];
        let pilots = [Pilot::Landing, Pilot::Hovering, Pilot::Simulated];
        let places = [(CHARGER, true), (FIELD, true), (FIELD, false)];
        let mut starts = Vec::new();
        for (pilot, (pos, is_landed)) in pilots.into_iter().flat_map(|pilot| places.map(|place| (pilot, place))) {
            for (order, &skew_sec) in orders.iter().flat_map(|order| skews_sec.iter().map(move |skew| (order, skew))) {
                let idle = Drone::new(1, zones).moved(pos, 90.0, pos == CHARGER);
                let mut system = System {
                    skew_sec,
                    is_old: false,
                    record: None,
                    own_key: None,
                    fleet_key: None,
                    order: order.clone(),
                    has_zone: false,
                    craft: Craft::new(pilot, pos, is_landed),
                    has_reported_since_lost: false,
                    reference: Reference::default(),
                };
                // A simulated drone knows that it is on the ground from the time before its order.
                let idle = if is_landed { system.reported(&idle, zones) } else { idle };
                let drone = if system.has_order() { idle.take(ORDER).unwrap() } else { idle };
                system.record = Some(system.reported(&drone, zones));
                let is_possible = match pilot {
                    Pilot::Landing => true,
                    Pilot::Hovering => is_landed == (pos == CHARGER),
                    Pilot::Simulated => is_landed || system.has_order(),
                };
                starts.extend(is_possible.then_some(system));
            }
        }
        starts
    }

    async fn step(&mut self, system: &mut System, action: Action) -> Verdict {
        let (world, zones) = (&self.world, &self.cities[usize::from(system.has_zone)]);
        let stop_time = world.now() - system.skew_sec;
        let was_dispatched = std::mem::replace(&mut system.reference.is_dispatched, action == Action::Round);
        match action {
            Action::Stop | Action::StopWithoutMark | Action::StopByOldGateway => {
                system.stop(action, world, zones, stop_time)
            }
            Action::Resume => {
                system.edit(|stops, fields| stops.resume(fields));
                (system.own_key, system.reference.is_stopped) = (None, false);
            }
            Action::ResumeByOldGateway => {
                if let Some(drone) = &mut system.record {
                    (drone.out_of_service, system.reference.is_stopped) = (None, false);
                }
            }
            Action::StopFleet => system.stop_fleet(world, zones, stop_time),
            Action::ResumeFleet => (system.fleet_key, system.reference.is_fleet_stopped) = (None, false),
            Action::Recall => system.recall(world, zones),
            Action::CancelRecall => {
                system.record = system.marked().map(|drone| drone.recall_cancelled());
                system.reference.recall = Recall::None;
            }
            Action::Remove => system.remove(),
            Action::Silence => system.fall_silent(world),
            Action::Report => {
                system.reference.is_dispatched = was_dispatched;
                system.report(world, zones)?;
                system.reference.is_dispatched = false;
            }
            Action::Arrive => {
                // drone-sim steers before each move.
                if system.craft.pilot == Pilot::Simulated {
                    system.report(world, zones)?;
                }
                system.craft.arrive();
                system.report(world, zones)?;
            }
            Action::LowBattery => system.craft.battery = system.craft.battery.min(LOW_BATTERY),
            Action::EndOrder => system.end_order(zones, world.now()),
            Action::Zone => system.has_zone ^= true,
            Action::Round => system.round(self).await?,
        }
        let reference = &mut system.reference;
        reference.must_reach_charger &= !system.craft.is_landed && reference.is_out_of_service();
        let drone = system.record.as_ref();
        if reference.recall != Recall::None && drone.is_none_or(|drone| drone.recall.is_none()) {
            let has_ended = drone.is_some_and(|drone| drone.at_charge || drone.battery <= LOW_BATTERY);
            require(has_ended, "its record has the recall until it arrives or must land")?;
            reference.recall = Recall::None;
        }
        require(system.own_mark().is_some() == system.reference.is_stopped, "a stop holds until an operator lifts it")?;
        system.reset_versions();
        forget_past(&mut system.order);
        Ok(())
    }
}

async fn explore_stops(actions: &[Action], skews_sec: &[f64]) -> usize {
    let mut runner = Runner::new();
    explore(runner.starts(skews_sec), actions, async |system, action| runner.step(system, action).await).await
}

const ALL: [Action; 14] = [
    Action::Stop,
    Action::Resume,
    Action::StopFleet,
    Action::ResumeFleet,
    Action::Recall,
    Action::CancelRecall,
    Action::Remove,
    Action::Silence,
    Action::Report,
    Action::Arrive,
    Action::LowBattery,
    Action::EndOrder,
    Action::Zone,
    Action::Round,
];

#[tokio::test]
#[ignore = "long: all sequences of six actions"]
async fn no_stopped_drone_takes_off_and_none_is_left_hovering() {
    let states = explore_stops(&ALL, &[100.0]).await;
    assert!(states > 1_000, "{states} states");
}

#[tokio::test]
async fn the_later_request_decides_whatever_the_clocks_say() {
    let states = explore_stops(&[&ALL[..6], &[Action::Report, Action::Round]].concat(), &[-100.0, 0.0]).await;
    assert!(states > 1_000, "{states} states");
}

#[tokio::test]
async fn a_stop_holds_before_its_record_is_marked() {
    use Action::{EndOrder, Recall, Remove, Report, Resume, Round, StopWithoutMark};
    let states = explore_stops(&[StopWithoutMark, Resume, Recall, Remove, EndOrder, Report, Round], &[100.0]).await;
    assert!(states > 1_000, "{states} states");
}

#[tokio::test]
async fn stops_and_resumes_work_through_different_releases() {
    use Action::{Recall, Remove, Report, Resume, ResumeByOldGateway, Round, Stop, StopByOldGateway};
    let actions = [Stop, StopByOldGateway, Resume, ResumeByOldGateway, Recall, Remove, Report, Round];
    let states = explore_stops(&actions, &[100.0]).await;
    assert!(states > 1_000, "{states} states");
}

async fn explore_old_rules(actions: &[Action]) {
    let mut runner = Runner::new();
    let starts = runner.starts(&[0.0]).into_iter().map(|system| System { is_old: true, ..system });
    explore(starts.collect(), actions, async |system, action| runner.step(system, action).await).await;
}

#[tokio::test]
#[should_panic(expected = "only a recall after the stop makes it take off")]
async fn the_old_rules_let_an_earlier_recall_lift_the_fleets_stop() {
    explore_old_rules(&[Action::StopByOldGateway, Action::Recall, Action::StopFleet, Action::Report]).await;
}

#[tokio::test]
#[should_panic(expected = "a stop holds until an operator lifts it")]
async fn the_old_rules_erase_a_stop_with_its_record() {
    explore_old_rules(&[Action::StopByOldGateway, Action::Remove]).await;
}
