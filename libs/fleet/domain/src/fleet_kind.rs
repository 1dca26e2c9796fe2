//! Whether the data belong to a demo or to a real fleet. Nothing simulated or made up may act on real data.
//!
//! The data are real once [`FLEET_KIND`](crate::keys::FLEET_KIND) says so, and while they have a drone of the user's own but no simulated
//! one. A service that finds such drones sets the key, so the data stay real after the drones are deleted. Only [`DEMO_COMMAND`] makes
//! them a demo's again.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::drone::number_of;

/// The command that makes real data a demo again.
pub const DEMO_COMMAND: &str = "dronedispatch fleet demo";

/// The default `TIME_SCALE` of a demo.
const DEMO_TIME_SCALE: f64 = 28.0;

/// An order whose `Idempotency-Key` begins with this is made up: nobody has a parcel for it.
pub const MADE_UP_KEY_PREFIX: &str = "ordergen-";

/// Whether the data belong to a demo or to a real fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FleetKind {
    /// Simulated drones and made-up orders are allowed, also beside drones of the user's own.
    Demo,
    /// Only the user's own drones fly, and only orders that somebody has placed.
    Real,
}

impl FleetKind {
    /// The kind by the key's value alone. An unreadable one counts as real, because simulating a real fleet is the greater risk.
    #[must_use]
    pub fn stored(value: Option<&Value>) -> Self {
        value.map_or(Self::Demo, |value| Self::deserialize(value).unwrap_or(Self::Real))
    }

    /// The kind of data whose key says `self`, and that have these drones.
    #[must_use]
    pub fn with(self, drones: Census, simulator: Simulator) -> Self {
        let is_simulation = drones.has_simulated && simulator == Simulator::MayRun;
        if drones.has_own && !is_simulation { Self::Real } else { self }
    }

    /// Seconds of flight per second of the clock. `setting` is `TIME_SCALE`.
    #[must_use]
    pub fn time_scale(self, setting: Option<f64>) -> f64 {
        setting.unwrap_or(match self {
            Self::Demo => DEMO_TIME_SCALE,
            Self::Real => 1.0,
        })
    }
}

/// What a program knows of the installation's simulator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Simulator {
    /// One may run. If it is stopped or slow, the data still belong to it.
    #[default]
    MayRun,
    /// `dronedispatch --drones 0`: records of simulated drones are only left over.
    Off,
}

/// Who flies a drone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pilot {
    /// drone-sim, which has created it.
    Simulator,
    /// A program of the user's own.
    Own,
}

impl Pilot {
    /// The pilot of the drone `id`, whose record has this value in `self_reporting`. The record need not be valid.
    #[must_use]
    pub fn of(id: &str, self_reporting: Option<&Value>) -> Self {
        let is_claimed = !matches!(self_reporting, None | Some(Value::Null | Value::Bool(false)));
        if number_of(id).is_some() && !is_claimed { Self::Simulator } else { Self::Own }
    }
}

/// Which pilots a fleet has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Census {
    /// A drone of the user's own has a record.
    pub has_own: bool,
    /// A simulated drone has a record.
    pub has_simulated: bool,
}

impl Census {
    /// Counts another drone.
    pub const fn add(&mut self, pilot: Pilot) {
        match pilot {
            Pilot::Simulator => self.has_simulated = true,
            Pilot::Own => self.has_own = true,
        }
    }
}

impl FromIterator<Pilot> for Census {
    fn from_iter<I: IntoIterator<Item = Pilot>>(pilots: I) -> Self {
        let mut census = Self::default();
        for pilot in pilots {
            census.add(pilot);
        }
        census
    }
}

/// A value for each kind. Data change their kind while programs run, so these prepare their settings for both.
#[derive(Debug, Clone, Copy)]
pub struct PerKind<T> {
    demo: T,
    real: T,
}

impl<T> PerKind<T> {
    /// Calls `value` for each kind.
    pub fn new(value: impl Fn(FleetKind) -> T) -> Self {
        Self { demo: value(FleetKind::Demo), real: value(FleetKind::Real) }
    }

    /// As [`Self::new`].
    ///
    /// # Errors
    /// The first one of `value`.
    pub fn try_new<E>(value: impl Fn(FleetKind) -> Result<T, E>) -> Result<Self, E> {
        Ok(Self { demo: value(FleetKind::Demo)?, real: value(FleetKind::Real)? })
    }

    /// The value for `kind`.
    pub const fn get(&self, kind: FleetKind) -> &T {
        match kind {
            FleetKind::Demo => &self.demo,
            FleetKind::Real => &self.real,
        }
    }
}

/// The body of `GET /fleet/kind`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct KindResponse {
    /// What the data are now.
    pub kind: FleetKind,
}

/// The body of `PUT /fleet/kind`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct KindRequest {
    /// What the data are to be.
    pub kind: FleetKind,
    /// Makes real data a demo although orders are open. Simulated drones then report these as delivered.
    #[serde(default)]
    pub simulate_open_orders: bool,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::FleetKind::{Demo, Real};
    use super::*;

    fn kind_of<'a>(stored: Option<&Value>, drones: impl IntoIterator<Item = (&'a str, &'a Value)>) -> FleetKind {
        let census = drones.into_iter().map(|(id, record)| Pilot::of(id, record.get("self_reporting"))).collect();
        FleetKind::stored(stored).with(census, Simulator::MayRun)
    }

    #[test]
    fn own_drones_make_data_real_unless_simulated_ones_have_records() {
        let (plain, claimed) = (json!({}), json!({"self_reporting": true}));
        for (drones, kind) in [
            (vec![], Demo),
            (vec![("drone-1", &plain)], Demo),
            (vec![("mine", &claimed)], Real),
            (vec![("mine", &plain)], Real),
            (vec![("mine", &Value::Null)], Real),
            (vec![("drone-1", &claimed)], Real),
            (vec![("drone-1", &plain), ("mine", &claimed)], Demo),
            (vec![("drone-1", &plain), ("drone-2", &claimed)], Demo),
        ] {
            for stored in [None, Some(&json!("demo"))] {
                assert_eq!(kind_of(stored, drones.clone()), kind, "{stored:?} {drones:?}");
            }
        }
    }

    #[test]
    fn a_real_or_unreadable_key_decides_alone() {
        for stored in [json!("real"), json!("Demo"), json!(null), json!(7), json!({})] {
            assert_eq!(kind_of(Some(&stored), []), Real, "{stored}");
            assert_eq!(kind_of(Some(&stored), [("drone-1", &json!({}))]), Real, "{stored}");
        }
    }

    #[test]
    fn without_a_simulator_its_records_do_not_count() {
        let kind = |pilots: &[Pilot]| Demo.with(pilots.iter().copied().collect(), Simulator::Off);
        assert_eq!(kind(&[Pilot::Simulator]), Demo);
        assert_eq!(kind(&[Pilot::Simulator, Pilot::Own]), Real);
    }

    #[test]
    fn real_drones_fly_in_real_time_unless_a_setting_says_otherwise() {
        let scales = [Demo.time_scale(None), Real.time_scale(None), Real.time_scale(Some(28.0))];
        assert_eq!(scales.map(|scale| scale.to_string()), ["28", "1", "28"]);
    }
}
