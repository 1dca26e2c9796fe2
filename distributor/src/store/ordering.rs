//! Sends the events of an order one after the other, to destinations that are `ordered`.
//!
//! The deliveries with the same destination and `ordering_key` form a *line*. Of those that have not ended, the one with the lowest
//! `sequence` may run, and the jobs of the others are on hold. Each transaction that adds a delivery to a line or ends one calls
//! [`advance`]. So a job on hold always has an earlier one whose end will release it. Like any job, it also expires.

use clock::Timestamp;
use db::{Transaction, Value, params, select, sql};
use distributor_api::{DeliveryId, DestinationId, DistributionId};
use jobs::{ON_HOLD, queue};
use serde::Deserialize;

use super::Result;

/// The `ordering_key` for a row of `distribution_deliveries`. Only the steps of an order have a sequence.
const KEY: &str = "(SELECT order_id FROM distribution_jobs WHERE id = distribution_id AND sequence IS NOT NULL)";
/// The deliveries to the destination `$1` that have not ended.
const OPEN: &str = "FROM distribution_deliveries WHERE completed_at IS NULL AND id IN (
     SELECT id FROM jobs WHERE state = 'waiting' AND lane = $1 UNION ALL SELECT id FROM jobs WHERE state = 'running' AND lane = $1)";

/// The line of a delivery. It is in none unless it has both fields.
#[derive(Debug, Deserialize)]
struct Line {
    destination_id: Option<DestinationId>,
    ordering_key: Option<String>,
}

impl Line {
    fn parts(&self) -> Option<(&DestinationId, &str)> {
        self.destination_id.as_ref().zip(self.ordering_key.as_deref())
    }
}

/// The job of a delivery that has not ended.
#[derive(Debug, Deserialize)]
struct Member {
    id: DeliveryId,
    due_at: Timestamp,
    /// Of its destination, unless that is deleted.
    is_ordered: Option<bool>,
}

const MEMBERS: &str = "SELECT d.id, jobs.due_at, (SELECT is_ordered FROM destinations WHERE id = $1) AS is_ordered
     FROM distribution_deliveries AS d JOIN jobs ON jobs.id = d.id JOIN distribution_jobs AS j ON j.id = d.distribution_id
     WHERE d.destination_id = $1 AND d.ordering_key = $2 AND jobs.state <> 'dead' ORDER BY j.sequence, d.id";

fn is_ordered(tx: &mut dyn Transaction, id: &DestinationId) -> Result<bool> {
    let found = tx.query_opt("SELECT is_ordered FROM destinations WHERE id = $1", params![id])?;
    Ok(found == Some(true))
}

/// Releases the first job of each line and holds the others. If the destination is deleted or no longer ordered, it releases all.
/// Without a line it costs no query.
pub(super) fn advance<'a>(
    tx: &mut dyn Transaction,
    lines: impl IntoIterator<Item = (&'a DestinationId, &'a str)>,
    now: Timestamp,
) -> Result<()> {
    let lines: Vec<[Value; 2]> = lines.into_iter().map(|(to, key)| [to.as_str().into(), key.into()]).collect();
    // The oldest row, ended or not, is the line's lock. Without one, a new delivery could be put on hold behind one whose
    // transaction is just ending it, and neither would see the other.
    let oldest = "SELECT id FROM distribution_deliveries WHERE destination_id = $1 AND ordering_key = $2
         ORDER BY (SELECT sequence FROM distribution_jobs WHERE id = distribution_id), id LIMIT 1";
    lines.iter().try_for_each(|line| tx.send_lock(oldest, line))?;
    for members in tx.query_each::<Member>(MEMBERS, &lines)? {
        for (place, member) in members.iter().enumerate() {
            match (member.is_ordered == Some(true) && place > 0, member.due_at == ON_HOLD) {
                (true, false) => queue::hold(tx, &member.id)?,
                (false, true) => release(tx, &member.id, now)?,
                _ => {}
            }
        }
    }
    Ok(())
}

/// Makes a job that is on hold due. It keeps its expiry.
pub(super) fn release(tx: &mut dyn Transaction, id: &DeliveryId, now: Timestamp) -> Result<()> {
    let update = "UPDATE jobs SET due_at = $2 WHERE id = $1 AND state = 'waiting' AND due_at = $3";
    tx.send(update, params![id, now, ON_HOLD])
}

/// Advances the lines of a distribution whose deliveries were cancelled.
pub(super) fn advance_after(tx: &mut dyn Transaction, of: &DistributionId, now: Timestamp) -> Result<()> {
    let query = select!(
        Line,
        "FROM distribution_deliveries WHERE distribution_id = $1 AND ordering_key IS NOT NULL ORDER BY destination_id"
    );
    let lines = tx.query_as(query, params![of])?;
    advance(tx, lines.iter().filter_map(Line::parts), now)
}

/// Puts deliveries that were queued again at their places in their lines, if their destinations are ordered by now.
pub(super) fn rejoin<'a>(tx: &mut dyn Transaction, ids: impl Iterator<Item = &'a str>, now: Timestamp) -> Result<()> {
    let update = sql!(
        "UPDATE distribution_deliveries SET ordering_key = {KEY}
         WHERE id = $1 AND (SELECT is_ordered FROM destinations WHERE id = destination_id) = 1
         RETURNING destination_id, ordering_key"
    );
    let lines = tx.query_each(update, &Vec::from_iter(ids.map(|id| [Value::from(id)])))?;
    advance(tx, lines.iter().flatten().filter_map(Line::parts), now)
}

/// Applies the option to a destination's backlog if it differs from the stored one. The caller has locked the destination.
pub(super) fn switch(tx: &mut dyn Transaction, id: &DestinationId, is_on: bool, now: Timestamp) -> Result<()> {
    match (is_ordered(tx, id)?, is_on) {
        (false, true) => line_up_backlog(tx, id),
        (true, false) => release_backlog(tx, id, now),
        _ => Ok(()),
    }
}

fn line_up_backlog(tx: &mut dyn Transaction, id: &DestinationId) -> Result<()> {
    // A locked delivery is having its result recorded, which waits for the destination. Waiting for it would be a deadlock.
    let open =
        format!("WITH open AS MATERIALIZED (SELECT id, distribution_id, ordering_key {OPEN} {})", tx.skip_locked());
    let add_keys =
        format!("{open} UPDATE distribution_deliveries SET ordering_key = {KEY} WHERE id IN (SELECT id FROM open)");
    tx.send(&add_keys, params![id])?;
    let hold = format!(
        "{open} UPDATE jobs SET due_at = $2 WHERE state = 'waiting' AND id IN (
             SELECT id FROM (
                 SELECT open.id, row_number() OVER (PARTITION BY ordering_key ORDER BY sequence, open.id) AS place
                 FROM open JOIN distribution_jobs AS j ON j.id = distribution_id WHERE ordering_key IS NOT NULL) AS lines
             WHERE place > 1)"
    );
    tx.send(&hold, params![id, ON_HOLD])
}

/// The keys stay. A delivery that is being put on hold at this moment is then released when the one before it ends.
fn release_backlog(tx: &mut dyn Transaction, id: &DestinationId, now: Timestamp) -> Result<()> {
    tx.send(
        "UPDATE jobs SET due_at = $2 WHERE state = 'waiting' AND lane = $1 AND due_at = $3
             AND EXISTS (SELECT 1 FROM distribution_deliveries AS d WHERE d.id = jobs.id AND ordering_key IS NOT NULL)",
        params![id, now, ON_HOLD],
    )
}
