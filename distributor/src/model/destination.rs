//! Destinations: registered receivers.

use std::collections::BTreeMap;
use std::time::Duration;

use api_common::TenantId;
use api_common::checks::{check_name, check_texts, is_short};
use clock::Timestamp;
use db::Json;
use distributor_api::destination::{
    DestinationChange, DestinationStatus, DestinationSummary, DestinationWithSecret, HealthCheck, HealthStatus,
    INTERVAL_SEC, NewDestination, Protocol, TIMEOUT_SEC, TransformConfig,
};
use distributor_api::{Creator, DestinationId, TEXT_MAX};
use error::{Error, Result};
use serde::{Deserialize, Serialize};

use super::caller::{Caller, assign_creator};
use super::configuration::{Configuration, EndpointCheck};
use super::event::{Event, matches};
use super::generation::Generation;
use super::stored::{new_id, null_as_default};
use super::vault::{Sealed, SealedText, Vault, new_webhook_secret};

/// How long the old secrets still sign after a rotation.
const OLD_SECRET_LIFETIME: Duration = Duration::from_hours(24);
/// Most secrets that sign at the same time.
const SECRETS_MAX: usize = 5;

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
}

impl Destination {
    /// Validates a registration, and gives it an id and a secret.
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
        let endpoint = configuration.endpoint.as_ref();
        let endpoint = endpoint.ok_or_else(|| missing("configuration.endpoint"))?;
        let defaults = Self {
            id: new_id(),
            owner: caller.tenant.clone(),
            name,
            description: String::new(),
            status: DestinationStatus::Active,
            configuration: vault.seal(&Configuration::new(protocol, endpoint))?,
            protocol,
            events: Json(Vec::new()),
            field_mapping: Json(BTreeMap::new()),
            tags: Json(Vec::new()),
            secret: vault.seal_text(&new_webhook_secret()?)?,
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
        };
        defaults.changed(fields, caller.creator, endpoints, vault, now)
    }

    /// Validates `change`, and overlays the destination with the fields that it sets.
    pub(crate) fn changed(
        self,
        change: DestinationChange,
        sender: Creator,
        endpoints: &dyn EndpointCheck,
        vault: &Vault,
        now: Timestamp,
    ) -> Result<Self> {
        let mut configuration = vault.open(&self.configuration)?;
        let is_redirected = self.is_redirected_by(&change, &configuration, vault)?;
        let creator = assign_creator(sender, Some(self.creator), change.creator, is_redirected)?;
        check_change(&change, creator, endpoints)?;

        // A destination whose address is no longer allowed can still be switched off.
        let is_reconfigured = change.configuration.is_some() || change.protocol.is_some() || creator != self.creator;
        // Without `..`, so that no field of a request can be forgotten.
        let DestinationChange {
            name,
            description,
            protocol,
            configuration: configuration_change,
            transform_config,
            health_check,
            tags,
            status,
            creator: _,
        } = change;
        configuration.protocol = protocol.unwrap_or(configuration.protocol);
        let configuration = configuration.changed(configuration_change.unwrap_or_default());
        if is_reconfigured {
            let checked = configuration.check(creator, endpoints);
            checked.map_err(|error| error.map_field(|field| format!("configuration.{field}")))?;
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
            field_mapping: transform_config.map_or(self.field_mapping, |transform| Json(transform.field_mapping)),
            tags: tags.map_or(self.tags, Json),
            created_at: if resumes || subscribes { now } else { self.created_at },
            updated_at: now,
            health_check: match health_check {
                Some(check) => check.map(|check| vault.seal(&check)).transpose()?,
                None => self.health_check,
            },
            creator,
            ..self
        })
    }

    /// Whether `change` sends requests to another address.
    fn is_redirected_by(&self, change: &DestinationChange, old: &Configuration, vault: &Vault) -> Result<bool> {
        let has_other_check = match (&change.health_check, &self.health_check) {
            (Some(Some(new)), Some(old)) => *new != vault.open(old)?,
            (new, _) => matches!(new, Some(Some(_))),
        };
        Ok(has_other_check
            || change.configuration.as_ref().is_some_and(|new| old.is_moved_by(new))
            || change.protocol.is_some_and(|new| new != old.protocol))
    }

    /// The secrets that sign at this time, the newest first.
    pub(crate) fn secrets(&self, vault: &Vault, now: Timestamp) -> Result<Vec<String>> {
        let mut secrets = vec![vault.open_text(&self.secret)?];
        if let Some(old) = self.old_secret.as_ref().filter(|_| now < self.old_secret_until) {
            secrets.extend(vault.open_text(old)?.split_whitespace().map(str::to_owned));
        }
        Ok(secrets)
    }

    /// Replaces the secret. The old ones still sign for a while.
    pub(crate) fn rotated(self, secret: &str, vault: &Vault, now: Timestamp) -> Result<Self> {
        // Keep several old secrets: a caller who got no response rotates again while the receiver still has the first one.
        let mut old = self.secrets(vault, now)?;
        old.truncate(SECRETS_MAX - 1);
        Ok(Self {
            secret: vault.seal_text(secret)?,
            old_secret: Some(vault.seal_text(&old.join(" "))?),
            old_secret_until: now + OLD_SECRET_LIFETIME,
            updated_at: now,
            ..self
        })
    }

    /// The event types that match its patterns, but did not exist when those were stored.
    pub(crate) fn excluded_events(&self) -> Vec<String> {
        let is_matched = |kind: &&str| self.events.iter().any(|pattern| matches(pattern, kind));
        let missed = self.event_generation.missed(self.creator);
        missed.filter(is_matched).map(str::to_owned).collect()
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
}

impl From<Destination> for DestinationSummary {
    fn from(destination: Destination) -> Self {
        Self {
            health_status: destination.health_status(),
            excluded_events: destination.excluded_events(),
            destination_id: destination.id,
            name: destination.name,
            description: destination.description,
            protocol: destination.protocol,
            status: destination.status,
            last_health_check: destination.checked_at,
            last_used: destination.last_used,
            usage_count: destination.usage_count,
            tags: destination.tags.0,
            creator: destination.creator,
        }
    }
}

/// Validates the fields other than the configuration.
fn check_change(change: &DestinationChange, creator: Creator, endpoints: &dyn EndpointCheck) -> Result<()> {
    if let Some(name) = &change.name {
        check_name("name", name)?;
    }
    if let Some(description) = &change.description
        && (!is_short(description, TEXT_MAX) || description.contains('\0'))
    {
        let issue = format!("expected at most {TEXT_MAX} characters of text");
        return Err(Error::invalid("description", issue));
    }
    if let Some(TransformConfig { field_mapping }) = &change.transform_config {
        let paths = field_mapping.keys().chain(field_mapping.values());
        check_texts("transform_config.field_mapping", &paths.cloned().collect::<Vec<_>>())?;
    }
    if let Some(Some(check)) = &change.health_check {
        let checked = check_health_check(check, creator, endpoints);
        checked.map_err(|error| error.map_field(|field| format!("health_check.{field}")))?;
    }
    check_texts("tags", change.tags.as_deref().unwrap_or_default())
}

fn check_health_check(check: &HealthCheck, creator: Creator, endpoints: &dyn EndpointCheck) -> Result<()> {
    endpoints.check_endpoint(&Configuration::new(Protocol::Rest, &check.endpoint), creator)?;
    for (field, value, allowed) in [
        ("interval_seconds", check.interval_seconds, INTERVAL_SEC),
        ("timeout_seconds", check.timeout_seconds, TIMEOUT_SEC),
    ] {
        if !allowed.contains(&value) {
            let issue = format!("{value}; expected {} to {}", allowed.start(), allowed.end());
            return Err(Error::invalid(field, issue));
        }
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
    events: Json<Vec<String>>,
    #[serde(with = "null_as_default")]
    event_generation: Generation,
}

impl Subscriber {
    pub(crate) fn wants(&self, event: &Event<'_>) -> bool {
        self.status != DestinationStatus::Deprecated
            && self.creator.sees(event.creator)
            && self.created_at <= event.at
            && self.event_generation.knows(event.kind)
            && self.events.iter().any(|pattern| matches(pattern, event.kind))
    }
}
