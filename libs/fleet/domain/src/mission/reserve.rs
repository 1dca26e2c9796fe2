//! The battery levels at which the mission rule changes its decision. The gaps between them keep it from oscillating.

use crate::energy::EnergyModel;

/// Share of the safety margin that a flight must keep. The rest absorbs rounded readings and the clearance from zones.
const IN_FLIGHT_SHARE: f64 = 0.8;

/// Share of the safety margin that is kept where diverting would save next to nothing.
const LAST_SHARE: f64 = 0.5;

/// Route lengths differ slightly from one position to the next. Even without a safety margin, that must not end a flight. Percent.
const ROUNDING_PCT: f64 = 0.05;

/// A detour, however short, is flown only if the battery lasts at this many times the planned drain.
const DETOUR_DRAIN: f64 = 1.2;

/// An ample battery lasts if flying costs this many times what is planned.
const AMPLE_DRAIN: f64 = 1.5;

/// What an ample battery has beyond that and the safety margin, for hovering while reports are lost. Percent.
const AMPLE_SPARE_PCT: f64 = 5.0;

/// How much battery must be left after a flight.
#[derive(Debug, Clone, Copy)]
pub(super) enum Reserve {
    /// To land at the destination when no charger is in reach.
    Last,
    /// To finish a delivery on the way to the charger.
    Detour,
    /// To continue a flight.
    InFlight,
    /// To start: the safety margin.
    Planned,
    /// To hover, to pass the nearest charger, or to resume after the plan has failed once.
    Ample,
}

impl Reserve {
    /// The battery that a flight of `km` takes with this reserve, percent. Infinite if there is no route.
    pub(super) fn needed_pct(self, km: f64, energy: EnergyModel) -> f64 {
        if km.is_infinite() {
            return f64::INFINITY;
        }
        let (flight_pct, margin_pct) = (km * energy.battery_per_km, energy.safety_margin_pct);
        match self {
            Self::Last => flight_pct + margin_pct * LAST_SHARE - ROUNDING_PCT,
            Self::Detour => Self::Last.needed_pct(km, energy).max(flight_pct * DETOUR_DRAIN),
            Self::InFlight => flight_pct + margin_pct * IN_FLIGHT_SHARE - ROUNDING_PCT,
            Self::Planned => energy.needed_pct(km),
            Self::Ample => flight_pct * AMPLE_DRAIN + margin_pct + AMPLE_SPARE_PCT,
        }
    }
}
