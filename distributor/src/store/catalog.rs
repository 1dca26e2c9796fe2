//! Destinations, rules and subscriptions as responses show them: without secrets, and only those that the caller may see.

use api_common::{Pagination, TenantId};
use db::{Row, Transaction, Value, columns, params, select};
use distributor_api::destination::{DestinationList, DestinationStatus, Protocol};
use distributor_api::rule::{Listed, Rule, RuleList};
use distributor_api::subscription::{Subscription, SubscriptionList};
use distributor_api::{Creator, DestinationId};
use error::{Error, Result};
use serde::Deserialize;

use super::creators::hidden_from;
use super::delivery_health;
use super::rules::StoredRule;
use crate::model::destinations::destination::Destination;
use crate::model::routing::change::masked_address;
use crate::model::routing::diagnostics::{StoredWarnings, WarningColumns};
use crate::model::routing::filter::Filter;
use crate::model::routing::subscription::shortened;
use crate::model::secrets::vault::{Sealed, Vault};
use crate::model::stored::null_as_default;
use crate::model::tenants::caller::Caller;
use crate::model::tenants::ownership::{Provenance, Selection};

/// The parts of a list's query that differ between the tables. `filter` has the parameters from `$3` on.
struct Listing<'a> {
    table: &'static str,
    columns: &'a str,
    filter: &'static str,
    values: &'a [Value],
    /// The order within a tenant.
    order: &'static str,
}

impl Listing<'_> {
    fn page(&self, tx: &mut dyn Transaction, reader: Creator, selection: &Selection) -> Result<(Vec<Row>, Pagination)> {
        let Self { table, columns, filter, order, .. } = self;
        // `coalesce` would keep the index from being used for one tenant.
        let of_owner = if selection.owner.is_some() { "owner = $1" } else { "owner = coalesce($1, owner)" };
        let from = format!("FROM {table} WHERE {of_owner} AND creator IS DISTINCT FROM $2 AND {filter}");
        let mut values = params![selection.owner, hidden_from(reader)].to_vec();
        values.extend_from_slice(self.values);
        let total = tx.query_one(&format!("SELECT count(*) {from}"), &values)?;
        let (page, last) = (selection.page, values.len());
        values.extend_from_slice(params![page.limit, page.offset]);
        let (limit, offset) = (last + 1, last + 2);
        let query = format!("SELECT {columns} {from} ORDER BY owner, {order} LIMIT ${limit} OFFSET ${offset}");
        let rows = tx.query(&query, &values)?;
        let pagination = Pagination::new(total, page.limit, page.offset, rows.len());
        Ok((rows, pagination))
    }
}

pub(crate) fn destinations(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    selection: &Selection,
    status: Option<DestinationStatus>,
    protocol: Option<Protocol>,
) -> Result<DestinationList> {
    let listing = Listing {
        table: "destinations",
        columns: &columns::<Destination>(),
        filter: "status = coalesce($3, status) AND protocol = coalesce($4, protocol)",
        values: params![status, protocol],
        order: "name",
    };
    let (rows, pagination) = listing.page(tx, caller.creator, selection)?;
    let summary = |row: &Row| Ok(row.parse::<Destination>()?.summary(caller, vault));
    let mut destinations = rows.iter().map(summary).collect::<Result<Vec<_>>>()?;
    delivery_health::complete(tx, &mut destinations)?;
    Ok(DestinationList { destinations, pagination })
}

pub(crate) fn destination(
    tx: &mut dyn Transaction,
    reader: Creator,
    owner: &TenantId,
    id: &DestinationId,
) -> Result<Destination> {
    let query = select!(Destination, "FROM destinations WHERE id = $1 AND owner = $2 AND creator IS DISTINCT FROM $3");
    let found = tx.query_opt(query, params![id, owner, hidden_from(reader)])?;
    found.ok_or_else(|| Error::not_found(format!("no destination {id:?}")))
}

/// The columns of `T`, and those that [`listed`] reads.
fn listed_columns<T: serde::de::DeserializeOwned>() -> String {
    let (own, warnings, provenance) = (columns::<T>(), columns::<StoredWarnings>(), columns::<Provenance>());
    format!("{own}, {warnings}, {provenance}")
}

/// Adds where a rule or subscription of `creator` comes from, and its warnings. `defects` are those that show without any event.
fn listed<T>(
    row: &Row,
    vault: &Vault,
    caller: &Caller,
    creator: Creator,
    item: T,
    defects: impl IntoIterator<Item = String>,
) -> Result<Listed<T>> {
    let (warnings, Provenance { owner, created_by }): (WarningColumns, _) = (row.parse()?, row.parse()?);
    // Warnings may quote payloads, which stay within their tenant.
    let warnings = if owner == caller.tenant { warnings.open(vault)? } else { StoredWarnings::default() };
    let created_by = created_by.and_then(|key| key.0.shown_to(caller.creator));
    Ok(warnings.visible(caller.creator, creator).list(item, defects, owner, created_by))
}

/// The rules, highest priority first. With a `name`, only that one.
pub(crate) fn rules(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    selection: &Selection,
    name: Option<&str>,
) -> Result<RuleList> {
    let listing = Listing {
        table: "distribution_rules",
        columns: &listed_columns::<StoredRule>(),
        filter: "name = coalesce($3, name)",
        values: params![name],
        order: "priority DESC, name",
    };
    let (rows, pagination) = listing.page(tx, caller.creator, selection)?;
    let shown = |row: &Row| {
        let stored: StoredRule = row.parse()?;
        let (creator, parsed) = (stored.creator, stored.parsed());
        let defects = parsed.defects();
        listed(row, vault, caller, creator, parsed.rule, defects)
    };
    let rules = rows.iter().map(shown).collect::<Result<_>>()?;
    Ok(RuleList { rules, pagination })
}

pub(crate) fn rule(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    owner: &TenantId,
    name: &str,
) -> Result<Listed<Rule>> {
    let found = rules(tx, vault, caller, &Selection::of_tenant(owner), Some(name))?.rules.pop();
    found.ok_or_else(|| Error::not_found(format!("no rule {name:?}")))
}

#[derive(Debug, Deserialize)]
struct ShownSubscription {
    body: Sealed<Subscription>,
    #[serde(with = "null_as_default")]
    creator: Creator,
}

fn find_subscriptions(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    selection: &Selection,
    name: Option<&str>,
    subscriber: Option<&str>,
) -> Result<SubscriptionList> {
    let listing = Listing {
        table: "report_subscriptions",
        columns: &listed_columns::<ShownSubscription>(),
        filter: "subscription_id = coalesce($3, subscription_id) AND subscriber_id = coalesce($4, subscriber_id)",
        values: params![name, subscriber],
        order: "subscription_id",
    };
    let (rows, pagination) = listing.page(tx, caller.creator, selection)?;
    let shown = |row: &Row| {
        let ShownSubscription { body, creator } = row.parse()?;
        let mut spec = vault.open(&body)?;
        for address in spec.delivery_preferences.notification_settings.values_mut() {
            *address = masked_address(address);
        }
        spec.creator = Some(creator);
        let defect = Filter::new(&spec.filters).defect();
        listed(row, vault, caller, creator, spec, defect)
    };
    Ok(SubscriptionList { subscriptions: rows.iter().map(shown).collect::<Result<_>>()?, pagination })
}

pub(crate) fn subscriptions(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    selection: &Selection,
) -> Result<SubscriptionList> {
    find_subscriptions(tx, vault, caller, selection, None, None)
}

/// The subscriptions of one subscriber, with [`shortened`] addresses.
pub(crate) fn subscriptions_of(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    subscriber: &str,
) -> Result<Vec<Listed<Subscription>>> {
    let selection = Selection::of_tenant(&caller.tenant);
    let mut found = find_subscriptions(tx, vault, caller, &selection, None, Some(subscriber))?.subscriptions;
    for listed in &mut found {
        for address in listed.item.delivery_preferences.notification_settings.values_mut() {
            *address = shortened(address);
        }
    }
    Ok(found)
}

pub(crate) fn subscription(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    owner: &TenantId,
    name: &str,
) -> Result<Listed<Subscription>> {
    let mut found = find_subscriptions(tx, vault, caller, &Selection::of_tenant(owner), Some(name), None)?;
    let found = found.subscriptions.pop();
    found.ok_or_else(|| Error::not_found(format!("no subscription {name:?}")))
}
