//! Applies partial changes to rules and subscriptions. The caller validates the result like a new one.
//!
//! The changes are taken apart without `..`, so that no field of a request can be forgotten.

use std::collections::BTreeMap;

use distributor_api::change::{
    ActionsChange, DeliveryPreferencesChange, FiltersChange, RuleChange, SubscriptionChange,
};
use distributor_api::destination::Protocol;
use distributor_api::rule::{Filters, Rule};
use distributor_api::subscription::{Channel, Subscription};
use error::{Error, Result};

use super::subscription::{address_field, shortened};
use crate::model::secrets::masked_url;
use crate::model::secrets::masking::Unmasker;

/// Messages to a subscription's URL are not signed, so its path may be what protects it, as with Slack.
const MASKED_AS: Protocol = Protocol::Slack;

fn set<T>(field: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *field = value;
    }
}

fn change_filters(filters: &mut Filters, change: Option<FiltersChange>) {
    let FiltersChange { events, when } = change.unwrap_or_default();
    set(&mut filters.events, events);
    set(&mut filters.when, when);
}

pub(crate) fn changed_rule(mut rule: Rule, change: RuleChange) -> Rule {
    let RuleChange { name, description, priority, enabled, conditions, actions, tenant_id } = change;
    set(&mut rule.name, name);
    set(&mut rule.description, description);
    set(&mut rule.priority, priority);
    set(&mut rule.enabled, enabled);
    set(&mut rule.tenant_id, tenant_id);
    change_filters(&mut rule.conditions, conditions);
    let ActionsChange { drop, destinations, priority, template } = actions.unwrap_or_default();
    set(&mut rule.actions.drop, drop);
    set(&mut rule.actions.destinations, destinations);
    set(&mut rule.actions.priority, priority);
    set(&mut rule.actions.template, template);
    rule
}

/// It leaves `creator` to the caller, because that has a column of its own.
pub(crate) fn changed_subscription(
    mut spec: Subscription,
    change: SubscriptionChange,
    unmasker: &mut Unmasker,
) -> Result<Subscription> {
    let SubscriptionChange {
        subscription_id,
        subscriber_id,
        subscription_type,
        report_types,
        delivery_preferences,
        filters,
        status,
        creator: _,
        all_tenants,
        csv_for_spreadsheets,
    } = change;
    if let Some(other) = subscription_id.filter(|id| *id != spec.subscription_id) {
        let own = &spec.subscription_id;
        let issue =
            format!("{other:?}; expected {own:?}, by which its reports name it. For another id, subscribe again");
        return Err(Error::invalid("subscription_id", issue));
    }
    set(&mut spec.subscriber_id, subscriber_id);
    set(&mut spec.subscription_type, subscription_type);
    set(&mut spec.report_types, report_types);
    change_filters(&mut spec.filters, filters);
    set(&mut spec.status, status);
    set(&mut spec.all_tenants, all_tenants);
    set(&mut spec.csv_for_spreadsheets, csv_for_spreadsheets.map(Some));
    let DeliveryPreferencesChange { channels, schedule, timezone, format_preferences, notification_settings } =
        delivery_preferences.unwrap_or_default();
    let preferences = &mut spec.delivery_preferences;
    set(&mut preferences.channels, channels);
    set(&mut preferences.schedule, schedule);
    set(&mut preferences.timezone, timezone);
    set(&mut preferences.format_preferences, format_preferences);
    let addresses = &mut preferences.notification_settings;
    *addresses = changed_addresses(addresses, notification_settings.unwrap_or_default(), unmasker)?;
    Ok(spec)
}

fn changed_addresses(
    stored: &BTreeMap<Channel, String>,
    mut given: BTreeMap<Channel, Option<String>>,
    unmasker: &mut Unmasker,
) -> Result<BTreeMap<Channel, String>> {
    for (channel, address) in stored {
        // The list of a subscriber shortens URLs in a way of its own.
        if given.get(channel).is_none_or(|given| *given == Some(shortened(address))) {
            given.insert(*channel, Some(masked_address(address)));
        }
    }
    let mut addresses = BTreeMap::new();
    for (channel, address) in given {
        let Some(address) = address else { continue };
        let (field, old) = (address_field(channel), stored.get(&channel).map(String::as_str));
        addresses.insert(channel, unmasker.url(&field, &address, old, MASKED_AS)?);
    }
    Ok(addresses)
}

/// The address of a channel, as responses show it.
pub(crate) fn masked_address(address: &str) -> String {
    masked_url::mask(address, MASKED_AS)
}
