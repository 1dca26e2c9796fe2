//! `/webhooks`: subscriptions to workflow events. The distributor sends the messages.

use std::time::Duration;

use api_common::chain::Chain;
use api_common::checks::hash_of;
use axum::response::{IntoResponse, Response};
use distributor_api::destination::{ConfigurationChange, DestinationChange, NewDestination, Protocol};
use error::Error;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method};
use outbound::BodyEnd;
use service::http::{ApiError, Json, Warnings};
use workflow_api::events::Webhook;

use super::app::{AppState, Owner, reject_ignored_limits};
use crate::client::ServiceRequest;
use crate::model::attempt::AttemptResult;
use crate::model::services::DISTRIBUTOR;

/// How long the distributor may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Registers a destination. The distributor's response is passed on unchanged.
pub(super) async fn register(
    app: AppState,
    Owner(owner): Owner,
    warnings: Warnings,
    Json(webhook): Json<Webhook>,
) -> Result<Response, ApiError> {
    reject_ignored_limits(&warnings, &["events", "event_types", "filter"])?;
    if webhook.events.is_empty() {
        warnings.add("events is empty, so the URL receives no events; leave it out for all events of workflows");
    }
    let name = format!("workflow-{}", &hash_of(&webhook.url)[..16]);
    let destination = DestinationChange {
        name: Some(name.clone()),
        protocol: Some(Protocol::Rest),
        configuration: Some(ConfigurationChange {
            endpoint: Some(webhook.url),
            events: Some(webhook.events),
            ..ConfigurationChange::default()
        }),
        ..DestinationChange::default()
    };
    let mut destination = expr::Json::from_serialize(&NewDestination(destination)).map_err(Error::internal)?;
    remove_nulls(&mut destination);
    let sent = ServiceRequest {
        owner: &owner,
        service: DISTRIBUTOR,
        method: Method::POST,
        path: "destinations/register",
        parameters: Some(&destination),
        timeout: TIMEOUT,
        key: &name,
        chain: &Chain::default(),
        headers: HeaderMap::new(),
    };
    match app.client.send(sent).await {
        Ok((_, BodyEnd::Interrupted(error))) | Err(AttemptResult::Unclear(error)) => {
            Err(ApiError::outcome_unknown(format!("the distributor: {error}")))
        }
        Ok((reply, _)) => {
            let json = (CONTENT_TYPE, HeaderValue::from_static("application/json"));
            Ok((reply.status, [json], reply.body).into_response())
        }
        Err(AttemptResult::Unavailable { error, .. }) => {
            Err(ApiError::unavailable(format!("the distributor: {error}")).retry_after_sec(1))
        }
        Err(AttemptResult::Rejected(error)) => Err(ApiError::internal(format!("the distributor: {error}"))),
        Err(other) => Err(ApiError::internal(format!("the distributor: {other:?}"))),
    }
}

/// Leaves out the fields that are not set, of which a distributor of another version may not know all.
fn remove_nulls(json: &mut expr::Json) {
    if let Some(fields) = json.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
        fields.values_mut().for_each(remove_nulls);
    }
}
