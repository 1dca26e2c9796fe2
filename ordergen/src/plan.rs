//! Decides which order is sent when: in a cycle, at a steady rate, or from a file.
//!
//! Due times never depend on how fast answers arrive (an open loop). There is no clock here: times are durations since
//! the start.

use std::time::Duration;

use domain::order::NewOrder;
use order_file::Notes;

use crate::city::KnownCity;
use crate::config::Config;
use crate::orders::{Orders, made_up_key, replay_key};
use crate::replay::{self, RecordedOrder};
use crate::schedule::{Schedule, Step};

/// When orders are due.
#[derive(Debug)]
enum Timing {
    Cycle(Schedule),
    Steady {
        rate_per_sec: f64,
        number: u64,
    },
    /// At the times in the file.
    Recorded,
}

/// Where orders come from.
#[derive(Debug)]
enum OrderSource {
    Random(Box<Orders>),
    /// The remaining orders of a file, sorted by time.
    Recorded(std::vec::IntoIter<RecordedOrder>),
}

/// The sequence of steps, and the orders that go with it.
#[derive(Debug)]
pub(crate) struct Plan {
    timing: Timing,
    source: OrderSource,
    city: Option<KnownCity>,
    until: Option<Duration>,
    /// The duration ended before the orders did.
    is_cut: bool,
    len: Option<u64>,
}

impl Plan {
    /// # Errors
    /// When the file cannot be used.
    pub(crate) fn new(config: &Config) -> anyhow::Result<Self> {
        let recorded = match &config.replay {
            Some(path) => {
                let (orders, notes) = replay::read(path, config.rate.is_none())?;
                if notes != Notes::default() {
                    tracing::warn!("REPLAY (--replay): {}: {notes}", path.display());
                }
                Some(orders)
            }
            None => None,
        };
        let until = config.duration_sec.map(Duration::from_secs_f64);
        let timing = match (config.rate, &recorded) {
            (Some(rate_per_sec), _) => Timing::Steady { rate_per_sec, number: 0 },
            (None, Some(_)) => Timing::Recorded,
            (None, None) => Timing::Cycle(Schedule::new(config)),
        };
        let len = len(config, recorded.as_deref());
        let source = match recorded {
            Some(orders) => OrderSource::Recorded(orders.into_iter()),
            None => OrderSource::Random(Box::new(
                Orders::new(config.seed, config.weight_min, config.weight_max)
                    .outside(config.no_fly.no_fly_zones.clone()),
            )),
        };
        Ok(Self { timing, source, city: None, until, is_cut: false, len })
    }

    /// The number of orders, if it is known.
    pub(crate) fn len(&self) -> Option<u64> {
        self.len
    }

    /// The number of a file's orders that have not been taken.
    pub(crate) fn unsent(&self) -> usize {
        match &self.source {
            OrderSource::Recorded(rest) => rest.len(),
            OrderSource::Random(_) => 0,
        }
    }

    /// When the run ends: after its set duration, unless the orders ran out before.
    pub(crate) fn end(&self) -> Duration {
        self.until.filter(|_| self.is_cut).unwrap_or_default()
    }

    /// The next step, or `None` at the end. Times never decrease.
    pub(crate) fn step(&mut self) -> Option<Step> {
        let next_recorded = match &self.source {
            OrderSource::Recorded(rest) => Some(rest.as_slice().first()?),
            OrderSource::Random(_) => None,
        };
        let step = match &mut self.timing {
            Timing::Cycle(schedule) => schedule.step(),
            Timing::Steady { rate_per_sec, number } => Step::Order { at: due(*number, *rate_per_sec) },
            Timing::Recorded => Step::Order { at: next_recorded?.at },
        };
        let (Step::Begin { at, .. } | Step::Order { at }) = step;
        if self.until.is_some_and(|until| at >= until) {
            self.is_cut = true;
            return None;
        }
        if let (Timing::Steady { number, .. }, Step::Order { .. }) = (&mut self.timing, &step) {
            *number += 1;
        }
        Some(step)
    }

    /// If the order that is due ends a wave: when the next wave begins.
    pub(crate) fn next_wave(&self) -> Option<Duration> {
        let Timing::Cycle(schedule) = &self.timing else {
            return None;
        };
        schedule.next_wave().filter(|at| self.until.is_none_or(|until| *at < until))
    }

    /// Makes random orders follow `city`.
    pub(crate) fn follow(&mut self, city: KnownCity) {
        self.city = Some(city);
    }

    /// The order of the step that is due, with its key.
    pub(crate) fn order(&mut self) -> Option<(NewOrder, String)> {
        match &mut self.source {
            OrderSource::Random(orders) => {
                let changed = self.city.as_mut().filter(|city| city.has_changed().unwrap_or(false));
                if let Some(city) = changed.and_then(|city| city.borrow_and_update().clone()) {
                    orders.move_to(city);
                }
                Some((orders.order(), made_up_key()))
            }
            OrderSource::Recorded(rest) => {
                let recorded = rest.next()?;
                Some((recorded.order, recorded.key.unwrap_or_else(replay_key)))
            }
        }
    }
}

/// When order `number` (from 0) is due. Computed from the number, not from the order before, so that rounding errors do
/// not add up.
fn due(number: u64, rate_per_sec: f64) -> Duration {
    #[expect(clippy::cast_precision_loss, reason = "exact up to 2^53 orders")]
    let sec = number as f64 / rate_per_sec;
    Duration::try_from_secs_f64(sec).unwrap_or(Duration::MAX)
}

/// The number of orders, if they are counted.
fn len(config: &Config, recorded: Option<&[RecordedOrder]>) -> Option<u64> {
    let until = config.duration_sec.unwrap_or(f64::INFINITY);
    let in_file = recorded.map(|orders| {
        let in_time = |order: &&RecordedOrder| config.rate.is_some() || order.at.as_secs_f64() < until;
        orders.iter().filter(in_time).count() as u64
    });
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "rate and duration are positive; what is beyond the range is capped"
    )]
    let by_rate = config.rate.zip(config.duration_sec).map(|(rate, sec)| (rate * sec).ceil() as u64);
    let total = (config.total > 0).then_some(config.total);
    [in_file, by_rate, total].into_iter().flatten().min()
}

#[cfg(test)]
mod tests {
    use service::settings::try_parse_from;

    use super::*;

    fn plan(flags: &[&str]) -> Plan {
        let config: Config = try_parse_from([&["ordergen"], flags].concat()).unwrap();
        Plan::new(&config).unwrap()
    }

    fn all(plan: &mut Plan) -> Vec<Duration> {
        let steps = std::iter::from_fn(|| plan.step());
        let order = |step| match step {
            Step::Order { at } => Some(at),
            Step::Begin { .. } => None,
        };
        steps.filter_map(order).collect()
    }

    #[test]
    fn a_steady_rate_does_not_drift_and_ends() {
        let mut steady = plan(&["--rate", "3", "--duration", "100"]);
        assert_eq!(steady.len(), Some(300));
        let due = all(&mut steady);
        assert_eq!((due.len(), due[0]), (300, Duration::ZERO));
        assert!((due[299].as_secs_f64() - 299.0 / 3.0).abs() < 1e-6);
        assert_eq!(steady.end(), Duration::from_secs(100));
        assert_eq!(plan(&["--rate", "3"]).len(), None);
        assert_eq!(plan(&["--rate", "3", "--total", "7"]).len(), Some(7));
    }

    #[test]
    fn the_cycle_ends_only_when_told_to() {
        // One a second in the peak, from the first second on.
        let flags = ["--low-rps", "0", "--peak-rps", "1", "--low1-sec", "1", "--duration", "5.5"];
        let due = all(&mut plan(&flags));
        assert_eq!(due.len(), 5);
    }
}
