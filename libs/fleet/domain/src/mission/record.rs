//! The fields of a drone's record that the mission rule maintains.

use super::trouble::{Action, Reason, Trouble};
use crate::drone::Drone;
use crate::lenient::Lenient;

impl Drone {
    /// The delivery that it flies, or whose parcel it keeps on board while its mission is interrupted.
    #[must_use]
    pub fn order_id(&self) -> Option<&str> {
        let carried = || self.condition().delivery_id();
        self.current_delivery.as_deref().or_else(carried)
    }

    /// Whether it has a parcel on board although it is not busy.
    #[must_use]
    pub fn keeps_parcel(&self) -> bool {
        self.current_delivery.is_none() && self.order_id().is_some()
    }

    /// Whether a no-fly zone has sent it to a charger, or keeps it there. Only the rule chooses that charger, which may be a closed one.
    #[must_use]
    pub fn is_sheltering(&self) -> bool {
        let is_for_zone = |trouble: Trouble| trouble.reason == Reason::NoFlyZone && trouble.action != Action::Hold;
        self.is_sent_to_charge() && self.trouble().is_some_and(is_for_zone)
    }

    /// How often a low battery has diverted it to a charger with its latest parcel.
    pub(super) fn diversions(&self) -> u64 {
        self.diversions.get().copied().unwrap_or(0)
    }

    pub(super) fn with_another_diversion(&self) -> Self {
        Self { diversions: Lenient::new(self.diversions().saturating_add(1)), ..self.clone() }
    }
}
