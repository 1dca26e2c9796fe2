//! The *terms* on which a sender submits something: who gets it, how, and for how long it is tried and kept.
//!
//! They are hashed and stored as they serialize. So the fields keep their order, and are skipped while they have their default.

use std::num::NonZeroU32;
use std::sync::LazyLock;

use api_common::checks::{KEY_MAX, NAME_MAX, check_name, date, is_line};
use clock::Timestamp;
use distributor_api::metadata::Metadata;
use distributor_api::submission::RETRIES_MAX;
use distributor_api::subscription::Channel;
use distributor_api::{LABEL_MAX, Priority, TEXT_MAX};
use error::{Error, Result};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Most `target_subscribers`.
const SUBSCRIBERS_MAX: usize = 1_000;
const METADATA_MAX_BYTES: usize = 1024 * 1024;
/// The pattern of one line of text.
pub(crate) const LINE: &str = r"^[^\u0000-\u001f\u007f-\u009f]+$";
/// The pattern of a name.
const NAME: &str = "^[A-Za-z0-9_-]+$";

/// Those of everything that nobody has submitted.
pub(crate) static NO_TERMS: LazyLock<Terms> = LazyLock::new(Terms::default);

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Terms {
    /// Your own id. The same id again gets 200 and sends nothing; with another body, 422. It also works in place of ours in paths.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = KEY_MAX), regex(pattern = LINE))]
    pub(crate) distribution_id: Option<String>,
    /// In an open installation a label of your choice; otherwise the key's tenant.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = LABEL_MAX), regex(pattern = LINE))]
    pub(crate) tenant_id: Option<String>,
    /// Sends it only to this subscription, whatever its type and filters.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = NAME_MAX), regex(pattern = NAME))]
    pub(crate) subscription_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) routing: Option<RequestedRouting>,
    #[serde(default, skip_serializing_if = "Metadata::is_empty")]
    pub(crate) metadata: Metadata,
    /// A delivery fails instead of using a connection without TLS or SSH, and streams do not show the payload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) encryption_required: Option<bool>,
    /// Payload, file, metadata and responses are erased this long after the distribution's end, unless the tenant's retention is shorter.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = u32::MAX))]
    pub(crate) retention_days: Option<NonZeroU32>,
    /// Nothing is sent after this time, not even by a replay. Retries end after 30 days at the latest.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(example = &"2030-01-01T12:00:00Z")]
    pub(crate) expires_at: Option<String>,
    /// A label for the status and for `report_distributed`. A file's receivers and their filters get it too.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = KEY_MAX), regex(pattern = LINE))]
    pub(crate) portfolio_id: Option<String>,
    /// Receives the final status.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = TEXT_MAX), pattern("^https?://[^/]+"), example = &"https://shop.example/hook")]
    pub(crate) callback_url: Option<String>,
    /// Retries after a failure. Outages do not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = RETRIES_MAX))]
    pub(crate) max_retries: Option<u32>,
}

/// With `target_subscribers` or `delivery_channels`, only subscriptions get the message.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RequestedRouting {
    /// Only the subscriptions with one of these as their `subscriber_id`.
    #[schemars(length(min = 1, max = SUBSCRIBERS_MAX), inner(length(max = NAME_MAX), regex(pattern = NAME)))]
    pub(crate) target_subscribers: Option<Vec<String>>,
    /// Only these channels of a subscription.
    #[schemars(length(min = 1))]
    pub(crate) delivery_channels: Option<Vec<Channel>>,
    /// Shown in streams and in `report_distributed`. The default is the message's type.
    #[schemars(length(min = 1, max = KEY_MAX), regex(pattern = LINE))]
    pub(crate) topic: Option<String>,
    /// Like `topic`.
    #[schemars(length(min = 1, max = KEY_MAX), regex(pattern = LINE))]
    pub(crate) routing_key: Option<String>,
    /// 1 or less is `critical`, 2 `high`, 3 `normal`, and 4 or more `low`. `metadata.delivery_priority` is the same.
    #[schemars(range(min = i32::MIN, max = i32::MAX))]
    priority: Option<i32>,
}

impl Terms {
    pub(crate) fn is_empty(&self) -> bool {
        serde_json::to_string(self).is_ok_and(|json| json == "{}")
    }

    pub(crate) fn subscribers(&self) -> Option<&[String]> {
        self.routing.as_ref()?.target_subscribers.as_deref()
    }

    pub(crate) fn channels(&self) -> Option<&[Channel]> {
        self.routing.as_ref()?.delivery_channels.as_deref()
    }

    pub(crate) fn is_only_for_subscriptions(&self) -> bool {
        self.subscription_id.is_some() || self.subscribers().is_some() || self.channels().is_some()
    }

    pub(crate) fn admits(&self, subscriber: &String, channel: Channel) -> bool {
        self.subscribers().is_none_or(|only| only.contains(subscriber))
            && self.channels().is_none_or(|only| only.contains(&channel))
    }

    pub(crate) fn requires_encryption(&self) -> bool {
        [self.encryption_required, self.metadata.encryption_required].contains(&Some(true))
    }

    pub(crate) fn retention_days(&self) -> Option<u32> {
        self.retention_days.into_iter().chain(self.metadata.retention_days).min().map(u32::from)
    }

    pub(crate) fn expiry(&self) -> Option<Timestamp> {
        date("expires_at", self.expires_at.as_ref()?).ok()
    }

    pub(crate) fn portfolio(&self) -> Option<String> {
        self.portfolio_id.clone().or_else(|| self.metadata.get("portfolio_id"))
    }

    pub(crate) fn priority(&self) -> Option<Priority> {
        let number = self.routing.as_ref().and_then(|routing| routing.priority);
        Some(match number.or_else(|| self.metadata.get("delivery_priority"))? {
            ..=1 => Priority::Critical,
            2 => Priority::High,
            3 => Priority::Normal,
            4.. => Priority::Low,
        })
    }

    /// Validates what does not depend on the rest of the request, on the settings or on the time.
    pub(super) fn check(&self) -> Result<()> {
        let routing = self.routing.clone().unwrap_or_default();
        for (field, text, max) in [
            ("distribution_id", &self.distribution_id, KEY_MAX),
            ("tenant_id", &self.tenant_id, LABEL_MAX),
            ("portfolio_id", &self.portfolio_id, KEY_MAX),
            ("metadata.data_subject", &self.metadata.data_subject, KEY_MAX),
            ("routing.topic", &routing.topic, KEY_MAX),
            ("routing.routing_key", &routing.routing_key, KEY_MAX),
        ] {
            if text.as_ref().is_some_and(|text| !is_line(text, max)) {
                return Err(Error::invalid(field, format!("expected 1 to {max} characters in one line")));
            }
        }
        for (field, count) in [
            ("routing.target_subscribers", self.subscribers().map(<[_]>::len)),
            ("routing.delivery_channels", self.channels().map(<[_]>::len)),
        ] {
            if let Some(count) = count.filter(|count| !(1..=SUBSCRIBERS_MAX).contains(count)) {
                let issue = format!("{count} items; expected 1 to {SUBSCRIBERS_MAX}, or no such field to reach all");
                return Err(Error::invalid(field, issue));
            }
        }
        for (index, name) in self.subscribers().into_iter().flatten().enumerate() {
            check_name(&format!("routing.target_subscribers[{index}]"), name)?;
        }
        let bytes = self.metadata.size_bytes();
        if bytes > METADATA_MAX_BYTES {
            return Err(Error::invalid("metadata", format!("{bytes} bytes; at most {METADATA_MAX_BYTES} are allowed")));
        }
        self.subscription_id.iter().try_for_each(|name| check_name("subscription_id", name))?;
        self.expires_at.iter().try_for_each(|text| date("expires_at", text).map(drop))
    }
}
