//! The tables `distribution_jobs` and `distribution_payloads`.

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::{Transaction, params, select, sql};
use distributor_api::distribution::{DeliveryStatus, DistributionStatus};
use distributor_api::{BatchId, Creator, DistributionId, Priority};
use error::Error;
use serde::Deserialize;

use super::creators::hidden_from;
use super::{Result, deliveries, lists};
use crate::model::messages::distribution::{Distribution, NewDistribution, Receiver};
use crate::model::messages::terms::Terms;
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
    // The URL may hold a secret, so its own column is always sealed.
    let terms = Terms { callback_url: None, ..distribution.terms.clone() };
    let terms = (!terms.is_empty()).then(|| vault.seal_json(&terms)).transpose()?;
    let payload =
        "INSERT INTO distribution_payloads (distribution_id, payload, rule_input, terms) VALUES ($1, $2, $3, $4)";
    tx.send(payload, params![distribution.id, vault.seal_payload(distribution.payload)?, rule_input, terms])?;
    for receiver in receivers {
        deliveries::insert(tx, &distribution, receiver, now)?;
    }
    Ok(distribution.id)
}

/// A distribution of `owner` that `reader` may see, by our id or else by its sender's.
pub(crate) fn get(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    reader: Creator,
    id: &DistributionId,
) -> error::Result<Distribution> {
    let found = tx.query_opt(
        select!(
            Distribution,
            "FROM distribution_jobs WHERE creator IS DISTINCT FROM $3 AND id = coalesce(
                 (SELECT id FROM distribution_jobs WHERE id = $1 AND owner = $2),
                 (SELECT id FROM distribution_jobs WHERE owner = $2 AND submitted_id = $1))"
        ),
        params![id, owner, hidden_from(reader)],
    )?;
    found.ok_or_else(|| Error::not_found(format!("no distribution {id:?}")))
}

/// The distribution that has an idempotency key, or an id of its sender.
#[derive(Debug, Deserialize)]
pub(crate) struct Keyed {
    pub(crate) id: DistributionId,
    pub(crate) batch_id: Option<BatchId>,
    pub(crate) body_hash: Option<String>,
    pub(crate) terms_hash: Option<String>,
    pub(crate) deliveries: usize,
    #[serde(with = "null_as_default")]
    pub(crate) is_streamed: bool,
}

const KEYED: &str = "SELECT id, batch_id, body_hash, terms_hash, is_streamed,
        (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = distribution_jobs.id) AS deliveries
    FROM distribution_jobs WHERE owner = $1";

pub(crate) fn find_by_key(tx: &mut dyn Transaction, owner: &TenantId, key: &str) -> Result<Option<Keyed>> {
    tx.query_opt(sql!("{KEYED} AND idempotency_key = $2"), params![owner, key])
}

/// The one that has the `distribution_id` of these terms.
pub(crate) fn find_submitted(tx: &mut dyn Transaction, owner: &TenantId, terms: &Terms) -> Result<Option<Keyed>> {
    let Some(id) = &terms.distribution_id else {
        return Ok(None);
    };
    tx.query_opt(sql!("{KEYED} AND submitted_id = $2"), params![owner, id])
}

/// Locks a distribution until the commit, so that two deliveries that end concurrently see each other. Returns the statuses
/// of its deliveries.
pub(crate) fn lock(tx: &mut dyn Transaction, id: &DistributionId) -> Result<(Vec<DeliveryStatus>, Option<Watchers>)> {
    let query = [select!(Watchers, "FROM distribution_jobs WHERE id = $1"), tx.for_update()].join(" ");
    tx.prefetch(&query, params![id])?;
    Ok((deliveries::statuses(tx, id)?, tx.query_opt(&query, params![id])?))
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
    /// Later batches have it as an item too.
    #[serde(with = "null_as_default")]
    pub(crate) is_repeated: bool,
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
) -> Result<()> {
    lists::note_change(tx, id)?;
    tx.send(
        "UPDATE distribution_jobs SET status = $2, completed_at = CASE WHEN status = $2 THEN coalesce(completed_at, $3) ELSE $3 END
         WHERE id = $1",
        params![id, status, status.has_ended().then_some(now)],
    )
}

pub(crate) fn mark_notified(tx: &mut dyn Transaction, id: &DistributionId) -> Result<()> {
    tx.send("UPDATE distribution_jobs SET callback_told = 1 WHERE id = $1", params![id])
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
        select!(Content, "FROM distribution_jobs JOIN distribution_payloads ON distribution_id = id WHERE id = $1"),
        params![id],
    )
}

/// Empty if there were none, or they were erased.
pub(crate) fn terms(tx: &mut dyn Transaction, vault: &Vault, id: &DistributionId) -> Result<Terms> {
    let query = "SELECT terms FROM distribution_payloads WHERE distribution_id = $1 AND terms IS NOT NULL";
    let stored = tx.query_opt(query, params![id])?;
    stored.map_or_else(|| Ok(Terms::default()), |stored| vault.open_json(stored))
}
