//! Destinations: registered receivers.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use api_common::TenantId;
use api_common::checks::{check_name, check_texts, is_short};
use clock::Timestamp;
use db::Json;
use distributor_api::destination::{
    DestinationChange, DestinationDetails, DestinationStatus, DestinationSummary, DestinationWithSecret, HealthCheck,
    HealthStatus, NewDestination, Protocol,
};
use distributor_api::health::DeliveryHealth;
use distributor_api::options::{REQUESTS, RateLimit, TransformConfig, WINDOW_SEC};
use distributor_api::secret::MASK;
use distributor_api::{Creator, DestinationId, TEXT_MAX};
use error::{Error, Result};
use serde::{Deserialize, Serialize};

use super::configuration::{Configuration, EndpointCheck};
use super::destination_filter::DestinationFilter;
use super::health_check;
use super::transform::Transform;
use crate::model::events::event::{Event, matches};
use crate::model::events::generation::Generation;
use crate::model::secrets::keyring::{Keyring, NextSecret, own_or_random};
use crate::model::secrets::masked_url;
use crate::model::secrets::masking::{Unmasker, Update};
use crate::model::secrets::vault::{Sealed, SealedText, StoredJson, Vault};
use crate::model::stored::{new_id, null_as_default};
use crate::model::tenants::caller::Key;
use crate::model::tenants::caller::{Caller, assign_creator};

/// A registered destination, and its row in `destinations`. What is sealed is opened only where it is needed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Destination {
    pub(crate) id: DestinationId,
    pub(crate) owner: TenantId,
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) status: DestinationStatus,
    pub(crate) configuration: Sealed<Configuration>,
    /// Copied from the configuration, like `events`, so that lists and routing decrypt nothing.
    pub(crate) protocol: Protocol,
    pub(crate) events: Json<Vec<String>>,
    pub(crate) field_mapping: Json<BTreeMap<String, String>>,
    pub(crate) tags: Json<Vec<String>>,
    secret: SealedText,
    /// Separated by spaces.
    old_secret: Option<SealedText>,
    old_secret_until: Timestamp,
    /// When it began to subscribe. It gets no earlier events.
    pub(crate) created_at: Timestamp,
    pub(crate) updated_at: Timestamp,
    pub(crate) last_used: Option<Timestamp>,
    pub(crate) usage_count: u64,
    pub(crate) health_check: Option<Sealed<HealthCheck>>,
    pub(crate) is_healthy: Option<bool>,
    pub(crate) checked_at: Option<Timestamp>,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    #[serde(with = "null_as_default")]
    event_generation: Generation,
    created_by: Option<Json<Key>>,
    /// Who supplied the secrets in its configuration and health check.
    #[serde(with = "null_as_default")]
    secrets_creator: Creator,
    pub(crate) event_filter: Option<String>,
    /// None without masks and template.
    pub(crate) transform: Option<Json<Transform>>,
    pub(crate) rate_limit: Option<Json<RateLimit>>,
    pub(crate) is_ordered: bool,
    /// Newest first.
    warnings: Option<StoredJson<Vec<String>>>,
    warned_at: Option<Timestamp>,
}

impl Destination {
    pub(crate) fn has_masks(&self) -> bool {
        self.transform.as_ref().is_some_and(|transform| !transform.masked_fields.is_empty())
    }

    /// Validates a registration, and gives it an id, and a secret unless it has its own.
    pub(crate) fn new(
        NewDestination(fields): NewDestination,
        caller: &Caller,
        endpoints: &dyn EndpointCheck,
        vault: &Vault,
        now: Timestamp,
    ) -> Result<Self> {
        let missing = |field: &str| Error::invalid(field, "missing");
        let name = fields.name.clone().ok_or_else(|| missing("name"))?;
        let protocol = fields.protocol.ok_or_else(|| missing("protocol"))?;
        let configuration = fields.configuration.as_ref().ok_or_else(|| missing("configuration"))?;
        if configuration.endpoint.is_none() {
            return Err(missing("configuration.endpoint"));
        }
        let defaults = Self {
            id: new_id(),
            owner: caller.tenant.clone(),
            name,
            description: String::new(),
            status: DestinationStatus::Active,
            configuration: vault.seal(&Configuration::new(protocol, ""))?,
            protocol,
            events: Json(Vec::new()),
            field_mapping: Json(BTreeMap::new()),
            tags: Json(Vec::new()),
            secret: vault.seal_text(&own_or_random(fields.secret.clone())?)?,
            old_secret: None,
            old_secret_until: Timestamp::EPOCH,
            created_at: now,
            updated_at: now,
            last_used: None,
            usage_count: 0,
            health_check: None,
            is_healthy: None,
            checked_at: None,
            creator: caller.creator,
            event_generation: Generation::CURRENT,
            created_by: caller.key.clone().map(Json),
            secrets_creator: caller.creator,
            event_filter: None,
            transform: None,
            rate_limit: None,
            is_ordered: false,
            warnings: None,
            warned_at: None,
        };
        defaults.changed(fields, caller, Update::Put, endpoints, vault, now)
    }

    /// Validates `change`, and overlays the destination with the fields that it sets.
    pub(crate) fn changed(
        self,
        change: DestinationChange,
        caller: &Caller,
        update: Update,
        endpoints: &dyn EndpointCheck,
        vault: &Vault,
        now: Timestamp,
    ) -> Result<Self> {
        let in_configuration = |error: Error| error.map_field(|field| format!("configuration.{field}"));
        let (sender, protocol) = (caller.creator, change.protocol.unwrap_or(self.protocol));
        let mut unmasker = Unmasker::new(caller, self.secrets_creator);
        let (stored, given) = (vault.open(&self.configuration)?, change.configuration.clone());
        let configuration = unmasker.configuration(stored, protocol, given.unwrap_or_default(), update);
        let configuration = configuration.map_err(in_configuration)?;
        let old_check = self.open_health_check(vault)?;
        let check = health_check::changed(old_check.as_ref(), change.health_check.as_ref(), update, &mut unmasker)?;
        let has_other_check = check.is_some() && check != old_check;
        let is_redirected = unmasker.has_moved() || has_other_check || protocol != self.protocol;
        let creator = assign_creator(sender, Some(self.creator), change.creator, is_redirected)?;
        check_change(&change)?;
        if let Some(check) = check.as_ref().filter(|_| change.health_check.is_some()) {
            health_check::validate(check, creator, endpoints)?;
        }

        // A destination whose address is no longer allowed can still be switched off.
        let is_reconfigured = change.configuration.is_some() || change.protocol.is_some() || creator != self.creator;
        // Without `..`, so that no field of a request can be forgotten.
        let DestinationChange {
            name,
            description,
            protocol: _,
            configuration: _,
            transform_config,
            health_check: _,
            tags,
            status,
            creator: _,
            secret: _,
            filter,
            rate_limit,
            ordered,
        } = change;
        let (mut transform, mut field_mapping) = (self.transform.unwrap_or_default().0, self.field_mapping);
        if let Some(given) = transform_config {
            transform = transform.changed(&given)?;
            // An empty object removes the mapping, as it did when that was the only part.
            let is_empty = given.template.is_none() && given.masked_fields.is_none();
            field_mapping = given.field_mapping.or(is_empty.then(BTreeMap::new)).map_or(field_mapping, Json);
        }
        if is_reconfigured {
            configuration.check(creator, endpoints).map_err(in_configuration)?;
        }
        let status = status.unwrap_or(self.status);
        let resumes = self.status == DestinationStatus::Deprecated && status != self.status;
        let subscribes = self.events.is_empty() && !configuration.events.is_empty();
        let kept = (configuration.events == *self.events).then_some(self.event_generation);
        Ok(Self {
            event_generation: Generation::assign(kept, sender, creator),
            name: name.unwrap_or(self.name),
            description: description.unwrap_or(self.description),
            status,
            configuration: vault.seal(&configuration)?,
            protocol: configuration.protocol,
            events: Json(configuration.events),
            field_mapping,
            transform: (transform != Transform::default()).then_some(Json(transform)),
            event_filter: filter.unwrap_or(self.event_filter),
            rate_limit: rate_limit.map_or(self.rate_limit, |limit| limit.map(Json)),
            is_ordered: ordered.unwrap_or(self.is_ordered),
            warnings: None,
            warned_at: None,
            tags: tags.map_or(self.tags, Json),
            created_at: if resumes || subscribes { now } else { self.created_at },
            updated_at: now,
            health_check: check.map(|check| vault.seal(&check)).transpose()?,
            creator,
            secrets_creator: unmasker.supplier(),
            ..self
        })
    }

    fn open_health_check(&self, vault: &Vault) -> Result<Option<HealthCheck>> {
        self.health_check.as_ref().map(|check| vault.open(check)).transpose()
    }

    fn keyring(&self) -> Keyring {
        Keyring {
            secret: self.secret.clone(),
            old_secret: self.old_secret.clone(),
            old_secret_until: self.old_secret_until,
        }
    }

    /// Replaces the secret.
    pub(crate) fn rotated(self, next: &NextSecret, vault: &Vault, now: Timestamp) -> Result<Self> {
        let keyring = self.keyring().rotated(next, vault, now)?;
        Ok(Self {
            secret: keyring.secret,
            old_secret: keyring.old_secret,
            old_secret_until: keyring.old_secret_until,
            updated_at: now,
            ..self
        })
    }

    /// The event types that match its patterns, but did not exist when those were stored.
    pub(crate) fn excluded_events(&self) -> Vec<String> {
        let missed = self.event_generation.missed(self.creator, &self.events);
        missed.map(str::to_owned).collect()
    }

    fn health_status(&self) -> HealthStatus {
        match self.is_healthy.filter(|_| self.health_check.is_some()) {
            None => HealthStatus::Unknown,
            Some(true) => HealthStatus::Healthy,
            Some(false) => HealthStatus::Unhealthy,
        }
    }

    pub(crate) fn with_secret(&self, vault: &Vault) -> Result<DestinationWithSecret> {
        Ok(DestinationWithSecret {
            destination_id: self.id.clone(),
            name: self.name.clone(),
            status: self.status,
            registered_at: self.created_at,
            last_health_check: self.checked_at,
            health_status: self.health_status(),
            secret: vault.open_text(&self.secret)?,
        })
    }

    /// What a list shows the caller of it, without `delivery_health`, which needs a query.
    pub(crate) fn summary(self, caller: &Caller, vault: &Vault) -> DestinationSummary {
        // One damaged row must not hide the others, nor its own id, with which it can be deleted.
        let endpoint = match vault.open(&self.configuration) {
            Ok(configuration) => masked_url::mask(&configuration.endpoint, self.protocol),
            Err(error) => {
                tracing::error!(destination = self.id.as_str(), %error, "a destination's configuration cannot be read");
                MASK.to_owned()
            }
        };
        // Warnings may quote payloads, which stay within their tenant, and the staff's among the staff.
        let reader = caller.creator;
        let shows_warnings = self.owner == caller.tenant && (!reader.is_customer() || self.creator.is_customer());
        let warnings = self.warnings.clone().filter(|_| shows_warnings);
        let unreadable = |_| vec!["the stored warnings cannot be read".to_owned()];
        let warnings = warnings.map(|stored| vault.open_json(stored).unwrap_or_else(unreadable));
        DestinationSummary {
            health_status: self.health_status(),
            excluded_events: self.excluded_events(),
            destination_id: self.id,
            name: self.name,
            description: self.description,
            protocol: self.protocol,
            endpoint,
            events: self.events.0,
            status: self.status,
            last_health_check: self.checked_at,
            delivery_health: DeliveryHealth::default(),
            last_used: self.last_used,
            usage_count: self.usage_count,
            tags: self.tags.0,
            creator: self.creator,
            tenant: self.owner,
            delivery_warnings: warnings.unwrap_or_default(),
            warned_at: self.warned_at.filter(|_| shows_warnings),
            created_by: self.created_by.and_then(|key| key.0.shown_to(reader)),
        }
    }

    /// All its settings, with masks in place of the secrets.
    pub(crate) fn details(self, caller: &Caller, vault: &Vault) -> Result<DestinationDetails> {
        let Transform { masked_fields, template } = self.transform.clone().unwrap_or_default().0;
        Ok(DestinationDetails {
            filter: self.event_filter.clone(),
            rate_limit: self.rate_limit.as_deref().copied(),
            ordered: self.is_ordered,
            configuration: vault.open(&self.configuration)?.into(),
            transform_config: TransformConfig {
                field_mapping: Some(self.field_mapping.0.clone()),
                template: template.map(Some),
                masked_fields: Some(masked_fields).filter(|paths| !paths.is_empty()),
            },
            health_check: self.open_health_check(vault)?.map(health_check::masked),
            summary: self.summary(caller, vault),
        })
    }
}

/// Validates the fields other than the configuration and the health check.
fn check_change(change: &DestinationChange) -> Result<()> {
    if let Some(name) = &change.name {
        check_name("name", name)?;
    }
    if let Some(description) = &change.description
        && (!is_short(description, TEXT_MAX) || description.contains('\0'))
    {
        let issue = format!("expected at most {TEXT_MAX} characters of text");
        return Err(Error::invalid("description", issue));
    }
    if let Some(Some(filter)) = &change.filter {
        DestinationFilter::check(filter)?;
    }
    if let Some(Some(limit)) = &change.rate_limit {
        check_range("rate_limit.requests", limit.requests, &REQUESTS)?;
        check_range("rate_limit.window_seconds", limit.window_seconds, &WINDOW_SEC)?;
    }
    if let Some(field_mapping) = change.transform_config.as_ref().and_then(|given| given.field_mapping.as_ref()) {
        let paths = field_mapping.keys().chain(field_mapping.values());
        check_texts("transform_config.field_mapping", &paths.cloned().collect::<Vec<_>>())?;
    }
    check_texts("tags", change.tags.as_deref().unwrap_or_default())
}

fn check_range(field: &str, value: u32, allowed: &RangeInclusive<u32>) -> Result<()> {
    if !allowed.contains(&value) {
        let issue = format!("{value}; expected {} to {}", allowed.start(), allowed.end());
        return Err(Error::invalid(field, issue));
    }
    Ok(())
}

/// The columns of a destination that routing reads, for every event.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Subscriber {
    pub(crate) id: DestinationId,
    pub(crate) name: String,
    pub(crate) status: DestinationStatus,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    pub(crate) created_at: Timestamp,
    pub(crate) events: Json<Vec<String>>,
    #[serde(with = "null_as_default")]
    event_generation: Generation,
    pub(crate) event_filter: Option<String>,
    pub(crate) is_ordered: bool,
}

impl Subscriber {
    pub(crate) fn wants(&self, event: &Event<'_>) -> bool {
        self.status != DestinationStatus::Deprecated
            && self.creator.sees(event.creator)
            && self.created_at <= event.at
            && self.event_generation.admits(event.admitted_as, &self.events)
            && self.events.iter().any(|pattern| matches(pattern, event.kind))
    }
}
