//! The control port: lists the services and switches them.
//!
//! It listens on 127.0.0.1 only, whatever `--bind` says, and requires a password. The password is new at
//! every start and never leaves the process: only the gateways have it, and they forward requests.

use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gateway::{ChaosService, ChaosServices};
use http::header::AUTHORIZATION;
use http::{HeaderValue, StatusCode};
use service::Shutdown;
use service::http::{ApiError, Json, Limits, serve_router};
use tokio::net::TcpListener;

use super::switch::{Action, ActionError, Mode, Switch};

/// The switches of one system.
pub type Switches = Arc<Vec<Arc<Switch>>>;

/// The gateways' user name.
const USER: &str = "gateway";

/// Opens a port that only this machine reaches.
///
/// # Errors
/// There is no free port.
pub async fn open() -> std::io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await
}

/// The control port and its password.
pub struct Control {
    listener: TcpListener,
    password: String,
}

impl Control {
    /// Opens it.
    ///
    /// # Errors
    /// There is no free port.
    pub async fn open() -> std::io::Result<Self> {
        Ok(Self {
            listener: open().await?,
            password: format!("{:032x}", rand::random::<u128>()),
        })
    }

    /// Its URL with the password, for gateways alone.
    ///
    /// # Errors
    /// When the listener has no address.
    pub fn url(&self) -> std::io::Result<String> {
        let addr = self.listener.local_addr()?;
        Ok(format!("http://{USER}:{}@{addr}", self.password))
    }

    /// Serves it until `stop`.
    ///
    /// # Errors
    /// Never. The return type matches that of the other services.
    pub async fn serve(self, switches: Switches, stop: Shutdown) -> anyhow::Result<()> {
        let credentials = BASE64_STANDARD.encode(format!("{USER}:{}", self.password));
        let expected: Arc<str> = format!("Basic {credentials}").into();
        let router = Router::new()
            .route("/chaos", get(list))
            .route("/chaos/{service}/{action}", post(act))
            .with_state(switches)
            .layer(from_fn(move |request, next| {
                admit(Arc::clone(&expected), request, next)
            }));
        serve_router(self.listener, router, Limits::default(), stop).await;
        Ok(())
    }
}

/// Lets requests with the right password pass.
async fn admit(expected: Arc<str>, request: Request, next: Next) -> Response {
    let given = request
        .headers()
        .get(AUTHORIZATION)
        .map_or(b"".as_slice(), HeaderValue::as_bytes);
    // All bytes are compared, so that the time does not reveal how many were right.
    let differing = given
        .iter()
        .zip(expected.as_bytes())
        .fold(0, |all, (a, b)| all | (a ^ b));
    if given.len() == expected.len() && differing == 0 {
        next.run(request).await
    } else {
        let detail = "only the gateways of this system work its switches: ask one of them, or lb, for /chaos";
        ApiError::new(StatusCode::UNAUTHORIZED, detail).into_response()
    }
}

type Row = ChaosService<Mode, Action>;

fn row(switch: &Switch) -> Row {
    ChaosService {
        name: switch.name.clone(),
        kind: switch.kind,
        address: switch.addr.map(|addr| addr.to_string()),
        mode: switch.now(),
        wanted: switch.wanted(),
        actions: switch.actions.to_vec(),
    }
}

async fn list(State(switches): State<Switches>) -> Json<ChaosServices<Row>> {
    let services = switches.iter().map(|switch| row(switch)).collect();
    Json(ChaosServices { services })
}

async fn act(
    State(switches): State<Switches>,
    Path((service, action)): Path<(String, String)>,
) -> Result<Json<Row>, ApiError> {
    let switch = switches.iter().find(|switch| switch.name == service).ok_or_else(|| {
        let names: Vec<_> = switches.iter().map(|switch| switch.name.as_str()).collect();
        ApiError::not_found(format!(
            "service: got {service:?}; one of {} is expected",
            names.join(", ")
        ))
    })?;
    let action = Action::named(&action).ok_or_else(|| {
        let names: Vec<_> = switch.actions.iter().map(|action| action.name()).collect();
        ApiError::invalid(format!(
            "action: got {action:?}; one of {} is expected",
            names.join(", ")
        ))
    })?;
    switch.request(action).map_err(|refused| match refused {
        ActionError::NotPossible { .. } => ApiError::invalid(refused.to_string()),
        ActionError::Runs(_) => ApiError::conflict(refused.to_string()),
        ActionError::Failed(_) => ApiError::unavailable(refused.to_string()),
    })?;
    Ok(Json(row(switch)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::DRONE_ACTIONS;

    #[tokio::test]
    async fn only_who_knows_the_password_works_the_switches() {
        let control = Control::open().await.unwrap();
        let url = control.url().unwrap();
        let (credentials, address) = url.trim_start_matches("http://").split_once('@').unwrap();
        let another = Control::open().await.unwrap();
        assert_ne!(control.password, another.password, "another at every start");
        let switch = Switch::new(("drone-1".to_owned(), "drone"), None, DRONE_ACTIONS, None);
        let stop = Shutdown::new();
        let served = tokio::spawn(control.serve(Arc::new(vec![Arc::clone(&switch)]), stop.clone()));
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let pause = async |base: &str| {
            let answer = client
                .post(format!("{base}/chaos/drone-1/pause"))
                .header("x-chaos", "1")
                .send();
            answer.await.unwrap().status().as_u16()
        };
        let wrong = credentials.replace(|digit: char| digit.is_ascii_digit(), "f");
        for base in [
            format!("http://{address}"),
            format!("http://{wrong}@{address}"),
            format!("http://gateway@{address}"),
        ] {
            assert_eq!(pause(&base).await, 401, "{base}");
            assert_eq!(client.get(format!("{base}/chaos")).send().await.unwrap().status(), 401);
        }
        assert_eq!(switch.wanted(), Mode::Running);
        assert_eq!(pause(&url).await, 200);
        assert_eq!(switch.wanted(), Mode::Paused);
        stop.stop();
        served.await.unwrap().unwrap();
    }
}
