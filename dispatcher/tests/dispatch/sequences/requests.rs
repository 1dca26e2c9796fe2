//! Requests, changes and withdrawals for one order, which two drones can carry and a third cannot.

use dispatcher::policy::Policy;
use domain::delivery::assignment::{AssignmentRequest, AssignmentState};
use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::Drone;
use domain::keys;
use domain::lenient::Lenient;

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
            world.kv.set_drone(drone.clone());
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

async fn step(world: &mut World, (records, reference): &mut (Records, Reference), action: Action) -> Verdict {
    let (now, order, request) = (world.now(), records.order.clone(), AssignmentRequest::of(&records.order));
    let changed = match action {
        Action::Request(drone) => AssignmentRequest::make(&order, drone, now).ok(),
        Action::Withdraw => request.clone().and_then(|request| request.withdraw(&order).ok()),
        Action::PickUp => (order.first_movement(now).and_then(|order| order.at_origin(now))).ok(),
        Action::Cancel => order.cancel(now).ok(),
        Action::ToggleB => {
            let drone = records.drones.last_mut().unwrap();
            *drone = if drone.is_withheld() { drone.marked(None) } else { drone.taken_out(None, now) };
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
        match action {
            Action::Request(drone) if is_change => reference.request(drone),
            _ if is_change => reference.withdraw(),
            _ => {}
        }
    }
    records.order = changed.unwrap_or_else(|| records.order.clone());
    forget_past(&mut records.order);
    if let Some(request) = records.order.assignment_request.get() {
        records.order.assignment_request = Lenient::new(AssignmentRequest { revision: 1, ..request.clone() });
    }
    Ok(())
}

#[tokio::test]
async fn the_order_gets_the_drone_that_the_latest_request_calls_for() {
    use Action::{Cancel, PickUp, Request, Round, ToggleB, Withdraw};
    let actions = [Request(A), Request(B), Request(TOO_SMALL), Withdraw, Round, ToggleB, PickUp, Cancel];
    for assigns_automatically in [false, true] {
        let mut rules = rules();
        // A swap would be the policy's own choice, which the reference does not know.
        rules.swaps_max = 0;
        let mut world = World::under(Policy::Optimal, 3, rules);
        world.auto_assigns = assigns_automatically;
        world.order(NEAR_A, NEAR_B, 5.0);
        let records = Records { order: world.delivery(ORDER), drones: world.fleet() };
        let starts = vec![(records, Reference::default())];
        let states = explore(starts, &actions, async |system, action| step(&mut world, system, action).await).await;
        assert!(states > 100, "{states} states");
    }
}
