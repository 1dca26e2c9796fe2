//! Compares delivery times with a lower bound that no dispatcher can beat.
//!
//! The results cover the deliveries that ended within the window. Their mean time is compared with the larger
//! of the two lower bounds of [`dispatch_policies::Bounds`] for the same orders: direct flight with the
//! fastest drone that may carry the parcel, and one machine as fast as the whole fleet. The bounds assume
//! that drones fly at a constant speed, given by the same `SPEED_BASE_KMH` and `TIME_SCALE` as in drone-sim.

use std::collections::BTreeMap;
use std::time::Duration;

use dispatch_policies::{Bounds, Work};
use domain::drone::DroneType;
use domain::geo::Point;
use domain::order::due_at;
use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::sample::{SampleKey, drop_before, sample_key};

/// Most orders in the computation; with more in the window, the newest. It takes some milliseconds for all of
/// them.
const ORDERS_MAX: usize = 5_000;
/// The gap is computed at most this often, seconds. Requests in between get the last result.
const RECOMPUTE_SEC: f64 = 1.0;

/// The part of a record that the bounds need.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct Trip {
    timestamp: f64,
    #[serde(default)]
    not_before: Option<f64>,
    delivered_at: f64,
    origin: Point,
    destination: Point,
    weight: f64,
    /// Present if it was handed over by hand. The bounds hold only for flights.
    #[serde(default)]
    operator_note: Option<IgnoredAny>,
}

impl Trip {
    fn due_at(&self) -> f64 {
        due_at(self.timestamp, self.not_before)
    }
}

/// The deliveries within the window, and the last result.
#[derive(Debug)]
pub(super) struct Trips {
    window: Duration,
    by_end: BTreeMap<SampleKey, Trip>,
    last: Option<(f64, LowerBound)>,
}

/// The mean delivery time and its lower bound.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, JsonSchema)]
#[schemars(rename = "Bound")]
pub(crate) struct LowerBound {
    #[schemars(description = format!("The number of deliveries: at most the newest {ORDERS_MAX} of the window."))]
    count: usize,
    /// The mean time from order to delivery, seconds; null if `count` is 0.
    mean_sec: Option<f64>,
    /// The mean that no dispatcher could beat for these orders, seconds; null if `count` is 0.
    lower_bound_sec: Option<f64>,
    /// `mean_sec / lower_bound_sec - 1`. Null without a bound. Also null when the mean is below the bound:
    /// then drones fly faster than `SPEED_BASE_KMH` and `TIME_SCALE` say.
    #[schemars(range(min = 0))]
    gap: Option<f64>,
}

impl Trips {
    pub(super) fn new(window: Duration) -> Self {
        Self { window, by_end: BTreeMap::new(), last: None }
    }

    /// Adds a completed delivery.
    pub(super) fn note(&mut self, id: &str, trip: Trip) {
        let numbers = [trip.timestamp, trip.delivered_at, trip.weight];
        let direct_km = trip.origin.distance_km(trip.destination);
        if numbers.iter().all(|number| number.is_finite()) && direct_km.is_finite() && trip.operator_note.is_none() {
            self.by_end.insert(sample_key(id, trip.delivered_at), trip);
            if self.by_end.len() > ORDERS_MAX {
                self.by_end.pop_first();
            }
        }
    }

    /// Drops the deliveries that have left the window at `now` (Unix seconds).
    pub(super) fn trim(&mut self, now: f64) {
        drop_before(&mut self.by_end, now - self.window.as_secs_f64());
    }

    /// The gap for the window before `now` (Unix seconds), for a fleet of these drone types.
    /// `km_per_min`: a medium drone's speed, per minute of clock time.
    pub(super) fn gap(&mut self, now: f64, km_per_min: f64, fleet: impl Iterator<Item = DroneType>) -> LowerBound {
        if let Some((at, gap)) = self.last
            && (at..at + RECOMPUTE_SEC).contains(&now)
        {
            return gap;
        }
        self.trim(now);
        let gap = self.compute(km_per_min, fleet.map(|class| km_per_min * class.cruise_scale()).sum());
        self.last = Some((now, gap));
        gap
    }

    fn compute(&self, km_per_min: f64, fleet_km_per_min: f64) -> LowerBound {
        let mut trips: Vec<&Trip> = self.by_end.values().collect();
        trips.sort_unstable_by(|a, b| a.due_at().total_cmp(&b.due_at()));
        let Some(first) = trips.first() else {
            return LowerBound::default();
        };
        let begin = first.due_at();
        let work: Vec<Work> = trips
            .iter()
            .map(|trip| Work {
                placed_min: (trip.due_at() - begin) / 60.0,
                direct_km: trip.origin.distance_km(trip.destination),
                // The lightest type that may carry it is the fastest one. The bound assumes it even if the
                // fleet has none.
                fastest_km_per_min: km_per_min * DroneType::for_weight(trip.weight).cruise_scale(),
            })
            .collect();
        // The times come from clocks of different machines. A negative duration counts as zero.
        let total: f64 = trips.iter().map(|trip| (trip.delivered_at - trip.due_at()).max(0.0)).sum();
        #[expect(clippy::cast_precision_loss, reason = "at most ORDERS_MAX")]
        let mean_sec = total / trips.len() as f64;
        let bound_sec = 60.0 * Bounds::of_work(&work, fleet_km_per_min).best_min();
        LowerBound {
            count: trips.len(),
            mean_sec: Some(mean_sec),
            lower_bound_sec: Some(bound_sec),
            gap: (bound_sec > 0.0 && mean_sec >= bound_sec).then(|| mean_sec / bound_sec - 1.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: f64 = 1_800_000_000.0;
    /// Degrees of latitude.
    const KM: f64 = 1.0 / 111.194_926_644_558_73;

    fn trip(ordered_at: f64, took_sec: f64, km: f64, weight: f64) -> Trip {
        Trip {
            timestamp: ordered_at,
            not_before: None,
            delivered_at: ordered_at + took_sec,
            origin: Point::new(41.0, 12.0),
            destination: Point::new(41.0 + km * KM, 12.0),
            weight,
            operator_note: None,
        }
    }

    fn rounded(gap: LowerBound) -> (usize, Option<f64>, Option<f64>, Option<f64>) {
        let to_micro = |value: Option<f64>| value.map(|value| (value * 1e6).round() / 1e6);
        (gap.count, to_micro(gap.mean_sec), to_micro(gap.lower_bound_sec), to_micro(gap.gap))
    }

    #[test]
    fn the_bound_uses_the_direct_flight_of_each_drone_type() {
        let mut trips = Trips::new(Duration::from_secs(900));
        let fleet = || DroneType::ALL.into_iter().cycle().take(300);
        assert_eq!(trips.gap(NOW, 60.0, fleet()), LowerBound::default());
        // Medium drones fly 1 km per second: 12 km take 10 s with a light drone, 6 km 6 s with a medium one,
        // 8 km 10 s with a heavy one.
        trips.note("a", trip(NOW - 100.0, 20.0, 12.0, 1.0));
        trips.note("b", trip(NOW - 90.0, 9.0, 6.0, 5.0));
        trips.note("c", trip(NOW - 80.0, 10.0, 8.0, 9.0));
        trips.note("c", trip(NOW - 80.0, 10.0, 8.0, 9.0));
        trips.note("too old", trip(NOW - 5_000.0, 4_000.0, 8.0, 9.0));
        trips.note("senseless", trip(NOW, f64::NAN, 8.0, 9.0));
        let expected = (3, Some(13.0), Some(8.666_667), Some(0.5));
        assert_eq!(trips.gap(NOW + 0.5, 60.0, fleet()), LowerBound::default(), "within a second the same");
        assert_eq!(rounded(trips.gap(NOW + 2.0, 60.0, fleet())), expected);
        assert_eq!(trips.gap(NOW + 901.0, 60.0, fleet()).count, 0);
    }

    #[test]
    fn the_bound_includes_unavoidable_queueing() {
        let mut trips = Trips::new(Duration::from_secs(900));
        // One medium drone and four orders at once, of 10 s each: the best possible times are 10, 20, 30 and
        // 40 s.
        for number in 0..4 {
            trips.note(&number.to_string(), trip(NOW, 50.0, 10.0, 5.0));
        }
        let gap = trips.gap(NOW + 60.0, 60.0, std::iter::once(DroneType::Medium));
        assert_eq!(rounded(gap), (4, Some(50.0), Some(25.0), Some(1.0)));
    }

    #[test]
    fn a_mean_below_the_bound_has_no_gap() {
        let mut trips = Trips::new(Duration::from_secs(900));
        trips.note("a", trip(NOW, 5.0, 12.0, 1.0));
        let gap = trips.gap(NOW + 10.0, 60.0, std::iter::once(DroneType::Light));
        assert_eq!(rounded(gap), (1, Some(5.0), Some(10.0), None));
    }

    #[test]
    fn trips_are_bounded() {
        let mut trips = Trips::new(Duration::from_secs(900));
        for number in 0..ORDERS_MAX + 10 {
            trips.note(&number.to_string(), trip(NOW, 50.0, 10.0, 5.0));
        }
        let fleet = std::iter::repeat_n(DroneType::Heavy, 10);
        assert_eq!(trips.gap(NOW + 60.0, 60.0, fleet).count, ORDERS_MAX);
    }
}
