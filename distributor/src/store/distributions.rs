//! The tables `distribution_jobs` and `distribution_payloads`.

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::{Transaction, columns, params, select, sql};
use distributor_api::distribution::DistributionStatus;
use distributor_api::{BatchId, Creator, DistributionId, Priority};
use error::Error;
use serde::Deserialize;

use super::creators::hidden_from;
use super::{Result, deliveries, lists};
use crate::model::messages::distribution::{Distribution, NewDistribution, Receiver};
use crate::model::routing::rule_input::RuleInput;
use crate::model::secrets::vault::{SealedText, StoredJson, StoredPayload, Vault};
use crate::model::stored::null_as_default;

/// Stores a distribution with a delivery and a job for each receiver. Without receivers it is completed at once.
pub(crate) fn insert(
    tx: &mut dyn Transaction,
    vault: &Vault,
    mut distribution: NewDistribution<'_>,
    receivers: &[Receiver],
    now: Timestamp,
) -> Result<DistributionId> {
    if receivers.is_empty() {
        (distribution.status, distribution.completed_at) = (DistributionStatus::Completed, Some(now));
    }
    tx.insert("distribution_jobs", &distribution)?;
    lists::note_change(tx, &distribution.id)?;
    // Only registered destinations can have masks.
    let may_be_masked = |_: &_| receivers.iter().any(|to| to.destination_id().is_some());
    let rule_input = distribution.rule_input.filter(may_be_masked);
    let rule_input = rule_input.map(|input| vault.seal_json(input)).transpose()?;
    let payload = "INSERT INTO distribution_payloads (distribution_id, payload, rule_input) VALUES ($1, $2, $3)";
    tx.send(
        payload,
        params![distribution.id, vault.seal_payload(distribution.payload)?, rule_input],
    )?;
    for receiver in receivers {
        deliveries::insert(tx, &distribution, receiver, now)?;
    }
    Ok(distribution.id)
}

/// A distribution of `owner` that `reader` may see.
pub(crate) fn get(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    reader: Creator,
    id: &DistributionId,
) -> error::Result<Distribution> {
    let found = tx.query_opt(
        select!(
            Distribution,
            "FROM distribution_jobs WHERE id = $1 AND owner = $2 AND creator IS DISTINCT FROM $3"
        ),
        params![id, owner, hidden_from(reader)],
    )?;
    found.ok_or_else(|| Error::not_found(format!("no distribution {id:?}")))
}

/// The distribution that has an idempotency key.
#[derive(Debug, Deserialize)]
pub(crate) struct Keyed {
    pub(crate) id: DistributionId,
    pub(crate) body_hash: Option<String>,
    pub(crate) deliveries: usize,
}

pub(crate) fn find_by_key(tx: &mut dyn Transaction, owner: &TenantId, key: &str) -> Result<Option<Keyed>> {
    tx.query_opt(
        "SELECT id, body_hash,
             (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = distribution_jobs.id) AS deliveries
         FROM distribution_jobs WHERE owner = $1 AND idempotency_key = $2",
        params![owner, key],
    )
}

/// Locks a distribution until the commit, so that two deliveries that end concurrently see each other.
pub(crate) fn lock(tx: &mut dyn Transaction, id: &DistributionId) -> Result<()> {
    let query = "SELECT id FROM distribution_jobs WHERE id = $1";
    tx.lock::<DistributionId>(query, params![id]).map(drop)
}

/// Who is notified when a distribution ends.
#[derive(Debug, Deserialize)]
pub(crate) struct Watchers {
    /// It has ended before. A replay notifies nobody again.
    #[serde(rename = "callback_told")]
    pub(crate) is_notified: bool,
    pub(crate) owner: TenantId,
    pub(crate) tenant_id: String,
    pub(crate) priority: Priority,
    pub(crate) callback_url: Option<SealedText>,
    pub(crate) subscription_id: Option<String>,
    pub(crate) batch_id: Option<BatchId>,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    #[serde(with = "null_as_default")]
    pub(crate) chain: Chain,
}

pub(crate) fn set_status(
    tx: &mut dyn Transaction,
    id: &DistributionId,
    status: DistributionStatus,
    now: Timestamp,
) -> Result<Option<Watchers>> {
    lists::note_change(tx, id)?;
    tx.query_opt(
        sql!(
            "UPDATE distribution_jobs SET status = $2, completed_at = $3 WHERE id = $1 RETURNING {}",
            columns::<Watchers>()
        ),
        params![id, status, status.has_ended().then_some(now)],
    )
}

pub(crate) fn mark_notified(tx: &mut dyn Transaction, id: &DistributionId) -> Result<()> {
    tx.send(
        "UPDATE distribution_jobs SET callback_told = 1 WHERE id = $1",
        params![id],
    )
}

#[derive(Debug, Deserialize)]
pub(crate) struct Content {
    pub(crate) data_type: String,
    pub(crate) payload: StoredPayload,
    pub(crate) rule_input: Option<StoredJson<RuleInput>>,
}

/// None if the payload was erased.
pub(crate) fn content(tx: &mut dyn Transaction, id: &DistributionId) -> Result<Option<Content>> {
    tx.query_opt(
        select!(
            Content,
            "FROM distribution_jobs JOIN distribution_payloads ON distribution_id = id WHERE id = $1"
        ),
        params![id],
    )
}
