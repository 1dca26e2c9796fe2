//! The requests of `dronedispatch city`.

use std::time::Duration;

use anyhow::{Context as _, bail};
use api_common::ErrorBody;
use city_file::Report;
use city_store::Status;
use domain::zones::ZonesConfig;
use http_client::{Client, Credentials, Method, Request, header};
use serde::de::DeserializeOwned;
use service::visible::visible_in_line;

/// How long a read may take.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a change may take, including the upload of a national file.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) struct Api {
    url: String,
    client: Client,
}

impl Api {
    pub(super) fn new(url: &str, credentials: &Credentials) -> Self {
        Self {
            url: url.trim_end_matches('/').to_owned(),
            client: crate::gateway::client(credentials, READ_TIMEOUT),
        }
    }

    pub(super) async fn city(&self) -> anyhow::Result<ZonesConfig> {
        self.send(self.request(Method::GET, "")).await
    }

    pub(super) async fn status(&self) -> anyhow::Result<Status> {
        self.send(self.request(Method::GET, "/status")).await
    }

    pub(super) async fn set(&self, documents: String, name: Option<&str>) -> anyhow::Result<Report> {
        let query = name.map(|name| format!("?name={}", kv_api::encode_key(name)));
        let request = self.request(Method::PUT, &query.unwrap_or_default());
        let request = request.header(header::CONTENT_TYPE, "application/json");
        self.send(request.body(documents.into()).timeout(CHANGE_TIMEOUT)).await
    }

    pub(super) async fn reset(&self) -> anyhow::Result<Status> {
        self.send(self.request(Method::DELETE, "").timeout(CHANGE_TIMEOUT))
            .await
    }

    fn request(&self, method: Method, rest: &str) -> Request<'_> {
        self.client.request(method, format!("{}/zones{rest}", self.url))
    }

    async fn send<T: DeserializeOwned>(&self, request: Request<'_>) -> anyhow::Result<T> {
        let url = &self.url;
        let response = request
            .send()
            .await
            .with_context(|| format!("no response from {url} (--url)"))?;
        let status = response.status();
        if status.is_success() {
            let body = response.json().await;
            return body.with_context(|| format!("the response of {url} (--url) cannot be read"));
        }
        match response.json::<ErrorBody>().await {
            Ok(body) if body.outcome.is_some() => {
                bail!(
                    "{}; `city show` tells whether the city has changed",
                    visible_in_line(&body.detail)
                )
            }
            Ok(body) => bail!("{} ({status})", visible_in_line(&body.detail)),
            Err(_) => bail!("{url} (--url) responded with {status}"),
        }
    }
}
