//! Requests to services.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use access::Access;
use expr::Json;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use jobs::{Database, DbError};
use outbound::{Outbound, Reply, SendError};
use requests::chain::Chain;
use url::Url;

use crate::core::attempt::AttemptResult;
use crate::own_services::{self, OwnServices};
use crate::responses::BODY_MAX_BYTES;
use crate::services::{self, ConfiguredServices, Service};

/// How long a service is cached. Other instances that share the database see a change after at most this long.
const KNOWN_FOR: Duration = Duration::from_secs(1);

/// Services by owner and name, and when they were read.
type ServiceCache = HashMap<(String, String), (Service, Instant)>;

/// Sends requests to services.
#[derive(Debug, Clone)]
pub(crate) struct Services {
    db: Database,
    http: Outbound,
    own: Option<OwnServices>,
    configured: Arc<ConfiguredServices>,
    known: Arc<Mutex<ServiceCache>>,
}

pub(crate) fn away(error: impl Into<Box<dyn std::error::Error>>) -> AttemptResult {
    AttemptResult::Away {
        error: error.into().to_string(),
        retry_after: None,
        may_have_acted: false,
    }
}

impl Services {
    pub(crate) fn new(db: Database, http: Outbound, access: &Access, configured: Arc<ConfiguredServices>) -> Self {
        Self {
            db,
            http,
            own: OwnServices::new(access),
            configured,
            known: Arc::default(),
        }
    }

    /// A registered or configured service.
    pub(crate) async fn find(&self, owner: &str, name: &str) -> Result<Option<Service>, DbError> {
        let key = (owner.to_owned(), name.to_owned());
        if let Some((service, read_at)) = self.known().get(&key)
            && read_at.elapsed() < KNOWN_FOR
        {
            return Ok(Some(service.clone()));
        }
        let ((owner, name), configured) = (key.clone(), Arc::clone(&self.configured));
        let found = self.db.read(move |tx| services::find(tx, &configured, &owner, &name));
        let found = found.await?;
        if let Some(service) = &found {
            self.known().insert(key, (service.clone(), Instant::now()));
        }
        Ok(found)
    }

    /// Clears the cache. Call it after a service has changed.
    pub(crate) fn forget(&self) {
        self.known().clear();
    }

    fn known(&self) -> MutexGuard<'_, ServiceCache> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) async fn send(&self, sent: Sending<'_>) -> Result<Reply, AttemptResult> {
        let service = self.find(sent.owner, sent.service).await.map_err(away)?;
        let service = service.ok_or_else(|| away(format!("no service {:?} is registered", sent.service)))?;
        let has_body = sent.method != Method::GET;
        let url = url(&service, sent.path, sent.parameters.filter(|_| !has_body)).map_err(AttemptResult::Refused)?;
        let parameters = sent.parameters.filter(|_| has_body);
        let mut headers = sent.headers;
        add_headers(&mut headers, &service, sent.key).map_err(away)?;
        sent.chain.insert_into(&mut headers);
        let request = outbound::Request {
            method: sent.method,
            url: url.as_str(),
            headers,
            body: parameters.map(Json::to_string).unwrap_or_default().into(),
            timeout: sent.timeout,
            reply_max_bytes: BODY_MAX_BYTES + 1,
        };
        let is_own = own_services::NAMES.contains(&sent.service) && self.configured.get(sent.service) == Some(&service);
        let reply = match &self.own {
            Some(own) if is_own => own.send(sent.service, sent.owner, request).await,
            _ => self.http.send(request).await,
        };
        reply.map_err(|error| match error {
            SendError::Unusable(error) => AttemptResult::Refused(error),
            SendError::NoConnection(error) => away(error),
            SendError::NoAnswer(error) => AttemptResult::Unclear(error),
        })
    }
}

/// A request to a service.
pub(crate) struct Sending<'a> {
    pub(crate) owner: &'a str,
    pub(crate) service: &'a str,
    pub(crate) method: Method,
    pub(crate) path: &'a str,
    /// The body; for `GET` the query
    pub(crate) parameters: Option<&'a Json>,
    pub(crate) timeout: Duration,
    /// The idempotency key
    pub(crate) key: &'a str,
    /// What led to the request, in case it leads back to us
    pub(crate) chain: &'a Chain,
    pub(crate) headers: HeaderMap,
}

/// The URL of a call. For `GET`, the parameters are its query.
fn url(service: &Service, path: &str, parameters: Option<&Json>) -> Result<Url, String> {
    let base = service.url.trim_end_matches('/');
    let mut url = Url::parse(&format!("{base}/{}", path.trim_start_matches('/'))).map_err(|error| error.to_string())?;
    // Inserted values must not lead out of the service's URL.
    let is_inside = url
        .as_str()
        .strip_prefix(base)
        .is_some_and(|rest| rest.starts_with('/'));
    let base_url = Url::parse(base).map_err(|error| error.to_string())?;
    let climbs = path.split(['/', '?']).any(|part| matches!(part, "." | ".."));
    if climbs || !(is_inside || url.path().starts_with(base_url.path())) {
        return Err(format!("the path {path:?} leads elsewhere"));
    }
    if let Some(Json::Object(parameters)) = parameters {
        let mut query = url.query_pairs_mut();
        for (name, value) in parameters {
            match value {
                Json::Null => {}
                Json::String(text) => drop(query.append_pair(name, text)),
                value => drop(query.append_pair(name, &value.to_string())),
            }
        }
    }
    Ok(url)
}

fn add_headers(headers: &mut HeaderMap, service: &Service, key: &str) -> Result<(), String> {
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    // Ids are ASCII.
    if let Ok(key) = HeaderValue::try_from(key) {
        headers.insert(HeaderName::from_static("idempotency-key"), key);
    }
    if let Some(name) = &service.token_env {
        let token = HeaderValue::try_from(format!("Bearer {}", token(name)?.trim()));
        headers.insert(AUTHORIZATION, token.map_err(|_| format!("{name} is no token"))?);
    }
    Ok(())
}

/// The token in a variable, or in the file that the variable with `_FILE` names.
fn token(name: &str) -> Result<String, String> {
    if let Ok(token) = std::env::var(name) {
        return Ok(token);
    }
    let file = std::env::var(format!("{name}_FILE"));
    let file = file.map_err(|_| format!("the workflow service has neither {name} nor {name}_FILE"))?;
    std::fs::read_to_string(file).map_err(|error| format!("{name}_FILE: {error}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn inserted_values_stay_below_the_services_url() {
        let service = Service {
            url: "http://pay:9100/v1/".to_owned(),
            token_env: None,
        };
        let shown = |path: &str, query: Option<Json>| url(&service, path, query.as_ref()).map(String::from);
        assert_eq!(shown("charges/7", None).as_deref(), Ok("http://pay:9100/v1/charges/7"));
        let query = json!({ "zone": "A & B", "n": 5, "none": null });
        assert_eq!(
            shown("/charges", Some(query.into())).as_deref(),
            Ok("http://pay:9100/v1/charges?n=5&zone=A+%26+B")
        );
        for path in ["charges/../../admin", "..", "charges/%2e%2e/%2e%2e/admin", "."] {
            assert!(shown(path, None).is_err(), "{path}");
        }
    }
}
