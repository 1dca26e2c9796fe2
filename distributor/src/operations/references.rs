//! The rules and subscriptions that name a destination: they follow its new name, and keep it from being deleted.
//!
//! An operation that stores a name locks its destination first, with [`lock_named`]. So a rename or a deletion, which
//! holds the same lock, either sees the new reference or makes it fail.

use std::collections::BTreeSet;

use api_common::TenantId;
use api_common::checks::{ITEMS_MAX, check_name};
use distributor_api::Creator;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::subscription::{Channel, Subscription};
use error::{Error, Result};

use super::context::Context;
use crate::model::destinations::destination::Destination;
use crate::model::routing::subscription::StoredSubscription;
use crate::store::audit::Resource;
use crate::store::rules::StoredRule;
use crate::store::{destinations, rules, subscriptions};

/// Most rules and subscriptions that an error names.
const NAMED_MAX: usize = 20;

/// Keeps the destinations with these names from being renamed or deleted until the commit. Other texts are skipped.
pub(super) fn lock_named<'a>(
    cx: &mut Context<'_>,
    owner: &TenantId,
    names: impl IntoIterator<Item = &'a String>,
) -> Result<()> {
    let is_name = |text: &&String| check_name("", text).is_ok();
    // Sorted, so that two requests take the locks in the same order.
    for name in BTreeSet::from_iter(names.into_iter().filter(is_name).take(ITEMS_MAX)) {
        destinations::lock_name(cx.tx, owner, name)?;
    }
    Ok(())
}

fn rules_naming(cx: &mut Context<'_>, owner: &TenantId, name: &str) -> Result<Vec<StoredRule>> {
    let mut found = rules::all(cx.tx, owner)?;
    found.retain(|stored| stored.body.actions.destinations.iter().any(|named| named == name));
    Ok(found)
}

/// The addresses of a subscription that are this name.
fn addresses_naming<'a>(spec: &'a mut Subscription, name: &'a str) -> impl Iterator<Item = &'a mut String> {
    let addresses = spec.delivery_preferences.notification_settings.iter_mut();
    let naming =
        addresses.filter(move |(channel, address)| **channel != Channel::DashboardNotification && *address == name);
    naming.map(|(_, address)| address)
}

/// A customer's subscription cannot reach a destination of the staff, so it does not count, and must not learn a new name.
fn subscriptions_naming(cx: &mut Context<'_>, of: &Destination, name: &str) -> Result<Vec<StoredSubscription>> {
    let mut found = subscriptions::all(cx.tx, cx.vault, &of.owner)?;
    found.retain_mut(|stored| {
        stored.creator.sees(of.creator) && addresses_naming(&mut stored.spec, name).next().is_some()
    });
    Ok(found)
}

/// Replaces `old_name` with the name of the locked `destination` wherever it is used. Nothing else about those rows changes.
pub(super) fn follow_rename(cx: &mut Context<'_>, destination: &Destination, old_name: &str) -> Result<()> {
    let (owner, new_name) = (&destination.owner, &destination.name);
    let details =
        || AuditDetails::RenamedDestination { destination: new_name.clone(), previous_name: old_name.to_owned() };
    // Each row is read again with a lock, so that a concurrent change of it is not undone.
    for found in rules_naming(cx, owner, old_name)? {
        let Some(stored) = rules::lock_by_id(cx.tx, &found.id)? else {
            continue;
        };
        let mut rule = stored.body.0;
        let naming = rule.actions.destinations.iter_mut().filter(|name| *name == old_name);
        naming.for_each(|name| name.clone_from(new_name));
        rules::rewrite(cx.tx, &stored.id, &rule)?;
        cx.audit(owner, AuditAction::Update, Resource::Rule(&rule.name), details())?;
    }
    for found in subscriptions_naming(cx, destination, old_name)? {
        let Some(mut stored) = subscriptions::lock_by_id(cx.tx, cx.vault, &found.id)? else {
            continue;
        };
        addresses_naming(&mut stored.spec, old_name).for_each(|name| name.clone_from(new_name));
        subscriptions::rewrite(cx.tx, cx.vault, &stored.id, &stored.spec)?;
        let resource = Resource::Subscription(&stored.id, stored.creator);
        cx.audit(owner, AuditAction::Update, resource, details())?;
    }
    Ok(())
}

/// Fails with a conflict if anything names the locked `destination`. The error lists what `reader` may see of that.
pub(super) fn require_unused(cx: &mut Context<'_>, destination: &Destination, reader: Creator) -> Result<()> {
    let name = &destination.name;
    let mut users = Vec::new();
    for stored in rules_naming(cx, &destination.owner, name)? {
        users.push((stored.creator, format!("the rule {:?}", stored.body.name)));
    }
    for stored in subscriptions_naming(cx, destination, name)? {
        users.push((stored.creator, format!("the subscription {:?}", stored.spec.subscription_id)));
    }
    if users.is_empty() {
        return Ok(());
    }
    let (visible, hidden): (Vec<_>, Vec<_>) = users.into_iter().partition(|(creator, _)| reader.sees(*creator));
    let mut listed: Vec<_> = visible.into_iter().map(|(_, user)| user).collect();
    if listed.len() > NAMED_MAX {
        let more = listed.split_off(NAMED_MAX).len();
        listed.push(format!("{more} more"));
    }
    if !hidden.is_empty() {
        listed.push("the staff".to_owned());
    }
    Err(Error::conflict(format!(
        "the destination {name:?} is used by {}; it can be deleted once nothing names it, and the status \"inactive\" stops it now",
        listed.join(", ")
    )))
}
