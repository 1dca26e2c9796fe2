//! Submissions: what a program asks to send.

use std::collections::{BTreeMap, HashSet};

use jobs::Transaction;
use requests::Refusal;
use requests::checks::{check_key, check_name, hash_of, is_line};
use requests::object::{object, objects};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::json;
use serde_json::value::RawValue;
use service::http::Warnings;

use crate::audience::{Audience, Routing};
use crate::audit;
use crate::batch_progress::Place;
use crate::caller::Caller;
use crate::channels::{Channels, Configuration, Protocol};
use crate::distribution::{EXPIRES_AFTER_MS, NewDistribution, PriorityName, RETRIES, Receiver, refresh, unregistered};
use crate::event::Event;
use crate::ignored;
use crate::privacy;
use crate::subscriber::Subscriber;
use crate::vault::Vault;

/// The maximum `timeout_seconds`.
pub(crate) const TIMEOUT_MAX_SEC: u32 = 30 * 24 * 3_600;
pub(crate) const RETRIES_MAX: u32 = 100;
pub(crate) const DESTINATIONS_MAX: usize = 100;
/// Longest `data_type` and `tenant_id`, in characters, as in the MS07 database schema.
pub(crate) const LABEL_MAX: usize = 50;

/// The body of `POST /distribution/submit`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Submission {
    #[serde(default)]
    pub(crate) tenant_id: Option<String>,
    data_type: String,
    #[serde(default)]
    priority: PriorityName,
    payload: Box<RawValue>,
    /// None if the field is missing.
    #[serde(default, deserialize_with = "some_objects", serialize_with = "list")]
    destinations: Option<Vec<Target>>,
    #[serde(default, deserialize_with = "object")]
    metadata: Metadata,
    #[serde(default, deserialize_with = "object")]
    pub(crate) options: Options,
}

fn some_objects<'a, D: Deserializer<'a>>(field: D) -> Result<Option<Vec<Target>>, D::Error> {
    objects(field).map(Some)
}

/// A missing list and an empty one have the same hash, as in the hashes that are stored.
fn list<S: Serializer>(targets: &Option<Vec<Target>>, serializer: S) -> Result<S::Ok, S::Error> {
    targets.as_deref().unwrap_or_default().serialize(serializer)
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Metadata {
    /// The person that the payload is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    data_subject: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Options {
    #[serde(default)]
    callback_url: Option<String>,
    #[serde(default)]
    timeout_seconds: Option<u32>,
    #[serde(default)]
    max_retries: Option<u32>,
    #[serde(default, skip_serializing)]
    pub(crate) idempotency_key: Option<String>,
}

/// A receiver in a submission: a registered one by its name, or one described here.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Target {
    name: String,
    #[serde(default)]
    protocol: Option<Protocol>,
    #[serde(default)]
    endpoint: Option<String>,
    #[serde(default)]
    method: Option<String>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
}

/// The result of an accepted submission.
#[derive(Debug, Clone)]
pub(crate) struct Receipt {
    pub(crate) id: String,
    pub(crate) destinations: i64,
    pub(crate) callback_registered: bool,
    /// False if the request repeats an earlier one.
    pub(crate) is_new: bool,
}

fn check_label(field: &str, label: &str) -> Result<(), Refusal> {
    if !is_line(label, LABEL_MAX) {
        let issue = format!("{label:?}; expected 1 to {LABEL_MAX} characters in one line");
        return Err(Refusal::invalid(field, issue));
    }
    Ok(())
}

/// Checks the URL that gets the final status.
pub(crate) fn check_callback(url: Option<&str>, channels: &Channels) -> Result<(), Refusal> {
    let Some(url) = url else { return Ok(()) };
    let checked = Configuration::post(url.to_owned()).check("options.callback_", channels);
    checked.map_err(|_| {
        let issue = format!("{url:?} cannot be used; expected https://HOST/PATH");
        Refusal::invalid("options.callback_url", issue)
    })
}

impl Submission {
    /// Checks what can be checked without the database.
    pub(crate) fn check(&self, channels: &Channels) -> Result<(), Refusal> {
        check_label("data_type", &self.data_type)?;
        if let Some(tenant) = &self.tenant_id {
            check_label("tenant_id", tenant)?;
        }
        if let Some(person) = &self.metadata.data_subject {
            privacy::check("metadata.data_subject", person)?;
        }
        if self.targets().len() > DESTINATIONS_MAX {
            let issue = format!(
                "{} destinations; at most {DESTINATIONS_MAX} are allowed",
                self.targets().len()
            );
            return Err(Refusal::invalid("destinations", issue));
        }
        let mut names = HashSet::new();
        for (index, target) in self.targets().iter().enumerate() {
            check_name(&format!("destinations[{index}].name"), &target.name)?;
            if !names.insert(&target.name) {
                return Err(Refusal::invalid(
                    format!("destinations[{index}].name"),
                    format!("{:?} is there twice", target.name),
                ));
            }
            if let Some(configuration) = target.configuration() {
                configuration.check(&format!("destinations[{index}]."), channels)?;
            }
        }
        let options = &self.options;
        check_callback(options.callback_url.as_deref(), channels)?;
        if options
            .timeout_seconds
            .is_some_and(|seconds| seconds == 0 || seconds > TIMEOUT_MAX_SEC)
        {
            return Err(Refusal::invalid(
                "options.timeout_seconds",
                format!("expected 1 to {TIMEOUT_MAX_SEC}"),
            ));
        }
        if options.max_retries.is_some_and(|retries| retries > RETRIES_MAX) {
            return Err(Refusal::invalid(
                "options.max_retries",
                format!("expected 0 to {RETRIES_MAX}"),
            ));
        }
        check_key(options.idempotency_key.as_deref())
    }

    /// Warns of what has no effect, or more effect than is likely meant. `prefix` comes before the names of the fields.
    pub(crate) fn warn(&self, prefix: &str, warnings: &Warnings) {
        if self.destinations.as_ref().is_some_and(Vec::is_empty) {
            warnings.add(format!(
                "{prefix}destinations is empty, which means everybody who wants this data_type; leave it out if that is meant"
            ));
        }
        for (index, target) in self.targets().iter().enumerate() {
            let prefix = format!("{prefix}destinations[{index}].");
            if let Some(configuration) = target.configuration() {
                ignored::warn(&prefix, &configuration, warnings);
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

    fn targets(&self) -> &[Target] {
        self.destinations.as_deref().unwrap_or_default()
    }

    /// Whether it names no destinations, so that it goes to all who want it.
    pub(crate) fn is_published(&self) -> bool {
        self.targets().is_empty()
    }

    /// The hash of the body. It detects an idempotency key that is reused with another body.
    pub(crate) fn hash(&self) -> String {
        hash_of(self)
    }

    /// Stores the distribution, once per idempotency key. `hash` comes from [`Self::hash`], which is too slow to run in a transaction.
    pub(crate) fn submit(
        &self,
        hash: &str,
        tx: &mut dyn Transaction,
        vault: &Vault,
        caller: &Caller,
        now: i64,
    ) -> Result<Receipt, Refusal> {
        let owner = caller.tenant.as_str();
        let key = self.options.idempotency_key.as_deref();
        if let Some(key) = key
            && let Some(earlier) = find_by_key(tx, owner, key, hash)?
        {
            return Ok(earlier);
        }
        let audience = Audience::of(tx, vault, owner, self.is_published(), now)?;
        let accepted = self.store((caller, &audience), key.map(|key| (key, hash)), None, tx, vault, now)?;
        if accepted.destinations == 0 {
            refresh(tx, vault, &accepted.id, now)?;
        }
        Ok(accepted)
    }

    /// Stores the distribution. `key` is the idempotency key with the hash.
    pub(crate) fn store(
        &self,
        (caller, audience): (&Caller, &Audience),
        key: Option<(&str, &str)>,
        batch: Option<Place<'_>>,
        tx: &mut dyn Transaction,
        vault: &Vault,
        now: i64,
    ) -> Result<Receipt, Refusal> {
        let owner = audience.owner.as_str();
        let event = Event {
            kind: &self.data_type,
            at: now,
            payload: self.payload.get(),
            data_subject: self.metadata.data_subject.as_deref(),
            creator: caller.creator,
            chain: &caller.chain,
        };
        let heard = if self.is_published() {
            audience.hear(&event, tx, vault, now)?
        } else {
            Routing {
                receivers: self.receivers(&audience.destinations, vault)?,
                ..Routing::default()
            }
        };
        let timeout_ms = self
            .options
            .timeout_seconds
            .map_or(EXPIRES_AFTER_MS, |seconds| i64::from(seconds) * 1_000);
        let callback = self.options.callback_url.as_deref().map(|url| vault.seal(url));
        let callback = callback.transpose().map_err(|error| Refusal::failed(&error))?;
        let distribution = NewDistribution {
            tenant_id: self.tenant_id.as_deref().unwrap_or(owner),
            priority: heard.priority.unwrap_or(self.priority),
            expires_at: now + timeout_ms,
            max_retries: Some(self.options.max_retries.unwrap_or(RETRIES)),
            callback: callback.as_deref(),
            key,
            batch,
            data_subject: event.data_subject,
            creator: event.creator,
            chain: Some(event.chain),
            ..NewDistribution::new(
                owner,
                event.kind,
                heard.payload.as_deref().unwrap_or(event.payload),
                now,
            )
        };
        let id = distribution.store(tx, &heard.receivers, now)?;
        let details = json!({ "data_type": self.data_type, "destinations": heard.receivers.len() });
        audit::note(tx, owner, "submit", ("distribution", &id), &details, now)?;
        Ok(Receipt {
            id,
            destinations: i64::try_from(heard.receivers.len()).unwrap_or(i64::MAX),
            callback_registered: self.options.callback_url.is_some(),
            is_new: true,
        })
    }

    /// The named receivers.
    fn receivers(&self, registered: &[Subscriber], vault: &Vault) -> Result<Vec<Receiver>, Refusal> {
        let receiver = |(index, target): (usize, &Target)| {
            if let Some(configuration) = target.configuration() {
                return unregistered(vault, &target.name, &configuration);
            }
            Receiver::named(registered, &target.name)
                .map_err(|issue| Refusal::invalid(format!("destinations[{index}].name"), issue))
        };
        self.targets().iter().enumerate().map(receiver).collect()
    }
}

impl Target {
    fn configuration(&self) -> Option<Configuration> {
        let usual = Configuration::post(self.endpoint.clone()?);
        Some(Configuration {
            protocol: self.protocol.unwrap_or_default(),
            method: self.method.clone().unwrap_or(usual.method),
            headers: self.headers.clone(),
            ..usual
        })
    }
}

fn find_by_key(tx: &mut dyn Transaction, owner: &str, key: &str, hash: &str) -> Result<Option<Receipt>, Refusal> {
    let rows = tx.query(
        "SELECT id, body_hash, callback_url,
             (SELECT count(*) FROM distribution_deliveries WHERE distribution_id = distribution_jobs.id)
         FROM distribution_jobs WHERE owner = $1 AND idempotency_key = $2",
        &[owner.into(), key.into()],
    )?;
    let Some(row) = rows.first() else { return Ok(None) };
    let id: String = row.get(0)?;
    if row.get::<Option<String>>(1)?.as_deref() != Some(hash) {
        return Err(Refusal::OtherBody(id));
    }
    Ok(Some(Receipt {
        id,
        destinations: row.get(3)?,
        callback_registered: row.get::<Option<String>>(2)?.is_some(),
        is_new: false,
    }))
}
