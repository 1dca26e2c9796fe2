//! A drone whose `trouble` cannot be read stays on the ground, because that trouble may have been a hold.

use super::{Drone, TROUBLE_FIELD, Trouble};

/// Whether its trouble is unreadable. The bare `delivery_id` that resuming leaves is no hold.
#[must_use]
pub fn has_unreadable_hold(drone: &Drone) -> bool {
    drone.condition().field(TROUBLE_FIELD).is_some_and(|trouble| {
        drone.trouble().is_none()
            && trouble
                .as_object()
                .is_none_or(|members| members.iter().any(|(name, value)| name != "delivery_id" && !value.is_null()))
    })
}

/// As [`Drone::with_trouble`], but an unreadable hold becomes a stop, so that it still lasts until an operator resumes the drone.
#[must_use]
pub fn replace_trouble(drone: &Drone, trouble: Option<&Trouble>, now: f64) -> Drone {
    let mut next = drone.with_trouble(trouble);
    if has_unreadable_hold(drone) {
        let mut stop = drone.taken_out(None, now).out_of_service.unwrap_or_default();
        stop.reason.get_or_insert_with(|| "had an unreadable hold".to_owned());
        next.out_of_service = Some(stop.after(drone.recall, now));
    }
    next
}
