//! Sends requests to services. An error here is the result of an attempt that got no response.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use access::Access;
use api_common::TenantId;
use api_common::chain::Chain;
use db::Database;
use expr::Json;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use outbound::{BodyEnd, Outbound, Reply, SendError};
use parking_lot::Mutex;
use url::Url;
use workflow_api::ServiceName;
use workflow_api::services::Endpoint;

use super::own_services::{self, InternalClient};
use super::responses::BODY_MAX_BYTES;
use crate::model::attempt::AttemptResult;
use crate::model::attempt_record::query_pairs;
use crate::model::services::ConfiguredServices;
use crate::store::services;

/// How long a service is cached. Other instances that share the database see a change after at most this long.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// Services by owner and name, and when they were read.
type ServiceCache = HashMap<(TenantId, ServiceName), (Endpoint, Instant)>;

/// Sends requests to services.
#[derive(Debug, Clone)]
pub(crate) struct ServiceClient {
    db: Database,
    http: Outbound,
    internal: Option<InternalClient>,
    configured: Arc<ConfiguredServices>,
    cache: Arc<Mutex<ServiceCache>>,
}

impl ServiceClient {
    pub(crate) fn new(db: Database, http: Outbound, access: &Access, configured: Arc<ConfiguredServices>) -> Self {
        Self { db, http, internal: InternalClient::new(access), configured, cache: Arc::default() }
    }

    /// A registered or configured service.
    pub(crate) async fn find(&self, owner: &TenantId, name: &str) -> Result<Option<Endpoint>, AttemptResult> {
        let key = (owner.clone(), ServiceName::new(name));
        if let Some((service, read_at)) = self.cache.lock().get(&key)
            && read_at.elapsed() < CACHE_TTL
        {
            return Ok(Some(service.clone()));
        }
        let ((owner, name), configured) = (key.clone(), Arc::clone(&self.configured));
        let found = self.db.read(move |tx| services::find(tx, &configured, &owner, &name));
        let found = found.await.map_err(AttemptResult::unavailable)?;
        if let Some(service) = &found {
            self.cache.lock().insert(key, (service.clone(), Instant::now()));
        }
        Ok(found)
    }

    /// Whether it is one of the platform's own services, and not a tenant's under the same name.
    pub(crate) fn is_internal(&self, name: &str, service: &Endpoint) -> bool {
        own_services::NAMES.contains(&name) && self.configured.get(name) == Some(service)
    }

    pub(crate) fn db(&self) -> &Database {
        &self.db
    }

    /// Clears the cache. Call it after a service has changed.
    pub(crate) fn clear_cache(&self) {
        self.cache.lock().clear();
    }

    pub(crate) async fn send(&self, outgoing: ServiceRequest<'_>) -> Result<(Reply, BodyEnd), AttemptResult> {
        let service = self.find(outgoing.owner, outgoing.service).await?;
        let service = service
            .ok_or_else(|| AttemptResult::unavailable(format!("no service {:?} is registered", outgoing.service)))?;
        let has_body = outgoing.method != Method::GET;
        let url = url(&service, outgoing.path, outgoing.parameters.filter(|_| !has_body))?;
        let parameters = outgoing.parameters.filter(|_| has_body);
        let is_internal = self.is_internal(outgoing.service, &service);
        let mut headers = outgoing.headers;
        if is_internal && self.internal.is_some() {
            reject_credentials(&headers, &["authorization", "x-api-key"], outgoing.service)?;
        } else if service.token_env.is_some() {
            reject_credentials(&headers, &["authorization"], outgoing.service)?;
        }
        add_headers(&mut headers, &service, outgoing.key)?;
        // Some servers reject an empty body that is announced as JSON.
        if parameters.is_some() {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        if is_internal {
            // The header names all three services, because the URL may be that of lb, which routes by path.
            headers.insert(
                http_client::addressee::FOR_HEADER,
                http::HeaderValue::from_static("gateway,distributor,workflow"),
            );
        }
        outgoing.chain.insert_into(&mut headers);
        let request = outbound::Request {
            method: outgoing.method,
            url: url.as_str(),
            headers,
            body: parameters.map(Json::to_string).unwrap_or_default().into(),
            timeout: outgoing.timeout,
            reply_max_bytes: BODY_MAX_BYTES + 1,
        };
        // Our own services are known to honour the key, so a retry recovers an interrupted body.
        let complete = |reply| (reply, BodyEnd::Complete);
        let reply = match &self.internal {
            _ if !is_internal => self.http.send_for_body(request).await,
            Some(internal) => internal.send(outgoing.service, outgoing.owner, request).await.map(complete),
            None => self.http.send(request).await.map(complete),
        };
        reply.map_err(|error| match error {
            SendError::Unusable(error) => AttemptResult::Rejected(error),
            SendError::NoConnection(error) => AttemptResult::unavailable(error),
            SendError::NoAnswer(error) => AttemptResult::Unclear(error),
        })
    }
}

/// A request to a service.
pub(crate) struct ServiceRequest<'a> {
    pub(crate) owner: &'a TenantId,
    pub(crate) service: &'a str,
    pub(crate) method: Method,
    pub(crate) path: &'a str,
    /// The body; for `GET` the query
    pub(crate) parameters: Option<&'a Json>,
    pub(crate) timeout: Duration,
    /// The idempotency key
    pub(crate) key: &'a str,
    /// The workflows that led to the request, so that a loop back to this service is detected
    pub(crate) chain: &'a Chain,
    pub(crate) headers: HeaderMap,
}

/// The URL of a call. For `GET`, the parameters are its query.
fn url(service: &Endpoint, path: &str, parameters: Option<&Json>) -> Result<Url, AttemptResult> {
    let rejected = |error: url::ParseError| AttemptResult::Rejected(error.to_string());
    let base = service.url.trim_end_matches('/');
    let mut url = Url::parse(&format!("{base}/{}", path.trim_start_matches('/'))).map_err(rejected)?;
    // Inserted values must not lead out of the service's URL.
    let is_inside = url.as_str().strip_prefix(base).is_some_and(|rest| rest.starts_with('/'));
    let base_url = Url::parse(base).map_err(rejected)?;
    let has_dot_segment = path.split(['/', '?']).any(|part| matches!(part, "." | ".."));
    if has_dot_segment || !(is_inside || url.path().starts_with(base_url.path())) {
        return Err(AttemptResult::Rejected(format!("the path {path:?} leads outside the service's URL")));
    }
    if let Some(parameters) = parameters.filter(|parameters| parameters.is_object()) {
        url.query_pairs_mut().extend_pairs(query_pairs(parameters));
    }
    Ok(url)
}

/// Fails if a step's headers would compete with the credential that we send. The call could then act as somebody else.
fn reject_credentials(headers: &HeaderMap, names: &[&str], service: &str) -> Result<(), AttemptResult> {
    match names.iter().find(|name| headers.contains_key(**name)) {
        Some(name) => Err(AttemptResult::Rejected(format!(
            "the header {name} cannot be set, because the service {service:?} is called with a token of its own"
        ))),
        None => Ok(()),
    }
}

fn add_headers(headers: &mut HeaderMap, service: &Endpoint, key: &str) -> Result<(), AttemptResult> {
    // Ids are ASCII.
    if let Ok(key) = HeaderValue::try_from(key) {
        headers.insert(HeaderName::from_static("idempotency-key"), key);
    }
    if let Some(name) = &service.token_env {
        let token = HeaderValue::from_bytes(format!("Bearer {}", token(name)?.trim()).as_bytes());
        headers.insert(
            AUTHORIZATION,
            token.map_err(|_| AttemptResult::unavailable(format!("{name} is not a valid token")))?,
        );
    }
    Ok(())
}

/// The token in a variable, or in the file that the variable with `_FILE` names.
fn token(name: &str) -> Result<String, AttemptResult> {
    if let Ok(token) = std::env::var(name) {
        return Ok(token);
    }
    let file = std::env::var(format!("{name}_FILE"));
    let file = file
        .map_err(|_| AttemptResult::unavailable(format!("the workflow service has neither {name} nor {name}_FILE")))?;
    std::fs::read_to_string(file).map_err(|error| AttemptResult::unavailable(format!("{name}_FILE: {error}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn inserted_values_stay_below_the_services_url() {
        let service = Endpoint { url: "http://pay:9100/v1/".to_owned(), token_env: None };
        let shown = |path: &str, query: Option<Json>| url(&service, path, query.as_ref()).map(String::from);
        assert_eq!(shown("charges/7", None).as_deref(), Ok("http://pay:9100/v1/charges/7"));
        let query = json!({ "zone": "A & B", "n": 5, "none": null });
        assert_eq!(shown("/charges", Some(query.into())).as_deref(), Ok("http://pay:9100/v1/charges?n=5&zone=A+%26+B"));
        for path in ["charges/../../admin", "..", "charges/%2e%2e/%2e%2e/admin", "."] {
            assert!(shown(path, None).is_err(), "{path}");
        }
    }
}
