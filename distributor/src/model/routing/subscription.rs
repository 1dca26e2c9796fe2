//! Subscriptions: which are valid, which events they want, and who receives their messages.

use api_common::TenantId;
use api_common::chain::Chain;
use api_common::checks::check_name;
use clock::Timestamp;
use distributor_api::Creator;
use distributor_api::destination::Protocol;
use distributor_api::secret::MASK;
use distributor_api::subscription::{Channel, ReportType, Subscription, SubscriptionType};
use error::{Error, ErrorKind, Result};
use schedule::Schedule;

use super::allowance::Allowance;
use super::diagnostics::Diagnostics;
use super::filter::Filter;
use crate::model::destinations::configuration::{Configuration, EndpointCheck, check_length};
use crate::model::destinations::destination::Subscriber;
use crate::model::events::event::{Event, REPORT_DISTRIBUTED};
use crate::model::events::generation::Generation;
use crate::model::messages::distribution::Receiver;
use crate::model::messages::presentation::{Layout, Presentation, Source};
use crate::model::messages::terms::Terms;
use crate::model::reports::schedule::{check_pattern, time_zone};
use crate::model::secrets::vault::Vault;
use crate::model::task::SubscriptionKey;
use crate::model::tenants::all_tenants;

/// Replaces the path and query of a URL in responses.
const SHORTENED: &str = "***";

/// A subscription with its state.
#[derive(Debug, Clone)]
pub(crate) struct StoredSubscription {
    pub(crate) id: SubscriptionKey,
    pub(crate) owner: TenantId,
    pub(crate) creator: Creator,
    /// What the subscriber asked for.
    pub(crate) spec: Subscription,
    /// The end of the period that the last report covered.
    pub(crate) reported_until: Timestamp,
    /// The time of the last triggering event.
    pub(crate) triggered_at: Timestamp,
    /// When it began to listen. It gets no earlier events.
    pub(crate) created_at: Timestamp,
    /// What led to the last triggering event.
    pub(crate) chain: Chain,
    pub(crate) generation: Generation,
    pub(crate) layout: Layout,
}

impl StoredSubscription {
    pub(crate) fn presentation(&self) -> Presentation {
        let preferences = &self.spec.delivery_preferences;
        Presentation {
            source: Source::Event,
            layout: self.layout,
            timezone: preferences.timezone.clone(),
            formats: preferences.format_preferences.clone(),
            is_for_spreadsheets: self.spec.csv_for_spreadsheets == Some(true),
            all_tenants: self.spec.all_tenants && all_tenants::is_entitled(&self.owner, self.creator),
        }
    }

    /// Its channels that a message on these terms may use.
    pub(crate) fn channels(&self, terms: &Terms) -> impl Iterator<Item = Channel> {
        let all = self.spec.delivery_preferences.channels.iter().copied();
        all.filter(|channel| terms.admits(&self.spec.subscriber_id, *channel))
    }

    /// Fails unless a message that names it can be sent on these terms.
    pub(crate) fn check_addressable(&self, terms: &Terms) -> Result<()> {
        if self.spec.is_paused() {
            return Err(Error::conflict("the subscription is paused"));
        }
        if self.channels(terms).next().is_none() {
            let issue = format!(
                "it excludes the subscription {:?}; expected it to include that subscriber and one of its channels",
                self.spec.subscription_id
            );
            return Err(Error::invalid("routing", issue));
        }
        Ok(())
    }

    /// The receivers of its messages. A destination that is unknown or deprecated is skipped, with a warning.
    pub(crate) fn receivers(
        &self,
        terms: &Terms,
        registered: &[Subscriber],
        vault: &Vault,
    ) -> Result<(Vec<Receiver>, Diagnostics)> {
        let (mut receivers, mut diagnostics) = (Vec::new(), Diagnostics::default());
        for channel in self.channels(terms) {
            match receiver(&self.spec, channel, self.creator, registered, vault) {
                Ok(receiver) => receivers
                    .extend(receiver.map(|receiver| Receiver { presentation: Some(self.presentation()), ..receiver })),
                Err(error) if error.kind() == ErrorKind::Invalid => {
                    let issue = error.issue();
                    diagnostics.add(format!("{} got nothing: {issue}", address_field(channel)));
                    tracing::warn!(subscription = self.spec.subscription_id, issue, "skipping a channel");
                }
                Err(error) => return Err(error),
            }
        }
        Ok((receivers, diagnostics))
    }
}

/// An active real-time or triggered subscription, with its parsed filter.
#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) stored: StoredSubscription,
    pub(crate) filter: Filter,
    pub(crate) allowance: Allowance,
}

impl Listener {
    pub(crate) fn new(stored: StoredSubscription) -> Self {
        Self { filter: Filter::new(&stored.spec.filters), allowance: Allowance::of_condition(), stored }
    }

    /// Whether the event's creator, type, time and addressees are those that it is for.
    pub(crate) fn covers(&self, event: &Event<'_>) -> bool {
        let spec = &self.stored.spec;
        let is_named = match spec.kind() {
            // Otherwise each delivered report would trigger the next one.
            SubscriptionType::Triggered => event.kind != REPORT_DISTRIBUTED && self.filter.allows(event.kind),
            _ => spec.report_types.iter().any(|kind| kind.name() == event.kind) || self.filter.names(event.kind),
        };
        is_named
            && self.stored.generation.admits(event.admitted_as, &spec.filters.events)
            && self.stored.created_at <= event.at
            && self.stored.creator.sees(event.creator)
            && self.stored.channels(event.terms).next().is_some()
    }
}

pub(crate) fn schedule(spec: &Subscription) -> Result<Option<Schedule>> {
    let preferences = &spec.delivery_preferences;
    let parse = |pattern: &String| crate::model::reports::schedule::parse(pattern, &preferences.timezone);
    preferences.schedule.as_ref().map(parse).transpose()
}

/// Whether events have to be routed to it.
pub(crate) fn is_listening(spec: &Subscription) -> bool {
    spec.is_event_driven() && !spec.is_paused()
}

/// Whether orders have to be followed for it.
pub(crate) fn follows_orders(spec: &Subscription) -> bool {
    is_listening(spec) && (spec.kind() == SubscriptionType::Triggered || !spec.filters.events.is_empty())
}

pub(crate) fn has_same_addresses(one: &Subscription, other: &Subscription) -> bool {
    let (one, other) = (&one.delivery_preferences, &other.delivery_preferences);
    one.channels == other.channels && one.notification_settings == other.notification_settings
}

/// An address without what follows the host and port of a URL, as the list of a subscriber shows it.
pub(crate) fn shortened(address: &str) -> String {
    if !address.contains("://") {
        return address.to_owned();
    }
    let server: Vec<_> = address.split(['/', '?', '#']).take(3).collect();
    format!("{}/{SHORTENED}", server.join("/"))
}

/// Validates the fields other than the addresses. `stored_pattern` is the schedule that the subscription has before a change.
pub(crate) fn check(spec: &Subscription, stored_pattern: Option<&str>, now: Timestamp) -> Result<()> {
    let preferences = &spec.delivery_preferences;
    check_name("subscription_id", &spec.subscription_id)?;
    check_name("subscriber_id", &spec.subscriber_id)?;
    Filter::check("filters", &spec.filters)?;
    time_zone(&preferences.timezone)?;
    check_distinct("report_types", &spec.report_types)?;
    check_distinct("delivery_preferences.channels", &preferences.channels)?;
    if let Some(pattern) = preferences.schedule.as_deref().filter(|pattern| Some(*pattern) != stored_pattern) {
        check_pattern(pattern)?;
    }
    let invalid = |issue: &str| Err(Error::invalid("delivery_preferences.schedule", issue));
    match (spec.kind(), schedule(spec)?.map(|schedule| schedule.next(now))) {
        (SubscriptionType::Scheduled, None) => return invalid("missing; a scheduled subscription needs one"),
        (SubscriptionType::Scheduled, Some(None)) => return invalid("this schedule never fires"),
        (SubscriptionType::Scheduled, _) | (_, None) => {}
        _ => return invalid("only a SCHEDULED subscription can have a schedule"),
    }
    if spec.report_types.is_empty() {
        return Err(Error::invalid("report_types", "it is empty"));
    }
    if spec.kind() != SubscriptionType::RealTime && spec.report_types.contains(&ReportType::Generated) {
        let issue = "GENERATED_REPORT comes when a program submits it, which only REAL_TIME subscriptions get";
        return Err(Error::invalid("report_types", issue));
    }
    Ok(())
}

fn check_distinct<T: PartialEq>(field: &str, items: &[T]) -> Result<()> {
    if (1..items.len()).any(|index| items[..index].contains(&items[index])) {
        return Err(Error::invalid(field, "it contains a duplicate"));
    }
    Ok(())
}

/// Validates the addresses that `creator` chose, other than the names of destinations.
pub(crate) fn check_addresses(spec: &Subscription, creator: Creator, endpoints: &dyn EndpointCheck) -> Result<()> {
    let preferences = &spec.delivery_preferences;
    if preferences.channels.is_empty() {
        return Err(Error::invalid("delivery_preferences.channels", "it is empty"));
    }
    for (channel, address) in &preferences.notification_settings {
        let field = address_field(*channel);
        check_length(&field, address)?;
        if address.ends_with(SHORTENED) || address.contains(MASK) {
            let issue = format!("{address:?} is shortened, as in responses; expected the whole address");
            return Err(Error::invalid(field, issue));
        }
    }
    for channel in &preferences.channels {
        if let Some(ChannelAddress::Direct(protocol, address)) = address(spec, *channel)? {
            let checked = endpoints.check_endpoint(&Configuration::new(protocol, address), creator);
            checked.map_err(|error| error.map_field(|_| address_field(*channel)))?;
        }
    }
    Ok(())
}

/// The parsed address of a channel.
pub(crate) enum ChannelAddress<'a> {
    /// A URL or e-mail address, with its protocol.
    Direct(Protocol, &'a str),
    /// The name of a registered destination.
    Destination(&'a str),
}

/// The path of a channel's address in a request.
pub(crate) fn address_field(channel: Channel) -> String {
    format!("delivery_preferences.notification_settings.{channel}")
}

/// The address of a channel. None for the stream.
pub(crate) fn address(spec: &Subscription, channel: Channel) -> Result<Option<ChannelAddress<'_>>> {
    let protocol = match channel {
        Channel::Email => Some(Protocol::Email),
        Channel::ApiWebhook => Some(Protocol::Rest),
        Channel::SlackIntegration => Some(Protocol::Slack),
        Channel::MobilePush => Some(Protocol::MobilePush),
        Channel::Sftp | Channel::S3 => None,
        Channel::DashboardNotification => return Ok(None),
    };
    let invalid = |issue: &str| Error::invalid(address_field(channel), issue);
    let address = spec.delivery_preferences.notification_settings.get(&channel);
    let address = address.ok_or_else(|| invalid("missing; expected the address of this channel"))?;
    match protocol {
        // Neither a URL nor an e-mail address is a name.
        _ if check_name("", address).is_ok() => Ok(Some(ChannelAddress::Destination(address))),
        Some(protocol) => Ok(Some(ChannelAddress::Direct(protocol, address))),
        None => Err(invalid(&format!("{address:?}; expected the name of a destination"))),
    }
}

/// The receiver of a channel; None for the stream. Of the `registered` destinations it can use those that `creator` sees.
pub(crate) fn receiver(
    spec: &Subscription,
    channel: Channel,
    creator: Creator,
    registered: &[Subscriber],
    vault: &Vault,
) -> Result<Option<Receiver>> {
    let receiver = |address| match address {
        ChannelAddress::Destination(name) => {
            let visible = registered.iter().filter(|known| creator.sees(known.creator));
            let named = Receiver::named(visible, name).and_then(|named| {
                if spec.all_tenants {
                    all_tenants::check_destination(name, named.creator)?;
                }
                Ok(named)
            });
            named.map_err(|error| error.map_field(|_| address_field(channel)))
        }
        ChannelAddress::Direct(protocol, address) => {
            let formats = spec.delivery_preferences.format_preferences.clone();
            let configuration = Configuration { formats, ..Configuration::new(protocol, address) };
            Receiver::inline(channel.name(), &configuration, creator, vault)
        }
    };
    address(spec, channel)?.map(receiver).transpose()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_stored_schedule_fires_and_survives_other_changes() {
        let pattern = "0 7 * * 5#2L";
        let preferences = json!({ "channels": ["EMAIL"], "schedule": pattern });
        let spec = json!({
            "subscription_id": "s",
            "subscriber_id": "ops",
            "report_types": ["RISK_REPORT"],
            "delivery_preferences": preferences,
        });
        let spec: Subscription = serde_json::from_value(spec).unwrap();
        let next = schedule(&spec).unwrap().unwrap().next(Timestamp::EPOCH);
        assert_eq!(next.unwrap().to_string(), "1970-01-30T07:00:00Z");
        check(&spec, Some(pattern), Timestamp::EPOCH).unwrap();
        for before in [None, Some("0 7 * * 5")] {
            let error = check(&spec, before, Timestamp::EPOCH).unwrap_err();
            assert_eq!(error.field(), Some("delivery_preferences.schedule"));
        }
    }
}
