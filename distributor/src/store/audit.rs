//! The audit log.

use std::ops::Range;

use api_common::TenantId;
use clock::Timestamp;
use db::{Json, Transaction, params, select};
use distributor_api::audit::{AuditAction, AuditDetails, AuditEntry, ResourceType};
use distributor_api::{Creator, DistributionId};
use serde::{Deserialize, Serialize};

use super::Result;
use super::creators::hidden_from;
use crate::model::destination::Destination;
use crate::model::page::Page;
use crate::model::stored::{new_id, null_as_default};
use crate::model::task::SubscriptionKey;

/// What an entry is about. Those who see a destination or subscription see its entries; only staff see the others.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Resource<'a> {
    Distribution(&'a DistributionId),
    Destination(&'a Destination),
    Subscription(&'a SubscriptionKey, Creator),
    Rule(&'a str),
    /// The log outlives an erasure, so it does not name the person.
    Person,
}

#[derive(Debug, Serialize, Deserialize)]
struct AuditRow {
    id: String,
    owner: TenantId,
    action: AuditAction,
    resource_type: ResourceType,
    resource_id: String,
    details: Json<AuditDetails>,
    created_at: Timestamp,
    #[serde(with = "null_as_default")]
    creator: Creator,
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
        Resource::Subscription(id, creator) => (ResourceType::Subscription, id.as_str(), creator),
        Resource::Rule(name) => (ResourceType::Rule, name, Creator::Staff),
        Resource::Person => (ResourceType::Person, "", Creator::Staff),
    };
    let row = AuditRow {
        id: new_id(),
        owner: owner.clone(),
        action,
        resource_type,
        resource_id: resource_id.to_owned(),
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
    let rows = tx.query_as(
        select!(
            AuditRow,
            "FROM audit_log WHERE owner = $1 AND created_at >= $2 AND created_at < $3 AND creator IS DISTINCT FROM $4
             ORDER BY created_at DESC, id DESC LIMIT $5 OFFSET $6"
        ),
        params![
            owner,
            period.start,
            period.end,
            hidden_from(reader),
            page.limit,
            page.offset
        ],
    )?;
    let entry = |row: AuditRow| AuditEntry {
        at: row.created_at,
        action: row.action,
        resource_type: row.resource_type,
        resource_id: row.resource_id,
        details: row.details.0,
    };
    Ok(rows.into_iter().map(entry).collect())
}
