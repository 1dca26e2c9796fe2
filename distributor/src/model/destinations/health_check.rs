//! The settings of a destination's health check: how they are changed, validated and shown.

use distributor_api::Creator;
use distributor_api::destination::{HealthCheck, HealthCheckChange, INTERVAL_SEC, Protocol, TIMEOUT_SEC};
use error::{Error, Result};

use super::configuration::{Configuration, EndpointCheck};
use crate::model::secrets::masked_url;
use crate::model::secrets::masking::{Unmasker, Update};

const ENDPOINT: &str = "health_check.endpoint";

/// The check after a request, with its secrets. `change` is None if the request omits it, and `Some(None)` if it ends the checks.
pub(crate) fn changed(
    stored: Option<&HealthCheck>,
    change: Option<&Option<HealthCheckChange>>,
    update: Update,
    unmasker: &mut Unmasker,
) -> Result<Option<HealthCheck>> {
    let is_merged = update == Update::Patch || change.is_none();
    let kept = stored.filter(|_| is_merged).cloned().map(masked);
    let mut check = match (change, kept) {
        (Some(None), _) | (None, None) => return Ok(None),
        (None, Some(kept)) => kept,
        (Some(Some(given)), kept) => {
            let kept = kept.or_else(|| given.endpoint.clone().map(HealthCheck::new));
            let kept = kept.ok_or_else(|| Error::invalid(ENDPOINT, "missing"))?;
            HealthCheck {
                endpoint: given.endpoint.clone().unwrap_or(kept.endpoint),
                interval_seconds: given.interval_seconds.unwrap_or(kept.interval_seconds),
                timeout_seconds: given.timeout_seconds.unwrap_or(kept.timeout_seconds),
            }
        }
    };
    let old_url = stored.map(|stored| stored.endpoint.as_str());
    check.endpoint = unmasker.url(ENDPOINT, &check.endpoint, old_url, Protocol::Rest)?;
    Ok(Some(check))
}

/// What responses show of it.
pub(crate) fn masked(mut check: HealthCheck) -> HealthCheck {
    check.endpoint = masked_url::mask(&check.endpoint, Protocol::Rest);
    check
}

/// Validates a check of `creator`.
pub(crate) fn validate(check: &HealthCheck, creator: Creator, endpoints: &dyn EndpointCheck) -> Result<()> {
    let checked = endpoints.check_endpoint(&Configuration::new(Protocol::Rest, &check.endpoint), creator);
    checked.map_err(|error| error.map_field(|_| ENDPOINT.to_owned()))?;
    for (field, value, allowed) in [
        ("health_check.interval_seconds", check.interval_seconds, INTERVAL_SEC),
        ("health_check.timeout_seconds", check.timeout_seconds, TIMEOUT_SEC),
    ] {
        if !allowed.contains(&value) {
            let issue = format!("{value}; expected {} to {}", allowed.start(), allowed.end());
            return Err(Error::invalid(field, issue));
        }
    }
    Ok(())
}
