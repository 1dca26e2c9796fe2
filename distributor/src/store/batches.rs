//! The tables `distribution_batches` and `batch_repeats`. The ids of a batch's own distributions sort in the order of the request.

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::{Transaction, params, select, sql};
use distributor_api::distribution::DistributionStatus;
use distributor_api::{BatchId, Creator, DistributionId};
use serde::{Deserialize, Serialize};

use super::Result;
use crate::model::secrets::vault::SealedText;
use crate::model::stored::{new_id, null_as_default};

/// The items of the batch `$1` as `j`, with their `place`, and whether the batch has stored them itself.
pub(super) const ITEMS: &str =
    "(SELECT id AS item_id, id AS place, 1 AS is_own FROM distribution_jobs WHERE batch_id = $1
         UNION ALL SELECT distribution_id, place, 0 FROM batch_repeats WHERE batch_id = $1) AS items
     JOIN distribution_jobs AS j ON j.id = item_id";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BatchRow {
    pub(crate) id: BatchId,
    pub(crate) owner: TenantId,
    pub(crate) idempotency_key: Option<String>,
    pub(crate) body_hash: String,
    pub(crate) terms_hash: Option<String>,
    pub(crate) created_at: Timestamp,
    pub(crate) is_sequential: bool,
    pub(crate) fails_fast: bool,
    pub(crate) callback_url: Option<SealedText>,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    #[serde(with = "null_as_default")]
    pub(crate) chain: Chain,
}

pub(crate) fn insert(tx: &mut dyn Transaction, batch: &BatchRow) -> Result<()> {
    tx.insert("distribution_batches", batch)
}

/// The batch that has this id or this idempotency key.
pub(crate) fn find(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &BatchId,
    key: Option<&str>,
) -> Result<Option<BatchRow>> {
    tx.query_opt(
        select!(BatchRow, "FROM distribution_batches WHERE owner = $1 AND (id = $2 OR idempotency_key = $3)"),
        params![owner, id, key],
    )
}

/// Locks a batch until the commit, so that two distributions that end concurrently see each other. None if it has ended, or if
/// none of its options depends on its progress.
pub(crate) fn lock_open(tx: &mut dyn Transaction, id: &BatchId) -> Result<Option<BatchRow>> {
    let query = select!(
        BatchRow,
        "FROM distribution_batches
         WHERE id = $1 AND callback_told = 0 AND (is_sequential = 1 OR fails_fast = 1 OR callback_url IS NOT NULL)"
    );
    tx.lock(query, params![id])
}

pub(crate) fn mark_ended(tx: &mut dyn Transaction, id: &BatchId) -> Result<()> {
    tx.send("UPDATE distribution_batches SET callback_told = 1 WHERE id = $1", params![id])
}

pub(crate) fn distributions(tx: &mut dyn Transaction, id: &BatchId) -> Result<Vec<DistributionId>> {
    tx.query_as("SELECT id FROM distribution_jobs WHERE batch_id = $1 ORDER BY id", params![id])
}

/// Makes a distribution that is stored already the next item of a batch, unless it is one.
pub(crate) fn add_repeat(tx: &mut dyn Transaction, batch: &BatchId, id: &DistributionId) -> Result<()> {
    // The update locks the distribution. So either this transaction sees its end, or the one that ends it sees this batch.
    let mark = "UPDATE distribution_jobs SET is_repeated = 1 WHERE id = $2 AND batch_id IS DISTINCT FROM $1";
    if tx.execute(mark, params![batch, id])? == 0 {
        return Ok(());
    }
    let insert =
        "INSERT INTO batch_repeats (batch_id, distribution_id, place) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";
    tx.send(insert, params![batch, id, new_id::<String>()])
}

/// The batches that have repeated a distribution.
pub(crate) fn repeating(tx: &mut dyn Transaction, id: &DistributionId) -> Result<Vec<BatchId>> {
    let query = "SELECT batch_id FROM batch_repeats WHERE distribution_id = $1 ORDER BY batch_id";
    tx.query_as(query, params![id])
}

#[derive(Debug, Deserialize)]
pub(crate) struct Item {
    pub(crate) id: DistributionId,
    pub(crate) status: DistributionStatus,
    /// False if an earlier request has stored it.
    pub(crate) is_own: bool,
    /// A replay does not reopen one of the batch's own.
    pub(crate) is_open: bool,
}

/// In the order of the request.
pub(crate) fn items(tx: &mut dyn Transaction, id: &BatchId) -> Result<Vec<Item>> {
    let query = sql!(
        "SELECT j.id, status, is_own,
             CASE WHEN is_own = 1 THEN 1 - callback_told WHEN completed_at IS NULL THEN 1 ELSE 0 END AS is_open
         FROM {ITEMS} ORDER BY place"
    );
    tx.query_as(query, params![id])
}

/// The number of its distributions that have no receiver.
pub(crate) fn count_unrouted(tx: &mut dyn Transaction, id: &BatchId) -> Result<u64> {
    tx.query_one(
        sql!(
            "SELECT count(*) FROM {ITEMS}
         WHERE is_streamed IS NULL AND NOT EXISTS (SELECT 1 FROM distribution_deliveries WHERE distribution_id = j.id)"
        ),
        params![id],
    )
}
