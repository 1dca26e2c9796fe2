//! Finds inconsistencies between orders and drones that somebody still has to repair.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use domain::delivery::DeliveryStatus;

use super::mirror::Mirror;

/// An inconsistency that has to be repaired.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Inconsistency {
    /// An open order that is missing in the list of open orders, so no dispatcher's sweep would find it.
    Unlisted { order: String },
    /// A waiting order, and a drone that is busy with it.
    HalfAssigned { order: String, drone: String },
    /// An order that is assigned to a drone which does not have it.
    NotHeld { order: String, drone: String },
    /// A drone that is busy with an order that has another drone, has ended, or does not exist.
    StaleHolder { order: String, drone: String },
    /// An order that two drones are busy with.
    TwoHolders { order: String },
    /// Two orders that are assigned to the same drone.
    Overbooked { order: String, drone: String },
    /// An ended order that is still in the list of open orders.
    StillListed { order: String },
}

impl Inconsistency {
    /// The order concerned.
    pub(super) fn order(&self) -> &str {
        match self {
            Self::Unlisted { order } | Self::TwoHolders { order } | Self::StillListed { order } => order,
            Self::HalfAssigned { order, .. }
            | Self::NotHeld { order, .. }
            | Self::StaleHolder { order, .. }
            | Self::Overbooked { order, .. } => order,
        }
    }

    /// The kind of inconsistency, in words.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Unlisted { .. } => "open and not listed",
            Self::HalfAssigned { .. } => "waiting with a drone busy for it",
            Self::NotHeld { .. } => "assigned to a drone that does not hold it",
            Self::StaleHolder { .. } => "held by a drone that it is not assigned to",
            Self::TwoHolders { .. } => "held by two drones",
            Self::Overbooked { .. } => "assigned to a drone that has another",
            Self::StillListed { .. } => "ended and still listed",
        }
    }
}

impl fmt::Display for Inconsistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "order {} is {}", self.order(), self.kind())?;
        match self {
            Self::HalfAssigned { drone, .. }
            | Self::NotHeld { drone, .. }
            | Self::StaleHolder { drone, .. }
            | Self::Overbooked { drone, .. } => write!(f, " ({drone})"),
            Self::Unlisted { .. } | Self::TwoHolders { .. } | Self::StillListed { .. } => Ok(()),
        }
    }
}

/// All inconsistencies in this mirror.
pub(super) fn inconsistencies(mirror: &Mirror) -> BTreeSet<Inconsistency> {
    let mut found = BTreeSet::new();
    let mut holders: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (drone, known) in &mirror.drones {
        if let Some(order) = known.record.current_delivery.as_deref() {
            holders.entry(order).or_default().push(drone);
        }
    }
    for (id, drones) in &holders {
        if drones.len() > 1 {
            found.insert(Inconsistency::TwoHolders { order: (*id).to_owned() });
        }
        let record = mirror.orders.get(*id).map(|known| &known.record);
        for drone in drones {
            let (order, drone) = ((*id).to_owned(), (*drone).to_owned());
            match record {
                Some(record) if record.status == DeliveryStatus::Pending => {
                    found.insert(Inconsistency::HalfAssigned { order, drone });
                }
                Some(record) if record.status.has_drone() && record.drone_id.as_deref() == Some(&drone) => {}
                _ => {
                    found.insert(Inconsistency::StaleHolder { order, drone });
                }
            }
        }
    }
    let mut given = BTreeSet::new();
    for (id, known) in &mirror.orders {
        let (record, order) = (&known.record, id.clone());
        if !record.status.is_open() {
            continue;
        }
        if !mirror.lists(id) {
            found.insert(Inconsistency::Unlisted { order: order.clone() });
        }
        let Some(drone) = record.drone_id.as_ref().filter(|_| record.status.has_drone()) else {
            continue;
        };
        if !holders.get(id.as_str()).is_some_and(|drones| drones.contains(&drone.as_str())) {
            let drone = drone.clone();
            found.insert(Inconsistency::NotHeld { order: order.clone(), drone });
        }
        if !given.insert(drone) {
            let drone = drone.clone();
            found.insert(Inconsistency::Overbooked { order, drone });
        }
    }
    let ended = |id: &&str| mirror.status(id).is_some_and(|status| !status.is_open());
    found.extend(mirror.listed().filter(ended).map(|id| Inconsistency::StillListed { order: id.to_owned() }));
    found
}
