//! The services that workflows may call.

use std::collections::BTreeMap;

use api_common::checks::{check_name, is_line};
use error::{Error, Result};
use url::Url;
use workflow_api::ServiceName;
use workflow_api::services::{Endpoint, TOKEN_ENV_MAX};

/// The names of this installation's own services.
pub(crate) const GATEWAY: &str = "gateway";
pub(crate) const DISTRIBUTOR: &str = "distributor";
pub(crate) const WORKFLOW: &str = "workflow";

/// The services that the settings name. A registered service of the same name takes precedence.
pub(crate) type ConfiguredServices = BTreeMap<ServiceName, Endpoint>;

pub(crate) fn check_service(name: &str, endpoint: &Endpoint) -> Result<()> {
    check_name("name", name)?;
    let is_valid = Url::parse(&endpoint.url).is_ok_and(|url| {
        matches!(url.scheme(), "http" | "https") && url.has_host() && url.username().is_empty() && url.query().is_none()
    });
    if !is_valid {
        let issue = "expected http://HOST:PORT/PATH, without a user and without a query";
        return Err(Error::invalid("url", issue));
    }
    // Other variables hold passwords that no service may get.
    if let Some(name) = &endpoint.token_env
        && !(is_line(name, TOKEN_ENV_MAX) && name.ends_with("_TOKEN"))
    {
        let issue = format!("{name:?}; expected the name of an environment variable that ends with _TOKEN");
        return Err(Error::invalid("token_env", issue));
    }
    Ok(())
}
