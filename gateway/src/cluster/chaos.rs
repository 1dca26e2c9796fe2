//! Failure injection: requests are forwarded to the demo's control port when `CHAOS_URL` is set, and get
//! 404 otherwise.

use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequestParts, Path, State};
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use http::{HeaderMap, HeaderValue};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use service::auth::{Principal, Right};
use service::http::ApiError;
use service::http::route::{Input, Route, get, post};

use super::{ClusterView, Shared, json_response};

/// Requests that inject a failure must have this header, so that nobody sends one by accident. `service::origin_check` keeps
/// out pages of other sites.
pub(super) const HEADER: &str = "x-chaos";
/// Tells a page whether to offer buttons. It cannot ask for its roles while all gateways are stopped.
const ALLOWED_HEADER: &str = "X-Chaos-Allowed";
/// The names of services and actions.
const NAME_PATTERN: &str = "^[A-Za-z0-9_-]+$";

// The control port has enums for `Mode` and `Action`. The gateway passes its responses on unread.
/// A service into which failures can be injected.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ChaosService<Mode = String, Action = String> {
    /// Its name in `/chaos/{service}/{action}`.
    #[schemars(example = "kvstore-1")]
    pub name: String,
    /// The kind of service, such as `kvstore` or `gateway`.
    pub kind: &'static str,
    /// The address that it listens on.
    pub address: Option<String>,
    /// Its current mode.
    #[schemars(example = &"running")]
    pub mode: Mode,
    /// The requested mode, which it may not have reached yet.
    pub wanted: Mode,
    /// The actions that it supports.
    pub actions: Vec<Action>,
    /// Its last `join` or `leave`. Only `kvstore_d` has these actions. It is listed from `join` until `leave` is done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<ChaosTask>,
}

/// An action that goes on after the response.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct ChaosTask {
    /// Its name.
    pub action: &'static str,
    /// How far it is. A `join` is done when the change of the ring has begun.
    pub state: TaskState,
    /// Keys that it has written so that there is something to copy.
    pub practice_keys: u32,
    /// Why it failed.
    pub error: Option<String>,
}

/// How far an action is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum TaskState {
    /// It is under way.
    Running,
    /// It has succeeded.
    Done,
    /// It has ended with an error.
    Failed,
}

/// The services into which failures can be injected.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Chaos")]
pub struct ChaosServices<Service = ChaosService> {
    /// All of them.
    pub services: Vec<Service>,
}

/// The path of an injection. Its rejections are axum's, in plain text.
#[derive(Deserialize, JsonSchema)]
struct Injection {
    #[schemars(pattern(NAME_PATTERN), example = "kvstore-1")]
    service: String,
    #[schemars(pattern(NAME_PATTERN), example = &"stop")]
    action: String,
}

impl<S: Send + Sync> FromRequestParts<S> for Injection {
    type Rejection = PathRejection;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, PathRejection> {
        Path::from_request_parts(parts, state).await.map(|path| path.0)
    }
}

impl Input for Injection {
    fn describe<S>(route: Route<S>) -> Route<S> {
        route.path::<Self>()
    }
}

pub(super) fn routes() -> [Route<Shared>; 2] {
    [
        get("/chaos", Right::View, list)
            .doc("listChaos", "List the services into which failures can be injected")
            .description("404 unless the system runs with `CHAOS=1`.")
            .response::<ChaosServices>(200, "The services and their modes")
            .response_header(200, ALLOWED_HEADER, "1 if the caller may inject failures, otherwise 0")
            .errors(&[404]),
        post("/chaos/{service}/{action}", Right::Operate, inject)
            .doc("breakService", "Inject a failure into a service, or restore the service")
            .required_header::<String>(HEADER, "Any value. It prevents accidental requests")
            .response::<ChaosService>(200, "The service and its mode")
            .errors(&[404, 409, 422]),
    ]
}

async fn list(State(Shared { view, .. }): State<Shared>, principal: Principal) -> Result<Response, ApiError> {
    let url = control_url(&view)?;
    let response = view.external.get(&format!("{url}/chaos")).await?;
    let allowed = HeaderValue::from(u16::from(principal.may(Right::Operate)));
    Ok(([(ALLOWED_HEADER, allowed)], json_response(response.status, response.body)).into_response())
}

async fn inject(
    State(Shared { view, .. }): State<Shared>,
    Injection { service, action }: Injection,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let url = control_url(&view)?;
    require_header(&headers)?;
    let is_name =
        |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b));
    if !is_name(&service) || !is_name(&action) {
        return Err(ApiError::malformed("names of services and actions consist of letters, digits, `_` and `-`"));
    }
    let response = view.external.post(&format!("{url}/chaos/{service}/{action}")).await?;
    Ok(json_response(response.status, response.body))
}

/// The control port's URL, or 404 if fault injection is off.
pub(super) fn control_url(view: &ClusterView) -> Result<&str, ApiError> {
    view.chaos_url.as_deref().ok_or_else(off)
}

pub(super) fn require_header(headers: &HeaderMap) -> Result<(), ApiError> {
    if !headers.contains_key(HEADER) {
        return Err(ApiError::malformed("the header X-Chaos is missing: any value will do"));
    }
    Ok(())
}

fn off() -> ApiError {
    ApiError::not_found("fault injection is off; start dronedispatch with CHAOS=1")
}
