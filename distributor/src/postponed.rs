//! The records of the KV whose events could not be stored, and when each is retried.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use error::Error;
use prometheus_client::metrics::gauge::Gauge;

/// Most records that are tracked. Further ones are found again by reading all records.
const RECORDS_MAX: usize = 1_000;
/// The pause before the first retry. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_mins(5);

/// The postponed records of one source, by key.
pub(crate) struct Postponed {
    records: BTreeMap<String, Retry>,
    has_overflowed: bool,
    /// Shared by all sources.
    count: Gauge,
}

struct Retry {
    at: Instant,
    pause: Duration,
    error: Error,
}

impl Postponed {
    pub(crate) fn new(count: Gauge) -> Self {
        Self { records: BTreeMap::new(), has_overflowed: false, count }
    }

    pub(crate) fn contains(&self, key: &str) -> bool {
        self.records.contains_key(key)
    }

    /// Records a failure, and schedules the retry.
    pub(crate) fn add(&mut self, key: String, error: Error, now: Instant) {
        let pause = match self.records.get(&key) {
            Some(earlier) => (earlier.pause * 2).min(PAUSE_MAX),
            None if self.records.len() == RECORDS_MAX => {
                self.has_overflowed = true;
                return;
            }
            None => {
                self.count.inc();
                PAUSE_MIN
            }
        };
        let at = now + pause;
        self.records.insert(key, Retry { at, pause, error });
    }

    pub(crate) fn remove(&mut self, key: &str) {
        if self.records.remove(key).is_some() {
            self.count.dec();
        }
    }

    /// The key whose retry is most overdue.
    pub(crate) fn due(&self, now: Instant) -> Option<String> {
        let (key, retry) = self.records.iter().min_by_key(|(_, retry)| retry.at)?;
        (retry.at <= now).then(|| key.clone())
    }

    /// True once after an overflow, when there is room for the records that were left out.
    pub(crate) fn take_overflow(&mut self) -> bool {
        self.records.len() <= RECORDS_MAX / 2 && std::mem::take(&mut self.has_overflowed)
    }

    /// The text for `/ready`. None if nothing is postponed.
    pub(crate) fn summary(&self) -> Option<String> {
        let (key, Retry { error, .. }) = self.records.first_key_value()?;
        let count = self.records.len();
        Some(format!("the events of {key} cannot be stored ({count} postponed in all): {error}"))
    }
}

impl Drop for Postponed {
    fn drop(&mut self) {
        self.count.dec_by(self.records.len().try_into().unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_up_to_its_limit() {
        let (mut postponed, now) = (Postponed::new(Gauge::default()), Instant::now());
        for sec in [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300] {
            postponed.add("a".to_owned(), Error::internal("rejected"), now);
            assert_eq!(postponed.due(now + Duration::from_secs(sec - 1)), None);
            assert_eq!(postponed.due(now + Duration::from_secs(sec)).as_deref(), Some("a"));
        }
        assert_eq!(postponed.count.get(), 1);
    }

    #[test]
    fn an_overflow_is_reported_once_there_is_room() {
        let count = Gauge::default();
        let mut postponed = Postponed::new(count.clone());
        for key in 0..=RECORDS_MAX {
            postponed.add(key.to_string(), Error::internal("rejected"), Instant::now());
        }
        assert_eq!((count.get(), postponed.take_overflow()), (1_000, false));
        (0..RECORDS_MAX / 2).for_each(|key| postponed.remove(&key.to_string()));
        assert_eq!([postponed.take_overflow(), postponed.take_overflow()], [true, false]);
        drop(postponed);
        assert_eq!(count.get(), 0);
    }
}
