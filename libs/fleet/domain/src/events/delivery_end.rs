//! The message for an order that has ended.

use super::{DeliveryEvent, DeliveryStatusChanged};
use crate::delivery::{Delivery, DeliveryStatus};

/// The message that announces the end of `delivery`. `None` while it is open.
#[must_use]
pub fn end_of(delivery: &Delivery) -> Option<DeliveryStatusChanged> {
    let kind = match delivery.status {
        DeliveryStatus::Pending | DeliveryStatus::Assigned | DeliveryStatus::InFlight => return None,
        DeliveryStatus::Delivered => DeliveryEvent::DeliveryCompleted,
        DeliveryStatus::Cancelled => DeliveryEvent::DeliveryCancelled,
        DeliveryStatus::Failed => DeliveryEvent::DeliveryFailed,
    };
    Some(DeliveryStatusChanged { kind, delivery_id: delivery.id.clone(), drone_id: delivery.drone_id.clone() })
}
