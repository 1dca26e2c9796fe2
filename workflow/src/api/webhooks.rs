//! `/webhooks`: subscriptions to workflow events. The distributor sends the messages.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method};
use requests::chain::Chain;
use requests::checks::hash_of;
use serde::Deserialize;
use serde_json::json;
use service::auth::Principal;
use service::http::{ApiError, Json, Warnings};

use super::{App, reject_ignored_limits};
use crate::caller::DISTRIBUTOR;
use crate::core::attempt::AttemptResult;
use crate::sending::Sending;

/// How long the distributor may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A subscription: a URL and its event patterns. `*` matches any text.
#[derive(Debug, Deserialize)]
pub(super) struct Webhook {
    url: String,
    #[serde(default = "all")]
    events: Vec<String>,
}

fn all() -> Vec<String> {
    vec!["workflow_*".to_owned()]
}

/// Registers a destination. The answer is the distributor's.
pub(super) async fn register(
    State(app): State<Arc<App>>,
    principal: Principal,
    warnings: Warnings,
    Json(webhook): Json<Webhook>,
) -> Result<Response, ApiError> {
    reject_ignored_limits(&warnings, &["events", "event_types", "filter"])?;
    if webhook.events.is_empty() {
        warnings.add("events is empty, so the URL receives no events; leave it out for all events of workflows");
    }
    let name = format!("workflow-{}", &hash_of(&webhook.url)[..16]);
    let destination = expr::Json::from(json!({
        "name": name,
        "protocol": "REST",
        "configuration": { "endpoint": webhook.url, "events": webhook.events },
    }));
    let sent = Sending {
        owner: &principal.tenant,
        service: DISTRIBUTOR,
        method: Method::POST,
        path: "destinations/register",
        parameters: Some(&destination),
        timeout: TIMEOUT,
        key: &name,
        chain: &Chain::default(),
        headers: HeaderMap::new(),
    };
    match app.services.send(sent).await {
        Ok(reply) => {
            let json = (CONTENT_TYPE, HeaderValue::from_static("application/json"));
            Ok((reply.status, [json], reply.body).into_response())
        }
        Err(AttemptResult::Unclear(error)) => Err(ApiError::outcome_unknown(format!("the distributor: {error}"))),
        Err(AttemptResult::Away { error, .. }) => {
            Err(ApiError::unavailable(format!("the distributor: {error}")).retry_after_sec(1))
        }
        Err(other) => Err(ApiError::internal(format!("the distributor: {other:?}"))),
    }
}
