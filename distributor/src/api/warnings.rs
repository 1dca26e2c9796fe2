//! Warns of the parts of a valid request that have no effect, or more effect than is likely meant.

use std::collections::BTreeMap;

use clock::Timestamp;
use distributor_api::Creator;
use distributor_api::destination::Protocol;
use distributor_api::rule::Rule;
use distributor_api::subscription::{Channel, Format, ReportType, Subscription, SubscriptionType};
use service::http::Warnings;

use super::options::{self, has_double_braces};
use super::patterns::{self, Events};
use crate::model::destinations::configuration::Configuration;
use crate::model::destinations::destination::Destination;
use crate::model::messages::submission::configuration_of;
use crate::model::routing::subscription::{ChannelAddress, address, address_field, schedule};
use crate::model::with_terms::Submission;

/// Here and below, `registered` are the names of the tenant's data types.
pub(super) fn of_destination(
    destination: &Destination,
    configuration: &Configuration,
    registered: &[String],
    warnings: &Warnings,
) {
    of_configuration("configuration.", configuration, warnings);
    options::warn(destination, configuration, warnings);
    of_field_mapping(&destination.field_mapping, warnings);
    let events = Events::Published(destination.creator);
    patterns::warn("configuration.events", &configuration.events, events, registered, warnings);
}

/// Warns of the fields that the protocol does not use. `prefix` comes before their names.
fn of_configuration(prefix: &str, configuration: &Configuration, warnings: &Warnings) {
    const HTTP: &[Protocol] = &[Protocol::Rest, Protocol::Slack];
    const HEADERS: &[Protocol] = &[Protocol::Rest, Protocol::Slack, Protocol::Kafka, Protocol::MobilePush];
    const LOGIN: &[Protocol] = &[Protocol::Sftp, Protocol::Kafka, Protocol::Jdbc];
    const S3: &[Protocol] = &[Protocol::S3];
    const SFTP: &[Protocol] = &[Protocol::Sftp];
    const TLS: &[Protocol] =
        &[Protocol::Rest, Protocol::Slack, Protocol::S3, Protocol::Kafka, Protocol::Jdbc, Protocol::MobilePush];
    of_headers(prefix, configuration, warnings);
    for (field, is_set, protocols) in [
        ("client_certificate", configuration.client_certificate.is_some(), TLS),
        ("method", configuration.method != "POST", HTTP),
        ("headers", !configuration.headers.is_empty(), HEADERS),
        ("region", configuration.region.is_some(), S3),
        ("access_key", configuration.access_key.is_some(), S3),
        ("secret_key", configuration.secret_key.is_some(), S3),
        ("session_token", configuration.session_token.is_some(), S3),
        ("host_key", configuration.host_key.is_some(), SFTP),
        ("password", configuration.password.is_some(), LOGIN),
        ("private_key", configuration.private_key.is_some(), SFTP),
    ] {
        if is_set && !protocols.contains(&configuration.protocol) {
            let names: Vec<_> = protocols.iter().map(|protocol| protocol.name()).collect();
            let (own, names) = (configuration.protocol.name(), names.join(", "));
            let names = match names.rsplit_once(", ") {
                Some((others, last)) => format!("{others} and {last}"),
                None => names,
            };
            warnings.add(format!("{prefix}{field} has no effect with the protocol {own}; it is for {names}"));
        }
    }
}

/// Warns of headers that the signature replaces, and of names that differ only in case.
fn of_headers(prefix: &str, configuration: &Configuration, warnings: &Warnings) {
    const OWN: [&str; 3] = ["webhook-id", "webhook-signature", "webhook-timestamp"];
    let mut seen = BTreeMap::new();
    for name in configuration.headers.keys() {
        let lower = name.to_ascii_lowercase();
        if OWN.contains(&lower.as_str()) {
            warnings.add(format!("{prefix}headers: {name:?} belongs to the signature, which replaces its value"));
        }
        if let Some(other) = seen.insert(lower, name) {
            warnings.add(format!("{prefix}headers: {other:?} and {name:?} are the same header, so it is sent twice"));
        }
    }
}

/// Warns of mappings that overwrite what another mapping moves.
fn of_field_mapping(renamed: &BTreeMap<String, String>, warnings: &Warnings) {
    let mut sources = BTreeMap::new();
    for (from, to) in renamed {
        if let Some(earlier) = sources.insert(to, from) {
            warnings.add(format!(
                "transform_config.field_mapping: {earlier:?} and {from:?} share the target {to:?}; if a message has both, {earlier:?} is lost"
            ));
        }
        if from < to && renamed.contains_key(to) {
            warnings.add(format!(
                "transform_config.field_mapping: {from:?} overwrites {to:?} before that is moved; mappings apply in the order of their sources"
            ));
        }
    }
}

/// `prefix` comes before the names of the fields.
pub(super) fn of_submission(prefix: &str, submission: &Submission, warnings: &Warnings) {
    if submission.destinations.as_ref().is_some_and(Vec::is_empty) && !submission.terms.is_only_for_subscriptions() {
        warnings.add(format!(
                "{prefix}destinations is empty, which means everybody who wants this data_type; leave it out if that is meant"
            ));
    }
    let (options, terms) = (&submission.options, &submission.terms);
    for (field, differs) in [
        ("callback_url", options.callback_url.iter().zip(&terms.callback_url).any(|(one, other)| one != other)),
        ("max_retries", options.max_retries.zip(terms.max_retries).is_some_and(|(one, other)| one != other)),
    ] {
        if differs {
            warnings.add(format!("{prefix}{field} is ignored, because options.{field} takes precedence"));
        }
    }
    for (index, target) in submission.targets().iter().enumerate() {
        let prefix = format!("{prefix}destinations[{index}].");
        if let Some(configuration) = configuration_of(target) {
            of_configuration(&prefix, &configuration, warnings);
            continue;
        }
        let fields = [
            ("protocol", target.protocol.is_some()),
            ("method", target.method.is_some()),
            ("headers", !target.headers.is_empty()),
        ];
        for (field, _) in fields.into_iter().filter(|(_, is_set)| *is_set) {
            warnings.add(format!(
                "{prefix}{field} has no effect without an endpoint; the registered destination has its own"
            ));
        }
    }
}

pub(super) fn of_rule(rule: &Rule, owner: &str, registered: &[String], warnings: &Warnings) {
    if let Some(label) = rule.tenant_id.as_ref().filter(|label| *label != owner) {
        warnings.add(format!(
            "tenant_id: {label:?} is not the key's tenant, so the rule matches only submissions with that label in an open installation"
        ));
    }
    let (conditions, actions) = (&rule.conditions, &rule.actions);
    patterns::warn("conditions.events", &conditions.events, Events::Published(Creator::Staff), registered, warnings);
    if actions.template.as_ref().is_some_and(has_double_braces) {
        warnings
            .add("actions.template: {{...}} is sent as it is; a value is written as ${...}, such as ${data.weight}");
    }
    if !actions.drop {
        return;
    }
    if !actions.destinations.is_empty() || actions.priority.is_some() || actions.template.is_some() {
        warnings.add("actions: with drop, the other actions have no effect");
    }
    if rule.enabled
        && rule.tenant_id.as_ref().is_none_or(|label| label == owner)
        && conditions.events.is_empty()
        && conditions.when.is_none()
    {
        warnings.add("conditions: there are none, so the rule drops every event");
    }
}

pub(super) fn of_subscription(
    spec: &Subscription,
    creator: Creator,
    now: Timestamp,
    registered: &[String],
    warnings: &Warnings,
) {
    if let Ok(Some(schedule)) = schedule(spec) {
        crate::model::reports::schedule::warnings(&schedule, now).into_iter().for_each(|warning| warnings.add(warning));
    }
    of_report_types(spec, creator, warnings);
    of_filters(spec, creator, registered, warnings);
    of_channels(spec, warnings);
    if spec.all_tenants && spec.is_event_driven() {
        warnings.add(
            "all_tenants applies to the figures of reports; only this tenant's events are forwarded or trigger one",
        );
    }
}

fn of_report_types(spec: &Subscription, creator: Creator, warnings: &Warnings) {
    if spec.kind() != SubscriptionType::RealTime {
        return;
    }
    for kind in &spec.report_types {
        match kind {
                ReportType::Alert => {}
                ReportType::Generated if !creator.is_customer() || !spec.filters.events.is_empty() => {}
                ReportType::Generated => {
                    warnings.add("report_types: a customer gets only the GENERATED_REPORT that the staff sends to this subscription_id");
                }
                _ => warnings.add(format!(
                    "report_types: a REAL_TIME subscription makes no {kind} by itself; add a schedule, or choose TRIGGERED or ON_DEMAND"
                )),
            }
    }
}

fn of_filters(spec: &Subscription, creator: Creator, registered: &[String], warnings: &Warnings) {
    let filters = &spec.filters;
    if spec.is_event_driven() {
        patterns::warn("filters.events", &filters.events, Events::Published(creator), registered, warnings);
        return;
    }
    if spec.report_types.contains(&ReportType::Collected) {
        patterns::warn("filters.events", &filters.events, Events::Orders, &[], warnings);
    } else if !filters.events.is_empty() {
        warnings.add("filters.events has no effect on these reports; it selects the steps of a SCHEDULED_REPORT");
    }
    if filters.when.is_some() && spec.report_types == [ReportType::Compliance] {
        warnings.add("filters.when has no effect on a COMPLIANCE_REPORT");
    }
}

fn of_channels(spec: &Subscription, warnings: &Warnings) {
    let preferences = &spec.delivery_preferences;
    for channel in preferences.notification_settings.keys() {
        let reason = match channel {
            Channel::DashboardNotification => "this channel has no address",
            _ if !spec.has_channel(*channel) => "it is not among the channels",
            _ => continue,
        };
        warnings.add(format!("{} has no effect; {reason}", address_field(*channel)));
    }
    // The name of a destination may stand for any protocol.
    let has_use = |channel: &Channel| {
        *channel == Channel::Email || matches!(address(spec, *channel), Ok(Some(ChannelAddress::Destination(_))))
    };
    let has_formats = preferences.format_preferences.iter().any(|format| *format != Format::Text);
    if has_formats && !preferences.channels.iter().any(has_use) {
        warnings
            .add("delivery_preferences.format_preferences has no effect; it is for the channels EMAIL, SFTP and S3");
    }
}
