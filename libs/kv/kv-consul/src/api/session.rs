//! `/v1/session/…`.

use std::time::Duration;

use axum::extract::Path;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use service::http::{Effect, Warnings};

use super::request::{Call, check_default};
use super::response::{json, uncancelled};
use super::{auth, read};
use crate::error::{Error, Result};
use crate::model::duration;
use crate::model::session::{Behavior, NODE, Owner, Scope, SessionId, SessionSpec};
use crate::queries::Query;
use crate::sessions::Update;

/// The limit for the description of a session, which every operation on its keys reads.
const MAX_BODY_BYTES: usize = 4 << 10;
/// Consul's limit for a TTL.
const MAX_TTL: Duration = Duration::from_secs(24 * 3_600);
const DEFAULT_LOCK_DELAY: Duration = Duration::from_secs(15);
/// Consul's default check, which ends a session when its machine fails. A TTL does that too.
const NODE_CHECK: &str = "serfHealth";

#[derive(Default, Deserialize)]
#[serde(default, expecting = "an object")]
struct CreateBody {
    name: String,
    node: String,
    namespace: Option<String>,
    behavior: String,
    ttl: String,
    lockdelay: Option<LockDelay>,
    checks: Vec<Value>,
    nodechecks: Vec<Value>,
    servicechecks: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "a duration such as \"15s\" or a number of nanoseconds is expected")]
enum LockDelay {
    Text(String),
    Number(f64),
}

#[derive(Serialize)]
struct Created {
    #[serde(rename = "ID")]
    id: SessionId,
}

impl CreateBody {
    fn into_spec(self, owner: Owner, min_ttl: Duration, warnings: &Warnings) -> Result<SessionSpec> {
        check_node(&self.node)?;
        check_default("Namespace", self.namespace.as_deref())?;
        let behavior = match self.behavior.as_str() {
            "" | "release" => Behavior::Release,
            "delete" => Behavior::Delete,
            other => return Err(Error::invalid("Behavior", other, "release or delete")),
        };
        let lock_delay = match self.lockdelay {
            None => DEFAULT_LOCK_DELAY,
            Some(LockDelay::Text(text)) => duration::parse("LockDelay", &text)?,
            // Consul takes a small number for seconds.
            Some(LockDelay::Number(seconds @ 0.0..1_000.0)) => Duration::from_secs_f64(seconds.trunc()),
            Some(LockDelay::Number(nanos)) => duration::parse("LockDelay", &format!("{nanos}ns"))?,
        };
        let lifetime = match duration::parse("TTL", if self.ttl.is_empty() { "0" } else { &self.ttl })? {
            Duration::ZERO => None,
            // Consul promises only the TTL, but waits twice as long, and Patroni halves its TTL because of that.
            ttl if (min_ttl..=MAX_TTL).contains(&ttl) => Some(2 * ttl),
            ttl => {
                return Err(Error::SessionTtl { nanos: ttl.as_nanos(), min_sec: min_ttl.as_secs() });
            }
        };
        for check in self.checks.iter().chain(&self.nodechecks).chain(&self.servicechecks) {
            if check != NODE_CHECK || lifetime.is_none() {
                return Err(Error::Unsupported(format!(
                    "Checks: got {check}; there are no health checks, so give the session a TTL, and no check other than {NODE_CHECK}"
                )));
            }
            warnings.add(format!("{NODE_CHECK} is not checked; the session's TTL replaces it"));
        }
        Ok(SessionSpec { name: self.name, owner, behavior, lock_delay, ttl: self.ttl, lifetime })
    }
}

pub(super) async fn create(mut call: Call) -> Response {
    uncancelled(async move {
        authorize(&call)?;
        let body: CreateBody = call.json(MAX_BODY_BYTES, false).await?;
        // A session that lacks its TTL would never give up its locks.
        call.reject_misspelt(&["ttl"])?;
        if let Some(ttl) = call.text("ttl").or(call.text("TTL")) {
            return Err(Error::invalid("the parameter ttl", ttl, "the field TTL in the body"));
        }
        let spec =
            body.into_spec(auth::owner(&call.principal), call.api.adapter.options.min_session_ttl, &call.warnings)?;
        Ok(json(&Created { id: call.keys().sessions.create(spec).await? }))
    })
    .await
}

pub(super) async fn renew(Path(text): Path<String>, mut call: Call) -> Response {
    uncancelled(async move {
        let (scope, id) = (authorize(&call)?, call.session_id("session", &text)?);
        call.accept_without_body(Effect::Change, &[]).await?;
        let session = call.keys().sessions.update(id, Update::Renew, &scope).await?;
        Ok(json(&[session.ok_or(Error::SessionNotFound(text))?.info()]))
    })
    .await
}

pub(super) async fn destroy(Path(id): Path<String>, mut call: Call) -> Response {
    uncancelled(async move {
        let (scope, id) = (authorize(&call)?, call.session_id("session", &id)?);
        call.accept_without_body(Effect::Change, &[]).await?;
        call.keys().sessions.update(id, Update::Destroy, &scope).await?;
        call.keys().free_keys_of(id).await;
        Ok(json(&true))
    })
    .await
}

pub(super) async fn info(Path(id): Path<String>, call: Call) -> Result<Response> {
    let query = Query::Session(call.session_id("session", &id)?, authorize(&call)?);
    read::respond(call, query).await
}

pub(super) async fn list(call: Call) -> Result<Response> {
    let query = Query::Sessions(authorize(&call)?);
    read::respond(call, query).await
}

pub(super) async fn of_node(Path(node): Path<String>, call: Call) -> Result<Response> {
    if node == NODE {
        return list(call).await;
    }
    authorize(&call)?;
    call.warnings.add(format!("all sessions belong to the node {NODE}"));
    read::respond(call, Query::Constant("[]")).await
}

fn authorize(call: &Call) -> Result<Scope> {
    call.accept(&[])?;
    auth::check_any_key(&call.principal).map(|()| auth::scope(&call.principal))
}

fn check_node(node: &str) -> Result<()> {
    match node {
        "" | NODE => Ok(()),
        _ => Err(Error::Unsupported(format!("Node: got {node:?}; the only node is {NODE:?}"))),
    }
}
