//! `/v1/kv/KEY`.

use axum::response::Response;
use percent_encoding::percent_decode_str;
use service::http::Effect;

use super::request::Call;
use super::response::{json, uncancelled};
use super::{auth, read};
use crate::error::{Error, Result};
use crate::keys::Consistency;
use crate::model::record::Key;
use crate::model::write::{Content, MAX_VALUE_BYTES, Outcome, Rejection, Write};
use crate::queries::Query;

pub(super) const PATH: &str = "/v1/kv/";

pub(super) async fn get(mut call: Call) -> Result<Response> {
    // Consul also accepts the misspelling of its first releases.
    call.accept(&["recurse", "keys", "separator", "seperator", "raw"])?;
    // Consul redirects to this path, and clients rely on that when they join a prefix and a key.
    while call.path.contains("//") {
        call.path = call.path.replace("//", "/");
    }
    let consistency = if call.has("stale") { Consistency::SingleScan } else { Consistency::Snapshot };
    let query = if call.has("keys") {
        let separator = call.text("separator").or(call.text("seperator")).unwrap_or_default().into();
        Query::Names { selection: auth::select(&call.principal, &parse_path(&call)?)?, separator, consistency }
    } else if call.has("recurse") {
        Query::Pairs(auth::select(&call.principal, &parse_path(&call)?)?, consistency)
    } else if call.has("raw") {
        Query::Raw(key(&call)?)
    } else {
        Query::Pair(key(&call)?)
    };
    read::respond(call, query).await
}

pub(super) async fn put(mut call: Call) -> Response {
    uncancelled(async move {
        call.accept(&["flags", "cas", "acquire", "release"])?;
        call.at_most_one_of(&["cas", "acquire", "release"])?;
        let (key, flags) = (key(&call)?, call.number("flags")?.unwrap_or(0));
        let content = Content::new(&call.body(MAX_VALUE_BYTES).await?, flags)?;
        let write = if let Some(index) = call.number("cas")? {
            Write::Cas(content, index)
        } else if let Some(id) = call.text("acquire") {
            Write::Acquire(content, call.session_id("acquire", id)?)
        } else if let Some(id) = call.text("release") {
            Write::Release(content, call.session_id("release", id)?)
        } else {
            return call.keys().put(&key, content).await.map(|()| json(&true));
        };
        let outcome = call.keys().write(&key, &write, &auth::scope(&call.principal)).await?;
        respond(&call, &outcome)
    })
    .await
}

pub(super) async fn delete(mut call: Call) -> Response {
    uncancelled(async move {
        let effect = if call.has("recurse") { Effect::Bulk } else { Effect::Change };
        // Clients may add the last two to any write, and they select nothing.
        call.accept_without_body(effect, &["recurse", "cas", "pretty", "relay-factor"]).await?;
        call.at_most_one_of(&["recurse", "cas"])?;
        if call.has("recurse") {
            return call.keys().delete_tree(&prefix(&call)?).await.map(|()| json(&true));
        }
        let write = call.number("cas")?.map_or(Write::Delete, Write::DeleteCas);
        let key = key(&call)?;
        let outcome = call.keys().write(&key, &write, &auth::scope(&call.principal)).await?;
        respond(&call, &outcome)
    })
    .await
}

fn respond(call: &Call, outcome: &Outcome) -> Result<Response> {
    match outcome {
        Outcome::Rejected(Rejection::SessionEnded) => {
            Err(Error::SessionEnded(call.text("acquire").unwrap_or_default().to_owned()))
        }
        Outcome::Rejected(_) => Ok(json(&false)),
        Outcome::Written(_) | Outcome::Unchanged(_) => Ok(json(&true)),
    }
}

/// The rest of the path, if the sender may use it.
fn prefix(call: &Call) -> Result<Key> {
    let key = parse_path(call)?;
    auth::check_key(&call.principal, &key, call.access).map(|()| key)
}

fn parse_path(call: &Call) -> Result<Key> {
    let raw = call.path.strip_prefix(PATH).unwrap_or_default();
    let invalid = |expected| Error::invalid("key", raw, expected);
    let name = percent_decode_str(raw).decode_utf8().map_err(|_| invalid("UTF-8"))?;
    let is_escape = |rest: &str| rest.bytes().take_while(u8::is_ascii_hexdigit).count() >= 2;
    if !raw.split('%').skip(1).all(is_escape) {
        return Err(invalid("percent-encoded text"));
    }
    Key::new(&name)
}

fn key(call: &Call) -> Result<Key> {
    Some(prefix(call)?)
        .filter(|key| !key.name().is_empty())
        .ok_or_else(|| Error::Invalid("Missing key name".to_owned()))
}
