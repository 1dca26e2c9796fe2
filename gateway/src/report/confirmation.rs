//! Decides whether a drone's "loaded" or "unloaded" counts.

use std::fmt;

use domain::delivery::{Delivery, DeliveryStatus, Leg};
use domain::drone::Drone;
use domain::parcel::{Confirmation, ParcelState};

/// A confirmation that is not rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Accepted {
    /// It must be stored.
    New,
    /// The step is done already.
    Repeated,
}

/// Why a confirmation does not count.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Rejection {
    NotItsOrder,
    Ended(DeliveryStatus),
    NotPickedUp,
    TooFar { km: f64, max_km: f64 },
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotItsOrder => {
                f.write_str("the drone does not fly this delivery; expected the `delivery_id` of its goal")
            }
            Self::Ended(status) => write!(f, "the delivery is {}", status.name()),
            Self::NotPickedUp => f.write_str("the parcel is not picked up yet; expected `loaded` first"),
            Self::TooFar { km, max_km } => write!(
                f,
                "the drone is {:.0} m from its goal; expected at most {:.0} m (ARRIVE_EPS_KM)",
                km * 1e3,
                max_km * 1e3
            ),
        }
    }
}

/// Judges `confirmation` by the drone's new record and by `order`, the delivery that it names.
pub(super) fn judge(
    confirmation: &Confirmation,
    drone: &Drone,
    order: Option<&Delivery>,
    max_km: f64,
) -> Result<Accepted, Rejection> {
    let order = order.filter(|order| order.drone_id.as_ref() == Some(&drone.id));
    let order = order.ok_or(Rejection::NotItsOrder)?;
    let (done_at, leg, place) = match confirmation.state {
        ParcelState::Loaded => (order.picked_up_at, Leg::ToOrigin, order.origin),
        ParcelState::Unloaded => (order.delivered_at, Leg::ToDestination, order.destination),
    };
    let km = drone.pos.distance_km(place);
    if done_at.is_some() {
        Ok(Accepted::Repeated)
    } else if !order.status.is_open() {
        Err(Rejection::Ended(order.status))
    } else if drone.current_delivery.as_ref() != Some(&order.id) {
        Err(Rejection::NotItsOrder)
    } else if drone.has_confirmed(&order.id, confirmation.state) {
        Ok(Accepted::Repeated)
    } else if order.leg.unwrap_or(Leg::ToOrigin) != leg {
        Err(Rejection::NotPickedUp)
    } else if km > max_km {
        Err(Rejection::TooFar { km, max_km })
    } else {
        Ok(Accepted::New)
    }
}
