//! Stops and recalls of one drone. The gateway's steps call the functions that its handlers call, and the dispatcher's is its engine.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use dispatcher::policy::Policy;
use dispatcher::silence::Silence;
use domain::control::requests::Ending;
use domain::control::stops::{Lift, Stop, StopKeys, Stops};
use domain::control::{Marked as _, OutOfService, Permission};
use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::keys;
use domain::mission::{Goal, GoalAction};
use domain::zones::ZonesConfig;
use drone_sim::motion::{Flight, Model};
use serde_json::{Map, Value, json};

use super::craft::{CHARGER, Craft, DESTINATION, FIELD, LOW_BATTERY, ORIGIN, Pilot, ZONE};
use super::stop_reference::{Circumstances, Recall, Reference, Request};
use super::{ORDER, Verdict, dispatch, explore, forget_past, require};
use crate::support::{World, rules};

const ID: &str = "drone-1";

/// After each step, a key has this version. A recall or a late request has seen that one, or [`EARLIER`].
const CURRENT: u64 = 1;
const EARLIER: u64 = 0;
/// The version of a key that the present step has written.
const NEW: u64 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Now(Request),
    /// The request is sent, and waits in a paused gateway.
    Send(Request),
    /// The gateway continues.
    Deliver,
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
    /// A stop whose key cannot be written.
    StopWithoutKey,
    /// A resume whose gateway crashes after so many steps.
    ResumeUpTo(u8),
    /// The drone removes the stop from its record, or writes a recall into it.
    ClearMark,
    ForgeRecall,
    /// The KV takes no more keys, or does again.
    Full,
    Backup,
    Restore,
}

/// A rule that is left out, so that the reference must object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flaw {
    /// A drone's stop is only a mark in its record, and the fleet's overrides no recall.
    MarksOnly,
    IgnoresRevision,
    RestoreDoesNotStop,
    NoRoomForStops,
}

/// A request, and what its sender saw.
#[derive(Debug, Clone)]
struct Late {
    request: Request,
    keys: StopKeys,
    marks: Map<String, Value>,
}

#[derive(Debug, Clone)]
struct System {
    /// By how much the clock of the gateway that recalls is ahead, and that of the gateway that stops is behind. Seconds.
    skew_sec: f64,
    flaw: Option<Flaw>,
    is_full: bool,
    late: Option<Late>,
    backup: Option<Box<Self>>,
    record: Option<Drone>,
    keys: StopKeys,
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
        self.keys.stops()
    }

    fn fields(&self) -> Map<String, Value> {
        self.record.as_ref().map(fields).unwrap_or_default()
    }

    fn own_mark(&self) -> Option<OutOfService> {
        self.stops().own_stop(&self.fields())
    }

    /// The record with the stops that are in force.
    fn marked(&self) -> Option<Drone> {
        let mut drone = self.record.clone()?;
        if !(self.flaw == Some(Flaw::MarksOnly) && drone.is_out_by_itself()) {
            self.stops().apply(&mut drone);
        }
        Some(drone)
    }

    /// The key with this value, unless the KV has no room for it.
    fn stored(&self, key: &str, mark: &OutOfService) -> Option<Value> {
        let value = json!(mark);
        let is_reserved = kv_api::reserved::is_reserved_record(key, value.to_string().len());
        (!self.is_full || (is_reserved && self.flaw != Some(Flaw::NoRoomForStops))).then_some(value)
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

    fn stop(&mut self, action: Action, world: &World, zones: &ZonesConfig) {
        let mark = OutOfService::renewed(self.own_mark().as_ref(), None, false, world.now() - self.skew_sec);
        let value = self.stored(&keys::stop_key(ID), &mark);
        let value = value.filter(|_| action != Action::StopWithoutKey && self.flaw != Some(Flaw::MarksOnly));
        if self.record.is_none() && (self.keys.own.is_none() || value.is_none()) {
            return;
        }
        if let Some(value) = value {
            self.keys.own = Some(Stop::of_drone(&value, NEW.to_string()));
        }
        if action != Action::StopWithoutMark {
            self.edit(|_, fields| fields.stop(&mark));
            self.call_off_flight(world, zones);
        }
        self.reference.is_stopped = true;
        self.reference.has_unmarked_stop |= action == Action::StopWithoutMark;
        self.reference.note_stop();
    }

    fn stop_fleet(&mut self, world: &World, zones: &ZonesConfig) -> Verdict {
        let earlier = self.keys.fleet.as_ref().map(|key| &key.mark);
        let mark = OutOfService::renewed(earlier, None, true, world.now() - self.skew_sec);
        let value = self.stored(keys::FLEET_OUT_OF_SERVICE, &mark).ok_or("a full KV keeps room for stops")?;
        self.keys.fleet = Some(Stop::of_fleet(&value, NEW.to_string()));
        if self.record.as_ref().is_some_and(|drone| drone.permission() == Permission::TakeOff) {
            self.record = self.marked();
            self.call_off_flight(world, zones);
        }
        // A drone that is stopped or recalled needs no round of the dispatcher to learn of it.
        self.reference.has_unmarked_stop |= self.reference.may_get_order();
        self.reference.is_fleet_stopped = true;
        self.reference.note_stop();
        Ok(())
    }

    /// The first `steps` of the three of a resume.
    fn resume(&mut self, steps: u8) {
        let had_key = self.keys.own.is_some();
        self.edit(|stops, fields| stops.resume(fields));
        if steps >= 2 || !had_key {
            (self.keys.own, self.reference.is_stopped) = (None, false);
        }
        if steps >= 3 {
            self.record = self.marked();
        }
    }

    /// Does what a gateway does for `request`.
    fn carry_out(&mut self, request: Request, world: &World, zones: &ZonesConfig) -> Verdict {
        match request {
            Request::Stop => self.stop(Action::Now(request), world, zones),
            Request::Resume => self.resume(3),
            Request::StopFleet => self.stop_fleet(world, zones)?,
            Request::ResumeFleet => {
                (self.keys.fleet, self.reference.is_fleet_stopped, self.reference.is_restored) = (None, false, false)
            }
            Request::Recall if !self.recall(world, zones) => return Ok(()),
            Request::Recall => {}
            Request::CancelRecall if self.record.is_none() => return Ok(()),
            Request::CancelRecall => {
                self.keys.lift = Some(Lift { version: NEW.to_string(), ..Lift::default() });
                self.record = self.marked().map(|drone| drone.recall_cancelled());
                self.reference.recall = Recall::None;
            }
        }
        let since_sent = &mut self.reference.since_sent;
        if self.late.is_some() && !since_sent.contains(&request) {
            since_sent.push(request);
            since_sent.sort();
        }
        Ok(())
    }

    fn send(&mut self, request: Request) {
        let mut marks = Map::new();
        marks.set_marks(self.fields().marks());
        marks.remove("recall");
        (self.late, self.reference.since_sent) = (Some(Late { request, keys: self.keys.clone(), marks }), Vec::new());
    }

    fn deliver(&mut self, world: &World, zones: &ZonesConfig) -> Verdict {
        let Some(Late { request, keys, marks }) = self.late.take() else {
            return Ok(());
        };
        let revision = |stops: Stops<'_>, fields| match request {
            Request::ResumeFleet => Stops { fleet: stops.fleet, ..Stops::default() }.revision(&Map::new()).id,
            _ => stops.revision(&fields).id,
        };
        let is_seen = revision(keys.stops(), marks) == revision(self.stops(), self.fields());
        let is_carried_out = is_seen || self.flaw == Some(Flaw::IgnoresRevision);
        self.reference.judge_late(request, is_carried_out)?;
        self.reference.since_sent.clear();
        if is_carried_out { self.carry_out(request, world, zones) } else { Ok(()) }
    }

    /// The drone's own program changes its record. Nothing can protect a stop that has no key yet.
    fn forge(&mut self, action: Action, now: f64) {
        let is_protected = self.stops().keyless_stop(&self.fields()).is_none() && self.reference.is_out_of_service();
        let may_forge = is_protected && self.craft.pilot != Pilot::Simulated && self.reference.recall != Recall::Latest;
        let Some(drone) = self.record.as_mut().filter(|_| may_forge) else {
            return;
        };
        if action == Action::ClearMark {
            drone.out_of_service = None;
        } else {
            let recalled = drone.recalled(None, now + 1_000.0);
            *drone = recalled.sent_home(CHARGER).unwrap_or(recalled);
        }
    }

    /// The KV goes back to the backup, and the aircraft stays where it is. A demo is not stopped, so it takes no part.
    fn restore(&mut self, now: f64) {
        let Some(saved) = self.backup.take().filter(|_| self.craft.pilot != Pilot::Simulated) else {
            return;
        };
        *self = Self { craft: self.craft.clone(), has_zone: self.has_zone, late: None, ..*saved };
        self.keys.own.iter_mut().for_each(|own| own.version = NEW.to_string());
        if self.flaw != Some(Flaw::RestoreDoesNotStop) {
            let mark = OutOfService { since: now, reason: None, fleet: true, restored: true };
            self.keys.fleet = Some(Stop::of_fleet(&json!(mark), NEW.to_string()));
            self.record = self.marked();
        }
        (self.reference.is_fleet_stopped, self.reference.is_restored, self.reference.may_hold) = (true, true, true);
        (self.reference.is_dispatched, self.reference.must_reach_charger) = (false, false);
        self.reference.note_stop();
    }

    fn call_off_flight(&mut self, world: &World, zones: &ZonesConfig) {
        let held = |drone: Drone| drone.held_on_ground(world.rules.energy, zones, world.now()).unwrap_or(drone);
        self.record = self.record.take().map(held);
    }

    /// Returns whether the gateway accepts it.
    fn recall(&mut self, world: &World, zones: &ZonesConfig) -> bool {
        let may_go =
            |drone: &Drone| drone.status != DroneStatus::Lost && world.rules.energy.may_send(drone, CHARGER, zones);
        let Some(drone) = self.record.as_ref().filter(|drone| may_go(drone)) else {
            return false;
        };
        let now = world.now() + self.skew_sec;
        if let Some(stop) = self.stops().stop_to_rewrite(drone, now).filter(|_| self.flaw != Some(Flaw::MarksOnly)) {
            self.keys.own = Some(Stop::of_drone(&json!(stop), NEW.to_string()));
        }
        self.keys.lift = Some(Lift { version: NEW.to_string(), ..self.stops().lifted(world.now()) });
        let recalled = self.marked().unwrap().recalled(None, now);
        let sent = recalled.sent_home(CHARGER).ok().filter(|_| !recalled.keeps_parcel()).unwrap_or(recalled);
        self.record = Some(sent.arrived_home().unwrap_or(sent));
        self.reference.recall = Recall::Latest;
        true
    }

    fn remove(&mut self) {
        let has_open_order = |drone: &Drone| drone.order_id().is_some() && self.order.status.is_open();
        if self.record.as_ref().is_none_or(has_open_order) {
            return;
        }
        if let Some(mark) = self.stops().keyless_stop(&self.fields()).filter(|_| self.flaw != Some(Flaw::MarksOnly)) {
            self.keys.own = Some(Stop::of_drone(&json!(mark), NEW.to_string()));
        }
        (self.record, self.keys.lift) = (None, None);
        (self.reference.recall, self.reference.must_reach_charger) = (Recall::None, false);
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
            self.record = Stops { own: self.keys.own.as_ref(), ..Stops::default() }.applied_to(&drone).or(Some(drone));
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
        self.reference.judge(&self.craft, action, to.is_some(), &circumstances)?;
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
        (self.record, self.keys.own, self.order) = runner.round(self).await;
        require(self.stops().keyless_stop(&self.fields()).is_none(), "a stop in the record alone gets its key")?;
        let reference = &mut self.reference;
        reference.must_reach_charger |= is_fetching && reference.is_out_of_service();
        (reference.has_unmarked_stop, reference.has_lost_order) = (false, false);
        reference.may_hold = reference.is_restored;
        let has_new_order = !had_order && self.order.status.has_drone();
        require(!has_new_order || reference.may_get_order(), "a stopped or recalled drone gets no order")?;
        let keeps_order = self.order.status.has_drone() && !self.order.is_on_board();
        require(!keeps_order || reference.may_get_order(), "an order that it has not picked up is pending again")
    }

    /// Renames the versions, of which only equality matters.
    fn reset_versions(&mut self) {
        let StopKeys { own, fleet, lift } = self.keys.clone();
        let present = [own.map(|own| own.version), fleet.map(|fleet| fleet.version), lift.map(|lift| lift.version)];
        let rename = |seen: Option<&mut String>, key: usize| {
            if let Some(seen) = seen {
                *seen = if present[key].as_ref() == Some(seen) { CURRENT } else { EARLIER }.to_string();
            }
        };
        for keys in [Some(&mut self.keys), self.late.as_mut().map(|late| &mut late.keys)].into_iter().flatten() {
            rename(keys.own.as_mut().map(|own| &mut own.version), 0);
            rename(keys.fleet.as_mut().map(|fleet| &mut fleet.version), 1);
            if let Some(lift) = &mut keys.lift {
                rename(lift.stop.as_mut(), 0);
                rename(lift.fleet_stop.as_mut(), 1);
                rename(Some(&mut lift.version), 2);
            }
        }
        // Only a late request could tell a key that lifts nothing from none.
        let current = Some(CURRENT.to_string());
        self.keys.lift.take_if(|lift| self.late.is_none() && lift.stop != current && lift.fleet_stop != current);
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
        let System { record, keys: stop_keys, order, has_zone, .. } = system;
        let entry = match self.rounds.entry(format!("{:?}", (record, stop_keys, order, has_zone))) {
            Entry::Occupied(known) => return known.get().clone(),
            Entry::Vacant(entry) => entry,
        };
        let kv = Arc::clone(&self.world.kv);
        kv.set(keys::ZONES_CONFIG, &self.cities[usize::from(*has_zone)]);
        match record {
            Some(drone) => kv.set_drone(drone.clone()),
            None => kv.delete(&keys::drone(ID)),
        }
        let StopKeys { own, fleet, lift } = stop_keys;
        let mark = |stop: &Option<Stop>| stop.as_ref().map(|stop| json!(stop.mark));
        let names = [keys::stop_key(ID), keys::FLEET_OUT_OF_SERVICE.to_owned(), keys::recall_key(ID)];
        for (name, value) in names.iter().zip([mark(own), mark(fleet), lift.as_ref().map(|lift| json!(lift))]) {
            match value {
                Some(value) => kv.set_at_version(name, &value, CURRENT),
                None => kv.delete(name),
            }
        }
        let mut order = order.clone();
        dispatch(&mut self.world, &mut order).await;
        let own_key = kv
            .stop_keys(ID)
            .own
            .map(|stored| own.clone().unwrap_or(Stop::of_drone(&json!(stored.mark), NEW.to_string())));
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
                    flaw: None,
                    is_full: false,
                    late: None,
                    backup: None,
                    record: None,
                    keys: StopKeys::default(),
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
        let was_dispatched = std::mem::replace(&mut system.reference.is_dispatched, action == Action::Round);
        match action {
            Action::Now(request) => system.carry_out(request, world, zones)?,
            Action::Send(request) => system.send(request),
            Action::Deliver => system.deliver(world, zones)?,
            Action::StopWithoutMark | Action::StopWithoutKey => system.stop(action, world, zones),
            Action::ResumeUpTo(steps) => system.resume(steps),
            Action::ClearMark | Action::ForgeRecall => system.forge(action, world.now()),
            Action::Full => system.is_full ^= true,
            Action::Backup => system.backup = Some(Box::new(System { backup: None, ..system.clone() })),
            Action::Restore => system.restore(world.now()),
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

const STOP: Action = Action::Now(Request::Stop);
const RESUME: Action = Action::Now(Request::Resume);
const STOP_FLEET: Action = Action::Now(Request::StopFleet);
const RESUME_FLEET: Action = Action::Now(Request::ResumeFleet);
const RECALL: Action = Action::Now(Request::Recall);
const CANCEL_RECALL: Action = Action::Now(Request::CancelRecall);
const REQUESTS: [Action; 6] = [STOP, RESUME, STOP_FLEET, RESUME_FLEET, RECALL, CANCEL_RECALL];

#[tokio::test]
#[ignore = "long: all sequences of six actions"]
async fn no_stopped_drone_takes_off_and_none_is_left_hovering() {
    use Action::{Arrive, EndOrder, LowBattery, Remove, Report, Round, Silence, Zone};
    let events = [Remove, Silence, Report, Arrive, LowBattery, EndOrder, Zone, Round];
    let states = explore_stops(&[&REQUESTS[..], &events].concat(), &[100.0]).await;
    assert!(states > 1_000, "{states} states");
}

#[tokio::test]
async fn the_later_request_decides_whatever_the_clocks_say() {
    let states = explore_stops(&[&REQUESTS[..], &[Action::Report, Action::Round]].concat(), &[-100.0, 0.0]).await;
    assert!(states > 1_000, "{states} states");
}

#[tokio::test]
async fn a_stop_holds_before_its_record_is_marked() {
    use Action::{EndOrder, Remove, Report, Round, StopWithoutMark};
    let states = explore_stops(&[StopWithoutMark, RESUME, RECALL, Remove, EndOrder, Report, Round], &[100.0]).await;
    assert!(states > 1_000, "{states} states");
}

#[tokio::test]
async fn a_late_request_lifts_only_the_stop_that_its_sender_saw() {
    let mut runner = Runner::new();
    for request in [Request::Resume, Request::ResumeFleet, Request::Recall, Request::CancelRecall] {
        let actions = [&REQUESTS[..], &[Action::Send(request), Action::Deliver, Action::Report]].concat();
        // What a request may lift does not depend on the flight, so one drone that could take off is enough.
        let is_in_field = |system: &System| system.craft.is_landed && system.craft.is_at_field();
        let starts = runner.starts(&[100.0]).into_iter().filter(is_in_field).take(2).collect();
        let states = explore(starts, &actions, async |system, action| runner.step(system, action).await).await;
        assert!(states > 500, "{states} states");
    }
}

#[tokio::test]
async fn after_a_restore_nothing_flies_until_an_operator_says_so() {
    use Action::{Arrive, Backup, Report, Restore, Round};
    let states = explore_stops(&[Backup, Restore, STOP, RECALL, RESUME_FLEET, Report, Arrive, Round], &[100.0]).await;
    assert!(states > 1_000, "{states} states");
}

#[tokio::test]
async fn a_stop_holds_while_the_kv_is_full_or_fails_half_way() {
    use Action::{Full, Remove, Report, ResumeUpTo, Round, StopWithoutKey};
    let actions = [Full, STOP, STOP_FLEET, StopWithoutKey, ResumeUpTo(1), ResumeUpTo(2), RECALL, Remove, Report, Round];
    let states = explore_stops(&actions, &[100.0]).await;
    assert!(states > 1_000, "{states} states");
}

#[tokio::test]
async fn only_an_operator_lifts_a_stop() {
    use Action::{ClearMark, ForgeRecall, Report, Round, StopWithoutKey};
    let states =
        explore_stops(&[STOP, STOP_FLEET, StopWithoutKey, ClearMark, ForgeRecall, Report, Round], &[100.0]).await;
    assert!(states > 1_000, "{states} states");
}

async fn explore_flaw(flaw: Flaw, actions: &[Action]) {
    let mut runner = Runner::new();
    let starts = runner.starts(&[0.0]).into_iter().map(|system| System { flaw: Some(flaw), ..system });
    explore(starts.collect(), actions, async |system, action| runner.step(system, action).await).await;
}

#[tokio::test]
#[should_panic(expected = "only a recall after the stop makes it take off")]
async fn marks_alone_let_an_earlier_recall_lift_the_fleets_stop() {
    explore_flaw(Flaw::MarksOnly, &[STOP, RECALL, STOP_FLEET, Action::Report]).await;
}

#[tokio::test]
#[should_panic(expected = "a stop holds until an operator lifts it")]
async fn marks_alone_erase_a_stop_with_its_record() {
    explore_flaw(Flaw::MarksOnly, &[STOP, Action::Remove]).await;
}

#[tokio::test]
#[should_panic(expected = "a request lifts only the stop that its sender saw")]
async fn without_its_revision_a_late_resume_lifts_a_later_stop() {
    explore_flaw(Flaw::IgnoresRevision, &[STOP_FLEET, Action::Send(Request::ResumeFleet), Action::Deliver]).await;
}

#[tokio::test]
#[should_panic(expected = "after a restore, no drone flies an order")]
async fn without_its_stop_a_restore_flies_an_order_again() {
    explore_flaw(Flaw::RestoreDoesNotStop, &[Action::Backup, Action::Restore, Action::Report]).await;
}

#[tokio::test]
#[should_panic(expected = "a full KV keeps room for stops")]
async fn without_its_reserve_a_full_kv_rejects_a_stop() {
    explore_flaw(Flaw::NoRoomForStops, &[Action::Full, STOP_FLEET]).await;
}
