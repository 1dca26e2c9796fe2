//! Requests to the workflow service, and their errors.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use api_common::Finding;
use expr::Json;
use http_client::{Client, Credentials, Method, Request};
use kv_api::encode_key;
use service::secrets::hide_passwords;
use service::visible::visible_in_line;

use crate::gateway;
use crate::output::inline;

/// How long a response may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a service may be unavailable, and the pause between two attempts.
const OUTAGE_MAX: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Where a command without flags finds lb.
const USUAL_URL: &str = "http://127.0.0.1:8080";

/// The service has rejected a request. A retry would not help.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(super) struct Rejected {
    message: String,
    /// The mistakes in a document or an input.
    pub(super) errors: Vec<Finding>,
}

#[derive(Debug)]
pub(super) struct Api {
    url: String,
    client: Client,
}

impl Api {
    pub(super) fn new(url: &str, credentials: &Credentials) -> Self {
        Self {
            url: url.trim_end_matches('/').to_owned(),
            client: gateway::client(credentials, RESPONSE_TIMEOUT),
        }
    }

    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Json> {
        self.send(self.request(Method::GET, path)).await
    }

    pub(super) async fn post(&self, path: &str, body: &Json) -> anyhow::Result<Json> {
        self.send(self.request(Method::POST, path).json(body)).await
    }

    /// A request to a path below `/api/v1`.
    pub(super) fn request(&self, method: Method, path: &str) -> Request<'_> {
        self.client.request(method, format!("{}/api/v1{path}", self.url))
    }

    pub(super) async fn send(&self, request: Request<'_>) -> anyhow::Result<Json> {
        let response = request.send().await;
        let response = response.with_context(|| format!("no workflow service at {} (--url)", self.url))?;
        let status = response.status();
        let body = async { anyhow::Ok(Json::from_slice(&response.bytes().await?)?) }.await;
        if status.is_success() {
            return body.with_context(|| format!("the response of {} (--url) cannot be read", self.url));
        }
        let body = body.unwrap_or_default();
        let reason = body.get("detail").map_or("no reason was given".to_owned(), inline);
        let message = format!("{status}: {reason}");
        if status.is_client_error() {
            let errors = body["details"]["errors"].deserialize_into().unwrap_or_default();
            bail!(Rejected { message, errors });
        }
        bail!(message)
    }

    /// Fails for a service of an earlier release, which would ignore `dry_run` and act. The schema came with that flag.
    pub(super) async fn require_dry_runs(&self) -> anyhow::Result<()> {
        let schema = self.get("/workflows/schema.json").await;
        schema
            .map(drop)
            .context("--dry-run: cannot confirm that the service supports it")
    }

    /// A subcommand for this installation, as a line that can be pasted into a shell.
    pub(super) fn command(&self, words: &[&str]) -> String {
        let (mut line, url) = (vec!["dronedispatch", "workflow"], hide_passwords(&self.url));
        if url != USUAL_URL {
            line.extend(["--url", &url]);
        }
        for word in words {
            if word.starts_with('-') && !line.contains(&"--") {
                line.push("--");
            }
            line.push(word);
        }
        line.into_iter().map(quoted).collect::<Vec<_>>().join(" ")
    }
}

/// Authors choose the options of an approval, and the person who pastes the command must not run their text.
fn quoted(word: &str) -> Cow<'_, str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.into();
    }
    format!("'{}'", visible_in_line(word).replace('\'', r"'\''")).into()
}

/// Repeats a request while the service is unavailable, as during an upgrade. Repeating it must be harmless.
pub(super) async fn with_retries<T>(request: impl AsyncFn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let since = Instant::now();
    loop {
        match request().await {
            Err(error) if !error.is::<Rejected>() && since.elapsed() < OUTAGE_MAX => {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            response => return response,
        }
    }
}

pub(super) fn run_path(id: &str) -> String {
    format!("/workflows/{}", encode_key(id))
}

pub(super) fn step_path(id: &str, step: &str) -> String {
    format!("{}/steps/{}", run_path(id), encode_key(step))
}

/// The elements of a list in a response. A list that is left out is empty.
pub(super) fn elements(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_can_be_pasted() {
        let command = |url, option| Api::new(url, &Credentials::default()).command(&["decide", "1", "ask", option]);
        assert_eq!(command(USUAL_URL, "yes"), "dronedispatch workflow decide 1 ask yes");
        assert_eq!(command(USUAL_URL, "-1"), "dronedispatch workflow decide 1 ask -- -1");
        assert_eq!(
            command("http://lb:80/", "it's $HOME\n"),
            r"dronedispatch workflow --url http://lb:80 decide 1 ask 'it'\''s $HOME\n'"
        );
    }
}
