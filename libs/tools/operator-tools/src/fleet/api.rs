//! The requests of `dronedispatch fleet`. Warnings go to standard error.

use std::time::Duration;

use anyhow::{Context as _, bail};
use api_common::ErrorBody;
use domain::control::requests::FleetService;
use http_client::{Client, Credentials, Method, Request};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use service::http::WARNING_HEADER;
use service::visible::visible_in_line;

use super::FLEET;
use super::report::{DroneState, Status};
use crate::screen;

/// How long a response may take. A recall makes several writes, each within two seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Api {
    url: String,
    client: Client,
}

#[derive(Deserialize)]
struct Drones {
    items: Vec<Value>,
}

impl Api {
    pub(super) fn new(url: &str, credentials: &Credentials) -> Self {
        Self {
            url: url.trim_end_matches('/').to_owned(),
            client: crate::gateway::client(credentials, RESPONSE_TIMEOUT),
        }
    }

    /// The stop of the fleet, and the drones that are withheld by themselves.
    pub(super) async fn status(&self) -> anyhow::Result<Status> {
        let fleet = FleetService::deserialize(self.call(Method::GET, FLEET).await?)?;
        let drones = Drones::deserialize(self.call(Method::GET, "/drones").await?)?;
        // Drones write their records themselves, so one may be unreadable.
        let drones = drones
            .items
            .iter()
            .filter_map(|drone| DroneState::deserialize(drone).ok());
        Ok(Status {
            out_of_service: fleet.out_of_service,
            drones: drones.filter(DroneState::is_withheld_by_itself).collect(),
        })
    }

    /// A request without a body.
    pub(super) async fn call(&self, method: Method, path: &str) -> anyhow::Result<Value> {
        self.response(self.request(method, path)).await
    }

    pub(super) async fn send(&self, method: Method, path: &str, body: &impl Serialize) -> anyhow::Result<Value> {
        self.response(self.request(method, path).json(body)).await
    }

    fn request(&self, method: Method, path: &str) -> Request<'_> {
        self.client.request(method, format!("{}{path}", self.url))
    }

    async fn response(&self, request: Request<'_>) -> anyhow::Result<Value> {
        let response = request.send().await;
        let response = response.with_context(|| format!("no response from {} (--url)", self.url))?;
        for warning in response.headers().get_all(WARNING_HEADER) {
            screen::complain(&format!("warning: {}", String::from_utf8_lossy(warning.as_bytes())));
        }
        let status = response.status();
        if status.is_success() {
            let body = response.json().await;
            return body.with_context(|| format!("the response of {} (--url) cannot be read", self.url));
        }
        let Ok(body) = response.json::<ErrorBody>().await else {
            bail!("{status}");
        };
        let flag = body.field.map(|field| format!(" (--{field})")).unwrap_or_default();
        bail!("{status}: {}", visible_in_line(&format!("{}{flag}", body.detail)))
    }
}
