//! The table `report_subscriptions`. A subscription and the job that generates its reports have the same id.

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::{Json, Transaction, params, select};
use distributor_api::Creator;
use distributor_api::subscription::Subscription;
use error::{Error, Result};
use jobs::{NEVER, NewTask, Priority};
use serde::Deserialize;

use super::creators::{check_quota, hidden_from};
use crate::model::events::generation::Generation;
use crate::model::messages::presentation::Layout;
use crate::model::routing::subscription::{Listener, StoredSubscription, follows_orders, is_listening};
use crate::model::secrets::vault::{Sealed, Vault};
use crate::model::stored::{new_id, null_as_default, unless_default};
use crate::model::task::{SubscriptionKey, Task};
use crate::model::tenants::caller::Caller;

#[derive(Debug, Deserialize)]
struct SubscriptionRow {
    id: SubscriptionKey,
    owner: TenantId,
    #[serde(with = "null_as_default")]
    creator: Creator,
    body: Sealed<Subscription>,
    told_until: Timestamp,
    triggered_at: Timestamp,
    created_at: Timestamp,
    #[serde(with = "null_as_default")]
    chain: Chain,
    #[serde(with = "null_as_default")]
    event_generation: Generation,
    #[serde(with = "null_as_default")]
    layout: Layout,
}

impl SubscriptionRow {
    fn open(self, vault: &Vault) -> Result<StoredSubscription> {
        Ok(StoredSubscription {
            id: self.id,
            owner: self.owner,
            creator: self.creator,
            spec: vault.open(&self.body)?,
            reported_until: self.told_until,
            triggered_at: self.triggered_at,
            created_at: self.created_at,
            chain: self.chain,
            generation: self.event_generation,
            layout: self.layout,
        })
    }
}

/// Inserts a subscription of `creator`, or replaces the one with its `subscription_id`. Returns its id, and whether it is new.
pub(crate) fn save(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    spec: &Subscription,
    creator: Creator,
    generation: Generation,
    now: Timestamp,
) -> Result<(SubscriptionKey, bool)> {
    let (new_id, name): (SubscriptionKey, _) = (new_id(), &spec.subscription_id);
    let id: Option<SubscriptionKey> = tx.query_opt(
        "INSERT INTO report_subscriptions AS stored (id, owner, subscription_id, subscriber_id, is_listening, follows_orders,
             layout, body, told_until, created_at, creator, event_generation)
         VALUES ($1, $2, $3, $4, $5, $6, 'dated', $7, $8, $8, $9, $11)
         ON CONFLICT (owner, subscription_id) DO UPDATE SET subscriber_id = excluded.subscriber_id,
             is_listening = excluded.is_listening, follows_orders = excluded.follows_orders, body = excluded.body,
             layout = excluded.layout,
             creator = excluded.creator, event_generation = excluded.event_generation, chain = NULL, warnings = NULL, warned_at = NULL,
             created_at = CASE WHEN stored.is_listening = 0 AND excluded.is_listening = 1 THEN $8 ELSE stored.created_at END
         WHERE stored.creator IS DISTINCT FROM $10 RETURNING id",
        params![
            new_id, caller.tenant, name, spec.subscriber_id, is_listening(spec), follows_orders(spec), vault.seal(spec)?,
            now, unless_default(&creator), hidden_from(caller.creator), generation
        ],
    )?;
    let id = id.ok_or_else(|| Error::conflict(format!("the subscription_id {name:?} is taken; choose another")))?;
    let is_new = id == new_id;
    if is_new {
        check_quota(tx, "report_subscriptions", caller)?;
        set_created_by(tx, &id, caller)?;
    }
    set_secrets_creator(tx, &id, caller.creator)?;
    Ok((id, is_new))
}

pub(crate) fn find(
    tx: &mut dyn Transaction,
    vault: &Vault,
    id: &SubscriptionKey,
) -> Result<Option<StoredSubscription>> {
    let query = select!(SubscriptionRow, "FROM report_subscriptions WHERE id = $1");
    let row: Option<SubscriptionRow> = tx.query_opt(query, params![id])?;
    row.map(|row| row.open(vault)).transpose()
}

/// Finds a subscription by its `subscription_id`.
pub(crate) fn find_by_name(
    tx: &mut dyn Transaction,
    vault: &Vault,
    owner: &TenantId,
    name: &str,
) -> Result<Option<StoredSubscription>> {
    let query = select!(SubscriptionRow, "FROM report_subscriptions WHERE owner = $1 AND subscription_id = $2");
    let row: Option<SubscriptionRow> = tx.query_opt(query, params![owner, name])?;
    row.map(|row| row.open(vault)).transpose()
}

/// The subscription that the caller knows under this `subscription_id`.
pub(crate) fn get(tx: &mut dyn Transaction, vault: &Vault, caller: &Caller, name: &str) -> Result<StoredSubscription> {
    let visible = find_by_name(tx, vault, &caller.tenant, name)?.filter(|found| caller.creator.sees(found.creator));
    visible.ok_or_else(|| Error::not_found(format!("no subscription {name:?}")))
}

/// The active real-time and triggered subscriptions of `owner`.
pub(crate) fn listeners(tx: &mut dyn Transaction, vault: &Vault, owner: &TenantId) -> Result<Vec<Listener>> {
    let query = select!(SubscriptionRow, "FROM report_subscriptions WHERE owner = $1 AND is_listening = 1");
    let rows: Vec<SubscriptionRow> = tx.query_as(query, params![owner])?;
    rows.into_iter().map(|row| row.open(vault).map(Listener::new)).collect()
}

/// All subscriptions of `owner`, by `subscription_id`.
pub(crate) fn all(tx: &mut dyn Transaction, vault: &Vault, owner: &TenantId) -> Result<Vec<StoredSubscription>> {
    let query = select!(SubscriptionRow, "FROM report_subscriptions WHERE owner = $1 ORDER BY subscription_id");
    let rows: Vec<SubscriptionRow> = tx.query_as(query, params![owner])?;
    rows.into_iter().map(|row| row.open(vault)).collect()
}

/// Like [`get`], and locks it until the commit.
pub(crate) fn lock(tx: &mut dyn Transaction, vault: &Vault, caller: &Caller, name: &str) -> Result<StoredSubscription> {
    let query = select!(
        SubscriptionRow,
        "FROM report_subscriptions WHERE owner = $1 AND subscription_id = $2 AND creator IS DISTINCT FROM $3"
    );
    let row: Option<SubscriptionRow> = tx.lock(query, params![caller.tenant, name, hidden_from(caller.creator)])?;
    row.ok_or_else(|| Error::not_found(format!("no subscription {name:?}")))?.open(vault)
}

pub(crate) fn lock_by_id(
    tx: &mut dyn Transaction,
    vault: &Vault,
    id: &SubscriptionKey,
) -> Result<Option<StoredSubscription>> {
    let query = select!(SubscriptionRow, "FROM report_subscriptions WHERE id = $1");
    let row: Option<SubscriptionRow> = tx.lock(query, params![id])?;
    row.map(|row| row.open(vault)).transpose()
}

/// Replaces only the body, for a change that affects no other column.
pub(crate) fn rewrite(
    tx: &mut dyn Transaction,
    vault: &Vault,
    id: &SubscriptionKey,
    spec: &Subscription,
) -> Result<()> {
    let update = "UPDATE report_subscriptions SET body = $2 WHERE id = $1";
    Ok(tx.send(update, params![id, vault.seal(spec)?])?)
}

pub(crate) fn delete(tx: &mut dyn Transaction, id: &SubscriptionKey) -> Result<()> {
    Ok(tx.send("DELETE FROM report_subscriptions WHERE id = $1", params![id])?)
}

/// Who supplied the secrets in its addresses.
pub(crate) fn secrets_creator(tx: &mut dyn Transaction, id: &SubscriptionKey) -> Result<Creator> {
    let query = "SELECT secrets_creator FROM report_subscriptions WHERE id = $1";
    Ok(tx.query_one::<Option<Creator>>(query, params![id])?.unwrap_or_default())
}

pub(crate) fn set_secrets_creator(tx: &mut dyn Transaction, id: &SubscriptionKey, creator: Creator) -> Result<()> {
    let update = "UPDATE report_subscriptions SET secrets_creator = $2 WHERE id = $1";
    Ok(tx.send(update, params![id, unless_default(&creator)])?)
}

/// Records the key that made a new subscription.
fn set_created_by(tx: &mut dyn Transaction, id: &SubscriptionKey, caller: &Caller) -> Result<()> {
    let update = "UPDATE report_subscriptions SET created_by = $2 WHERE id = $1";
    Ok(tx.send(update, params![id, caller.key.as_ref().map(Json)])?)
}

/// Records a triggering event.
pub(crate) fn set_triggered(
    tx: &mut dyn Transaction,
    id: &SubscriptionKey,
    chain: &Chain,
    now: Timestamp,
) -> Result<()> {
    let update = "UPDATE report_subscriptions SET triggered_at = $2, chain = $3 WHERE id = $1";
    Ok(tx.send(update, params![id, now, unless_default(chain)])?)
}

/// Records the end of the last report's period. That locks the row until the commit.
pub(crate) fn set_reported(tx: &mut dyn Transaction, id: &SubscriptionKey, until: Timestamp) -> Result<()> {
    Ok(tx.send("UPDATE report_subscriptions SET told_until = $2 WHERE id = $1", params![id, until])?)
}

/// Queues the job that generates the reports. If there is one, it stays as it is unless `replaces` is set.
pub(crate) fn enqueue(tx: &mut dyn Transaction, id: &SubscriptionKey, due_at: Timestamp, replaces: bool) -> Result<()> {
    let task = &Task::Report(id.clone());
    let job = NewTask { id, task, lane: id, priority: Priority::Normal, due_at, expires_at: NEVER };
    Ok(if replaces { job.enqueue_again(tx) } else { job.enqueue_new(tx).map(drop) }?)
}
