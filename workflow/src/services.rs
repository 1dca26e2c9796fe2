//! The services that workflows may call.

use std::collections::BTreeMap;

use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{check_name, is_line};
use serde::{Deserialize, Serialize};
use url::Url;

/// A service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Service {
    pub(crate) url: String,
    /// The environment variable with the token that the service wants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) token_env: Option<String>,
}

/// The services that the settings name, by name. A registered service of the same name takes precedence.
pub(crate) type ConfiguredServices = BTreeMap<String, Service>;

/// Reads `NAME=URL`.
pub(crate) fn parse(text: &str) -> Result<(String, Service), String> {
    let (name, url) = text.trim().split_once('=').ok_or("NAME=http://HOST:PORT is expected")?;
    let service = Service {
        url: url.to_owned(),
        token_env: None,
    };
    service.check(name).map_err(|error| error.to_string())?;
    Ok((name.to_owned(), service))
}

impl Service {
    pub(crate) fn check(&self, name: &str) -> Result<(), Refusal> {
        check_name("name", name)?;
        let is_good = Url::parse(&self.url).is_ok_and(|url| {
            matches!(url.scheme(), "http" | "https")
                && url.has_host()
                && url.username().is_empty()
                && url.query().is_none()
        });
        if !is_good {
            return Err(Refusal::invalid(
                "url",
                "expected http://HOST:PORT/PATH, without a user and without a query",
            ));
        }
        // Other variables hold passwords that no service may get.
        if let Some(name) = self.token_env.as_ref()
            && !(is_line(name, 100) && name.ends_with("_TOKEN"))
        {
            let issue = format!("{name:?}; expected the name of an environment variable that ends with _TOKEN");
            return Err(Refusal::invalid("token_env", issue));
        }
        Ok(())
    }

    pub(crate) fn store(&self, name: &str, tx: &mut dyn Transaction, owner: &str) -> Result<(), DbError> {
        tx.execute(
            "INSERT INTO services (owner, name, url, token_env) VALUES ($1, $2, $3, $4)
             ON CONFLICT (owner, name) DO UPDATE SET url = excluded.url, token_env = excluded.token_env",
            &[
                owner.into(),
                name.into(),
                (&self.url).into(),
                self.token_env.clone().into(),
            ],
        )?;
        Ok(())
    }

    fn read(row: &Row) -> Result<Self, DbError> {
        Ok(Self {
            url: row.get(0)?,
            token_env: row.get(1)?,
        })
    }
}

/// A registered or configured service.
pub(crate) fn find(
    tx: &mut dyn Transaction,
    configured: &ConfiguredServices,
    owner: &str,
    name: &str,
) -> Result<Option<Service>, DbError> {
    let rows = tx.query(
        "SELECT url, token_env FROM services WHERE owner = $1 AND name = $2",
        &[owner.into(), name.into()],
    )?;
    let registered = rows.first().map(Service::read).transpose()?;
    Ok(registered.or_else(|| configured.get(name).cloned()))
}

/// Removes a registered service. False if there is none.
pub(crate) fn remove(tx: &mut dyn Transaction, owner: &str, name: &str) -> Result<bool, DbError> {
    let removed = tx.execute(
        "DELETE FROM services WHERE owner = $1 AND name = $2",
        &[owner.into(), name.into()],
    )?;
    Ok(removed > 0)
}

/// All services, by name.
pub(crate) fn all(
    tx: &mut dyn Transaction,
    configured: &ConfiguredServices,
    owner: &str,
) -> Result<ConfiguredServices, DbError> {
    let mut all = configured.clone();
    let rows = tx.query(
        "SELECT url, token_env, name FROM services WHERE owner = $1 LIMIT 1000",
        &[owner.into()],
    )?;
    for row in &rows {
        all.insert(row.get(2)?, Service::read(row)?);
    }
    Ok(all)
}
