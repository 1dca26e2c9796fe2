//! Requests to the distributor, with errors for people.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use api_common::{Pagination, nearest};
use distributor_api::DestinationId;
use expr::Json;
use http_client::{Client, Credentials, Error, Method, StatusCode, Url};
use serde::Deserialize;
use service::http::WARNING_HEADER;
use service::settings::exit_with;
use service::visible::visible_in_line;

use crate::paths::with_query;
use crate::{gateway, screen};

/// How long a response may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Most rows of a list that are read.
const ROWS_MAX: usize = 100_000;
/// Most characters that are shown of a response which is not the distributor's.
const FOREIGN_ERROR_MAX: usize = 200;

/// Whose rows a list shows.
#[derive(Debug, Default, clap::Args)]
pub(super) struct Scope {
    /// List those of all tenants, with the key that made them (for staff of the tenant `default`)
    #[arg(long, conflicts_with = "tenant")]
    pub(super) all_tenants: bool,

    /// List those of this tenant instead of the key's (for staff of the tenant `default`)
    #[arg(long, value_name = "NAME")]
    pub(super) tenant: Option<String>,
}

impl Scope {
    pub(super) fn of(tenant: Option<&str>) -> Self {
        Self {
            all_tenants: false,
            tenant: tenant.map(str::to_owned),
        }
    }

    pub(super) fn is_given(&self) -> bool {
        self.all_tenants || self.tenant.is_some()
    }

    /// Ends the program if a scope is given. A command that ignored it would act on the key's own tenant.
    pub(super) fn reject_before_command(&self) {
        if self.is_given() {
            exit_with("--all-tenants and --tenant belong after `list` or `show`; other commands use the key's tenant");
        }
    }
}

/// A response that is not a success.
#[derive(Debug, thiserror::Error)]
#[error("{message} ({status})")]
struct Rejected {
    status: StatusCode,
    message: String,
}

pub(super) fn is_not_found(error: &anyhow::Error) -> bool {
    let rejected = error.downcast_ref::<Rejected>();
    rejected.is_some_and(|rejected| rejected.status == StatusCode::NOT_FOUND)
}

#[derive(Deserialize)]
struct NamedDestination {
    destination_id: DestinationId,
    name: String,
}

#[derive(Debug)]
pub(super) struct Api {
    client: Client,
    url: String,
}

impl Api {
    pub(super) fn new(url: &str, credentials: &Credentials) -> anyhow::Result<Self> {
        if !Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "http" | "https")) {
            bail!("LB_URL (--url) {url:?}: http://host:port is expected");
        }
        Ok(Self {
            client: gateway::client(credentials, RESPONSE_TIMEOUT),
            url: url.trim_end_matches('/').trim_end_matches("/api/v1").to_owned(),
        })
    }

    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Json> {
        self.send(Method::GET, path, None).await
    }

    /// Sends a request to a path below `/api/v1`, and prints the response's warnings.
    pub(super) async fn send(&self, method: Method, path: &str, body: Option<&Json>) -> anyhow::Result<Json> {
        let no_response = |error: Error| {
            let is_unknown = method != Method::GET && matches!(error, Error::Timeout | Error::Broken(_));
            let outcome = if is_unknown {
                "; the request may have taken effect"
            } else {
                ""
            };
            anyhow!("no response from {} (--url): {error}{outcome}", self.url)
        };
        let mut request = self
            .client
            .request(method.clone(), format!("{}/api/v1{path}", self.url));
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = request.send().await.map_err(no_response)?;
        for warning in response.headers().get_all(WARNING_HEADER) {
            screen::complain(&format!("warning: {}", String::from_utf8_lossy(warning.as_bytes())));
        }
        let (status, body) = (response.status(), response.bytes().await.map_err(no_response)?);
        if !status.is_success() {
            let message = visible_in_line(&error_of(status, &body)).into_owned();
            bail!(Rejected { status, message });
        }
        Json::from_slice(&body).with_context(|| format!("{} (--url) does not respond like a distributor", self.url))
    }

    /// The rows of all pages of a list, which are in the field `field`.
    pub(super) async fn list(&self, path: &str, field: &str, scope: &Scope) -> anyhow::Result<Vec<Json>> {
        let mut rows = Vec::new();
        while rows.len() < ROWS_MAX {
            let offset = rows.len().to_string();
            let parameters = [
                ("all_tenants", scope.all_tenants.then_some("true")),
                ("tenant", scope.tenant.as_deref()),
                ("offset", (!rows.is_empty()).then_some(offset.as_str())),
            ];
            let page = self.get(&with_query(path, &parameters)).await?;
            let found = page[field].as_array();
            let found = found.with_context(|| format!("the response has no list of {field}"))?;
            rows.extend_from_slice(found);
            let pagination: Option<Pagination> = page["pagination"].deserialize_into()?;
            if found.is_empty() || !pagination.is_some_and(|pagination| pagination.has_more) {
                return Ok(rows);
            }
        }
        bail!("there are more than {ROWS_MAX} {field}; choose one tenant with --tenant")
    }

    pub(super) async fn destinations(&self, scope: &Scope) -> anyhow::Result<Vec<Json>> {
        self.list("/destinations/list", "destinations", scope).await
    }

    /// The id of the destination with this id or name.
    pub(super) async fn destination_id(&self, given: &str, tenant: Option<&str>) -> anyhow::Result<DestinationId> {
        let all: Vec<NamedDestination> = Json::from(self.destinations(&Scope::of(tenant)).await?).deserialize_into()?;
        let with_id = all.iter().find(|known| *known.destination_id == *given);
        if let Some(found) = with_id.or_else(|| all.iter().find(|known| known.name == given)) {
            return Ok(found.destination_id.clone());
        }
        let names: Vec<&str> = all.iter().map(|known| known.name.as_str()).collect();
        let advice = match nearest(given, &names) {
            Some(name) => format!("did you mean {name:?}?"),
            None => "`dronedispatch webhooks list` shows all".to_owned(),
        };
        bail!(Rejected {
            status: StatusCode::NOT_FOUND,
            message: format!("no destination has the name or id {given:?}; {advice}"),
        })
    }
}

/// What a response says went wrong.
fn error_of(status: StatusCode, body: &[u8]) -> String {
    let json = Json::from_slice(body).unwrap_or_default();
    let mut message = match json["detail"].as_str() {
        Some(detail) => detail.to_owned(),
        None => String::from_utf8_lossy(body).chars().take(FOREIGN_ERROR_MAX).collect(),
    };
    if status == StatusCode::UNAUTHORIZED {
        message += "; set API_KEY or API_KEY_FILE";
    }
    if json["outcome"] == "unknown" {
        message += "; the request may have taken effect";
    }
    message
}
