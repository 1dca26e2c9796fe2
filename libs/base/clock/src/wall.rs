//! The wall clock.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use crate::Timestamp;

/// The system's time at full precision, without the test offset of [`system_clock`].
#[must_use]
pub fn since_epoch() -> Duration {
    // A time before 1970 becomes 1970. Servers reject such a clock with a clear error.
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// [`since_epoch`] in seconds.
#[must_use]
pub fn unix_sec() -> f64 {
    since_epoch().as_secs_f64()
}

/// A source of [`Timestamp`]s.
#[derive(Clone)]
pub struct Clock(pub WallClock);

impl Clock {
    /// See [`system_clock`].
    #[must_use]
    pub fn system() -> Self {
        Self(system_clock())
    }

    /// The current time.
    #[must_use]
    pub fn timestamp(&self) -> Timestamp {
        Timestamp::from_millis(self.now())
    }

    /// The current time in Unix milliseconds.
    #[must_use]
    pub fn now(&self) -> i64 {
        i64::try_from((self.0)()).unwrap_or(i64::MAX)
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

/// A source of wall-clock time, in Unix milliseconds. Tests pass their own.
pub type WallClock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The system's clock.
///
/// Only in builds with debug assertions, the environment variable `TEST_CLOCK_OFFSET_FILE` may name a file that holds a
/// signed number of milliseconds. The clock is then wrong by that much. The file is read again every 20 ms, and a
/// missing or empty file means 0.
#[must_use]
pub fn system_clock() -> WallClock {
    let offset_ms = offset_ms();
    Arc::new(move || {
        let now = u64::try_from(since_epoch().as_millis()).unwrap_or(u64::MAX);
        now.saturating_add_signed(offset_ms())
    })
}

/// The test offset of [`system_clock`] in milliseconds, for clocks of another precision. Always 0 without debug assertions.
pub fn offset_ms() -> impl Fn() -> i64 + Send + Sync + 'static {
    #[cfg(debug_assertions)]
    return test_offset::offset_ms();
    #[cfg(not(debug_assertions))]
    || 0
}

/// For test builds only: the offset in the file that `TEST_CLOCK_OFFSET_FILE` names.
#[cfg(debug_assertions)]
mod test_offset {
    use std::path::PathBuf;
    use std::time::{Duration, Instant};

    use parking_lot::Mutex;

    /// The variable with the file's name.
    const OFFSET_FILE_VARIABLE: &str = "TEST_CLOCK_OFFSET_FILE";
    /// Shortest time between two reads of the file.
    const READ_AGAIN_AFTER: Duration = Duration::from_millis(20);

    pub(super) fn offset_ms() -> impl Fn() -> i64 + Send + Sync + 'static {
        let file = std::env::var_os(OFFSET_FILE_VARIABLE).map(PathBuf::from);
        let last = Mutex::new(None);
        move || {
            let Some(file) = &file else { return 0 };
            let mut last = last.lock();
            match *last {
                Some((read_at, offset_ms)) if Instant::now() < read_at + READ_AGAIN_AFTER => offset_ms,
                _ => {
                    // A missing or empty file is no offset.
                    let text = std::fs::read_to_string(file).unwrap_or_default();
                    let offset_ms = text.trim().parse::<i64>().unwrap_or(0);
                    *last = Some((Instant::now(), offset_ms));
                    offset_ms
                }
            }
        }
    }
}
