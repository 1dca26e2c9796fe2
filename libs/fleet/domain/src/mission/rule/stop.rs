//! A drone that is out of service (*stopped*) and on the ground stays there. It may still load, unload and charge where it stands.

use super::{Choice, Rule, Situation, task_of};
use crate::delivery::Delivery;
use crate::drone::Drone;
use crate::energy::EnergyModel;
use crate::mission::decision::Task;
use crate::mission::trouble::{Action, Reason};
use crate::zones::ZonesConfig;

impl Drone {
    /// The next record of a drone without an order that a stop keeps from flying to its charger; `None` for any other.
    #[must_use]
    pub fn held_on_ground(&self, energy: EnergyModel, zones: &ZonesConfig, now: f64) -> Option<Self> {
        let is_held = self.is_sent_to_charge() && self.order_id().is_none() && self.is_grounded(zones);
        // Only an order has places at which it could have arrived.
        is_held.then(|| Rule::new(energy, 0.0).decide(self, None, zones, now).apply(self))?
    }
}

impl Situation<'_> {
    pub(super) fn stopped(&self, order: Option<&Delivery>) -> Choice {
        let charger = self.charger_here();
        let in_place = charger.map_or(Task::Stay, Task::Charge);
        let is_served_here = |order| self.is_at(task_of(order)) || self.has_done_step(order);
        let choice = match order {
            Some(order) if is_served_here(order) && !self.drone.awaits_check() => Choice::proceed(task_of(order)),
            // The dispatcher gives the order to another drone.
            Some(order) if !order.is_on_board() => Choice::proceed(Task::Stay),
            Some(_) if charger.is_some() && self.previous_action_is(Action::ReturnParcel) => {
                Choice::interrupt(Action::ReturnParcel, Reason::OutOfRange, in_place)
            }
            Some(_) => Choice::interrupt(Action::StayOnGround, Reason::OutOfService, in_place),
            None if self.drone.is_sent_to_charge() => Choice::proceed(in_place),
            None => Choice::proceed(Task::Stay),
        };
        choice.without_take_off()
    }

    /// A restored record may name an order that the drone has flown since. So it waits for an operator, in the air while it can.
    pub(super) fn after_restore(&self, order: &Delivery) -> Choice {
        if let Some(choice) = self.before_closure(None) {
            return choice;
        }
        let is_landing = self.drone.is_sent_to_charge();
        match self.nearest_charger() {
            Ok(nearest) if !is_landing && self.may_hover(nearest) => {
                Choice::interrupt(Action::Hold, Reason::OutOfService, task_of(order))
            }
            Ok(nearest) => Choice::charge_first(Reason::OutOfService, self.assigned_charger().unwrap_or(nearest.at)),
            Err(reason) => self.stop(reason, task_of(order)),
        }
    }
}
