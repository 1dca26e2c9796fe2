//! Chooses and claims the next jobs.
//!
//! Jobs run by priority, then fresh jobs before retries, then by due time. Every tenth claim takes those that have been due
//! longest, so that retries and jobs of low priority are not starved. The query jumps from one such group to the next in the
//! index, so its cost grows with the lanes and not with the jobs.

use std::collections::{HashMap, HashSet};

use crate::db::{DbError, Row, Transaction, Value};
use crate::lanes::Room;
use crate::queue::{COLUMNS, Job, return_jobs};

/// After a pause, a lane runs one trial job. If its worker never reports a result, another trial starts after this long.
const TRIAL_MS: i64 = 60_000;

/// The result of a claim.
#[derive(Debug, Default)]
pub struct Claimed {
    /// The jobs that this worker must now run. Expired jobs are settled without an attempt.
    pub jobs: Vec<Job>,
    /// When the next job may be due, Unix milliseconds. Jobs whose lane is full are not considered.
    pub next_at: Option<i64>,
}

/// The first fresh job, or the first retry, that waits in a lane with a priority.
pub(crate) struct Head {
    lane: String,
    priority: i64,
    is_retry: bool,
    pub(crate) due_at: i64,
    /// The end of the lane's pause, or 0 if the lane is not paused.
    pub(crate) paused_until: i64,
}

/// Claims at most `places` jobs under the unique name `WORKER/NUMBER`. `free` says how many more jobs a lane may run.
///
/// # Errors
/// Those of the database.
pub fn claim(
    tx: &mut dyn Transaction,
    name: &str,
    now: i64,
    places: usize,
    oldest_first: bool,
    free: &dyn Fn(&str) -> usize,
) -> Result<Claimed, DbError> {
    let room = |lane: &str| Room {
        jobs: free(lane),
        retries: usize::MAX,
    };
    claim_within(tx, name, now, places, oldest_first, &room)
}

/// Like [`claim`], with a separate limit for retries.
pub(crate) fn claim_within(
    tx: &mut dyn Transaction,
    name: &str,
    now: i64,
    places: usize,
    oldest_first: bool,
    room_of: &dyn Fn(&str) -> Room,
) -> Result<Claimed, DbError> {
    // This claim may be a retry after a lost commit reply. Nobody runs the jobs that the first try claimed, so requeue them.
    return_jobs(tx, name)?;
    let mut claimed = Claimed::default();
    let mut rooms: HashMap<String, Room> = HashMap::new();
    claim_expired(tx, name, now, places, &mut claimed)?;
    let mut heads = heads(tx)?;
    prefer_fresh_trials(&mut heads, now);
    heads.sort_by_key(|head| ((!oldest_first).then_some((head.priority, head.is_retry)), head.due_at));
    for head in heads {
        let left = rooms.entry(head.lane.clone()).or_insert_with(|| room_of(&head.lane));
        let room = left.for_jobs(head.is_retry);
        let room = room.min(places.saturating_sub(claimed.jobs.len()));
        let possible_at = head.due_at.max(head.paused_until);
        if room == 0 {
            continue;
        }
        if possible_at > now {
            claimed.expect_at(possible_at);
            continue;
        }
        let after_pause = head.paused_until > 0;
        if after_pause && !begin_trial(tx, &head, now)? {
            continue;
        }
        let limit = if after_pause { 1 } else { room };
        let first = "lane = $3 AND priority = $4 AND is_retry = $5 AND due_at <= $2 ORDER BY due_at LIMIT $6";
        let values = [
            (&head.lane).into(),
            head.priority.into(),
            head.is_retry.into(),
            count(limit),
        ];
        let begun = claimed.take(tx, name, now, first, &values, after_pause)?;
        if !after_pause && (1..room).contains(&begun) {
            // The lane may have a job that is due soon.
            claimed.expect_at(now);
        }
        left.take(begun, head.is_retry);
    }
    Ok(claimed)
}

/// Leaves out the retries of each paused lane that has a fresh job due. A job that has failed may fail again for reasons of its
/// own, so it is a poor test of the lane.
fn prefer_fresh_trials(heads: &mut Vec<Head>, now: i64) {
    let with_fresh_trial: HashSet<String> = heads
        .iter()
        .filter(|head| head.paused_until > 0 && !head.is_retry && head.due_at <= now)
        .map(|head| head.lane.clone())
        .collect();
    heads.retain(|head| !(head.is_retry && with_fresh_trial.contains(&head.lane)));
}

impl Claimed {
    /// Claims the waiting jobs that `chosen` describes, with `now` as `$2` and `values` after it. Returns their number.
    fn take(
        &mut self,
        tx: &mut dyn Transaction,
        name: &str,
        now: i64,
        chosen: &str,
        values: &[Value],
        is_trial: bool,
    ) -> Result<usize, DbError> {
        let sql = format!(
            "WITH next AS MATERIALIZED (SELECT id FROM jobs WHERE state = 'waiting' AND {chosen} {})
             UPDATE jobs SET state = 'running', run = run + 1, worker = $1, begun_at = coalesce(begun_at, $2), is_executing = 0
             WHERE state = 'waiting' AND id IN (SELECT id FROM next) RETURNING {COLUMNS}",
            tx.skip_locked()
        );
        let rows = tx.query(&sql, &[&[name.into(), now.into()], values].concat())?;
        for row in &rows {
            self.jobs.push(Job::read(row, is_trial, now)?);
        }
        Ok(rows.len())
    }

    fn expect_at(&mut self, at: i64) {
        self.next_at = Some(self.next_at.map_or(at, |next| next.min(at)));
    }
}

/// Claims the job `id` if it is due and its lane is not paused.
pub(crate) fn claim_one(tx: &mut dyn Transaction, name: &str, now: i64, id: &str) -> Result<Option<Job>, DbError> {
    let rows = tx.query(
        &format!(
            "UPDATE jobs SET state = 'running', run = run + 1, worker = $1, begun_at = coalesce(begun_at, $2), is_executing = 0
             WHERE id = $3 AND state = 'waiting' AND due_at <= $2
                 AND NOT EXISTS (SELECT 1 FROM lanes WHERE lanes.lane = jobs.lane AND paused_until > 0)
             RETURNING {COLUMNS}"
        ),
        &[name.into(), now.into(), id.into()],
    )?;
    rows.first().map(|row| Job::read(row, false, now)).transpose()
}

/// Claims expired jobs, even if their lane is paused or full.
fn claim_expired(
    tx: &mut dyn Transaction,
    name: &str,
    now: i64,
    places: usize,
    claimed: &mut Claimed,
) -> Result<(), DbError> {
    let next = tx.query("SELECT min(expires_at) FROM jobs WHERE state = 'waiting'", &[])?;
    let Some(next) = next.first().map_or(Ok(None), |row| row.get::<Option<i64>>(0))? else {
        return Ok(());
    };
    if next > now {
        claimed.expect_at(next);
        return Ok(());
    }
    let expired = "expires_at <= $2 ORDER BY expires_at LIMIT $3";
    claimed.take(tx, name, now, expired, &[count(places)], false)?;
    Ok(())
}

fn count(jobs: usize) -> Value {
    i64::try_from(jobs).unwrap_or(i64::MAX).into()
}

pub(crate) fn heads(tx: &mut dyn Transaction) -> Result<Vec<Head>, DbError> {
    // SQLite seeks on all three columns only for `>=`, and only if the numbers are expressions. Otherwise it scans the lane.
    let rows = tx.query(
        "WITH RECURSIVE heads (lane, priority, is_retry, due_at) AS (
             SELECT lane, priority, is_retry, due_at FROM jobs WHERE id = (
                 SELECT id FROM jobs WHERE state = 'waiting' ORDER BY lane, priority, is_retry, due_at LIMIT 1)
             UNION ALL
             SELECT jobs.lane, jobs.priority, jobs.is_retry, jobs.due_at FROM heads JOIN jobs ON jobs.id = (
                 SELECT later.id FROM jobs AS later
                 WHERE later.state = 'waiting'
                     AND (later.lane, later.priority, later.is_retry) >= (heads.lane, heads.priority + 0, heads.is_retry + 1)
                 ORDER BY later.lane, later.priority, later.is_retry, later.due_at LIMIT 1)
         )
         SELECT heads.lane, heads.priority, heads.is_retry, heads.due_at, coalesce(lanes.paused_until, 0)
         FROM heads LEFT JOIN lanes ON lanes.lane = heads.lane",
        &[],
    )?;
    let head = |row: &Row| {
        Ok(Head {
            lane: row.get(0)?,
            priority: row.get(1)?,
            is_retry: row.get(2)?,
            due_at: row.get(3)?,
            paused_until: row.get(4)?,
        })
    };
    rows.iter().map(head).collect()
}

/// Lets this worker, and no other, try one job of a lane whose pause is over.
fn begin_trial(tx: &mut dyn Transaction, head: &Head, now: i64) -> Result<bool, DbError> {
    let changed = tx.execute(
        "UPDATE lanes SET paused_until = $3 WHERE lane = $1 AND paused_until = $2",
        &[(&head.lane).into(), head.paused_until.into(), (now + TRIAL_MS).into()],
    )?;
    Ok(changed == 1)
}
