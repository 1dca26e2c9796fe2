//! The audit log.

use std::ops::Range;

use api_common::TenantId;
use clock::Timestamp;
use db::{Json, Transaction, columns, params, sql};
use distributor_api::audit::{AuditAction, AuditDetails, AuditEntry, ResourceType};
use distributor_api::{Creator, DestinationId, DistributionId};
use serde::{Deserialize, Serialize};

use super::Result;
use super::lookup::prefer_indexes;
use crate::model::destinations::destination::Destination;
use crate::model::page::Page;
use crate::model::reports::report::AuditLine;
use crate::model::stored::{new_id, null_as_default};
use crate::model::task::SubscriptionKey;

/// What an entry is about. Those who see a destination or subscription see its entries; only staff see the others.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Resource<'a> {
    Distribution(&'a DistributionId),
    Destination(&'a Destination),
    /// A destination of this creator.
    DestinationOf(&'a DestinationId, Creator),
    Subscription(&'a SubscriptionKey, Creator),
    Rule(&'a str),
    Tenant(&'a TenantId),
    DataType(&'a str),
    /// A tenant has one, so it has no id.
    CallbackSecret,
    /// The log outlives an erasure, so it does not name the person.
    Person,
}

#[derive(Debug, Serialize)]
struct NewEntry<'a> {
    id: String,
    owner: &'a TenantId,
    action: AuditAction,
    resource_type: ResourceType,
    resource_id: &'a str,
    details: Json<AuditDetails>,
    created_at: Timestamp,
    #[serde(with = "null_as_default")]
    creator: Creator,
}

/// Read as text, so that one entry of a newer release, or a damaged one, does not hide all others.
#[derive(Debug, Deserialize)]
struct AuditRow {
    owner: String,
    created_at: Timestamp,
    action: String,
    resource_type: String,
    resource_id: String,
    details: String,
}

/// Records an action, in the transaction that performs it.
pub(crate) fn record(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    action: AuditAction,
    resource: Resource<'_>,
    details: AuditDetails,
    now: Timestamp,
) -> Result<()> {
    let (resource_type, resource_id, creator) = match resource {
        Resource::Distribution(id) => (ResourceType::Distribution, id.as_str(), Creator::Staff),
        Resource::Destination(destination) => (ResourceType::Destination, &*destination.id, destination.creator),
        Resource::DestinationOf(id, creator) => (ResourceType::Destination, id.as_str(), creator),
        Resource::Subscription(id, creator) => (ResourceType::Subscription, id.as_str(), creator),
        Resource::Rule(name) => (ResourceType::Rule, name, Creator::Staff),
        Resource::CallbackSecret => (ResourceType::CallbackSecret, "", Creator::Staff),
        Resource::Tenant(id) => (ResourceType::Tenant, id.as_str(), Creator::Staff),
        Resource::DataType(name) => (ResourceType::DataType, name, Creator::Staff),
        Resource::Person => (ResourceType::Person, "", Creator::Staff),
    };
    let row = NewEntry {
        id: new_id(),
        owner,
        action,
        resource_type,
        resource_id,
        details: Json(details),
        created_at: now,
        creator,
    };
    tx.insert("audit_log", &row)
}

/// The entries of a period that `reader` may see, newest first.
pub(crate) fn list(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    reader: Creator,
    period: &Range<Timestamp>,
    page: Page,
) -> Result<Vec<AuditEntry>> {
    // Each condition has its own index, which applies only to a literal.
    let visible = if reader.is_customer() { "AND creator IS DISTINCT FROM 'staff'" } else { "" };
    let query = format!(
        "SELECT {} FROM audit_log WHERE id IN (
             SELECT id FROM audit_log WHERE owner = $1 AND created_at >= $2 AND created_at < $3 {visible}
             ORDER BY created_at DESC, id DESC LIMIT $4 OFFSET $5)
         ORDER BY created_at DESC, id DESC",
        columns::<AuditRow>()
    );
    prefer_indexes(tx)?;
    let rows = tx.query_as(&query, params![owner, period.start, period.end, page.limit, page.offset])?;
    Ok(rows.into_iter().map(entry).collect())
}

/// The entries of all tenants in a period, newest first.
pub(crate) fn list_of_all_tenants(
    tx: &mut dyn Transaction,
    period: &Range<Timestamp>,
    page: Page,
) -> Result<Vec<AuditLine>> {
    // The index begins with the owner. Without one, the whole log of seven years would be read.
    let query = sql!(
        "WITH RECURSIVE owners (name) AS (
             SELECT min(owner) FROM audit_log
             UNION ALL SELECT (SELECT min(owner) FROM audit_log WHERE owner > name) FROM owners WHERE name IS NOT NULL)
         SELECT {} FROM owners CROSS JOIN audit_log WHERE owner = name AND created_at >= $1 AND created_at < $2
         ORDER BY created_at DESC, id DESC LIMIT $3 OFFSET $4",
        columns::<AuditRow>()
    );
    prefer_indexes(tx)?;
    let rows = tx.query_as(query, params![period.start, period.end, page.limit, page.offset])?;
    let line = |row: AuditRow| AuditLine { tenant: Some(row.owner.clone()), entry: entry(row) };
    Ok(rows.into_iter().map(line).collect())
}

fn entry(row: AuditRow) -> AuditEntry {
    AuditEntry {
        at: row.created_at,
        action: row.action,
        resource_type: row.resource_type,
        resource_id: row.resource_id,
        details: serde_json::from_str(&row.details).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_entry_that_this_release_cannot_type_is_listed() {
        let dir = tempfile::tempdir().unwrap();
        let db = db::Database::sqlite(&dir.path().join("a.db"), crate::store::MIGRATIONS).await.unwrap();
        let listed = db.write(|tx| {
            tx.execute("INSERT INTO audit_log VALUES ('1', 'o', 'merge', 'zone', 'z', '{damaged', 0, NULL)", &[])?;
            list(tx, &"o".into(), Creator::Staff, &(Timestamp::EPOCH..Timestamp::MAX), Page::LARGEST)
        });
        let entry = listed.await.unwrap().remove(0);
        assert_eq!((&*entry.action, &*entry.resource_type), ("merge", "zone"));
        assert!(entry.details.is_null());
    }
}
