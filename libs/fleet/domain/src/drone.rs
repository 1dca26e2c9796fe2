//! A drone: its record, its weight class, and which change of status is allowed when.
//!
//! Guarantees: the JSON shape of the keys [`crate::keys::drone`], with fields this code does not know carried along unchanged; `status == busy`
//! exactly when `current_delivery` is set, after every transition. The dispatcher owns `status`, `current_delivery`, `charge_at`, `top_up` and
//! the `feas_…` fields; the simulator owns `pos`, `battery`, `at_charge`, `seen_at`, `charge_since` and `charge_queue` (whichever of them ends
//! the charging clears the last two). An operator sets `out_of_service` and `recall` ([`crate::control`]). Each writes by CAS from what it
//! read, and changes only its own fields. The exception is
//! [`crate::mission`]: any program that applies that rule may change the status.
//!
//! ```text
//! inactive ⇄ idle ⇄ busy     idle → charging → idle     idle, charging → retiring → inactive     charging to top up → busy
//! idle, busy, charging, retiring → lost → idle
//! ```

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use crate::class::DroneType;
use crate::control::marks::{OutOfService, Recall};
use crate::energy::FULL_PCT;
use crate::faults::Faults;
use crate::geo::Point;
use crate::lenient::Lenient;
use crate::mission::trouble::Trouble;
use crate::parcel::{Confirmation, ParcelState};
use crate::zones::ZonesConfig;

/// Maximum number of delivery ids that `feas_miss_set` remembers; the oldest go first.
pub const FEAS_MISS_SET_MAX: usize = 64;

/// The simulator or autopilot refreshes `seen_at` when a drone's record has not changed for this many seconds.
pub const HEARTBEAT_SEC: f64 = 10.0;

/// What a drone is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DroneStatus {
    /// Parked; not part of the active fleet.
    Inactive,
    /// Ready for an order.
    Idle,
    /// Flying a delivery.
    Busy,
    /// On its way to a charge point or charging there.
    Charging,
    /// As charging, but will be inactive afterwards.
    Retiring,
    /// Silent for too long: it gets no order until it reports again.
    Lost,
}

impl DroneStatus {
    /// All states, in the order they are shown.
    pub const ALL: [Self; 6] = [Self::Inactive, Self::Idle, Self::Busy, Self::Charging, Self::Retiring, Self::Lost];

    /// The name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Inactive => "inactive",
            Self::Idle => "idle",
            Self::Busy => "busy",
            Self::Charging => "charging",
            Self::Retiring => "retiring",
            Self::Lost => "lost",
        }
    }

    /// True for the states that count as the active fleet: everything but inactive, retiring and lost.
    #[must_use]
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Idle | Self::Busy | Self::Charging)
    }
}

/// The record of a drone.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Drone {
    /// `drone-1` … `drone-N`.
    #[schemars(example = "drone-1")]
    pub id: String,
    /// Weight class.
    #[serde(rename = "type")]
    pub kind: DroneType,
    /// What it is doing.
    pub status: DroneStatus,
    /// Battery in percent.
    #[schemars(range(min = 0, max = 100))]
    pub battery: f64,
    /// Where it is.
    pub pos: Point,
    /// With `MOTION=fraction`: the fraction of the remaining distance that it covers per tick.
    pub speed: f64,
    /// The delivery it flies; set exactly while busy.
    #[serde(default)]
    pub current_delivery: Option<String>,
    /// How many distinct orders it had too little battery for since it last charged or flew.
    #[serde(default)]
    pub feas_miss: u32,
    /// The ids of the most recent of those orders, newest last.
    #[serde(default)]
    pub feas_miss_set: Vec<String>,
    /// Whether it stands at a charge point.
    #[serde(default)]
    pub at_charge: bool,
    /// Whether it is a real drone, which the simulator never flies. Its first `POST /drones/{id}/report` sets this.
    #[serde(default, skip_serializing_if = "is_false")]
    pub self_reporting: bool,
    /// Whether it confirms loading and unloading. Its position alone then completes neither.
    #[serde(default, skip_serializing_if = "is_false")]
    pub confirms: bool,
    /// Its last confirmation, until its status changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Confirmation")]
    pub confirmed: Option<Confirmation>,
    /// While this (Unix seconds) is in the future the simulator leaves the drone alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub freeze_until: Option<f64>,
    /// The charge point a charging drone must go to, if that is not the nearest one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Point")]
    pub charge_at: Option<Point>,
    /// Whether it charges only to use idle time. Such a drone may be given an order at any moment.
    #[serde(default, skip_serializing_if = "is_false")]
    pub top_up: bool,
    /// Present while it is out of service: it gets no order, and autoscaling leaves it alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "OutOfService::deserialize_field")]
    #[schemars(with = "OutOfService")]
    pub out_of_service: Option<OutOfService>,
    /// Present from a recall until it arrives at the charger. It gets no order meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Recall")]
    pub recall: Option<Recall>,
    /// Whether its battery reaches no charger. It gets no order and is sent nowhere until it is charged or moved.
    #[serde(default, skip_serializing_if = "is_false")]
    pub stranded: bool,
    /// When it came to the charge point at which it charges or waits for a slot, Unix seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub charge_since: Option<f64>,
    /// At the charge point: 0 while it has a slot (or is full and needs none), else its place in the queue, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32")]
    pub charge_queue: Option<u32>,
    /// When the simulator or autopilot last wrote the record, in Unix seconds of the writer's clock. It is a heartbeat: compare it only
    /// with its earlier values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub seen_at: Option<f64>,
    /// The time by which the writer of `seen_at` will report again, for this or another drone, on the same clock. It lets a silent fleet
    /// be noticed sooner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub next_report_at: Option<f64>,
    /// How often a low battery has turned it to a charger with its latest parcel.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "u32")]
    pub diversions: Lenient<u64>,
    /// Present while its reports show that it does not move, does not charge, or carries an old parcel.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "Faults")]
    pub faults: Lenient<Faults>,
    /// How many of its latest reports had a position that it cannot have flown to. `pos` is from the report before them.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "u32")]
    pub ignored_positions: Lenient<u64>,
    /// Whether it is on the ground; absent if its last report did not say.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "bool")]
    pub landed: Lenient<bool>,
    /// Where it was last known to be on the ground; see [`Self::note_parking`].
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(skip)]
    pub parked_at: Lenient<Point>,
    /// The battery, in percent, of a stopped drone on the ground whose position has changed.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(skip)]
    pub parked_battery: Lenient<f64>,
    /// The seconds between the simulator's reports, for the dashboard; absent if it reports every tick.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(skip)]
    pub report_sec: Lenient<f64>,
    /// Whether an operator is lifting its own stop; see [`crate::control::stops`].
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(skip)]
    pub resuming: Lenient<bool>,
    /// Present while its battery or the airspace keeps it from going on.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "Trouble")]
    pub trouble: Lenient<Trouble>,
    /// With `REPOSITION=1`: where this idle drone is flying, to wait there for orders.
    #[serde(default, skip_serializing_if = "Lenient::is_absent")]
    #[schemars(with = "Point")]
    pub wait_at: Lenient<Point>,
    /// Whatever else the record holds: kept, so that merging never loses a foreign field.
    #[serde(flatten)]
    #[schemars(skip)]
    pub extra: Map<String, Value>,
}

/// A sign of life: the fields that only the drone's simulator or autopilot writes. As long as they stay the same, the drone is silent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sign {
    /// Where it was.
    pub pos: Point,
    battery: f64,
    at_charge: bool,
    seen_at: Option<f64>,
}

/// A change of status that the drone's present state does not allow.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum DroneError {
    /// Wrong status for this change.
    #[error("drone {id}: {change} needs status {expected}, it is {}", status.name())]
    Status {
        /// The drone's id.
        id: String,
        /// The requested change.
        change: &'static str,
        /// The statuses that allow it.
        expected: &'static str,
        /// The status it has.
        status: DroneStatus,
    },
    /// It holds another delivery, or none.
    #[error("drone {id}: holds delivery {}, not {expected}", found.as_deref().unwrap_or("none"))]
    OtherDelivery {
        /// The drone's id.
        id: String,
        /// The delivery it holds.
        found: Option<String>,
        /// The expected delivery.
        expected: String,
    },
    /// An operator keeps it from getting orders.
    #[error("drone {id}: is out of service or recalled")]
    Withheld {
        /// The drone's id.
        id: String,
    },
    /// The drone has reported since it was found to be silent.
    #[error("drone {id}: has reported again")]
    NotSilent {
        /// The drone's id.
        id: String,
    },
    /// It is not yet full, or not at a charge point.
    #[error(
        "drone {id}: battery {battery_pct}% (at a charge point: {at_charge}); needs {full_after_pct}% at a charge point"
    )]
    NotCharged {
        /// The drone's id.
        id: String,
        /// Its battery in percent.
        battery_pct: f64,
        /// Whether it is at a charge point.
        at_charge: bool,
        /// What counts as full, percent.
        full_after_pct: f64,
    },
}

impl Drone {
    /// Drone number `number` (1, 2, …) of a new fleet: idle and fully charged. Classes and charge points are assigned round-robin. The
    /// dispatcher's fleet sizing retires surplus drones.
    #[must_use]
    pub fn new(number: u32, zones: &ZonesConfig) -> Self {
        let index = number.saturating_sub(1) as usize;
        let kind = DroneType::ALL[index % DroneType::ALL.len()];
        let home = zones.home_of(index);
        Self {
            id: format!("drone-{number}"),
            kind,
            status: DroneStatus::Idle,
            battery: FULL_PCT,
            pos: home.unwrap_or(zones.bounds.center()),
            speed: kind.fraction(),
            current_delivery: None,
            feas_miss: 0,
            feas_miss_set: Vec::new(),
            self_reporting: false,
            confirms: false,
            confirmed: None,
            at_charge: home.is_some(),
            freeze_until: None,
            charge_at: None,
            top_up: false,
            out_of_service: None,
            recall: None,
            stranded: false,
            charge_since: None,
            charge_queue: None,
            seen_at: None,
            next_report_at: None,
            diversions: Lenient::ABSENT,
            faults: Lenient::ABSENT,
            ignored_positions: Lenient::ABSENT,
            landed: Lenient::ABSENT,
            parked_at: Lenient::ABSENT,
            parked_battery: Lenient::ABSENT,
            report_sec: Lenient::ABSENT,
            resuming: Lenient::ABSENT,
            trouble: Lenient::ABSENT,
            wait_at: Lenient::ABSENT,
            extra: Map::new(),
        }
    }

    /// True while the simulator must leave the drone alone at `now` (Unix seconds).
    #[must_use]
    pub fn is_frozen(&self, now: f64) -> bool {
        self.freeze_until.is_some_and(|until| until > now)
    }

    /// Where a charging or retiring drone flies to: `charge_at` when set, else the nearest charge point.
    #[must_use]
    pub fn charge_target(&self, zones: &ZonesConfig) -> Point {
        self.charge_at.or_else(|| zones.nearest_charge(self.pos).map(|(charge, _)| charge)).unwrap_or(self.pos)
    }

    /// Whether it stands where it is to charge.
    #[must_use]
    pub fn is_at_its_charger(&self) -> bool {
        self.at_charge && self.charge_at.is_none_or(|charge| self.pos.is_at_charge(charge))
    }

    /// Whether it stands where it is to charge, and has at least `full_after_pct` or all that its battery takes.
    #[must_use]
    pub fn is_charged(&self, full_after_pct: f64) -> bool {
        self.is_at_its_charger() && (self.battery >= full_after_pct || self.faults().charge_ended)
    }

    /// Whether it still carries the parcel that it was lost with.
    #[must_use]
    pub fn has_old_parcel(&self) -> bool {
        self.faults().old_parcel.is_some()
    }

    /// The record with the parcel of this delivery as its old parcel, or without any.
    #[must_use]
    pub fn with_old_parcel(&self, delivery_id: Option<&str>) -> Self {
        self.with_faults(&Faults { old_parcel: delivery_id.map(str::to_owned), ..self.faults() })
    }

    /// The record after a move: the new position, battery (clamped to [0, 100]) and whether that is a charge point.
    #[must_use]
    pub fn moved(&self, pos: Point, battery_pct: f64, at_charge: bool) -> Self {
        Self { pos, battery: battery_pct.clamp(0.0, FULL_PCT), at_charge, ..self.clone() }
    }

    /// The last sign of life.
    #[must_use]
    pub const fn sign(&self) -> Sign {
        Sign { pos: self.pos, battery: self.battery, at_charge: self.at_charge, seen_at: self.seen_at }
    }

    /// Idle, busy, charging or retiring → lost, if it has not reported since `last`. The delivery, if any, is taken from it.
    ///
    /// # Errors
    /// [`DroneError::Status`] from any other status, [`DroneError::NotSilent`] when it has reported.
    pub fn lose(&self, last: &Sign) -> Result<Self, DroneError> {
        let allowed = [DroneStatus::Idle, DroneStatus::Busy, DroneStatus::Charging, DroneStatus::Retiring];
        self.require_status("lose", "idle, busy, charging or retiring", &allowed)?;
        if self.sign() != *last {
            return Err(DroneError::NotSilent { id: self.id.clone() });
        }
        Ok(Self { current_delivery: None, charge_at: None, ..self.with_status(DroneStatus::Lost) })
    }

    /// lost → idle: it has reported again.
    ///
    /// # Errors
    /// [`DroneError::Status`] unless lost.
    pub fn found(&self) -> Result<Self, DroneError> {
        self.require_status("found", "lost", &[DroneStatus::Lost])?;
        Ok(self.with_status(DroneStatus::Idle).without_misses())
    }

    /// inactive or retiring → idle: joins the active fleet.
    ///
    /// # Errors
    /// [`DroneError::Status`] from any other status.
    pub fn wake(&self) -> Result<Self, DroneError> {
        self.require_status("wake", "inactive or retiring", &[DroneStatus::Inactive, DroneStatus::Retiring])?;
        Ok(Self { charge_at: None, ..self.with_status(DroneStatus::Idle) })
    }

    /// Whether it can be given an order as far as its status goes: idle, or charging to top up.
    #[must_use]
    pub fn is_available(&self) -> bool {
        self.current_delivery.is_none() && (self.status == DroneStatus::Idle || self.is_topping_up())
    }

    /// Whether it charges only until an order needs it.
    #[must_use]
    pub fn is_topping_up(&self) -> bool {
        self.status == DroneStatus::Charging && self.top_up
    }

    /// idle, or charging to top up → busy with `delivery_id`. Clears the list of infeasible orders.
    ///
    /// # Errors
    /// [`DroneError::Status`] from any other status, [`DroneError::Withheld`] when it is out of service, is recalled, or has an old parcel
    /// or an unreadable hold.
    pub fn take(&self, delivery_id: &str) -> Result<Self, DroneError> {
        if !self.may_get_orders() || self.has_old_parcel() {
            return Err(DroneError::Withheld { id: self.id.clone() });
        }
        if !self.is_topping_up() {
            self.require_status("take", "idle, or charging to top up", &[DroneStatus::Idle])?;
        }
        let busy = self.with_status(DroneStatus::Busy).without_misses();
        Ok(Self {
            current_delivery: Some(delivery_id.to_owned()),
            charge_at: None,
            diversions: Lenient::ABSENT,
            ..busy
        })
    }

    /// busy with `delivery_id` → idle: delivered, cancelled or undone.
    ///
    /// # Errors
    /// [`DroneError::Status`] unless busy, [`DroneError::OtherDelivery`] when busy with another.
    pub fn release(&self, delivery_id: &str) -> Result<Self, DroneError> {
        self.require_status("release", "busy", &[DroneStatus::Busy])?;
        if self.current_delivery.as_deref() != Some(delivery_id) {
            return Err(DroneError::OtherDelivery {
                id: self.id.clone(),
                found: self.current_delivery.clone(),
                expected: delivery_id.to_owned(),
            });
        }
        Ok(Self { current_delivery: None, ..self.with_status(DroneStatus::Idle) })
    }

    /// idle, or charging to top up → charging because it must, at the charge point `charge_at`, or at the nearest when `None`.
    ///
    /// # Errors
    /// [`DroneError::Status`] from any other status.
    pub fn charge(&self, charge_at: Option<Point>) -> Result<Self, DroneError> {
        if !self.is_topping_up() {
            self.require_status("charge", "idle, or charging to top up", &[DroneStatus::Idle])?;
        }
        Ok(Self { charge_at, ..self.with_status(DroneStatus::Charging) })
    }

    /// idle → charging to top up, at the nearest charge point, until an order needs it.
    ///
    /// # Errors
    /// [`DroneError::Status`] unless idle.
    pub fn top_up(&self) -> Result<Self, DroneError> {
        self.require_status("top up", "idle", &[DroneStatus::Idle])?;
        Ok(Self { charge_at: None, top_up: true, ..self.with_status(DroneStatus::Charging) })
    }

    /// charging → charging at another charge point, `charge_at`.
    ///
    /// # Errors
    /// [`DroneError::Status`] unless charging.
    pub fn divert(&self, charge_at: Point) -> Result<Self, DroneError> {
        self.require_status("divert", "charging", &[DroneStatus::Charging])?;
        Ok(Self { charge_at: Some(charge_at), top_up: false, ..self.placed(None) })
    }

    /// charging → idle, once full. Clears the list of infeasible orders.
    ///
    /// # Errors
    /// [`DroneError::Status`] unless charging, [`DroneError::NotCharged`] when not yet full at its charge point.
    pub fn charged(&self, full_after_pct: f64) -> Result<Self, DroneError> {
        self.require_status("charged", "charging", &[DroneStatus::Charging])?;
        self.require_full(full_after_pct)?;
        Ok(Self { charge_at: None, ..self.with_status(DroneStatus::Idle).without_misses() })
    }

    /// idle or charging → retiring: leaves the active fleet, and charges first.
    ///
    /// # Errors
    /// [`DroneError::Status`] from any other status.
    pub fn retire(&self) -> Result<Self, DroneError> {
        self.require_status("retire", "idle or charging", &[DroneStatus::Idle, DroneStatus::Charging])?;
        Ok(Self { charge_at: None, ..self.with_status(DroneStatus::Retiring) })
    }

    /// retiring → inactive, once full.
    ///
    /// # Errors
    /// [`DroneError::Status`] unless retiring, [`DroneError::NotCharged`] when not yet full at a charge point.
    pub fn retired(&self, full_after_pct: f64) -> Result<Self, DroneError> {
        self.require_status("retired", "retiring", &[DroneStatus::Retiring])?;
        self.require_full(full_after_pct)?;
        Ok(Self { charge_at: None, ..self.with_status(DroneStatus::Inactive).without_misses() })
    }

    /// Remembers that the drone, idle, was infeasible for `delivery_ids`. `None` when all of them were known already,
    /// so that nothing needs to be written.
    #[must_use]
    pub fn missed<'a>(&self, delivery_ids: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        let mut set = self.feas_miss_set.clone();
        for id in delivery_ids {
            if !set.iter().any(|known| known == id) {
                set.push(id.to_owned());
            }
        }
        if set.len() == self.feas_miss_set.len() {
            return None;
        }
        let excess = set.len().saturating_sub(FEAS_MISS_SET_MAX);
        set.drain(..excess);
        let feas_miss = u32::try_from(set.len()).unwrap_or(u32::MAX);
        Some(Self { feas_miss, feas_miss_set: set, ..self.clone() })
    }

    /// Any status but busy → busy with `delivery_id`, which already names this drone and has its parcel on board:
    /// after an interruption, or after somebody else wrote the drone's record.
    ///
    /// # Errors
    /// [`DroneError::Status`] when busy.
    pub fn resume(&self, delivery_id: &str) -> Result<Self, DroneError> {
        let not_busy = [DroneStatus::Inactive, DroneStatus::Idle, DroneStatus::Charging, DroneStatus::Retiring];
        self.require_status("resume", "other than busy", &not_busy)?;
        let delivery = Some(delivery_id.to_owned());
        Ok(Self { current_delivery: delivery, charge_at: None, ..self.with_status(DroneStatus::Busy).without_misses() })
    }

    /// A record whose `status` and `current_delivery` contradict each other, made consistent: busy with nothing becomes idle, a delivery of
    /// a drone that is not busy is dropped. `None` when it is consistent already.
    #[must_use]
    pub fn mended(&self) -> Option<Self> {
        if self.is_consistent() {
            return None;
        }
        let status = if self.status == DroneStatus::Busy { DroneStatus::Idle } else { self.status };
        Some(Self { current_delivery: None, ..self.with_status(status) })
    }

    /// Whether `status` and `current_delivery` agree.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        (self.status == DroneStatus::Busy) == self.current_delivery.is_some()
    }

    pub(crate) fn with_status(&self, status: DroneStatus) -> Self {
        let next = match status {
            DroneStatus::Charging | DroneStatus::Retiring => self.clone(),
            _ => self.placed(None),
        };
        Self { status, confirmed: None, top_up: false, wait_at: Lenient::ABSENT, ..next }
    }

    fn without_misses(self) -> Self {
        Self { feas_miss: 0, feas_miss_set: Vec::new(), ..self }
    }

    pub(crate) fn require_status(
        &self,
        change: &'static str,
        expected: &'static str,
        from: &[DroneStatus],
    ) -> Result<(), DroneError> {
        if from.contains(&self.status) {
            return Ok(());
        }
        Err(DroneError::Status { id: self.id.clone(), change, expected, status: self.status })
    }

    fn require_full(&self, full_after_pct: f64) -> Result<(), DroneError> {
        if self.is_charged(full_after_pct) {
            return Ok(());
        }
        Err(DroneError::NotCharged {
            id: self.id.clone(),
            battery_pct: self.battery,
            at_charge: self.at_charge,
            full_after_pct,
        })
    }

    /// Whether it has confirmed `state`, or a later step, for this delivery.
    #[must_use]
    pub fn has_confirmed(&self, delivery_id: &str, state: ParcelState) -> bool {
        (self.confirmed.as_ref()).is_some_and(|last| last.delivery_id == delivery_id && last.state >= state)
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "as serde calls it")]
const fn is_false(flag: &bool) -> bool {
    !*flag
}

/// The number in `drone-7`, for sorting a fleet numerically. `None` for other ids.
#[must_use]
pub fn number_of(id: &str) -> Option<u32> {
    id.strip_prefix("drone-")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop, prop_assert, prop_assert_eq, proptest};
    use serde_json::json;

    use super::{Drone, DroneError, DroneStatus, FEAS_MISS_SET_MAX, number_of};
    use crate::chargers::Place;
    use crate::geo::Point;
    use crate::zones::ZonesConfig;

    fn drone() -> Drone {
        Drone::new(1, &ZonesConfig::rome(2, 2).unwrap())
    }

    #[test]
    fn a_new_fleet_gets_classes_and_chargers_round_robin() {
        let zones = ZonesConfig::rome(2, 2).unwrap();
        let fleet: Vec<_> = (1..=6).map(|number| Drone::new(number, &zones)).collect();
        let kinds: Vec<_> = fleet.iter().map(|drone| drone.kind.name()).collect();
        assert_eq!(kinds, ["light", "medium", "heavy", "light", "medium", "heavy"]);
        assert_eq!(fleet[4].pos, zones.zones[0].charge);
        assert_eq!(number_of("drone-12"), Some(12));
        assert_eq!(number_of("x"), None);
    }

    #[test]
    fn json_shape_and_foreign_fields() {
        let json = serde_json::to_value(drone()).unwrap();
        assert_eq!(json["type"], "light");
        assert_eq!(json["status"], "idle");
        assert_eq!(json["current_delivery"], json!(null));
        assert_eq!(json["feas_miss_set"], json!([]));
        assert!(json.get("freeze_until").is_none() && json.get("charge_at").is_none() && json.get("seen_at").is_none());
        let mut foreign = json;
        foreign["note"] = json!({"by": "a student"});
        foreign["freeze_until"] = json!(12.5);
        let read: Drone = serde_json::from_value(foreign.clone()).unwrap();
        assert!(read.is_frozen(12.0) && !read.is_frozen(12.5));
        assert_eq!(serde_json::to_value(read.moved(read.pos, 80.0, false)).unwrap()["note"], foreign["note"]);
        // A minimal record, as older scripts write it: no bookkeeping fields.
        let bare = json!({"id": "drone-9", "type": "heavy", "status": "idle", "battery": 80,
            "pos": {"lat": 41.9, "lon": 12.5}, "speed": 0.15});
        assert!(serde_json::from_value::<Drone>(bare).unwrap().current_delivery.is_none());
    }

    #[test]
    fn a_busy_drone_releases_only_its_own_delivery() {
        let busy = drone().take("d1").unwrap();
        assert!(busy.is_consistent() && busy.status == DroneStatus::Busy);
        assert!(matches!(busy.take("d2"), Err(DroneError::Status { .. })));
        assert!(matches!(busy.release("d2"), Err(DroneError::OtherDelivery { .. })));
        assert!(busy.charge(None).is_err() && busy.retire().is_err() && busy.wake().is_err());
        let idle = busy.release("d1").unwrap();
        assert_eq!(idle.status, DroneStatus::Idle);
        assert!(idle.release("d1").is_err(), "a repeated event changes nothing");
    }

    #[test]
    fn a_charging_drone_takes_an_order_only_while_topping_up() {
        let topping = drone().top_up().unwrap();
        assert_eq!(serde_json::to_value(&topping).unwrap()["top_up"], true);
        assert!(topping.is_available() && topping.status == DroneStatus::Charging && topping.top_up().is_err());
        let busy = topping.take("d1").unwrap();
        assert!(busy.is_consistent() && !busy.top_up && !busy.is_available());
        let must = topping.charge(None).unwrap();
        assert!(!must.is_available() && must.take("d1").is_err() && must.charge(None).is_err());
        assert!(serde_json::to_value(&must).unwrap().get("top_up").is_none());
        for next in [topping.charged(95.0), topping.retire(), topping.lose(&topping.sign())] {
            assert!(!next.unwrap().top_up);
        }
    }

    #[test]
    fn inconsistent_records_are_repaired() {
        let empty = Drone { status: DroneStatus::Busy, ..drone() };
        assert_eq!(empty.mended().unwrap().status, DroneStatus::Idle);
        let charging = drone().charge(None).unwrap();
        let holding = Drone { current_delivery: Some("d1".to_owned()), ..charging.clone() };
        assert_eq!(holding.mended(), Some(charging.clone()));
        assert_eq!(charging.mended(), None);
        let resumed = charging.resume("d1").unwrap();
        assert!(resumed.is_consistent() && resumed.resume("d2").is_err());
    }

    #[test]
    fn charging_ends_only_when_full_where_it_was_sent() {
        let zones = ZonesConfig::rome(2, 2).unwrap();
        let far = zones.zones[3].charge;
        let charging = drone().moved(Point::new(41.9, 12.5), 20.0, false).charge(Some(far)).unwrap();
        assert_eq!(charging.charge_target(&zones), far);
        assert!(matches!(charging.charged(95.0), Err(DroneError::NotCharged { .. })));
        let elsewhere = charging.moved(zones.zones[0].charge, 100.0, true);
        assert!(elsewhere.charged(95.0).is_err());
        let waiting = charging.moved(far, 95.0, true).placed(Some(Place { since: 7.0, queue: 2 }));
        assert_eq!(waiting.retire().unwrap().charge_queue, Some(2), "it keeps its place in the queue");
        assert_eq!(waiting.charged(95.0).unwrap().charge_since, None);
        let diverted = waiting.divert(zones.zones[0].charge).unwrap();
        assert_eq!((diverted.charge_since, diverted.charge_queue), (None, None));
        assert!(diverted.charged(95.0).is_err(), "full, but not where it is wanted now");
        assert_eq!(diverted.charge_target(&zones), zones.zones[0].charge);
        assert!(drone().divert(far).is_err());
        let there = charging.moved(far, 95.0, true).charged(95.0).unwrap();
        assert_eq!((there.status, there.charge_at), (DroneStatus::Idle, None));
        let retiring = there.retire().unwrap();
        assert_eq!(retiring.retired(95.0).unwrap().wake().unwrap().status, DroneStatus::Idle);
    }

    #[test]
    fn a_silent_drone_is_lost_and_found() {
        let busy = drone().take("d1").unwrap();
        let last = busy.sign();
        let lost = busy.lose(&last).unwrap();
        assert_eq!((lost.status, &lost.current_delivery), (DroneStatus::Lost, &None));
        assert!(lost.is_consistent() && !lost.status.is_active());
        assert!(lost.take("d2").is_err() && lost.wake().is_err() && lost.resume("d1").is_err());
        assert_eq!(lost.found().unwrap().status, DroneStatus::Idle);
        // Any write by the simulator or autopilot is a sign of life; a change of status is not.
        let heartbeat = Drone { seen_at: Some(5.0), ..busy.clone() };
        for reported in [busy.moved(Point::new(41.9, 12.5), 90.0, false), heartbeat] {
            assert!(matches!(reported.lose(&last), Err(DroneError::NotSilent { .. })));
        }
        assert!(busy.release("d1").unwrap().lose(&last).is_ok());
        assert!(busy.found().is_err());
    }

    #[test]
    fn misses_are_distinct_and_bounded() {
        let once = drone().missed(["a", "b", "a"]).unwrap();
        assert_eq!((once.feas_miss, once.feas_miss_set.len()), (2, 2));
        assert!(once.missed(["b"]).is_none());
        let ids: Vec<String> = (0..200).map(|n| n.to_string()).collect();
        let many = once.missed(ids.iter().map(String::as_str)).unwrap();
        assert_eq!(many.feas_miss_set.len(), FEAS_MISS_SET_MAX);
        assert_eq!(many.feas_miss_set.last().unwrap(), "199");
    }

    proptest! {
        #[test]
        fn a_drone_is_busy_exactly_while_it_has_a_delivery(steps in prop::collection::vec(0..12_u8, 0..60)) {
            let mut at = drone();
            for step in steps {
                let next = match step {
                    0 => at.wake(),
                    1 => at.take("a"),
                    2 => at.take("b"),
                    3 => at.release("a"),
                    4 => at.release("b"),
                    5 => at.charge(None),
                    6 => at.charged(95.0),
                    7 => at.retire(),
                    8 => at.lose(&at.sign()),
                    9 => at.found(),
                    10 => at.top_up(),
                    _ => at.retired(95.0),
                };
                if let Ok(next) = next {
                    prop_assert!(next.is_consistent());
                    prop_assert!(next.status != at.status || at.is_topping_up());
                    prop_assert_eq!(&next.id, &at.id);
                    at = next;
                }
            }
        }

        #[test]
        fn batteries_stay_in_range(battery in -500.0..500.0_f64) {
            let at = drone().moved(Point::new(41.9, 12.5), battery, false);
            prop_assert!((0.0..=100.0).contains(&at.battery));
        }
    }
}
