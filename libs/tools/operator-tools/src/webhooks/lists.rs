//! Reads the distributor's lists, and finds a destination by its name.

use anyhow::{Context as _, bail};
use api_common::{Pagination, nearest};
use distributor_api::DestinationId;
use expr::Json;
use http_client::StatusCode;
use serde::Deserialize;
use service::settings::exit_with;

use crate::gateway::{Gateway, status_of};
use crate::paths::with_query;

/// Most rows of a list that are read.
const ROWS_MAX: usize = 100_000;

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
        Self { all_tenants: false, tenant: tenant.map(str::to_owned) }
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

#[derive(Debug, thiserror::Error)]
#[error("no destination has the name or id {given:?}; {advice}")]
struct UnknownDestination {
    given: String,
    advice: String,
}

pub(super) fn is_not_found(error: &anyhow::Error) -> bool {
    error.is::<UnknownDestination>() || status_of(error) == Some(StatusCode::NOT_FOUND)
}

#[derive(Deserialize)]
struct NamedDestination {
    destination_id: DestinationId,
    name: String,
}

/// The rows of all pages of a list, which are in the field `field`.
pub(super) async fn rows(api: &Gateway, path: &str, field: &str, scope: &Scope) -> anyhow::Result<Vec<Json>> {
    let mut rows = Vec::new();
    while rows.len() < ROWS_MAX {
        let offset = rows.len().to_string();
        let parameters = [
            ("all_tenants", scope.all_tenants.then_some("true")),
            ("tenant", scope.tenant.as_deref()),
            ("offset", (!rows.is_empty()).then_some(offset.as_str())),
        ];
        let page: Json = api.get(&with_query(path, &parameters)).await?;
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

pub(super) async fn destinations(api: &Gateway, scope: &Scope) -> anyhow::Result<Vec<Json>> {
    rows(api, "/destinations/list", "destinations", scope).await
}

/// The id of the destination with this id or name.
pub(super) async fn destination_id(api: &Gateway, given: &str, tenant: Option<&str>) -> anyhow::Result<DestinationId> {
    let all: Vec<NamedDestination> = Json::from(destinations(api, &Scope::of(tenant)).await?).deserialize_into()?;
    let with_id = all.iter().find(|known| *known.destination_id == *given);
    if let Some(found) = with_id.or_else(|| all.iter().find(|known| known.name == given)) {
        return Ok(found.destination_id.clone());
    }
    let names: Vec<&str> = all.iter().map(|known| known.name.as_str()).collect();
    let advice = match nearest(given, &names) {
        Some(name) => format!("did you mean {name:?}?"),
        None => "`dronedispatch webhooks list` shows all".to_owned(),
    };
    let given = given.to_owned();
    bail!(UnknownDestination { given, advice })
}
