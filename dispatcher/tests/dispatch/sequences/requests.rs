//! Requests, changes and withdrawals for one order, which two drones can carry and a third cannot.

use dispatcher::policy::Policy;
use domain::delivery::assignment::{AssignmentRequest, AssignmentState};
use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::Drone;
use domain::keys;
use domain::lenient::Lenient;
use serde_json::json;

use super::{ORDER, Verdict, dispatch, explore, forget_past, require};
use crate::support::{NEAR_A, NEAR_B, World, rules};

const TOO_SMALL: &str = "drone-1";
const A: &str = "drone-2";
const B: &str = "drone-3";

#[derive(Debug, Clone, Copy)]
enum Action {
    Request(&'static str),
    Withdraw,
    Round,
    /// Drone B is stopped, or resumed.
    ToggleB,
    /// A dispatcher has recorded the pick-up.
    PickUp,
    Cancel,
    /// A request, or a withdrawal for `None`, is sent and waits in a paused gateway.
    Send(Option<&'static str>),
    /// The gateway continues.
    Deliver,
    Backup,
    /// The records go back to the backup, and the fleet is stopped.
    Restore,
    ResumeFleet,
}

/// A request or a withdrawal on its way.
#[derive(Debug, Clone)]
struct Late {
    drone: Option<&'static str>,
    /// The revision that its sender saw; `None` for any but the present one.
    seen: Option<String>,
    is_overtaken: bool,
}

#[derive(Debug, Clone)]
struct System {
    records: Records,
    reference: Reference,
    late: Option<Late>,
    backup: Option<Box<(Records, Reference)>>,
}

/// Why a drone has the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Grounds {
    Automatic,
    Requested,
    /// A withdrawal is about to free it.
    Withdrawn,
}

/// What docs/fleet/your-own-policy.md promises.
#[derive(Debug, Clone, Default)]
struct Reference {
    request: Option<(&'static str, AssignmentState)>,
    holder: Option<(String, Grounds)>,
}

impl Reference {
    /// The drone of a request that is neither rejected nor withdrawn.
    fn named(&self) -> Option<&'static str> {
        let (drone, state) = self.request?;
        matches!(state, AssignmentState::Waiting | AssignmentState::Assigned).then_some(drone)
    }

    fn request(&mut self, drone: &'static str) {
        self.request = Some((drone, AssignmentState::Waiting));
        if let Some((_, grounds)) = self.holder.as_mut().filter(|(holder, _)| holder == drone) {
            *grounds = Grounds::Requested;
        }
    }

    fn withdraw(&mut self) {
        let is_in_force = self.named().is_some();
        self.request = self.request.map(|(drone, _)| (drone, AssignmentState::Withdrawn));
        if let Some((_, grounds)) =
            self.holder.as_mut().filter(|(_, grounds)| is_in_force || *grounds == Grounds::Requested)
        {
            *grounds = Grounds::Withdrawn;
        }
    }

    /// Judges the drone that the order has after a round, and the state of its request.
    fn judge_round(&mut self, system: &Records, assigns_automatically: bool) -> Verdict {
        let can_fly = |drone: &str| drone != TOO_SMALL && system.drone(drone).out_of_service.is_none();
        let holder = system.order.drone_id.as_deref();
        if system.is_fleet_stopped {
            let state = AssignmentRequest::of(&system.order).map(|request| request.state);
            let may_wait =
                self.named().is_some_and(|drone| drone != TOO_SMALL && !system.drone(drone).is_out_by_itself());
            require(
                !may_wait || state == Some(AssignmentState::Waiting),
                "a request waits while the fleet is stopped",
            )?;
            (self.request, self.holder) = (self.request.map(|(drone, _)| drone).zip(state), None);
            return require(holder.is_none(), "after a restore, no order has a drone until the fleet is resumed");
        }
        if let Some(drone) = self.named() {
            let state = if can_fly(drone) { AssignmentState::Assigned } else { AssignmentState::Rejected };
            self.request = Some((drone, state));
        }
        let kept = (self.holder.take()).filter(|(drone, grounds)| can_fly(drone) && *grounds != Grounds::Withdrawn);
        self.holder = if let Some(drone) = self.named() {
            require(holder == Some(drone), "the requested drone gets the order")?;
            Some((drone.to_owned(), Grounds::Requested))
        } else if let Some((drone, grounds)) = kept {
            require(holder == Some(&drone), "after a rejection, the order keeps any drone that it has")?;
            Some((drone, grounds))
        } else {
            require(holder.is_some() == assigns_automatically, "without a request, AUTO_ASSIGN decides")?;
            holder.map(|drone| (drone.to_owned(), Grounds::Automatic))
        };
        let state = AssignmentRequest::of(&system.order).map(|request| request.state);
        require(state == self.request.map(|(_, state)| state), "the outcome follows in `state`")
    }
}

#[derive(Debug, Clone)]
struct Records {
    order: Delivery,
    drones: Vec<Drone>,
    is_fleet_stopped: bool,
}

impl Records {
    fn drone(&self, id: &str) -> &Drone {
        self.drones.iter().find(|drone| drone.id == id).unwrap()
    }

    fn can_change(&self) -> bool {
        self.order.status.is_open() && !self.order.is_on_board()
    }

    async fn round(&mut self, world: &mut World) -> Verdict {
        for drone in &self.drones {
            world.kv.delete(&keys::drone(&drone.id));
            world.kv.delete(&keys::stop_key(&drone.id));
            world.kv.set_drone(drone.clone());
        }
        world.kv.delete(keys::FLEET_OUT_OF_SERVICE);
        if self.is_fleet_stopped {
            world.kv.set(keys::FLEET_OUT_OF_SERVICE, &json!({"since": world.now(), "restored": true}));
        }
        let (could_change, before) = (self.can_change(), self.order.clone());
        dispatch(world, &mut self.order).await;
        self.drones = world.fleet();
        let holder = self.order.drone_id.as_ref().filter(|_| self.order.status.has_drone());
        let carriers = self.drones.iter().filter(|drone| drone.order_id().is_some());
        require(carriers.map(|drone| &drone.id).eq(holder), "only the order's drone flies it")?;
        require(self.order.status != DeliveryStatus::Failed, "no request fails an order")?;
        require(could_change || self.order.drone_id == before.drone_id, "the drone stays after the pickup")
    }
}

/// The action that a late request becomes when it arrives; `None` if the gateway rejects it.
fn deliver(late: &Late, order: &Delivery) -> Result<Option<Action>, &'static str> {
    let is_seen = late.seen == Some(AssignmentRequest::revision_of(order).id);
    require(is_seen != late.is_overtaken, "a late request applies exactly if no other has come first")?;
    Ok(is_seen.then(|| late.drone.map_or(Action::Withdraw, Action::Request)))
}

async fn step(world: &mut World, system: &mut System, mut action: Action) -> Verdict {
    let System { records, reference, late, backup } = system;
    if let Some(arrived) = late.take_if(|_| matches!(action, Action::Deliver)) {
        action = deliver(&arrived, &records.order)?.unwrap_or(action);
    }
    let (now, order, request) = (world.now(), records.order.clone(), AssignmentRequest::of(&records.order));
    let changed = match action {
        Action::Request(drone) => AssignmentRequest::make(&order, drone, now).ok(),
        Action::Withdraw => request.clone().and_then(|request| request.withdraw(&order, now).ok()),
        Action::PickUp => (order.first_movement(now).and_then(|order| order.at_origin(now))).ok(),
        Action::Cancel => order.cancel(now).ok(),
        Action::ToggleB => {
            let drone = records.drones.last_mut().unwrap();
            if drone.is_out_by_itself() {
                drone.out_of_service = None;
            } else {
                *drone = drone.taken_out(None, now);
            }
            None
        }
        Action::Send(drone) => {
            *late = Some(Late { drone, seen: Some(AssignmentRequest::revision_of(&order).id), is_overtaken: false });
            None
        }
        Action::Deliver => None,
        Action::Backup => {
            *backup = Some(Box::new((records.clone(), reference.clone())));
            None
        }
        Action::Restore => {
            if let Some(saved) = backup.take() {
                (*records, *reference) = *saved;
                (records.is_fleet_stopped, *late) = (true, None);
            }
            None
        }
        Action::ResumeFleet => {
            records.is_fleet_stopped = false;
            None
        }
        Action::Round => {
            records.round(world).await?;
            if records.can_change() {
                reference.judge_round(records, world.auto_assigns)?;
            }
            None
        }
    };
    if matches!(action, Action::Request(_) | Action::Withdraw) {
        let is_change = changed.as_ref().is_some_and(|changed| *changed != order);
        require(!is_change || records.can_change(), "a change after the pickup gets 409")?;
        let revision = |order| AssignmentRequest::of(order).map_or(0, |request| request.revision);
        let expected = revision(&order) + u32::from(is_change);
        require(changed.as_ref().is_none_or(|changed| revision(changed) == expected), "each change is a revision")?;
        late.iter_mut().for_each(|late| late.is_overtaken |= is_change);
        match action {
            Action::Request(drone) if is_change => reference.request(drone),
            _ if is_change => reference.withdraw(),
            _ => {}
        }
    }
    records.order = changed.unwrap_or_else(|| records.order.clone());
    forget_past(&mut records.order);
    let revision = AssignmentRequest::revision_of(&records.order).id;
    if let Some(request) = records.order.assignment_request.get() {
        records.order.assignment_request = Lenient::new(AssignmentRequest { revision: 1, ..request.clone() });
    }
    if let Some(late) = late {
        late.seen = (late.seen == Some(revision)).then(|| AssignmentRequest::revision_of(&records.order).id);
    }
    Ok(())
}

async fn explore_requests(actions: &[Action]) {
    for assigns_automatically in [false, true] {
        let mut rules = rules();
        // A swap would be the policy's own choice, which the reference does not know.
        rules.swaps_max = 0;
        let mut world = World::under(Policy::Optimal, 3, rules);
        world.auto_assigns = assigns_automatically;
        world.order(NEAR_A, NEAR_B, 5.0);
        let records = Records { order: world.delivery(ORDER), drones: world.fleet(), is_fleet_stopped: false };
        let starts = vec![System { records, reference: Reference::default(), late: None, backup: None }];
        let states = explore(starts, actions, async |system, action| step(&mut world, system, action).await).await;
        assert!(states > 100, "{states} states");
    }
}

#[tokio::test]
async fn the_order_gets_the_drone_that_the_latest_request_calls_for() {
    use Action::{Cancel, PickUp, Request, Round, ToggleB, Withdraw};
    explore_requests(&[Request(A), Request(B), Request(TOO_SMALL), Withdraw, Round, ToggleB, PickUp, Cancel]).await;
}

#[tokio::test]
async fn a_late_request_undoes_no_later_one() {
    use Action::{Deliver, Request, Round, Send, ToggleB, Withdraw};
    explore_requests(&[Request(A), Request(B), Withdraw, Send(Some(A)), Send(None), Deliver, Round, ToggleB]).await;
}

#[tokio::test]
async fn a_restored_request_waits_until_the_fleet_is_resumed() {
    use Action::{Backup, Request, Restore, ResumeFleet, Round, Withdraw};
    explore_requests(&[Request(A), Request(B), Withdraw, Backup, Restore, ResumeFleet, Round]).await;
}
