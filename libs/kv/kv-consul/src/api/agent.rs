//! The routes with which clients probe an agent before they use keys and sessions.
//!
//! Every adapter accepts writes and knows no other adapter. So it describes itself as the leader and only peer, at the address that the client used.

use axum::http::HeaderMap;
use axum::http::header::HOST;
use axum::response::Response;
use serde::Serialize;

use super::request::Call;
use super::response::json;
use crate::error::Result;
use crate::keys::Keys;
use crate::model::ROOT_PREFIX;
use crate::model::session::NODE;

/// The `Status` of a member that is alive.
const ALIVE: u8 = 1;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Agent<'a> {
    config: Config<'a>,
    debug_config: DebugConfig,
    member: Member<'a>,
    stats: Stats<'a>,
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

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Member<'a> {
    name: &'a str,
    addr: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    status: u8,
}

#[derive(Serialize)]
struct Stats<'a> {
    consul: ClusterStats<'a>,
}

#[derive(Serialize)]
struct ClusterStats<'a> {
    leader_addr: &'a str,
}

pub(super) async fn describe(headers: HeaderMap, call: Call) -> Response {
    let options = &call.api.adapter.options;
    let (addr, port) = host_and_port(&headers);
    let leader_addr = leader_address(&headers, call.keys()).await;
    json(&Agent {
        config: Config { datacenter: &options.datacenter, node_name: NODE },
        debug_config: DebugConfig { session_ttl_min: format!("{}s", options.min_session_ttl.as_secs()) },
        member: Member { name: NODE, addr, port, status: ALIVE },
        stats: Stats { consul: ClusterStats { leader_addr } },
    })
}

pub(super) async fn leader(headers: HeaderMap, call: Call) -> Result<Response> {
    call.accept(&[])?;
    Ok(json(&leader_address(&headers, call.keys()).await))
}

pub(super) async fn peers(headers: HeaderMap, call: Call) -> Result<Response> {
    call.accept(&[])?;
    Ok(json(&[address(&headers)]))
}

/// Clients wait for a leader before they start, so there is none while the store is unavailable.
async fn leader_address<'a>(headers: &'a HeaderMap, keys: &Keys) -> &'a str {
    keys.store.get(ROOT_PREFIX).await.map_or("", |_| address(headers))
}

fn address(headers: &HeaderMap) -> &str {
    headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or(NODE)
}

pub(super) fn host_and_port(headers: &HeaderMap) -> (&str, Option<u16>) {
    let address = address(headers);
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') => (host, port.parse().ok()),
        _ => (address, None),
    };
    (host.trim_matches(['[', ']']), port)
}
