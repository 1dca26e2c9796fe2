//! Requeues the jobs of dead workers.
//!
//! With SQLite there is one worker, and it requeues all running jobs when it starts. With PostgreSQL each worker increments its
//! heartbeat counter, `beat`. If another worker sees no change for some time by its own clock, it requeues the silent worker's
//! jobs. So the clocks of two machines are never compared.

use std::collections::HashMap;
use std::time::Duration;

use db::{Database, DbError, Transaction, params, select, sql};
use serde::Deserialize;
use tokio::time::Instant;

/// How often a worker writes its heartbeat and checks those of the others.
const BEAT_EVERY: Duration = Duration::from_secs(2);
/// A worker that has been silent for this long is dead.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Requeues a job whose worker died, and keeps the evidence against it. See [`crate::isolation`].
const AFTER_CRASH: &str =
    "state = 'waiting', worker = NULL, interruptions = interruptions + 1, strikes = strikes + is_executing";
/// Requeues a job whose worker stops in good order.
const AFTER_STOP: &str = "state = 'waiting', worker = NULL";

#[derive(Deserialize)]
struct WorkerRow {
    name: String,
    beat: i64,
}

/// This worker, and what it knows of the others.
#[derive(Debug)]
pub(crate) struct Crew {
    db: Database,
    name: String,
    /// None until the first round.
    last_round: Option<Instant>,
    /// The last beat of each other worker, and when it was first seen.
    others: HashMap<String, (i64, Instant)>,
}

impl Crew {
    pub(crate) fn new(db: Database) -> Self {
        Self { db, name: format!("{:016x}", rand::random::<u64>()), last_round: None, others: HashMap::new() }
    }

    /// This worker's name, which is the prefix of its claim names.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Writes this worker's heartbeat and requeues the jobs of dead workers. Must succeed before this worker claims anything:
    /// a worker that cannot write its heartbeat will soon count as dead.
    pub(crate) async fn keep(&mut self) -> Result<(), DbError> {
        if !self.db.is_shared() {
            if self.last_round.is_none() {
                self.db.write(return_all).await?;
                self.last_round = Some(Instant::now());
            }
            return Ok(());
        }
        if self.last_round.is_some_and(|last| last.elapsed() < BEAT_EVERY) {
            return Ok(());
        }
        let name = self.name.clone();
        let beats = self
            .db
            .write(move |tx| {
                tx.send(
                    "INSERT INTO workers (name, beat) VALUES ($1, 1)
                     ON CONFLICT (name) DO UPDATE SET beat = workers.beat + 1",
                    params![name],
                )?;
                // A worker may have claimed jobs after it was declared dead.
                tx.send(
                    sql!(
                        "UPDATE jobs SET {AFTER_CRASH} WHERE state = 'running'
                             AND NOT EXISTS (SELECT 1 FROM workers WHERE jobs.worker LIKE workers.name || '/%')"
                    ),
                    &[],
                )?;
                tx.query_as::<WorkerRow>(select!(WorkerRow, "FROM workers WHERE name <> $1"), params![name])
            })
            .await?;
        let now = Instant::now();
        if self.last_round.is_some_and(|last| now - last > SILENCE_MAX / 2) {
            // The database may have been unreachable, so silence proves nothing.
            self.others.clear();
        }
        self.last_round = Some(now);
        self.others.retain(|name, _| beats.iter().any(|worker| worker.name == *name));
        for WorkerRow { name, beat } in beats {
            let seen = self.others.entry(name.clone()).or_insert((beat, now));
            if seen.0 != beat {
                *seen = (beat, now);
            } else if now.duration_since(seen.1) >= SILENCE_MAX {
                tracing::warn!(worker = name, "a worker is unresponsive; requeuing its jobs");
                self.db.write(move |tx| bury(tx, &name, Some(beat))).await?;
            }
        }
        Ok(())
    }

    /// Deregisters this worker and requeues its unfinished jobs.
    pub(crate) async fn leave(self) -> Result<(), DbError> {
        let name = self.name;
        self.db.write(move |tx| bury(tx, &name, None)).await
    }
}

fn return_all(tx: &mut dyn Transaction) -> Result<(), DbError> {
    tx.execute(sql!("UPDATE jobs SET {AFTER_CRASH} WHERE state = 'running'"), &[])?;
    Ok(())
}

/// Removes a worker and requeues its jobs, unless its heartbeat has changed.
fn bury(tx: &mut dyn Transaction, name: &str, beat: Option<i64>) -> Result<(), DbError> {
    let buried = match beat {
        Some(beat) => tx.execute("DELETE FROM workers WHERE name = $1 AND beat = $2", params![name, beat])?,
        None => tx.execute("DELETE FROM workers WHERE name = $1", params![name])?.max(1),
    };
    if buried == 1 {
        let requeue = if beat.is_some() { AFTER_CRASH } else { AFTER_STOP };
        tx.execute(
            &format!("UPDATE jobs SET {requeue} WHERE worker LIKE $1 AND state = 'running'"),
            params![format!("{name}/%")],
        )?;
    }
    Ok(())
}
