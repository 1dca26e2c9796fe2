//! `/scenarios`: runs scripts on a simulated cluster, for the dashboard's protocol view.
//!
//! The routes keep nothing between requests, and have no access to the running KV.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use error::Error;
use scenario::{Catalog, Switch, Trace};
use schemars::JsonSchema;
use serde::Deserialize;
use service::auth::Right;
use service::http::route::{get, post};
use service::http::{ApiError, Effect, Json, Routes};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The routes' group in the OpenAPI document.
pub(crate) const TAG: (&str, &str) = ("scenarios", "The KV's protocol, step by step, on a simulated cluster");
/// Runs at a time, so that a class of students takes at most one core from the orders.
const MAX_RUNNING: usize = 1;
/// The longest wait for other runs to finish.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
/// An error quotes at most this much of an unknown name.
const MAX_QUOTED_CHARS: usize = 40;

/// A scenario to run.
#[derive(Deserialize, JsonSchema)]
struct ScenarioRequest {
    /// One instruction per line, at most 16 KiB.
    #[schemars(example = &"ann put x 1\nrun")]
    script: String,
    /// The name of a rule to remove for this run: one that has a `lesson`.
    #[schemars(example = &"write-back")]
    without: Option<String>,
}

pub(crate) fn routes() -> Routes {
    let list = get("/scenarios", Right::View, list).doc("listScenarios", "List the lessons and the protocol's rules");
    let run = post("/scenarios/run", Right::View, run)
        .effect(Effect::Read)
        .doc("runScenario", "Run a scenario")
        .description("Changes nothing. The same request always gets the same response.")
        .response::<Trace>(200, "Every step, and the checker's verdict")
        .errors(&[422]);
    Routes::new()
        .group(TAG.0, [list, run])
        .with_state(Arc::new(Semaphore::new(MAX_RUNNING)))
}

async fn list() -> Json<Catalog> {
    Json(scenario::catalog())
}

async fn run(State(slots): State<Arc<Semaphore>>, Json(request): Json<ScenarioRequest>) -> Result<Response, ApiError> {
    let without = request.without.as_deref().map(switch).transpose()?;
    let Ok(Ok(slot)) = timeout(QUEUE_TIMEOUT, slots.acquire_owned()).await else {
        return Err(ApiError::unavailable("too many scenarios are running; retry in a moment").retry_after_sec(1));
    };
    let response = spawn_blocking(move || {
        // The thread holds the slot, because it goes on when the client disconnects.
        let _slot = slot;
        scenario::run(&request.script, without).map(|trace| Json(trace).into_response())
    });
    let response = response.await.map_err(Error::internal)?;
    response.map_err(|error| invalid("script", &error.to_string()))
}

fn switch(name: &str) -> Result<Switch, ApiError> {
    let found = text::shorten::to_chars(name, MAX_QUOTED_CHARS);
    name.parse()
        .map_err(|expected| invalid("without", &format!("{expected}, found {found:?}")))
}

fn invalid(field: &str, issue: &str) -> ApiError {
    ApiError::invalid(format!("{field}: {issue}")).with_field(field)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_run_needs_a_free_slot_and_returns_it() {
        let slots = Arc::new(Semaphore::new(1));
        let status = async || {
            let request = ScenarioRequest {
                script: "ann get x".to_owned(),
                without: None,
            };
            run(State(Arc::clone(&slots)), Json(request))
                .await
                .into_response()
                .status()
        };
        let taken = slots.acquire().await.unwrap();
        assert_eq!(status().await, 503);
        drop(taken);
        assert_eq!(status().await, 200);
        assert_eq!(slots.available_permits(), 1);
    }
}
