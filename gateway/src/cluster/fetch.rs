//! HTTP requests with limits on time and size.

use std::time::Duration;

use axum::body::Bytes;
use http::{Method, StatusCode};
use http_client::{Client, Credentials, Error, Options, Request};
use service::http::ApiError;

/// Longest wait for a response, its body included.
const FETCH_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Longest wait for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Largest response, in bytes: enough for the metrics of a load balancer with hundreds of gateways.
const RESPONSE_MAX_BYTES: usize = 4 << 20;

/// A source of the cluster view gave no usable response. Viewers see the text, so `host` has no user or password.
#[derive(Debug, thiserror::Error)]
pub(super) enum FetchError {
    #[error("{host} {}", summary(.cause))]
    Transport { host: String, cause: Error },
    #[error("{host} responded with {status}")]
    Status { host: String, status: StatusCode },
    #[error("{host} responded with more than {RESPONSE_MAX_BYTES} bytes")]
    TooLarge { host: String },
    #[error("KV_URL names no kvfront")]
    NoKvfront,
    #[error("no kvfront responded in time")]
    NoKvfrontInTime,
    #[error("kvfront's response is not JSON: {0}")]
    InvalidKvStatus(serde_json::Error),
    #[error("RabbitMQ's list of queues cannot be read: {0}")]
    InvalidQueues(serde_json::Error),
}

impl FetchError {
    /// The error response for a write, which may have taken effect once its request was sent.
    fn for_write(self) -> ApiError {
        match self {
            Self::Transport { cause: Error::Timeout | Error::Broken(_), .. } | Self::TooLarge { .. } => {
                ApiError::outcome_unknown(self.to_string())
            }
            _ => self.into(),
        }
    }
}

impl From<FetchError> for ApiError {
    fn from(error: FetchError) -> Self {
        Self::unavailable(error.to_string())
    }
}

fn summary(error: &Error) -> &'static str {
    match error {
        Error::Timeout => "did not respond in time",
        _ if error.is_wrong_peer() => "leads to another service",
        Error::Connect(_) => "cannot be reached",
        _ => "closed the connection",
    }
}

/// An HTTP client for the services of the cluster.
#[derive(Debug)]
pub(super) struct Fetcher(Client);

/// A response with any status.
#[derive(Debug)]
pub(super) struct Fetched {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
    /// Host and port of the sender.
    host: String,
}

impl Fetched {
    /// The body of a successful response; otherwise an error with sender and status.
    pub(super) fn success(self) -> Result<Bytes, FetchError> {
        if self.status.is_success() {
            Ok(self.body)
        } else {
            Err(FetchError::Status { host: self.host, status: self.status })
        }
    }
}

impl Fetcher {
    /// `is_foreign`: for servers that get neither our key nor TLS at an `http://` address.
    pub(super) fn new(credentials: &Credentials, is_foreign: bool) -> Self {
        let options = Options { is_foreign, ..Options::new(CONNECT_TIMEOUT, FETCH_TIMEOUT) };
        Self(Client::new(credentials, options))
    }

    /// For the kvfronts at `urls`, separated by commas.
    pub(super) fn for_kvfronts(urls: &str, credentials: &Credentials) -> Self {
        let options = Options::new(CONNECT_TIMEOUT, FETCH_TIMEOUT);
        Self(kv_client::kvfront_client(urls.split(','), credentials, options))
    }

    /// # Errors
    /// There was no response in time, or it was too large. The text contains no user or password of the URL.
    pub(super) async fn get(&self, url: &str) -> Result<Fetched, FetchError> {
        self.send(url, self.0.get(url)).await
    }

    /// Like [`Self::request`], with an empty POST.
    pub(super) async fn post(&self, url: &str) -> Result<Fetched, ApiError> {
        self.request(Method::POST, url, None).await
    }

    /// Like [`Self::get`], with any method and an optional body. The error says whether a write may have taken effect.
    pub(super) async fn request(
        &self,
        method: Method,
        url: &str,
        body: Option<serde_json::Value>,
    ) -> Result<Fetched, ApiError> {
        let to_error = if method.is_safe() { ApiError::from } else { FetchError::for_write };
        let mut request = self.0.request(method, url);
        if let Some(body) = body {
            request = request.json(&body);
        }
        self.send(url, request).await.map_err(to_error)
    }

    async fn send(&self, url: &str, request: Request<'_>) -> Result<Fetched, FetchError> {
        let host = host_of(url);
        let failed = |cause| FetchError::Transport { host: host.clone(), cause };
        let response = request.send().await.map_err(failed)?;
        let status = response.status();
        let body = response.beginning(RESPONSE_MAX_BYTES + 1).await.map_err(failed)?;
        if body.len() > RESPONSE_MAX_BYTES {
            return Err(FetchError::TooLarge { host });
        }
        Ok(Fetched { status, body: body.into(), host })
    }
}

/// `host:port` of a URL for error messages, without a password.
pub(super) fn host_of(url: &str) -> String {
    let behind = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = behind.split('/').next().unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_fails_after_it_was_sent_has_an_unknown_outcome() {
        for (cause, outcome) in [
            (Error::Timeout, Some("unknown")),
            (Error::Broken("reset".to_owned()), Some("unknown")),
            (Error::Connect(http_client::ConnectFailure::Unreachable("refused".to_owned())), None),
        ] {
            let host = "control:1".to_owned();
            let error = FetchError::Transport { host, cause }.for_write();
            assert_eq!((error.status.as_u16(), error.body()["outcome"].as_str()), (503, outcome));
        }
    }

    #[test]
    fn errors_name_no_password() {
        assert_eq!(host_of("http://drone:secret@rabbitmq:15672/api/queues"), "rabbitmq:15672");
        assert_eq!(host_of("http://lb:8080"), "lb:8080");
    }
}
