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

use super::growth::{Goal, Growth, Present};
use super::switch::{Action, ActionError, Mode, Switch};
use crate::ports::FOURTH_KVSTORE;

/// The switches of one system.
pub(crate) struct Switches {
    /// Those of the services that always exist.
    pub fixed: Vec<Arc<Switch>>,
    /// The fourth kvstore. `None` with etcd.
    pub growth: Option<Growth>,
}

/// The gateways' user name.
const USER: &str = "gateway";

/// Opens a port that only this machine reaches.
///
/// # Errors
/// There is no free port.
pub(crate) async fn open() -> std::io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await
}

/// The control port and its password.
pub(crate) struct Control {
    listener: TcpListener,
    password: String,
}

impl Control {
    /// Opens it.
    ///
    /// # Errors
    /// There is no free port.
    pub(crate) async fn open() -> std::io::Result<Self> {
        Ok(Self { listener: open().await?, password: format!("{:032x}", rand::random::<u128>()) })
    }

    /// Its URL with the password, for gateways alone.
    ///
    /// # Errors
    /// When the listener has no address.
    pub(crate) fn url(&self) -> std::io::Result<String> {
        let addr = self.listener.local_addr()?;
        Ok(format!("http://{USER}:{}@{addr}", self.password))
    }

    /// Serves it until `stop`.
    ///
    /// # Errors
    /// Never. The return type matches that of the other services.
    pub(crate) async fn serve(self, switches: Switches, stop: Shutdown) -> anyhow::Result<()> {
        let credentials = BASE64_STANDARD.encode(format!("{USER}:{}", self.password));
        let expected: Arc<str> = format!("Basic {credentials}").into();
        let router = Router::new()
            .route("/chaos", get(list))
            .route("/chaos/{service}/{action}", post(act))
            .with_state(Arc::new(switches))
            .layer(from_fn(move |request, next| admit(Arc::clone(&expected), request, next)));
        serve_router(self.listener, router, Limits::default(), stop).await;
        Ok(())
    }
}

/// Lets requests with the right password pass.
async fn admit(expected: Arc<str>, request: Request, next: Next) -> Response {
    let given = request.headers().get(AUTHORIZATION).map_or(b"".as_slice(), HeaderValue::as_bytes);
    // All bytes are compared, so that the time does not reveal how many were right.
    let differing = given.iter().zip(expected.as_bytes()).fold(0, |all, (a, b)| all | (a ^ b));
    if given.len() == expected.len() && differing == 0 {
        next.run(request).await
    } else {
        let detail = "only this system's gateways may inject faults: use /chaos on a gateway or lb";
        ApiError::new(StatusCode::UNAUTHORIZED, detail).into_response()
    }
}

type Row = ChaosService<Mode, &'static str>;

fn row(switch: &Switch) -> Row {
    ChaosService {
        name: switch.name.clone(),
        kind: switch.kind,
        address: switch.addr.map(|addr| addr.to_string()),
        mode: switch.now(),
        wanted: switch.wanted(),
        actions: switch.actions.iter().map(|action| action.name()).collect(),
        task: None,
    }
}

fn fourth_row(Present { switch, task }: Present) -> Row {
    let mut row = Row { task, ..row(&switch) };
    row.actions.extend(Goal::ALL.map(Goal::name));
    row
}

impl Switches {
    fn fourth(&self) -> Option<Present> {
        self.growth.as_ref()?.present()
    }

    /// The services that exist now. The fourth kvstore follows the other ones.
    fn rows(&self) -> Vec<Row> {
        let mut rows: Vec<_> = self.fixed.iter().map(|switch| row(switch)).collect();
        if let Some(fourth) = self.fourth() {
            let last = rows.iter().rposition(|row| row.kind == fourth.switch.kind);
            rows.insert(last.map_or(0, |last| last + 1), fourth_row(fourth));
        }
        rows
    }
}

async fn list(State(switches): State<Arc<Switches>>) -> Json<ChaosServices<Row>> {
    let services = switches.rows();
    Json(ChaosServices { services })
}

async fn act(
    State(switches): State<Arc<Switches>>,
    Path((service, action)): Path<(String, String)>,
) -> Result<Json<Row>, ApiError> {
    if let Some(growth) = switches.growth.as_ref().filter(|_| service == FOURTH_KVSTORE) {
        return act_on_fourth(growth, &action).await.map(Json);
    }
    let switch = switches.fixed.iter().find(|switch| switch.name == service);
    let switch = switch.ok_or_else(|| {
        let names: Vec<_> = switches.rows().into_iter().map(|row| row.name).collect();
        ApiError::not_found(format!("service: got {service:?}; one of {} is expected", names.join(", ")))
    })?;
    request(switch, &action, &row(switch).actions)?;
    Ok(Json(row(switch)))
}

async fn act_on_fourth(growth: &Growth, action: &str) -> Result<Row, ApiError> {
    if let Some(goal) = Goal::named(action) {
        let begun = growth.request(goal).await;
        return begun.map(fourth_row).map_err(|error| ApiError::conflict(format!("{error:#}")));
    }
    let absent = || ApiError::conflict(format!("{FOURTH_KVSTORE} does not exist; `join` creates it"));
    let fourth = growth.present().ok_or_else(absent)?;
    request(&fourth.switch, action, &fourth_row(fourth.clone()).actions)?;
    Ok(fourth_row(fourth))
}

/// Requests the action of this name. `expected` are the names for the error.
fn request(switch: &Switch, action: &str, expected: &[&str]) -> Result<(), ApiError> {
    let action = Action::named(action).ok_or_else(|| {
        ApiError::invalid(format!("action: got {action:?}; one of {} is expected", expected.join(", ")))
    })?;
    switch.request(action).map_err(|refused| match refused {
        ActionError::NotPossible { .. } => ApiError::invalid(refused.to_string()),
        ActionError::Runs(_) => ApiError::conflict(refused.to_string()),
        ActionError::Failed(_) => ApiError::unavailable(refused.to_string()),
    })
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
        let switches = Switches { fixed: vec![Arc::clone(&switch)], growth: None };
        let served = tokio::spawn(control.serve(switches, stop.clone()));
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let pause = async |base: &str| {
            let answer = client.post(format!("{base}/chaos/drone-1/pause")).header("x-chaos", "1").send();
            answer.await.unwrap().status().as_u16()
        };
        let wrong = credentials.replace(|digit: char| digit.is_ascii_digit(), "f");
        for base in
            [format!("http://{address}"), format!("http://{wrong}@{address}"), format!("http://gateway@{address}")]
        {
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
