//! Chooses and claims the next jobs.
//!
//! Jobs run by priority, then fresh jobs before retries, then by due time. Every tenth claim takes those that have been due
//! longest, so that retries and jobs of low priority are not starved. The query jumps from one such group to the next in the
//! index, so its cost grows with the lanes and not with the jobs.

use std::collections::{HashMap, HashSet};

use db::{DbError, Transaction, Value, columns, params, sql};
use serde::Deserialize;

use crate::job::{Job, Time};
use crate::lanes::Room;
use crate::limits::{Slots, millis_after};
use crate::renewal::was_missed;

/// Keeps a `LIMIT` within `BIGINT`, whatever the caller allows.
const CLAIM_MAX: usize = usize::MAX / 2;
/// After a pause, a lane runs one trial job. If its worker never reports a result, another trial starts after this long.
const TRIAL_MS: i64 = 60_000;
/// How soon a worker looks again at a rate-limited lane from which another worker is claiming.
const CONTENDED_MS: i64 = 10;
/// Gives jobs to the claim `$1` at the time `$2`.
const BEGIN_RUN: &str = "UPDATE jobs SET state = 'running', run = run + 1, worker = $1, begun_at = coalesce(begun_at, $2), is_executing = 0";

/// The result of a claim.
#[derive(Debug, Default)]
pub struct Claimed {
    /// The jobs that this worker must now run. Expired jobs are settled without an attempt.
    pub jobs: Vec<Job>,
    /// When the next job may be due, Unix milliseconds. Jobs whose lane is full are not considered.
    pub next_at: Option<i64>,
}

/// The first fresh job, or the first retry, that waits in a lane with a priority.
#[derive(Deserialize)]
pub(crate) struct Head {
    lane: String,
    priority: i64,
    is_retry: bool,
    pub(crate) due_at: i64,
    /// The end of the lane's pause, or 0 if the lane is not paused.
    pub(crate) paused_until: i64,
    /// From when the lane's rate limit lets a job start, if it has one.
    pub(crate) next_slot_us: Option<i64>,
}

/// Claims at most `places` jobs under the unique name `WORKER/NUMBER`. `free` says how many more jobs a lane may run.
///
/// # Errors
/// Those of the database.
pub fn claim(
    tx: &mut dyn Transaction,
    name: &str,
    now: impl Time,
    places: usize,
    oldest_first: bool,
    free: &dyn Fn(&str) -> usize,
) -> Result<Claimed, DbError> {
    let room = |lane: &str| Room { jobs: free(lane), retries: usize::MAX };
    claim_within(tx, name, now.millis(), places, oldest_first, &room, &|_| Ok(false))
}

/// Like [`claim`], with a separate limit for retries.
pub(crate) fn claim_within(
    tx: &mut dyn Transaction,
    name: &str,
    now: i64,
    places: usize,
    oldest_first: bool,
    room_of: &dyn Fn(&str) -> Room,
    after_downtime: &dyn Fn(&mut dyn Transaction) -> Result<bool, DbError>,
) -> Result<Claimed, DbError> {
    // This claim may be a retry after a lost commit reply. Nobody runs the jobs that the first try claimed, so requeue them.
    return_jobs(tx, name)?;
    let mut claimed = Claimed::default();
    let mut rooms: HashMap<String, Room> = HashMap::new();
    let first_expiry = "SELECT min(expires_at) FROM jobs WHERE state = 'waiting'";
    tx.prefetch(first_expiry, &[])?;
    let mut heads = heads(tx)?;
    match tx.query_one(first_expiry, &[])? {
        None => {}
        Some(expiry) if expiry > now => claimed.expect_at(expiry),
        Some(expiry) if was_missed(expiry, now) && after_downtime(tx)? => {
            claimed.expect_at(now);
            return Ok(claimed);
        }
        // Expired jobs are claimed even if their lane is paused or full.
        Some(_) => {
            let expired = "expires_at <= $2 ORDER BY expires_at LIMIT $3";
            claimed.take(tx, now, expired, params![name, now, places.min(CLAIM_MAX)], false)?;
            heads = self::heads(tx)?;
        }
    }
    prefer_fresh_trials(&mut heads, now);
    heads.sort_by_key(|head| ((!oldest_first).then_some((head.priority, head.is_retry)), head.due_at));
    for head in heads {
        let left = rooms.entry(head.lane.clone()).or_insert_with(|| room_of(&head.lane));
        let room = left.for_jobs(head.is_retry);
        let mut room = room.min(places.saturating_sub(claimed.jobs.len()));
        let next_slot = head.next_slot_us.map_or(0, millis_after);
        let possible_at = head.due_at.max(head.paused_until).max(next_slot);
        if room == 0 {
            continue;
        }
        if possible_at > now {
            claimed.expect_at(possible_at);
            continue;
        }
        let mut slots = None;
        if head.next_slot_us.is_some() {
            slots = Slots::lock(tx, &head.lane)?;
            room = room.min(slots.map_or(0, |slots| slots.free(now)));
            if room == 0 {
                claimed.expect_at(now + CONTENDED_MS);
                continue;
            }
        }
        let after_pause = head.paused_until > 0;
        if after_pause && !begin_trial(tx, &head, now)? {
            continue;
        }
        let limit = if after_pause { 1 } else { room.min(CLAIM_MAX) };
        let first = "lane = $3 AND priority = $4 AND is_retry = $5 AND due_at <= $2 ORDER BY due_at LIMIT $6";
        let values = params![name, now, head.lane, head.priority, head.is_retry, limit];
        let begun = claimed.take(tx, now, first, values, after_pause)?;
        if let Some(slots) = slots.filter(|_| begun > 0) {
            claimed.expect_at(slots.take(tx, &head.lane, begun, now)?);
        }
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
    /// Claims the waiting jobs that `chosen` describes. `values` begin with those of [`BEGIN_RUN`]. Returns their number.
    fn take(
        &mut self,
        tx: &mut dyn Transaction,
        now: i64,
        chosen: &str,
        values: &[Value],
        is_trial: bool,
    ) -> Result<usize, DbError> {
        let sql = format!(
            "WITH next AS MATERIALIZED (SELECT id FROM jobs WHERE state = 'waiting' AND {chosen} {})
             {BEGIN_RUN} WHERE state = 'waiting' AND id IN (SELECT id FROM next) RETURNING {}",
            tx.skip_locked(),
            sql!("{}", columns::<Job>())
        );
        let jobs = tx.query_as(&sql, values)?;
        let count = jobs.len();
        self.jobs.extend(jobs.into_iter().map(|job| just_claimed(job, is_trial, now)));
        Ok(count)
    }

    fn expect_at(&mut self, at: i64) {
        self.next_at = Some(self.next_at.map_or(at, |next| next.min(at)));
    }
}

/// Claims the job `id` if it is due and its lane is neither paused nor rate-limited.
pub(crate) fn claim_one(tx: &mut dyn Transaction, name: &str, now: i64, id: &str) -> Result<Option<Job>, DbError> {
    let sql = sql!(
        "{BEGIN_RUN} WHERE id = $3 AND state = 'waiting' AND due_at <= $2
             AND NOT EXISTS (SELECT 1 FROM lanes WHERE lanes.lane = jobs.lane AND paused_until > 0)
             AND NOT EXISTS (SELECT 1 FROM lane_limits WHERE lane_limits.lane = jobs.lane)
         RETURNING {}",
        columns::<Job>()
    );
    let job = tx.query_opt(sql, params![name, now, id])?;
    Ok(job.map(|job| just_claimed(job, false, now)))
}

/// Completes a row that [`BEGIN_RUN`] has returned.
fn just_claimed(job: Job, is_trial: bool, now: i64) -> Job {
    Job {
        // The claim has stored `now` if no run was under way. An earlier worker's clock may have been ahead of this one.
        cut_off_since: job.cut_off_since.filter(|begun_at| *begun_at != now),
        is_trial,
        ..job
    }
}

/// Requeues the running jobs that were claimed under `name`.
pub(crate) fn return_jobs(tx: &mut dyn Transaction, name: &str) -> Result<(), DbError> {
    tx.send("UPDATE jobs SET state = 'waiting', worker = NULL WHERE worker = $1 AND state = 'running'", params![name])
}

/// SQLite seeks on all three columns only for `>=`, and only if the numbers are expressions. Otherwise it scans the lane.
const HEADS: &str = "WITH RECURSIVE heads (lane, priority, is_retry, due_at) AS (
             SELECT lane, priority, is_retry, due_at FROM jobs WHERE id = (
                 SELECT id FROM jobs WHERE state = 'waiting' ORDER BY lane, priority, is_retry, due_at LIMIT 1)
             UNION ALL
             SELECT jobs.lane, jobs.priority, jobs.is_retry, jobs.due_at FROM heads JOIN jobs ON jobs.id = (
                 SELECT later.id FROM jobs AS later
                 WHERE later.state = 'waiting'
                     AND (later.lane, later.priority, later.is_retry) >= (heads.lane, heads.priority + 0, heads.is_retry + 1)
                 ORDER BY later.lane, later.priority, later.is_retry, later.due_at LIMIT 1)
         )
         SELECT heads.lane, heads.priority, heads.is_retry, heads.due_at, coalesce(lanes.paused_until, 0) AS paused_until,
             last_slot_us + interval_us AS next_slot_us
         FROM heads LEFT JOIN lanes ON lanes.lane = heads.lane LEFT JOIN lane_limits ON lane_limits.lane = heads.lane";

pub(crate) fn heads(tx: &mut dyn Transaction) -> Result<Vec<Head>, DbError> {
    tx.query_as(HEADS, &[])
}

/// Lets this worker, and no other, try one job of a lane whose pause is over.
fn begin_trial(tx: &mut dyn Transaction, head: &Head, now: i64) -> Result<bool, DbError> {
    let changed = tx.execute(
        "UPDATE lanes SET paused_until = $3 WHERE lane = $1 AND paused_until = $2",
        params![head.lane, head.paused_until, now + TRIAL_MS],
    )?;
    Ok(changed == 1)
}
