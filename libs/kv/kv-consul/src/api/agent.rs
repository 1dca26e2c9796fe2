//! The two routes with which clients probe an agent before they use keys and sessions.

use axum::http::HeaderMap;
use axum::http::header::HOST;
use axum::response::Response;
use serde::Serialize;

use super::request::Call;
use super::response::json;
use crate::error::Result;
use crate::model::ROOT_PREFIX;
use crate::model::session::NODE;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Agent<'a> {
    config: Config<'a>,
    debug_config: DebugConfig,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Config<'a> {
    datacenter: &'a str,
    node_name: &'a str,
}

#[derive(Serialize)]
struct DebugConfig {
    #[serde(rename = "SessionTTLMin")]
    session_ttl_min: String,
}

pub(super) async fn describe(call: Call) -> Response {
    let options = &call.api.adapter.options;
    json(&Agent {
        config: Config {
            datacenter: &options.datacenter,
            node_name: NODE,
        },
        debug_config: DebugConfig {
            session_ttl_min: format!("{}s", options.min_session_ttl.as_secs()),
        },
    })
}

/// Clients wait for a leader before they start. Every adapter accepts writes, so it names itself while it can read the store.
pub(super) async fn leader(headers: HeaderMap, call: Call) -> Result<Response> {
    call.accept(&[])?;
    let is_serving = call.keys().store.get(ROOT_PREFIX).await.is_ok();
    let address = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or(NODE);
    Ok(json(&if is_serving { address } else { "" }))
}
