//! `/keys`: makes, lists, rotates and revokes API keys. A key is shown once; the KV has only its hash.

use kv_client::Version;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use service::auth::{DEFAULT_TENANT, Identity, Role, check_tenant};
use service::http::{ApiError, Created, Json, Path, Query};

use super::context::{Changed, Context, invalid};
use crate::audit::Event;
use crate::record::{KEYS, Previous, Record, key_of};
use crate::token;

/// Most keys. Every server has all of them in memory; the largest fleet needs half as many.
const KEYS_MAX: usize = 10_000;
pub(super) const NAME_MAX_CHARS: usize = 100;
const ROLES_MAX: usize = 16;
/// Ten years.
const LIFETIME_MAX_SEC: u64 = 3_650 * 86_400;
/// How long the old secret stays valid after a rotation, unless the request says otherwise.
const OVERLAP_SEC: u64 = 86_400;

/// Unknown fields are rejected: a typo must not create a key that never expires or belongs to another tenant.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "NewApiKey")]
pub(super) struct NewKey {
    #[schemars(length(min = 1, max = NAME_MAX_CHARS))]
    name: String,
    #[schemars(with = "Vec<String>", length(min = 1, max = ROLES_MAX))]
    #[schemars(inner(pattern("^(customer|viewer|operator|metrics|admin|drone:.+|kv:.*)$")))]
    roles: Vec<Role>,
    #[schemars(extend("default" = DEFAULT_TENANT))]
    tenant: Option<String>,
    /// Without it, the key never expires.
    #[schemars(range(min = 1, max = LIFETIME_MAX_SEC))]
    expires_in_sec: Option<u64>,
}

/// An API key. Times are Unix seconds.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ApiKey {
    #[serde(flatten)]
    identity: Identity,
    created_at: u64,
    expires_at: Option<u64>,
    /// When the secret from before the last rotation expires.
    previous_expires_at: Option<u64>,
    /// The secret. It is shown only when it is generated.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    key: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct ApiKeys {
    count: usize,
    items: Vec<ApiKey>,
}

impl ApiKey {
    fn new(record: &Record, key: Option<String>) -> Self {
        Self {
            identity: record.identity.clone(),
            created_at: record.created_at,
            expires_at: record.expires_at,
            previous_expires_at: record.previous.as_ref().map(|previous| previous.expires_at),
            key,
        }
    }
}

impl NewKey {
    fn check(&self) -> Result<(), ApiError> {
        let name = &self.name;
        if name.trim().is_empty() || name.chars().count() > NAME_MAX_CHARS || name.contains(char::is_control) {
            return Err(invalid("name", name, &format!("one line of 1 to {NAME_MAX_CHARS} characters")));
        }
        if !(1..=ROLES_MAX).contains(&self.roles.len()) {
            return Err(invalid("roles", self.roles.len(), &format!("1 to {ROLES_MAX} roles")));
        }
        if let Some(sec) = self.expires_in_sec.filter(|sec| !(1..=LIFETIME_MAX_SEC).contains(sec)) {
            return Err(invalid("expires_in_sec", sec, &format!("1 to {LIFETIME_MAX_SEC}")));
        }
        let tenant = self.tenant.as_deref().map_or(Ok(()), check_tenant);
        tenant.map_err(|detail| ApiError::invalid(detail).with("field", "tenant"))
    }
}

pub(super) async fn create(context: Context, Json(new): Json<NewKey>) -> Result<Changed<Created<ApiKey>>, ApiError> {
    new.check()?;
    let (store, id) = (&context.stored.store, token::new_id());
    if context.stored.mirror.list(KEYS).len() >= KEYS_MAX {
        return Err(ApiError::conflict(format!(
            "there are {KEYS_MAX} keys already, expired ones included: revoke some"
        )));
    }
    let tenant = new.tenant.unwrap_or_else(|| DEFAULT_TENANT.to_owned());
    let (identity, now) = (Identity { id: id.clone(), name: new.name, tenant, roles: new.roles }, store.now());
    let (record, key) = Record::new(&id, identity, now, new.expires_in_sec.map(|sec| now + sec));
    store.put(&key_of(&id), &record, None).await?;
    context.changed(Event::KeyCreated, audit_text(&record), Created(ApiKey::new(&record, Some(key)))).await
}

pub(super) async fn list(context: Context) -> Result<Json<ApiKeys>, ApiError> {
    let mirror = &context.stored.mirror;
    mirror.catch_up().await?;
    let items: Vec<_> = mirror.list(KEYS).iter().map(|(_, entry)| ApiKey::new(&entry.record, None)).collect();
    Ok(Json(ApiKeys { count: items.len(), items }))
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Rotation {
    /// How long the old secret stays valid.
    #[schemars(range(max = LIFETIME_MAX_SEC), extend("default" = OVERLAP_SEC))]
    overlap_sec: Option<u64>,
}

/// Gives a key a new secret, and the same lifetime from now.
pub(super) async fn rotate(
    context: Context,
    Path(id): Path<String>,
    Query(rotation): Query<Rotation>,
) -> Result<Changed<Json<ApiKey>>, ApiError> {
    let overlap_sec = rotation.overlap_sec.unwrap_or(OVERLAP_SEC);
    if overlap_sec > LIFETIME_MAX_SEC {
        return Err(invalid("overlap_sec", overlap_sec, &format!("0 to {LIFETIME_MAX_SEC}")));
    }
    let (old, version) = find(&context, &id).await?;
    let now = context.stored.store.now();
    let expires_at = old.expires_at.map(|end| now + end.saturating_sub(old.created_at));
    let (mut record, key) = Record::new(&id, old.identity, now, expires_at);
    let expires_at = (now + overlap_sec).min(old.expires_at.unwrap_or(u64::MAX));
    record.previous = (expires_at > now).then_some(Previous { sha256: old.sha256, expires_at });
    if !context.stored.store.replace(&key_of(&id), &version, &record).await? {
        return Err(ApiError::conflict("somebody else has just rotated or revoked this key"));
    }
    context.changed(Event::KeyRotated, audit_text(&record), Json(ApiKey::new(&record, Some(key)))).await
}

pub(super) async fn revoke(context: Context, Path(id): Path<String>) -> Result<Changed<Json<ApiKey>>, ApiError> {
    let (record, _) = find(&context, &id).await?;
    context.stored.store.delete(&key_of(&id)).await?;
    context.changed(Event::KeyRevoked, audit_text(&record), Json(ApiKey::new(&record, None))).await
}

async fn find(context: &Context, id: &str) -> Result<(Record, Version), ApiError> {
    let is_id = id.len() <= NAME_MAX_CHARS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_id && let Some(found) = context.stored.store.get(&key_of(id)).await? {
        return Ok(found);
    }
    // This may be the retry of a revocation that deleted the key but failed before announcing it.
    context.stored.mirror.announce().await?;
    Err(ApiError::not_found("no key has this id"))
}

fn audit_text(Record { identity: key, .. }: &Record) -> Option<String> {
    let roles = Role::list(&key.roles);
    Some(format!("key {} {:?} of tenant {}: {roles}", key.id, key.name, key.tenant))
}
