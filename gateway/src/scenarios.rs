//! `/scenarios`: runs scripts on a simulated cluster, for the dashboard's protocol view.
//!
//! The routes keep nothing between requests, and have no access to the running KV.

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use error::Error;
use scenario::{Catalog, Trace};
use service::auth::Right;
use service::http::route::{get, post};
use service::http::{ApiError, Effect, Json, Routes};
use steps::api::{BUSY, MAX_RUNNING, QUEUE_TIMEOUT, ScenarioRequest};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The routes' group in the OpenAPI document.
pub(crate) const TAG: (&str, &str) = ("scenarios", "The KV's protocol, step by step, on a simulated cluster");

pub(crate) fn routes() -> Routes {
    let list = get("/scenarios", Right::View, list).doc("listScenarios", "List the lessons and the protocol's rules");
    let run = post("/scenarios/run", Right::View, run)
        .effect(Effect::Read)
        .doc("runScenario", "Run a scenario")
        .description("Changes nothing. The same request always gets the same response.")
        .response::<Trace>(200, "Every step, and the checker's verdict")
        .errors(&[422]);
    Routes::new().group(TAG.0, [list, run]).with_state(Arc::new(Semaphore::new(MAX_RUNNING)))
}

async fn list() -> Json<Catalog> {
    Json(scenario::catalog())
}

async fn run(State(slots): State<Arc<Semaphore>>, Json(request): Json<ScenarioRequest>) -> Result<Response, ApiError> {
    let Ok(Ok(slot)) = timeout(QUEUE_TIMEOUT, slots.acquire_owned()).await else {
        return Err(ApiError::unavailable(BUSY).retry_after_sec(1));
    };
    let response = spawn_blocking(move || {
        // The thread holds the slot, because it goes on when the client disconnects.
        let _slot = slot;
        request.run().map(|trace| Json(trace).into_response())
    });
    let response = response.await.map_err(Error::internal)?;
    response.map_err(|error| ApiError::invalid(error.to_string()).with_field(error.field))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_run_needs_a_free_slot_and_returns_it() {
        let slots = Arc::new(Semaphore::new(1));
        let status = async || {
            let request = serde_json::from_str(r#"{"script":"ann get x"}"#).unwrap();
            run(State(Arc::clone(&slots)), Json(request)).await.into_response().status()
        };
        let taken = slots.acquire().await.unwrap();
        assert_eq!(status().await, 503);
        drop(taken);
        assert_eq!(status().await, 200);
        assert_eq!(slots.available_permits(), 1);
    }
}
