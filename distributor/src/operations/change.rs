//! Changes some fields of a destination, rule or subscription. The row is locked, so concurrent changes of other fields all count.

use distributor_api::DestinationId;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::change::{RuleChange, SubscriptionChange};
use distributor_api::destination::DestinationStatus;
use distributor_api::rule::Rule;
use error::{Error, Result};
use jobs::queue;

use super::configure::{save_destination, save_subscription};
use super::context::Context;
use super::references::{follow_rename, lock_named};
use crate::model::destinations::configuration::EndpointCheck;
use crate::model::destinations::destination::Destination;
use crate::model::destinations::edit::DestinationEdit;
use crate::model::routing::change::{changed_rule, changed_subscription};
use crate::model::routing::subscription::StoredSubscription;
use crate::model::routing::{rule, subscription};
use crate::model::secrets::masking::{Unmasker, Update};
use crate::model::tenants::caller::Caller;
use crate::store::audit::Resource;
use crate::store::{destinations, rules, subscriptions};

/// Changes a destination and resumes its waiting messages. Returns it as it was, and as it is.
pub(crate) fn change_destination(
    cx: &mut Context<'_>,
    caller: &Caller,
    id: &DestinationId,
    edit: DestinationEdit,
    update: Update,
    endpoints: &dyn EndpointCheck,
) -> Result<(Destination, Destination)> {
    let old = destinations::lock(cx.tx, caller, id)?;
    let change = edit.completed(old.rate_limit.as_deref().copied().filter(|_| update == Update::Patch))?;
    let new = old.clone().changed(change, caller, update, endpoints, cx.vault, cx.now)?;
    save_destination(cx, &new, AuditAction::Update)?;
    if new.name != old.name {
        let details = renamed(&old.name, &new.name);
        cx.audit(&new.owner, AuditAction::Rename, Resource::Destination(&new), details)?;
        follow_rename(cx, &new, &old.name)?;
    }
    queue::resume(cx.tx, id, cx.now)?;
    Ok((old, new))
}

fn renamed(from: &str, to: &str) -> AuditDetails {
    AuditDetails::Rename { from: from.to_owned(), to: to.to_owned() }
}

pub(crate) fn change_rule(cx: &mut Context<'_>, caller: &Caller, name: &str, change: RuleChange) -> Result<Rule> {
    let owner = &caller.tenant;
    // Destinations are locked before rules, as in a rename. That follows the names which the rule has already.
    let given = change.actions.iter().flat_map(|actions| &actions.destinations);
    lock_named(cx, owner, given.flatten())?;
    let old = rules::lock(cx.tx, caller, name)?;
    let rule = changed_rule(old.body.0.clone(), change);
    let mut registered = destinations::subscribers(cx.tx, owner)?;
    // A rule whose destination was deprecated meanwhile can still be changed, and disabled.
    for known in &mut registered {
        if old.body.actions.destinations.contains(&known.name) {
            known.status = DestinationStatus::Active;
        }
    }
    rule::check(&rule, &registered)?;
    if rule.name != name {
        if rules::versions(cx.tx, owner)?.iter().any(|known| known.name == rule.name) {
            return Err(Error::conflict(format!("there is a rule {:?} already", rule.name)));
        }
        rules::rename(cx.tx, &old.id, &rule.name)?;
        cx.audit(owner, AuditAction::Rename, Resource::Rule(&rule.name), renamed(name, &rule.name))?;
    }
    rules::save(cx.tx, caller, &rule, cx.now)?;
    cx.audit(owner, AuditAction::Update, Resource::Rule(&rule.name), AuditDetails::Empty {})?;
    Ok(rule)
}

pub(crate) fn change_subscription(
    cx: &mut Context<'_>,
    caller: &Caller,
    name: &str,
    change: SubscriptionChange,
    endpoints: &dyn EndpointCheck,
) -> Result<StoredSubscription> {
    let given = change.delivery_preferences.iter().flat_map(|each| &each.notification_settings);
    lock_named(cx, &caller.tenant, given.flat_map(|addresses| addresses.values().flatten()))?;
    let old = subscriptions::lock(cx.tx, cx.vault, caller, name)?;
    let mut unmasker = Unmasker::new(caller, subscriptions::secrets_creator(cx.tx, &old.id)?);
    let requested_creator = change.creator;
    let stored_pattern = old.spec.delivery_preferences.schedule.clone();
    let spec = changed_subscription(old.spec, change, &mut unmasker)?;
    subscription::check(&spec, stored_pattern.as_deref(), cx.now)?;
    save_subscription(cx, caller, &spec, requested_creator, AuditAction::Update, endpoints)?;
    subscriptions::set_secrets_creator(cx.tx, &old.id, unmasker.supplier())?;
    subscriptions::get(cx.tx, cx.vault, caller, name)
}
