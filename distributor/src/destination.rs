//! Destinations: registered receivers.

use std::collections::BTreeMap;

use http::{HeaderName, HeaderValue};
use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{ITEMS_MAX, check_name, check_texts, is_short};
use requests::object::object_or_null;
use requests::stored::{json, text};
use serde::{Deserialize, Deserializer, Serialize};
use service::http::Warnings;
use uuid::Uuid;

use crate::audit;
use crate::caller::Caller;
use crate::channels::{Access, Channels, Configuration, Protocol};
use crate::creator::Creator;
use crate::health::{self, HealthCheck};
use crate::ignored;
use crate::patterns::{self, Events};
use crate::vault::Vault;
use crate::webhook;

/// How long the old secrets still sign after a rotation.
const OLD_SECRET_MS: i64 = 24 * 3_600_000;
/// Most secrets that sign at the same time.
const SECRETS_MAX: usize = 5;
/// Maximum length of a description or URL, in characters.
pub(crate) const TEXT_MAX: usize = 2_048;
/// Headers that the distributor sets itself. Users cannot override them.
const OWN_HEADERS: [&str; 5] = [
    "host",
    "content-length",
    "content-type",
    "transfer-encoding",
    "connection",
];

/// Whether and how a destination is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DestinationStatus {
    /// It receives deliveries.
    Active,
    /// Its deliveries fail at once.
    Inactive,
    /// Its deliveries wait.
    Maintenance,
    /// It receives what was submitted before, and nothing new.
    Deprecated,
}

/// The fields of a configuration in a request. Those that are missing stay as they are.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct ConfigurationChange {
    endpoint: Option<String>,
    method: Option<String>,
    headers: Option<BTreeMap<String, String>>,
    events: Option<Vec<String>>,
    // The fields of `Access`. Flattening it would hide unknown fields from the warnings.
    region: Option<String>,
    access_key: Option<String>,
    secret_key: Option<String>,
    host_key: Option<String>,
    password: Option<String>,
    private_key: Option<String>,
}

impl ConfigurationChange {
    fn access(&self) -> Access {
        Access {
            region: self.region.clone(),
            access_key: self.access_key.clone(),
            secret_key: self.secret_key.clone(),
            host_key: self.host_key.clone(),
            password: self.password.clone(),
            private_key: self.private_key.clone(),
        }
    }
}

/// Renames fields in the body that the receiver gets.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct TransformConfig {
    #[serde(default)]
    field_mapping: BTreeMap<String, String>,
}

/// The body of `POST /destinations/register`, and of `PUT /destinations/{id}`, where missing fields stay as they are.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Registration {
    name: Option<String>,
    description: Option<String>,
    protocol: Option<Protocol>,
    #[serde(default, deserialize_with = "object_or_null")]
    configuration: Option<ConfigurationChange>,
    #[serde(default, deserialize_with = "object_or_null")]
    transform_config: Option<TransformConfig>,
    /// `null` ends the checks.
    #[serde(default, deserialize_with = "even_null")]
    health_check: Option<Option<HealthCheck>>,
    tags: Option<Vec<String>>,
    status: Option<DestinationStatus>,
    /// Staff may assign a destination to themselves or to the customers.
    creator: Option<Creator>,
}

/// Tells `null` from a missing field.
fn even_null<'a, D: Deserializer<'a>, T: Deserialize<'a>>(field: D) -> Result<Option<Option<T>>, D::Error> {
    object_or_null(field).map(Some)
}

/// A registered destination.
#[derive(Debug, Clone)]
pub(crate) struct Destination {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) status: DestinationStatus,
    pub(crate) configuration: Configuration,
    pub(crate) field_mapping: BTreeMap<String, String>,
    pub(crate) health_check: Option<HealthCheck>,
    pub(crate) is_healthy: Option<bool>,
    pub(crate) checked_at: Option<i64>,
    pub(crate) tags: Vec<String>,
    pub(crate) secret: String,
    /// Separated by spaces
    old_secrets: Option<String>,
    old_secrets_until: i64,
    pub(crate) created_at: i64,
    pub(crate) last_used: Option<i64>,
    pub(crate) usage_count: i64,
    pub(crate) creator: Creator,
}

const COLUMNS: &str = "id, name, description, status, configuration, field_mapping, tags, secret, old_secret, \
                       old_secret_until, created_at, last_used, usage_count, health_check, is_healthy, checked_at, creator";

impl Configuration {
    /// Validates the fields. `field` is the prefix of their names in errors.
    pub(crate) fn check(&self, field: &str, channels: &Channels) -> Result<(), Refusal> {
        let refuse = |name: &str, issue: String| Err(Refusal::invalid(format!("{field}{name}"), issue));
        if !is_short(&self.endpoint, TEXT_MAX) {
            return refuse("endpoint", format!("it has more than {TEXT_MAX} characters"));
        }
        if let Err(issue) = channels.check(self) {
            return refuse("endpoint", issue);
        }
        if !matches!(self.method.as_str(), "POST" | "PUT" | "PATCH") {
            return refuse("method", format!("{:?}; expected POST, PUT or PATCH", self.method));
        }
        if self.headers.len() > ITEMS_MAX {
            return refuse(
                "headers",
                format!("{} headers; at most {ITEMS_MAX} are allowed", self.headers.len()),
            );
        }
        for (name, value) in &self.headers {
            let is_own = OWN_HEADERS.iter().any(|own| own.eq_ignore_ascii_case(name));
            if is_own || HeaderName::try_from(name).is_err() || HeaderValue::try_from(value).is_err() {
                return refuse(
                    "headers",
                    format!("{name:?} cannot be sent; expected a header of your own and its text"),
                );
            }
        }
        check_texts(&format!("{field}events"), &self.events)
    }
}

/// The beginning of a URL, up to its host and port.
pub(crate) fn server_of(url: &str) -> String {
    url.split(['/', '?', '#']).take(3).collect::<Vec<_>>().join("/")
}

impl Registration {
    /// Refuses a new endpoint that would inherit the stored credentials. A user with more rights may have supplied them.
    pub(crate) fn check_move(&self, old: &Configuration) -> Result<(), Refusal> {
        let is_moved = |change: &&ConfigurationChange| change.endpoint.as_ref().is_some_and(|new| *new != old.endpoint);
        let Some(change) = self.configuration.as_ref().filter(is_moved) else {
            return Ok(());
        };

        let kept = [
            ("headers", !old.headers.is_empty() && change.headers.is_none()),
            (
                "secret_key",
                old.access.secret_key.is_some() && change.secret_key.is_none(),
            ),
            ("password", old.access.has_login() && !change.access().has_login()),
        ];
        match kept.iter().find(|(_, is_kept)| *is_kept) {
            Some((field, _)) => Err(Refusal::invalid(
                format!("configuration.{field}"),
                "missing; a new endpoint needs it again",
            )),
            None => Ok(()),
        }
    }

    /// Whether it changes where `old` sends requests.
    fn redirects(&self, old: &Destination) -> bool {
        let endpoint = self.configuration.as_ref().and_then(|change| change.endpoint.as_ref());
        endpoint.is_some_and(|new| *new != old.configuration.endpoint)
            || self.protocol.is_some_and(|new| new != old.configuration.protocol)
            || self
                .health_check
                .as_ref()
                .is_some_and(|new| new.is_some() && *new != old.health_check)
    }

    fn check(&self, channels: &Channels) -> Result<(), Refusal> {
        if let Some(name) = &self.name {
            check_name("name", name)?;
        }
        if let Some(description) = &self.description
            && (!is_short(description, TEXT_MAX) || description.contains('\0'))
        {
            return Err(Refusal::invalid(
                "description",
                format!("expected at most {TEXT_MAX} characters of text"),
            ));
        }
        if let Some(TransformConfig { field_mapping }) = &self.transform_config {
            let paths: Vec<String> = field_mapping
                .iter()
                .flat_map(|(from, to)| [from.clone(), to.clone()])
                .collect();
            check_texts("transform_config.field_mapping", &paths)?;
        }
        if let Some(Some(check)) = &self.health_check {
            check.check(&channels.http)?;
        }
        check_texts("tags", self.tags.as_deref().unwrap_or_default())
    }

    /// A new destination.
    pub(crate) fn into_destination(
        self,
        sender: Creator,
        channels: &Channels,
        vault: &Vault,
        now: i64,
    ) -> Result<Destination, Refusal> {
        let missing = |field: &str| Refusal::invalid(field, "missing");
        let name = self.name.clone().ok_or_else(|| missing("name"))?;
        self.protocol.ok_or_else(|| missing("protocol"))?;
        let endpoint = self
            .configuration
            .as_ref()
            .ok_or_else(|| missing("configuration"))?
            .endpoint
            .clone();
        let blank = Destination {
            id: Uuid::now_v7().to_string(),
            name,
            description: String::new(),
            status: DestinationStatus::Active,
            configuration: Configuration::post(endpoint.ok_or_else(|| missing("configuration.endpoint"))?),
            field_mapping: BTreeMap::new(),
            health_check: None,
            is_healthy: None,
            checked_at: None,
            tags: Vec::new(),
            secret: vault.new_webhook_secret().map_err(|error| Refusal::failed(&error))?,
            old_secrets: None,
            old_secrets_until: 0,
            created_at: now,
            last_used: None,
            usage_count: 0,
            creator: sender,
        };
        self.applied_to(blank, sender, channels, now)
    }

    /// Overlays `old` with the fields that are set here.
    pub(crate) fn applied_to(
        self,
        old: Destination,
        sender: Creator,
        channels: &Channels,
        now: i64,
    ) -> Result<Destination, Refusal> {
        let creator = sender.assigns(Some(old.creator), self.creator, self.redirects(&old))?;
        let channels = &channels.for_creator(creator);
        self.check(channels)?;
        // A destination whose address is no longer allowed can still be switched off.
        let is_reconfigured = self.configuration.is_some() || self.protocol.is_some() || creator != old.creator;
        let hears = !old.configuration.events.is_empty();
        let protocol = self.protocol.unwrap_or(old.configuration.protocol);
        let configuration = match self.configuration {
            None => Configuration {
                protocol,
                ..old.configuration
            },
            Some(change) => Configuration {
                protocol,
                access: change.access().applied_to(old.configuration.access),
                endpoint: change.endpoint.unwrap_or(old.configuration.endpoint),
                method: change.method.unwrap_or(old.configuration.method),
                headers: change.headers.unwrap_or(old.configuration.headers),
                events: change.events.unwrap_or(old.configuration.events),
                formats: old.configuration.formats,
            },
        };
        if is_reconfigured {
            configuration.check("configuration.", channels)?;
        }
        let status = self.status.unwrap_or(old.status);
        let returns = old.status == DestinationStatus::Deprecated && status != old.status;
        let begins = !hears && !configuration.events.is_empty();
        Ok(Destination {
            name: self.name.unwrap_or(old.name),
            description: self.description.unwrap_or(old.description),
            status,
            creator,
            configuration,
            field_mapping: self
                .transform_config
                .map_or(old.field_mapping, |transform| transform.field_mapping),
            health_check: self.health_check.unwrap_or(old.health_check),
            tags: self.tags.unwrap_or(old.tags),
            // A destination that starts or resumes listening gets no earlier events.
            created_at: if returns || begins { now } else { old.created_at },
            ..old
        })
    }
}

impl Destination {
    fn read(row: &Row, vault: &Vault) -> Result<Self, DbError> {
        let open = |column| Ok::<_, DbError>(vault.open_text(&row.get::<String>(column)?)?);
        let open_some = |column| row.get::<Option<String>>(column)?.map(|_| open(column)).transpose();
        Ok(Self {
            id: row.get(0)?,
            name: row.get(1)?,
            description: row.get(2)?,
            status: json(&format!("\"{}\"", row.get::<String>(3)?))?,
            configuration: json(&open(4)?)?,
            field_mapping: json(&row.get::<String>(5)?)?,
            tags: json(&row.get::<String>(6)?)?,
            secret: open(7)?,
            old_secrets: open_some(8)?,
            old_secrets_until: row.get(9)?,
            created_at: row.get(10)?,
            last_used: row.get(11)?,
            usage_count: row.get(12)?,
            health_check: open_some(13)?.map(|check| json(&check)).transpose()?,
            is_healthy: row.get::<Option<i64>>(14)?.map(|healthy| healthy != 0),
            checked_at: row.get(15)?,
            creator: Creator::read(row, 16)?,
        })
    }

    /// Warns of the parts of its configuration that have no effect.
    pub(crate) fn warn(&self, warnings: &Warnings) {
        ignored::warn("configuration.", &self.configuration, warnings);
        webhook::warn_of_overwrites(&self.field_mapping, warnings);
        patterns::warn(
            "configuration.events",
            &self.configuration.events,
            Events::Published(self.creator),
            warnings,
        );
    }

    /// The secrets that sign at this time.
    pub(crate) fn secrets(&self, now: i64) -> Vec<String> {
        let old = self.old_secrets.as_deref().filter(|_| now < self.old_secrets_until);
        let old = old.unwrap_or_default().split_whitespace().map(str::to_owned);
        [self.secret.clone()].into_iter().chain(old).collect()
    }

    /// Replaces the secret. The old ones still sign for a while.
    pub(crate) fn rotated(self, secret: String, now: i64) -> Self {
        // Keep several old secrets: a caller who got no answer rotates again while the receiver still has the first one.
        let old = self.secrets(now);
        Self {
            old_secrets: Some(old[..old.len().min(SECRETS_MAX - 1)].join(" ")),
            old_secrets_until: now + OLD_SECRET_MS,
            secret,
            ..self
        }
    }

    /// Inserts or updates the destination. `action` goes into the audit log.
    ///
    /// # Errors
    /// [`Refusal::Conflict`] if another destination has the name.
    pub(crate) fn store(
        &self,
        action: &str,
        tx: &mut dyn Transaction,
        vault: &Vault,
        owner: &str,
        now: i64,
    ) -> Result<(), Refusal> {
        let namesake = tx.query(
            "SELECT id FROM destinations WHERE owner = $1 AND name = $2 AND id <> $3",
            &[owner.into(), (&self.name).into(), (&self.id).into()],
        )?;
        if !namesake.is_empty() {
            return Err(Refusal::Conflict(format!(
                "there is a destination {:?} already",
                self.name
            )));
        }
        let seal = |text: &str| vault.seal(text).map_err(|error| Refusal::failed(&error));
        let old_secrets = self.old_secrets.as_deref().map(seal).transpose()?;
        let health_check = self.health_check.as_ref().map(|check| seal(&text(check))).transpose()?;
        tx.execute(
            "INSERT INTO destinations (id, owner, name, description, protocol, status, configuration, events, field_mapping,
                 tags, secret, old_secret, old_secret_until, created_at, updated_at, usage_count, health_check, creator)
             VALUES ($1, $2, $3, $4, $16, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, 0, $15, $17)
             ON CONFLICT (id) DO UPDATE SET name = excluded.name, description = excluded.description,
                 status = excluded.status, protocol = excluded.protocol, configuration = excluded.configuration, events = excluded.events,
                 field_mapping = excluded.field_mapping, tags = excluded.tags, secret = excluded.secret,
                 old_secret = excluded.old_secret, old_secret_until = excluded.old_secret_until,
                 created_at = excluded.created_at, updated_at = excluded.updated_at, health_check = excluded.health_check,
                 creator = excluded.creator",
            &[
                (&self.id).into(),
                owner.into(),
                (&self.name).into(),
                (&self.description).into(),
                self.status.name().into(),
                seal(&text(&self.configuration))?.into(),
                text(&self.configuration.events).into(),
                text(&self.field_mapping).into(),
                text(&self.tags).into(),
                seal(&self.secret)?.into(),
                old_secrets.into(),
                self.old_secrets_until.into(),
                self.created_at.into(),
                now.into(),
                health_check.into(),
                self.configuration.protocol.name().into(),
                self.creator.into(),
            ],
        )?;

        let details = serde_json::json!({ "name": self.name, "status": self.status.name() });
        audit::note_as(
            self.creator,
            tx,
            owner,
            action,
            ("destination", &self.id),
            &details,
            now,
        )?;
        Ok(health::plan(tx, self, now)?)
    }
}

impl DestinationStatus {
    /// The name in JSON and in the database.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Inactive => "inactive",
            Self::Maintenance => "maintenance",
            Self::Deprecated => "deprecated",
        }
    }
}

/// All destinations that the caller may see, by name.
pub(crate) fn all(tx: &mut dyn Transaction, vault: &Vault, caller: &Caller) -> Result<Vec<Destination>, DbError> {
    let visible = caller.creator.visible("destinations");
    let rows = tx.query(
        &format!("SELECT {COLUMNS} FROM destinations WHERE owner = $1 AND {visible} ORDER BY name"),
        &[(&caller.tenant).into()],
    )?;
    rows.iter().map(|row| Destination::read(row, vault)).collect()
}

/// The destination with this id, of any owner.
pub(crate) fn find(tx: &mut dyn Transaction, vault: &Vault, id: &str) -> Result<Option<Destination>, DbError> {
    let rows = tx.query(
        &format!("SELECT {COLUMNS} FROM destinations WHERE id = $1"),
        &[id.into()],
    )?;
    rows.first().map(|row| Destination::read(row, vault)).transpose()
}

/// The destination with this id, for a change by the caller.
///
/// # Errors
/// [`Refusal::NotFound`]
pub(crate) fn owned(
    tx: &mut dyn Transaction,
    vault: &Vault,
    caller: &Caller,
    id: &str,
) -> Result<Destination, Refusal> {
    let visible = caller.creator.visible("destinations");
    // Locks the row until the commit.
    let found = tx.execute(
        &format!("UPDATE destinations SET id = id WHERE id = $1 AND owner = $2 AND {visible}"),
        &[id.into(), (&caller.tenant).into()],
    )?;
    let found = if found == 0 { None } else { find(tx, vault, id)? };
    found.ok_or_else(|| Refusal::NotFound(format!("no destination {id:?}")))
}
