//! Changes of a drone's record, planned as data and applied later.
//!
//! A change is planned from a snapshot. [`Change::apply`] later runs on the drone's latest record, and refuses if that state does not allow
//! the change.

use domain::control::Recall;
use domain::drone::{Drone, DroneError, Sign};
use domain::geo::Point;
use domain::parcel::ParcelState;

/// A planned change of one drone.
#[derive(Debug, Clone, PartialEq)]
pub struct DroneChange {
    /// The drone's id.
    pub drone_id: String,
    /// The change.
    pub change: Change,
    /// The reason, for the log.
    pub why: &'static str,
}

impl DroneChange {
    /// A change of `drone`.
    #[must_use]
    pub fn new(drone: &Drone, change: Change, why: &'static str) -> Self {
        Self { drone_id: drone.id.clone(), change, why }
    }
}

/// A change of a drone's record.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// inactive or retiring → idle.
    Wake,
    /// idle or topping up → charging out of need, at a given charge point or the nearest.
    Charge {
        /// The charge point, when it is not the nearest.
        at: Option<Point>,
    },
    /// idle → charging to top up, at the nearest charge point.
    TopUp,
    /// charging → charging at another charge point.
    Divert {
        /// The charge point.
        at: Point,
    },
    /// charging → idle once the battery has reached this level.
    Charged {
        /// Percent.
        full_after_pct: f64,
    },
    /// idle or charging → retiring.
    Retire,
    /// retiring → inactive once the battery has reached this level.
    Retired {
        /// Percent.
        full_after_pct: f64,
    },
    /// A withheld drone gives up this delivery, unless it has loaded the parcel.
    Withdraw {
        /// The delivery.
        delivery_id: String,
        /// The charge point that it flies to, if it is in the air.
        home: Option<Point>,
    },
    /// A withheld drone that is free flies to a charge point.
    SendHome {
        /// The charge point.
        at: Point,
        /// The recall that this was planned for. A newer one must not be overridden.
        recall: Option<Recall>,
    },
    /// Remember these orders as infeasible for it.
    Missed {
        /// Their ids.
        delivery_ids: Vec<String>,
    },
    /// busy with this delivery → idle.
    Release {
        /// The delivery.
        delivery_id: String,
    },
    /// Not busy → busy with this delivery, whose parcel it has on board.
    Resume {
        /// The delivery.
        delivery_id: String,
        /// Where it goes.
        destination: Point,
    },
    /// Any status in service → lost, unless the drone has given a sign of life since `last`.
    Lose {
        /// What was last heard of it.
        last: Sign,
    },
    /// lost → idle.
    Found,
    /// Mark it as stranded, and end its flight to a charge point.
    Strand,
    /// Remove that mark.
    Unstrand,
    /// Name the charge point of a drone that was sent to charge.
    Aim {
        /// The charge point.
        at: Point,
    },
    /// Make a self-contradicting record consistent.
    Mend,
}

impl Change {
    /// A name for logs and metrics.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Wake => "wake",
            Self::Charge { .. } => "charge",
            Self::TopUp => "top_up",
            Self::Divert { .. } => "divert",
            Self::Charged { .. } => "charged",
            Self::Retire => "retire",
            Self::Retired { .. } => "retired",
            Self::Withdraw { .. } => "withdraw",
            Self::SendHome { .. } => "send_home",
            Self::Missed { .. } => "missed",
            Self::Release { .. } => "release",
            Self::Resume { .. } => "resume",
            Self::Lose { .. } => "lose",
            Self::Found => "found",
            Self::Strand => "strand",
            Self::Unstrand => "unstrand",
            Self::Aim { .. } => "aim",
            Self::Mend => "mend",
        }
    }

    /// The record after the change; `None` when it would be the same.
    ///
    /// # Errors
    /// [`DroneError`] when the drone's present state does not allow it.
    pub fn apply(&self, drone: &Drone) -> Result<Option<Drone>, DroneError> {
        match self {
            // An operator has stepped in since this was planned.
            Self::Wake | Self::TopUp | Self::Divert { .. } | Self::Retire if !drone.may_get_orders() => Ok(None),
            Self::Charge { .. } if drone.recall.is_some() => Ok(None),
            Self::SendHome { recall, .. } if *recall != drone.recall => Ok(None),
            Self::Wake => drone.wake().map(Some),
            Self::Charge { at } => drone.charge(*at).map(Some),
            Self::TopUp => drone.top_up().map(Some),
            Self::Divert { at } => drone.divert(*at).map(Some),
            Self::Charged { full_after_pct } => drone.charged(*full_after_pct).map(Some),
            Self::Retire => drone.retire().map(Some),
            Self::Retired { full_after_pct } => drone.retired(*full_after_pct).map(Some),
            Self::Withdraw { delivery_id, .. } if drone.has_confirmed(delivery_id, ParcelState::Loaded) => Ok(None),
            Self::Withdraw { delivery_id, home } => {
                let free = drone.release(delivery_id)?;
                // A newer recall may have chosen another charger.
                let chosen = drone.recall.and_then(|recall| recall.charger);
                match home.filter(|home| chosen.is_none_or(|chosen| chosen == *home)) {
                    Some(home) => free.sent_home(home).map(Some),
                    None => Ok(Some(free)),
                }
            }
            Self::SendHome { at, .. } => drone.sent_home(*at).map(Some),
            Self::Missed { delivery_ids } => Ok(drone.missed(delivery_ids.iter().map(String::as_str))),
            Self::Release { delivery_id } => drone.release(delivery_id).map(Some),
            Self::Resume { delivery_id, .. } => drone.resume(delivery_id).map(Some),
            Self::Lose { last } => drone.lose(last).map(Some),
            Self::Found => drone.found().map(Some),
            Self::Strand => Ok(Some(drone.with_stranded(true))),
            Self::Unstrand => Ok(Some(drone.with_stranded(false))),
            Self::Aim { at } => Ok(drone.aimed_at(*at)),
            Self::Mend => Ok(drone.mended()),
        }
    }

    /// Whether the change begins, redirects or ends the flight to a charger, or readies the drone for another flight.
    pub(crate) const fn steers(&self) -> bool {
        matches!(
            self,
            Self::Wake
                | Self::Charge { .. }
                | Self::TopUp
                | Self::Divert { .. }
                | Self::Charged { .. }
                | Self::Retire
                | Self::SendHome { .. }
                | Self::Resume { .. }
                | Self::Aim { .. }
        )
    }

    /// True if the change may free the drone for an order, so that another round should follow at once.
    #[must_use]
    pub(crate) const fn frees(&self) -> bool {
        matches!(self, Self::Wake | Self::Charged { .. } | Self::Release { .. } | Self::Found | Self::Unstrand)
    }
}
