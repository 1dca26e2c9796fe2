//! Distributions: one payload for one or more receivers. Their statuses follow from those of their deliveries.

use std::time::Duration;

use api_common::TenantId;
use api_common::chain::Chain;
use api_common::checks::hash_of;
use clock::Timestamp;
use distributor_api::destination::DestinationStatus;
use distributor_api::distribution::{
    BatchDetails, BatchTotals, Delivery, DeliveryMetrics, DeliveryStatus, DistributionDetails, DistributionStatus,
    DistributionSummary,
};
use distributor_api::submission::{RETRIES_DEFAULT, TIMEOUT_MAX_SEC};
use distributor_api::{BatchId, Creator, DeliveryId, DestinationId, DistributionId, Priority};
use error::{Error, Result};
use serde::{Deserialize, Serialize};

use super::message::reference_of;
use super::presentation::Presentation;
use super::terms::Terms;
use crate::model::destinations::configuration::Configuration;
use crate::model::destinations::destination::Subscriber;
use crate::model::events::event::Event;
use crate::model::routing::rule_input::RuleInput;
use crate::model::secrets::vault::{Sealed, SealedText, Vault};
use crate::model::stored::{new_id, null_as_default, unless_default};

/// How long deliveries are retried, unless the submission has a timeout.
pub(crate) const TIMEOUT_DEFAULT: Duration = Duration::from_hours(72);

/// A distribution that is to be stored: its row in `distribution_jobs`, and its payload.
#[derive(Debug, Serialize)]
pub(crate) struct NewDistribution<'a> {
    pub(crate) id: DistributionId,
    pub(crate) owner: &'a TenantId,
    /// The label that the submission has.
    pub(crate) tenant_id: &'a str,
    pub(crate) status: DistributionStatus,
    pub(crate) priority: Priority,
    pub(crate) data_type: &'a str,
    pub(crate) callback_url: Option<SealedText>,
    #[serde(rename = "callback_told")]
    pub(crate) is_notified: bool,
    /// For a callback: the distribution or batch whose end it reports.
    pub(crate) callback_of: Option<&'a str>,
    pub(crate) idempotency_key: Option<&'a str>,
    pub(crate) body_hash: Option<&'a str>,
    pub(crate) terms_hash: Option<&'a str>,
    /// The sender's own `distribution_id`.
    pub(crate) submitted_id: Option<&'a str>,
    /// How long after its end the content is erased, if the sender has said so.
    pub(crate) keep_ms: Option<u64>,
    /// When it happened; the `timestamp` that receivers see.
    pub(crate) created_at: Timestamp,
    pub(crate) completed_at: Option<Timestamp>,
    pub(crate) expires_at: Timestamp,
    /// The sender chose it, so no downtime extends it.
    #[serde(with = "null_as_default")]
    pub(crate) has_own_expiry: bool,
    /// None: it is retried until it expires.
    pub(crate) max_retries: Option<u32>,
    pub(crate) batch_id: Option<&'a BatchId>,
    /// The subscription whose report it is.
    pub(crate) subscription_id: Option<&'a str>,
    pub(crate) data_subject: Option<&'a str>,
    pub(crate) order_id: Option<&'a str>,
    /// What its messages can be found by.
    pub(crate) reference: Option<String>,
    /// A test message also reaches an inactive destination.
    #[serde(with = "null_as_default")]
    pub(crate) is_test: bool,
    /// The stream of a subscription has it, so it has a receiver even without deliveries.
    #[serde(with = "null_as_default")]
    pub(crate) is_streamed: bool,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    pub(crate) chain: Option<&'a Chain>,
    pub(crate) sequence: Option<u32>,
    /// JSON
    #[serde(skip)]
    pub(crate) payload: &'a str,
    #[serde(skip)]
    pub(crate) rule_input: Option<&'a RuleInput>,
    #[serde(skip)]
    pub(crate) terms: &'a Terms,
    /// The order or alert in the KV from which it was made.
    #[serde(skip)]
    pub(crate) record_id: Option<&'a str>,
    /// Its deliveries wait until the earlier distributions of its batch have ended.
    #[serde(skip)]
    pub(crate) is_held: bool,
}

impl<'a> NewDistribution<'a> {
    /// The distribution of an event, with its terms and otherwise default options.
    pub(crate) fn new(owner: &'a TenantId, event: &Event<'a>, now: Timestamp) -> Self {
        let (terms, latest) = (event.terms, now + Duration::from_secs(TIMEOUT_MAX_SEC.into()));
        Self {
            id: event.distribution_id.cloned().unwrap_or_else(new_id),
            owner,
            tenant_id: event.tenant_id.unwrap_or(owner),
            status: DistributionStatus::Pending,
            priority: terms.priority().unwrap_or_default(),
            data_type: event.kind,
            callback_url: None,
            is_notified: false,
            callback_of: None,
            idempotency_key: None,
            body_hash: None,
            terms_hash: None,
            submitted_id: terms.distribution_id.as_deref(),
            keep_ms: terms.retention_days().map(|days| u64::from(days) * 86_400_000),
            created_at: event.at,
            completed_at: None,
            expires_at: terms.expiry().map_or(now + TIMEOUT_DEFAULT, |at| at.min(latest)),
            has_own_expiry: terms.expiry().is_some(),
            max_retries: Some(RETRIES_DEFAULT),
            batch_id: None,
            subscription_id: None,
            data_subject: event.data_subject,
            order_id: event.order_id,
            reference: reference_of(event.payload),
            is_test: false,
            is_streamed: false,
            creator: event.creator,
            chain: unless_default(event.chain),
            sequence: event.sequence,
            payload: event.payload,
            rule_input: None,
            terms,
            record_id: event.order_id.or(event.alert_id),
            is_held: false,
        }
    }

    /// The id of the message to a receiver, if the event comes from the KV.
    ///
    /// After a restore the events since the backup are created again, and receivers must recognise them. Like other ids, these
    /// sort by time. The steps of an order follow in their sequence, and the receivers of each event in one order.
    pub(crate) fn derived_id(&self, to: &Receiver) -> Option<DeliveryId> {
        let address = match &to.address {
            Address::Registered(id) => id.as_str(),
            Address::Inline { lane, .. } => lane,
        };
        let cause = hash_of(&(self.owner, self.record_id?, self.data_type, self.sequence, address));
        let (step, name) = (self.sequence.unwrap_or(0).min(0xfff), hash_of(&to.name));
        let time = format!("{:012x}", self.created_at.as_millis());
        // The layout of a UUID of version 7.
        Some(format!("{}-{}-7{step:03x}-8{name:.3}-{cause:.12}", &time[..8], &time[8..12]).into())
    }
}

/// One receiver of a distribution.
#[derive(Debug, Clone)]
pub(crate) struct Receiver {
    pub(crate) name: String,
    pub(crate) address: Address,
    /// Who chose its address.
    pub(crate) creator: Creator,
    /// For a subscription's channel, and for a submitted file.
    pub(crate) presentation: Option<Presentation>,
    /// It gets the events of an order one after the other.
    pub(crate) is_ordered: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Address {
    Registered(DestinationId),
    /// It is stored with the delivery. Deliveries to the same endpoint share a `lane`.
    Inline {
        target: Sealed<Configuration>,
        lane: String,
    },
}

impl Receiver {
    /// Looks up a destination by name. Fails if it is unknown or deprecated; the error names the field `name`.
    pub(crate) fn named<'a>(registered: impl IntoIterator<Item = &'a Subscriber>, name: &str) -> Result<Self> {
        let issue = match registered.into_iter().find(|known| known.name == name) {
            None => "is not registered, and there is no endpoint",
            Some(known) if known.status == DestinationStatus::Deprecated => "is deprecated",
            Some(known) => return Ok(known.into()),
        };
        Err(Error::invalid("name", format!("{name:?} {issue}")))
    }

    /// A receiver that is not registered.
    pub(crate) fn inline(name: &str, configuration: &Configuration, creator: Creator, vault: &Vault) -> Result<Self> {
        let (name, target, lane) = (name.to_owned(), vault.seal(configuration)?, configuration.lane());
        let address = Address::Inline { target, lane };
        Ok(Self { name, address, creator, presentation: None, is_ordered: false })
    }

    pub(crate) fn destination_id(&self) -> Option<&DestinationId> {
        match &self.address {
            Address::Registered(id) => Some(id),
            Address::Inline { .. } => None,
        }
    }
}

impl From<&Subscriber> for Receiver {
    fn from(known: &Subscriber) -> Self {
        Self {
            name: known.name.clone(),
            address: Address::Registered(known.id.clone()),
            creator: known.creator,
            presentation: None,
            is_ordered: known.is_ordered,
        }
    }
}

/// `part` as a whole percentage of `all`; 100 if `all` is 0.
pub(crate) fn percentage(part: u64, all: u64) -> u64 {
    (100 * part).checked_div(all).unwrap_or(100)
}

/// The status of a distribution whose deliveries have these statuses.
pub(crate) fn status_of(deliveries: &[DeliveryStatus]) -> DistributionStatus {
    use DeliveryStatus::{Cancelled, Failed, Retry, Success};
    let has = |status| deliveries.contains(&status);
    match deliveries.iter().all(|status| status.has_ended()) {
        false if has(Success) || has(Retry) || has(Failed) => DistributionStatus::Processing,
        false => DistributionStatus::Pending,
        true if has(Failed) => DistributionStatus::Failed,
        true if has(Cancelled) => DistributionStatus::Cancelled,
        true => DistributionStatus::Completed,
    }
}

/// The columns of a distribution that its status shows.
#[derive(Debug, Deserialize)]
pub(crate) struct Distribution {
    pub(crate) id: DistributionId,
    submitted_id: Option<String>,
    tenant_id: String,
    status: DistributionStatus,
    priority: Priority,
    created_at: Timestamp,
    completed_at: Option<Timestamp>,
}

impl Distribution {
    /// Of `terms` it shows the sender's notes: `portfolio_id` and `metadata`.
    pub(crate) fn details(self, deliveries: Vec<Delivery>, terms: Terms) -> DistributionDetails {
        let share = |counts: fn(DeliveryStatus) -> bool| {
            let counted = deliveries.iter().filter(|delivery| counts(delivery.status));
            percentage(counted.count() as u64, deliveries.len() as u64)
        };
        let times_ms = deliveries.iter().filter_map(|delivery| delivery.response_time_ms);
        let latency_ms = |end: Timestamp| (end.as_millis() - self.created_at.as_millis()).max(0);
        DistributionDetails {
            metrics: DeliveryMetrics {
                total_latency_ms: self.completed_at.map(latency_ms),
                average_response_time_ms: times_ms.clone().sum::<u64>().checked_div(times_ms.count() as u64),
                success_rate: share(|status| status == DeliveryStatus::Success),
                retry_count: deliveries.iter().map(|each| each.attempts.saturating_sub(1)).sum(),
            },
            distribution_id: self.id,
            tenant_id: self.tenant_id,
            status: self.status,
            priority: self.priority,
            submitted_at: self.created_at,
            started_at: deliveries.iter().filter_map(|delivery| delivery.started_at).min(),
            completed_at: self.completed_at,
            progress_percentage: share(DeliveryStatus::has_ended),
            destinations: deliveries,
            submitted_id: self.submitted_id,
            portfolio_id: terms.portfolio_id,
            metadata: terms.metadata,
        }
    }
}

/// The status of a batch with these distributions.
pub(crate) fn batch_details(
    batch_id: BatchId,
    submitted_at: Timestamp,
    distributions: Vec<DistributionSummary>,
    average_completion_time_ms: Option<i64>,
) -> BatchDetails {
    let count = |status| distributions.iter().filter(|each| each.status == status).count();
    let has_ended = distributions.iter().all(|each| each.status.has_ended());
    let last_end = distributions.iter().filter_map(|each| each.completed_at).max();
    BatchDetails {
        batch_id,
        status: match has_ended {
            false => DistributionStatus::Processing,
            true if count(DistributionStatus::Failed) > 0 => DistributionStatus::Failed,
            true if count(DistributionStatus::Cancelled) > 0 => DistributionStatus::Cancelled,
            true => DistributionStatus::Completed,
        },
        total_distributions: distributions.len(),
        completed_distributions: count(DistributionStatus::Completed),
        failed_distributions: count(DistributionStatus::Failed),
        submitted_at,
        // A repeated item may have ended before the batch was submitted.
        completed_at: last_end.filter(|_| has_ended).map(|end| end.max(submitted_at)),
        summary: BatchTotals {
            total_destinations: distributions.iter().map(|each| each.destinations_count).sum(),
            successful_destinations: distributions.iter().map(|each| each.success_count).sum(),
            failed_destinations: distributions.iter().map(|each| each.failure_count).sum(),
            average_completion_time_ms,
        },
        distributions,
    }
}
