//! Deletes old rows, and more of them while the database exceeds `KEEP_MAX_GB`.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clock::{Clock, Timestamp};
use db::{Database, DbError, Transaction};
use jobs::Figures;
use service::{Heartbeat, Shutdown};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// How long the readiness waits for the first sweep, which tells whether the database is full.
const FIRST_SWEEP_WAIT: Duration = Duration::from_secs(1);

/// What a service deletes, and how often.
pub trait Retention: Send + Sync + 'static {
    /// The pause between two sweeps.
    const INTERVAL: Duration;
    /// The pause while the database is full.
    const INTERVAL_WHEN_FULL: Duration = Self::INTERVAL;
    /// Logged when the database is full and nothing more can be deleted.
    const FULL_MESSAGE: &'static str;

    /// Deletes one batch of rows: those that are too old, and younger ones if `limit` is exceeded. True if there may be more.
    ///
    /// # Errors
    /// Those of the database.
    fn delete_batch(&self, tx: &mut dyn Transaction, now: Timestamp, limit: SizeLimit) -> Result<bool, DbError>;

    /// Runs after the last batch of each sweep, for example to update gauges.
    fn after_sweep(&self, db: &Database, now: Timestamp) -> impl Future<Output = Result<(), DbError>> + Send;
}

/// `KEEP_MAX_GB`. It applies only to SQLite.
#[derive(Debug, Clone, Copy)]
pub struct SizeLimit {
    /// The most that the database may hold.
    pub max_bytes: i64,
}

impl SizeLimit {
    #[expect(clippy::cast_possible_truncation, reason = "the cast saturates, and no file is that large")]
    pub(crate) fn from_gb(max_gb: f64) -> Self {
        let max_bytes = (max_gb * 1e9) as i64;
        Self { max_bytes }
    }

    /// Whether the database holds more, counting what this transaction has deleted.
    ///
    /// # Errors
    /// Those of the database.
    pub fn is_exceeded(self, tx: &mut dyn Transaction) -> Result<bool, DbError> {
        Ok(tx.used_bytes()?.is_some_and(|used| used > self.max_bytes))
    }
}

pub(crate) struct Sweeper<R> {
    pub(crate) retention: Arc<R>,
    pub(crate) db: Database,
    pub(crate) clock: Clock,
    pub(crate) limit: SizeLimit,
    pub(crate) figures: Figures,
    pub(crate) has_room: watch::Sender<bool>,
}

/// The result of one batch.
enum Swept {
    More,
    Done { is_full: bool },
}

impl<R: Retention> Sweeper<R> {
    pub(crate) async fn run(self, beat: Heartbeat, shutdown: Shutdown) {
        let mut ready_at = Some(Instant::now() + FIRST_SWEEP_WAIT);
        while !shutdown.is_stopping() {
            let now = self.clock.timestamp();
            let mut batch = pin!(self.delete_batch(now));
            let swept = match ready_at {
                Some(at) if let Ok(swept) = timeout_at(at, &mut batch).await => swept,
                _ => {
                    if ready_at.take().is_some() {
                        beat.ok();
                    }
                    batch.await
                }
            };
            match swept {
                Ok(Swept::More) => continue,
                Ok(Swept::Done { is_full }) => {
                    let had_room = self.has_room.send_replace(!is_full);
                    if had_room && is_full {
                        tracing::error!("{}", R::FULL_MESSAGE);
                    }
                    beat.ok();
                }
                Err(error) => beat.failed(error),
            }
            if let Err(error) = self.retention.after_sweep(&self.db, now).await {
                beat.failed(error);
            }
            if let Err(error) = self.figures.update(&self.db, now.as_millis(), self.limit.max_bytes).await {
                beat.failed(error);
            }
            let has_room = *self.has_room.borrow();
            shutdown.sleep(if has_room { R::INTERVAL } else { R::INTERVAL_WHEN_FULL }).await;
        }
    }

    async fn delete_batch(&self, now: Timestamp) -> Result<Swept, DbError> {
        let (retention, limit) = (Arc::clone(&self.retention), self.limit);
        let batch = self.db.write(move |tx| {
            if retention.delete_batch(tx, now, limit)? {
                return Ok(Swept::More);
            }
            limit.is_exceeded(tx).map(|is_full| Swept::Done { is_full })
        });
        batch.await
    }
}

#[cfg(test)]
mod tests {
    use db::{Migrations, params};
    use service::Tasks;
    use service::metrics::Metrics;
    use tokio::sync::mpsc;

    use super::*;

    /// Deletes one ended note per batch, and reports the number of notes after each sweep.
    struct Notes(mpsc::Sender<i64>);

    impl Retention for Notes {
        const INTERVAL: Duration = Duration::from_hours(1);
        const INTERVAL_WHEN_FULL: Duration = Duration::from_millis(1);
        const FULL_MESSAGE: &'static str = "full";

        fn delete_batch(&self, tx: &mut dyn Transaction, _: Timestamp, limit: SizeLimit) -> Result<bool, DbError> {
            let oldest = "DELETE FROM notes WHERE id = (SELECT min(id) FROM notes WHERE has_ended = 1)";
            Ok(limit.is_exceeded(tx)? && tx.execute(oldest, &[])? > 0)
        }

        async fn after_sweep(&self, db: &Database, _: Timestamp) -> Result<(), DbError> {
            let notes = db.read(|tx| tx.query_one("SELECT count(*) FROM notes", &[])).await?;
            let _ = self.0.send(notes).await;
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_full_database_has_no_room_until_enough_can_be_deleted() {
        const NOTES: &str = "CREATE TABLE notes (id BIGINT, has_ended BIGINT, text TEXT)";
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a.db");
        let db = Database::sqlite(&file, Migrations(&[jobs::queue::TABLES, NOTES]));
        let db = db.await.unwrap();
        for id in 0..5 {
            let insert = "INSERT INTO notes VALUES ($1, $2, $3)";
            let stored = db.write(move |tx| tx.send(insert, params![id, id < 2, "x".repeat(400_000)]));
            stored.await.unwrap();
        }
        let ((report, mut notes), (has_room, mut room)) = (mpsc::channel(1), watch::channel(true));
        let sweeper = Sweeper {
            retention: Arc::new(Notes(report)),
            db: db.clone(),
            clock: Clock::system(),
            limit: SizeLimit::from_gb(0.001),
            figures: Figures::new(&Metrics::new("test")),
            has_room,
        };
        let tasks = Tasks::new(Shutdown::new());
        tasks.spawn("sweep", Duration::MAX, |beat, shutdown| sweeper.run(beat, shutdown));
        assert_eq!((notes.recv().await, *room.borrow()), (Some(3), false));

        drop(notes);
        db.write(|tx| tx.send("UPDATE notes SET has_ended = 1", &[])).await.unwrap();
        let freed = tokio::time::timeout(Duration::from_secs(30), room.wait_for(|has_room| *has_room));
        drop(freed.await.unwrap().unwrap());
        let left = db.read(|tx| tx.query_as::<i64>("SELECT id FROM notes ORDER BY id", &[]));
        assert_eq!(left.await.unwrap(), [3, 4]);
        tasks.stop().await;
    }
}
