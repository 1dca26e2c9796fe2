//! What a subscriber asks for: the body of `POST /reporting/subscribe`.

mod warnings;

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use requests::Refusal;
use requests::checks::{check_name, is_short};
use requests::object::object;
use requests::stored::text;
use serde::{Deserialize, Serialize};

use super::report::ReportType;
use super::schedule::{Schedule, time_zone};
use crate::channels::{Channels, Configuration, Format, Protocol};
use crate::creator::Creator;
use crate::destination::{TEXT_MAX, server_of};
use crate::diagnostics::Diagnostics;
use crate::distribution::{Receiver, unregistered};
use crate::filter::{Filter, Filters};
use crate::subscriber::Subscriber;
use crate::vault::Vault;

/// Replaces the path and query of a URL in responses.
const MASK: &str = "***";

/// When reports are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum SubscriptionType {
    /// Submissions, order events and alerts are sent immediately.
    RealTime,
    /// Reports at the times of the schedule.
    Scheduled,
    /// Reports when somebody asks for them.
    OnDemand,
    /// Reports when an event meets the filters.
    Triggered,
}

#[cfg(test)]
impl SubscriptionType {
    pub(crate) const ALL: [&'static str; 4] = ["REAL_TIME", "SCHEDULED", "ON_DEMAND", "TRIGGERED"];
}

/// A way to the subscriber.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum Channel {
    Email,
    ApiWebhook,
    SlackIntegration,
    /// Its address must name a registered destination, which has the server and the login.
    Sftp,
    /// The stream.
    DashboardNotification,
}

/// The parsed address of a channel.
enum Address<'a> {
    /// A URL or e-mail address, with its protocol.
    Direct(Protocol, &'a str),
    /// The name of a registered destination.
    Destination(&'a str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Active,
    Paused,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Preferences {
    channels: Vec<Channel>,
    /// A cron pattern
    #[serde(default)]
    schedule: Option<String>,
    #[serde(default = "utc")]
    timezone: String,
    #[serde(default)]
    format_preferences: Vec<Format>,
    /// The address of each channel.
    #[serde(default)]
    notification_settings: BTreeMap<Channel, String>,
}

fn utc() -> String {
    "UTC".to_owned()
}

fn active() -> Status {
    Status::Active
}

/// A subscription as its subscriber writes it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Subscription {
    pub(super) subscription_id: String,
    pub(super) subscriber_id: String,
    /// The default is `SCHEDULED` if there is a schedule, otherwise `REAL_TIME`.
    #[serde(default)]
    subscription_type: Option<SubscriptionType>,
    pub(super) report_types: Vec<ReportType>,
    #[serde(deserialize_with = "object")]
    delivery_preferences: Preferences,
    #[serde(default, deserialize_with = "object")]
    filters: Filters,
    #[serde(default = "active")]
    status: Status,
    /// Staff may assign a subscription to themselves or to the customers. It is stored in a column of its own.
    #[serde(default, skip_serializing)]
    pub(super) creator: Option<Creator>,
}

impl Subscription {
    pub(super) fn kind(&self) -> SubscriptionType {
        let has_schedule = self.delivery_preferences.schedule.is_some();
        self.subscription_type.unwrap_or(if has_schedule {
            SubscriptionType::Scheduled
        } else {
            SubscriptionType::RealTime
        })
    }

    pub(super) fn schedule(&self) -> Result<Option<Schedule>, Refusal> {
        let preferences = &self.delivery_preferences;
        let read = |pattern: &String| Schedule::new(pattern, &preferences.timezone);
        preferences.schedule.as_ref().map(read).transpose()
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.status == Status::Paused
    }

    pub(super) fn filter(&self) -> Filter {
        self.filters.filter()
    }

    pub(super) fn zone(&self) -> Result<TimeZone, Refusal> {
        time_zone(&self.delivery_preferences.timezone)
    }

    /// Whether it sends in real time only because it names neither a type nor a schedule.
    pub(crate) fn is_real_time_by_default(&self) -> bool {
        self.subscription_type.is_none() && self.delivery_preferences.schedule.is_none()
    }

    /// Whether it reacts to events as they happen.
    pub(super) fn is_listening(&self) -> bool {
        let hears = matches!(self.kind(), SubscriptionType::RealTime | SubscriptionType::Triggered);
        hears && !self.is_paused()
    }

    /// Whether orders have to be followed for it.
    pub(super) fn follows_orders(&self) -> bool {
        self.is_listening() && (self.kind() == SubscriptionType::Triggered || !self.filters.events.is_empty())
    }

    /// The report types that the distributor generates for it. Programs submit the others.
    pub(super) fn own_reports(&self) -> Vec<ReportType> {
        let is_own = |kind: &ReportType| match self.kind() {
            SubscriptionType::RealTime => *kind == ReportType::Alert,
            _ => true,
        };
        self.report_types.iter().copied().filter(is_own).collect()
    }

    /// Whether it has the stream among its channels.
    pub(super) fn has_stream(&self) -> bool {
        self.delivery_preferences
            .channels
            .contains(&Channel::DashboardNotification)
    }

    /// The names of its channels.
    pub(super) fn channels(&self) -> Vec<String> {
        self.delivery_preferences.channels.iter().copied().map(name).collect()
    }

    /// Whether it has the same addresses as `other`.
    pub(super) fn has_addresses_of(&self, other: &Self) -> bool {
        let (own, other) = (&self.delivery_preferences, &other.delivery_preferences);
        own.channels == other.channels && own.notification_settings == other.notification_settings
    }

    /// Checks the fields other than the addresses.
    pub(crate) fn check(&self, now: i64) -> Result<(), Refusal> {
        check_name("subscription_id", &self.subscription_id)?;
        check_name("subscriber_id", &self.subscriber_id)?;
        self.filters.check("filters")?;
        self.zone()?;
        for (field, is_repeated) in [
            ("report_types", has_repeated(&self.report_types)),
            (
                "delivery_preferences.channels",
                has_repeated(&self.delivery_preferences.channels),
            ),
        ] {
            if is_repeated {
                return Err(Refusal::invalid(field, "something is there twice"));
            }
        }
        let refuse = |issue: &str| Err(Refusal::invalid("delivery_preferences.schedule", issue));
        match (self.kind(), self.schedule()?.map(|schedule| schedule.next(now))) {
            (SubscriptionType::Scheduled, None) => return refuse("missing; a scheduled subscription needs one"),
            (SubscriptionType::Scheduled, Some(None)) => return refuse("this time never comes"),
            (SubscriptionType::Scheduled, _) | (_, None) => {}
            _ => return refuse("only a SCHEDULED subscription has one"),
        }
        if self.report_types.is_empty() {
            return Err(Refusal::invalid("report_types", "it is empty"));
        }
        if self.kind() != SubscriptionType::RealTime && self.report_types.contains(&ReportType::Generated) {
            let issue = "GENERATED_REPORT comes when a program submits it, which only REAL_TIME subscriptions get";
            return Err(Refusal::invalid("report_types", issue));
        }
        Ok(())
    }

    /// Checks the addresses against the channels of its creator.
    pub(super) fn check_addresses(&self, channels: &Channels) -> Result<(), Refusal> {
        let preferences = &self.delivery_preferences;
        let refuse = |field: &str, issue: String| Err(Refusal::invalid(format!("delivery_preferences.{field}"), issue));
        if preferences.channels.is_empty() {
            return refuse("channels", "it is empty".to_owned());
        }
        for (channel, address) in &preferences.notification_settings {
            let field = format!("notification_settings.{}", name(*channel));
            if !is_short(address, TEXT_MAX) {
                return refuse(&field, format!("it has more than {TEXT_MAX} characters"));
            }
            if address.ends_with(MASK) {
                let issue = format!("{address:?} is shortened, as in answers; expected the whole address");
                return refuse(&field, issue);
            }
        }
        for channel in &preferences.channels {
            let field = format!("notification_settings.{}", name(*channel));
            let checked = match self.address(*channel) {
                Ok(Some(Address::Direct(protocol, address))) => channels.check(&Configuration {
                    protocol,
                    ..Configuration::post(address.to_owned())
                }),
                Ok(Some(Address::Destination(_)) | None) => Ok(()),
                Err(issue) => Err(issue),
            };
            if let Err(issue) = checked {
                return refuse(&field, issue);
            }
        }
        Ok(())
    }

    /// The address of a channel. None for the stream.
    fn address(&self, channel: Channel) -> Result<Option<Address<'_>>, String> {
        let protocol = match channel {
            Channel::Email => Some(Protocol::Email),
            Channel::ApiWebhook => Some(Protocol::Rest),
            Channel::SlackIntegration => Some(Protocol::Slack),
            Channel::Sftp => None,
            Channel::DashboardNotification => return Ok(None),
        };
        let address = self.delivery_preferences.notification_settings.get(&channel);
        let address = address.ok_or("missing; expected the address of this channel")?;
        // Neither a URL nor an e-mail address is a name.
        let is_name = check_name("", address).is_ok();
        match protocol {
            Some(protocol) if !is_name => Ok(Some(Address::Direct(protocol, address))),
            _ if is_name => Ok(Some(Address::Destination(address))),
            _ => Err(format!("{address:?}; expected the name of a destination")),
        }
    }

    /// Masks everything after the host and port in URLs, because it may be a secret.
    pub(super) fn masked(mut self) -> Self {
        for address in self.delivery_preferences.notification_settings.values_mut() {
            if address.contains("://") {
                *address = format!("{}/{MASK}", server_of(address));
            }
        }
        self
    }

    /// The receivers of its messages, apart from the stream. `registered` are the destinations of its owner, of which
    /// it can use those that its `creator` sees.
    ///
    /// # Errors
    /// [`Refusal::Invalid`] if a destination is not registered.
    pub(super) fn receivers(
        &self,
        creator: Creator,
        registered: &[Subscriber],
        vault: &Vault,
    ) -> Result<Vec<Receiver>, Refusal> {
        let channels = self.delivery_preferences.channels.iter();
        let receivers = channels.filter_map(|channel| self.receiver(*channel, creator, registered, vault).transpose());
        receivers.collect()
    }

    /// Like [`Self::receivers`], but skips unknown and deprecated destinations.
    pub(super) fn present_receivers(
        &self,
        diagnostics: &mut Diagnostics,
        creator: Creator,
        registered: &[Subscriber],
        vault: &Vault,
    ) -> Result<Vec<Receiver>, Refusal> {
        let mut receivers = Vec::new();
        for channel in &self.delivery_preferences.channels {
            match self.receiver(*channel, creator, registered, vault) {
                Ok(receiver) => receivers.extend(receiver),
                Err(Refusal::Invalid { field, issue }) => {
                    diagnostics.add(format!("{field} got nothing: {issue}"));
                    tracing::warn!(subscription = self.subscription_id, issue, "a channel gets nothing");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(receivers)
    }

    fn receiver(
        &self,
        channel: Channel,
        creator: Creator,
        registered: &[Subscriber],
        vault: &Vault,
    ) -> Result<Option<Receiver>, Refusal> {
        let refuse = |issue| {
            let field = format!("delivery_preferences.notification_settings.{}", name(channel));
            Refusal::invalid(field, issue)
        };
        match self.address(channel).map_err(refuse)? {
            None => Ok(None),
            Some(Address::Destination(name)) => {
                let is_hidden = |known: &Subscriber| known.name == name && !creator.sees(known.creator);
                let visible = if registered.iter().any(is_hidden) {
                    &[]
                } else {
                    registered
                };
                Receiver::named(visible, name).map(Some).map_err(refuse)
            }
            Some(Address::Direct(protocol, address)) => {
                let configuration = Configuration {
                    protocol,
                    formats: self.delivery_preferences.format_preferences.clone(),
                    ..Configuration::post(address.to_owned())
                };
                let receiver = unregistered(vault, &name(channel), &configuration)?;
                Ok(Some(Receiver { creator, ..receiver }))
            }
        }
    }
}

fn has_repeated<T: PartialEq>(items: &[T]) -> bool {
    (1..items.len()).any(|index| items[..index].contains(&items[index]))
}

/// The name of a channel in JSON.
fn name(channel: Channel) -> String {
    text(&channel).trim_matches('"').to_owned()
}
