//! A job, as it is stored.

use clock::Timestamp;
use db::DbError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A time that never comes: the year 10000, in Unix milliseconds. A job with this due time waits for [`release`](crate::queue::release).
pub const HELD: i64 = 253_402_300_800_000;
/// [`HELD`] as a timestamp.
pub const ON_HOLD: Timestamp = Timestamp::from_millis(HELD);
/// The expiry of a job that does not expire.
pub const NEVER: Timestamp = Timestamp::from_millis(i64::MAX);

/// A point in time: a [`Timestamp`], or Unix milliseconds.
pub trait Time {
    /// Unix milliseconds.
    fn millis(self) -> i64;
}

impl Time for Timestamp {
    fn millis(self) -> i64 {
        self.as_millis()
    }
}

impl Time for i64 {
    fn millis(self) -> i64 {
        self
    }
}

/// The state of a stored job. SQL that needs a partial index spells it out, because such an index is not used for parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// It waits for its time, for its lane, or for a worker.
    Waiting,
    /// A worker has claimed it.
    Running,
    /// It was given up, and can be replayed.
    Dead,
}

/// Which jobs come first. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Before all others.
    Critical = 0,
    /// Before normal ones.
    High = 1,
    /// The priority of most jobs.
    Normal = 2,
    /// After all others.
    Low = 3,
}

/// A job that a worker has claimed.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Job {
    /// The id under which the job was stored.
    pub id: String,
    /// What to do.
    pub kind: String,
    /// The payload for the service's handler.
    pub body: String,
    /// The lane, named after the resource that the job needs.
    pub lane: String,
    /// Not tried after this time, Unix milliseconds.
    pub expires_at: i64,
    /// The fencing token: the number of the claim, from 1. It is never reset, and only the newest claim can settle the job.
    pub run: i64,
    /// Runs that ended as [`Outcome::Failed`](crate::Outcome::Failed) since the job was stored or replayed.
    pub failures: i64,
    /// The start of an earlier run that was interrupted, Unix milliseconds. Its effect is unknown.
    #[serde(rename = "begun_at")]
    pub cut_off_since: Option<i64>,
    /// The last backoff, before jitter.
    pub(crate) pause_ms: i64,
    /// Whether this run is the trial that tests its lane after a pause.
    #[serde(skip)]
    pub(crate) is_trial: bool,
    /// Whether the last run failed.
    pub(crate) is_retry: bool,
    /// How often a worker died during a run.
    pub(crate) interruptions: i64,
    /// How often the job panicked, or crashed a worker while it ran alone.
    pub(crate) strikes: i64,
}

impl Job {
    /// Its kind and body as the service's enum. See [`NewTask`](crate::NewTask).
    ///
    /// # Errors
    /// The enum has no such kind, or the body does not fit it.
    pub fn task<T: DeserializeOwned>(&self) -> Result<T, DbError> {
        db::from_variant(&self.kind, &self.body)
    }

    /// [`cut_off_since`](Self::cut_off_since) as a timestamp.
    #[must_use]
    pub fn interrupted_at(&self) -> Option<Timestamp> {
        self.cut_off_since.map(Timestamp::from_millis)
    }
}
