//! A stopped drone that is on the ground stays there. It may still load, unload and charge where it stands.

use super::{Case, Choice, task_of};
use crate::delivery::Delivery;
use crate::mission::decision::Task;
use crate::mission::trouble::{Action, Reason};

impl Case<'_> {
    pub(super) fn stopped(&self, order: Option<&Delivery>) -> Choice {
        let pad = self.pad();
        let in_place = pad.map_or(Task::Stay, Task::Charge);
        let choice = match order {
            Some(order) if self.is_at(task_of(order)) || self.has_done_step(order) => Choice::go_on(task_of(order)),
            // The dispatcher gives the order to another drone.
            Some(order) if !order.is_on_board() => Choice::go_on(Task::Stay),
            Some(_) if pad.is_some() && self.did(Action::ReturnParcel) => {
                Choice::instead(Action::ReturnParcel, Reason::OutOfRange, in_place)
            }
            Some(_) => Choice::instead(Action::StayOnGround, Reason::OutOfService, in_place),
            None if self.drone.is_sent_to_charge() => Choice::go_on(in_place),
            None => Choice::go_on(Task::Stay),
        };
        choice.without_take_off()
    }
}
