//! Registered services.

use api_common::TenantId;
use db::{DbError, Transaction, params, select};
use serde::Serialize;
use workflow_api::services::{Endpoint, Service};

use crate::model::services::ConfiguredServices;

/// Most registered services that are listed.
const LIST_MAX: usize = 1_000;

pub(crate) fn register(
    tx: &mut dyn Transaction,
    owner: &TenantId,
    name: &str,
    endpoint: &Endpoint,
) -> Result<(), DbError> {
    #[derive(Serialize)]
    struct Row<'a> {
        owner: &'a TenantId,
        name: &'a str,
        url: &'a str,
        token_env: &'a Option<String>,
    }
    let Endpoint { url, token_env } = endpoint;
    tx.upsert("services", &["owner", "name"], &Row { owner, name, url, token_env })
}

/// False if no such service is registered.
pub(crate) fn remove(tx: &mut dyn Transaction, owner: &TenantId, name: &str) -> Result<bool, DbError> {
    Ok(tx.execute("DELETE FROM services WHERE owner = $1 AND name = $2", params![owner, name])? > 0)
}

/// A registered or configured service.
pub(crate) fn find(
    tx: &mut dyn Transaction,
    configured: &ConfiguredServices,
    owner: &TenantId,
    name: &str,
) -> Result<Option<Endpoint>, DbError> {
    let sql = select!(Endpoint, "FROM services WHERE owner = $1 AND name = $2");
    let registered = tx.query_opt(sql, params![owner, name])?;
    Ok(registered.or_else(|| configured.get(name).cloned()))
}

/// The registered and the configured services, sorted by name.
pub(crate) fn list(
    tx: &mut dyn Transaction,
    configured: &ConfiguredServices,
    owner: &TenantId,
) -> Result<Vec<Service>, DbError> {
    let sql = select!(Service, "FROM services WHERE owner = $1 LIMIT {LIST_MAX}");
    let mut all: Vec<Service> = tx.query_as(sql, params![owner])?;
    all.extend(configured.iter().map(|(name, endpoint)| Service::new(name.clone(), endpoint.clone())));
    // The sort is stable, so a registered service stays before the configured one of its name.
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all.dedup_by(|later, first| later.name == first.name);
    Ok(all)
}
