//! Percentiles of delivery times within a sliding window.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::delivery::DeliveryStatus;
use domain::drone::DroneType;
use domain::order::due_at;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::lower_bound::{LowerBound, Trip, Trips};
use super::sample::{SampleKey, drop_before, micros, sample_key};

/// Most samples per stage. With more in the window, the oldest are dropped.
const SAMPLES_MAX: usize = 50_000;

/// The status and the times in a delivery's record.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct DeliveryProgress {
    pub(super) status: DeliveryStatus,
    #[serde(default)]
    pub(super) timestamp: Option<f64>,
    #[serde(default)]
    pub(super) not_before: Option<f64>,
    #[serde(default)]
    pub(super) assigned_at: Option<f64>,
    #[serde(default)]
    pub(super) picked_up_at: Option<f64>,
    #[serde(default)]
    pub(super) delivered_at: Option<f64>,
}

/// Milliseconds from the order to one of its events.
#[derive(Debug, Default)]
struct Samples(BTreeMap<SampleKey, u32>);

/// Samples of the three stages, and the trips for the lower bound.
#[derive(Debug)]
pub(super) struct Latencies {
    window: Duration,
    assign: Samples,
    pick_up: Samples,
    deliver: Samples,
    trips: Trips,
}

/// How long deliveries took, within a sliding window.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, JsonSchema)]
#[schemars(rename = "Latency")]
pub(crate) struct LatencySummary {
    /// Length of the window, seconds.
    window_sec: f64,
    /// From the order to its assignment to a drone.
    assign: Percentiles,
    /// From the order to its pick-up.
    pick_up: Percentiles,
    /// From the order to its delivery.
    deliver: Percentiles,
    /// How much of `deliver` a better dispatcher could save at most.
    bound: LowerBound,
}

/// Percentiles of the seconds since the order; null if `count` is 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, JsonSchema)]
#[schemars(rename = "Times")]
struct Percentiles {
    count: usize,
    p50_sec: Option<f64>,
    p95_sec: Option<f64>,
    p99_sec: Option<f64>,
    max_sec: Option<f64>,
}

impl Latencies {
    pub(super) fn new(window: Duration) -> Self {
        Self {
            window,
            assign: Samples::default(),
            pick_up: Samples::default(),
            deliver: Samples::default(),
            trips: Trips::new(window),
        }
    }

    /// Adds the trip of a completed delivery.
    pub(super) fn note_trip(&mut self, id: &str, trip: Trip) {
        self.trips.note(id, trip);
    }

    /// Adds the times in the record of `id`.
    pub(super) fn note(&mut self, id: &str, progress: &DeliveryProgress) {
        let Some(ordered_at) = progress.timestamp else { return };
        for (samples, at) in [
            (&mut self.assign, progress.assigned_at),
            (&mut self.pick_up, progress.picked_up_at),
            (&mut self.deliver, progress.delivered_at),
        ] {
            if let Some(at) = at {
                samples.add(id, at, at - due_at(ordered_at, progress.not_before));
            }
        }
    }

    /// Drops the samples that have left the window at `now` (Unix seconds).
    pub(super) fn trim(&mut self, now: f64) {
        for samples in [&mut self.assign, &mut self.pick_up, &mut self.deliver] {
            drop_before(&mut samples.0, now - self.window.as_secs_f64());
        }
        self.trips.trim(now);
    }

    /// The latencies in the window before `now` (Unix seconds), with a fleet of these drone types.
    pub(super) fn summary(
        &mut self,
        now: f64,
        km_per_min: f64,
        fleet: impl Iterator<Item = DroneType>,
    ) -> LatencySummary {
        self.trim(now);
        LatencySummary {
            window_sec: self.window.as_secs_f64(),
            assign: self.assign.percentiles(),
            pick_up: self.pick_up.percentiles(),
            deliver: self.deliver.percentiles(),
            bound: self.trips.gap(now, km_per_min, fleet),
        }
    }
}

impl Samples {
    fn add(&mut self, id: &str, at: f64, took_sec: f64) {
        if !took_sec.is_finite() {
            return;
        }
        // The times come from clocks of different machines. A negative duration counts as zero.
        let took_ms = micros(took_sec) / 1_000;
        self.0.insert(sample_key(id, at), u32::try_from(took_ms).unwrap_or(u32::MAX));
        if self.0.len() > SAMPLES_MAX {
            self.0.pop_first();
        }
    }

    fn percentiles(&self) -> Percentiles {
        let mut sorted: Vec<u32> = self.0.values().copied().collect();
        sorted.sort_unstable();
        let seconds = |percent| percentile::of_sorted(&sorted, percent).map(|ms| f64::from(ms) / 1_000.0);
        Percentiles {
            count: sorted.len(),
            p50_sec: seconds(50),
            p95_sec: seconds(95),
            p99_sec: seconds(99),
            max_sec: seconds(100),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: f64 = 1_800_000_000.0;

    fn none() -> impl Iterator<Item = DroneType> {
        std::iter::empty()
    }

    fn assigned(ordered_at: f64, assigned_at: f64) -> DeliveryProgress {
        DeliveryProgress {
            status: DeliveryStatus::Assigned,
            timestamp: Some(ordered_at),
            not_before: None,
            assigned_at: Some(assigned_at),
            picked_up_at: None,
            delivered_at: None,
        }
    }

    #[test]
    fn percentiles_cover_the_window_and_ignore_duplicates() {
        let mut latencies = Latencies::new(Duration::from_secs(900));
        assert_eq!(latencies.summary(NOW, 1.0, none()).assign, Percentiles::default());
        for second in 1..=100 {
            let took = f64::from(second);
            for _ in 0..2 {
                latencies.note(&format!("d{second}"), &assigned(NOW - took, NOW));
            }
        }
        latencies.note("old", &assigned(NOW - 5_000.0, NOW - 901.0));
        let summary = latencies.summary(NOW, 1.0, none());
        let expected = Percentiles {
            count: 100,
            p50_sec: Some(50.0),
            p95_sec: Some(95.0),
            p99_sec: Some(99.0),
            max_sec: Some(100.0),
        };
        assert_eq!((summary.assign, summary.deliver), (expected, Percentiles::default()));
        assert_eq!(latencies.summary(NOW + 901.0, 1.0, none()).assign.count, 0);
    }

    #[test]
    fn samples_are_bounded_and_negative_durations_count_as_zero() {
        let mut latencies = Latencies::new(Duration::from_secs(900));
        for number in 0..SAMPLES_MAX + 10 {
            latencies.note(&number.to_string(), &assigned(NOW + 1.0, NOW));
        }
        let percentiles = latencies.summary(NOW, 1.0, none()).assign;
        assert_eq!((percentiles.count, percentiles.max_sec), (SAMPLES_MAX, Some(0.0)));
    }
}
