//! The table `report_subscriptions`. A subscription and the job that generates its reports have the same id.

use api_common::TenantId;
use api_common::chain::Chain;
use clock::Timestamp;
use db::{Transaction, columns, params, select, sql};
use distributor_api::rule::Listed;
use distributor_api::subscription::Subscription;
use distributor_api::{Creator, LIMIT_MAX};
use error::{Error, Result};
use jobs::{NEVER, NewTask, Priority};
use serde::Deserialize;

use super::creators::{check_quota, hidden_from};
use crate::model::caller::Caller;
use crate::model::diagnostics::StoredWarnings;
use crate::model::filter::Filter;
use crate::model::generation::Generation;
use crate::model::stored::{new_id, null_as_default, unless_default};
use crate::model::subscription::{Listener, StoredSubscription, follows_orders, is_listening, mask_addresses};
use crate::model::task::{SubscriptionKey, Task};
use crate::model::vault::{Sealed, Vault};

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
             body, told_until, created_at, creator, event_generation)
         VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $8, $9, $11)
         ON CONFLICT (owner, subscription_id) DO UPDATE SET subscriber_id = excluded.subscriber_id,
             is_listening = excluded.is_listening, follows_orders = excluded.follows_orders, body = excluded.body,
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
    }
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
    let query = select!(
        SubscriptionRow,
        "FROM report_subscriptions WHERE owner = $1 AND subscription_id = $2"
    );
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
    let query = select!(
        SubscriptionRow,
        "FROM report_subscriptions WHERE owner = $1 AND is_listening = 1"
    );
    let rows: Vec<SubscriptionRow> = tx.query_as(query, params![owner])?;
    rows.into_iter().map(|row| row.open(vault).map(Listener::new)).collect()
}

/// The subscriptions of a subscriber that the caller may see, with masked addresses.
pub(crate) fn list(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    subscriber: &str,
) -> Result<Vec<Listed<Subscription>>> {
    let query = sql!(
        "SELECT {}, {} FROM report_subscriptions WHERE owner = $1 AND subscriber_id = $2 AND creator IS DISTINCT FROM $3
         ORDER BY subscription_id LIMIT $4",
        columns::<SubscriptionRow>(),
        columns::<StoredWarnings>()
    );
    let listed = |row: &db::Row| {
        let (row, warnings): (SubscriptionRow, StoredWarnings) = (row.parse()?, row.parse()?);
        let mut spec = vault.open(&row.body)?;
        mask_addresses(&mut spec);
        spec.creator = Some(row.creator);
        let defect = Filter::new(&spec.filters).defect();
        Ok(warnings.visible(caller.creator, row.creator).list(spec, defect))
    };
    let rows = tx.query(
        query,
        params![caller.tenant, subscriber, hidden_from(caller.creator), LIMIT_MAX],
    )?;
    rows.iter().map(listed).collect()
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
    Ok(tx.send(
        "UPDATE report_subscriptions SET told_until = $2 WHERE id = $1",
        params![id, until],
    )?)
}

/// Queues the job that generates the reports. If there is one, it stays as it is unless `replaces` is set.
pub(crate) fn enqueue(tx: &mut dyn Transaction, id: &SubscriptionKey, due_at: Timestamp, replaces: bool) -> Result<()> {
    let task = &Task::Report(id.clone());
    let job = NewTask {
        id,
        task,
        lane: id,
        priority: Priority::Normal,
        due_at,
        expires_at: NEVER,
    };
    Ok(if replaces {
        job.enqueue_again(tx)
    } else {
        job.enqueue_new(tx).map(drop)
    }?)
}
