//! Warns of a destination's options that have no effect, and rejects misspelt ones whose absence would reveal data.

use axum::extract::{FromRequest, Request};
use distributor_api::destination::{DestinationChange, NewDestination};
use expr::Json;
use service::http::route::{Input, Route};
use service::http::{self, ApiError, Warnings};

use super::app::Result;
use super::{misspelt, order_fields};
use crate::model::destinations::configuration::Configuration;
use crate::model::destinations::destination::Destination;
use crate::model::destinations::{client_certificate, masked_fields};
use crate::model::events::event::matches;
use crate::model::events::event_types::order_events;

/// The body of a request that registers a destination.
#[derive(Debug)]
pub(super) struct Registration(pub(super) NewDestination);

impl Input for Registration {
    fn describe<S>(route: Route<S>) -> Route<S> {
        http::Json::<NewDestination>::describe(route)
    }
}

impl<S: Send + Sync> FromRequest<S> for Registration {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self> {
        let body = http::Json::<NewDestination>::checked(request, |new, text, warnings| {
            reject_misspelt(&new.0, text, warnings)
        });
        Ok(Self(body.await?.0))
    }
}

/// `text` is the JSON of `change`.
pub(super) fn reject_misspelt(change: &DestinationChange, text: &[u8], warnings: &Warnings) -> Result<()> {
    // A template can have numbers that `Value` cannot hold. Then only the unknown names themselves are checked.
    let body = serde_json::from_slice(text).unwrap_or_default();
    let transform = change.transform_config.as_ref();
    if transform.is_none() {
        misspelt::TRANSFORM_CONFIG.reject(warnings)?;
    }
    if transform.is_none_or(|transform| transform.template.is_none()) {
        misspelt::TEMPLATE.reject(warnings)?;
    }
    if change.filter.is_none() {
        misspelt::FILTER.reject(warnings)?;
        misspelt::FILTER.reject_nested(&body, warnings)?;
    }
    misspelt::MASKED_FIELDS.reject(warnings)?;
    misspelt::MASKED_FIELDS.reject_nested(&body, warnings)
}

pub(super) fn warn(destination: &Destination, configuration: &Configuration, warnings: &Warnings) {
    if destination.event_filter.is_some() && configuration.events.is_empty() {
        warnings.add(
            "filter has no effect without configuration.events; messages that name a destination are not filtered",
        );
    }
    let masks = destination.transform.iter().flat_map(|transform| &transform.masked_fields);
    for warning in masks.filter_map(|path| masked_fields::warning(path)) {
        warnings.add(format!("transform_config.masked_fields: {warning}"));
    }
    let template = destination.transform.as_ref().and_then(|transform| transform.template.as_ref());
    if template.is_some_and(has_double_braces) {
        warnings.add(
            "transform_config.template: {{...}} is sent as it is; a value is written as ${...}, such as ${data.weight}",
        );
    }
    if template.and_then(|template| template.as_str()).is_some_and(|text| text.trim_start().starts_with(['{', '['])) {
        warnings.add("transform_config.template is a string, so the body is one too; for an object, give the template as JSON without quotes around it");
    }
    if order_events().any(|kind| configuration.events.iter().any(|pattern| matches(pattern, kind))) {
        warn_of_order_fields(destination, warnings);
    }
    let Some(certificate) = &configuration.client_certificate else {
        return;
    };
    if let Some(warning) = client_certificate::date_warning(certificate, destination.updated_at) {
        warnings.add(warning);
    }
    for (field, url) in configuration.distinct_endpoints() {
        if url.to_ascii_lowercase().starts_with("http:") {
            warnings.add(format!(
                "configuration.client_certificate has no effect on configuration.{field}, which has no TLS"
            ));
        }
    }
}

fn warn_of_order_fields(destination: &Destination, warnings: &Warnings) {
    if let Some(filter) = &destination.event_filter {
        order_fields::warn("filter", filter, warnings);
    }
    let Some(transform) = &destination.transform else {
        return;
    };
    for path in &transform.masked_fields {
        order_fields::warn("transform_config.masked_fields", path, warnings);
    }
    if let Some(template) = &transform.template {
        order_fields::warn("transform_config.template", &template.to_string(), warnings);
    }
}

/// Whether a template has a placeholder of other template languages. In JSON, `{{` occurs only inside a string.
pub(super) fn has_double_braces(template: &Json) -> bool {
    // `${{` starts an expression with an object.
    template.to_string().replace("${", "$").contains("{{")
}
