//! `/v1/catalog/…`. The catalogue never changes: it has one data centre, the node of all sessions, and no services.

use axum::http::HeaderMap;
use axum::response::Response;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::request::{Call, check_default};
use super::response::json;
use super::{agent, read};
use crate::error::{Error, Result};
use crate::model::session::NODE;
use crate::queries::Query;

/// Large enough for a service with its checks, so that its sender learns the real reason for the rejection.
const MAX_BODY_BYTES: usize = 64 << 10;

#[derive(Default, Deserialize)]
#[serde(default, expecting = "an object")]
struct Registration {
    node: String,
    address: String,
    datacenter: Option<String>,
    partition: Option<String>,
    id: String,
    nodemeta: Map<String, Value>,
    taggedaddresses: Map<String, Value>,
    service: Option<Value>,
    check: Option<Value>,
    checks: Vec<Value>,
}

pub(super) async fn datacenters(call: Call) -> Result<Response> {
    call.accept(&[])?;
    Ok(json(&[&call.api.adapter.options.datacenter]))
}

pub(super) async fn services(call: Call) -> Result<Response> {
    call.accept(&[])?;
    read::respond(call, Query::Constant("{}")).await
}

/// Succeeds only if there is nothing to store. tooz registers the node that `agent/self` has just described.
pub(super) async fn register(headers: HeaderMap, mut call: Call) -> Result<Response> {
    call.accept(&[])?;
    let body: Registration = call.json(MAX_BODY_BYTES, false).await?;
    call.reject_misspelt(&["service", "check", "checks"])?;
    call.check_datacenter("Datacenter", body.datacenter.as_deref())?;
    check_default("Partition", body.partition.as_deref())?;
    let (host, _) = agent::host_and_port(&headers);
    let changes = [
        ("Service", body.service.is_some()),
        ("Check", body.check.is_some()),
        ("Checks", !body.checks.is_empty()),
        ("Node", body.node != NODE),
        ("Address", body.address != host),
        ("ID", !body.id.is_empty()),
        ("NodeMeta", !body.nodemeta.is_empty()),
        ("TaggedAddresses", !body.taggedaddresses.is_empty()),
    ];
    match changes.iter().find(|(_, is_change)| *is_change) {
        None => Ok(json(&true)),
        Some((field, _)) => Err(Error::Unsupported(format!(
            "{field}: the catalogue cannot change; only Node {NODE:?} with Address {host:?} and nothing else is accepted"
        ))),
    }
}
