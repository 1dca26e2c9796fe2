//! Warns of the addresses in submissions and subscriptions that bypass a destination's masks, or do not suit the destination.

use std::collections::BTreeSet;

use distributor_api::Creator;
use distributor_api::destination::Protocol;
use distributor_api::submission::Target;
use distributor_api::subscription::Channel;
use error::Result;

use super::context::Context;
use crate::model::destinations::destination::Destination;
use crate::model::reports::order_table::OrderTable;
use crate::model::routing::subscription::{ChannelAddress, StoredSubscription, address, address_field};
use crate::model::tenants::caller::Caller;
use crate::store::{destinations, subscriptions};

/// Most addresses that are warned of for one destination. A batch can have thousands.
const BYPASSES_MAX: usize = 10;

/// An address that a request gives instead of a destination's name.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DirectAddress {
    /// Where the request has it.
    field: String,
    name: Option<String>,
    /// See [`comparable`].
    endpoint: String,
}

impl DirectAddress {
    pub(crate) fn of_target(target: &Target) -> Option<Self> {
        Some(Self {
            endpoint: comparable(target.endpoint.as_ref()?),
            field: format!("destinations: {:?}", target.name),
            name: Some(target.name.clone()),
        })
    }
}

/// An endpoint without what rarely leads to another receiver: its query, a final slash, and case.
fn comparable(endpoint: &str) -> String {
    let path = endpoint.split_once('?').map_or(endpoint, |(path, _)| path);
    path.trim_end_matches('/').to_lowercase()
}

/// Warns of the addresses that repeat the name or an endpoint of a destination with masks.
pub(crate) fn bypassed_masks(
    cx: &mut Context<'_>,
    caller: &Caller,
    direct: &BTreeSet<DirectAddress>,
) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    for known in destinations::with_transform(cx.tx, &caller.tenant)? {
        if !known.has_masks() || !caller.creator.sees(known.creator) {
            continue;
        }
        let endpoints = cx.vault.open(&known.configuration)?.distinct_endpoints();
        let endpoints: Vec<_> = endpoints.iter().map(|(_, url)| comparable(url)).collect();
        let name = &known.name;
        let repeats = |each: &&DirectAddress| each.name.as_ref() == Some(name) || endpoints.contains(&each.endpoint);
        for DirectAddress { field, .. } in direct.iter().filter(repeats).take(BYPASSES_MAX) {
            warnings.push(format!(
                "{field} has an address of its own, so it gets unmasked values; for the masks of the destination {name:?}, give only that name"
            ));
        }
    }
    Ok(warnings)
}

pub(crate) fn warnings_of_subscription(cx: &mut Context<'_>, caller: &Caller, name: &str) -> Result<Vec<String>> {
    let stored = subscriptions::get(cx.tx, cx.vault, caller, name)?;
    let (mut warnings, mut direct) = (Vec::new(), BTreeSet::new());
    for &channel in &stored.spec.delivery_preferences.channels {
        match address(&stored.spec, channel)? {
            Some(ChannelAddress::Destination(name)) => {
                let found = destinations::find_by_name(cx.tx, &stored.owner, name)?;
                warnings.extend(found.iter().flat_map(|to| mismatches(&stored, channel, to)));
            }
            Some(ChannelAddress::Direct(_, endpoint)) => {
                direct.insert(DirectAddress {
                    field: address_field(channel),
                    name: None,
                    endpoint: comparable(endpoint),
                });
            }
            None => {}
        }
    }
    warnings.extend(bypassed_masks(cx, caller, &direct)?);
    Ok(warnings)
}

/// Warns of the subscriptions that name a destination and do not suit it.
pub(super) fn warnings_of_destination(cx: &mut Context<'_>, reader: Creator, to: &Destination) -> Result<Vec<String>> {
    let (mut warnings, all) = (Vec::new(), subscriptions::all(cx.tx, cx.vault, &to.owner)?);
    for stored in all.iter().filter(|stored| reader.sees(stored.creator)) {
        let preferences = &stored.spec.delivery_preferences;
        for channel in &preferences.channels {
            if preferences.notification_settings.get(channel) == Some(&to.name) {
                warnings.extend(mismatches(stored, *channel, to));
            }
        }
    }
    Ok(warnings)
}

/// What does not fit between a subscription's channel and the destination that it names.
fn mismatches(stored: &StoredSubscription, channel: Channel, to: &Destination) -> Vec<String> {
    let mut warnings = Vec::new();
    if !stored.creator.sees(to.creator) {
        return warnings;
    }
    let (id, name, protocol) = (&stored.spec.subscription_id, &to.name, to.protocol);
    let expected = match channel {
        Channel::Email => Protocol::Email,
        Channel::SlackIntegration => Protocol::Slack,
        Channel::MobilePush => Protocol::MobilePush,
        Channel::Sftp => Protocol::Sftp,
        Channel::S3 => Protocol::S3,
        // It also serves the protocols that have no channel, such as Kafka.
        Channel::ApiWebhook => protocol,
        Channel::DashboardNotification => return warnings,
    };
    if protocol != expected {
        warnings.push(format!(
            "the channel {channel} of the subscription {id:?} sends by {protocol}, the protocol of the destination {name:?}; expected one with {expected}"
        ));
    }
    let lists_orders = stored.spec.report_types.iter().copied().any(OrderTable::is_part_of);
    if to.has_masks() && stored.presentation().sends_order_table(protocol) && lists_orders {
        warnings.push(format!(
            "reports of the subscription {id:?} will fail at the destination {name:?}, whose masked_fields cannot be applied to a CSV of orders; remove CSV from format_preferences"
        ));
    }
    warnings
}
