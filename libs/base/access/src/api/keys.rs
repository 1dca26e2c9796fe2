//! `/keys`: makes, lists, rotates and revokes API keys. A key is shown once; the KV has only its hash.

use axum::response::Response;
use http::StatusCode;
use kv_client::Version;
use serde::Deserialize;
use serde_json::{Value, json};
use service::auth::{DEFAULT_TENANT, Identity, Role, check_tenant};
use service::http::{ApiError, Json, Path, Query};

use super::{Context, invalid};
use crate::audit::Event;
use crate::record::{KEYS, Previous, Record, key_of};
use crate::token;

/// Most keys. Every server has all of them in memory; the largest fleet needs half as many.
const KEYS_MAX: usize = 10_000;
pub(crate) const NAME_MAX_CHARS: usize = 100;
pub(crate) const ROLES_MAX: usize = 16;
/// Ten years.
pub(crate) const LIFETIME_MAX_SEC: u64 = 3_650 * 86_400;
/// How long the old secret stays valid after a rotation, unless the request says otherwise.
pub(crate) const OVERLAP_SEC: u64 = 86_400;

/// Unknown fields are rejected: a typo must not create a key that never expires or belongs to another tenant.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewKey {
    name: String,
    roles: Vec<Role>,
    tenant: Option<String>,
    expires_in_sec: Option<u64>,
}

impl NewKey {
    fn check(&self) -> Result<(), ApiError> {
        let name = &self.name;
        if name.trim().is_empty() || name.chars().count() > NAME_MAX_CHARS || name.contains(char::is_control) {
            return Err(invalid(
                "name",
                name,
                &format!("one line of 1 to {NAME_MAX_CHARS} characters"),
            ));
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

pub(super) async fn create(context: Context, Json(new): Json<NewKey>) -> Result<Response, ApiError> {
    new.check()?;
    let (store, id) = (&context.stored.store, token::new_id());
    if context.stored.mirror.list(KEYS).len() >= KEYS_MAX {
        return Err(ApiError::conflict(format!(
            "there are {KEYS_MAX} keys already, expired ones included: revoke some"
        )));
    }
    let tenant = new.tenant.unwrap_or_else(|| DEFAULT_TENANT.to_owned());
    let (identity, now) = (
        Identity {
            id: id.clone(),
            name: new.name,
            tenant,
            roles: new.roles,
        },
        store.now(),
    );
    let (record, key) = Record::new(&id, identity, now, new.expires_in_sec.map(|sec| now + sec));
    store.put(&key_of(&id), &record, None).await?;
    answer(&context, Event::KeyCreated, &record, Some(key)).await
}

pub(super) async fn list(context: Context) -> Result<Json<Value>, ApiError> {
    let mirror = &context.stored.mirror;
    mirror.catch_up().await?;
    let items: Vec<_> = mirror
        .list(KEYS)
        .iter()
        .map(|(_, entry)| shown(&entry.record))
        .collect();
    Ok(Json(json!({"count": items.len(), "items": items})))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rotation {
    overlap_sec: Option<u64>,
}

/// Gives a key a new secret, and the same lifetime from now.
pub(super) async fn rotate(
    context: Context,
    Path(id): Path<String>,
    Query(rotation): Query<Rotation>,
) -> Result<Response, ApiError> {
    let overlap_sec = rotation.overlap_sec.unwrap_or(OVERLAP_SEC);
    if overlap_sec > LIFETIME_MAX_SEC {
        return Err(invalid("overlap_sec", overlap_sec, &format!("0 to {LIFETIME_MAX_SEC}")));
    }
    let (old, version) = find(&context, &id).await?;
    let now = context.stored.store.now();
    let expires_at = old.expires_at.map(|end| now + end.saturating_sub(old.created_at));
    let (mut record, key) = Record::new(&id, old.identity, now, expires_at);
    let expires_at = (now + overlap_sec).min(old.expires_at.unwrap_or(u64::MAX));
    record.previous = (expires_at > now).then_some(Previous {
        sha256: old.sha256,
        expires_at,
    });
    if !context.stored.store.replace(&key_of(&id), &version, &record).await? {
        return Err(ApiError::conflict("somebody else has just rotated or revoked this key"));
    }
    answer(&context, Event::KeyRotated, &record, Some(key)).await
}

pub(super) async fn revoke(context: Context, Path(id): Path<String>) -> Result<Response, ApiError> {
    let (record, _) = find(&context, &id).await?;
    context.stored.store.delete(&key_of(&id)).await?;
    answer(&context, Event::KeyRevoked, &record, None).await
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

async fn answer(context: &Context, event: Event, record: &Record, key: Option<String>) -> Result<Response, ApiError> {
    let Identity {
        id,
        name,
        tenant,
        roles,
    } = &record.identity;
    let what = format!("key {id} {name:?} of tenant {tenant}: {}", Role::list(roles));
    let mut body = shown(record);
    if let Some(key) = key {
        body["key"] = key.into();
    }
    let status = if event == Event::KeyCreated {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    context.changed(event, Some(what), status, body).await
}

/// A record without its hashes.
fn shown(record: &Record) -> Value {
    let mut shown = json!(record.identity);
    shown["created_at"] = record.created_at.into();
    shown["expires_at"] = record.expires_at.into();
    shown["previous_expires_at"] = record.previous.as_ref().map(|previous| previous.expires_at).into();
    shown
}
